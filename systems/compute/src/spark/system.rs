//! The system `spark`.

use std::marker::PhantomData;

use rashomon_core::{BootError, Invariant, Node, RoleInfo, Setup, StateView, System, SystemInfo, Tolerance};
use rashomon_kit::files::FileRecord;

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::cache::CACHE;
use super::driver::DagScheduler;
use crate::batch::config::{self, MASTER, SLOTS, SPECULATION, STORE, TIMEOUT, WORKER};
use crate::batch::protocol::{BatchProtocol, Probe};
use crate::batch::{invariants, views};
use crate::functions::{Pipeline, SparkJob};

const DRIVER: RoleInfo = RoleInfo {
    name: "driver",
    summary: "keeps the lineage, schedules stages and permits commits",
    at_least: 1,
    at_most: 1,
    ..MASTER
};
const EXECUTOR: RoleInfo = RoleInfo {
    name: "executor",
    summary: "runs tasks, caches partitions and serves shuffle files",
    ..WORKER
};

/// Spark, under the name `spark`.
#[derive(Clone, Copy, Debug)]
pub struct Spark;

impl System for Spark {
    type Protocol = BatchProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "spark",
            summary: "datasets in memory that recover by their lineage",
            paper: "Zaharia et al., Resilient Distributed Datasets, 2012",
            roles: &[DRIVER, STORE, EXECUTOR],
            workloads: &["batch-dag", "batch", "word-count"],
            options: &[SLOTS, TIMEOUT, SPECULATION, CACHE],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            tolerates: Some(|setup| Ok(vec![Tolerance::up_to(1, setup.roles.nodes(EXECUTOR.name))])),
            ..config::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<BatchProtocol>>, BootError> {
        config::boot(setup, records, EXECUTOR.name, || Box::<DagScheduler>::default(), None)
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all("result")
    }
}

/// [`Spark`] with the functions of a job, under the name of that job.
#[derive(Debug)]
pub struct SparkWith<J>(PhantomData<fn() -> J>);

impl<J: SparkJob> System for SparkWith<J> {
    type Protocol = BatchProtocol;

    fn info() -> SystemInfo {
        let (name, workloads) = (J::NAME, const { &[J::NAME] });
        SystemInfo { name, summary: "spark with your functions", workloads, ..Spark::info() }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<BatchProtocol>>, BootError> {
        config::boot(
            setup,
            records,
            EXECUTOR.name,
            || Box::<DagScheduler>::default(),
            Some(Pipeline::of_spark::<J>()),
        )
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        Spark::invariants()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        Spark::state_views(setup)
    }
}
