//! Follows up on [provisional](rashomon_verdict::provisional) anomalies after each trial, so that a loss
//! need not wait for the end of the budget.
//!
//! The clients pause, and the keys of these anomalies are read through every node, as at the end of the run.
//! If that clears them, the trials go on. Otherwise the trials end, and the final reads decide.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, Op};
use rashomon_verdict::Incident;
use rashomon_verdict::thresholds::START_TIME;
use rashomon_workloads::Backlog;

use super::Interpreter;
use crate::interpreter::{Step, serving};

/// The pause before the keys are read again.
const PAUSE: Duration = Duration::from_millis(500);
/// The anomalies that checkers report for missing work.
const LOSSES: [&str; 4] = ["lost-element", "lost-record", "lost-write", "unfinished-job"];

impl Interpreter<'_> {
    /// Ends the trials if a provisional anomaly outlasts the time that data gets to reappear.
    pub(super) fn check_for_loss(&mut self) -> Step {
        let caught_up = self.deadline(self.now(), self.time_to_reappear());
        let mut late_reads = Vec::new();
        loop {
            let reads = self.reads_of_provisional_anomalies();
            if reads.is_empty() {
                return Ok(());
            }
            if reads.iter().any(|read| late_reads.contains(read)) {
                self.end_trials_for_missing_work();
                return Ok(());
            }
            let is_late = caught_up.has_passed(self.now());
            // A failed read clears nothing and confirms nothing. The next check tries again.
            if !self.read_through_every_node(&reads)? {
                return Ok(());
            }
            if is_late {
                late_reads.extend(reads);
            } else if !self.reads_of_provisional_anomalies().is_empty() {
                self.wait(PAUSE)?;
            }
        }
    }

    /// Stops waiting for the backlog if the only server has forgotten a record that it had shown. New work
    /// may wait in a queue for long, but this record does not.
    pub(super) fn gives_up_on_vanished_record(&mut self) -> bool {
        let Some(missing) = self.clients.backlog().and_then(Backlog::take_vanished) else { return false };
        let Some(calm) = self.faults.quiet_since() else { return false };
        let gives_up = self.reporter.never_lags()
            && self.reporter.clock.active(missing.start.max(calm)..missing.end.max(calm))
                >= self.time_to_reappear()
            && !self.may_know_loss();
        if gives_up {
            self.recovery.abandon_backlog(&mut self.clients);
            self.end_trials_for_missing_work();
        }
        gives_up
    }

    /// How long data may stay missing once the system serves again. A replica may lag, and a server may load
    /// its data after a start. The default recovery timeout is far longer than either needs.
    fn time_to_reappear(&self) -> Duration {
        let system = &self.plan.system;
        system.settle.max(if system.recovery.is_adaptive { START_TIME } else { system.recovery.timeout })
    }

    /// Whether a `[[known]]` entry may accept missing work.
    pub(super) fn may_know_loss(&self) -> bool {
        LOSSES.iter().any(|name| self.may_be_known(Some(name)))
    }

    /// Ends the trials, since another fault could make the work reappear.
    pub(super) fn end_trials_for_missing_work(&mut self) {
        if !self.faults.is_stopped() && self.faults.scheduler.end_trials() {
            self.reporter.silent_incident(self.world.now(), Incident::EndedByMissingWork);
        }
    }

    /// The reads that could clear the provisional anomalies, each once.
    fn reads_of_provisional_anomalies(&mut self) -> Vec<Invocation> {
        let mut reads = Vec::new();
        for Op { f, key, value, .. } in self.reporter.observer.provisional_anomalies() {
            let read = self.workload().read_back(&Invocation { f: f.into(), key, value, node: None });
            reads.extend(read.filter(|read| !reads.contains(read)));
        }
        reads
    }

    /// Returns false as soon as a read fails.
    fn read_through_every_node(&mut self, reads: &[Invocation]) -> Step<bool> {
        for read in reads {
            let nodes = serving(self.roles(), &self.workload().request(read).body);
            for node in nodes {
                let read = Invocation { node: Some(node), ..read.clone() };
                let request =
                    self.recovery.own_request(read, self.baseline.fallback(node), &mut self.clients);
                if self.call_and_wait(request)?.op.kind != Kind::Ok {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}
