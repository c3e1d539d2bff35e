//! The time that a command may take.
//!
//! A command creates one [`TimeBudget`], and passes it to its runs, their trials and their control runs. Each
//! of these begins only if it is likely to fit. A check that has begun always gets the time that it needs.

use std::time::Duration;

use crate::host::{Host, Stopwatch};

/// The least time that a trial needs for its faults, apart from its recovery check.
pub(crate) const SHORTEST_TRIAL: Duration = Duration::from_secs(3);
/// Another cluster is started only if at least this much time would remain for its trials.
const SHORTEST_RUN: Duration = Duration::from_secs(10);
/// A command may exceed its budget by the budget divided by this number.
const TOLERANCE: u32 = 10;

/// A deadline on the clock of a host. The default has none, and never reads the clock.
#[derive(Clone, Debug, Default)]
pub struct TimeBudget {
    start: Option<Stopwatch>,
    length: Duration,
}

impl TimeBudget {
    /// A budget of this length, which begins now in real time.
    pub fn start(length: Duration) -> TimeBudget {
        TimeBudget::start_on(&Host::Real, length)
    }

    /// A budget of this length, which begins now on the clock of `host`.
    pub fn start_on(host: &Host, length: Duration) -> TimeBudget {
        TimeBudget { start: Some(host.stopwatch()), length }
    }

    /// The time until the deadline, or zero after it. `None` without a deadline.
    pub fn left(&self) -> Option<Duration> {
        Some(self.length.saturating_sub(self.start.as_ref()?.elapsed()))
    }

    /// The length of the whole budget. `None` without a deadline.
    pub(crate) fn length(&self) -> Option<Duration> {
        self.start.as_ref().map(|_| self.length)
    }

    /// Whether work of this length ends before the deadline.
    pub(crate) fn fits(&self, work: Duration) -> bool {
        self.left().is_none_or(|left| work < left)
    }

    /// Whether there is enough time for another run, whose start and final checks take `overhead`.
    pub(crate) fn fits_run(&self, overhead: Duration) -> bool {
        self.fits(overhead + SHORTEST_RUN)
    }

    /// The budget, extended by the tenth by which a command may exceed it.
    pub(crate) fn with_tolerance(&self) -> TimeBudget {
        TimeBudget { length: self.length.saturating_add(self.length / TOLERANCE), ..self.clone() }
    }

    /// The budget, extended by half of the tolerance. Estimates of durations are pessimistic, so planning for
    /// a slightly later deadline makes the command end nearer to the real one.
    pub(crate) fn for_estimates(&self) -> TimeBudget {
        TimeBudget { length: self.length.saturating_add(self.length / TOLERANCE / 2), ..self.clone() }
    }

    /// The time since the deadline, if it is more than a tenth of the budget.
    pub(crate) fn excess(&self) -> Option<Duration> {
        let excess = self.start.as_ref()?.elapsed().checked_sub(self.length)?;
        (excess > self.length / TOLERANCE).then_some(excess)
    }
}
