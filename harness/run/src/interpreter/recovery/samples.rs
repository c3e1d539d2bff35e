//! Turns requests, health checks and the readiness of nodes into samples.

use std::ops::Range;

use rashomon_core::{Kind, NodeId, ProcessExit, Reason, Time};
use rashomon_verdict::recovery::{SampleResult, Signal, Tally};
use rashomon_verdict::thresholds::WINDOW;

use super::{Check, Command, Recovery, Status};
use crate::interpreter::Completed;
use crate::interpreter::baseline::Baseline;
use crate::interpreter::clients::Clients;

impl Recovery<'_> {
    /// Adds the samples of a request of the workload.
    pub(crate) fn observe_request(
        &mut self,
        completed: &Completed,
        samples: &[(Signal, SampleResult)],
        clients: &Clients<'_>,
    ) {
        self.interrupted.observe(
            completed,
            self.open.as_ref().map(|open| &open.timeline),
            clients.workload(),
        );
        let Some(open) = &mut self.open else { return };
        self.backlog.observe_workload(completed);
        for (signal, result) in samples {
            open.add_request(signal, completed, *result);
        }
    }

    /// Handles a request of the harness itself. It is no sample of the requests, since it would change their
    /// mix, and so the share of errors. But a success proves that its node executes that operation.
    pub(crate) fn observe_own_request(&mut self, completed: &Completed, clients: &mut Clients<'_>) {
        if let Some(open) = &mut self.open {
            let node = completed.open.first;
            if completed.op.kind == Kind::Ok && completed.answered == Some(node) {
                let signal = Signal::OperationAt(completed.open.invocation.f.clone(), node);
                open.add_request(&signal, completed, SampleResult::Ok);
            }
            self.backlog.observe_read(completed, open, self.plan, clients);
        }
    }

    /// Adds a step of the rehearsal. `problem` says how it has not worked.
    pub(crate) fn observe_step(&mut self, completed: &Completed, problem: Option<String>) {
        let Some(open) = &mut self.open else { return };
        let result = if problem.is_some() { completed.error() } else { SampleResult::Ok };
        let mut step = completed.clone();
        step.op.error = problem;
        open.timeline.require(Signal::Rehearsal, Tally::default());
        open.add_request(&Signal::Rehearsal, &step, result);
    }

    /// Makes the current or the next check measure the share of errors. After an error, one success of each
    /// operation no longer proves that the system is healthy.
    pub(crate) fn observe_error(&mut self, clients: &mut Clients<'_>) {
        if self.status == Status::Recovered {
            self.status = Status::Unchecked;
        }
        if let Some(open) = &mut self.open
            && open.timeline.limits.window < WINDOW
        {
            open.timeline.limits.window = WINDOW;
            clients.use_planned_rate();
        }
    }

    /// Handles any request that no fault has overlapped. If it is a read whose replica had no reason to be
    /// behind, returns whether its answer was fresh.
    pub(crate) fn observe_freshness(
        &mut self,
        completed: &Completed,
        clients: &mut Clients<'_>,
    ) -> Option<SampleResult> {
        let missed = clients.backlog()?.missed();
        if completed.op.kind != Kind::Ok || completed.op.f != clients.workload().backlog_operation() {
            return None;
        }
        // The reads stay the same during a check, so that a replica that lags can catch up with them.
        let is_fixed =
            self.check.is_some() && self.open.as_ref().is_some_and(|open| open.has(&Signal::FreshReads));
        self.stale.observe(completed, missed, is_fixed).filter(|_| self.is_enforced())
    }

    pub(crate) fn observe_health(&mut self, node: NodeId, started: Time, result: Result<(), Reason>) {
        if let Some(open) = &mut self.open {
            self.unhealthy.extend(result.is_err().then_some(node));
            open.add_health_check(node, started, result);
        }
    }

    pub(crate) fn observe_exit(&mut self, exit: &ProcessExit) {
        if exit.is_planned() {
            self.recycling.insert(exit.node);
        } else {
            self.recycling.remove(&exit.node);
        }
    }

    /// Lets the recovery timeout begin again, because the system had no chance to recover until now.
    pub(crate) fn postpone_healing(&mut self, now: Time) {
        if let Some(open) = &mut self.open {
            open.set_healed(now);
        }
    }

    /// Records since when the faults are `healed`, if they are, and which nodes are `ready`. A node counts
    /// only once it `is_back` for a measurement too.
    pub(crate) fn observe_nodes(
        &mut self,
        now: Time,
        healed: Option<Time>,
        ready: &[NodeId],
        is_back: impl Fn(NodeId) -> bool,
    ) {
        let Some(open) = &mut self.open else { return };
        open.timeline.until = now;
        let healed = healed.unwrap_or(Time::MAX);
        if !open.timeline.faults.is_empty() && open.timeline.healed != healed {
            open.set_healed(healed);
        }
        for &node in &self.nodes {
            let is_ready = ready.contains(&node) || self.recycling.contains(&node);
            open.add_readiness(now, node, is_ready && is_back(node));
        }
    }

    /// Records whether the system is behind. Returns the read of overdue work, if one is due.
    pub(super) fn sample_backlog(
        &mut self,
        now: Time,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> Option<Command> {
        let must_drain = self.check.as_ref().is_some_and(Check::holds_clients);
        let open = self.open.as_mut()?;
        if clients.backlog().is_some() {
            open.timeline.set_stalls(&self.clock.stalls());
        }
        self.backlog.sample(now, open, must_drain, &self.nodes, baseline, clients).map(Command::Send)
    }

    /// When the write was open whose key a check has tried last.
    pub(crate) fn last_interrupted_write(&self) -> &Range<Time> {
        &self.interrupted.last_checked
    }
}
