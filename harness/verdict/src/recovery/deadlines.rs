//! The deadlines of a recovery. They count active time.

use std::time::Duration;

use rashomon_core::Time;

use super::{Limits, Outage, Series, Signal, Timeline};
use crate::thresholds::{LONGEST_WAIT_TIMEOUTS, MAX_TIMEOUTS, SAMPLING_TIME, TIMEOUT_DIVISOR, WINDOW};

/// The usual limits for this recovery timeout, and for work that may need `settle` to become visible.
pub fn limits(timeout: Duration, settle: Duration) -> Limits {
    let min_failure = timeout / TIMEOUT_DIVISOR;
    Limits {
        timeout,
        settle,
        min_failure,
        expected_errors: None,
        window: WINDOW,
        sampling_time: SAMPLING_TIME,
    }
}

/// Whether an outage that still lasts at this time has lasted too long.
pub(super) fn is_overdue(timeline: &Timeline, outage: &Outage, at: Time) -> bool {
    let limits = timeline.limits;
    let timeout = if outage.signal == Signal::Verify { limits.catch_up_timeout() } else { limits.timeout };
    at >= timeline.stalls.after(timeline.healed, timeout)
        && timeline.active(outage.since, at) >= limits.min_failure
}

/// Whether the run should stop waiting for a signal that neither works nor clearly fails.
pub(super) fn has_waited_enough(timeline: &Timeline, series: &Series, outage: &Outage) -> bool {
    let Some(awaited) = timeline.awaited else { return false };
    let limits = timeline.limits;
    let timeout = limits.catch_up_timeout().max(limits.sampling_time);
    let after = |start, timeouts| timeline.stalls.after(start, timeout.saturating_mul(timeouts));
    // Each new outage gets its time, but a signal that comes and goes must not keep the run waiting for good.
    let end = after(awaited.max(outage.since), MAX_TIMEOUTS).min(after(awaited, LONGEST_WAIT_TIMEOUTS));
    if series.signal == Signal::Verify {
        // One attempt may take minutes, so attempts go on for as long as they pass.
        return series.samples.last().is_some_and(|last| last.result.is_error() && last.start >= end);
    }
    timeline.until >= end
}

/// How long a backlog has been without progress, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    /// No longer than a busy system may need.
    Recent,
    /// For at least [`Limits::min_failure`]. The system counts as behind.
    Slow,
    /// For at least [`Limits::timeout`]. The system has only its `settle` time left.
    Overdue,
    /// For more than [`Limits::catch_up_timeout`].
    Stopped,
}

/// Rates a backlog that has made no progress for this much active time.
pub fn backlog_progress(limits: Limits, idle: Duration) -> Progress {
    match idle {
        idle if idle > limits.catch_up_timeout() => Progress::Stopped,
        idle if idle >= limits.timeout => Progress::Overdue,
        idle if idle >= limits.min_failure => Progress::Slow,
        _ => Progress::Recent,
    }
}
