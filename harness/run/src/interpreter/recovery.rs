//! Enforces the recovery timeout of a program after every fault, and not only at the end of the run.
//!
//! The timeout starts when no fault is active any more. Reads and writes must each succeed again before it
//! expires. Only failed operations count as evidence, so an idle system is never late.

use std::time::Duration;

use rashomon_core::{Cause, Op, Time};

use super::health::RECOVERY_CHECK;
use super::{Failure, Interpreter, Open};

/// The default timeout is at least this multiple of the time that the first start took.
const FIRST_STARTS: u32 = 2;

/// The progress of the current recovery.
#[derive(Debug, Default)]
pub(super) struct RecoveryWatch {
    timeout: Duration,
    /// The position of the first slow recovery among the observations.
    reported: Option<usize>,
    /// When the recovery began.
    since: Time,
    reads: Progress,
    writes: Progress,
}

#[derive(Debug, Default)]
struct Progress {
    /// When the last successful operation was invoked.
    succeeded: Option<Time>,
    /// Invocation time of the first failed operation of this recovery.
    failing_since: Option<Time>,
}

impl RecoveryWatch {
    pub(super) fn new(timeout: Duration) -> RecoveryWatch {
        RecoveryWatch { timeout, ..RecoveryWatch::default() }
    }

    /// How long the system may take to recover.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Records an operation. Returns whether it shows that the recovery that began at `since` took too long.
    fn is_late(&mut self, since: Time, invoked: Time, is_write: bool, succeeded: bool) -> bool {
        if std::mem::replace(&mut self.since, since) != since {
            (self.reads.failing_since, self.writes.failing_since) = (None, None);
        }
        let progress = if is_write { &mut self.writes } else { &mut self.reads };
        if succeeded {
            progress.succeeded = progress.succeeded.max(Some(invoked));
        }
        if invoked < since || progress.succeeded.is_none_or(|last| last >= since) {
            return false;
        }
        // After an idle time, the first operations may fail because their connections or sessions have expired.
        let failing_for = invoked.since(*progress.failing_since.get_or_insert(invoked));
        invoked > since + self.timeout && failing_for >= self.timeout / 4
    }
}

impl Interpreter<'_> {
    /// Lengthens a default recovery timeout for a program that was slow to start.
    pub(super) fn adapt_recovery_timeout(&mut self) {
        if self.plan.system.recovery.is_adaptive {
            let first_start = self.record.totals.first_ok.unwrap_or_default().since(Time::ZERO);
            self.recovery.timeout =
                self.recovery.timeout.max(Duration::from_secs((first_start * FIRST_STARTS).as_secs()));
            self.faults.scheduler.set_recovery_timeout(self.recovery.timeout);
        }
        self.world.set_recovery_timeout(self.recovery.timeout);
    }

    /// Completes the record about recoveries when the run has ended.
    pub(super) fn end_recovery_watch(&mut self) {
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
    pub(super) fn timeout_key(&self) -> &'static str {
        if self.plan.system.kind.is_program() { " (`recovery-timeout`)" } else { "" }
    }

    /// Reports a slow recovery if this operation is the first to show one.
    pub(super) fn watch_recovery(&mut self, open: &Open, op: &Op, is_write: bool, succeeded: bool) {
        let (since, timeout) = (self.faults.calm_since().unwrap_or(Time::MAX), self.recovery.timeout);
        if self.recovery.is_late(since, open.invoked, is_write, succeeded)
            && self.recovery.reported.is_none()
            && self.crashed.is_empty()
        {
            let text = format!(
                "the system did not recover within {timeout:?}{}: no {} succeeded from the last fault at {since} until {}{}",
                self.timeout_key(),
                if is_write { "write" } else { "read" },
                op.time,
                self.evidence(&open.invocation, op)
            );
            self.recovery.reported = Some(self.record.observations.len());
            self.report(RECOVERY_CHECK, Failure::liveness("slow-recovery", op.time.since(since), &text));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_failures_after_the_timeout_are_late() {
        // The fault ends at 10 s, and the timeout at 14 s. Reads always succeed.
        let is_late = |writes: &[(u64, bool)]| {
            let (mut watch, time) = (RecoveryWatch::new(Duration::from_secs(4)), Duration::from_secs);
            [(1, true)].iter().chain(writes).any(|(at, succeeded)| {
                let mut op = |is_write, succeeded| {
                    watch.is_late(time(10).into(), time(*at).into(), is_write, succeeded)
                };
                op(false, true) || op(true, *succeeded)
            })
        };
        assert!(is_late(&[(11, false), (15, false), (17, true)]));
        assert!(!is_late(&[(11, false), (13, true), (15, false), (17, false)]));
        assert!(!is_late(&[(11, false), (20, true)]), "it may have recovered in time");
        assert!(!is_late(&[(9, false), (20, false), (21, true)]), "one failure after an idle time");
    }
}
