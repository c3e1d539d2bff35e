//! The baseline: what the system could do before the first fault. To count as healthy later, it must still be
//! able to do that.
//!
//! A program may answer its first request while some of its backends are still starting. So a baseline with
//! many errors is *provisional* for a while. If they become rarer, it begins again. It also begins again
//! after errors that stalls may have caused, since those must not hide later ones.

mod writes;

#[cfg(test)]
#[cfg(feature = "live")]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{ActiveClock, Fallback, Kind, NodeId, ReasonKind, Recovery, Time};
use rashomon_plan::Plan;
use rashomon_verdict::Record;
use rashomon_verdict::recovery::{
    Attempts, SampleResult, Signal, SignalBaseline, Tally, has_start_errors, has_too_many_errors, has_worked,
    is_suspicious,
};
use rashomon_verdict::starvation;
use rashomon_verdict::thresholds::{BASELINE_REQUESTS, FIRST_STARTS, MAX_STALLED_BASELINES, START_TIME};

use super::Completed;
use super::health::selectors::Selectors;
use writes::Writes;
pub(crate) use writes::write_result;

pub(crate) struct Baseline {
    /// How long the system may take to recover.
    pub(super) recovery_timeout: Duration,
    /// How long the warm-up waits for a first success.
    pub(super) warm_up_timeout: Duration,
    /// When the cluster last started from empty folders.
    pub(super) first_start: Time,
    pub(super) writes: Writes,
    pub(super) selectors: Selectors,
    /// For each node, whether a final read that is sent to it may be served by another node.
    pub(super) fallbacks: BTreeMap<NodeId, Fallback>,
    sampling: Sampling,
    signals: SignalBaseline,
    /// The signals when a provisional baseline first had enough requests.
    first_signals: Option<SignalBaseline>,
    /// `None` unless errors without a fault matter to the verdict, as they do for a program.
    attempts: Option<Attempts>,
    /// How often the samples were discarded.
    restarts: u32,
    /// How often the samples had errors that stalls may have caused.
    stalled: u32,
    /// Whether a long stall came before the last sample.
    has_frozen: bool,
    has_faults: bool,
    clock: ActiveClock,
}

enum Sampling {
    /// No samples are taken: during the warm-up, and from the first fault on.
    Closed,
    /// The samples may still have errors of the start.
    Provisional {
        /// When the baseline first began.
        since: Time,
        /// The results of the first attempts of requests, in their order.
        results: Vec<SampleResult>,
        /// For each request, whether its first node has executed it. A retry at another node hides most
        /// errors of a start from `results`.
        at_first_node: Vec<SampleResult>,
        /// Whether stalls may have caused one of their errors.
        has_stalled: bool,
    },
    Open,
}

impl Baseline {
    pub(super) fn new(plan: &Plan, clock: ActiveClock) -> Baseline {
        let kind = &plan.system.kind;
        let recovery_timeout = plan.system.recovery.timeout;
        let warm_up_timeout = match kind.external() {
            // The default recovery timeout allows for circuit breakers. None is open before the first fault,
            // so a shorter timeout can report a wrong system file sooner.
            Some(program) if plan.system.recovery.is_adaptive && !plan.crashes_in_first_start() => {
                program.start_timeout().max(Recovery::PROGRAM.timeout)
            }
            _ => recovery_timeout,
        };
        Baseline {
            recovery_timeout,
            warm_up_timeout,
            first_start: Time::ZERO,
            writes: Writes::new(kind.is_black_box()),
            selectors: Selectors::default(),
            fallbacks: BTreeMap::new(),
            sampling: Sampling::Closed,
            signals: SignalBaseline::default(),
            first_signals: None,
            attempts: kind.is_program().then(Attempts::default),
            restarts: 0,
            stalled: 0,
            has_frozen: false,
            clock,
            has_faults: !plan.kinds().is_empty(),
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
        self.attempts.is_some()
            && self.fallbacks.values().any(|fallback| *fallback != Fallback::Never)
            && self.fallbacks.keys().map(results).all(|results| results.total == 0 || has_worked(results))
    }

    /// Forgets the replies of a warm-up that is repeated.
    pub(super) fn forget_warm_up(&mut self) {
        self.writes.clear();
        self.selectors = Selectors::default();
    }

    /// Begins to take samples.
    pub(super) fn open(&mut self, now: Time) {
        self.sampling = match self.attempts {
            Some(_) => Sampling::Provisional {
                since: now,
                results: Vec::new(),
                at_first_node: Vec::new(),
                has_stalled: false,
            },
            None => Sampling::Open,
        };
    }

    pub(super) fn close(&mut self) {
        self.continue_as(Sampling::Closed);
    }

    /// Ends the wait for errors to become rarer. It must not have added errors to the baseline.
    fn continue_as(&mut self, sampling: Sampling) {
        self.sampling = sampling;
        if let Some(first) = self.first_signals.take() {
            self.signals.discard_decline(first);
        }
    }

    pub(super) fn is_provisional(&self) -> bool {
        matches!(self.sampling, Sampling::Provisional { .. })
    }

    /// Whether the baseline has enough requests, and no errors of the start.
    pub(super) fn is_complete(&self) -> bool {
        self.signals.requests() >= BASELINE_REQUESTS && !self.is_provisional()
    }

    pub(super) fn restarts(&self) -> u32 {
        self.restarts
    }

    pub(super) fn signals(&self) -> &SignalBaseline {
        &self.signals
    }

    /// Adds the errors of the baseline to the facts.
    pub(super) fn store(&self, record: &mut Record) {
        record.baseline = self.errors();
        record.baseline_timeouts = self.signals.of(&Signal::Errors(ReasonKind::TimedOut)).errors;
    }

    /// Whether the baseline of a program has ended, and has any request.
    pub(super) fn has_ended_with_requests(&self) -> bool {
        matches!(self.sampling, Sampling::Closed) && self.errors().total > 0
    }

    /// The first attempts of requests, and their errors.
    pub(super) fn errors(&self) -> Tally {
        self.attempts.as_ref().map(Attempts::tally).unwrap_or_default()
    }

    /// In a run without faults, the baseline ends once it is complete. Otherwise it would include later
    /// errors, and a system that degrades would pass.
    fn takes_samples(&self) -> bool {
        !matches!(self.sampling, Sampling::Closed) && (self.has_faults || !self.is_complete())
    }

    pub(super) fn add_sample(&mut self, signal: Signal, result: SampleResult) {
        if !self.takes_samples() {
            return;
        }
        if let (Sampling::Provisional { at_first_node, .. }, Signal::OperationAt(..)) =
            (&mut self.sampling, &signal)
        {
            at_first_node.push(SampleResult::of(result == SampleResult::Ok));
        }
        self.signals.add(signal, result);
    }

    /// Counts a request of the workload. `may_block` says whether a healthy system may let it wait.
    pub(super) fn count_attempt(&mut self, completed: &Completed, may_block: bool) {
        let Completed { open, op, failure, .. } = completed;
        let result = completed.result_without_retries();
        // A healthy program may throttle the test, abort a write, and refuse to read a key that it never
        // stored.
        let is_expected = result == SampleResult::Throttled
            || may_block && (op.kind == Kind::Fail || !completed.is_fast())
            || !open.is_read && *failure == Some(ReasonKind::Aborted)
            || open.is_read && op.key.is_some() && self.writes.is_unwritten(op.key.as_ref());
        if is_expected || !self.takes_samples() {
            return;
        }
        let Some(attempts) = &mut self.attempts else { return };
        let is_stalled_error = result.is_error() && completed.has_stalled;
        if let Sampling::Provisional { results, has_stalled, .. } = &mut self.sampling {
            results.push(result);
            *has_stalled |= is_stalled_error;
        } else if is_stalled_error {
            // The earlier samples are enough.
            return self.close();
        }
        attempts.add(open.invocation.f.clone(), open.first, result, op.kind);
        self.has_frozen = starvation::has_long_stall(&self.clock.stalls(), Time::ZERO..op.time);
    }

    /// Whether the baseline has errors that stalls may have caused. A standstill may have broken a node
    /// for good, so that includes errors long after it.
    pub(super) fn has_stalled(&self) -> bool {
        let is_stalled_now = matches!(self.sampling, Sampling::Provisional { has_stalled: true, .. })
            && self.errors().errors > 0;
        is_stalled_now
            || (self.stalled > MAX_STALLED_BASELINES || self.has_frozen) && self.signals.has_errors()
    }

    /// Whether a provisional baseline has just got another [`BASELINE_REQUESTS`] requests.
    pub(super) fn is_due_for_review(&self) -> bool {
        self.is_provisional()
            && self.signals.requests() > 0
            && self.signals.requests().is_multiple_of(BASELINE_REQUESTS)
    }

    /// Decides whether a provisional baseline begins again, goes on, or stands.
    pub(super) fn review(&mut self, now: Time) {
        let (Sampling::Provisional { since, results, at_first_node, has_stalled }, Some(attempts)) =
            (&mut self.sampling, &mut self.attempts)
        else {
            return;
        };
        // The refusals of followers are not in the tally.
        let is_stalled = std::mem::take(has_stalled) && attempts.tally().errors > 0;
        self.stalled += u32::from(is_stalled);
        if self.stalled > MAX_STALLED_BASELINES {
            return self.continue_as(Sampling::Open);
        }
        let elapsed = self.clock.active(*since..now);
        let has_time = elapsed < self.warm_up_timeout;
        let stays_provisional = if is_stalled || has_start_errors(results) || has_start_errors(at_first_node)
        {
            // Discard the later results too. They were selected for having few errors.
            results.clear();
            at_first_node.clear();
            *attempts = Attempts::default();
            self.signals.forget_requests();
            self.first_signals = None;
            self.restarts += 1;
            is_stalled || has_time
        } else {
            if self.signals.requests() >= BASELINE_REQUESTS {
                self.first_signals.get_or_insert_with(|| self.signals.clone());
            }
            is_suspicious(results) && elapsed < START_TIME
                || has_too_many_errors(attempts.tally()) && has_time
        };
        if !stays_provisional {
            self.continue_as(Sampling::Open);
        }
    }
}
