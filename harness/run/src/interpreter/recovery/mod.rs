//! Gathers the samples from which a recovery is decided.
//!
//! A *signal* is something that a healthy system does, such as answering requests or passing a health check.
//! A *sample* is one success or failure of a signal. A trial's recovery is decided in five steps:
//!
//! 1. Before the first fault, the [baseline](super::baseline) selects the signals that must work later.
//! 2. A fault opens a [`Timeline`] with those signals (`timeline`), and all results go into it (`samples`).
//! 3. When the trial's faults are healed, a *recovery check* asks for the samples that are still missing
//!    (`check`). It waits for a judgement, however little time the run has left.
//! 4. The [rules of recovery](rashomon_verdict::recovery) judge the timeline regularly. If they find a
//!    recovery, the next trial begins, and the timeline stays open until that trial's fault. If they find an
//!    outage beyond the timeout, the timeline ends at once.
//! 5. Each timeline is stored when it ends. The [judge](rashomon_verdict::recovery) decides from the stored
//!    samples whether the system is at fault.
//!
//! [`Recovery`] gets observations and the time, and returns [`Command`]s. It sees no world. It borrows the
//! clients to follow their backlog, and to prepare its own requests.

mod timeline;
mod samples;
mod check;
mod backlog;
mod interrupted;
mod recent_writes;
mod stale;
mod log;

#[cfg(test)]
#[cfg(feature = "live")]
mod tests;

use std::time::Duration;

use rashomon_core::{ActiveClock, FaultId, NodeId, SmallSet, Time};
use rashomon_plan::{Plan, SystemKind};
use rashomon_results::measurement;
use rashomon_verdict::Incident;
use rashomon_verdict::recovery::Outcome;
use rashomon_verdict::recovery::{Judgement, SampleResult, Signal, Timeline};
use rashomon_verdict::thresholds::LONG_RECOVERY;

use super::baseline::Baseline;
use super::clients::{Clients, Request};
use backlog::BacklogReader;
use check::Check;
pub(super) use check::{CheckStep, Pausing, Verify};
use interrupted::InterruptedWrites;
use log::RecoveryLog;
use recent_writes::RecentWrites;
use stale::StaleReads;
use timeline::OpenTimeline;
pub(super) use timeline::{EndedTimeline, LastError, Requests};

/// The shortest time between two judgements.
pub(super) const POLL: Duration = Duration::from_millis(20);

/// What the interpreter must do for a recovery, in the order of the commands.
pub(super) enum Command {
    /// Go on with the run for this long.
    Wait(Duration),
    /// Send this request, and go on.
    Send(Request),
    /// Send this request, and pass its completion to [`Recovery::observe_answer`].
    Ask(Request),
    /// Repeat the rehearsal, and pass its steps to [`Recovery::observe_step`].
    Rehearse,
    /// Run `verify`, and pass its result to [`Recovery::observe_verify`].
    RunVerify,
    /// Begin the health checks that are due.
    CheckHealth,
    /// Sample the nodes, and call [`Recovery::judge`].
    Judge,
}

pub(super) struct Recovery<'a> {
    plan: &'a Plan,
    clock: ActiveClock,
    nodes: Vec<NodeId>,
    purpose: Purpose,
    period: Period,
    status: Status,
    /// Whether no check has passed since the latest fault.
    is_fault_unchecked: bool,
    open: Option<OpenTimeline>,
    /// The check that is waiting for a judgement.
    check: Option<Check>,
    backlog: BacklogReader,
    interrupted: InterruptedWrites,
    pub(super) recent_writes: RecentWrites,
    stale: StaleReads,
    /// The workers whose latest exit since the latest fault was planned. Their restart is no outage, and has
    /// a deadline of its own.
    recycling: SmallSet<NodeId>,
    /// The nodes whose health check has failed since a recovery check last passed.
    unhealthy: SmallSet<NodeId>,
    /// The client for the requests that a check sends itself.
    thread: Option<usize>,
    pub(super) log: RecoveryLog,
}

/// Why a run follows the recovery from each of its faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// It does not.
    None,
    /// Only for the report and the measurement. A reference system under faults on a timer may have extreme
    /// loads and latencies, so it has deadlines only in scenarios and at the end of the run.
    Report,
    /// The system must recover from each fault within its timeout.
    Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Period {
    /// Faults open no timeline. This applies to the faults of the first start, of a shell and of scenarios.
    Off,
    /// Before the first fault.
    Baseline {
        health_checks_due: Time,
    },
    Faults,
}

/// What is known about the recovery from the latest fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    /// A check has passed, or there was no fault.
    Recovered,
    /// A fault or an error has come since the last check.
    Unchecked,
    /// A check has ended without enough evidence either way.
    Undecided,
    /// A signal has failed for the whole timeout.
    Failed { was_starved: bool },
}

impl<'a> Recovery<'a> {
    /// `is_stored` says whether the run has a folder for its timelines.
    pub(super) fn new(
        plan: &'a Plan,
        nodes: Vec<NodeId>,
        is_by_hand: bool,
        is_stored: bool,
        clock: ActiveClock,
    ) -> Recovery<'a> {
        let kind = &plan.system.kind;
        // A `Service` in a Rust test injects its own faults at unknown times, so it has no fault-free
        // baseline.
        let has_baseline = !matches!(kind, SystemKind::Service);
        let purpose = if is_by_hand {
            Purpose::None
        } else if has_baseline && (kind.is_black_box() || plan.nemesis.adaptive().is_some()) {
            Purpose::Verdict
        } else if is_stored || plan.measure.is_some() {
            Purpose::Report
        } else {
            Purpose::None
        };
        Recovery {
            plan,
            nodes,
            purpose,
            period: Period::Off,
            status: Status::Recovered,
            is_fault_unchecked: false,
            open: None,
            check: None,
            backlog: BacklogReader::default(),
            interrupted: InterruptedWrites::new(if kind.is_program() { plan.concurrency } else { 0 }),
            recent_writes: RecentWrites::default(),
            stale: StaleReads::new(plan.system.settle, Time::ZERO, clock.clone()),
            recycling: SmallSet::new(),
            unhealthy: SmallSet::new(),
            thread: None,
            log: RecoveryLog::default(),
            clock,
        }
    }

    /// Follows the faults from now on, if the run has a use for that.
    pub(super) fn start(&mut self, now: Time) {
        assert!(self.period == Period::Off, "the baseline begins only once, before the first fault");
        if self.purpose != Purpose::None {
            self.period = Period::Baseline { health_checks_due: now };
            self.stale = StaleReads::new(self.plan.system.settle, now, self.clock.clone());
        }
    }

    /// Ignores all further faults.
    pub(super) fn stop(&mut self) {
        assert!(self.check.is_none(), "the faults end during a recovery check");
        self.period = Period::Off;
    }

    /// Whether the system must recover from each fault within a deadline.
    pub(super) fn is_enforced(&self) -> bool {
        self.purpose == Purpose::Verdict
    }

    pub(super) fn is_in_baseline(&self) -> bool {
        matches!(self.period, Period::Baseline { .. })
    }

    /// Whether the first fault has begun, so that recovery checks are now responsible for failed requests.
    pub(super) fn is_after_first_fault(&self) -> bool {
        self.period == Period::Faults && self.is_enforced()
    }

    pub(super) fn status(&self) -> Status {
        self.status
    }

    /// Whether the checks at the end of the run must also decide the recovery from its last fault.
    pub(super) fn has_unchecked_fault(&self) -> bool {
        self.is_fault_unchecked && self.is_enforced()
    }

    /// Whether an answer was stale although the system seems healthy, and no check has repeated that read.
    pub(super) fn has_unchecked_stale_reads(&self) -> bool {
        let is_unchecked = |open: &OpenTimeline| open.pending().is_none() && !open.has(&Signal::FreshReads);
        self.is_enforced()
            && self.stale.next().is_some()
            && self.open.as_ref().map_or(self.is_in_baseline() && self.log.failed.is_empty(), is_unchecked)
    }

    /// Handles what the judge makes of a timeline that has ended with an outage.
    pub(super) fn observe_outcome(
        &mut self,
        outcome: &Outcome,
        was_starved: bool,
        clients: &mut Clients<'_>,
    ) {
        match outcome {
            // After a failure under a mild fault, the system may still recover once that fault is healed.
            Outcome::Passed
            | Outcome::Consequence
            | Outcome::Inconclusive(Incident::FailedUnderFault { .. }) => {}
            Outcome::MissingWork(_) => self.backlog.abandon(clients),
            Outcome::Inconclusive(Incident::TooFewSamples { .. } | Incident::BacklogTimedOut { .. }) => {
                self.status = Status::Undecided;
            }
            Outcome::Inconclusive(_) => self.status = Status::Failed { was_starved: false },
            Outcome::Missed(_) => self.status = Status::Failed { was_starved },
        }
    }

    /// Stops waiting for the work that is not visible yet.
    pub(super) fn abandon_backlog(&mut self, clients: &mut Clients<'_>) {
        self.backlog.abandon(clients);
    }

    /// Whether clients must send no new work.
    pub(super) fn holds_clients(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_settling)
            || self.check.as_ref().is_some_and(Check::holds_clients)
    }

    /// Whether clients may use another mix than the usual one, because no samples are needed now. That is so
    /// once the baseline is complete, while a fault is active, and once the system has recovered.
    pub(super) fn allows_other_mix(&self, now: Time, baseline: &Baseline) -> bool {
        let Some(open) = &self.open else { return self.is_in_baseline() && baseline.is_complete() };
        self.check.is_none() && (now < open.timeline.healed || open.pending().is_none())
    }

    /// Whether a fault has interrupted a write, and its key has not been written since.
    pub(super) fn has_interrupted_writes(&self) -> bool {
        !self.interrupted.is_empty()
    }

    pub(super) fn timeline(&self) -> Option<&Timeline> {
        self.open.as_ref().map(|open| &open.timeline)
    }

    /// Whether a fault that begins `now` needs a new timeline. Overlapping faults share one.
    pub(super) fn needs_new_timeline(&self, now: Time) -> bool {
        self.period != Period::Off && self.timeline().is_none_or(|timeline| timeline.healed <= now)
    }

    /// Begins an empty timeline with the signals that must work. Its timeout counts from `start`.
    pub(super) fn open_timeline(
        &mut self,
        start: Time,
        requests: Requests,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) {
        assert!(self.open.is_none(), "the last timeline is still open");
        let open = self.open.insert(OpenTimeline::new(start, self.plan, &self.nodes, requests, baseline));
        // A health check that comes and goes must not pass by one success, only because another fault came.
        for &node in &self.unhealthy {
            open.timeline.add(&Signal::Health(node), Time::ZERO..Time::ZERO, SampleResult::Error);
        }
        self.backlog.begin(&mut open.timeline, clients);
    }

    /// Adds a fault that is about to be injected to the open timeline.
    pub(super) fn observe_injection(&mut self, id: FaultId) {
        self.backlog.observe_injection();
        self.stale.observe_injection();
        self.recent_writes.observe_injection();
        self.recycling.clear();
        if self.period != Period::Off {
            self.period = Period::Faults;
            self.status = Status::Unchecked;
            self.is_fault_unchecked = true;
            self.open.as_mut().expect("a timeline is open").timeline.faults.push(id);
            self.interrupted.observe_injection();
        }
    }

    /// The samples and the judgement that are due, whether or not a check is waiting for them.
    pub(super) fn due(
        &mut self,
        now: Time,
        is_measured: bool,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> Vec<Command> {
        match (&mut self.open, &mut self.period) {
            (Some(open), _) if open.timeline.healed <= now => {
                let is_judged = open.take_due_judgement(now);
                let mut commands = Vec::from_iter(self.sample_backlog(now, baseline, clients));
                if is_judged {
                    commands.extend([Command::CheckHealth, Command::Judge]);
                }
                commands
            }
            (None, Period::Baseline { health_checks_due }) if now >= *health_checks_due && !is_measured => {
                *health_checks_due = now + POLL;
                vec![Command::CheckHealth]
            }
            _ => Vec::new(),
        }
    }

    /// Judges the open timeline. Ends and returns it if the recovery has failed.
    pub(super) fn judge(&mut self) -> Option<EndedTimeline> {
        let has_failed = self.open.as_mut()?.judge(&self.clock.stalls()).outage().is_some();
        if has_failed { self.end_timeline() } else { None }
    }

    /// Judges the open timeline for the last time, and returns it unless its faults have never ended.
    pub(super) fn close_timeline(&mut self) -> Option<EndedTimeline> {
        let open = self.open.as_mut()?;
        open.timeline.is_closed = true;
        open.judge(&self.clock.stalls());
        self.end_timeline()
    }

    fn end_timeline(&mut self) -> Option<EndedTimeline> {
        let open = self.open.take()?;
        self.interrupted.observe_end(&open.timeline);
        open.end(self.is_enforced() || self.check.is_some())
    }

    /// The recovery from the latest fault, as it was last judged.
    pub(super) fn current(&self) -> Option<measurement::Recovery> {
        self.open.as_ref()?.summary()
    }

    /// Whether the system has not yet recovered from the latest fault, or did so less than `time` ago.
    pub(super) fn is_recovering(&self, now: Time, time: Duration) -> bool {
        self.open.as_ref().is_some_and(|open| match open.judgement {
            Some(Judgement::At(since)) => now < since + time,
            _ => true,
        })
    }

    /// Whether a run with faults on a timer needs a recovery check. One is due after each [`LONG_RECOVERY`]
    /// without a fault; a fault that comes sooner is meant to interrupt the recovery. Another precedes the
    /// next fault if something has failed since.
    pub(super) fn needs_timed_check(&self, now: Time, is_fault_due: bool) -> bool {
        let is_long_ago = |time| self.clock.active(time..now) >= LONG_RECOVERY;
        self.open.as_ref().is_some_and(|open| {
            is_long_ago(open.timeline.healed)
                && (is_long_ago(open.checked) || is_fault_due && open.pending().is_some())
        })
    }

    /// The signal that the recovery is waiting for, if its latest sample since the fault was an error.
    pub(super) fn failing_signal(&self) -> Option<&Signal> {
        let OpenTimeline { timeline, judgement, .. } = self.open.as_ref().filter(|_| self.is_enforced())?;
        let Some(Judgement::Pending(signal)) = judgement else { return None };
        let last = timeline.series(signal)?.samples.last()?;
        (last.start >= timeline.healed && last.result.is_error()).then_some(signal)
    }
}
