//! The system `mapreduce`.

use std::marker::PhantomData;

use rashomon_core::{BootError, Invariant, Node, Setup, StateView, System, SystemInfo, Tolerance};
use rashomon_kit::files::FileRecord;

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::master::JobTracker;
use crate::batch::config::{self, MASTER, SLOTS, SPECULATION, STORE, TIMEOUT, WORKER};
use crate::batch::protocol::{BatchProtocol, Probe};
use crate::batch::{invariants, views};
use crate::functions::{MapReduceJob, Pipeline};

/// MapReduce, under the name `mapreduce`.
#[derive(Clone, Copy, Debug)]
pub struct MapReduce;

impl System for MapReduce {
    type Protocol = BatchProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "mapreduce",
            summary: "batch jobs whose tasks run again after failures",
            paper: "Dean and Ghemawat, MapReduce: Simplified Data Processing on Large Clusters, 2004",
            nodes: 6,
            roles: &[MASTER, STORE, WORKER],
            workloads: &["batch", "word-count"],
            options: &[SLOTS, TIMEOUT, SPECULATION],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            tolerates: Some(|setup| {
                Ok([MASTER, WORKER].map(|role| Tolerance::up_to(1, setup.roles.nodes(role.name))).into())
            }),
            ..config::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<BatchProtocol>>, BootError> {
        config::boot(setup, records, WORKER.name, || Box::<JobTracker>::default(), None)
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all("reduce")
    }
}

/// [`MapReduce`] with the functions of a job, under the name of that job.
#[derive(Debug)]
pub struct MapReduceWith<J>(PhantomData<fn() -> J>);

impl<J: MapReduceJob> System for MapReduceWith<J> {
    type Protocol = BatchProtocol;

    fn info() -> SystemInfo {
        let (name, workloads) = (J::NAME, const { &[J::NAME] });
        SystemInfo { name, summary: "mapreduce with your functions", workloads, ..MapReduce::info() }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<BatchProtocol>>, BootError> {
        config::boot(
            setup,
            records,
            WORKER.name,
            || Box::<JobTracker>::default(),
            Some(Pipeline::of_map_reduce::<J>()),
        )
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        MapReduce::invariants()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        MapReduce::state_views(setup)
    }
}
