//! All that health checks, scenarios and the shell can do with a run: invoke, inject, heal, wait, report what
//! they find, and read its state.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::{Judgement, Timeline};
use rashomon_core::rpc::Body;
use rashomon_core::{
    ActiveClock, AnyProbe, Call, Cluster, Deadline, Disruption, Event, Fallback, Fault, FaultId, Inspection,
    NodeId, Op, Outcome, Reason, ReasonKind, Roles, SmallMap, SmallSet, Stalls, Time, Violation, World,
    WorldError,
};
use rashomon_nemesis::{Attempt, FaultCommand, FaultScheduler, planned};
use rashomon_plan::Plan;
use rashomon_results::Ended;
use rashomon_verdict::recovery::RecoveryFacts;
use rashomon_verdict::thresholds::LONG_RECOVERY;
use rashomon_verdict::{Failure, Incident, InjectedFault, OtherCause};
use rashomon_workloads::{Rehearsal, Workload};

use super::Interpreter;
use crate::interpreter::baseline::Baseline;
use crate::interpreter::capabilities::scale_timeouts;
use crate::interpreter::clients::Request;
use crate::interpreter::health::RECOVERY;
use crate::interpreter::health::selectors::check_usable;
use crate::interpreter::policy::Policy;
use crate::interpreter::record::reporter::{Reporter, RunSoFar};
use crate::interpreter::recovery::Status;
use crate::interpreter::{Completed, Fallible, Halt, Load, Report, Step, TICK};

/// Observes completions and probes while clients run, and may end the wait early. `()` is a watcher that does
/// nothing.
pub(crate) trait Watcher {
    fn completed(&mut self, _completed: &Completed) {}

    fn probe(&mut self, _node: NodeId, _probe: &AnyProbe) {}

    /// Whether the clients can stop. This is asked after invocations and events.
    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        false
    }
}

impl Watcher for () {}

/// A watcher that only waits for a condition.
pub(crate) fn until(is_done: impl Fn(&Interpreter<'_>) -> bool) -> impl Watcher {
    struct Until<F>(F);
    impl<F: Fn(&Interpreter<'_>) -> bool> Watcher for Until<F> {
        fn is_done(&self, run: &Interpreter<'_>) -> bool {
            self.0(run)
        }
    }
    Until(is_done)
}

/// Waits for the open operation of a thread.
struct EndOf {
    thread: usize,
    completed: Option<Completed>,
}

impl Watcher for EndOf {
    fn completed(&mut self, completed: &Completed) {
        if completed.open.thread == self.thread {
            self.completed = Some(completed.clone());
        }
    }

    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        self.completed.is_some()
    }
}

/// What the workload's clients do while a procedure waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meanwhile {
    ClientsWait,
    ClientsRun,
}

impl<'a> Interpreter<'a> {
    // Invoke.

    /// Adds a client that the workload does not use, and returns its thread.
    pub(crate) fn new_client(&mut self, home: NodeId) -> usize {
        self.clients.pool.add_thread(home)
    }

    /// Frees what the world keeps for a client of [`Self::new_client`] that has finished.
    pub(crate) fn end_client(&mut self, thread: usize) {
        self.world.end_process(self.clients.pool.process(thread));
    }

    /// Lets the workload accept, complete or refuse an operation that it did not generate.
    pub(crate) fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        self.clients.workload_mut().adopt(thread, invocation)
    }

    /// Begins an operation on an idle client.
    pub(crate) fn invoke(&mut self, thread: usize, invocation: Invocation, fallback: Fallback) -> Step {
        Ok(self.call(Request::new(thread, invocation, fallback))?)
    }

    /// Sends an operation from an idle client, and waits for its end. `None` if it has ended unobserved,
    /// which only the user's tests can cause.
    pub(crate) fn ask(
        &mut self,
        thread: usize,
        invocation: Invocation,
        fallback: Fallback,
        meanwhile: Meanwhile,
    ) -> Step<Option<Completed>> {
        let request = Request::new(thread, invocation, fallback);
        if meanwhile == Meanwhile::ClientsWait {
            return self.call_and_wait(request).map(Some);
        }
        self.call(request)?;
        let mut end = EndOf { thread, completed: None };
        while self.clients.pool.is_busy(thread) {
            self.run_steps(TICK, &mut end)?;
        }
        Ok(end.completed)
    }

    /// The next step of a rehearsal, if the workload has one.
    pub(crate) fn next_rehearsed(&mut self, rehearsal: &Rehearsal) -> Option<rashomon_workloads::Step> {
        self.clients.next_rehearsed(rehearsal)
    }

    /// Makes one call that is not an operation of the workload.
    pub(crate) fn request(&mut self, nodes: Vec<NodeId>, body: Body) -> Fallible<Outcome> {
        let own = self.clients.pool.new_process();
        let kind = body.get("type").and_then(|kind| kind.as_str()).unwrap_or_default().to_owned();
        self.world.call(Call::new(own, nodes, body));
        loop {
            match self.world.poll(self.world.now() + TICK) {
                Some(Event::Completion { process, outcome }) if process == own => {
                    self.world.end_process(own);
                    if !self.policy.is_by_hand {
                        check_usable(&kind, &outcome)?;
                    }
                    return Ok(outcome);
                }
                Some(event) => drop(self.handle_event(event, &mut ())?),
                None => self.tick()?,
            }
        }
    }

    /// Runs `steps` with clients that differ from the plan's. Calls of this method cannot be nested.
    pub(crate) fn with_load<T>(&mut self, load: Load, steps: impl FnOnce(&mut Self) -> Step<T>) -> Step<T> {
        let timeouts = load.timeouts;
        if let Some(factor) = timeouts {
            scale_timeouts(self.world, factor);
        }
        self.clients.begin_load(load);
        let result = steps(self);
        self.clients.end_load();
        if timeouts.is_some() {
            scale_timeouts(self.world, 1);
        }
        result
    }

    // Inject and heal.

    /// Prepares a fault that waits for a point.
    pub(crate) fn attempt(&mut self, fault: Fault, point: &rashomon_core::Point) -> Attempt {
        planned(fault, point, &self.faults.cluster(&self.faults.group_leaders()), &mut self.clients.rng)
    }

    /// Replaces all breakpoints with that of `attempt`. Returns true if a node has reached the breakpoint.
    /// That node stays blocked until this method is called without an attempt.
    pub(crate) fn watch(&mut self, attempt: Option<&Attempt>) -> Step<bool> {
        let is_reached = attempt.is_some() && self.faults.breakpoints.reached.is_some();
        if !is_reached {
            let breakpoints = attempt.iter().map(|attempt| attempt.breakpoint.clone()).collect();
            self.faults.breakpoints.replace(breakpoints, self.world)?;
        }
        Ok(is_reached)
    }

    /// Describes an active fault with its nodes, links or point, as in `kill n2`.
    pub(crate) fn describe_fault(&self, id: FaultId) -> String {
        let fault = &self.faults.active[&id];
        format!("{} {}", fault.kind(), self.faults.describe(id, fault))
    }

    /// Chooses the nodes or links that a fault affects. `None` if it has no possible target.
    pub(crate) fn resolve(&mut self, fault: &Fault) -> Option<Disruption> {
        let nodes = &self.faults.nodes;
        let roles = &self.faults.roles;
        let running = &self.world.running();
        let leader = self.faults.leader(nodes).filter(|leader| running.contains(leader));
        let source = self.faults.breakpoints.reached.as_ref().map(|(node, _)| *node);
        let group_leaders = &self.faults.group_leaders();
        let cluster = Cluster { nodes, roles, running, leader, group_leaders, source };
        let disruption = self.faults.with_paused(fault, fault.resolve(&cluster, &mut self.clients.rng))?;
        self.faults.narrow(self.faults.with_sharing(disruption))
    }

    /// Starts a fault, which stays active until it is healed. A shell numbers its faults from 1.
    pub(crate) fn inject(&mut self, fault: Fault, disruption: Disruption) -> Step<FaultId> {
        let id = self.faults.unused_id().max(FaultId(self.policy.is_by_hand.into()));
        self.carry_out(&FaultCommand::Inject { id, fault, disruption })?;
        Ok(id)
    }

    /// Runs `steps` while `nemesis`, or else the plan's nemesis, injects random faults. If that nemesis has
    /// no random faults, skips the steps and returns false.
    pub(crate) fn with_nemesis(
        &mut self,
        nemesis: Option<FaultScheduler>,
        steps: impl FnOnce(&mut Self) -> Step,
    ) -> Step<bool> {
        let now = self.world.now();
        let of_plan = nemesis.map(|nemesis| {
            let mut nemesis = nemesis.with_clock(self.reporter.clock.clone());
            nemesis.start(now);
            std::mem::replace(&mut self.faults.scheduler, nemesis)
        });
        let result = if self.faults.resume(now) { steps(self).map(|()| true) } else { Ok(false) };
        self.faults.stop();
        if let Some(of_plan) = of_plan {
            self.faults.scheduler = of_plan;
        }
        result
    }

    /// Ends a fault. While the nemesis runs, a gradual fault, such as a rolling restart, may finish first.
    pub(crate) fn heal(&mut self, id: FaultId) -> Step {
        if self.faults.is_stopped() || self.faults.admit(FaultCommand::Heal { id }, self.world).is_some() {
            self.carry_out(&FaultCommand::Heal { id })?;
        }
        Ok(())
    }

    /// Heals every fault and verifies the healing.
    pub(crate) fn heal_all(&mut self) -> Step {
        let mut is_ending = false;
        for id in self.faults.active() {
            is_ending |= !self.world.prepare_heal(id);
            self.carry_out(&FaultCommand::Heal { id })?;
        }
        assert!(self.faults.active.is_empty(), "a fault is still active after all were healed");
        if self.policy.awaits_kubelet {
            // Kubernetes restarts the containers by itself, which can take minutes.
            self.check_interruption()?;
            self.reporter.report_wait(self.world, Duration::ZERO);
        }
        if !self.policy.has_lasting_cluster {
            // Nodes that are about to be stopped need not start again.
            self.check_budget()?;
        }
        while let Err(error) = self.world.verify_healed() {
            // If a node is down, a pending event says why. Handling a tolerated exit restarts the node, so
            // verify again then.
            let mut has_exit = false;
            while let Some(event) = self.world.poll(Time::ZERO) {
                has_exit |= matches!(event, Event::Exit { .. });
                self.handle_event(event, &mut ())?;
            }
            if has_exit && self.crashed().is_empty() {
                continue;
            }
            if let WorldError::Node { .. } = error {
                return Err(Failure::liveness("not-ready", RECOVERY, &error.to_string()).into());
            }
            if self.crashed().is_empty() {
                self.incident(Incident::NotHealed { error: error.to_string() });
            }
            return Err(Halt::Reported);
        }
        if is_ending {
            self.faults.disturb(self.world.now());
        }
        self.await_membership("restored", Meanwhile::ClientsWait)?;
        if let Some(arrived) = self.faults.expect_late_changes() {
            self.wait(arrived.since(self.world.now()) + TICK)?;
            self.await_membership("restored", Meanwhile::ClientsWait)?;
        }
        Ok(())
    }

    // Wait. `run_clients` is the main loop. Durations are active time, except in `scheduled`.

    /// The deadline after `length` of active time from `start`.
    pub(crate) fn deadline(&self, start: Time, length: Duration) -> Deadline {
        self.reporter.clock.deadline(start, length)
    }

    /// The deadline for a time that the user has set. It is on the wall clock, unless the plan `stretches`
    /// it.
    pub(crate) fn scheduled(&self, start: Time, length: Duration, stretches: bool) -> Deadline {
        if stretches { self.deadline(start, length) } else { ActiveClock::default().deadline(start, length) }
    }

    /// The active time since `start`.
    pub(crate) fn elapsed(&self, start: Time) -> Duration {
        self.reporter.clock.active(start..self.now())
    }

    pub(crate) fn stalls(&self) -> Stalls {
        self.reporter.clock.stalls()
    }

    /// Handles events for `duration`, without starting operations or faults.
    pub(crate) fn wait(&mut self, duration: Duration) -> Step {
        let end = self.deadline(self.now(), duration);
        while !end.has_passed(self.now()) {
            self.check_interruption()?;
            self.handle_events(end.time().min(self.now() + TICK), &mut ())?;
        }
        Ok(())
    }

    /// Handles the next event before `until`, if there is one. Returns the operation that the event
    /// completed.
    pub(crate) fn next_completion(&mut self, until: Time) -> Step<Option<Completed>> {
        self.nemesis(self.world.now(), None)?;
        self.check_interruption()?;
        self.tick()?;
        let Some(event) = self.world.poll(until.min(self.world.now() + TICK)) else { return Ok(None) };
        Ok(self.handle_event(event, &mut ())?)
    }

    /// Waits up to one client timeout for the open operations. Those still open then end their process.
    pub(crate) fn drain(&mut self, watcher: &mut dyn Watcher) -> Fallible {
        let (begun, limit) = (self.now(), self.world.call_limit() + TICK);
        while !self.clients.pool.is_idle() {
            let end = self.deadline(begun.max(self.world.last_client_start()), limit);
            if end.has_passed(self.now()) {
                break;
            }
            if self.has_stalled_too_long() {
                self.reporter.end(Ended::Stalled);
                break;
            }
            // Membership changes continue as before the time limit, so that the schedule reproduces the run.
            self.change_membership(end.time(), watcher)?;
        }
        for process in self.clients.pool.open_processes() {
            let text = "still open at the end of the run".to_owned();
            let outcome = Outcome::Info(Reason { kind: ReasonKind::TimedOut, text });
            watcher.completed(&self.complete(process, outcome)?);
        }
        Ok(())
    }

    /// Changes the membership until it matches the target of the active faults. Without faults, every node is
    /// a member. Each change has its own deadline, since a large cluster needs many.
    pub(crate) fn await_membership(&mut self, goal: &str, meanwhile: Meanwhile) -> Step {
        let has_commands = self.policy.has_membership_commands;
        let timeout =
            if has_commands { self.baseline.recovery_timeout } else { self.plan.system.deadline(RECOVERY) };
        let mut end = self.deadline(self.calm_from(), timeout);
        let mut confirmed = self.faults.membership.confirmed();
        while !self.faults.membership.is_settled() {
            self.check_interruption()?;
            let now = self.world.now();
            if confirmed < self.faults.membership.confirmed() {
                confirmed = self.faults.membership.confirmed();
                end = self.deadline(self.calm_from(), timeout);
            }
            if end.has_passed(now) {
                let text = format!("the membership was not {goal}: no change succeeded within {timeout:?}");
                let error = self.faults.membership.error.as_deref().unwrap_or("a command still runs");
                let other_cause = has_commands.then(|| OtherCause::Command(error.to_owned()));
                return Err(
                    Failure { other_cause, ..Failure::liveness("stuck-membership", timeout, &text) }.into()
                );
            }
            match meanwhile {
                Meanwhile::ClientsWait => self.change_membership(end.time().min(now + TICK), &mut ())?,
                Meanwhile::ClientsRun => {
                    self.faults.membership.act(self.world);
                    self.run_clients(TICK / 2, &mut ())?;
                }
            }
        }
        Ok(())
    }

    /// Waits until each recovery invariant has held at some moment, and returns those that have not by `end`.
    /// Nothing is checked after a crash, since the other nodes may depend on the crashed node.
    pub(crate) fn await_invariants(&mut self, end: &Deadline) -> Step<Vec<Violation>> {
        let mut broken = self.observation.invariants.about_recovery();
        while self.crashed().is_empty() {
            self.check_interruption()?;
            if broken.is_empty() {
                break;
            }
            let status = self.world.inspection()?.status();
            let violations = self.observation.invariants.check_recovery(&mut broken, &status);
            let now = self.world.now();
            if broken.is_empty() || end.has_passed(now) {
                return Ok(violations);
            }
            self.handle_events(end.time().min(now + TICK), &mut ())?;
        }
        Ok(Vec::new())
    }

    // Report and read.

    /// Records a finding or a note, and lets the caller continue. To end its steps, a caller returns a
    /// [`Failure`] instead.
    pub(crate) fn report(&mut self, report: Report) {
        self.reporter.add(self.world.now(), report);
    }

    /// Says what the run is about to wait for, if that can take long in real time.
    pub(crate) fn announce_wait(&mut self, what: &str, at_most: Duration) {
        if at_most >= LONG_RECOVERY && self.reporter.clock.measures_stalls() {
            self.report(Report::Waiting(format!("{what}, for at most {} s", at_most.as_secs())));
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident) {
        self.reporter.incident(self.world.now(), incident);
    }

    /// Records an incident that only the verdict shows.
    pub(crate) fn silent_incident(&mut self, incident: Incident) {
        self.reporter.silent_incident(self.world.now(), incident);
    }

    pub(super) fn fail(&mut self, check: &str, failure: Failure) {
        let (reporter, run) = self.reporter_and_run();
        reporter.report(&run, check, failure);
    }

    /// Reports the result of a check. `Ok` holds its summary.
    pub(super) fn conclude(&mut self, check: &str, result: Step<String>) -> Fallible {
        let (reporter, run) = self.reporter_and_run();
        reporter.conclude(&run, check, result)
    }

    /// Whether a `[[known]]` entry may accept this anomaly after the faults so far. `None` stands for any.
    pub(super) fn may_be_known(&self, anomaly: Option<&str>) -> bool {
        self.reporter.may_be_known(self.faults.injected(), anomaly)
    }

    pub(super) fn reporter_and_run(&mut self) -> (&mut Reporter<'a>, RunSoFar<'_>) {
        let run = self.so_far(self.world, self.faults.injected());
        (&mut self.reporter, run)
    }

    /// The result borrows only `world` and `faults`, so that the reporter can change meanwhile.
    pub(super) fn so_far<'r>(&self, world: &'r dyn World, faults: &'r [InjectedFault]) -> RunSoFar<'r> {
        RunSoFar {
            world,
            faults,
            stalls: self.stalls(),
            start: self.main_phase.start(),
            has_operations: self.history.invocations() > 0,
            first_ok: self.history.first_success(),
            has_baseline: self.baseline.has_ended_with_requests(),
        }
    }

    /// Adds the samples of a check to the files of the run, for its report.
    pub(crate) fn store_timeline(&mut self, timeline: Timeline, judgement: Judgement) -> Fallible {
        Ok(self.history.sink().recovery(&RecoveryFacts { judgement, timeline, circumstances: None })?)
    }

    /// Fails if a node has crashed, and stays down.
    pub(crate) fn check_nodes(&self) -> Step {
        if self.crashed().is_empty() { Ok(()) } else { Err(Halt::Ended(Ended::Crashed)) }
    }

    /// Whether the last recovery has failed, and more waiting would not change the verdict. After a failure
    /// that may be known, the system gets more time, so that the remaining checks take place.
    pub(crate) fn has_given_up(&self) -> bool {
        let may_be_known = self.may_be_known(None) && !self.reporter.observer.has_violation();
        matches!(self.recovery.status(), Status::Failed { .. })
            && (!may_be_known || self.faults.has_dropped_trials)
    }

    /// Whether the run has shown a firm violation that no `[[known]]` entry can accept.
    pub(crate) fn has_violation(&self) -> bool {
        self.reporter.observer.has_violation()
    }

    /// Whether a violation or a node that stays down has decided the run, so that no warm-up is needed any
    /// more.
    pub(crate) fn cannot_be_tested(&self) -> bool {
        self.has_violation() || !self.crashed().is_empty()
    }

    /// The first operation of each anomaly in the history so far that a later read may undo.
    pub(crate) fn provisional_anomalies(&self) -> Vec<Op> {
        self.reporter.observer.provisional_anomalies()
    }

    /// Whether data has stayed missing for the whole wait, and no fault has begun since.
    pub(crate) fn has_waited_for_data(&self) -> bool {
        self.recovery.has_waited_for_data()
    }

    /// Records that data has stayed missing for the whole wait.
    pub(crate) fn give_up_missing_data(&mut self) {
        self.recovery.abandon_backlog(&mut self.clients);
    }

    pub(crate) fn is_over_budget(&self) -> bool {
        self.pacing.is_over_budget(self.now())
    }

    /// Access to the state inside the nodes, for the checks that only a simulation makes.
    pub(crate) fn inspection(&mut self) -> Option<&mut dyn Inspection> {
        self.world.inspection().ok()
    }

    pub(crate) fn policy(&self) -> Policy<'a> {
        self.policy
    }

    pub(crate) fn now(&self) -> Time {
        self.world.now()
    }

    pub(crate) fn plan(&self) -> &'a Plan {
        self.plan
    }

    pub(crate) fn nodes(&self) -> &[NodeId] {
        &self.faults.nodes
    }

    pub(crate) fn roles(&self) -> &Roles {
        &self.faults.roles
    }

    pub(crate) fn world(&self) -> &dyn World {
        self.world
    }

    pub(crate) fn workload_mut(&mut self) -> &mut dyn Workload {
        self.clients.workload_mut()
    }

    pub(crate) fn workload(&self) -> &dyn Workload {
        self.clients.workload()
    }

    /// Stops sending one of the requests of the workload `recovery`.
    pub(crate) fn leave_out(&mut self, f: &str) {
        self.clients.workload_mut().leave_out(f);
    }

    /// The nodes that have crashed. They stay down.
    pub(crate) fn crashed(&self) -> &SmallSet<NodeId> {
        self.reporter.crashed()
    }

    /// Whether any check has a result, or anything else has failed.
    pub(crate) fn has_result(&self) -> bool {
        self.reporter.has_result()
    }

    pub(crate) fn has_broken_invariant(&self) -> bool {
        self.reporter.violations() > 0
    }

    /// The number of operations in the history.
    pub(crate) fn invocations(&self) -> u64 {
        self.history.invocations()
    }

    /// The number of operations in the history that have succeeded.
    pub(crate) fn successes(&self) -> u64 {
        self.history.successes()
    }

    pub(crate) fn baseline(&self) -> &Baseline {
        &self.baseline
    }

    /// Whether no operation is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.clients.pool.is_idle()
    }

    /// The threads of the workload that have no open operation.
    pub(crate) fn idle_clients(&self) -> &[usize] {
        self.clients.pool.free()
    }

    pub(crate) fn active_faults(&self) -> &SmallMap<FaultId, Disruption> {
        &self.faults.active
    }

    /// The leader of the latest term among `nodes`.
    pub(crate) fn leader(&self, nodes: &[NodeId]) -> Option<NodeId> {
        self.faults.leader(nodes)
    }

    /// The number of leader changes so far. `None` for a system without leaders.
    pub(crate) fn leader_changes(&self) -> Option<u64> {
        self.faults.leader_changes()
    }

    /// When the last fault of a program was healed, if no check has passed since. All checks at the end of
    /// the run then share one deadline, which counts from that time.
    pub(crate) fn unchecked_healing(&self) -> Option<Time> {
        self.faults
            .calm_since()
            .filter(|_| self.policy.has_one_deadline && self.recovery.has_unchecked_fault())
    }

    /// Records that a program has refused requests `since` our own load may have overwhelmed it.
    pub(crate) fn observe_overload(&mut self, since: Time) {
        self.reporter.refuses_since.get_or_insert(since);
    }

    pub(crate) fn is_control_run(&self) -> bool {
        self.reporter.is_control_run()
    }

    /// When an operation in the history has last succeeded.
    pub(crate) fn last_success(&self) -> Option<Time> {
        self.history.last_success()
    }

    /// When the last message delayed by a healed fault arrives, or now if later. Recovery deadlines start
    /// then.
    pub(crate) fn calm_from(&self) -> Time {
        self.world.now().max(self.faults.last_arrival)
    }
}
