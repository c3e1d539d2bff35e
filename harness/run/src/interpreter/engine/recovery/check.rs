//! The recovery checks, which wait until it is decided whether the system has recovered. They run between
//! trials, after the last fault, and at the end of a run.

use std::time::Duration;

use rashomon_checkers::recovery::{Judgement, SampleResult, Signal, Tally};
use rashomon_core::{TestCommand, Time};
use rashomon_nemesis::{FaultCommand, Observation, TrialState};
use rashomon_verdict::{RECOVERY_CHECK, Symptom};

use super::backlog::ClientState;
use super::{Interpreter, LONG_RECOVERY, POLL, Requests, Stage, Status};
use crate::interpreter::clients::mean_interval;
use crate::interpreter::engine::suite::WARM_UP_PASSES;
use crate::interpreter::{Halt, Load, Report, Step, health};

/// After a check has emptied the backlog, the next fault waits until the backlog has this many writes again,
/// but no longer than [`REFILL_TIME`]. Otherwise no fault would hit a job in progress.
const REFILL: usize = 3;
const REFILL_TIME: Duration = Duration::from_millis(600);

/// Whether a check includes the command `verify`, if the system has one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verify {
    Run,
    Skip,
}

impl Interpreter<'_> {
    /// Runs a recovery check if the adaptive nemesis is waiting for one. The next trial begins only if the
    /// check passes.
    pub(crate) fn check_between_trials(&mut self) -> Step {
        let is_due = self.faults.scheduler.is(TrialState::AtRecoveryCheck);
        if !is_due || self.recovery.is_checking || self.faults.is_stopped() {
            return Ok(());
        }
        self.while_checking(|run| {
            let start = run.now();
            run.check_under_load()?;
            if run.faults.has_none_left() {
                return Ok(());
            }
            run.reporter.record.recovery_checks.push(run.world.now());
            run.resume_load()?;
            let end = run.now() + REFILL_TIME;
            while run.now() < end
                && run.workload.inner_mut().backlog().is_some_and(|backlog| backlog.len() < REFILL)
            {
                run.run_clients(POLL, &mut ())?;
            }
            if !run.faults.has_none_left() {
                run.faults.scheduler.observe(run.world.now(), Observation::Recovered);
                run.pace_trials(run.now().since(start));
            }
            Ok(())
        })
    }

    /// Checks the recovery that is still under way at the time limit.
    ///
    /// If a script still has an active fault, the final reads come first, since new writes could hide a loss.
    /// The check at the end of the run then does this work.
    pub(crate) fn check_after_last_fault(&mut self) -> Step {
        let has_trials = self.faults.scheduler.has_trials();
        if !self.is_after_first_fault()
            || self.recovery.timeline.is_none()
            || self.is_exhausted
            || self.faults.has_none_left()
            || !has_trials && self.faults.quiet_since().is_none()
        {
            return Ok(());
        }
        self.faults.stop();
        self.faults.breakpoints.replace(Vec::new(), self.world)?;
        if self.plan.is_exclusive() {
            self.finish_remote_faults()?;
        }
        self.heal_all()?;
        self.while_checking(Self::check_under_load)
    }

    /// Heals each fault when it is over, while the clients run. A rollout cannot be cut short, and only
    /// requests show the effect of some commands.
    fn finish_remote_faults(&mut self) -> Step {
        while !self.faults.active().is_empty() && self.check_nodes().is_ok() {
            for id in self.faults.active() {
                if self.world.prepare_heal(id) {
                    self.carry_out(FaultCommand::Heal { id })?;
                }
            }
            self.run_clients(POLL, &mut ())?;
        }
        Ok(())
    }

    fn check_under_load(&mut self) -> Step {
        let is_first = self.recovery.stage == Stage::Baseline;
        if self.recovery.timeline.is_none() {
            // Check before the first fault too, so that it is not blamed for something that already fails.
            self.open_timeline(if is_first { Requests::OneOfEach } else { Requests::Window })?;
        }
        // A measurement needs an even load, so it has `verify` only at the end.
        self.await_judgement(if is_first || self.meter.is_some() { Verify::Skip } else { Verify::Run })?;
        // A failed recovery closes its timeline, so the trial has passed if the timeline is still open.
        self.end_trial(self.recovery.timeline.is_some());
        Ok(())
    }

    /// Waits until all acknowledged work is visible, or has stopped making progress. Fails if some work may
    /// remain, which the final reads would mistake for lost data.
    pub(crate) fn await_backlog(&mut self) -> Step {
        if self.has_backlog() && !self.has_given_up() && self.recovery.status != Status::Undecided {
            self.open_timeline(Requests::None)?;
            self.while_checking(|run| run.await_judgement(Verify::Skip))?;
            self.close_timeline()?;
            self.drain(&mut ())?;
        }
        // A system that is too starved to recover can be behind although its backlog is empty: a replica may
        // lag, and requests that timed out may still be queued.
        let may_lag = self.workload.inner_mut().backlog().is_some();
        if self.has_backlog() || may_lag && self.has_starved_recovery() {
            Err(Halt::Reported)
        } else {
            Ok(())
        }
    }

    /// Whether the last recovery has failed, and a starved machine may explain that.
    fn has_starved_recovery(&self) -> bool {
        let last = self.record().observations.iter().rfind(|observation| observation.check == RECOVERY_CHECK);
        self.recovery.status == Status::Failed
            && last.is_some_and(|last| matches!(&last.symptom, Symptom::Late(late) if late.is_starved()))
    }

    /// Whether the last recovery has failed, and more waiting would not change the verdict. After a failure
    /// that may be known, the system gets more time, so that the remaining checks take place.
    pub(crate) fn has_given_up(&self) -> bool {
        let may_be_known = self.reporter.may_be_known(None) && !self.reporter.observer.has_violation();
        self.recovery.status == Status::Failed && (!may_be_known || self.recovery.has_dropped_trials)
    }

    /// Runs the recovery check after the final reads. Clients send requests under `load`, if there is one.
    /// Returns the part of the verdict's summary that says whether a new write succeeded.
    pub(crate) fn check_at_end(&mut self, load: Option<&Load>) -> Step<&'static str> {
        if self.has_given_up() || self.recovery.status == Status::Undecided {
            return Err(Halt::Reported);
        }
        let requests = match self.recovery.status {
            _ if load.is_none() || !self.enforces_recovery() => Requests::None,
            Status::Recovered => Requests::OneOfEach,
            Status::Unchecked | Status::Undecided | Status::Failed => Requests::Window,
        };
        let mut has_written = false;
        if let (Requests::None, Some(load)) = (requests, load) {
            has_written = health::await_write(self, load)?;
        }
        if requests != Requests::None || self.plan.system.kind.is_program() {
            // Set the pace again. Otherwise the requests that became due during the final reads begin all at
            // once.
            let interval = Some(mean_interval(self.plan));
            self.with_load(Load { interval, is_unrecorded: true, ..Load::default() }, |run| {
                run.open_timeline(requests)?;
                run.while_checking(|run| run.await_judgement(Verify::Run))?;
                run.drain(&mut ())?;
                let timeline = run.recovery.timeline.as_ref().ok_or(Halt::Reported)?;
                has_written |=
                    timeline.series(&Signal::Writes).is_some_and(|series| !series.samples.is_empty());
                Ok(run.close_timeline()?)
            })?;
        }
        Ok(match self.plan.custom_workload() {
            _ if !has_written => "",
            Some(_) => ", and a new write was answered",
            None => ", and a new write",
        })
    }

    fn while_checking(&mut self, steps: impl FnOnce(&mut Self) -> Step) -> Step {
        assert!(!self.recovery.is_checking, "checks are not nested");
        self.recovery.is_checking = true;
        let result = steps(self);
        self.recovery.is_checking = false;
        result
    }

    /// Gathers samples until the current timeline shows a recovery, or has ended with a failure.
    fn await_judgement(&mut self, verify: Verify) -> Step {
        assert!(self.recovery.is_checking, "only a recovery check waits for a judgement");
        let result = self.gather_samples(verify);
        self.recovery.backlog.release();
        if let Some(timeline) = &mut self.recovery.timeline {
            timeline.awaited = None;
            if result.is_ok() && (timeline.series(&Signal::Requests).is_some() || verify == Verify::Run) {
                self.recovery.status = Status::Recovered;
            }
        }
        result
    }

    /// Clients run until the nodes serve as before. Then they stop, interrupted keys are written, the backlog
    /// drains, stale reads are repeated, and `verify` runs.
    fn gather_samples(&mut self, verify: Verify) -> Step {
        let mut needs_verify = verify == Verify::Run && self.plan.test_command(TestCommand::Verify).is_some();
        let mut served_since = None;
        let mut notice_due = self.now() + LONG_RECOVERY;
        self.restart_wait();
        loop {
            if self.check_nodes().is_err() {
                return Err(Halt::Reported);
            }
            let Some(timeline) = &self.recovery.timeline else { return Ok(()) };
            let has_requests = timeline.series(&Signal::Requests).is_some();
            let is_stopped = self.recovery.backlog.clients == ClientState::Stopped;
            let pending = match &self.recovery.judgement {
                Some(Judgement::At(_)) => None,
                Some(Judgement::Pending(signal)) => Some(signal.clone()),
                _ => Some(Signal::Requests),
            };
            if has_requests && pending.as_ref().is_some_and(|signal| *signal < Signal::Backlog) {
                served_since = None;
                if is_stopped {
                    self.recovery.backlog.release();
                }
            } else if has_requests
                && self.pool.has_open_request(timeline.healed..*served_since.get_or_insert(self.world.now()))
            {
                // Wait for the open requests. A request that hangs gives its sample last, so until then the
                // samples look too good.
            } else if !is_stopped && self.meter.is_none() {
                self.recovery.backlog.clients = ClientState::Stopped;
                if has_requests && self.has_interrupted_keys() {
                    self.sample_interrupted_keys()?;
                }
                self.choose_canary();
                self.sample_backlog()?;
                self.restart_wait();
                self.judge_recovery()?;
                continue;
            } else if pending == Some(Signal::FreshReads)
                || pending.is_none() && is_stopped && self.has_unchecked_stale_reads()
            {
                self.sample_stale_read()?;
                continue;
            } else if pending.is_none() && is_stopped && has_requests && self.needs_new_write() {
                self.restart_wait();
                self.follow_new_write()?;
                self.restart_wait();
                self.judge_recovery()?;
                continue;
            } else if pending == Some(Signal::Verify) || pending.is_none() && needs_verify {
                if needs_verify {
                    needs_verify = false;
                    self.restart_wait();
                }
                self.sample_verify()?;
                continue;
            } else if pending.is_none() {
                return Ok(());
            }
            if let Some(signal) = pending
                && self.now() >= notice_due
            {
                notice_due = Time::MAX;
                let timeout = self.baseline.recovery_timeout;
                self.report(Report::Warning(format!(
                    "not recovered yet: {signal}; the timeout is {timeout:?}"
                )));
            }
            self.run_clients(POLL, &mut ())?;
        }
    }

    /// Restarts the clock of a recovery check, so that its next part gets a full timeout.
    fn restart_wait(&mut self) {
        self.recovery.judgement = None;
        self.recovery.judgement_due = Time::ZERO;
        if let Some(timeline) = &mut self.recovery.timeline {
            timeline.awaited = Some(self.world.now());
        }
    }

    fn sample_verify(&mut self) -> Step {
        let (started, has_passed) = self.verify_once()?;
        if let Some(timeline) = &mut self.recovery.timeline {
            timeline.require(Signal::Verify, Tally { total: WARM_UP_PASSES, errors: 0 });
            timeline.add(&Signal::Verify, started..started, SampleResult::of(has_passed));
        }
        Ok(self.judge_recovery()?)
    }
}
