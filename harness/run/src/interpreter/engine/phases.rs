//! The phases of a run: the warm-up, the workload under faults, and the end.
//!
//! After the time limit, open operations get one more client timeout, and are then recorded as `info`. The
//! interpreter heals every fault and verifies the healing. It runs the scenarios, waits for queued work and
//! for the settle time, and then checks that the system is healthy.

use std::time::Duration;

use rashomon_core::{Connections, NodeId, Point, Scenario, Time, Usage, WorldError};
use rashomon_nemesis::{FaultCommand, Seen};
use rashomon_plan::scenarios::{Stage, stage};
use rashomon_plan::{ExternalProgram, Measure};
use rashomon_results::Ended;
use rashomon_verdict::{CheckResult, Deadline, Failure, Incident, RECOVERY_CHECK, Record};

use super::Interpreter;
use super::capabilities::usage;
use super::recovery::Status;
use crate::interpreter::clients::mean_interval;
use crate::interpreter::faults::breakpoints::seen_instead_of;
use crate::interpreter::faults::first_start::FirstStarts;
use crate::interpreter::measure::{CALM, MAX_WARM_UP, Meter, RECONNECT, limits};
use crate::interpreter::observation::invariants::Invariants;
use crate::interpreter::scenarios::{self, Context};
use crate::interpreter::{Fallible, Halt, InterpreterError, Load, Shell, Step, TICK, health, until};
use crate::progress::{Event, Phase};

/// Polling interval while nodes start.
const POLL: Duration = Duration::from_millis(10);

impl Interpreter<'_> {
    /// Runs the plan to its end. If the harness fails, returns its error together with the record up to that
    /// moment.
    pub fn run(self) -> (Record, Option<InterpreterError>) {
        self.run_with(None)
    }

    /// Like [`Self::run`]. If there is a `shell`, its commands replace the plan's operations and faults.
    pub(crate) fn run_with(mut self, shell: Option<&mut Shell>) -> (Record, Option<InterpreterError>) {
        self.is_by_hand = shell.is_some();
        let failure = self.phases(shell).and_then(|()| self.close_timeline()).err();
        // A failure of the harness may have left a trial open.
        self.end_trial(false);
        self.report_repetitions();
        self.reporter.record.observed = self.observed_services();
        let record = &mut self.reporter.record;
        if let Some(error) = &failure {
            record.incidents.push((self.world.now(), Incident::HarnessFailed { error: error.to_string() }));
            record.ended = Ended::Failed;
        }
        let trials = self.faults.scheduler.trial_report();
        record.is_out_of_time |= trials.has_dropped_kinds;
        if record.ended == Ended::TimeLimit && self.faults.has_none_left() {
            record.ended = if record.is_out_of_time { Ended::Budget } else { Ended::FaultsDone };
        }
        record.remaining_trials = trials.remaining;
        record.silent = self.world.connections().map(Connections::silent).unwrap_or_default();
        record.note_hung_calls(self.world.now(), self.baseline.recovery_timeout);
        record.totals.leader_changes = self.faults.leader_changes();
        if record.totals.tested > Time::ZERO {
            self.observation.report(&self.faults, &mut self.reporter);
        }
        self.report_silence(&trials.postponed);
        self.faults.report_points(&mut self.reporter.record);
        self.reporter.record.outages = self.outages.finish(self.world.now());
        if let Some(measurement) = &mut self.reporter.record.measurement {
            self.views.figures(self.world.now()).iter().for_each(|figures| measurement.add(figures));
        }
        (self.reporter.record, failure)
    }

    fn phases(&mut self, shell: Option<&mut Shell>) -> Fallible {
        if self.plan.system.kind.is_reference_as_black_box() {
            self.world.instrumentation()?.report_events();
        }
        if let Err(halt) =
            self.warm_up().and_then(|()| self.warm_up_tests()).and_then(|()| self.run_workload(shell))
        {
            self.reporter.halted(self.world, RECOVERY_CHECK, halt)?;
        }
        self.end_trial(false);
        self.stop_observing_faults()?;
        self.faults.breakpoints.replace(Vec::new(), self.world)?;
        self.enter(Phase::Draining);
        self.drain(&mut ())?;
        self.end_backoff();
        self.faults.stop();
        let recovered = self.end();
        self.reporter.conclude(self.world, RECOVERY_CHECK, recovered)?;
        self.history.sink().flush()?;
        self.baseline.selectors.finish()
    }

    fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.reporter.observer.event(&Event::Phase(phase));
    }

    fn warm_up(&mut self) -> Step {
        let is_black_box = self.plan.system.kind.is_black_box();
        self.enter(Phase::WarmingUp);
        health::check_empty(self)?;
        if self.is_by_hand {
            self.observation.trust_one_write();
            health::await_first_read(self)?;
            self.baseline.writes.is_tried = true;
        } else if is_black_box {
            self.start_service()?;
        }
        if !is_black_box {
            return Ok(());
        }
        if self.plan.system.recovery.is_adaptive {
            self.baseline.adapt_timeout(self.reporter.record.totals.first_ok.unwrap_or(self.world.now()));
        }
        if let Ok(supervision) = self.world.supervision() {
            supervision.set_recovery_timeout(self.baseline.recovery_timeout);
        }
        self.baseline.fallbacks = health::learn_fallbacks(self)?;
        Ok(())
    }

    /// Injects the crashes of the first start, sets the cluster up, and waits until it serves.
    fn start_service(&mut self) -> Step {
        if !self.plan.crashes_in_first_start() {
            return health::await_first_write(self);
        }
        let has_crashed = self.crash_first_starts()?;
        let begun = self.world.now();
        let reason = match self.set_up_and_write() {
            Err(Halt::Error(InterpreterError::NoService(reason))) if has_crashed => reason,
            other => return other,
        };
        let waited = self.world.now().since(begun);
        // The system file may be wrong. The crash is the cause only if the cluster serves without it.
        self.baseline = health::Baseline::new(self.plan);
        self.repeat_first_start()?;
        self.set_up_and_write()?;
        let text = format!("the system does not serve after a crash in its first start\n{reason}");
        Err(Failure::liveness("slow-recovery", waited, &text).into())
    }

    fn set_up_and_write(&mut self) -> Step {
        let result = self.world.supervision()?.set_up(self.interrupted);
        self.check_interruption()?;
        result.map_err(|error| match error {
            WorldError::Node { .. } => InterpreterError::NoService(error.to_string()),
            other => other.into(),
        })?;
        health::await_first_write(self)
    }

    /// Repeats the first start of the cluster, each time with a crash at another point. Returns whether the
    /// last repetition had a crash.
    fn crash_first_starts(&mut self) -> Step<bool> {
        let nodes = self.nodes.clone();
        let roles = self.faults.roles.clone();
        let mut starts = FirstStarts::new(self.plan, &nodes, &roles);
        let mut has_crashed = false;
        // After a crash, a node may have to do all the work of a first start.
        let start = self.plan.system.kind.external().map(ExternalProgram::start_timeout);
        self.world
            .supervision()?
            .set_recovery_timeout(self.baseline.recovery_timeout.max(start.unwrap_or_default()));
        self.faults.collect_points(self.plan, self.world, &mut self.reporter.record)?;
        let at_most = self.pacing.time_for_first_starts();
        while let Some(crash) = starts.next(self.world.now(), at_most, &mut self.faults.scheduler) {
            self.faults.breakpoints.replace(vec![crash.attempt.breakpoint.clone()], self.world)?;
            let source = self.repeat_first_start()?;
            let disruption = source.and_then(|source| starts.resolve(&crash, source, &self.world.running()));
            has_crashed = disruption.is_some();
            let Some(disruption) = disruption else {
                self.faults.breakpoints.replace(Vec::new(), self.world)?;
                self.await_start()?;
                crash.miss(self.world.now(), &mut self.faults.scheduler, &mut self.reporter);
                continue;
            };
            let id = crash.id.unwrap_or_else(|| self.faults.scheduler.take_id());
            let disruption = self.faults.with_sharing(disruption);
            self.carry_out(FaultCommand::Inject { id, fault: crash.attempt.fault, disruption })?;
            self.faults.breakpoints.replace(Vec::new(), self.world)?;
            self.carry_out(FaultCommand::Heal { id })?;
            // The warm-up has its own timeout, and observes the cluster as if no fault had come before.
            self.faults.forget_disturbance();
            self.await_start()?;
        }
        Ok(has_crashed)
    }

    /// Starts the cluster again from empty folders. If that fails, it is a usage error and no violation: the
    /// program may keep state outside of those folders.
    fn repeat_first_start(&mut self) -> Step<Option<NodeId>> {
        self.handle_events(Time::ZERO, &mut ())?;
        self.check_nodes()?;
        self.baseline.first_start = self.world.now();
        self.world.supervision()?.repeat_first_start().map_err(|error| match error {
            WorldError::Node { .. } => InterpreterError::NoService(format!(
                "the program started once, but not again from an empty data folder. If it keeps state outside \
                 of {{dir}}, move that state, or use `--disk ext4`, which has no crash points: {error}"
            )),
            other => other.into(),
        })?;
        self.await_start()
    }

    /// Waits until all nodes are ready, or returns the node that has reached a breakpoint. This needs no
    /// timeout, because the world ends a node that takes too long to start.
    fn await_start(&mut self) -> Step<Option<NodeId>> {
        loop {
            self.check_interruption()?;
            self.handle_events(self.world.now() + POLL, &mut ())?;
            self.check_nodes()?;
            let reached = self.faults.breakpoints.reached.as_ref().map(|(node, _)| *node);
            if reached.is_some() || self.world.ready().len() == self.nodes.len() {
                return Ok(reached);
            }
        }
    }

    pub(crate) fn check_nodes(&self) -> Step {
        if self.reporter.record.crashed.is_empty() { Ok(()) } else { Err(Halt::Ended(Ended::Crashed)) }
    }

    /// Runs the workload under the faults of the plan.
    fn run_workload(&mut self, shell: Option<&mut Shell>) -> Step {
        assert_eq!(self.phase, Phase::WarmingUp, "the main phase follows the warm-up");
        self.begin_observing_services();
        self.gather_baseline()?;
        self.world.end_warm_up()?;
        let usage = self.prepare_measurement()?;
        let start = self.world.now();
        self.reporter.observer.event(&Event::Tick(start));
        self.enter(Phase::Main);
        self.faults.start(start);
        // Only a simulation knows when a sync begins, so only there can a power failure wait for a sync.
        if self.faults.scheduler.triggers_on_syncs()
            && let Some(inspection) = self.inspection()
        {
            inspection.report_syncs();
        }
        self.workload.set_mean(mean_interval(self.plan));
        self.reporter.record.totals.start = start;
        self.last_ok = start;
        let result = match (shell, usage) {
            (Some(shell), _) => {
                self.scale_timeouts(Shell::timeouts(self.plan));
                let interrupted = self.interrupted;
                shell.run(self, interrupted)
            }
            (None, Some(usage)) => self.run_measured(start, usage),
            (None, None) => self.run_to_time_limit(),
        };
        self.reporter.record.totals.tested = self.world.now().since(start).into();
        let served = self.reporter.record.totals.served;
        let result = result.and_then(|()| self.check_after_last_fault());
        self.reporter.record.totals.served = served;
        self.faults.collect_points(self.plan, self.world, &mut self.reporter.record)?;
        if matches!(result, Ok(()) | Err(Halt::Ended(Ended::Complete))) {
            let seen = Seen {
                time_limit: self.plan.time_limit,
                events: &|on| self.events.describe(on),
                points: &|point: &Point| seen_instead_of(&self.reporter.record, point),
            };
            for step in self.faults.scheduler.unfired(&seen) {
                self.incident(Incident::NeverFired { step });
            }
        }
        result
    }

    /// Runs the workload until the time limit. The time that the plan's faults have waited does not count.
    fn run_to_time_limit(&mut self) -> Step {
        let mut added = Duration::ZERO;
        self.run_clients(self.plan.time_limit, &mut until(|run| run.faults.has_none_left()))?;
        loop {
            let more = self.faults.scheduler.waited(self.world.now()).saturating_sub(added);
            if more.is_zero() {
                return Ok(());
            }
            added += more;
            self.run_clients(more, &mut ())?;
        }
    }

    /// Warms the system up for a measurement, and returns its resource usage so far. Returns `None` if the
    /// plan measures nothing, or if the run replays a list of operations, which has no rate to measure
    /// against.
    fn prepare_measurement(&mut self) -> Step<Option<Usage>> {
        let Some(measure) = self.plan.measure else { return Ok(None) };
        if self.is_exhausted {
            return Ok(None);
        }
        self.workload.set_mean(mean_interval(self.plan));
        let warm = self
            .run_clients(self.baseline.recovery_timeout, &mut until(|run| run.record().totals.ok > 0))
            .and_then(|()| {
                self.run_clients(MAX_WARM_UP.min(measure.steady.unwrap_or_default() / 2), &mut ())
            });
        // If the workload completed during warm-up, continue, so that the limits report the missing
        // measurement.
        if !matches!(warm, Err(Halt::Ended(Ended::Complete))) {
            warm?;
        }
        self.drain(&mut ())?;
        Ok(Some(usage(self.world)))
    }

    /// Runs clients and faults, records the measurement and checks its limits.
    fn run_measured(&mut self, start: Time, before: Usage) -> Step {
        assert!(self.meter.is_none(), "another measurement is under way");
        self.workload.catch_up();
        self.meter = Some(Meter::new(self.plan, start, self.faults.leader_changes()));
        let steady = self.plan.measure.and_then(|measure| measure.steady);
        let is_all_steady = steady.is_some() && self.plan.kinds().is_empty();
        let result = match steady {
            Some(_) if is_all_steady => self
                .run_clients(self.plan.time_limit, &mut ())
                .and_then(|()| self.await_calm(start, self.world.now() + CALM, false)),
            Some(steady) => self.run_with_steady_state(start, steady, before),
            None => self.run_and_recover(),
        };
        let end = self.world.now();
        let unsent = self.workload.due();
        self.close_timeline()?;
        // The latencies of open requests count too.
        self.drain(&mut ())?;
        let mut meter = self.meter.take().unwrap_or_default();
        let used = usage(self.world);
        if is_all_steady {
            meter.end_steady_state(end, before, used);
        }
        let (seen, mut measurement) =
            meter.finish(end, unsent, used, self.reporter.record.recoveries.clone());
        self.workload.set_mean(mean_interval(self.plan));
        measurement.starved = limits::is_starved(&self.reporter, self.world, self.world.now().since(start));
        limits::check(&mut self.reporter, self.world, &seen, &measurement)?;
        self.reporter.record.measurement = Some(Box::new(measurement));
        result
    }

    /// Runs a measurement for `compare`: a steady state without faults, then the faults, then the recovery,
    /// all within the time limit.
    fn run_with_steady_state(&mut self, start: Time, steady: Duration, before: Usage) -> Step {
        let end = start + self.plan.time_limit;
        self.run_clients(steady.min(self.plan.time_limit), &mut ())?;
        // A system that falls behind without a fault will never catch up.
        let keeps_up = self.backlog() < steady / 4;
        let now = self.world.now();
        let after = self.while_clients_run(Some(&mut ()), usage)?;
        if let Some(meter) = &mut self.meter {
            meter.end_steady_state(now, before, after);
        }
        let is_over =
            |run: &Interpreter<'_>| run.faults.next_due().is_none() && run.faults.active().is_empty();
        self.run_clients(end.since(self.world.now()), &mut until(is_over))?;
        self.run_until_recovered(end, keeps_up)
    }

    /// Runs clients and faults until the time limit, heals the active faults, and waits for the recovery.
    fn run_and_recover(&mut self) -> Step {
        self.run_clients(self.plan.time_limit, &mut until(|run| run.faults.has_none_left()))?;
        self.faults.stop();
        for id in self.faults.active() {
            self.carry_out_beside(FaultCommand::Heal { id }, Some(&mut ()))?;
        }
        // Latencies are complete only when the clients have sent all overdue requests. Limits on outage and
        // recovery do not need those.
        let needs_all = |measure: Measure| measure.max_p99.is_some() || measure.limits().next().is_none();
        let must_catch_up = self.plan.measure.is_some_and(needs_all);
        self.run_until_recovered(self.world.now() + self.baseline.recovery_timeout, must_catch_up)?;
        if self.is_recovering(Duration::ZERO) { self.check_after_last_fault() } else { Ok(()) }
    }

    fn run_until_recovered(&mut self, end: Time, must_catch_up: bool) -> Step {
        self.run_clients(end.since(self.world.now()), &mut until(|run| !run.is_recovering(Duration::ZERO)))?;
        let reconnect =
            if self.plan.kinds().iter().any(|kind| kind.is_link()) { RECONNECT } else { Duration::ZERO };
        self.await_calm(self.calm_from() + reconnect, end, must_catch_up)
    }

    fn await_calm(&mut self, since: Time, end: Time, must_catch_up: bool) -> Step {
        let is_calm = &mut until(|run| {
            run.now() >= since + CALM
                && !run.is_recovering(CALM)
                && run.meter.as_ref().is_some_and(|meter| meter.is_serving(run.now()))
                && (!must_catch_up || run.backlog() < TICK)
        });
        self.run_clients(end.since(self.world.now()), is_calm)
    }

    /// For how long the next request has been due.
    fn backlog(&self) -> Duration {
        self.workload.due().map_or(Duration::ZERO, |due| self.world.now().since(due))
    }

    /// Heals all faults, runs the scenarios, and checks that the system is healthy. Returns a summary of the
    /// evidence.
    fn end(&mut self) -> Step<String> {
        assert!(self.faults.is_stopped(), "the final checks begin while the nemesis runs");
        assert!(self.pool.is_idle(), "the final checks begin while an operation is open");
        self.enter(Phase::Healing);
        self.heal_all()?;
        self.check_interruption()?;
        if self.check_nodes().is_ok() && !self.reporter.observer.has_violation() {
            self.end_load().map(drop)?;
        }
        self.run_scenarios(Stage::BeforeFinalReads)?;
        self.await_backlog()?;
        if !self.has_given_up() {
            self.await_silent_connections()?;
        }
        self.wait(self.plan.system.settle)?;
        self.reporter.record.totals.settle = Time::ZERO + self.plan.system.settle;
        self.enter(Phase::FinalReads);
        self.close()?;
        let first = self.history.next_index();
        let reads = health::final_reads(self, &[]);
        if reads.is_ok() {
            self.reporter.record.final_reads = first..self.history.next_index();
        }
        // A run that has dropped trials is not complete. If its failure is known, a fresh cluster then runs
        // those trials, so that the known failure hides no other.
        self.reporter.record.is_complete =
            reads.is_ok() && self.check_nodes().is_ok() && !self.recovery.has_dropped_trials;
        if self.recovery.status == Status::Failed && matches!(reads, Err(Halt::Failed(_))) {
            // The recovery check has already reported this failure.
            return Err(Halt::Reported);
        }
        // Checkers expect that nothing changes after the final reads, so new writes are not in the history.
        let has_writes = !self.is_exhausted && self.reporter.record.ended != Ended::Complete;
        let writes = has_writes.then(|| Load { is_unrecorded: true, ..Load::default() });
        let summary =
            health::check(self, reads, writes.as_ref(), |run| run.run_scenarios(Stage::AfterFinalReads))?;
        self.end_tests()?;
        self.run_scenarios(Stage::Last)?;
        Ok(summary)
    }

    /// Runs the [closing phase](rashomon_workloads::Workload::close) of the workload, if it has one.
    fn close(&mut self) -> Step {
        let timeout = self.baseline.recovery_timeout;
        if !self.workload.inner_mut().close(timeout) {
            return Ok(());
        }
        self.is_exhausted = true;
        self.wait(self.calm_from().since(self.world.now()))?;
        self.workload.set_mean(Duration::ZERO);
        let start = self.world.now();
        let end = self.run_clients(timeout * 20, &mut ());
        let length = self.world.now().since(start);
        let late = |deadline| self.reporter.late(self.world, deadline, length);
        self.reporter.record.closing = Some([Deadline::Timeout(timeout), Deadline::Operation].map(late));
        match end {
            Err(Halt::Ended(Ended::Complete)) => return Ok(()),
            Ok(()) => {
                self.incident(Incident::ClosingTimedOut);
            }
            Err(Halt::Ended(Ended::Violation | Ended::Crashed)) => {}
            Err(halt) => return Err(halt),
        }
        self.drain(&mut ())?;
        Err(Halt::Reported)
    }

    /// Runs the scenarios of the plan that belong to this stage. None runs after a check has failed, or the
    /// run has ended early.
    fn run_scenarios(&mut self, now: Stage) -> Step {
        for scenario in self.plan.scenarios.iter().copied().filter(|scenario| stage(*scenario) == now) {
            let name = scenario.name();
            let record = &self.reporter.record;
            let has_passed = !record.has_failed
                && record.checks.iter().all(|check| matches!(check.result, CheckResult::Completed(_)));
            let may_be_known = self.reporter.may_be_known(None)
                && record.crashed.is_empty()
                && !self.reporter.observer.has_violation();
            if record.ended == Ended::TimeLimit && (has_passed || may_be_known) {
                self.enter(Phase::Scenario(name));
                self.run_scenario(scenario)?;
            }
            if self.reporter.record.ended == Ended::Complete {
                self.incident(Incident::ScenarioCutShort { name: name.to_owned() });
            }
        }
        Ok(())
    }

    fn run_scenario(&mut self, scenario: Scenario) -> Step {
        let coverage = self.reporter.record.coverage.clone();
        let violations = self.reporter.record.violations.len();
        if stage(scenario) == Stage::Last {
            self.invariants = Invariants::default();
        }
        let has_recovery_invariants = !self.invariants.about_recovery().is_empty();
        let context = Context { last_requests: self.last_requests.clone(), has_recovery_invariants };
        let result = scenarios::run(self, scenario, &context);
        // An invariant violated during the scenario is reported with the other invariants.
        let summary = if self.reporter.record.violations.len() > violations {
            Err(Halt::Reported)
        } else {
            Ok(scenario.summary().to_owned())
        };
        self.reporter.conclude(self.world, scenario.name(), result.and(summary))?;
        self.drain(&mut ())?;
        let healed = self.heal_all();
        // The coverage table counts only the faults of the plan.
        if !matches!(scenario, Scenario::RepeatedFaults) {
            self.reporter.record.coverage = coverage;
        }
        healed
    }
}
