//! Gathers the samples that the [recovery checker](rashomon_checkers::recovery) needs, and acts on its
//! judgement. Nothing here decides whether a system has recovered.
//!
//! A *signal* is something that a healthy system does, such as answering requests or passing a health check.
//! A *sample* is one success or failure of a signal. Before the first fault, samples go into the baseline,
//! which selects the signals that must work later. Each fault then begins a [`Timeline`] of samples, which
//! the checker evaluates regularly, and which is stored when it ends. A *recovery check* waits for the
//! checker's judgement, however little time the run has left.

mod baseline;
mod start_errors;
mod samples;
mod backlog;
mod interrupted;
mod stale;
mod check;
mod failure;

#[cfg(all(test, feature = "live"))]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_checkers::recovery::{Judgement, Limits, Signal, Tally, Timeline, judge};
use rashomon_core::generator::Invocation;
use rashomon_core::{FaultId, NodeId, Op, Time};
use rashomon_results::JudgedTimeline;
use rashomon_results::measurement::Recovery;

use super::Interpreter;
use crate::interpreter::Fallible;
use backlog::{BacklogReader, ClientState};
use baseline::SignalBaseline;
use interrupted::InterruptedWrites;
use stale::StaleReads;
use start_errors::BaselineAttempts;

/// The shortest time between two judgements.
const POLL: Duration = Duration::from_millis(20);
/// The pause between two judgements is the age of the timeline divided by this number, since evaluating a
/// longer timeline takes more CPU time.
const AGE_PER_PAUSE: u32 = 100;
/// A healthy system gives enough samples within this time. A recovery that takes longer may be failing.
const LONG_RECOVERY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct RecoveryState {
    stage: Stage,
    baseline: SignalBaseline,
    attempts: BaselineAttempts,
    timeline: Option<Timeline>,
    /// The latest judgement of `timeline`.
    judgement: Option<Judgement>,
    judgement_due: Time,
    /// The latest error of each signal, as evidence for a report.
    last_errors: BTreeMap<Signal, LastError>,
    backlog: BacklogReader,
    interrupted: InterruptedWrites,
    stale: StaleReads,
    /// The workers whose latest exit since the latest fault was planned. Their restart is no outage, and has
    /// a deadline of its own.
    pub(super) recycling: BTreeSet<NodeId>,
    /// The client for the requests that a check sends itself.
    thread: Option<usize>,
    /// Whether a check is waiting for the judgement.
    is_checking: bool,
    pub(super) status: Status,
    /// Whether a failed recovery has ended the trials before all faults or services were tested.
    pub(super) has_dropped_trials: bool,
    has_noted_open_recovery: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// Recoveries are not tracked. This applies to the faults of the first start, of a shell and of
    /// scenarios.
    #[default]
    Off,
    Baseline,
    Faults,
}

/// What is known about the recovery from the latest fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Status {
    /// A check has passed, or there was no fault.
    #[default]
    Recovered,
    /// A fault or an error has come since the last check.
    Unchecked,
    /// A check has ended without enough evidence either way. That has been reported.
    Undecided,
    /// A signal has failed for the whole timeout. That has been reported.
    Failed,
}

enum LastError {
    Request(Box<(Invocation, Op)>),
    HealthCheck(String),
}

/// Which of the workload's requests a timeline needs as evidence of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Requests {
    /// Enough requests to estimate the share of errors.
    Window,
    /// One success of each operation. That is enough if no fault and no error has come since the last check.
    OneOfEach,
    /// Clients send nothing.
    None,
}

impl Interpreter<'_> {
    /// Whether the system must recover from each fault within a deadline.
    ///
    /// That is not required of a reference system under faults on a timer, whose plans may have extreme loads
    /// and latencies. It has deadlines only in scenarios and at the end of the run.
    pub(super) fn enforces_recovery(&self) -> bool {
        // A `Service` in a Rust test injects its own faults at unknown times, so it has no fault-free
        // baseline.
        !self.is_by_hand
            && !matches!(self.plan.system.kind, rashomon_plan::SystemKind::Service)
            && (self.plan.system.kind.is_black_box() || self.plan.nemesis.adaptive().is_some())
    }

    /// Whether the first fault has begun, so that recovery checks are now responsible for failed requests.
    pub(super) fn is_after_first_fault(&self) -> bool {
        self.recovery.stage == Stage::Faults && self.enforces_recovery()
    }

    /// Begins the timeline of a fault that is about to be injected, unless another fault is still active.
    pub(super) fn observe_injection(&mut self, id: FaultId) -> Fallible {
        self.recovery.stale = StaleReads::default();
        self.recovery.recycling.clear();
        if self.recovery.stage == Stage::Off {
            return Ok(());
        }
        self.recovery.stage = Stage::Faults;
        if self.recovery.timeline.as_ref().is_none_or(|timeline| timeline.healed <= self.now()) {
            self.note_open_recovery();
            self.open_timeline(Requests::Window)?;
        }
        self.recovery.timeline.as_mut().expect("a timeline is open").faults.push(id);
        self.recovery.interrupted.of_latest_fault = 0;
        self.recovery.status = Status::Unchecked;
        Ok(())
    }

    /// Ends the timeline of the plan's last fault.
    pub(super) fn stop_observing_faults(&mut self) -> Fallible {
        assert!(!self.recovery.is_checking, "the faults end during a recovery check");
        self.recovery.stage = Stage::Off;
        self.close_timeline()
    }

    /// Replaces the current timeline by an empty one with the signals that must work.
    fn open_timeline(&mut self, requests: Requests) -> Fallible {
        self.close_timeline()?;
        let mut limits =
            Limits { settle: self.plan.system.settle, ..Limits::new(self.baseline.recovery_timeout) };
        if requests == Requests::OneOfEach {
            limits.window = 1;
        }
        let mut timeline = Timeline::new(self.now(), limits);
        for (signal, baseline) in self.recovery.baseline.required() {
            if requests != Requests::None || !signal.is_of_requests() {
                timeline.require(signal.clone(), baseline);
            }
        }
        for node in &self.nodes {
            timeline.require(Signal::Ready(*node), Tally::default());
        }
        if requests != Requests::None && self.plan.has_clients() {
            timeline.require(Signal::Requests, Tally::default());
            if self.baseline.writes.has_any() {
                timeline.require(Signal::Writes, Tally::default());
            }
        }
        if self.reset_backlog() {
            timeline.require(Signal::Backlog, Tally::default());
        }
        self.recovery.timeline = Some(timeline);
        self.recovery.judgement_due = Time::ZERO;
        Ok(())
    }

    /// Takes the samples that are due, and judges them from time to time. A failed recovery ends its
    /// timeline.
    pub(super) fn watch_recovery(&mut self) -> Fallible {
        if self.check_nodes().is_err() {
            // A node stays down, so no check can pass any more.
            self.faults.scheduler.end_trials();
        }
        let now = self.now();
        if self.recovery.stage == Stage::Baseline
            && self.recovery.timeline.is_none()
            && now >= self.recovery.judgement_due
            && self.meter.is_none()
        {
            self.recovery.judgement_due = now + POLL;
            self.start_health_checks();
        }
        let Some(timeline) = self.recovery.timeline.as_ref().filter(|timeline| timeline.healed <= now) else {
            return Ok(());
        };
        let pause = POLL.max(now.since(timeline.healed) / AGE_PER_PAUSE);
        self.sample_backlog()?;
        if now >= self.recovery.judgement_due {
            self.recovery.judgement_due = now + pause;
            self.start_health_checks();
            self.judge_recovery()?;
        }
        Ok(())
    }

    fn judge_recovery(&mut self) -> Fallible {
        self.sample_nodes();
        self.recovery.judgement = self.recovery.timeline.as_ref().map(judge);
        if let Some(judgement) = self.recovery.judgement.take_if(|judgement| judgement.outage().is_some()) {
            self.end_timeline(judgement)?;
        }
        Ok(())
    }

    /// Whether the system has not yet recovered from the latest fault, or did so less than `time` ago.
    pub(super) fn is_recovering(&self, time: Duration) -> bool {
        match self.recovery.judgement {
            Some(Judgement::At(since)) => self.now() < since + time,
            _ => self.recovery.timeline.is_some(),
        }
    }

    /// Whether to postpone the next fault on a timer, because the system has not recovered for
    /// [`LONG_RECOVERY`]. That fault could repair the system and hide the failure. A fault that is due sooner
    /// is not postponed: it is meant to interrupt the recovery.
    pub(super) fn holds_timed_faults(&self) -> bool {
        let (Some(timeline), Some(Judgement::Pending(signal))) =
            (&self.recovery.timeline, &self.recovery.judgement)
        else {
            return false;
        };
        let Limits { timeout, settle, min_failure, .. } = timeline.limits;
        let now = self.now();
        // A stalled backlog has missed its deadline only when each key was read after it. So the wait counts
        // from the oldest of the latest reads, which is the end of the last sample.
        let wait_from = (timeline.series(signal).and_then(|series| series.samples.last()))
            .filter(|_| matches!(signal, Signal::Backlog | Signal::BacklogAt(_)))
            .filter(|last| last.result.is_error() && now.since(last.start) >= min_failure)
            .map_or(timeline.healed, |last| last.end.max(timeline.healed));
        let suspicious = timeline.healed + LONG_RECOVERY..wait_from + timeout + settle + min_failure;
        self.enforces_recovery()
            && !self.faults.scheduler.has_trials()
            && self.meter.is_none()
            // A node at a breakpoint is blocked until its fault begins, so that fault must not wait.
            && self.faults.breakpoints.reached.is_none()
            && suspicious.contains(&now)
    }

    /// The recovery from the latest fault, as it was last judged.
    pub(super) fn current_recovery(&self) -> Option<Recovery> {
        Some(recovery_of(self.recovery.timeline.as_ref()?, self.recovery.judgement.as_ref()?))
    }

    /// Judges the current timeline for the last time.
    pub(super) fn close_timeline(&mut self) -> Fallible {
        self.sample_nodes();
        let Some(timeline) = &mut self.recovery.timeline else { return Ok(()) };
        timeline.is_closed = true;
        let judgement = judge(timeline);
        self.end_timeline(judgement)
    }

    /// Records the judgement of the current timeline, and stores its samples.
    fn end_timeline(&mut self, judgement: Judgement) -> Fallible {
        let timeline = self.recovery.timeline.take().expect("a timeline was judged");
        self.recovery.judgement = None;
        // If a recovery check has stopped the clients, only that check releases them. Work that they sent
        // before it returns would be a new backlog, and prevent the final reads.
        if self.recovery.backlog.clients != ClientState::Stopped {
            self.recovery.backlog.release();
        }
        if timeline.healed >= timeline.until {
            return Ok(());
        }
        if !timeline.faults.is_empty() {
            self.reporter.record.recoveries.push(recovery_of(&timeline, &judgement));
        }
        if self.enforces_recovery() || self.recovery.is_checking {
            self.report_recovery(&timeline, &judgement);
        }
        self.recovery.last_errors.clear();
        self.store_timeline(timeline, judgement)
    }

    /// Adds a timeline to the files of the run.
    pub(crate) fn store_timeline(&mut self, timeline: Timeline, judgement: Judgement) -> Fallible {
        Ok(self.history.sink().recovery(&JudgedTimeline { judgement, timeline })?)
    }
}

fn recovery_of(timeline: &Timeline, judgement: &Judgement) -> Recovery {
    Recovery {
        faults: timeline.faults.clone(),
        healed: timeline.healed,
        recovered: if let Judgement::At(time) = judgement { Some(*time) } else { None },
        until: timeline.until,
    }
}
