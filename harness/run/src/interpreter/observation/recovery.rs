//! Enforces the recovery timeout of a program after every fault, and not only at the end of the run.
//!
//! The timeout starts when no fault is active any more. Reads and writes must each succeed again before it
//! expires. Only failed operations count as evidence, so an idle system is never late.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Cause, Fallback, NodeId, Time, World};

use super::error_rate::ErrorRate;
use crate::interpreter::faults::Faults;
use crate::interpreter::health::Baseline;
use crate::interpreter::record::failure::{RECOVERY_CHECK, timeout_key};
use crate::interpreter::record::reporter::Reporter;
use crate::interpreter::{Completed, Failure, Record};
use crate::plan::Plan;

/// Minimum number of failures of one operation, if other reads or writes succeed.
const MIN_FAILURES: u32 = 10;
/// A request that takes this long was blocked.
const BLOCKED: Duration = Duration::from_millis(500);
/// Shorter outages are not recorded.
const MIN_OUTAGE: Duration = Duration::from_millis(50);

/// The progress of the current recovery.
#[derive(Debug, Default)]
pub(crate) struct RecoveryWatch {
    /// The position of the first slow recovery among the observations.
    reported: Option<usize>,
    /// When the last slow recovery was reported.
    reported_at: Time,
    /// Describes the first recovery that was too slow while another fault was active.
    under_fault: Option<String>,
    reads: Progress,
    writes: Progress,
    by_operation: BTreeMap<String, Progress>,
    /// The reads and the writes that were first sent to each node.
    by_node: BTreeMap<(NodeId, bool), Progress>,
    error_rate: ErrorRate,
    /// For reads and for writes: when the last one succeeded, and when the first failure since was sent.
    outages: [(Time, Option<Time>); 2],
}

#[derive(Debug, Default)]
struct Progress {
    /// When the last successful operation was invoked.
    succeeded: Option<Time>,
    /// Invocation time of the first failed operation of this recovery.
    failing_since: Option<Time>,
    failures: u32,
    last_failure: Option<Time>,
    /// When the current recovery began.
    since: Time,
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
        (self.failures, self.last_failure) = (self.failures + 1, Some(span.end));
        // After an idle time, the first operations may fail because their connections or sessions have
        // expired.
        let failing_for = span.start.since(*self.failing_since.get_or_insert(span.start));
        span.start > since + timeout && failing_for >= timeout / 4
    }
}

/// Whether a system has several services or only `recovery`, and a healthy one fails no request. Transactions
/// abort, and a custom workload may refuse anything.
fn has_steady_requests(plan: &Plan) -> bool {
    (plan.system.roles.len() > 1 || crate::custom::is_unchecked(plan))
        && !crate::custom::has_rules(plan)
        && !crate::registry::has_transactions(&plan.workload)
}

impl RecoveryWatch {
    /// Whether some requests that used to succeed have not done so since the last fault. Requests that were
    /// not sent for as long as `window` do not count.
    pub(crate) fn is_failing(
        &self,
        now: Time,
        window: Duration,
        plan: &Plan,
        faults: &Faults,
        baseline: &Baseline,
    ) -> bool {
        let Some(since) = faults.calm_since() else {
            // The first fault must not get the blame for requests that fail already.
            let is_down = crate::custom::is_unchecked(plan) && self.outages[0].1.is_some();
            return faults.changed == Time::ZERO && (is_down || self.error_rate.is_learning(now));
        };
        if self.error_rate.is_failing(now, since, window) {
            return true;
        }
        let operations = self.by_operation.values().filter(|_| !crate::custom::has_rules(plan));
        let must_serve = |(node, is_write): &(NodeId, bool)| {
            if *is_write { baseline.writes.is_symmetric } else { baseline.fallback(*node) == Fallback::Never }
        };
        let nodes = self.by_node.iter().filter(|(key, _)| must_serve(key)).map(|(_, progress)| progress);
        [&self.reads, &self.writes].into_iter().chain(operations).chain(nodes).any(|progress| {
            // A single node that has restarted keeps no old connection, and a search restarts it often.
            let last = progress.last_failure.filter(|at| *at > since).or((plan.nodes > 1).then_some(since));
            progress.succeeded.is_some_and(|at| at < since) && last.is_some_and(|at| now < at + window)
        })
    }

    /// Records the times in which all reads, or all writes, have failed or were blocked.
    pub(crate) fn measure(&mut self, completed: &Completed, record: &mut Record) {
        let Completed { open, op, is_write, answered, .. } = completed;
        let (last_ok, failing) = &mut self.outages[usize::from(*is_write)];
        if answered.is_none() || op.time.since(open.invoked) >= BLOCKED {
            let start = open.invoked.max(*last_ok);
            *failing = Some(failing.map_or(start, |earlier| earlier.min(start)));
        }
        if answered.is_some() {
            let start = failing.take().filter(|start| op.time.since(*start) >= MIN_OUTAGE);
            record.outages.extend(start.map(|start| start..op.time));
            *last_ok = op.time;
        }
    }

    /// Describes a slow recovery if this operation is the first to show one.
    pub(crate) fn observe(
        &mut self,
        completed: &Completed,
        timeout: Duration,
        faults: &Faults,
        reporter: &Reporter<'_>,
    ) -> Option<String> {
        let Completed { open, op, is_write, answered, .. } = completed;
        let (since, succeeded) = (faults.calm_since().unwrap_or(Time::MAX), answered.is_some());
        let (all, kind) = if *is_write { (&mut self.writes, "write") } else { (&mut self.reads, "read") };
        let all_are_late = all.is_late(since, timeout, open.invoked..op.time, succeeded);
        let own = self.by_node.entry((open.first, *is_write)).or_default();
        own.is_late(since, timeout, open.invoked..op.time, *answered == Some(open.first));
        let mut share = None;
        if faults.changed == Time::ZERO && has_steady_requests(reporter.plan) {
            self.error_rate.learn(open.invoked, succeeded);
        } else if open.invoked > since {
            share = self.error_rate.observe(since, open.invoked, succeeded, timeout);
        }
        // The rules of a custom workload may forbid one of its operations for good.
        let own = self.by_operation.entry(op.f.clone()).or_default();
        let is_late = own.is_late(since, timeout, open.invoked..op.time, succeeded)
            && own.failures >= MIN_FAILURES
            && !crate::custom::has_rules(reporter.plan);
        // After a known slow recovery, another one counts if the system has served clients in between.
        let is_another = self.reported_at < since && own.succeeded > Some(self.reported_at);
        let is_new = self.reported.is_none() || is_another && !reporter.known.is_empty();
        ((all_are_late || is_late || share.is_some()) && is_new && reporter.record.crashed.is_empty()).then(
            || {
                let (key, what) = (timeout_key(reporter.plan), if all_are_late { kind } else { &op.f });
                let reason = match share.filter(|_| !all_are_late && !is_late) {
                    Some(percent) => {
                        format!("{percent}% of the requests failed, and none had before the first fault")
                    }
                    None => format!("no {what} succeeded from the last fault at {since} until {}", op.time),
                };
                format!("the system did not recover within {timeout:?}{key}: {reason}")
            },
        )
    }

    /// Reports the slow recovery that an operation has shown at this time.
    pub(crate) fn report(
        &mut self,
        failure: Failure,
        at: Time,
        faults: &Faults,
        reporter: &mut Reporter<'_>,
        world: &dyn World,
    ) {
        if let Some(fault) = faults.active_mild_fault() {
            let reason = &failure.anomaly.because;
            self.under_fault
                .get_or_insert_with(|| format!("inconclusive: `{fault}` was still active, and {reason}"));
            return;
        }
        (self.reported_at, self.reported) = (at, Some(reporter.record.observations.len()));
        reporter.report(world, RECOVERY_CHECK, failure);
    }

    /// Completes the record about recoveries when the run has ended.
    pub(crate) fn finish(self, now: Time, timeout: Duration, faults: &Faults, reporter: &mut Reporter<'_>) {
        reporter.record.outages.extend(self.outages.iter().filter_map(|(_, start)| Some((*start)?..now)));
        if let Some(text) = self.under_fault {
            reporter.problem(Cause::Inconclusive, &text);
        }
        if let Some(position) = self.reported {
            // If the system never recovered, the report should say that first.
            reporter.record.observations[position..].rotate_left(1);
        }
        if !reporter.record.has_failed
            && faults.scheduler.closed_loop().is_some_and(|closed| closed.reached.gave_up)
        {
            let within = format!("{timeout:?}{}", timeout_key(reporter.plan));
            let text =
                format!("inconclusive: the faults ended early, since no recovery was seen within {within}");
            reporter.problem(Cause::Inconclusive, &text);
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
