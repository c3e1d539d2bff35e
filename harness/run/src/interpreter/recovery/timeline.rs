//! The timeline that takes the samples, with its latest judgement and the evidence of its errors.

use rashomon_core::generator::Invocation;
use rashomon_core::{NodeId, Op, Reason, SmallMap, Stalls, Time};
use rashomon_plan::Plan;
use rashomon_results::measurement::Recovery;
use rashomon_verdict::recovery::{Judgement, SampleResult, Signal, Tally, Timeline, judge, limits};

use super::POLL;
use crate::interpreter::Completed;
use crate::interpreter::baseline::Baseline;

/// The pause between two judgements is the age of the timeline divided by this number, since evaluating a
/// longer timeline takes more CPU time.
const AGE_PER_PAUSE: u32 = 100;

/// Which of the workload's requests a timeline needs as evidence of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requests {
    /// Enough requests to estimate the share of errors.
    Window,
    /// One success of each operation. That is enough if no fault and no error has come since the last check,
    /// or if more requests have not decided that check.
    OneOfEach,
    /// Clients send nothing.
    None,
}

pub(super) struct OpenTimeline {
    pub(super) timeline: Timeline,
    /// `None` if the timeline was not judged since its deadlines last changed.
    pub(super) judgement: Option<Judgement>,
    /// When a check last ended.
    pub(super) checked: Time,
    /// Whether the backlog has made no progress for the recovery timeout. Clients then pause, so that the
    /// system gets its `settle` time without new work.
    pub(super) is_settling: bool,
    judgement_due: Time,
    last_errors: SmallMap<Signal, LastError>,
}

/// The latest error of a signal, as evidence for a report.
pub(crate) enum LastError {
    Request(Box<(Invocation, Op)>),
    HealthCheck(String),
}

/// A timeline that gets no more samples.
pub(crate) struct EndedTimeline {
    pub(crate) timeline: Timeline,
    pub(crate) judgement: Judgement,
    pub(crate) summary: Recovery,
    /// The latest error of the signal that has failed.
    pub(crate) last_error: Option<LastError>,
    /// Whether the verdict depends on this recovery.
    pub(crate) is_required: bool,
}

impl OpenTimeline {
    pub(super) fn new(
        now: Time,
        plan: &Plan,
        nodes: &[NodeId],
        requests: Requests,
        baseline: &Baseline,
    ) -> OpenTimeline {
        let mut limits = limits(baseline.recovery_timeout, plan.system.settle);
        limits.expected_errors = Some(baseline.expected_errors().0);
        if requests == Requests::OneOfEach {
            limits.window = 1;
        }
        let mut timeline = Timeline::new(now, limits);
        for (signal, results) in baseline.signals().required() {
            if requests != Requests::None || !signal.is_of_requests() {
                timeline.require(signal.clone(), results);
            }
        }
        for node in nodes {
            timeline.require(Signal::Ready(*node), Tally::default());
        }
        if requests != Requests::None && plan.has_clients() {
            timeline.require(Signal::Requests, Tally::default());
            if baseline.writes.has_any() {
                timeline.require(Signal::Writes, Tally::default());
            }
        }
        OpenTimeline {
            timeline,
            judgement: None,
            checked: Time::ZERO,
            is_settling: false,
            judgement_due: Time::ZERO,
            last_errors: SmallMap::new(),
        }
    }

    pub(super) fn has(&self, signal: &Signal) -> bool {
        self.timeline.series(signal).is_some()
    }

    /// Adds a request as a sample of a signal, if that is required.
    pub(super) fn add_request(&mut self, signal: &Signal, completed: &Completed, result: SampleResult) {
        let Completed { open, op, .. } = completed;
        self.timeline.add(signal, open.invoked..op.time, result);
        if result != SampleResult::Ok {
            let mut op = op.clone();
            op.error = completed.error_text().cloned();
            if let Signal::OperationAt(_, node) = signal {
                // The evidence is in the log of this node, even if another one has answered.
                op.node = Some(node.to_string());
            }
            self.last_errors
                .insert(signal.clone(), LastError::Request(Box::new((open.invocation.clone(), op))));
        }
    }

    pub(super) fn add_health_check(&mut self, node: NodeId, started: Time, result: Result<(), Reason>) {
        let mut sample = SampleResult::Ok;
        if let Err(Reason { kind, text }) = result {
            sample = SampleResult::of_error(kind);
            self.last_errors.insert(Signal::Health(node), LastError::HealthCheck(text));
        }
        self.timeline.add(&Signal::Health(node), started..started, sample);
    }

    /// Records whether a node is ready, unless the timeline already shows that.
    pub(super) fn add_readiness(&mut self, now: Time, node: NodeId, is_ready: bool) {
        let timeline = &mut self.timeline;
        let result = SampleResult::of(is_ready);
        let last = timeline.series(&Signal::Ready(node)).and_then(|series| series.samples.last());
        let is_known = last.is_some_and(|last| {
            last.result == result
                && (now < timeline.healed || last.start >= timeline.healed && !result.is_error())
        });
        if !is_known {
            timeline.add(&Signal::Ready(node), now..now, result);
        }
    }

    /// Sets the time from which the recovery timeout counts.
    pub(super) fn set_healed(&mut self, healed: Time) {
        self.timeline.healed = healed;
        self.judgement = None;
    }

    /// Restarts the clock of a recovery check, so that its next stage gets a full timeout.
    pub(super) fn restart_wait(&mut self, now: Time) {
        self.timeline.awaited = Some(now);
        self.judgement = None;
        self.judgement_due = Time::ZERO;
    }

    /// Returns whether a regular judgement is due, and if so schedules the next.
    pub(super) fn take_due_judgement(&mut self, now: Time) -> bool {
        let is_due = now >= self.judgement_due;
        if is_due {
            self.judgement_due = now + POLL.max(now.since(self.timeline.healed) / AGE_PER_PAUSE);
        }
        is_due
    }

    pub(super) fn judge(&mut self, stalls: &Stalls) -> &Judgement {
        self.timeline.set_stalls(stalls);
        self.judgement.insert(judge(&self.timeline))
    }

    /// The first signal that does not work yet. Before a judgement, that is assumed of the requests.
    pub(super) fn pending(&self) -> Option<Signal> {
        match &self.judgement {
            Some(Judgement::At(_)) => None,
            Some(Judgement::Pending(signal)) => Some(signal.clone()),
            _ => Some(Signal::Requests),
        }
    }

    /// The times of the recovery. `None` before a judgement.
    pub(super) fn summary(&self) -> Option<Recovery> {
        let Timeline { ref faults, healed, until, .. } = self.timeline;
        let recovered = if let Judgement::At(time) = self.judgement.as_ref()? { Some(*time) } else { None };
        Some(Recovery { faults: faults.clone(), healed, recovered, until })
    }

    /// Ends a timeline that has just been judged. `None` if it has no time after its faults.
    pub(super) fn end(mut self, is_required: bool) -> Option<EndedTimeline> {
        let summary = self.summary().filter(|summary| summary.healed < summary.until)?;
        let judgement = self.judgement?;
        let last_error = judgement.outage().and_then(|outage| self.last_errors.remove(&outage.signal));
        Some(EndedTimeline { timeline: self.timeline, judgement, summary, last_error, is_required })
    }
}
