//! A run whose outages, recoveries, latencies and costs are measured.
//!
//! It differs from other runs in four ways. It begins when the system serves clients. Requests that were due
//! while all clients were busy are sent later, and not skipped. Clients go on while a fault is injected or
//! healed. And they go on after the last fault, until the system has recovered.

pub(super) mod limits;
mod returns;
mod sides;
mod targets;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Cluster, Disruption, FaultId, Kind, NodeId, Op, SmallMap, Target, Time, Usage, World,
};
use rashomon_nemesis::{FaultCommand, hit};
use rashomon_plan::Plan;
use rashomon_results::measurement::{Measurement, Observations, Recovery, Request, min_outage};
use rashomon_verdict::Record;
use rashomon_workloads::Workload;

use super::faults::Faults;
use super::{Completed, StateRecorder};
use returns::Returns;
use sides::Sides;

/// The longest warm-up under load before the measurement begins.
pub(super) const MAX_WARM_UP: Duration = Duration::from_secs(10);
/// For how long the measurement goes on after the recovery.
pub(super) const CALM: Duration = Duration::from_secs(1);
/// Extra measurement time after a link fault. A node may disturb the others only once it has reconnected.
pub(super) const RECONNECT: Duration = Duration::from_secs(2);
/// The time between the steady state and the first fault of a measured run. Resource usage is read in this
/// gap.
pub const STEADY_MARGIN: Duration = Duration::from_millis(250);
/// For how many requests a run stores when they were due. Its facts must stay small enough to be read.
const MAX_DUE_TIMES: usize = 1_000_000;

/// What measures a run. Without a measurement, none of it has any work.
pub(super) struct Instruments<'a> {
    /// `None` before and after the measurement.
    pub(super) meter: Option<Meter>,
    /// `None` until the measurement has ended.
    pub(super) result: Option<Measurement>,
    /// See [`Record::due`].
    due: BTreeMap<u64, Time>,
    /// Collects the figures of the state views.
    views: StateRecorder,
    /// Takes the place of the world while that is busy with a fault.
    pub(super) stand_in: Option<&'a mut dyn World>,
}

impl<'a> Instruments<'a> {
    pub(super) fn new(plan: &Plan, nodes: &[NodeId], stand_in: Option<&'a mut dyn World>) -> Instruments<'a> {
        Instruments {
            meter: None,
            result: None,
            due: BTreeMap::new(),
            views: StateRecorder::measuring(plan, nodes),
            stand_in,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.meter.is_some()
    }

    /// Records when the invocation with this index was due.
    pub(super) fn observe_due(&mut self, index: u64, due: Time) {
        if self.due.len() < MAX_DUE_TIMES {
            self.due.insert(index, due);
        }
    }

    pub(super) fn observe_probe(&mut self, at: Time, node: NodeId, probe: &AnyProbe, faults: &Faults) {
        self.views.observe(at, node, probe);
        if let Some(meter) = &mut self.meter {
            meter.count_leaders(at, faults.leader_changes());
        }
    }

    /// Handles a command that has acted on the nodes `hit`. `ops` are the history events before and after it.
    pub(super) fn observe_fault(
        &mut self,
        command: &FaultCommand,
        hit: &[NodeId],
        ops: &[Op; 2],
        faults: &Faults,
    ) {
        for &node in hit {
            self.views.set_down(ops[0].time, node, faults.keeps_down(node));
        }
        if let FaultCommand::Inject { disruption: Disruption::Wipe { nodes }, .. } = command {
            for &node in nodes {
                self.views.set_wiped(ops[0].time, node);
            }
        }
        if let Some(meter) = &mut self.meter {
            meter.fault(command, ops, &faults.cluster(&faults.group_leaders()));
        }
    }

    /// Records the measurement of a run that ends `now`, with the figures of the state views.
    pub(super) fn finish(self, now: Time, record: &mut Record) {
        if let Some(mut measurement) = self.result {
            self.views.figures(now).iter().for_each(|figures| measurement.add(figures));
            record.measurement = Some(Box::new(measurement));
            record.due = self.due;
        }
    }

    /// Whether the measurement does not wait for this node to serve again after its fault.
    pub(super) fn is_back(&self, node: NodeId) -> bool {
        self.meter.as_ref().is_none_or(|meter| !meter.returns.is_pending(node))
    }
}

/// Collects the requests, faults and leader changes of a measured run.
#[derive(Default)]
pub(super) struct Meter {
    seen: Observations,
    /// When the next request was due.
    pub(super) due: Option<Time>,
    /// For each process with an open request, the index of that request in `seen.requests`.
    open: BTreeMap<u64, usize>,
    /// For each active fault, its index in `seen.faults` and the nodes that it makes unavailable.
    active: SmallMap<FaultId, (usize, Vec<NodeId>)>,
    pub(super) returns: Returns,
    pub(super) sides: Sides,
    /// The role of each node that the first fault has targeted.
    targets: Vec<String>,
    leader_role: Option<String>,
    first_fault_event: Option<u64>,
    leader_changes: Option<u64>,
    last_ok: Time,
    /// Whether the last write that ended has not succeeded. Mismatches are ignored.
    writes_fail: bool,
    /// Whether the last completed read did not succeed.
    reads_fail: bool,
}

impl Meter {
    pub(super) fn new(plan: &Plan, start: Time, leader_changes: Option<u64>) -> Meter {
        let seen = Observations { start, rate: plan.rate, ..Observations::default() };
        let sides = Sides::new(plan);
        // Count leader changes only if the system reports them. An inferred leader is noticed too late to
        // time its election.
        Meter { seen, sides, leader_changes: plan.system.leads.and(leader_changes), ..Meter::default() }
    }

    /// Records when the steady state ended, and the usage before and after it.
    pub(super) fn end_steady_state(&mut self, now: Time, before: Usage, after: Usage) {
        self.seen.steady = Some((now, before, after));
    }

    /// Ends the measurement. `unsent` is the time at which the first request that was never sent became due.
    pub(super) fn finish(
        self,
        end: Time,
        unsent: Option<Time>,
        used: Usage,
        recoveries: Vec<Recovery>,
    ) -> (Observations, Measurement) {
        let cut_off = self.sides.cut_off(&self.seen.requests);
        let seen = Observations { end, cut_off, unsent, recoveries, memory: used.memory, ..self.seen };
        let mut measurement = seen.measure();
        measurement.targets = self.targets;
        measurement.leader_role = self.leader_role;
        measurement.first_fault_event = self.first_fault_event;
        measurement.add(&self.sides.figures(&seen.requests));
        (seen, measurement)
    }

    /// Records which node has executed an operation.
    fn observe_node(&mut self, completed: &Completed, workload: &dyn Workload) {
        let Completed { open, answered: Some(node), .. } = completed else { return };
        self.returns.served(*node);
        if self.seen.faults.is_empty() {
            self.returns.learn(open.first, *node);
        }
        if open.is_read && !workload.is_pinned(&open.invocation) {
            self.returns.read = Some(workload.request(&open.invocation).body);
        }
    }

    /// Records a request, and returns when it was due.
    pub(super) fn sent(&mut self, process: u64, sent: Time, first: NodeId, is_write: bool) -> Time {
        self.sides.sent(self.seen.requests.len(), first);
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
        due
    }

    pub(super) fn completed(
        &mut self,
        process: u64,
        completed: &Completed,
        plan: &Plan,
        workload: &dyn Workload,
    ) {
        self.observe_node(completed, workload);
        let op = &completed.op;
        // A refusal may be the only correct answer for the rest of the run, so it counts as service.
        let is_refusal = completed.mismatch.is_some() && plan.custom_workload().is_some();
        let is_mismatch = completed.mismatch.is_some() && !is_refusal;
        let Some(position) = self.open.remove(&process) else { return };
        let request = &mut self.seen.requests[position];
        request.ended = Some(op.time);
        request.is_ok = op.kind == Kind::Ok || is_refusal;
        request.is_mismatch = is_mismatch;
        if !is_mismatch {
            let fail = if request.is_write { &mut self.writes_fail } else { &mut self.reads_fail };
            *fail = !request.is_ok;
        }
        if request.is_ok {
            self.last_ok = op.time;
        }
    }

    fn fault(&mut self, command: &FaultCommand, [before, after]: &[Op; 2], cluster: &Cluster<'_>) {
        match command {
            FaultCommand::Inject { id, fault, disruption } => {
                if self.seen.faults.is_empty() {
                    self.first_fault_event = Some(before.index);
                    self.targets = targets::roles(fault, disruption, cluster);
                    self.leader_role = targets::leader_role(disruption, cluster);
                    // A leader that only loses some messages need not be replaced.
                    let stops_leader = fault.target() == Some(Target::Leader)
                        && (fault.kind().is_outage() || fault.kind().ends_process());
                    self.seen.leaders = self.leader_changes.filter(|_| stops_leader).map(|_| Vec::new());
                }
                self.active.insert(*id, (self.seen.faults.len(), hit(disruption, cluster)));
                self.sides.injected(*id, disruption, self.open.values().copied());
                self.seen.faults.push((before.time, None));
            }
            FaultCommand::Heal { id } => {
                self.sides.healed(*id, before.time, &self.seen.requests);
                if let Some((position, nodes)) = self.active.remove(id) {
                    self.returns.expect(&nodes);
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

    /// Whether a request has just succeeded, and none is stuck. A measurement that ends now has no open
    /// outage.
    pub(super) fn is_serving(&self, now: Time) -> bool {
        let is_recent =
            |position: &usize| now.since(self.seen.requests[*position].sent) < min_outage(self.seen.rate);
        !self.writes_fail
            && !self.reads_fail
            && now.since(self.last_ok) < Duration::from_millis(1)
            && self.open.values().all(is_recent)
    }
}
