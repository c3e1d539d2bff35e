//! Eases a simulated run with a random plan in which almost no operation succeeds.
//!
//! A seed chooses faults, latencies and options independently. Its faults may leave no time to recover, or a
//! write may take longer than a client waits. Further faults then test little, since there is no acknowledged
//! data to lose. So such a run *backs off*: it suspends its faults once, and its clients wait longer. Other
//! runs are not affected.

use rashomon_core::Time;
use rashomon_nemesis::Observation;
use rashomon_verdict::Work;

use super::Interpreter;

/// A run backs off if nodes executed fewer than one in this many of its operations, or of its writes.
const MIN_EXECUTED: u64 = 5;
/// A run also backs off if nodes executed fewer than this many operations, and these are fewer than half of
/// all.
const FEW_OPERATIONS: u64 = 20;
/// The factor by which the timeouts of clients grow.
const TIMEOUT_FACTOR: u32 = 3;

/// Whether a run has backed off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backoff {
    Undecided,
    Unneeded,
    Applied,
}

impl Interpreter<'_> {
    /// Decides once whether the run backs off. The decision depends only on the completed operations, so a
    /// schedule repeats it.
    pub(super) fn consider_backoff(&mut self, now: Time) {
        let Some(at) = self.plan.simulation.backoff_at else { return };
        let record = &self.reporter.record;
        if self.backoff != Backoff::Undecided || now.since(record.totals.start) < at {
            return;
        }
        if !is_mostly_failing(record.operations) && !is_mostly_failing(record.writes) {
            self.backoff = Backoff::Unneeded;
            return;
        }
        self.backoff = Backoff::Applied;
        self.scale_timeouts(TIMEOUT_FACTOR);
        let active = self.faults.active();
        self.faults.scheduler.observe(now, Observation::Backoff(&active, at / 2));
    }

    /// Restores the timeouts of clients, so that scenarios and health checks are as strict as in any run.
    pub(super) fn end_backoff(&mut self) {
        if self.backoff == Backoff::Applied {
            self.scale_timeouts(1);
        }
    }
}

fn is_mostly_failing(Work { ended, executed }: Work) -> bool {
    executed * MIN_EXECUTED < ended || (executed < FEW_OPERATIONS && executed * 2 < ended)
}
