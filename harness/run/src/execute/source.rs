//! A run follows a plan or a schedule.

use rashomon_core::NodeId;
use rashomon_plan::{Plan, Schedule};
use rashomon_results::RunInfo;
use rashomon_workloads::Workload;

use super::info;

/// Where the operations and faults of a run come from.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// They are generated from a plan and its seed.
    Plan(&'a Plan),
    /// They are listed in a schedule.
    Schedule(&'a Schedule),
}

impl Source<'_> {
    /// The plan to store in the run's folder.
    pub(super) fn plan(&self) -> &Plan {
        match self {
            Source::Plan(plan) => plan,
            Source::Schedule(schedule) => &schedule.plan,
        }
    }

    /// The parts of the run's description that follow from the source.
    pub(super) fn info(&self) -> RunInfo {
        match self {
            Source::Plan(plan) => info(plan),
            Source::Schedule(schedule) => {
                RunInfo { plan_hash: Some(schedule.hash()), ..info(&schedule.plan) }
            }
        }
    }

    /// The plan for the interpreter, which includes the faults of a schedule.
    pub(super) fn interpreter_plan(&self) -> Plan {
        match self {
            Source::Plan(plan) => (*plan).clone(),
            Source::Schedule(schedule) => schedule.script(),
        }
    }

    /// The workload, which replays the operations of a schedule if there is one.
    pub(super) fn workload(&self, generated: Box<dyn Workload>) -> Box<dyn Workload> {
        match self {
            Source::Schedule(schedule) if !schedule.generated => Box::new(schedule.workload(generated)),
            Source::Plan(_) | Source::Schedule(_) => generated,
        }
    }

    /// The clients of a schedule that lists its operations.
    pub(super) fn replaying(&self) -> Option<Vec<(u64, NodeId)>> {
        match self {
            Source::Schedule(schedule) if !schedule.generated => Some(schedule.clients()),
            Source::Plan(_) | Source::Schedule(_) => None,
        }
    }
}
