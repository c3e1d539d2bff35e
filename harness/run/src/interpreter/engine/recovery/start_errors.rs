//! Keeps the errors of a program's start out of its baseline, and counts the errors that remain.
//!
//! A program may answer its first request while some of its backends are still starting. So a baseline with
//! many errors goes on for a while. If they become rarer, it begins again.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rashomon_checkers::recovery::{SampleResult, Tally, has_start_errors, has_too_many_errors};
use rashomon_core::{Kind, NodeId, ReasonKind, Time};

use super::Interpreter;
use super::baseline::{MIN_TIME, has_worked};
use crate::interpreter::Completed;

/// A baseline with a larger share of errors lasts at least [`MIN_TIME`], to see whether they end.
const SUSPICIOUS_SHARE: f64 = 0.05;

/// The first attempts of the requests in a program's baseline.
#[derive(Debug, Default)]
pub(super) struct BaselineAttempts {
    /// When the baseline first began.
    pub(super) began: Time,
    /// Whether the baseline may still have errors of the start.
    pub(super) is_provisional: bool,
    /// How often the baseline has begun again.
    pub(super) restarts: u32,
    results: Vec<SampleResult>,
    by_operation: BTreeMap<Cow<'static, str>, BTreeMap<NodeId, NodeAttempts>>,
}

/// The attempts of one operation at one node.
#[derive(Debug, Default)]
struct NodeAttempts {
    all: Tally,
    /// Those with an unknown outcome, such as status 500. They are not refusals.
    indeterminate: Tally,
}

impl BaselineAttempts {
    /// Counts the attempts. Leaves out the refusals of a node that never executes an operation which other
    /// nodes do, as followers refuse writes.
    fn tally(&self) -> Tally {
        let mut sum = Tally::default();
        for by_node in self.by_operation.values() {
            let has_server = by_node.values().any(|node| has_worked(node.all));
            for node in by_node.values() {
                let results = if has_server && !has_worked(node.all) { node.indeterminate } else { node.all };
                sum.total += results.total;
                sum.errors += results.errors;
            }
        }
        sum
    }
}

impl Interpreter<'_> {
    /// Counts a request of a program's baseline. `result` is an error even if a retry has succeeded.
    pub(super) fn count_baseline_attempt(&mut self, completed: &Completed, result: SampleResult) {
        let Completed { open, op, failure, .. } = completed;
        let has_waited = op.time.since(open.invoked) >= self.world.call_limit() / 2;
        // A healthy program may throttle the test, abort a write, and refuse to read a key that it never
        // stored.
        let is_expected = result == SampleResult::Throttled
            || self.workload().may_block(&open.invocation) && (op.kind == Kind::Fail || has_waited)
            || !open.is_read && *failure == Some(ReasonKind::Aborted)
            || open.is_read && op.key.is_some() && self.baseline.writes.is_unwritten(op.key.as_ref());
        if is_expected {
            return;
        }
        let attempts = &mut self.recovery.attempts;
        let by_node = attempts.by_operation.entry(open.invocation.f.clone()).or_default();
        let node = by_node.entry(open.first).or_default();
        node.all.add(result, 1);
        if op.kind == Kind::Info {
            node.indeterminate.add(result, 1);
        }
        self.reporter.record.baseline = attempts.tally();
        if attempts.is_provisional {
            attempts.results.push(result);
        }
    }

    /// Decides whether a provisional baseline begins again, goes on, or stands.
    pub(super) fn review_baseline(&mut self) {
        let max_time = self.baseline.warm_up_timeout;
        let attempts = &mut self.recovery.attempts;
        if !attempts.is_provisional {
            return;
        }
        let elapsed = self.world.now().since(attempts.began);
        if has_start_errors(&attempts.results) {
            // Discard the later results too. They were selected for having few errors.
            attempts.results.clear();
            attempts.restarts += 1;
            attempts.by_operation.clear();
            attempts.is_provisional = elapsed < max_time;
            self.recovery.baseline.forget_requests();
            self.reporter.record.baseline = Tally::default();
            return;
        }
        let errors = attempts.results.iter().filter(|result| result.is_error()).count();
        let all = Tally { total: attempts.results.len() as u64, errors: errors as u64 };
        attempts.is_provisional = all.share() > SUSPICIOUS_SHARE && elapsed < MIN_TIME
            || has_too_many_errors(attempts.tally()) && elapsed < max_time;
    }
}
