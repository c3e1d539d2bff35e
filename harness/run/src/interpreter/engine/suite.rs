//! Decides when the commands of `[tests]` run, and what their results mean.
//!
//! `load` is repeated during the trials. `verify` runs alone, since most suites assume that nothing else
//! changes the data. Before the first fault, both run twice: a suite that passes only on a fresh system must
//! not turn into a finding.

use std::time::Duration;

use rashomon_core::TestCommand::{self, Load, Verify};
use rashomon_core::{Cause, Class, Kind, Op, Process, Time, Value, Verdict};
use rashomon_results::{Ended, Note, NoteKind, VERIFY_FAILED, counted, failed_test};
use rashomon_system_file::{CommandTemplate, excerpt};

use super::Interpreter;
use crate::interpreter::{Failure, Fallible, Halt, InterpreterError, Report, Step};

/// The row of the verdict.
const CHECK: &str = "tests";
/// How long `load` may take to end by itself before `verify`, and to reach a node before a fault.
const LOAD_WAIT: Duration = Duration::from_secs(20);
/// The shortest time between two starts of `load`.
const LOAD_INTERVAL: Duration = Duration::from_millis(200);
/// The pause before `verify` is repeated, and the time that `load` has before a fault.
const PAUSE: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);
/// The number of last lines that show why a command has failed.
const LAST_LINES: usize = 20;
const SKIPPED: &str = "exited with status 0, but got no reply from any node";

#[derive(Default)]
pub(super) struct Suite {
    /// The command that runs, and its process in the history.
    running: Option<(TestCommand, u64)>,
    /// When the last command started, and how many replies the nodes had sent by then.
    started: (Time, Option<u64>),
    /// The commands that have had a reply from a node.
    answered: Vec<TestCommand>,
    /// When the last `load` started that had a reply.
    last_load: Time,
    /// Whether the first `load` had to be interrupted.
    is_endless: Option<bool>,
    /// The number of faults before the last `verify`, and how often that has passed after a fault.
    verified_faults: usize,
    passes: u64,
    /// The faults after which `verify` passed only when it was repeated, and its first such failure.
    repeated: Vec<String>,
    first_failure: Option<String>,
    /// Whether a checkpoint waits for `verify`.
    pub(super) is_due: bool,
    pub(super) has_failed: bool,
}

/// How a command ended, with the failed tests and the last lines of its output.
fn shortened(command: TestCommand, failure: &str) -> String {
    let lines: Vec<&str> = failure.lines().filter(|line| !line.trim().is_empty()).collect();
    let is_shown = |at: &usize| at + LAST_LINES >= lines.len() || failed_test(lines[*at]).is_some();
    let shown: Vec<String> =
        (1..lines.len()).filter(is_shown).map(|at| format!("{:.300}", lines[at])).collect();
    lines.first().copied().unwrap_or_default().to_owned()
        + &excerpt(&format!("the end of {command}.log"), &shown)
}

impl<'a> Interpreter<'a> {
    fn test_command(&self, command: TestCommand) -> Option<&'a CommandTemplate> {
        self.plan.test_command(command)
    }

    /// Checks that the suite works without a fault.
    pub(super) fn warm_up_tests(&mut self) -> Step {
        let (load, verify) = (self.test_command(Load), self.test_command(Verify));
        let Some(main) = verify.or(load) else { return Ok(()) };
        let wrong =
            |reason: String| Err(InterpreterError::NoService(format!("{} {reason}", main.place)).into());
        let mut last_load = Ok(());
        for when in
            ["before any fault", "before any fault when it runs again, so it seems to need a fresh system"]
        {
            last_load = self.load_once()?;
            if verify.is_some()
                && let Err(failure) = self.verify_until_timeout(true)?
            {
                return wrong(format!("fails {when}: it {failure}"));
            }
            self.suite.verified_faults = self.reporter.record.faults.len();
        }
        let last_load = last_load.err().map(|failure| format!(". It {failure}")).unwrap_or_default();
        if self.world.replies_to_clients().is_none() {
            let text = "vacuous: only the tun fabric shows whether the commands of [tests] reach a node";
            self.reporter.problem(Cause::Vacuous, text);
        } else if !self.suite.answered.contains(&if verify.is_some() { Verify } else { Load }) {
            return wrong(format!(
                "got no reply from any node, so it proves nothing. Nodes have the names of their roles, and published \
                 ports are at 127.0.0.1{}",
                if verify.is_some() { "" } else { &last_load }
            ));
        } else if load.is_some() && !self.suite.answered.contains(&Load) {
            self.reporter.problem(Cause::Vacuous, "vacuous: `load` got no reply from any node; see load.log");
        }
        if verify.is_none() && !self.plan.has_clients() {
            self.note(
                "without `verify`, only crashes, restarts and assertions were checked, and no reply or data",
            );
        }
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
        let is_due = self.last_ok.is_some() && self.now() >= self.suite.started.0 + LOAD_INTERVAL;
        if is_due && self.suite.running.is_none() { self.start_test(Load) } else { Ok(()) }
    }

    /// Whether a checkpoint must wait for `verify`. A measurement needs an even load, and has it only at the
    /// end.
    pub(super) fn needs_verify(&self) -> bool {
        self.test_command(Verify).is_some()
            && self.meter.is_none()
            && self.suite.verified_faults < self.reporter.record.faults.len()
    }

    /// Runs `verify` between two trials, while the clients wait.
    pub(super) fn verify_checkpoint(&mut self) -> Step {
        self.drain(&mut ())?;
        let start = self.now();
        self.faults.stop();
        self.verify()?;
        if self.suite.has_failed {
            self.faults.scheduler.end_trials();
            // Other trials need a fresh cluster, since this failure would hide theirs.
            self.reporter.record.is_complete =
                !self.plan.has_clients() && self.plan.kinds().len() == 1 && self.plan.system.roles.len() == 1;
            return Ok(());
        }
        self.resume_load()?;
        self.faults.proceed();
        let (now, totals) = (self.now(), &mut self.reporter.record.totals);
        (totals.served, self.last_ok) = (totals.served + now.since(start), Some(now));
        Ok(())
    }

    /// Runs `verify` for the last time.
    pub(super) fn end_tests(&mut self) -> Step {
        if self.check_nodes().is_err() || self.reporter.observer.has_violation() {
            return Ok(());
        }
        if self.test_command(Verify).is_none() {
            return self.check_load();
        }
        self.verify()?;
        if self.suite.has_failed {
            return Err(Halt::Reported);
        }
        if self.is_by_hand {
            self.reporter.record.operations.count(true);
        }
        let summary = format!(
            "`verify` passed at the start and at {}",
            counted(self.suite.passes, "checkpoint", "checkpoints")
        );
        self.reporter
            .record
            .checks
            .push(Verdict { class: Class::Liveness, ..Verdict::valid(CHECK, summary) });
        self.check_load()
    }

    /// Checks that `load` still gets replies. Otherwise the system hangs, or the faults had no load.
    fn check_load(&mut self) -> Step {
        let end = self.now() + self.baseline.recovery_timeout;
        while !self.is_by_hand
            && self.suite.answered.contains(&Load)
            && self.suite.last_load < self.faults.changed
        {
            if self.now() >= end {
                let text = "inconclusive: `load` gets no reply from any node any more; see load.log";
                self.reporter.problem(Cause::Inconclusive, text);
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
        let (when, end) = (self.suite.repeated.join(", "), lines.next().unwrap_or_default());
        let text = format!("`verify` passed only when it was repeated: {when}. At first it {end}");
        self.report(Report::Note(Note { kind: NoteKind::Repeated, text, excerpt: lines.collect() }));
    }

    fn verify(&mut self) -> Step {
        self.end_load().map(drop)?;
        let start = self.now();
        self.suite.verified_faults = self.reporter.record.faults.len();
        match self.verify_until_timeout(false)? {
            Ok(()) => self.suite.passes += 1,
            Err(failure) if failure == SKIPPED => {
                self.suite.has_failed = true;
                self.reporter
                    .problem(Cause::Inconclusive, &format!("inconclusive: `verify` {SKIPPED} any more"));
            }
            Err(failure) => {
                let waited = self.now().since(start);
                let text = format!(
                    "`verify` kept failing for {} s (`recovery-timeout`). It {failure}",
                    waited.as_secs()
                );
                self.suite.has_failed = true;
                self.fail(CHECK, Failure::liveness(VERIFY_FAILED, waited, &text));
            }
        }
        Ok(())
    }

    /// Repeats `verify` until it passes, or until an attempt fails that began after the recovery timeout.
    fn verify_until_timeout(&mut self, is_warm_up: bool) -> Step<Result<(), String>> {
        let end = self.calm_from() + self.plan.system.settle + self.baseline.recovery_timeout;
        let mut first = None;
        loop {
            self.start_test(Verify)?;
            let Some(Err(failure)) = self.await_test(Time::MAX)? else { break };
            // A shell and a container report a missing program in this way.
            if self.suite.started.0 >= end || is_warm_up && failure.starts_with("exited with status 127") {
                return Ok(Err(failure));
            }
            if first.is_none() {
                let how = if is_warm_up { &failure } else { failure.lines().next().unwrap_or_default() };
                self.report(Report::Warning(format!("`verify` does not pass yet: it {how}")));
                first = Some(failure);
            }
            self.wait(PAUSE)?;
            if is_warm_up {
                // The system may not have been ready for the data that `verify` expects.
                self.load_once().map(drop)?;
            }
        }
        if let Some(failure) = first {
            let started = self.suite.started.0;
            let fault = self.reporter.record.faults.last_mut().filter(|_| !is_warm_up);
            let when = fault.map_or("before any fault".to_owned(), |fault| {
                fault.caught_up = fault.caught_up.max(Some(started));
                format!("after `{}`", fault.text)
            });
            self.suite.first_failure.get_or_insert(failure);
            if !self.suite.repeated.contains(&when) {
                self.suite.repeated.push(when);
            }
        }
        Ok(Ok(()))
    }

    fn load_once(&mut self) -> Step<Result<(), String>> {
        self.resume_load()?;
        if self.suite.running.is_none() && self.test_command(Load).is_some() {
            self.start_test(Load)?;
        }
        self.end_load()
    }

    /// Starts a `load` that is known to reach a node, and waits until it does. A tool may need seconds for
    /// that.
    fn resume_load(&mut self) -> Step {
        if !self.suite.answered.contains(&Load) {
            return Ok(());
        }
        self.start_test(Load)?;
        while !self.has_reply() && self.now() < self.suite.started.0 + LOAD_WAIT {
            if self.await_test(self.now() + POLL)?.is_some() {
                return Ok(());
            }
        }
        self.wait(if self.suite.is_endless == Some(true) { PAUSE } else { Duration::ZERO })
    }

    /// Lets `load` end by itself if it does that, since `verify` may need its last output.
    pub(super) fn end_load(&mut self) -> Step<Result<(), String>> {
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
        self.world.interrupt_test();
        Ok(self.await_test(Time::MAX)?.unwrap_or(Ok(())))
    }

    fn start_test(&mut self, command: TestCommand) -> Fallible {
        self.suite.running = Some((command, self.pool.new_process()));
        self.suite.started = (self.now(), self.world.replies_to_clients());
        self.record_test(Kind::Invoke, None)?;
        Ok(self.world.start_test(command)?)
    }

    fn has_reply(&self) -> bool {
        self.world.replies_to_clients() > self.suite.started.1
    }

    /// Waits for the result of the command. After a crash or a violation, that would add nothing.
    fn await_test(&mut self, until: Time) -> Step<Option<Result<(), String>>> {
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

    fn poll_test(&mut self) -> Fallible<Option<Result<(), String>>> {
        let Some(((command, _), mut result)) = self.suite.running.zip(self.world.test_result()) else {
            return Ok(None);
        };
        let (has_reply, was_answered) = (self.has_reply(), self.suite.answered.contains(&command));
        if has_reply && !was_answered {
            self.suite.answered.push(command);
        } else if command == Verify && result.is_ok() && was_answered && !has_reply {
            // Some suites skip their tests if the server is away.
            result = Err(SKIPPED.to_owned());
        }
        if command == Load && has_reply {
            self.suite.last_load = self.suite.started.0;
        }
        let is_ok = result.is_ok() || command == Load && has_reply;
        let end = result.as_ref().err().and_then(|failure| failure.lines().next());
        self.record_test(if is_ok { Kind::Ok } else { Kind::Info }, end)?;
        self.suite.running = None;
        Ok(Some(result.map_err(|failure| shortened(command, &failure))))
    }

    /// Without clients, the commands are the operations of the history.
    fn record_test(&mut self, kind: Kind, end: Option<&str>) -> Fallible {
        let Some((command, process)) = self.suite.running.filter(|_| !self.plan.has_clients()) else {
            return Ok(());
        };
        let (value, error) =
            if kind == Kind::Ok { (end.into(), None) } else { (Value::Null, end.map(str::to_owned)) };
        let (time, process, f) = (self.now(), Process::Client(process), command.to_string());
        self.write(Op { index: 0, time, kind, process, f, value, key: None, error, node: None }).map(drop)
    }
}
