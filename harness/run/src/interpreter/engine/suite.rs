//! Decides when the commands of `[tests]` run, and what their results mean.
//!
//! `load` is repeated during the trials. `verify` runs alone, since most suites assume that nothing else
//! changes the data. Before the first fault, both run twice: a suite that passes only on a fresh system must
//! not turn into a finding.

use std::time::Duration;

use rashomon_core::TestCommand::{self, Load, Verify};
use rashomon_core::{Class, Kind, Op, Process, TestFailure, Time, Value, excerpt};
use rashomon_results::{Ended, Note, NoteKind, VERIFY_FAILED, counted, failed_test};
use rashomon_verdict::{CheckResult, Failure, Incident};

use super::Interpreter;
use crate::interpreter::{Fallible, Halt, InterpreterError, Report, Step};
use crate::progress::Phase;

/// The name of this check in the verdict.
const CHECK: &str = "tests";
/// How long to wait for `load` to finish before `verify`, and for its first reply before a fault.
const LOAD_WAIT: Duration = Duration::from_secs(20);
/// The shortest time between two starts of `load`.
const LOAD_INTERVAL: Duration = Duration::from_millis(200);
/// The pause before `verify` is repeated. An endless `load` also runs this long before the next fault.
const PAUSE: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);
/// How many of the last output lines of a failed command are shown.
const LAST_LINES: usize = 20;
/// The exit status with which a shell or a container reports a missing program.
const NOT_FOUND: i32 = 127;
/// How often `verify` must pass before the first fault.
pub(super) const WARM_UP_PASSES: u64 = 2;
pub(super) const SKIPPED: &str = "exited with status 0, but got no reply from any node";

#[derive(Default)]
pub(super) struct Suite {
    /// The command that runs, and its process in the history.
    running: Option<(TestCommand, u64)>,
    /// When the last command started.
    started: Time,
    /// How many replies the nodes had sent to clients by then, if the network can count them.
    replies_at_start: Option<u64>,
    /// The commands that have had a reply from a node.
    answered: Vec<TestCommand>,
    /// The start time of the latest `load` that got a reply.
    last_load: Time,
    /// Whether `load` runs until it is interrupted. `None` until its first run has ended.
    is_endless: Option<bool>,
    /// How often `verify` has passed since the warm-up.
    passes: u64,
    /// The occasions, such as "after `kill db`", on which `verify` passed only when it was repeated.
    repeated: Vec<String>,
    /// How `verify` failed on the first of those occasions.
    first_failure: Option<String>,
    /// The latest failure of `verify`.
    last_failure: String,
    /// Whether the latest run of `verify` has failed.
    is_failing: bool,
    /// Whether that run exited with status 0, and failed only because no node sent it a reply.
    pub(super) has_skipped_tests: bool,
    /// How long `verify` took when it last passed.
    pub(super) verify_time: Duration,
}

/// Describes how a command ended, with its failed tests and the last lines of its output.
fn shortened(command: TestCommand, failure: &TestFailure) -> String {
    let lines: Vec<&str> = failure.output.lines().filter(|line| !line.trim().is_empty()).collect();
    let is_shown = |at: &usize| at + LAST_LINES >= lines.len() || failed_test(lines[*at]).is_some();
    let shown: Vec<String> =
        (0..lines.len()).filter(is_shown).map(|at| format!("{:.300}", lines[at])).collect();
    failure.ending.clone() + &excerpt(&format!("the end of {command}.log"), &shown)
}

impl<'a> Interpreter<'a> {
    fn test_command(&self, command: TestCommand) -> Option<&'a str> {
        self.plan.test_command(command)
    }

    /// Checks that the suite works without a fault.
    pub(super) fn warm_up_tests(&mut self) -> Step {
        let load = self.test_command(Load);
        let verify = self.test_command(Verify);
        let Some(place) = verify.or(load) else { return Ok(()) };
        let wrong = |reason: String| Err(InterpreterError::NoService(format!("{place} {reason}")).into());
        let mut last_load = Ok(());
        for when in
            ["before any fault", "before any fault when it runs again, so it seems to need a fresh system"]
        {
            last_load = self.load_once()?;
            if verify.is_some()
                && let Err(failure) = self.await_first_pass()?
            {
                return wrong(format!("fails {when}: it {}", shortened(Verify, &failure)));
            }
        }
        let last_load =
            last_load.err().map(|failure| format!(". It {}", shortened(Load, &failure))).unwrap_or_default();
        if self.replies_to_clients().is_none() {
            self.incident(Incident::TestsUnobserved);
        } else if !self.suite.answered.contains(&if verify.is_some() { Verify } else { Load }) {
            return wrong(format!(
                "got no reply from any node, so it proves nothing. Nodes have the names of their roles, and published \
                 ports are at 127.0.0.1{}",
                if verify.is_some() { "" } else { &last_load }
            ));
        } else if load.is_some() && !self.suite.answered.contains(&Load) {
            self.incident(Incident::LoadUnanswered);
        }
        if verify.is_none() && !self.plan.has_clients() {
            self.note(
                "without `verify`, only crashes, restarts and assertions were checked, and no reply or data",
            );
        }
        self.measure_idle_traffic()?;
        if self.is_by_hand { Ok(()) } else { self.resume_load() }
    }

    fn note(&mut self, text: &str) {
        self.report(Report::Note(Note::new(NoteKind::Scope, text.to_owned())));
    }

    /// Starts `load` again when it has ended, as long as faults are injected.
    pub(super) fn repeat_load(&mut self) -> Fallible {
        if self.is_by_hand || self.test_command(Load).is_none() {
            return Ok(());
        }
        self.poll_test()?;
        let is_due = self.phase == Phase::Main && self.now() >= self.suite.started + LOAD_INTERVAL;
        if is_due && self.suite.running.is_none() { self.start_test(Load) } else { Ok(()) }
    }

    /// Runs `verify` while the clients wait. Returns when it started, and whether it passed.
    pub(super) fn verify_once(&mut self) -> Step<(Time, bool)> {
        self.drain(&mut ())?;
        let start = self.now();
        self.end_load().map(drop)?;
        let has_passed = self.attempt_verify()?.is_ok();
        if has_passed {
            self.suite.passes += 1;
        }
        if self.phase == Phase::Main {
            let totals = &mut self.reporter.record.totals;
            totals.served = totals.served + self.world.now().since(start);
            self.last_ok = self.now();
        }
        Ok((self.suite.started, has_passed))
    }

    pub(super) fn report_failed_verify(&mut self, symptom: &str, waited: Duration) {
        let text = format!("{symptom}. It {}", self.suite.last_failure);
        self.fail(CHECK, Failure::liveness(VERIFY_FAILED, waited, &text));
    }

    /// Adds the row of the tests to the verdict, after the last check has passed.
    pub(super) fn end_tests(&mut self) -> Step {
        if self.check_nodes().is_err() || self.reporter.observer.has_violation() {
            return Ok(());
        }
        if self.test_command(Verify).is_none() {
            return self.check_load();
        }
        if self.is_by_hand {
            self.reporter.record.operations.count(true);
        }
        let summary = format!(
            "`verify` passed at the start, and {} later",
            counted(self.suite.passes, "time", "times")
        );
        self.reporter.record.add_check(CHECK, Class::Liveness, CheckResult::Completed(summary));
        self.check_load()
    }

    /// Checks that `load` has had a reply since the last fault. If not, either the system hangs or the faults
    /// were injected without load, so the result is inconclusive.
    fn check_load(&mut self) -> Step {
        let end = self.now() + self.baseline.recovery_timeout;
        while !self.is_by_hand
            && self.suite.answered.contains(&Load)
            && self.suite.last_load < self.faults.changed
        {
            if self.now() >= end {
                self.incident(Incident::LoadStopped);
                break;
            }
            self.resume_load()?;
            self.end_load().map(drop)?;
            self.wait(LOAD_INTERVAL)?;
        }
        Ok(())
    }

    /// Adds the note about repetitions of `verify`.
    pub(super) fn report_repetitions(&mut self) {
        let Some(failure) = self.suite.first_failure.take() else { return };
        let mut lines = failure.lines().map(str::to_owned);
        let when = self.suite.repeated.join(", ");
        let end = lines.next().unwrap_or_default();
        let text = format!("`verify` passed only when it was repeated: {when}. At first it {end}");
        self.report(Report::Note(Note { kind: NoteKind::Repeated, text, excerpt: lines.collect() }));
    }

    /// Repeats `verify` in the warm-up until it passes, or until an attempt fails that began after the
    /// timeout.
    fn await_first_pass(&mut self) -> Step<Result<(), TestFailure>> {
        let end = self.now() + self.plan.system.settle + self.baseline.warm_up_timeout;
        while let Err(failure) = self.attempt_verify()? {
            if self.suite.started >= end || failure.status == Some(NOT_FOUND) {
                return Ok(Err(failure));
            }
            // The system may not have been ready for the data that `verify` expects.
            self.load_once().map(drop)?;
        }
        Ok(Ok(()))
    }

    /// Runs `verify` once, and keeps track of its repetitions.
    fn attempt_verify(&mut self) -> Step<Result<(), TestFailure>> {
        let was_failing = self.suite.is_failing;
        if was_failing {
            self.wait(PAUSE)?;
        }
        self.start_test(Verify)?;
        let result = self.await_test(Time::MAX)?.expect("the wait has no limit");
        self.suite.is_failing = result.is_err();
        let start = self.record().totals.start;
        let fault = self.record().faults.last().filter(|fault| start > Time::ZERO && fault.from >= start);
        let is_before_faults = fault.is_none();
        let when = fault.map_or("before any fault".to_owned(), |fault| format!("after `{}`", fault.text));
        let is_new = !self.suite.repeated.contains(&when);
        if let Err(failure) = &result {
            self.suite.last_failure = shortened(Verify, failure);
            self.suite.has_skipped_tests = failure.status == Some(0);
            if !was_failing && is_new {
                let how = if is_before_faults { &self.suite.last_failure } else { &failure.ending };
                self.report(Report::Warning(format!("`verify` does not pass yet: it {how}")));
            }
        } else if was_failing && is_new {
            self.suite.first_failure.get_or_insert_with(|| self.suite.last_failure.clone());
            self.suite.repeated.push(when);
        }
        Ok(result)
    }

    fn load_once(&mut self) -> Step<Result<(), TestFailure>> {
        self.resume_load()?;
        if self.suite.running.is_none() && self.test_command(Load).is_some() {
            self.start_test(Load)?;
        }
        self.end_load()
    }

    /// Starts `load` again if an earlier run of it got a reply, and waits for its first reply. A load
    /// generator may need seconds to start.
    pub(super) fn resume_load(&mut self) -> Step {
        if !self.suite.answered.contains(&Load) || self.suite.running.is_some() {
            return Ok(());
        }
        self.start_test(Load)?;
        while !self.has_reply() && self.now() < self.suite.started + LOAD_WAIT {
            if self.await_test(self.now() + POLL)?.is_some() {
                return Ok(());
            }
        }
        self.wait(if self.suite.is_endless == Some(true) { PAUSE } else { Duration::ZERO })
    }

    /// Waits for `load` to finish, since `verify` may need its last output. Interrupts a `load` that does not
    /// end by itself.
    pub(super) fn end_load(&mut self) -> Step<Result<(), TestFailure>> {
        if self.suite.running.is_none() {
            return Ok(Ok(()));
        }
        let wait = if self.suite.is_endless == Some(true) { Duration::ZERO } else { LOAD_WAIT };
        let result = self.await_test(self.now() + wait)?;
        if self.suite.is_endless.is_none() && result.is_none() {
            self.note(&format!("`load` runs for more than {LOAD_WAIT:?}, so it was ended with SIGINT"));
        }
        self.suite.is_endless.get_or_insert(result.is_none());
        if let Some(result) = result {
            return Ok(result);
        }
        self.world.user_tests()?.interrupt_test();
        Ok(self.await_test(Time::MAX)?.unwrap_or(Ok(())))
    }

    fn start_test(&mut self, command: TestCommand) -> Fallible {
        assert!(self.suite.running.is_none(), "`{command}` starts while another command of [tests] runs");
        self.suite.running = Some((command, self.pool.new_process()));
        self.suite.started = self.now();
        self.suite.replies_at_start = self.replies_to_clients();
        self.begin_counting_packets();
        self.record_test(Kind::Invoke, None)?;
        Ok(self.world.user_tests()?.start_test(command)?)
    }

    fn has_reply(&self) -> bool {
        self.replies_to_clients() > self.suite.replies_at_start
    }

    /// Waits until the running command ends, or until `until`. Stops early after a crash or a violation,
    /// since the result would then add nothing to the verdict.
    fn await_test(&mut self, until: Time) -> Step<Option<Result<(), TestFailure>>> {
        loop {
            if self.reporter.observer.has_violation() {
                return Err(Halt::Ended(Ended::Violation));
            }
            self.check_nodes()?;
            let result = self.poll_test()?;
            if result.is_some() || self.now() >= until {
                return Ok(result);
            }
            self.wait(POLL)?;
        }
    }

    fn poll_test(&mut self) -> Fallible<Option<Result<(), TestFailure>>> {
        let result = self.world.user_tests()?.test_result();
        let (Some((command, _)), Some(mut result)) = (self.suite.running, result) else {
            return Ok(None);
        };
        let has_reply = self.has_reply();
        let was_answered = self.suite.answered.contains(&command);
        if has_reply && !was_answered {
            self.suite.answered.push(command);
        } else if command == Verify && result.is_ok() && was_answered && !has_reply {
            // Count this as a failure: some suites skip their tests and report success if the server is down.
            result = Err(TestFailure { status: Some(0), ending: SKIPPED.to_owned(), output: String::new() });
        }
        if command == Load && has_reply {
            self.suite.last_load = self.suite.started;
        }
        let is_ok = result.is_ok() || command == Load && has_reply;
        let time = self.now().since(self.suite.started);
        if is_ok && command == Verify {
            self.suite.verify_time = time;
        }
        if is_ok && (command == Verify || self.faults.changed == Time::ZERO) {
            self.observe_test_traffic(command, time);
        }
        let end = result.as_ref().err().map(|failure| failure.ending.as_str());
        self.record_test(if is_ok { Kind::Ok } else { Kind::Info }, end)?;
        self.suite.running = None;
        Ok(Some(result))
    }

    /// Records the start or end of a command in the history. This happens only in runs without clients, whose
    /// history would otherwise be empty.
    fn record_test(&mut self, kind: Kind, end: Option<&str>) -> Fallible {
        if self.plan.has_clients() {
            return Ok(());
        }
        let (command, process) = self.suite.running.expect("only a running command is recorded");
        let (value, error) =
            if kind == Kind::Ok { (end.into(), None) } else { (Value::Null, end.map(str::to_owned)) };
        let time = self.now();
        let process = Process::Client(process);
        let f = command.to_string();
        self.write(Op { index: 0, time, kind, process, f, value, key: None, error, node: None }).map(drop)
    }
}
