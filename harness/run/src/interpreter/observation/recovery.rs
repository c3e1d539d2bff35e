//! Enforces the recovery timeout of a program after every fault, and not only at the end of the run.
//!
//! The timeout starts when no fault is active any more. Reads and writes must each succeed again before it
//! expires. Only failed operations count as evidence, so an idle system is never late.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Cause, Op, Time};

use crate::interpreter::record::failure::RECOVERY_CHECK;
use crate::interpreter::{Failure, Interpreter, Open};

/// The default timeout is at least this multiple of the time that the first start took.
const FIRST_STARTS: u32 = 2;
/// Minimum number of failures of one operation, if other reads or writes succeed.
const MIN_FAILURES: u32 = 10;

/// The progress of the current recovery.
#[derive(Debug, Default)]
pub(crate) struct RecoveryWatch {
    timeout: Duration,
    /// The position of the first slow recovery among the observations.
    reported: Option<usize>,
    /// When the last slow recovery was reported.
    reported_at: Time,
    /// Describes the first recovery that was too slow while another fault was active.
    under_fault: Option<String>,
    reads: Progress,
    writes: Progress,
    by_operation: BTreeMap<String, Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// When the last successful operation was invoked.
    succeeded: Option<Time>,
    /// Invocation time of the first failed operation of this recovery.
    failing_since: Option<Time>,
    failures: u32,
    /// When the current recovery began.
    since: Time,
}

impl RecoveryWatch {
    pub(crate) fn new(timeout: Duration) -> RecoveryWatch {
        RecoveryWatch { timeout, ..RecoveryWatch::default() }
    }

    /// How long the system may take to recover.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }
}

impl Progress {
    /// Records an operation that lasted for `span`. Returns whether it shows that the recovery took too long.
    fn is_late(&mut self, since: Time, timeout: Duration, span: Range<Time>, succeeded: bool) -> bool {
        if self.since != since {
            *self = Progress { since, succeeded: self.succeeded, ..Progress::default() };
        }
        let is_recovering = self.succeeded.is_some_and(|last| last < since);
        if succeeded {
            self.succeeded = self.succeeded.max(Some(span.start));
            // A request may block until the system is back, instead of failing.
            return is_recovering && span.end > since + timeout && span.end.since(span.start) >= timeout / 4;
        }
        if span.start < since || !is_recovering {
            return false;
        }
        self.failures += 1;
        // After an idle time, the first operations may fail because their connections or sessions have
        // expired.
        let failing_for = span.start.since(*self.failing_since.get_or_insert(span.start));
        span.start > since + timeout && failing_for >= timeout / 4
    }
}

impl Interpreter<'_> {
    /// Lengthens a default recovery timeout for a program that was slow to start.
    pub(crate) fn adapt_recovery_timeout(&mut self) {
        if self.plan.system.recovery.is_adaptive {
            let first_start = self.record.totals.first_ok.unwrap_or(self.world.now()).since(self.first_start);
            self.recovery.timeout =
                self.recovery.timeout.max(Duration::from_secs((first_start * FIRST_STARTS).as_secs()));
            self.faults.scheduler.set_recovery_timeout(self.recovery.timeout);
        }
        self.world.set_recovery_timeout(self.recovery.timeout);
    }

    /// Completes the record about recoveries when the run has ended.
    pub(crate) fn end_recovery_watch(&mut self) {
        if let Some(text) = self.recovery.under_fault.take() {
            self.problem(Cause::Inconclusive, &text);
        }
        if let Some(position) = self.recovery.reported {
            // If the system never recovered, the report should say that first.
            self.record.observations[position..].rotate_left(1);
        }
        if !self.record.has_failed
            && self.faults.scheduler.closed_loop().is_some_and(|closed| closed.reached.gave_up)
        {
            let text = format!(
                "inconclusive: the faults ended early, since no recovery was seen within {:?}{}",
                self.recovery.timeout,
                self.timeout_key()
            );
            self.problem(Cause::Inconclusive, &text);
        }
    }

    /// Names the setting for the recovery timeout, for the end of a message.
    pub(crate) fn timeout_key(&self) -> &'static str {
        if self.plan.system.kind.is_program() { " (`recovery-timeout`)" } else { "" }
    }

    /// Reports a slow recovery if this operation is the first to show one.
    pub(crate) fn watch_recovery(&mut self, open: &Open, op: &Op, is_write: bool, succeeded: bool) {
        let (since, timeout) = (self.faults.calm_since().unwrap_or(Time::MAX), self.recovery.timeout);
        let (all, kind) =
            if is_write { (&mut self.recovery.writes, "write") } else { (&mut self.recovery.reads, "read") };
        let all_are_late = all.is_late(since, timeout, open.invoked..op.time, succeeded);
        // The rules of a custom workload may forbid one of its operations for good.
        let own = self.recovery.by_operation.entry(op.f.clone()).or_default();
        let is_late = own.is_late(since, timeout, open.invoked..op.time, succeeded)
            && own.failures >= MIN_FAILURES
            && crate::custom::of(self.plan).is_none();
        // After a known slow recovery, another one counts if the system has served clients in between.
        let is_another = self.recovery.reported_at < since && own.succeeded > Some(self.recovery.reported_at);
        let is_new = self.recovery.reported.is_none() || is_another && !self.known.is_empty();
        if (all_are_late || is_late) && is_new && self.crashed.is_empty() {
            let text = format!(
                "the system did not recover within {timeout:?}{}: no {} succeeded from the last fault at {since} until {}{}",
                self.timeout_key(),
                if all_are_late { kind } else { &op.f },
                op.time,
                self.evidence(&open.invocation, op)
            );
            if let Some(fault) = self.faults.active_mild_fault() {
                let reason = text.lines().next().unwrap_or_default();
                self.recovery
                    .under_fault
                    .get_or_insert_with(|| format!("inconclusive: `{fault}` was still active, and {reason}"));
                return;
            }
            self.recovery.reported_at = op.time;
            self.recovery.reported = Some(self.record.observations.len());
            self.report(RECOVERY_CHECK, Failure::liveness("slow-recovery", op.time.since(since), &text));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(4);

    fn time(seconds: u64) -> Time {
        Duration::from_secs(seconds).into()
    }

    #[test]
    fn a_request_that_blocks_beyond_the_timeout_is_late() {
        let is_late = |end| {
            Progress { succeeded: Some(time(1)), ..Progress::default() }.is_late(
                time(10),
                TIMEOUT,
                time(9)..time(end),
                true,
            )
        };
        assert_eq!([is_late(13), is_late(17)], [false, true]);
    }

    #[test]
    fn only_lasting_failures_after_the_timeout_are_late() {
        // The fault ends at 10 s, and the timeout at 14 s.
        let is_late = |writes: &[(u64, bool)]| {
            let mut progress = Progress::default();
            [(1, true)]
                .iter()
                .chain(writes)
                .any(|(at, succeeded)| progress.is_late(time(10), TIMEOUT, time(*at)..time(*at), *succeeded))
        };
        assert!(is_late(&[(11, false), (15, false), (17, true)]));
        assert!(!is_late(&[(11, false), (13, true), (15, false), (17, false)]));
        assert!(!is_late(&[(11, false), (20, true)]), "it may have recovered in time");
        assert!(!is_late(&[(9, false), (20, false), (21, true)]), "one failure after an idle time");
    }
}
