//! Eases a simulated run with a random plan in which almost no operation succeeds.
//!
//! A seed chooses faults, latencies and options independently. Its faults may leave no time to recover, or a
//! write may take longer than a client waits. Further faults then test little, since there is no acknowledged
//! data to lose. So such a run *backs off*: it suspends its faults once, and its clients wait longer. Other
//! runs are not affected.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_verdict::Work;

use crate::interpreter::main_phase::MainPhase;

/// A run backs off if nodes executed fewer than one in this many of its operations, or of its writes.
const MIN_EXECUTED: u64 = 5;
/// A run also backs off if nodes executed fewer than this many operations, and these are fewer than half of
/// all.
const FEW_OPERATIONS: u64 = 20;
/// The factor by which the timeouts of clients grow.
pub(crate) const TIMEOUT_FACTOR: u32 = 3;

/// Whether a run has backed off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backoff {
    /// The decision is due after this much of the main phase.
    DueAfter(Duration),
    Unneeded,
    Applied,
}

impl Backoff {
    /// Decides once whether the run backs off, and then returns for how long its faults are suspended. The
    /// decision depends only on the completed operations, so a schedule repeats it.
    pub(crate) fn consider(&mut self, now: Time, phase: &MainPhase) -> Option<Duration> {
        let Backoff::DueAfter(due) = *self else { return None };
        if now.since(phase.start()) < due {
            return None;
        }
        let is_needed = is_mostly_failing(phase.operations()) || is_mostly_failing(phase.writes());
        *self = if is_needed { Backoff::Applied } else { Backoff::Unneeded };
        is_needed.then_some(due / 2)
    }
}

fn is_mostly_failing(Work { ended, executed }: Work) -> bool {
    executed * MIN_EXECUTED < ended || (executed < FEW_OPERATIONS && executed * 2 < ended)
}
