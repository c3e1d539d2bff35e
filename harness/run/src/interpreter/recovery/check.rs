//! A recovery check: the stages in which it asks for samples, until there is a judgement.
//!
//! ```text
//! Service -> OpenRequests -> Rehearsal -> InterruptedKeys -> CatchUp -> passed
//!                                                             |    ^
//!                                                             v    |
//!                                                StaleRead, or NewWrite -> NewWriteReads
//! ```
//!
//! If requests, health checks or nodes fail again, `OpenRequests` and `CatchUp` return to `Service`. A failed
//! recovery ends the timeline, and so the check, in any stage.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::Invocation;
use rashomon_core::{ClientConnection, Deadline, Fallback, TestCommand, Time};
use rashomon_verdict::recovery::{SampleResult, Signal, Tally};
use rashomon_verdict::thresholds::{LONG_RECOVERY, LONGEST_WAIT_TIMEOUTS, SAMPLING_TIME};

use super::backlog::choose_canary;
use super::stale::StaleRead;
use super::{Command, OpenTimeline, POLL, Recovery, Status};
use crate::interpreter::Completed;
use crate::interpreter::baseline::Baseline;
use crate::interpreter::clients::{Clients, Request};
use crate::interpreter::user_tests::WARM_UP_PASSES;

/// How often a long check says what it waits for.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_mins(1);

pub(super) struct Check {
    stage: CheckStage,
    verify: Verify,
    pausing: Pausing,
    began: Time,
    /// When to say what the check waits for.
    announcement_due: Time,
}

#[derive(Clone)]
enum CheckStage {
    /// Clients run until nodes, requests and health checks work as before.
    Service,
    /// The requests from before this time must end. One that hangs gives its sample last, so until then the
    /// samples look too good.
    OpenRequests(Time),
    /// Each step of the rehearsal must work again, while the clients run.
    Rehearsal,
    /// Each key on which a fault has interrupted a write is written again.
    InterruptedKeys,
    /// The backlog drains, stale answers end, and then `verify` passes.
    CatchUp,
    /// A read that had a stale answer is being repeated.
    StaleRead(StaleRead),
    /// A node has caught up with its stale reads at this time. It may always lag, so clients make a new
    /// write.
    NewWrite(Time),
    /// That node is asked for the new write until it is older than `settle`.
    NewWriteReads { read: Invocation, until: Deadline },
}

/// Whether a check includes the command `verify`, if the system has one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verify {
    Skip,
    Due,
    Begun,
}

/// Whether a check stops the clients once the system serves. A measurement needs an even load instead.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pausing {
    Allowed,
    Never,
}

pub(crate) enum CheckStep {
    /// The check goes on after these commands.
    Next(Vec<Command>),
    Passed,
    /// The samples show an outage beyond the timeout, which has ended the timeline.
    Failed,
}

impl Check {
    pub(super) fn holds_clients(&self) -> bool {
        match self.stage {
            CheckStage::Service
            | CheckStage::OpenRequests(_)
            | CheckStage::Rehearsal
            | CheckStage::NewWrite(_) => false,
            CheckStage::InterruptedKeys
            | CheckStage::CatchUp
            | CheckStage::StaleRead(_)
            | CheckStage::NewWriteReads { .. } => self.pausing == Pausing::Allowed,
        }
    }
}

impl Recovery<'_> {
    /// Begins a check of the open timeline.
    pub(crate) fn begin_check(&mut self, now: Time, verify: Verify, pausing: Pausing) {
        assert!(self.check.is_none(), "checks are not nested");
        self.check = Some(Check {
            stage: CheckStage::Service,
            verify,
            pausing,
            began: now,
            announcement_due: now + LONG_RECOVERY,
        });
        self.checked_timeline().restart_wait(now);
    }

    /// Ends the check, and lets the clients go on.
    pub(crate) fn end_check(&mut self, has_passed: bool) {
        let check = self.check.take().expect("a check has begun");
        self.interrupted.end_check();
        if has_passed {
            self.unhealthy.clear();
        }
        if let Some(open) = &mut self.open {
            open.timeline.awaited = None;
            open.checked = open.timeline.until;
            if has_passed && (open.has(&Signal::Requests) || check.verify != Verify::Skip) {
                self.status = Status::Recovered;
                self.is_fault_unchecked = false;
            }
        }
    }

    /// Decides what the check does next.
    pub(crate) fn advance_check(
        &mut self,
        now: Time,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> CheckStep {
        let Some(open) = &self.open else { return CheckStep::Failed };
        let healed = open.timeline.healed;
        let has_requests = open.has(&Signal::Requests);
        let is_out_of_service = has_requests
            && open.pending().is_some_and(|signal| {
                signal.is_of_requests() || matches!(signal, Signal::Ready(_) | Signal::Health(_))
            });
        CheckStep::Next(match self.check().stage.clone() {
            CheckStage::Service | CheckStage::OpenRequests(_) | CheckStage::CatchUp if is_out_of_service => {
                self.enter(CheckStage::Service);
                vec![Command::Wait(POLL)]
            }
            CheckStage::Service => self.enter(CheckStage::OpenRequests(now)),
            CheckStage::OpenRequests(served) if clients.pool.has_open_request(healed..served) => {
                vec![Command::Wait(POLL)]
            }
            CheckStage::OpenRequests(_) if self.check().pausing == Pausing::Never => {
                self.enter(CheckStage::CatchUp)
            }
            CheckStage::OpenRequests(_) => {
                self.enter(CheckStage::Rehearsal);
                vec![Command::Rehearse]
            }
            CheckStage::Rehearsal => {
                if has_requests {
                    self.interrupted.begin_check(clients);
                }
                self.enter(CheckStage::InterruptedKeys)
            }
            CheckStage::InterruptedKeys => self.write_interrupted_key(now, baseline, clients),
            CheckStage::CatchUp => return self.catch_up(now, clients),
            CheckStage::StaleRead(_) => self.enter(CheckStage::CatchUp),
            CheckStage::NewWrite(since) => self.await_new_write(now, since, clients),
            CheckStage::NewWriteReads { read, until } if !until.has_passed(now) => {
                self.repeat_read(read, clients)
            }
            CheckStage::NewWriteReads { .. } => self.begin_catch_up(now),
        })
    }

    fn write_interrupted_key(
        &mut self,
        now: Time,
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> Vec<Command> {
        if let Some(write) = self.interrupted.next_write(baseline, clients) {
            return vec![Command::Ask(self.own_request(write, Fallback::Always, clients))];
        }
        if let (Some(open), Some(backlog)) = (&mut self.open, clients.backlog()) {
            choose_canary(now, &mut open.timeline, backlog, &self.nodes, baseline);
        }
        let read = self.sample_backlog(now, baseline, clients);
        read.into_iter().chain(self.begin_catch_up(now)).collect()
    }

    fn begin_catch_up(&mut self, now: Time) -> Vec<Command> {
        self.enter(CheckStage::CatchUp);
        // This stage begins again after each relapse, which must not prolong the check for good.
        let began = self.check().began;
        let timeout = self.checked_timeline().timeline.limits.catch_up_timeout();
        if self.clock.active(began..now) < timeout.saturating_mul(LONGEST_WAIT_TIMEOUTS) {
            self.checked_timeline().restart_wait(now);
        }
        vec![Command::Judge]
    }

    /// Samples the signal that is pending. If there is none, begins the next part that the check still lacks.
    fn catch_up(&mut self, now: Time, clients: &mut Clients<'_>) -> CheckStep {
        let &mut Check { verify, pausing, .. } = self.check();
        let Some(open) = &self.open else { return CheckStep::Failed };
        let has_stale_reads = pausing == Pausing::Allowed && self.stale.next().is_some();
        CheckStep::Next(match open.pending() {
            Some(Signal::FreshReads) => self.repeat_stale_read(clients),
            Some(Signal::Verify) => self.run_verify(now),
            Some(_) => vec![Command::Wait(POLL)],
            None if has_stale_reads && !open.has(&Signal::FreshReads) => self.repeat_stale_read(clients),
            None if has_stale_reads && open.has(&Signal::Requests) && self.stale.needs_new_write() => {
                self.stale.observe_catch_up(now);
                self.checked_timeline().restart_wait(now);
                self.enter(CheckStage::NewWrite(now))
            }
            None if verify == Verify::Due && self.plan.test_command(TestCommand::Verify).is_some() => {
                self.run_verify(now)
            }
            None => return CheckStep::Passed,
        })
    }

    fn repeat_stale_read(&mut self, clients: &mut Clients<'_>) -> Vec<Command> {
        let Some(stale) = self.stale.next().cloned() else { return vec![Command::Wait(POLL)] };
        self.enter(CheckStage::StaleRead(stale.clone()));
        self.repeat_read(stale.read, clients)
    }

    fn await_new_write(&mut self, now: Time, since: Time, clients: &mut Clients<'_>) -> Vec<Command> {
        let written = clients.backlog().filter(|backlog| backlog.newest() > Some(since));
        match (written, self.stale.next()) {
            (Some(backlog), Some(stale)) => {
                let read = Invocation { key: backlog.newest_key(), ..stale.read.clone() };
                let until = self.clock.deadline(now, self.stale.max_lag + SAMPLING_TIME);
                self.enter(CheckStage::NewWriteReads { read, until })
            }
            _ if self.clock.active(since..now) < SAMPLING_TIME => vec![Command::Wait(POLL)],
            _ => self.begin_catch_up(now),
        }
    }

    fn repeat_read(&mut self, read: Invocation, clients: &mut Clients<'_>) -> Vec<Command> {
        let mut request = self.own_request(read, Fallback::Never, clients);
        // The pooled connection may always lead to a healthy worker, or be the only one that does not.
        if clients.rng.random_bool(0.5) {
            request.connection = ClientConnection::New;
        }
        vec![Command::Ask(request)]
    }

    fn run_verify(&mut self, now: Time) -> Vec<Command> {
        if self.check().verify == Verify::Due {
            self.check().verify = Verify::Begun;
            self.checked_timeline().restart_wait(now);
        }
        vec![Command::RunVerify, Command::Judge]
    }

    /// Says what a long check waits for, and repeats that from time to time.
    pub(crate) fn announce_wait(&mut self, now: Time) -> Option<String> {
        let open = self.open.as_ref()?;
        let signal = open.pending()?;
        let check = self.check.as_mut().filter(|check| now >= check.announcement_due)?;
        check.announcement_due = now + ANNOUNCEMENT_INTERVAL;
        let limits = open.timeline.limits;
        let is_of_data = signal.is_of_backlog() || matches!(signal, Signal::FreshReads | Signal::Verify);
        let timeout = if is_of_data { limits.catch_up_timeout() } else { limits.timeout };
        // The last stage may begin again until the longest wait is over, and then has as long once more.
        let longest = limits.catch_up_timeout().saturating_mul(LONGEST_WAIT_TIMEOUTS * 2);
        Some(format!(
            "{}, for at most {} s ({} min if the failures come and go)",
            awaited(&signal),
            timeout.as_secs(),
            longest.as_secs().div_ceil(60)
        ))
    }

    /// Handles the completion of a [`Command::Ask`].
    pub(crate) fn observe_answer(
        &mut self,
        mut completed: Completed,
        clients: &mut Clients<'_>,
    ) -> Vec<Command> {
        let (Some(open), Some(check)) = (&mut self.open, &self.check) else { return Vec::new() };
        let timeout = open.timeline.limits.timeout;
        let (signal, result, pause) = match &check.stage {
            CheckStage::InterruptedKeys => {
                let (result, pause) =
                    self.interrupted.observe_answer(&completed, clients.workload(), timeout);
                (Signal::InterruptedKeys, result, pause)
            }
            CheckStage::StaleRead(stale) => {
                let missed = clients.backlog().and_then(|backlog| backlog.missed());
                let result = self.stale.observe_repetition(stale, &mut completed, missed);
                (Signal::FreshReads, result, Some(self.stale.pause_after(&completed, self.plan, timeout)))
            }
            // These answers are no samples. They count like those of any other read.
            CheckStage::NewWriteReads { .. } => {
                return vec![Command::Wait(self.stale.pause_after(&completed, self.plan, timeout))];
            }
            CheckStage::Service
            | CheckStage::OpenRequests(_)
            | CheckStage::Rehearsal
            | CheckStage::CatchUp
            | CheckStage::NewWrite(_) => {
                unreachable!("these stages await no answer")
            }
        };
        open.timeline.require(signal.clone(), Tally::default());
        open.add_request(&signal, &completed, result);
        [Command::Judge].into_iter().chain(pause.map(Command::Wait)).collect()
    }

    /// Handles the result of a [`Command::RunVerify`].
    pub(crate) fn observe_verify(&mut self, started: Time, has_passed: bool) {
        if let Some(OpenTimeline { timeline, .. }) = &mut self.open {
            timeline.require(Signal::Verify, Tally { total: WARM_UP_PASSES, errors: 0 });
            timeline.add(&Signal::Verify, started..started, SampleResult::of(has_passed));
        }
    }

    /// Moves to another stage, which needs no command.
    fn enter(&mut self, stage: CheckStage) -> Vec<Command> {
        self.check().stage = stage;
        Vec::new()
    }

    /// A request from the client that recovery checks use.
    pub(crate) fn own_request(
        &mut self,
        invocation: Invocation,
        fallback: Fallback,
        clients: &mut Clients<'_>,
    ) -> Request {
        let thread = *self.thread.get_or_insert_with(|| clients.pool.add_thread(self.nodes[0]));
        Request::new(thread, invocation, fallback)
    }

    fn check(&mut self) -> &mut Check {
        self.check.as_mut().expect("a check has begun")
    }

    fn checked_timeline(&mut self) -> &mut OpenTimeline {
        self.open.as_mut().expect("a check advances only while its timeline is open")
    }
}

/// What happens when a signal recovers, in words that follow "waiting for".
fn awaited(signal: &Signal) -> String {
    match signal {
        Signal::Ready(node) => format!("{node} to get ready"),
        Signal::Health(node) => format!("the health check of {node} to pass"),
        Signal::Verify => "`verify` to pass".to_owned(),
        Signal::Rehearsal => "the steps of the rehearsal to work again".to_owned(),
        Signal::Backlog => "acknowledged writes to become visible".to_owned(),
        Signal::BacklogAt(node) => format!("acknowledged writes to become visible at {node}"),
        Signal::FreshReads => "stale reads to end".to_owned(),
        Signal::Scenario => "the requests of the scenario to succeed".to_owned(),
        Signal::Operation(_)
        | Signal::OperationAt(..)
        | Signal::Writes
        | Signal::Requests
        | Signal::FinalReads(_)
        | Signal::InterruptedKeys => format!("{signal} to succeed again"),
    }
}
