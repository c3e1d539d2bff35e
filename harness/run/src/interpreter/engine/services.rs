//! What the run observes of a program's services: their calls, their restarts and their silent connections.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{FabricKind, FaultKind, NodeId, Time};
use rashomon_nemesis::{Observation, TrialState};
use rashomon_plan::ExternalProgram;
use rashomon_results::{Note, NoteKind, UntestedFault};

use super::Interpreter;
use crate::interpreter::clients::mean_interval;
use crate::interpreter::{Report, Step};

/// The longest mean time between two requests while a follower must miss many writes.
const HURRIED: Duration = Duration::from_micros(500);

impl Interpreter<'_> {
    /// Passes the calls between roles to the adaptive nemesis.
    pub(super) fn inform_nemesis(&mut self, now: Time) {
        if !self.plan.has_clients() {
            // Only `verify` shows whether the system serves, and that runs at the recovery check.
            self.faults.scheduler.observe(now, Observation::Progress(now));
        }
        if self.faults.scheduler.is(TrialState::Idle) {
            let calls = self.calls();
            self.faults.scheduler.observe(now, Observation::Calls(&calls));
            let silent = self.silent_nodes();
            self.faults.scheduler.observe(now, Observation::Silent(&silent));
        }
    }

    /// The nodes of a program that are known to have exchanged no packet with another node.
    fn silent_nodes(&mut self) -> BTreeSet<NodeId> {
        if !self.plan.system.kind.is_program() || self.plan.fabric != FabricKind::Tun {
            return BTreeSet::new();
        }
        let mut silent: BTreeSet<NodeId> = self.nodes.iter().copied().collect();
        for (link, _) in self.delivered().iter().filter(|(link, count)| *count > 0 && !link.is_of_clients()) {
            silent.remove(&link.from);
            silent.remove(&link.to);
        }
        silent
    }

    /// Records the trials that were left out because their nodes were silent.
    pub(super) fn report_silence(&mut self, trials: &[String]) {
        if trials.is_empty() {
            return;
        }
        let silent = self.silent_nodes();
        let is_total = self.faults.roles.fault_targets().iter().all(|node| silent.contains(node));
        let (record, kind) = (&mut self.reporter.record, FaultKind::Partition);
        if record.coverage.get(&kind).is_some_and(|fault| fault.injected == 0) && is_total {
            record.coverage.remove(&kind);
            let reason = "not tried, since the nodes never sent each other a message";
            record.untested.push(UntestedFault::new(kind, reason.to_owned()));
        } else {
            let text = format!("left out `{}`: those nodes had exchanged no message", trials.join("`, `"));
            record.notes.push(Note::new(NoteKind::IdleFault, text));
        }
    }

    /// Raises the rate while a trial needs many writes, and restores it afterwards. Clients wait for their
    /// replies, so only a system that queues work could be flooded. Such a system keeps its rate.
    pub(super) fn adapt_rate(&mut self) {
        let has_queue = !self.plan.system.settle.is_zero()
            || self.plan.system.kind.external().is_some_and(ExternalProgram::has_jobs);
        if !has_queue {
            let longest = if self.faults.scheduler.needs_many_writes() { HURRIED } else { Duration::MAX };
            self.workload.set_mean(mean_interval(self.plan).min(longest));
        }
    }

    /// The dependencies between roles, as pairs of caller and callee. They come from `after` in the system
    /// file and from observed connections. Only callees that faults may target are included.
    fn calls(&self) -> BTreeSet<(String, String)> {
        let roles = &self.faults.roles;
        let observed = self.opened_connections().into_iter();
        let observed =
            observed.filter_map(|(link, _)| Some((&roles.of(link.from)?.name, &roles.of(link.to)?.name)));
        let declared = self.plan.system.kind.external().into_iter().flat_map(ExternalProgram::dependencies);
        let is_target = |name: &String| roles.iter().any(|(role, _)| role.faults && role.name == *name);
        let calls = observed.chain(declared).filter(|(from, to)| from != to && is_target(to));
        calls.map(|(from, to)| (from.clone(), to.clone())).collect()
    }

    /// Records when the nodes are ready again after the last fault.
    pub(super) fn observe_return(&mut self, now: Time) {
        let Some(fault) = self.reporter.record.faults.last_mut() else { return };
        if fault.ready.is_none()
            && self.faults.active.is_empty()
            && self.world.ready().len() == self.nodes.len()
        {
            fault.ready = Some(now);
        }
    }

    /// Waits up to the recovery timeout for a node to notice that one of its connections has gone silent.
    /// Without this wait, the final reads could report work as lost that only waits for a slow heartbeat, or
    /// they could finish before a hang shows.
    ///
    /// The time budget cuts this wait short, unless the system may have work in progress that the workload
    /// cannot track as a backlog.
    pub(super) fn await_silent_connections(&mut self) -> Step {
        let may_have_work =
            !self.plan.system.settle.is_zero() && self.workload.inner_mut().backlog().is_none();
        while !self.reporter.observer.has_violation()
            && let Some(silent) = self.silent_connections().first().filter(|silent| silent.is_awaited)
            && (silent.cause == FaultKind::Blackhole || !self.plan.system.settle.is_zero())
            && self.world.now() < silent.since + self.baseline.recovery_timeout
        {
            if !may_have_work && !self.has_time_to_wait() {
                let text = format!(
                    "no time to see whether {} ever notices its silent connection to {}; raise the --budget",
                    silent.link.from, silent.link.to
                );
                self.report(Report::Note(Note::new(NoteKind::SilentConnections, text)));
                break;
            }
            self.wait(Duration::from_millis(250))?;
        }
        Ok(())
    }
}
