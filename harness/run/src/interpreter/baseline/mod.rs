//! The baseline: what the system could do before the first fault. To count as healthy later, it must still be
//! able to do that.
//!
//! A program may answer its first request while some of its backends are still starting. So its baseline
//! begins again until it has no more [errors] than expected.

mod errors;
mod writes;

#[cfg(test)]
#[cfg(feature = "live")]
mod tests;

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{
    ActiveClock, Fallback, Kind, NodeId, Reason, ReasonKind, Recovery, SmallMap, SmallSet, Time,
};
use rashomon_plan::Plan;
use rashomon_verdict::recovery::{Expectation, SampleResult, Signal, SignalBaseline, has_worked};
use rashomon_verdict::thresholds::{FIRST_STARTS, UNDECLARED_ERRORS, WINDOW};
use rashomon_verdict::{Incident, Record, starvation};

use super::Completed;
use super::health::selectors::Selectors;
use errors::{Errors, Review};
use writes::Writes;
pub(crate) use writes::write_result;

#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Baseline {
    /// How long the system may take to recover.
    pub(super) recovery_timeout: Duration,
    /// How long the warm-up waits for a first success.
    pub(super) warm_up_timeout: Duration,
    /// When the cluster last started from empty folders.
    pub(super) first_start: Time,
    /// The number of the rehearsal's steps that have worked.
    pub(super) rehearsed_steps: usize,
    /// Whether a wrong system file may explain the anomalies of checkers, since no rehearsal has passed.
    pub(super) is_file_unproven: bool,
    /// The error of the latest request, if no node has executed it.
    pub(super) last_failure: Option<String>,
    /// The names of the operations that some node has executed.
    pub(super) executed: SmallSet<String>,
    pub(super) writes: Writes,
    pub(super) selectors: Selectors,
    /// For each node, whether a final read that is sent to it may be served by another node.
    pub(super) fallbacks: SmallMap<NodeId, Fallback>,
    /// Whether samples are taken: from the end of the warm-up until the first fault.
    is_open: bool,
    signals: SignalBaseline,
    /// The number of requests in `signals`.
    requests: u64,
    /// `None` unless errors without a fault matter to the verdict, as they do for a program.
    errors: Option<Errors>,
    /// Whether a long stall came before the last sample.
    has_frozen: bool,
    /// See [`Conventions`](rashomon_plan::Conventions).
    may_answer_with_errors: bool,
    clock: ActiveClock,
}

impl Baseline {
    pub(super) fn new(plan: &Plan, clock: ActiveClock) -> Baseline {
        let kind = &plan.system.kind;
        let recovery_timeout = plan.system.recovery.timeout;
        let warm_up_timeout = match kind.external() {
            // The default recovery timeout allows for circuit breakers. None is open before the first fault,
            // so a shorter timeout can report a wrong system file sooner.
            Some(_) if plan.system.recovery.is_adaptive && !plan.crashes_in_first_start() => {
                plan.system.declared.start_timeout.max(Recovery::PROGRAM.timeout)
            }
            _ => recovery_timeout,
        };
        Baseline {
            recovery_timeout,
            warm_up_timeout,
            first_start: Time::ZERO,
            rehearsed_steps: 0,
            is_file_unproven: false,
            last_failure: None,
            executed: SmallSet::new(),
            writes: Writes::new(kind.is_black_box()),
            selectors: Selectors::default(),
            fallbacks: SmallMap::new(),
            is_open: false,
            signals: SignalBaseline::default(),
            requests: 0,
            errors: kind
                .external()
                .map(|_| Errors::new(Expectation::of(plan.system.declared.expected_errors))),
            has_frozen: false,
            may_answer_with_errors: plan.system.conventions().may_answer_with_errors,
            clock,
        }
    }

    /// Lengthens a default recovery timeout for a program that was slow to start.
    pub(super) fn adapt_timeout(&mut self, first_ok: Time) {
        let needed = self.clock.active(self.first_start..first_ok) * FIRST_STARTS;
        self.recovery_timeout = self.recovery_timeout.max(Duration::from_secs(needed.as_secs()));
    }

    pub(crate) fn fallback(&self, node: NodeId) -> Fallback {
        self.fallbacks.get(&node).copied().unwrap_or(Fallback::Redirect)
    }

    /// Whether the warm-up may have taken errors of the start for the refusals of a follower: each node that
    /// clients have sent this `read` since has executed it itself.
    pub(super) fn doubts_fallbacks(&self, read: &Invocation) -> bool {
        let results = |node: &NodeId| self.signals.of(&Signal::OperationAt(read.f.clone(), *node));
        self.errors.is_some()
            && self.fallbacks.values().any(|fallback| *fallback != Fallback::Never)
            && self.fallbacks.keys().map(results).all(|results| results.total == 0 || has_worked(results))
    }

    /// Takes note of any request, also after the first fault.
    pub(super) fn observe(&mut self, completed: &Completed) {
        let Completed { op, answered, .. } = completed;
        self.writes.observe(completed);
        self.last_failure = op.error.as_ref().filter(|_| answered.is_none()).cloned();
        if answered.is_some() && !self.executed.contains(&op.f) {
            self.executed.insert(op.f.clone());
        }
    }

    /// Forgets the replies of a warm-up that is repeated.
    pub(super) fn forget_warm_up(&mut self) {
        self.writes.clear();
        self.selectors = Selectors::default();
    }

    /// Begins to take samples.
    pub(super) fn open(&mut self, now: Time) {
        self.is_open = true;
        if let Some(errors) = &mut self.errors {
            errors.begin(self.clock.deadline(now, self.warm_up_timeout / 2));
        }
    }

    /// Ends the samples. Returns what they show against a valid verdict, apart from the errors of requests.
    pub(super) fn close(&mut self) -> Vec<Incident> {
        let was_open = std::mem::take(&mut self.is_open);
        let Some(errors) = self.errors.as_ref().filter(|_| was_open) else { return Vec::new() };
        // A standstill may have broken a node for good, so errors long after it count too.
        let has_stalled = errors.are_of_stalls() || self.has_frozen && self.signals.has_errors();
        has_stalled
            .then_some(Incident::StalledBaseline)
            .into_iter()
            .chain(errors.failing_health_checks())
            .collect()
    }

    /// Whether the requests so far may still have errors of the start.
    pub(super) fn is_provisional(&self) -> bool {
        self.is_open && self.errors.as_ref().is_some_and(Errors::is_starting)
    }

    /// Whether they have had more errors than expected, which more requests may clear.
    pub(super) fn is_suspicious(&self) -> bool {
        self.is_provisional() && self.errors.as_ref().is_some_and(Errors::is_suspicious)
    }

    /// Whether the errors without a fault rule out a valid verdict, and no fault has begun yet.
    pub(super) fn has_too_many_errors(&self) -> bool {
        self.is_open && self.errors.as_ref().is_some_and(Errors::are_too_many)
    }

    /// Whether the baseline has enough requests, and no errors of the start.
    pub(super) fn is_complete(&self) -> bool {
        self.requests >= WINDOW && !self.is_provisional()
    }

    /// How often the baseline has begun again.
    pub(super) fn restarts(&self) -> u32 {
        self.errors.as_ref().map_or(0, Errors::restarts)
    }

    pub(super) fn signals(&self) -> &SignalBaseline {
        &self.signals
    }

    /// The share of errors that the system may have from now on.
    pub(super) fn expected_errors(&self) -> Expectation {
        match &self.errors {
            Some(errors) => errors.expected,
            None => Expectation(UNDECLARED_ERRORS).allowing(self.signals.of(&Signal::Requests)),
        }
    }

    /// Adds the errors of the baseline to the facts.
    pub(super) fn store(&self, record: &mut Record) {
        self.errors.iter().for_each(|errors| errors.store(record));
        record.is_file_unproven = self.is_file_unproven;
    }

    /// Whether the baseline of a program has ended, and has any request.
    pub(super) fn has_ended_with_requests(&self) -> bool {
        !self.is_open && self.errors.as_ref().is_some_and(|errors| errors.of_requests().total > 0)
    }

    /// Whether a request has got an error that the system's protocol counts as an answer.
    pub(crate) fn is_answer(&self, completed: &Completed) -> bool {
        use ReasonKind::{Aborted, Indeterminate, Unavailable};
        self.may_answer_with_errors
            && matches!(completed.first_failure(), Some(Unavailable | Indeterminate | Aborted))
    }

    /// How a request counts towards the share of errors. `None` if it has failed as it may in a healthy
    /// system, or with a malformed reply, which is a violation by itself. `may_block` says whether such a
    /// system may let it wait.
    pub(super) fn result_of(&self, completed: &Completed, may_block: bool) -> Option<SampleResult> {
        let Completed { open, op, .. } = completed;
        let result = completed.result_without_retries();
        let has_followers = |errors: &Errors| errors.has_followers(&open.invocation.f);
        // A client may also wait by repeating a request that was refused.
        let has_waited = op.kind == Kind::Ok && completed.first_failure() == Some(ReasonKind::Unavailable);
        let is_healthy = may_block && (op.kind == Kind::Fail || has_waited || !completed.is_fast())
            || self.is_answer(completed)
            || !open.is_read && completed.first_failure() == Some(ReasonKind::Aborted)
            || open.is_read && op.kind != Kind::Ok && self.writes.may_refuse_read(op.key.as_ref())
            // Any node may be a follower by now, and clients have not got past the refusals of one before.
            || op.kind == Kind::Fail && !self.is_provisional() && self.errors.as_ref().is_some_and(has_followers);
        (!(result.is_error() && is_healthy) && completed.malformed.is_none()).then_some(result)
    }

    /// Adds a request of the usual mix, with its `samples` for each signal. `is_overloaded` says whether
    /// another mix may still keep the system from serving.
    pub(super) fn add_request(
        &mut self,
        completed: &Completed,
        samples: Vec<(Signal, SampleResult)>,
        is_overloaded: bool,
    ) {
        if !self.is_open {
            return;
        }
        let result =
            samples.iter().find(|(signal, _)| *signal == Signal::Requests).map(|(_, result)| *result);
        // The test may have used up a rate limit.
        if result == Some(SampleResult::Throttled) || is_overloaded {
            return;
        }
        // Later requests must not change what a recovery requires, since the system may degrade.
        if !self.is_complete() {
            self.requests += 1;
            for (signal, result) in samples {
                self.signals.add(signal, result);
            }
            self.has_frozen = starvation::has_long_stall(&self.clock.stalls(), Time::ZERO..completed.op.time);
        }
        let Some(errors) = &mut self.errors else { return };
        if let Some(result) = result {
            errors.add_request(completed, result);
        }
        if errors.is_starting() && self.requests >= errors.round_size() {
            self.review(completed.op.time);
        }
    }

    /// Decides whether a provisional baseline begins again, or stands.
    pub(super) fn review(&mut self, now: Time) {
        let Some(errors) = self.errors.as_mut().filter(|errors| errors.is_starting()) else { return };
        if errors.review(now) == Review::BeginsAgain {
            self.signals.forget(|_| true);
            self.requests = 0;
        }
    }

    pub(super) fn add_health_check(&mut self, node: NodeId, result: &Result<(), Reason>, has_stalled: bool) {
        if !self.is_open {
            return;
        }
        self.signals.add(Signal::Health(node), SampleResult::of(result.is_ok()));
        self.errors.iter_mut().for_each(|errors| errors.add_health_check(node, result, has_stalled));
    }

    /// Whether the health check of this node has enough results, after it was awaited for this long. Failures
    /// of the start are discarded.
    pub(super) fn has_health_checks(&mut self, node: NodeId, waited: Duration) -> bool {
        let is_late = waited >= self.warm_up_timeout;
        let Some(errors) = &mut self.errors else { return true };
        match errors.review_health_check(node, is_late) {
            Some(Review::Stands) => true,
            Some(Review::BeginsAgain) => {
                self.signals.forget(|signal| *signal == Signal::Health(node));
                false
            }
            None => false,
        }
    }
}
