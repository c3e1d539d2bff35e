//! Starts a command, waits for it, and records how it has ended.

use std::time::Duration;

use rashomon_core::TestCommand::{self, Load, Verify};
use rashomon_core::{Kind, Op, Process, TestFailure, Value, excerpt};
use rashomon_results::failed_test;

use super::{Suite, TestRunner};
use crate::interpreter::{Fallible, Step};

pub(super) const POLL: Duration = Duration::from_millis(10);
/// How many of the last output lines of a failed command are shown.
const LAST_LINES: usize = 20;
const SKIPPED: &str = "exited with status 0, but got no reply from any node";

/// At most one command runs at a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    Idle,
    /// A command, and its process in the history.
    Running(TestCommand, u64),
}

impl Suite<'_> {
    pub(super) fn start_test(&mut self, run: &mut dyn TestRunner, command: TestCommand) -> Fallible {
        assert!(self.activity == Activity::Idle, "`{command}` starts while another command of [tests] runs");
        self.started = run.now();
        self.replies_at_start = run.replies();
        self.activity = Activity::Running(command, run.begin_command());
        self.record(run, Kind::Invoke, None)?;
        Ok(run.commands()?.start_test(command)?)
    }

    pub(super) fn has_reply(&self, run: &dyn TestRunner) -> bool {
        run.replies() > self.replies_at_start
    }

    /// Waits until the running command ends, or for `at_most`. Stops early after a crash or a violation,
    /// since the result would then add nothing to the verdict.
    pub(super) fn await_test(
        &mut self,
        run: &mut dyn TestRunner,
        at_most: Duration,
    ) -> Step<Option<Result<(), TestFailure>>> {
        let start = run.now();
        loop {
            run.check_system()?;
            let result = self.poll_test(run)?;
            if result.is_some() || run.active(start..run.now()) >= at_most {
                return Ok(result);
            }
            run.wait(POLL)?;
        }
    }

    pub(super) fn poll_test(
        &mut self,
        run: &mut dyn TestRunner,
    ) -> Fallible<Option<Result<(), TestFailure>>> {
        let result = run.commands()?.test_result();
        let (Activity::Running(command, _), Some(mut result)) = (self.activity, result) else {
            return Ok(None);
        };
        let has_reply = self.has_reply(run);
        let was_answered = self.answered.contains(&command);
        if has_reply && !was_answered {
            self.answered.push(command);
        } else if command == Verify && result.is_ok() && was_answered && !has_reply {
            // Count this as a failure: some suites skip their tests and report success if the server is down.
            result = Err(TestFailure { status: Some(0), ending: SKIPPED.to_owned(), output: String::new() });
        }
        if command == Load && has_reply {
            self.last_load = self.started;
        }
        let is_ok = result.is_ok() || command == Load && has_reply;
        if is_ok && command == Verify {
            self.verify.time = run.now().since(self.started);
        }
        if is_ok {
            run.command_worked(command, run.active(self.started..run.now()));
        }
        let end = result.as_ref().err().map(|failure| failure.ending.as_str());
        self.record(run, if is_ok { Kind::Ok } else { Kind::Info }, end)?;
        self.activity = Activity::Idle;
        Ok(Some(result))
    }

    /// Records the start or end of the running command in the history. This happens only in runs without
    /// clients, whose history would otherwise be empty.
    fn record(&self, run: &mut dyn TestRunner, kind: Kind, end: Option<&str>) -> Fallible {
        if self.plan.has_clients() {
            return Ok(());
        }
        let Activity::Running(command, process) = self.activity else { unreachable!("a command runs") };
        let (value, error) =
            if kind == Kind::Ok { (end.into(), None) } else { (Value::Null, end.map(str::to_owned)) };
        let op = Op::new(Process::Client(process), kind, command.to_string(), value);
        run.append(Op { time: run.now(), error, ..op })
    }
}

/// Describes how a command ended, with its failed tests and the last lines of its output.
pub(super) fn shortened(command: TestCommand, failure: &TestFailure) -> String {
    let lines: Vec<&str> = failure.output.lines().filter(|line| !line.trim().is_empty()).collect();
    let is_shown = |at: &usize| at + LAST_LINES >= lines.len() || failed_test(lines[*at]).is_some();
    let shown: Vec<String> =
        (0..lines.len()).filter(is_shown).map(|at| format!("{:.300}", lines[at])).collect();
    failure.ending.clone() + &excerpt(&format!("the end of {command}.log"), &shown)
}
