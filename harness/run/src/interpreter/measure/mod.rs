//! A run whose outages, recoveries, latencies and costs are measured.
//!
//! It differs from other runs in three ways. It begins when the system serves clients. Requests that were due
//! while all clients were busy are sent later, and not skipped. And clients go on after the last fault until
//! the system has recovered.

pub(super) mod limits;
mod returns;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Cluster, FaultId, Kind, NodeId, Op, Target, Time, Usage};
use rashomon_results::measurement::{Observations, Request, stall};
use rashomon_workloads::Workload;

use super::Completed;
use crate::nemesis::{FaultCommand, hit};
use crate::plan::Plan;
use returns::Returns;

/// The longest time under load before the steady state.
pub(super) const MAX_WARM_UP: Duration = Duration::from_secs(10);
/// For how long a system must serve clients, with all nodes ready, before the measurement ends.
pub(super) const CALM: Duration = Duration::from_secs(1);
/// Extra measurement time after a link fault. A node may disturb the others only once it has reconnected.
pub(super) const RECONNECT: Duration = Duration::from_secs(2);
/// The time between the steady state and the first fault of a trial, in which the costs are read.
pub const STEADY_MARGIN: Duration = Duration::from_millis(250);

/// Collects the observations.
#[derive(Default)]
pub(super) struct Meter {
    seen: Observations,
    /// When the next request was due.
    pub(super) due: Option<Time>,
    /// The positions of the open requests by process, and of the active faults with the nodes that they hit.
    open: BTreeMap<u64, usize>,
    active: BTreeMap<FaultId, (usize, Vec<NodeId>)>,
    pub(super) returns: Returns,
    leader_changes: Option<u64>,
    /// The first and the last success since the last stall.
    served: (Time, Time),
    /// Whether the last write that ended has not succeeded. Mismatches are ignored.
    writes_fail: bool,
    /// Whether the last completed read did not succeed.
    reads_fail: bool,
}

impl Meter {
    pub(super) fn new(plan: &Plan, start: Time, leader_changes: Option<u64>) -> Meter {
        let seen = Observations { start, rate: plan.rate, ..Observations::default() };
        // An inferred leader is noticed too late to time its election.
        Meter { seen, leader_changes: plan.system.leads.and(leader_changes), ..Meter::default() }
    }

    /// Records when the steady state ended, and the usage before and after it.
    pub(super) fn end_steady_state(&mut self, now: Time, before: Usage, after: Usage) {
        self.seen.steady = Some((now, before, after));
    }

    /// `unsent` is when the first request that was not sent was due.
    pub(super) fn finish(self, end: Time, unsent: Option<Time>, used: Usage) -> Observations {
        Observations { end, unsent, returns: self.returns.finish(), memory: used.memory, ..self.seen }
    }

    /// Records which node has executed an operation.
    pub(super) fn observe_node(&mut self, completed: &Completed, workload: &dyn Workload, now: Time) {
        let Completed { open, answered: Some(node), .. } = completed else { return };
        self.returns.served(*node, now);
        if self.seen.faults.is_empty() {
            self.returns.learn(open.first, *node);
        }
        if open.is_read && !workload.is_pinned(&open.invocation) {
            self.returns.read = Some(workload.request(&open.invocation).body);
        }
    }

    pub(super) fn sent(&mut self, process: u64, sent: Time, is_write: bool) {
        self.open.insert(process, self.seen.requests.len());
        let due = self.due.take().unwrap_or(sent).min(sent);
        self.seen.requests.push(Request {
            due,
            sent,
            ended: None,
            is_ok: false,
            is_mismatch: false,
            is_write,
        });
    }

    pub(super) fn ended(&mut self, process: u64, op: &Op, is_mismatch: bool) {
        let Some(position) = self.open.remove(&process) else { return };
        let request = &mut self.seen.requests[position];
        (request.ended, request.is_ok) = (Some(op.time), op.kind == Kind::Ok);
        request.is_mismatch = is_mismatch;
        if !is_mismatch {
            let fail = if request.is_write { &mut self.writes_fail } else { &mut self.reads_fail };
            *fail = !request.is_ok;
        }
        if request.is_ok {
            let (first, last) = self.served;
            self.served =
                (if op.time.since(last) > stall(self.seen.rate) { op.time } else { first }, op.time);
        }
    }

    /// Records a nemesis command. `ops` are the history events before and after the command.
    pub(super) fn fault(&mut self, command: &FaultCommand, ops: &[Op], cluster: &Cluster<'_>) {
        let [before, after] = ops else { return };
        match command {
            FaultCommand::Inject { id, fault, disruption } => {
                if self.seen.faults.is_empty() && fault.target() == Some(Target::Leader) {
                    self.seen.leaders = self.leader_changes.map(|_| Vec::new());
                }
                self.active.insert(*id, (self.seen.faults.len(), hit(disruption, cluster)));
                self.seen.faults.push((before.time, None));
            }
            FaultCommand::Heal { id } => {
                if let Some((position, nodes)) = self.active.remove(id) {
                    self.returns.expect(&nodes, before.time);
                    self.seen.faults[position].1 = Some(after.time);
                }
            }
            FaultCommand::Skip { .. } => {}
        }
    }

    pub(super) fn count_leaders(&mut self, at: Time, changes: Option<u64>) {
        if self.leader_changes.is_some()
            && std::mem::replace(&mut self.leader_changes, changes) < changes
            && let Some(leaders) = &mut self.seen.leaders
        {
            leaders.push(at);
        }
    }

    /// Whether reads and writes have succeeded for a while after `since` and until just now, and none is
    /// stuck.
    pub(super) fn is_calm(&self, since: Time, now: Time) -> bool {
        let (first, last) = self.served;
        let is_recent =
            |position: &usize| now.since(self.seen.requests[*position].sent) < stall(self.seen.rate);
        last.since(first.max(since)) >= CALM
            && !self.writes_fail
            && !self.reads_fail
            && now.since(last) < Duration::from_millis(1)
            && self.open.values().all(is_recent)
    }
}
