//! Lets the [user's tests](crate::interpreter::user_tests) drive the run.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Op, TestCommand, Time, UserTests};
use rashomon_results::Ended;
use rashomon_verdict::recovery::TESTS_CHECK;
use rashomon_verdict::{CheckResult, Incident};

use super::Interpreter;
use crate::interpreter::capabilities::{delivered, replies_to_clients};
use crate::interpreter::services::traffic::{MAX_IDLE_TIME, MIN_IDLE_TIME};
use crate::interpreter::user_tests::{Suite, TestRunner};
use crate::interpreter::{Fallible, Halt, Report, Step};
use crate::progress::Phase;

impl<'a> Interpreter<'a> {
    /// Runs steps of the suite. Returns `None` if the system has no `[tests]`.
    pub(super) fn with_tests<T>(
        &mut self,
        steps: impl FnOnce(&mut Suite<'a>, &mut dyn TestRunner) -> Step<T>,
    ) -> Step<Option<T>> {
        let Some(mut suite) = self.tests.take() else { return Ok(None) };
        let result = steps(&mut suite, self);
        self.tests = Some(suite);
        result.map(Some)
    }

    /// Checks that the suite works without a fault, measures the traffic of the idle system, and starts
    /// `load`.
    pub(super) fn warm_up_tests(&mut self) -> Step {
        let timeout = self.baseline.warm_up_timeout;
        self.with_tests(|suite, run| suite.warm_up(run, timeout))?;
        if let Some(suite) = &self.tests
            && self.services.are_several()
        {
            let time = suite
                .verify_results()
                .time
                .min(self.pacing.time_to_prepare())
                .clamp(MIN_IDLE_TIME, MAX_IDLE_TIME);
            self.services.traffic.begin(delivered(self.world));
            self.wait(time)?;
            self.services.traffic.end(None, time, delivered(self.world), &self.faults.roles);
        }
        if !self.policy.is_by_hand {
            self.with_tests(Suite::resume_load)?;
        }
        Ok(())
    }

    /// Starts `load` again when it has ended, as long as faults are injected.
    pub(super) fn repeat_load(&mut self) -> Step {
        if !self.policy.is_by_hand {
            let is_needed = self.reporter.phase() == Phase::Main;
            self.with_tests(|suite, run| suite.repeat_load(run, is_needed))?;
        }
        Ok(())
    }

    /// Runs `verify` while the clients wait. Returns when it started, and whether it passed.
    pub(super) fn verify_once(&mut self) -> Step<(Time, bool)> {
        self.drain(&mut ())?;
        let start = self.now();
        let result = self.with_tests(Suite::verify_once)?.expect("a system with `verify` has a suite");
        if self.reporter.phase() == Phase::Main {
            self.main_phase.count_service(start..self.now());
        }
        Ok(result)
    }

    /// Adds the row of the tests to the verdict, after the last check has passed.
    pub(super) fn end_tests(&mut self) -> Step {
        let (Some(suite), Ok(())) = (&self.tests, self.check_system()) else { return Ok(()) };
        if self.plan.test_command(TestCommand::Verify).is_some() {
            self.reporter.add_check(TESTS_CHECK, CheckResult::Completed(suite.verify_results().summary()));
            if self.policy.is_by_hand {
                self.main_phase.count_operation(false, true);
            }
        }
        if !self.policy.is_by_hand {
            let (last_fault, timeout) = (self.faults.changed, self.baseline.recovery_timeout);
            self.with_tests(|suite, run| suite.check_load(run, last_fault, timeout))?;
        }
        Ok(())
    }
}

impl TestRunner for Interpreter<'_> {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn active(&self, span: Range<Time>) -> Duration {
        self.stalls().active(span)
    }

    fn wait(&mut self, duration: Duration) -> Step {
        Interpreter::wait(self, duration)
    }

    fn check_system(&self) -> Step {
        if self.reporter.observer.has_violation() {
            Err(Halt::Ended(Ended::Violation))
        } else {
            self.check_nodes()
        }
    }

    fn commands(&mut self) -> Fallible<&mut dyn UserTests> {
        Ok(self.world.user_tests()?)
    }

    fn replies(&self) -> Option<u64> {
        replies_to_clients(self.world)
    }

    fn begin_command(&mut self) -> u64 {
        self.services.traffic.begin(delivered(self.world));
        self.clients.pool.new_process()
    }

    fn command_worked(&mut self, command: TestCommand, time: Duration) {
        // Only traffic without a fault counts.
        if command == TestCommand::Verify || self.faults.changed == Time::ZERO {
            self.services.traffic.end(Some(command), time, delivered(self.world), &self.faults.roles);
        }
    }

    fn append(&mut self, op: Op) -> Fallible {
        self.write(op).map(drop)
    }

    fn last_fault(&self) -> Option<&str> {
        let start = self.main_phase.start();
        let fault = self.faults.injected().last()?;
        (start > Time::ZERO && fault.from >= start).then_some(&fault.text)
    }

    fn report(&mut self, report: Report) {
        Interpreter::report(self, report);
    }

    fn incident(&mut self, incident: Incident) {
        Interpreter::incident(self, incident);
    }
}
