//! The command `verify`, which must pass while no fault is active.

use std::time::Duration;

use rashomon_core::TestCommand::Verify;
use rashomon_core::{TestFailure, Time};
use rashomon_results::{Note, NoteKind, counted};

use super::command::shortened;
use super::{PAUSE, Suite, TestRunner};
use crate::interpreter::{Report, Step};

/// The exit status with which a shell or a container reports a missing program.
const NOT_FOUND: i32 = 127;

#[derive(Default)]
pub(crate) struct VerifyResults {
    /// How often `verify` has passed since the warm-up.
    passes: u64,
    /// The occasions, such as "after `kill db`", on which `verify` passed only when it was repeated.
    repeated: Vec<String>,
    /// How `verify` failed on the first of those occasions.
    first_failure: Option<String>,
    /// Whether the latest run has failed.
    is_failing: bool,
    /// The latest failure.
    pub(crate) last_failure: String,
    /// Whether that run exited with status 0, and failed only because no node sent it a reply.
    pub(crate) has_skipped_tests: bool,
    /// How long `verify` took when it last passed.
    pub(crate) time: Duration,
}

impl VerifyResults {
    /// The row of the verdict, after the last check has passed.
    pub(crate) fn summary(&self) -> String {
        format!("`verify` passed at the start, and {} later", counted(self.passes, "time", "times"))
    }

    /// The note about repetitions, if there were any.
    pub(crate) fn repetitions(&self) -> Option<Note> {
        let mut lines = self.first_failure.as_ref()?.lines().map(str::to_owned);
        let when = self.repeated.join(", ");
        let end = lines.next().unwrap_or_default();
        let text = format!("`verify` passed only when it was repeated: {when}. At first it {end}");
        Some(Note { kind: NoteKind::Repeated, text, excerpt: lines.collect() })
    }
}

impl Suite<'_> {
    /// Runs `verify` after the end of `load`. Returns when it started, and whether it passed.
    pub(crate) fn verify_once(&mut self, run: &mut dyn TestRunner) -> Step<(Time, bool)> {
        self.end_load(run).map(drop)?;
        let has_passed = self.attempt_verify(run)?.is_ok();
        self.verify.passes += u64::from(has_passed);
        Ok((self.started, has_passed))
    }

    /// Repeats `verify` in the warm-up until it passes, or until an attempt fails that began after the
    /// timeout.
    pub(super) fn await_first_pass(
        &mut self,
        run: &mut dyn TestRunner,
        timeout: Duration,
    ) -> Step<Result<(), TestFailure>> {
        let start = run.now();
        let limit = timeout.saturating_add(self.plan.system.settle);
        while let Err(failure) = self.attempt_verify(run)? {
            if run.active(start..self.started) >= limit || failure.status == Some(NOT_FOUND) {
                return Ok(Err(failure));
            }
            // The system may not have been ready for the data that `verify` expects.
            self.load_once(run).map(drop)?;
        }
        Ok(Ok(()))
    }

    /// Runs `verify` once, and keeps track of its repetitions.
    fn attempt_verify(&mut self, run: &mut dyn TestRunner) -> Step<Result<(), TestFailure>> {
        let was_failing = self.verify.is_failing;
        if was_failing {
            run.wait(PAUSE)?;
        }
        self.start_test(run, Verify)?;
        let result = self.await_test(run, Duration::MAX)?.expect("the wait has no limit");
        self.verify.is_failing = result.is_err();
        let fault = run.last_fault();
        let is_before_faults = fault.is_none();
        let when = fault.map_or("before any fault".to_owned(), |fault| format!("after `{fault}`"));
        let is_new = !self.verify.repeated.contains(&when);
        if let Err(failure) = &result {
            self.verify.last_failure = shortened(Verify, failure);
            self.verify.has_skipped_tests = failure.status == Some(0);
            if !was_failing && is_new {
                let how = if is_before_faults { &self.verify.last_failure } else { &failure.ending };
                run.report(Report::Warning(format!("`verify` does not pass yet: it {how}")));
            }
        } else if was_failing && is_new {
            self.verify.first_failure.get_or_insert_with(|| self.verify.last_failure.clone());
            self.verify.repeated.push(when);
        }
        Ok(result)
    }
}
