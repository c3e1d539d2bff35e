//! The system `flink`.

use std::marker::PhantomData;
use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo, Tolerance,
};
use rashomon_kit::files::FileRecord;

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::config::{Config, JOB_MANAGER, LOG, OPTIONS, STORE, TASK_MANAGER, rules_out};
use super::job_manager::JobManager;
use super::protocol::{FlinkProtocol, Probe};
use super::storage::{Log, Store};
use super::task_manager::TaskManager;
use super::{invariants, views};
use crate::functions::{FlinkJob, StreamFunctions};

const SCENARIOS: &[Scenario] = &[Scenario::SlowNetwork(Duration::from_millis(25))];

/// Flink, under the name `flink`.
#[derive(Clone, Copy, Debug)]
pub struct Flink;

impl System for Flink {
    type Protocol = FlinkProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "flink",
            summary: "exactly-once stream processing with barriers",
            paper: "Carbone et al., Lightweight Asynchronous Snapshots for Distributed Dataflows, 2015; State Management in \
                    Apache Flink, 2017",
            nodes: 7,
            roles: &[JOB_MANAGER, LOG, STORE, TASK_MANAGER],
            workloads: &["stream"],
            options: OPTIONS,
            rules_out,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            extra_faults: &[FaultKind::SlowNode],
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { epoch }) => Some((*epoch).into()),
                _ => None,
            }),
            tolerates: Some(|setup| {
                Ok([JOB_MANAGER, TASK_MANAGER]
                    .map(|role| Tolerance::up_to(1, setup.roles.nodes(role.name)))
                    .into())
            }),
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<FlinkProtocol>>, BootError> {
        Ok(boot(setup, records, Config::new(setup, None)?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

/// [`Flink`] with the functions of a job, under the name of that job.
#[derive(Debug)]
pub struct FlinkWith<J>(PhantomData<fn() -> J>);

impl<J: FlinkJob> System for FlinkWith<J> {
    type Protocol = FlinkProtocol;

    fn info() -> SystemInfo {
        let (name, workloads) = (J::NAME, const { &[J::NAME] });
        SystemInfo { name, summary: "flink with your functions", workloads, ..Flink::info() }
    }

    fn boot(setup: &Setup, records: Vec<FileRecord>) -> Result<Box<dyn Node<FlinkProtocol>>, BootError> {
        Ok(boot(setup, records, Config::new(setup, Some(StreamFunctions::of::<J>()))?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        Flink::invariants()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        Flink::state_views(setup)
    }
}

fn boot(setup: &Setup, records: Vec<FileRecord>, config: Config) -> Box<dyn Node<FlinkProtocol>> {
    match setup.role() {
        "job-manager" => Box::new(JobManager::boot(config)),
        "log" => Box::new(Log::boot(records)),
        "store" => Box::new(Store::boot(records)),
        _ => Box::new(TaskManager::boot(config)),
    }
}
