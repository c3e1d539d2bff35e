//! Schedules: a run as a list of operations, faults and messages with their times.
//!
//! A plan says how to make random decisions; a schedule contains their results. In simulation it determines
//! the whole run, so it can be shortened and repeated exactly. Against real processes only its faults can be
//! repeated at their times.

mod clients;
mod file;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::generator::{Invocation, Mix};
use rashomon_core::{FabricKind, History, Kind, Link, NodeId, Process, Seed, Time};
use rashomon_results::{ScheduleEntry, Shrunk};
use rashomon_sim::Override;
use rashomon_workloads::Workload;

use crate::capabilities::affects_clients;
use crate::plan::{HASHED_VERSION, hash_of};
use crate::replay::recorded;
use crate::{Nemesis, Plan, PlanError, RecordedFault};
pub(crate) use clients::ScheduledClients;
pub use file::{is_schedule, parse, parse_for, read};

/// How long a repeated run continues after its last event.
const MARGIN: Duration = Duration::from_millis(1);

/// A run as explicit lists of operations, faults and messages.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// The system, its size, the seed and the time limit. Its nemesis contains the recorded faults. Its rate
    /// and number of clients are those of the original run, and matter only against real processes.
    pub plan: Plan,
    /// Whether the workload generates the operations from the seed, instead of `ops` listing them. The run
    /// then ends like any other, with scenarios and final reads, and its faults may be random too.
    pub generated: bool,
    /// The operations of clients, in order of time.
    pub ops: Vec<ScheduledOp>,
    /// Overrides for individual messages, which take precedence over faults.
    pub messages: BTreeMap<(Link, u64), Override>,
    /// The original run, if this schedule was shrunk from one.
    pub shrunk: Option<Shrunk>,
}

/// An operation of a client.
#[derive(Clone, Debug, PartialEq)]
pub struct ScheduledOp {
    /// When the operation starts. If its client is busy then, it starts as soon as the client is free.
    pub at: Duration,
    /// The number of the client.
    pub process: u64,
    /// The node to which the operation is sent first.
    pub node: NodeId,
    /// The operation.
    pub invocation: Invocation,
}

impl Schedule {
    /// The schedule of a finished run of `plan`. Final reads are operations like the others, and a failover
    /// is a fault.
    pub fn of(plan: &Plan, history: &History, entries: &[ScheduleEntry]) -> Schedule {
        let names = plan.system.workload(&plan.workload).map_or(&[][..], |workload| workload.ops);
        let invokes = history.ops().iter().filter(|op| op.kind == Kind::Invoke);
        let ops = invokes
            .filter_map(|op| {
                let Process::Client(process) = op.process else { return None };
                let f = names.iter().find(|name| **name == op.f)?;
                let node = op.node.as_ref()?.parse().ok()?;
                let invocation =
                    Invocation { f: (*f).into(), key: op.key.clone(), value: op.value.clone(), node: None };
                Some(ScheduledOp { at: Duration::from_nanos(op.time.0), process, node, invocation })
            })
            .collect();
        let end = history.ops().iter().map(|op| op.time).max().unwrap_or(Time::ZERO);
        let time_limit = end.since(Time::ZERO).max(plan.time_limit) + MARGIN;
        // A schedule repeats its run exactly, so its faults keep their nodes.
        let faults = recorded(entries).into_iter().map(|fault| RecordedFault { leader: None, ..fault });
        let plan = plan.with(|plan| {
            plan.nemesis = Nemesis::Recorded(faults.collect());
            plan.time_limit = time_limit;
            plan.scenarios.clear();
        });
        Schedule { plan, generated: false, ops, messages: BTreeMap::new(), shrunk: None }
    }

    /// A schedule that generates its operations from `plan` instead of listing them.
    pub fn generated(plan: Plan) -> Schedule {
        Schedule { plan, generated: true, ops: Vec::new(), messages: BTreeMap::new(), shrunk: None }
    }

    /// The recorded faults.
    pub fn faults(&self) -> &[RecordedFault] {
        match &self.plan.nemesis {
            Nemesis::Recorded(faults) => faults,
            Nemesis::Random(_) | Nemesis::Script(_) => &[],
        }
    }

    /// Like [`Plan::hash`], with the operations and messages.
    pub fn hash(&self) -> String {
        let mut schedule = Schedule { shrunk: None, ..self.clone() };
        schedule.plan.values.bugs.clear();
        schedule.plan.values.options.clear();
        hash_of(&schedule.to_text_with(HASHED_VERSION))
    }

    /// A copy of the schedule with fewer or weaker faults.
    pub fn with_faults(&self, faults: Vec<RecordedFault>) -> Schedule {
        let plan = self.plan.with(|plan| plan.nemesis = Nemesis::Recorded(faults));
        Schedule { plan, ..self.clone() }
    }

    /// The schedule with only the faults and operations that begin before `limit`.
    pub fn up_to(&self, limit: Duration) -> Schedule {
        let begun = self.faults().iter().filter(|fault| fault.at < limit);
        // A fault that would end later is healed at the end.
        let faults = begun.map(|fault| RecordedFault {
            until: fault.until.filter(|until| *until < limit),
            ..fault.clone()
        });
        let plan = self
            .plan
            .with(|plan| (plan.time_limit, plan.nemesis) = (limit, Nemesis::Recorded(faults.collect())));
        let ops = self.ops.iter().filter(|op| op.at < limit).cloned().collect();
        Schedule { plan, ops, ..self.clone() }
    }

    /// The schedule without a span of time. What comes later moves forward.
    pub fn without(&self, span: Range<Duration>) -> Schedule {
        let moved = |at: Duration| at.min(span.start) + at.saturating_sub(span.end);
        let is_gone = |fault: &&RecordedFault| {
            span.contains(&fault.at) && fault.until.is_some_and(|until| until < span.end)
        };
        let faults = self.faults().iter().filter(|fault| !is_gone(fault));
        let faults = faults.map(|fault| RecordedFault {
            at: moved(fault.at),
            until: fault.until.map(moved),
            ..fault.clone()
        });
        let plan = self.plan.with(|plan| {
            (plan.time_limit, plan.nemesis) = (moved(plan.time_limit), Nemesis::Recorded(faults.collect()));
        });
        let ops = self.ops.iter().filter(|op| !span.contains(&op.at));
        Schedule {
            plan,
            ops: ops.map(|op| ScheduledOp { at: moved(op.at), ..op.clone() }).collect(),
            ..self.clone()
        }
    }

    /// The same lists, with other random choices of the nodes and the network.
    pub fn with_seed(&self, seed: u64) -> Schedule {
        Schedule { plan: self.plan.with(|plan| plan.seed = Seed(seed)), ..self.clone() }
    }

    /// The clients, each with the node that it prefers.
    pub fn clients(&self) -> Vec<(u64, NodeId)> {
        let homes: BTreeMap<u64, NodeId> = self.ops.iter().map(|op| (op.process, op.node)).collect();
        homes.into_iter().collect()
    }

    /// The plan for the interpreter: as many clients as the schedule has, without a rate.
    pub fn script(&self) -> Plan {
        if self.generated {
            return self.plan.clone();
        }
        self.plan
            .with(|plan| (plan.rate, plan.mix, plan.concurrency) = (0, Mix::default(), self.clients().len()))
    }

    /// The workload that repeats the listed operations.
    pub fn workload(&self, inner: Box<dyn Workload>) -> impl Workload + use<> {
        ScheduledClients::new(inner, &self.clients(), &self.ops)
    }

    /// The plan for real processes: the recorded faults, under the load of the original run.
    pub fn live(&self, fabric: Option<FabricKind>, stretch: bool) -> Result<Plan, PlanError> {
        const TO_SETTLE: Duration = Duration::from_secs(2);
        let needs_tun = self.faults().iter().any(|fault| affects_clients(&fault.disruption));
        let need = "the schedule has faults on the links of clients, which need the tun network";
        let fabric = match fabric {
            Some(FabricKind::Loopback) if needs_tun => {
                return Err(PlanError { origin: "--fabric".to_owned(), line: None, reason: need.to_owned() });
            }
            None if needs_tun => {
                let wrong = |cause| PlanError::of_flags(format!("{need}. It does not work here: {cause}"));
                (self.plan.world.machine.check_tun)(false).map_err(wrong)?;
                FabricKind::Tun
            }
            fabric => fabric.unwrap_or(self.plan.fabric),
        };
        Ok(self.plan.with(|plan| {
            plan.time_limit += TO_SETTLE;
            (plan.fabric, plan.clocks.stretch) = (fabric, stretch);
        }))
    }
}

#[cfg(test)]
mod tests;
