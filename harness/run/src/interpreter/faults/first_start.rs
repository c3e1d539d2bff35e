//! Crashes during the first start of a program.
//!
//! The cluster has started once without a fault. That shows its crash points, and that its system file works.
//! Each crash then begins with empty folders, and all nodes must get ready after it. `setup` runs after the
//! last crash, so it is never interrupted.

use std::time::Duration;

use rashomon_core::{Cause, Cluster, FaultId, NodeId, Rng, Target, Time, WorldError};
use rashomon_results::Ended;

use crate::interpreter::{Failure, Halt, Interpreter, InterpreterError, Step};
use crate::nemesis::{Attempt, FaultCommand, Moment, planned};

/// A search begins no further first start after this time, or after a quarter of the time limit.
/// The time is doubled while most of these points have had no crash.
const SEARCH_TIME: Duration = Duration::from_secs(4);
/// Polling interval while nodes start.
const POLL: Duration = Duration::from_millis(10);

impl Interpreter<'_> {
    /// Injects the crashes of the first start, sets the cluster up, and waits until it serves.
    pub(crate) fn start_service(&mut self) -> Step {
        if !self.plan.crashes_in_first_start() {
            return self.await_first_write();
        }
        let has_crashed = self.crash_first_starts()?;
        let begun = self.world.now();
        let reason = match self.set_up_and_write() {
            Err(Halt::Error(InterpreterError::NoService(reason))) if has_crashed => reason,
            other => return other,
        };
        let waited = self.world.now().since(begun);
        // The system file may be wrong. The crash is the cause only if the cluster serves without it.
        self.repeat_first_start()?;
        self.set_up_and_write()?;
        let text = format!("the system does not serve after a crash in its first start\n{reason}");
        Err(Failure::liveness("slow-recovery", waited, &text).into())
    }

    fn set_up_and_write(&mut self) -> Step {
        let result = self.world.set_up(self.interrupted);
        self.check_interruption()?;
        result.map_err(|error| match error {
            WorldError::Node { .. } => InterpreterError::NoService(error.to_string()),
            other => other.into(),
        })?;
        self.await_first_write()
    }

    /// Returns whether the last first start had a crash.
    fn crash_first_starts(&mut self) -> Step<bool> {
        let rng = &mut self.plan.seed.split("first-start").rng();
        let (nodes, roles) = (&self.nodes.clone(), &self.faults.roles.clone());
        let cluster = Cluster { nodes, roles, running: nodes, leader: None, source: None };
        let program = self.plan.system.kind.program();
        self.world.set_recovery_timeout(self.first_start_timeout());
        self.collect_crash_points()?;
        let mut has_crashed = false;
        for (id, fault, point) in self.plan.nemesis.first_start_crashes() {
            has_crashed =
                self.crash_first_start(id, &planned(fault, &point, &cluster, rng), &cluster, rng)?;
            if !has_crashed {
                let text = format!("vacuous: no node reached {point}{}", self.seen_instead_of(&point));
                self.problem(Cause::Vacuous, &text);
            }
        }
        let is_new =
            self.faults.scheduler.crash_search().is_some_and(|search| search.is_new_to_first_start());
        let end = self.world.now() + (SEARCH_TIME * if is_new { 2 } else { 1 }).min(self.plan.time_limit / 4);
        while self.world.now() < end
            && let Some(search) = self.faults.scheduler.crash_search()
            && let Some(mut attempt) = search.choose(Moment::FirstStart, &cluster, rng)
        {
            if program.is_some_and(crate::registry::Program::has_start_order) {
                // A role may need the roles before it for its first start.
                attempt.fault = attempt.fault.at(Target::Source);
            }
            has_crashed = self.crash_first_start(None, &attempt, &cluster, rng)?;
            if let Some(search) = self.faults.scheduler.crash_search().filter(|_| !has_crashed) {
                search.miss(&attempt, Duration::ZERO);
            }
        }
        Ok(has_crashed)
    }

    /// After a crash, a node may have to do all the work of a first start.
    fn first_start_timeout(&self) -> Duration {
        let start = self.plan.system.kind.program().map(|program| program.start_timeout);
        self.recovery.timeout().max(start.unwrap_or_default())
    }

    /// Returns false if the nodes got ready without reaching a point.
    fn crash_first_start(
        &mut self,
        id: Option<FaultId>,
        attempt: &Attempt,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
    ) -> Step<bool> {
        self.set_breakpoints(vec![attempt.breakpoint.clone()])?;
        let source = self.repeat_first_start()?;
        let (running, fault) = (&self.world.running(), attempt.fault.clone());
        let disruption =
            source.and_then(|_| fault.resolve(&Cluster { running, source, ..cluster.clone() }, rng));
        let Some(disruption) = disruption else {
            self.set_breakpoints(Vec::new())?;
            return self.await_start().map(|_| false);
        };
        let id = id.unwrap_or_else(|| self.faults.scheduler.take_id());
        self.carry_out(FaultCommand::Inject { id, fault, disruption })?;
        self.set_breakpoints(Vec::new())?;
        self.carry_out(FaultCommand::Heal { id })?;
        // The warm-up has its own timeout, and observes the cluster as if no fault had come before.
        self.faults.forget_disturbance();
        self.await_start().map(|_| true)
    }

    /// Starts the cluster from empty folders. A failure before any crash says nothing about the program,
    /// which may keep state in other places.
    fn repeat_first_start(&mut self) -> Step<Option<NodeId>> {
        self.wait(Time::ZERO)?;
        self.check_nodes()?;
        self.first_start = self.world.now();
        self.world.repeat_first_start().map_err(|error| match error {
            WorldError::Node { .. } => InterpreterError::NoService(format!(
                "the program started once, but not again from an empty data folder. If it keeps state outside \
                 of {{dir}}, move that state, or use `--disk ext4`, which has no crash points: {error}"
            )),
            other => other.into(),
        })?;
        self.await_start()
    }

    /// Waits until all nodes are ready, or returns the node that has reached a breakpoint. The world ends a
    /// node that is late.
    fn await_start(&mut self) -> Step<Option<NodeId>> {
        loop {
            self.check_interruption()?;
            self.wait(self.world.now() + POLL)?;
            self.check_nodes()?;
            let reached = self.faults.breakpoints.reached.as_ref().map(|(node, _)| *node);
            if reached.is_some() || self.world.ready().len() == self.nodes.len() {
                return Ok(reached);
            }
        }
    }

    fn check_nodes(&self) -> Step {
        if self.crashed.is_empty() { Ok(()) } else { Err(Halt::Ended(Ended::Crashed)) }
    }
}
