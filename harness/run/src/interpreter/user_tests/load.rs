//! The command `load`, which sends requests during the faults.

use std::time::Duration;

use rashomon_core::TestCommand::Load;
use rashomon_core::{TestFailure, Time};
use rashomon_verdict::Incident;

use super::command::{Activity, POLL};
use super::{PAUSE, Suite, TestRunner, note};
use crate::interpreter::Step;

/// How long to wait for `load` to finish before `verify`, and for its first reply before a fault.
const LOAD_WAIT: Duration = Duration::from_secs(20);
/// The shortest time between two starts of `load`.
const LOAD_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadLength {
    /// The first run has not ended yet.
    Unknown,
    Finite,
    /// It runs until it is interrupted.
    Endless,
}

impl Suite<'_> {
    /// Notices the end of `load`, and starts it again if it `is_needed`.
    pub(crate) fn repeat_load(&mut self, run: &mut dyn TestRunner, is_needed: bool) -> Step {
        if self.plan.test_command(Load).is_some() {
            self.poll_test(run)?;
            if is_needed
                && self.activity == Activity::Idle
                && run.active(self.started..run.now()) >= LOAD_INTERVAL
            {
                self.start_test(run, Load)?;
            }
        }
        Ok(())
    }

    pub(super) fn load_once(&mut self, run: &mut dyn TestRunner) -> Step<Result<(), TestFailure>> {
        self.resume_load(run)?;
        if self.activity == Activity::Idle && self.plan.test_command(Load).is_some() {
            self.start_test(run, Load)?;
        }
        self.end_load(run)
    }

    /// Starts `load` again if an earlier run of it got a reply, and waits for its first reply. A load
    /// generator may need seconds to start.
    pub(crate) fn resume_load(&mut self, run: &mut dyn TestRunner) -> Step {
        if !self.answered.contains(&Load) || self.activity != Activity::Idle {
            return Ok(());
        }
        self.start_test(run, Load)?;
        while !self.has_reply(run) && run.active(self.started..run.now()) < LOAD_WAIT {
            if self.await_test(run, POLL)?.is_some() {
                return Ok(());
            }
        }
        run.wait(if self.load == LoadLength::Endless { PAUSE } else { Duration::ZERO })
    }

    /// Waits for `load` to finish, since `verify` may need its last output. Interrupts a `load` that does not
    /// end by itself.
    pub(crate) fn end_load(&mut self, run: &mut dyn TestRunner) -> Step<Result<(), TestFailure>> {
        if self.activity == Activity::Idle {
            return Ok(Ok(()));
        }
        let wait = if self.load == LoadLength::Endless { Duration::ZERO } else { LOAD_WAIT };
        let result = self.await_test(run, wait)?;
        if let Some(result) = result {
            if self.load == LoadLength::Unknown {
                self.load = LoadLength::Finite;
            }
            return Ok(result);
        }
        if self.load == LoadLength::Unknown {
            self.load = LoadLength::Endless;
            note(run, &format!("`load` runs for more than {LOAD_WAIT:?}, so it was ended with SIGINT"));
        }
        run.commands()?.interrupt_test();
        Ok(self.await_test(run, Duration::MAX)?.unwrap_or(Ok(())))
    }

    /// Checks that `load` has had a reply since the last fault. If not, either the system hangs or the faults
    /// were injected without load, so the result is inconclusive.
    pub(crate) fn check_load(
        &mut self,
        run: &mut dyn TestRunner,
        last_fault: Time,
        timeout: Duration,
    ) -> Step {
        let start = run.now();
        while self.answered.contains(&Load) && self.last_load < last_fault {
            if run.active(start..run.now()) >= timeout {
                run.incident(Incident::LoadStopped);
                break;
            }
            self.resume_load(run)?;
            self.end_load(run).map(drop)?;
            run.wait(LOAD_INTERVAL)?;
        }
        Ok(())
    }
}
