//! A run whose outages, recoveries, latencies and costs are measured.
//!
//! It differs from other runs in three ways. It begins when the system serves clients. Requests that were due
//! while all clients were busy are sent later, and not skipped. And clients go on after the last fault until
//! the system has recovered.

mod limits;
mod returns;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Cluster, FaultId, Kind, NodeId, Op, Target, Time, Usage};
use rashomon_results::Ended;
use rashomon_results::measurement::{Observations, Request, stall};

use super::{Halt, Interpreter, Open, Step, TICK};
use crate::nemesis::{FaultCommand, hit};
use returns::Returns;

/// The longest time under load before the steady state.
const MAX_WARM_UP: Duration = Duration::from_secs(10);
/// For how long a system must serve clients, with all nodes ready, before the measurement ends.
const CALM: Duration = Duration::from_secs(1);
/// Extra measurement time after a link fault. A node may disturb the others only once it has reconnected.
const RECONNECT: Duration = Duration::from_secs(2);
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
    fn is_calm(&self, since: Time, now: Time) -> bool {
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

impl Interpreter<'_> {
    /// Records which node has executed an operation, if the run is measured.
    pub(super) fn measure_node(&mut self, open: &Open, answered: Option<NodeId>) {
        let (Some(meter), Some(node)) = (&mut self.meter, answered) else { return };
        meter.returns.served(node, self.world.now());
        let request = self.clients.inner().request(&open.invocation);
        if meter.seen.faults.is_empty() {
            meter.returns.learn(open.first, node);
        }
        if request.read_only && !self.clients.inner().is_pinned(&open.invocation) {
            meter.returns.read = Some(request.body);
        }
    }

    /// Warms the system up, and returns its usage so far. `None` if the run is not measured: listed
    /// operations have no rate.
    pub(super) fn prepare_measurement(&mut self) -> Step<Option<Usage>> {
        let Some(measure) = self.plan.measure.filter(|_| !self.is_exhausted) else { return Ok(None) };
        self.clients.set_mean(self.mean_interval());
        let warm = self
            .run_clients_until(self.recovery.timeout(), &|run| run.record.totals.ok > 0)
            .and_then(|()| self.run_clients(MAX_WARM_UP.min(measure.steady.unwrap_or_default() / 2)));
        // If the workload completed during warm-up, continue, so that the limits report the missing
        // measurement.
        if !matches!(warm, Err(Halt::Ended(Ended::Complete))) {
            warm?;
        }
        self.drain()?;
        Ok(Some(self.world.usage()))
    }

    /// Runs clients and faults, records the measurement and checks its limits.
    pub(super) fn run_measured(&mut self, start: Time, usage: Usage) -> Step {
        self.clients.catch_up();
        let seen = Observations { start, rate: self.plan.rate, ..Observations::default() };
        // An inferred leader is noticed too late to time its election.
        let leader_changes = self.plan.system.leads.and(self.faults.leader_changes());
        self.meter = Some(Meter { seen, leader_changes, ..Meter::default() });
        let steady = self.plan.measure.and_then(|measure| measure.steady);
        let is_all_steady = steady.is_some() && self.plan.kinds().is_empty();
        let result = match steady {
            Some(_) if is_all_steady => self
                .run_clients(self.plan.time_limit)
                .and_then(|()| self.await_calm(start, self.world.now() + CALM, false)),
            Some(steady) => self.run_trial(start, steady, usage),
            None => self.run_and_recover(),
        };
        let (end, unsent) = (self.world.now(), self.clients.due());
        // The latencies of open requests count too.
        self.drain()?;
        let Meter { seen, returns, .. } = self.meter.take().unwrap_or_default();
        let returns = returns.finish();
        self.record.returns.clone_from(&returns);
        let used = self.world.usage();
        let steady = if is_all_steady { Some((end, usage, used)) } else { seen.steady };
        let seen = Observations { end, unsent, returns, steady, memory: used.memory, ..seen };
        self.clients.set_mean(self.mean_interval());
        let measurement = seen.measure();
        self.check_limits(&seen, &measurement)?;
        self.record.measurement = Some(Box::new(measurement));
        result
    }

    /// The steady state, the faults and the recovery, all within the time limit.
    fn run_trial(&mut self, start: Time, steady: Duration, before: Usage) -> Step {
        let end = start + self.plan.time_limit;
        self.run_clients(steady.min(self.plan.time_limit))?;
        // A system that falls behind without a fault will never catch up.
        let keeps_up = self.backlog() < steady / 4;
        let steady = Some((self.world.now(), before, self.world.usage()));
        self.meter.iter_mut().for_each(|meter| meter.seen.steady = steady);
        let is_over = |run: &Self| run.faults.next_due().is_none() && run.faults.active().is_empty();
        self.run_clients_until(end.since(self.world.now()), &is_over)?;
        self.run_until_recovered(end, keeps_up)
    }

    /// The faults until the time limit, and then the recovery from those that are still active.
    fn run_and_recover(&mut self) -> Step {
        self.run_clients_until(self.plan.time_limit, &Self::has_no_faults_left)?;
        self.faults.stop();
        for id in self.faults.active() {
            self.carry_out(FaultCommand::Heal { id })?;
        }
        // Limits on outage and recovery alone need not wait for the late requests.
        let must_catch_up = self
            .plan
            .measure
            .is_some_and(|measure| measure.max_p99.is_some() || measure.limits().next().is_none());
        self.run_until_recovered(self.world.now() + self.recovery.timeout(), must_catch_up)
    }

    fn run_until_recovered(&mut self, end: Time, must_catch_up: bool) -> Step {
        self.run_clients_until(end.since(self.world.now()), &|run| {
            run.world.ready() == run.world.running()
                && run.meter.as_ref().is_some_and(|meter| meter.returns.is_complete())
        })?;
        let reconnect =
            if self.plan.kinds().iter().any(|kind| kind.is_link()) { RECONNECT } else { Duration::ZERO };
        self.await_calm(self.calm_from() + reconnect, end, must_catch_up)
    }

    fn await_calm(&mut self, since: Time, end: Time, must_catch_up: bool) -> Step {
        self.run_clients_until(end.since(self.world.now()), &|run| {
            run.meter.as_ref().is_some_and(|meter| meter.is_calm(since, run.world.now()))
                && (!must_catch_up || run.backlog() < TICK)
        })
    }

    /// For how long the next request has been due.
    fn backlog(&self) -> Duration {
        self.clients.due().map_or(Duration::ZERO, |due| self.world.now().since(due))
    }
}
