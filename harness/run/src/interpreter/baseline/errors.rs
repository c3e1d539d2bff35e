//! Counts the errors of a program between its start and the first fault.
//!
//! The start is over after a *round* of requests with no more errors than expected. Each further round is
//! twice as long, so that lasting errors cannot pass by luck. A round that begins late stands in any case.

use rashomon_core::{Deadline, NodeId, Reason, ReasonKind, SmallMap, Time};
use rashomon_verdict::recovery::{Attempts, Expectation, SampleResult, Tally};
use rashomon_verdict::thresholds::{SHORT_WINDOW, WINDOW};
use rashomon_verdict::{Incident, Record};

use crate::interpreter::Completed;

pub(super) struct Errors {
    declared: Expectation,
    /// The declared share, unless the start has ended with clearly more errors. The verdict is then at best
    /// unknown, and the checks that remain allow as many.
    pub(super) expected: Expectation,
    /// The rounds that begin after this deadline stand. `None` once the start is over.
    start: Option<Deadline>,
    restarts: u32,
    requests: Requests,
    /// The requests of the rounds that were discarded.
    discarded: Tally,
    /// Whether too many errors have lasted from the start to the last round.
    are_lasting: bool,
    health: SmallMap<NodeId, HealthChecks>,
}

/// The requests since the last round began.
#[derive(Default)]
struct Requests {
    began: Time,
    attempts: Attempts,
    timeouts: u64,
    evidence: Evidence,
    /// The number of those that another node than the first has answered, and the position of the last one.
    passed_on: (u64, u64),
    count: u64,
}

#[derive(Default)]
struct HealthChecks {
    results: Tally,
    evidence: Evidence,
}

/// What is known about some errors, apart from their number.
#[derive(Default)]
struct Evidence {
    last_error: Option<String>,
    /// Whether stalls may have caused one of them.
    has_stalled: bool,
    /// Whether the run allows as many from now on. Later successes must then not make them look fewer.
    is_accepted: bool,
}

impl Evidence {
    /// Whether stalls may be the reason why these results have more errors than the `declared` ones.
    fn blames_stalls(&self, results: Tally, declared: Expectation) -> bool {
        self.has_stalled && results.share() > declared.limit()
    }

    /// Accepts these results if they rule out a valid verdict. Returns the share that the run must then
    /// allow.
    fn accept(&mut self, results: Tally, declared: Expectation, are_lasting: bool) -> Expectation {
        self.is_accepted =
            are_lasting || declared.is_exceeded_by(results, 1.0) || self.blames_stalls(results, declared);
        if self.is_accepted { declared.allowing(results) } else { declared }
    }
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
            discarded: Tally::default(),
            are_lasting: false,
            health: SmallMap::new(),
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

    pub(super) fn add_request(&mut self, completed: &Completed, result: SampleResult) {
        let Completed { open, op, answered, has_stalled, .. } = completed;
        let is_starting = self.is_starting();
        let requests = &mut self.requests;
        if requests.evidence.is_accepted || result.is_error() && *has_stalled && !is_starting {
            return;
        }
        if result.is_error() {
            requests.timeouts += u64::from(completed.first_failure() == Some(ReasonKind::TimedOut));
            requests.evidence.last_error = completed.error_text().cloned();
            requests.evidence.has_stalled |= has_stalled;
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
            let results = self.of_requests();
            let is_too_high = |results: Tally| results.share() > self.declared.limit();
            self.are_lasting = is_too_high(results) && is_too_high(self.discarded);
            let allowed = self.requests.evidence.accept(results, self.declared, self.are_lasting);
            self.expected = self.expected.max(allowed);
            return Review::Stands;
        }
        self.restarts += 1;
        self.discarded.total += self.of_requests().total;
        self.discarded.errors += self.of_requests().errors;
        self.requests = Requests { began: now, ..Requests::default() };
        self.health.clear();
        Review::BeginsAgain
    }

    pub(super) fn add_health_check(&mut self, node: NodeId, result: &Result<(), Reason>, has_stalled: bool) {
        let HealthChecks { results, evidence } = self.health.entry(node).or_default();
        if evidence.is_accepted {
            return;
        }
        results.add(SampleResult::of(result.is_ok()), 1);
        if let Err(reason) = result {
            evidence.last_error = Some(reason.text.clone());
            evidence.has_stalled |= has_stalled;
        }
    }

    /// Decides on the results of a health check. `None` if it needs more. One that has failed needs a whole
    /// window, which begins again if it has too many failures, unless it `is_late`.
    pub(super) fn review_health_check(&mut self, node: NodeId, is_late: bool) -> Option<Review> {
        let HealthChecks { results, evidence } = self.health.get_mut(&node)?;
        if evidence.last_error.is_some() && results.total < SHORT_WINDOW {
            return None;
        }
        if is_late || self.declared.admits(*results) {
            self.expected = self.expected.max(evidence.accept(*results, self.declared, false));
            return Some(Review::Stands);
        }
        // The last error stays, so that the next window must be whole too.
        (*results, evidence.has_stalled) = (Tally::default(), false);
        Some(Review::BeginsAgain)
    }

    /// Whether the errors rule out a valid verdict, and no stall explains them.
    pub(super) fn are_too_many(&self) -> bool {
        let mut evidence =
            self.health.values().map(|checks| &checks.evidence).chain([&self.requests.evidence]);
        evidence.any(|evidence| evidence.is_accepted && !evidence.has_stalled)
    }

    /// Whether stalls may be the reason for too many errors.
    pub(super) fn are_of_stalls(&self) -> bool {
        self.requests.evidence.blames_stalls(self.of_requests(), self.declared)
            || self.health.values().any(|checks| checks.evidence.blames_stalls(checks.results, self.declared))
    }

    pub(super) fn failing_health_checks(&self) -> impl Iterator<Item = Incident> {
        let failing =
            self.health.iter().filter(|(_, checks)| self.declared.is_exceeded_by(checks.results, 1.0));
        failing.map(|(node, checks)| Incident::FailingHealthCheck {
            node: *node,
            results: checks.results,
            error: checks.evidence.last_error.clone().unwrap_or_default(),
        })
    }

    pub(super) fn store(&self, record: &mut Record) {
        record.baseline = self.of_requests();
        record.has_lasting_errors = self.are_lasting;
        record.baseline_timeouts = self.requests.timeouts;
        record.baseline_error =
            self.requests.evidence.last_error.clone().filter(|_| record.baseline.errors > 0);
    }
}
