//! The time before the first fault: the crashes of the first start, the warm-up, and the baseline.

use std::time::Duration;

use rashomon_core::{NodeId, Time, WorldError};
use rashomon_nemesis::FaultCommand;
use rashomon_plan::Nemesis;
use rashomon_results::NoteKind;
use rashomon_verdict::Failure;
use rashomon_verdict::thresholds::{MAX_BASELINE_TIME, SAMPLING_TIME};

use super::Interpreter;
use crate::interpreter::capabilities::start_health_checks;
use crate::interpreter::faults::first_start::FirstStarts;
use crate::interpreter::{Halt, InterpreterError, Step, health, recovery, rehearsal, until};
use crate::progress::Phase;

/// Polling interval while nodes start.
const POLL: Duration = Duration::from_millis(10);

impl Interpreter<'_> {
    pub(super) fn warm_up(&mut self) -> Step {
        self.reporter.enter(Phase::WarmingUp);
        if self.policy.is_by_hand {
            health::await_first_read(self)?;
            rehearsal::check_empty(self)?;
            self.observation.trust_one_write();
            self.baseline.writes.is_tried = true;
        } else if self.policy.warms_up {
            self.start_service()?;
        }
        if !self.policy.warms_up {
            return Ok(());
        }
        if self.plan.system.recovery.is_adaptive {
            self.baseline.adapt_timeout(self.history.first_success().unwrap_or(self.world.now()));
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
            return self.rehearse();
        }
        let first_crash = self.world.now();
        let result = self.start_service_with_crashes();
        self.pacing.observe_first_starts(self.world.now().since(first_crash));
        result
    }

    fn start_service_with_crashes(&mut self) -> Step {
        let has_crashed = self.crash_first_starts()?;
        let begun = self.world.now();
        let reason = match self.set_up_and_write() {
            Err(Halt::Error(InterpreterError::NoService(reason))) if has_crashed => reason,
            other => return other,
        };
        let waited = self.elapsed(begun);
        // The system file may be wrong. The crash is the cause only if the cluster serves without it.
        self.baseline.forget_warm_up();
        self.repeat_first_start()?;
        self.set_up_and_write()?;
        let text = format!("the system does not serve after a crash in its first start\n{reason}");
        Err(Failure::liveness("slow-recovery", waited, &text).into())
    }

    fn set_up_and_write(&mut self) -> Step {
        let result = self.world.supervision()?.set_up(self.pacing.interrupted);
        self.check_interruption()?;
        result.map_err(|error| match error {
            WorldError::Node { .. } => InterpreterError::NoService(error.to_string()),
            other => other.into(),
        })?;
        self.rehearse()
    }

    /// Waits until the cluster serves, and finds out which requests work.
    fn rehearse(&mut self) -> Step {
        self.reporter.enter(Phase::Rehearsing);
        self.baseline.is_file_unproven = self.policy.may_blame_file;
        self.clients.use_planned_rate();
        self.baseline.rehearsed_steps = rehearsal::rehearse_first(self)?;
        self.baseline.is_file_unproven &= self.cannot_be_tested();
        self.reporter.enter(Phase::WarmingUp);
        if self.baseline.rehearsed_steps == 0 { health::await_first_write(self) } else { Ok(()) }
    }

    /// Repeats the first start of the cluster, each time with a crash at another point. Returns whether the
    /// last repetition had a crash.
    fn crash_first_starts(&mut self) -> Step<bool> {
        let nodes = self.faults.nodes.clone();
        let roles = self.faults.roles.clone();
        let may_crash_all = !self.plan.system.declared.spares_first_starts;
        let mut starts = FirstStarts::new(self.plan, &nodes, &roles, may_crash_all);
        let mut has_crashed = false;
        // After a crash, a node may have to do all the work of a first start.
        let start = self.plan.system.declared.start_timeout;
        self.world.supervision()?.set_recovery_timeout(self.baseline.recovery_timeout.max(start));
        self.faults.collect_points(self.plan, self.world)?;
        let at_most = self.pacing.time_for_first_starts();
        while let Some(crash) = starts.next(self.world.now(), at_most, &mut self.faults.scheduler) {
            self.faults.breakpoints.replace(vec![crash.attempt.breakpoint.clone()], self.world)?;
            let source = self.repeat_first_start()?;
            let disruption = source.and_then(|source| starts.resolve(&crash, source, &self.world.running()));
            has_crashed = disruption.is_some();
            let Some(disruption) = disruption else {
                self.faults.breakpoints.replace(Vec::new(), self.world)?;
                self.await_start()?;
                crash.miss(self.world.now(), &mut self.faults, &mut self.reporter);
                continue;
            };
            let id = crash.id.unwrap_or_else(|| self.faults.scheduler.take_id());
            let disruption = self.faults.with_sharing(disruption);
            self.carry_out(&FaultCommand::Inject { id, fault: crash.attempt.fault, disruption })?;
            self.faults.breakpoints.replace(Vec::new(), self.world)?;
            self.carry_out(&FaultCommand::Heal { id })?;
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
        self.faults.forget_groups();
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
            if reached.is_some() || self.world.ready().len() == self.faults.nodes.len() {
                return Ok(reached);
            }
        }
    }

    /// Delays random faults until a system without a warm-up has served a request in real time. Only then is
    /// a later outage evidence against it. A script keeps its times, since it may aim at the start.
    pub(super) fn await_first_service(&mut self) -> Step {
        let is_needed = self.reporter.clock.measures_stalls()
            && !self.policy.warms_up
            && !self.policy.is_by_hand
            && self.plan.has_clients()
            && matches!(self.plan.nemesis, Nemesis::Random(_));
        if !is_needed {
            return Ok(());
        }
        self.clients.use_planned_rate();
        self.run_clients(self.baseline.recovery_timeout, &mut until(|run| run.successes() > 0))
    }

    /// Begins the baseline, and delays the first fault until it has enough samples.
    pub(super) fn gather_baseline(&mut self) -> Step {
        self.recovery.start(self.now());
        if self.recovery.is_in_baseline() {
            self.baseline.open(self.now());
        }
        if !self.recovery.is_enforced() {
            return Ok(());
        }
        // A control run may have no fault left, but must not meet more errors of the start than the original.
        let needs_requests = !self.plan.kinds().is_empty() || self.reporter.is_control_run();
        // A workload with a user's `input` has a fixed amount of work, which the baseline must not use up
        // before the first fault.
        if self.plan.has_clients() && needs_requests && self.plan.input.is_none() {
            self.clients.use_planned_rate();
            self.gather_requests()?;
            self.drain(&mut ())?;
            if self.workload().final_reads().first().is_some_and(|read| self.baseline.doubts_fallbacks(read))
            {
                self.reporter.withdraw_notes(NoteKind::NodesDoNotServe);
                self.baseline.fallbacks = health::learn_fallbacks(self)?;
            }
        }
        self.gather_health_checks()
    }

    /// Runs the clients until the baseline stands. A slow system gets fewer requests in each of its rounds.
    /// A crash ends the wait, since errors may go on for as long as the node is down.
    pub(super) fn gather_requests(&mut self) -> Step {
        let time =
            self.plan.time_limit.min(self.pacing.time_to_prepare()).clamp(SAMPLING_TIME, MAX_BASELINE_TIME);
        let start = self.now();
        let mut is_announced = false;
        loop {
            let restarts = self.baseline.restarts();
            let has_restarted = |run: &Interpreter<'_>| run.baseline.restarts() != restarts;
            let is_over = |run: &Interpreter<'_>| {
                run.baseline.is_complete() || has_restarted(run) || !run.crashed().is_empty()
            };
            self.run_clients(time, &mut until(is_over))?;
            if !self.crashed().is_empty() {
                return Ok(());
            }
            if !has_restarted(self) {
                self.baseline.review(self.now());
            }
            if !self.baseline.is_provisional() {
                return Ok(());
            }
            self.services.restart_baseline();
            if self.elapsed(start) >= SAMPLING_TIME && !std::mem::replace(&mut is_announced, true) {
                self.announce_wait(
                    "the errors of the start to end",
                    self.baseline.warm_up_timeout / 2 + time * 2,
                );
            }
        }
    }

    /// Waits until each health check has passed once more since its node got ready, or fails for good.
    /// A crash ends the wait.
    fn gather_health_checks(&mut self) -> Step {
        let start = self.now();
        let mut is_announced = false;
        for node in start_health_checks(self.world) {
            while !self.baseline.has_health_checks(node, self.elapsed(start))
                && start_health_checks(self.world).contains(&node)
                && self.crashed().is_empty()
            {
                if self.elapsed(start) >= SAMPLING_TIME && !std::mem::replace(&mut is_announced, true) {
                    self.announce_wait(
                        &format!("the health check of {node} to pass"),
                        self.baseline.warm_up_timeout,
                    );
                }
                self.wait(recovery::POLL)?;
            }
        }
        Ok(())
    }
}
