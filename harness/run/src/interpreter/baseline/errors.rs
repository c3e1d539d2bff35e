//! Counts the errors of a program between its start and the first fault.
//!
//! The start is over after a *round* of requests with no more errors than expected. Each further round is twice
//! as long, so that lasting errors cannot pass by luck. A round that begins late stands in any case.

use std::collections::BTreeMap;

use rashomon_core::{Deadline, NodeId, Reason, ReasonKind, Time};
use rashomon_verdict::recovery::{Attempts, Expectation, SampleResult, Tally};
use rashomon_verdict::thresholds::{SHORT_WINDOW, WINDOW};
use rashomon_verdict::{Incident, Record};

use crate::interpreter::Completed;

pub(super) struct Errors {
    declared: Expectation,
    /// The declared share, unless the start has ended with clearly more errors. The verdict is then at best
    /// unknown, and the run allows as many, to go on looking for violations.
    pub(super) expected: Expectation,
    /// The rounds that begin after this deadline stand. `None` once the start is over.
    start: Option<Deadline>,
    restarts: u32,
    requests: Requests,
    health: BTreeMap<NodeId, HealthChecks>,
}

/// The requests since the last round began.
#[derive(Default)]
struct Requests {
    began: Time,
    attempts: Attempts,
    timeouts: u64,
    last_error: Option<String>,
    /// Whether stalls may have caused one of their errors.
    has_stalled: bool,
    /// The number of those that another node than the first has answered, and the position of the last one.
    passed_on: (u64, u64),
    count: u64,
}

#[derive(Default)]
struct HealthChecks {
    results: Tally,
    /// The last error, also if it was discarded.
    last_error: Option<String>,
    has_stalled: bool,
}

#[derive(PartialEq, Eq)]
pub(super) enum Review {
    Stands,
    BeginsAgain,
}

impl Errors {
    pub(super) fn new(declared: Expectation) -> Errors {
        Errors {
            declared,
            expected: declared,
            start: None,
            restarts: 0,
            requests: Requests::default(),
            health: BTreeMap::new(),
        }
    }

    /// Begins the first round. The start may last until the `deadline`, and for one more round.
    pub(super) fn begin(&mut self, deadline: Deadline) {
        self.start = Some(deadline);
    }

    pub(super) fn is_starting(&self) -> bool {
        self.start.is_some()
    }

    pub(super) fn is_suspicious(&self) -> bool {
        self.restarts > 0 || !self.declared.admits(self.of_requests())
    }

    pub(super) fn restarts(&self) -> u32 {
        self.restarts
    }

    /// The number of requests in the current round.
    pub(super) fn round_size(&self) -> u64 {
        WINDOW.saturating_mul(2_u64.saturating_pow(self.restarts.saturating_sub(1)))
    }

    pub(super) fn of_requests(&self) -> Tally {
        self.requests.attempts.tally()
    }

    /// See [`Attempts::has_followers`].
    pub(super) fn has_followers(&self, operation: &str) -> bool {
        self.requests.attempts.has_followers(operation)
    }

    fn accept(&mut self, results: Tally) -> Review {
        if self.are_too_many(results) {
            self.expected = self.expected.allowing(results);
        }
        Review::Stands
    }

    fn are_too_many(&self, results: Tally) -> bool {
        self.declared.is_exceeded_by(results, 1.0)
    }

    pub(super) fn add_request(&mut self, completed: &Completed, result: SampleResult) {
        let Completed { open, op, answered, has_stalled, .. } = completed;
        let is_starting = self.is_starting();
        let requests = &mut self.requests;
        if result.is_error() {
            if *has_stalled && !is_starting {
                return;
            }
            requests.timeouts += u64::from(completed.first_failure() == Some(ReasonKind::TimedOut));
            requests.last_error = completed.error_text().cloned();
            requests.has_stalled |= has_stalled;
        }
        requests.count += 1;
        if answered.is_some_and(|node| node != open.first) {
            requests.passed_on = (requests.passed_on.0 + 1, requests.count);
        }
        requests.attempts.add(open.invocation.f.clone(), open.first, result, op.kind);
    }

    /// Ends a round.
    pub(super) fn review(&mut self, now: Time) -> Review {
        let Requests { began, passed_on: (passed_on, last), count, .. } = self.requests;
        // A retry at another node hides the errors of one that starts late. With a leader or shards, requests
        // are passed on all the time.
        let has_late_node =
            !self.declared.admits(Tally { total: count, errors: passed_on }) && last <= count / 2;
        let is_healthy = self.declared.admits(self.of_requests()) && (!has_late_node || self.restarts > 0);
        if is_healthy || self.start.as_ref().is_none_or(|deadline| deadline.has_passed(began)) {
            self.start = None;
            return self.accept(self.of_requests());
        }
        self.restarts += 1;
        self.requests = Requests { began: now, ..Requests::default() };
        self.health.clear();
        Review::BeginsAgain
    }

    pub(super) fn add_health_check(&mut self, node: NodeId, result: &Result<(), Reason>, has_stalled: bool) {
        let checks = self.health.entry(node).or_default();
        checks.results.add(SampleResult::of(result.is_ok()), 1);
        if let Err(reason) = result {
            checks.last_error = Some(reason.text.clone());
            checks.has_stalled |= has_stalled;
        }
    }

    /// Decides on the results of a health check. `None` if it needs more. One that has failed needs a whole
    /// window, which begins again if it has too many failures, unless it `is_late`.
    pub(super) fn review_health_check(&mut self, node: NodeId, is_late: bool) -> Option<Review> {
        let checks = self.health.get_mut(&node)?;
        if checks.last_error.is_some() && checks.results.total < SHORT_WINDOW {
            return None;
        }
        let results = checks.results;
        if is_late || self.declared.admits(results) {
            return Some(self.accept(results));
        }
        *checks = HealthChecks { last_error: checks.last_error.take(), ..HealthChecks::default() };
        Some(Review::BeginsAgain)
    }

    /// Whether stalls may be the reason for too many errors.
    pub(super) fn are_of_stalls(&self) -> bool {
        let health = self.health.values().map(|checks| (checks.results, checks.has_stalled));
        (health.chain([(self.of_requests(), self.requests.has_stalled)]))
            .any(|(results, has_stalled)| has_stalled && results.share() > self.declared.limit())
    }

    pub(super) fn failing_health_checks(&self) -> impl Iterator<Item = Incident> {
        let failing = self.health.iter().filter(|(_, checks)| self.are_too_many(checks.results));
        failing.map(|(node, checks)| Incident::FailingHealthCheck {
            node: *node,
            results: checks.results,
            error: checks.last_error.clone().unwrap_or_default(),
        })
    }

    pub(super) fn store(&self, record: &mut Record) {
        record.baseline = self.of_requests();
        record.baseline_timeouts = self.requests.timeouts;
        record.baseline_error = self.requests.last_error.clone().filter(|_| record.baseline.errors > 0);
    }
}
