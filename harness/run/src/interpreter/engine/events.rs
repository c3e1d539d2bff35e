//! Handles the events of the world, and carries out the nemesis's commands.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Class, Cluster, Event as WorldEvent, JobsDone, NodeId, Op, ProbeKind, ProcessExit, TestCommand,
    Time,
};
use rashomon_nemesis::{FaultCommand, Observation, TrialState};
use rashomon_plan::Nemesis;
use rashomon_results::Ended;
use rashomon_verdict::{Deadline, Failure, Incident, RECOVERY_CHECK, Symptom};

use super::Interpreter;
use super::absence::Source;
use crate::interpreter::{Completed, Fallible, Halt, Step, TICK, Watcher};
use crate::progress::Event;

/// An exit within this time after a restarted process became ready counts as a failed restart, unless it has
/// served a request. A process may look ready while it still reads its files.
const STARTING: Duration = Duration::from_secs(5);

impl Interpreter<'_> {
    pub(super) fn check_interruption(&self) -> Step {
        if self.interrupted.load(Ordering::Relaxed) { Err(Halt::Ended(Ended::Interrupted)) } else { Ok(()) }
    }

    /// Waits for an event, and handles it and all others that are available.
    pub(super) fn handle_events(&mut self, until: Time, watcher: &mut dyn Watcher) -> Fallible {
        let mut next = self.world.poll(until);
        while let Some(event) = next {
            self.handle_event(event, watcher)?;
            // Available events are handled at once, unless a fault is due.
            let now = self.world.now();
            if self.faults.next_due().is_some_and(|due| due <= now) {
                break;
            }
            next = self.world.poll(Time::ZERO);
        }
        self.tick()
    }

    /// Requests the membership change that is due, and waits for an event or for the next change.
    pub(super) fn change_membership(&mut self, until: Time, watcher: &mut dyn Watcher) -> Fallible {
        self.faults.membership.act(self.world);
        // Faults that the nemesis still planned no longer matter here.
        self.handle_events(self.faults.membership.next_due().map_or(until, |due| until.min(due)), watcher)
    }

    pub(super) fn tick(&mut self) -> Fallible {
        while let Some(command) = self.recorded_faults.as_ref().and_then(|faults| faults.try_recv().ok()) {
            self.carry_out(command)?;
        }
        self.sample_nodes();
        let now = self.world.now();
        if self.history.flush_if_due(now)? {
            let leader = self.observation.observe_traffic(now, &self.faults, self.world);
            self.set_leader(leader);
            self.observe_return(now);
            if self.has_unnoticed_absence() && self.meter.is_none() {
                self.start_health_checks();
            }
            if let Some(monitor) = &self.reporter.monitor {
                let process_ids = self.world.supervision().map(|supervision| supervision.process_ids());
                monitor.set_nodes(&process_ids.unwrap_or_default());
            }
            self.reporter.observer.event(&Event::Tick(now));
        }
        Ok(())
    }

    /// Carries out the nemesis's commands. `clients` is the watcher of the workload, if that is running.
    pub(super) fn nemesis(&mut self, now: Time, mut clients: Option<&mut (dyn Watcher + '_)>) -> Fallible {
        let Some(due) = self.faults.next_due().filter(|due| *due <= now) else { return Ok(()) };
        if self.holds_timed_faults() {
            self.faults.scheduler.postpone(now.since(due) + TICK);
            return Ok(());
        }
        if self.faults.scheduler.is(TrialState::Idle) {
            self.faults.collect_points(self.plan, self.world, &mut self.reporter.record)?;
            self.share_coverage();
        }
        if self.faults.scheduler.has_trials() {
            self.inform_nemesis(now);
        }
        // A recording names its nodes, and the seeds of a simulation keep their random faults.
        let includes_paused = match self.plan.nemesis {
            Nemesis::Script(_) => true,
            Nemesis::Random(_) => self.inspection().is_none(),
            Nemesis::Recorded(_) => false,
        };
        let needed_writes = self.faults.scheduler.needs_many_writes();
        for mut command in self.faults.due(now, self.world) {
            if includes_paused
                && let FaultCommand::Inject { fault, disruption, .. } = &mut command
                && let Some(wider) = self.faults.with_paused(fault, Some(disruption.clone()))
            {
                *disruption = wider;
            }
            let has_target = matches!(command, FaultCommand::Inject { .. });
            if let Some(command) = self.faults.admit(command, self.world) {
                if has_target
                    && let FaultCommand::Skip { .. } = command
                    && let Some(trial) = self.reporter.record.trials.last_mut()
                {
                    trial.refused += 1;
                }
                self.faults.release_disks_for(&command, self.world)?;
                self.carry_out_beside(command, clients.as_deref_mut())?;
            }
        }
        if needed_writes {
            self.adapt_rate();
        }
        self.record_new_trial(now);
        self.faults.membership.act(self.world);
        self.faults.breakpoints.replace(self.faults.scheduler.breakpoints(), self.world)
    }

    pub(super) fn carry_out(&mut self, command: FaultCommand) -> Fallible {
        self.carry_out_beside(command, None)
    }

    /// Carries out a command [while the clients run](Self::while_clients_run).
    pub(super) fn carry_out_beside(
        &mut self,
        command: FaultCommand,
        clients: Option<&mut (dyn Watcher + '_)>,
    ) -> Fallible {
        if let FaultCommand::Inject { id, .. } = command {
            self.observe_absence(id);
            self.observe_injection(id)?;
        }
        let measured = self.meter.is_some().then(|| command.clone());
        let crashes = self.faults.active_crashes();
        let mut ops = Vec::new();
        let record = &mut self.reporter.record;
        if let Some(change) = self.faults.begin(command, self.world, self.history.sink(), record)? {
            ops.push(self.write(change.op(change.begun))?);
            let result = self.while_clients_run(clients, |world| change.apply(world))?;
            self.faults.finish(&change, result, self.world.now(), self.history.sink(), &mut self.reporter)?;
            ops.push(self.write(change.op(self.world.now()))?);
            for &node in change.disruption.nodes() {
                self.views.set_down(change.begun, node, self.faults.keeps_down(node));
            }
        }
        if self.faults.active_crashes() != crashes {
            self.workload.inner_mut().observe_crash();
        }
        if let (Some(meter), Some(command)) = (&mut self.meter, measured) {
            let nodes = &self.nodes;
            let leader = self.faults.leader(&self.nodes);
            let cluster = Cluster { nodes, roles: &self.faults.roles, running: nodes, leader, source: None };
            meter.fault(&command, &ops, &cluster);
        }
        self.sample_nodes();
        self.faults.breakpoints.since = self.world.now();
        Ok(())
    }

    /// Records an event and assigns its index.
    pub(super) fn write(&mut self, mut op: Op) -> Fallible<Op> {
        self.history.append(&mut op)?;
        self.reporter.record.count(&op);
        self.reporter.observer.event(&Event::Op(&op));
        Ok(op)
    }

    pub(super) fn handle_event(
        &mut self,
        event: WorldEvent,
        watcher: &mut dyn Watcher,
    ) -> Fallible<Option<Completed>> {
        match event {
            WorldEvent::Completion { process, outcome } => {
                let now = self.world.now();
                if let Some(meter) = &mut self.meter {
                    meter.returns.completed(now, process, &outcome);
                }
                // An operation is no longer open if it outlasted the end of the run.
                if !self.faults.completed(now, process, &outcome) && self.pool.is_open(process) {
                    let completed = self.complete(process, outcome)?;
                    watcher.completed(&completed);
                    return Ok(Some(completed));
                }
            }
            WorldEvent::Probe { at, node, probe } if self.plan.system.kind.is_black_box() => {
                self.observe_event(at, node, &probe);
            }
            WorldEvent::Sync { node, .. } if self.plan.system.kind.is_reference_as_black_box() => {
                self.observe_event(self.world.now(), node, &AnyProbe::event(ProbeKind::SYNC.record()));
            }
            // Do not end the run, since a `[[known]]` entry may accept the assertion. The verdict still reads
            // it from the node's output.
            WorldEvent::Assertion { .. } if self.reporter.may_be_known(None) => {}
            WorldEvent::Assertion { node, report } => {
                self.reporter.show_violation(&report, &format!("{report} on {node}"));
            }
            WorldEvent::Probe { at, node, probe } => {
                watcher.probe(node, &probe);
                self.observe_probe(at, node, &probe);
            }
            WorldEvent::Sync { node, sync } => {
                self.faults.scheduler.observe(self.world.now(), Observation::Sync(node, sync));
            }
            WorldEvent::Point { node, point } => {
                self.faults.observe_point(node, *point, self.world)?;
            }
            WorldEvent::Crash { node, report } => {
                self.reporter.record.crashed.insert(node);
                self.fail("nodes", Failure::new(Class::Crash, "crash", &format!("{node} crashed: {report}")));
            }
            WorldEvent::Retried { process, reason } => self.pool.record_hidden_error(process, reason),
            WorldEvent::Health { node, started, result } => {
                self.add_absence_sample(Source::Health(node), started..self.now(), result.is_err());
                self.sample_health(node, started, result);
            }
            WorldEvent::NotReady { node, report } => {
                let timeout = self.baseline.recovery_timeout;
                let text = format!("after a restart, {node} {report}");
                self.fail(
                    RECOVERY_CHECK,
                    Failure::late("not-ready", Deadline::Start(timeout), timeout, &text),
                );
                self.reporter.record.crashed.insert(node);
            }
            // This is a failure of the harness, not a violation. The node counts as crashed, so that the
            // system is not required to recover without it.
            WorldEvent::LostControl { node } => {
                self.reporter.record.crashed.insert(node);
                self.incident(Incident::LostControl { node });
            }
            WorldEvent::InvalidOutput { node, line } => {
                let text = format!("{node} wrote invalid output: {line}");
                self.fail("replies", Failure::new(Class::MalformedReply, "invalid-output", &text));
            }
            WorldEvent::Exit { exit, ending, report } => self.report_exit(&exit, &ending, &report)?,
            WorldEvent::NotStopped { timeout, report } => {
                self.fail("stops", Failure::liveness("stop-timeout", timeout, &report));
            }
            WorldEvent::Overload { node } => {
                self.incident(Incident::Overloaded { node });
            }
        }
        Ok(None)
    }

    /// Passes a probe to the nemesis, the report's state views and the invariants.
    fn observe_probe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        let now = self.world.now();
        self.faults.observe(now, node, probe);
        if let Some(meter) = &mut self.meter {
            meter.count_leaders(at, self.faults.leader_changes());
        }
        self.history.sink().probe(at, node, probe);
        self.views.observe(at, node, probe);
        for violation in self.invariants.observe(at, node, probe, &mut self.reporter.record) {
            self.reporter.record.is_unsafe = true;
            self.reporter.violation(at, violation);
        }
    }

    /// Passes an event of a black box to the nemesis and to the report. Probes that are not events are
    /// ignored, since an external program would not have them.
    pub(super) fn observe_event(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        let Some(event) = probe.as_event() else { return };
        self.history.sink().probe(at, node, probe);
        // A warm-up event would trigger its fault at an unrelated moment. Only leader events stay relevant.
        if self.faults.is_stopped() && event.probe != ProbeKind::LEADER.name {
            return;
        }
        self.faults.observe(self.world.now(), node, probe);
        // Measure elections only if the system reports its leader. An inferred leader is noticed too late for
        // that.
        if self.plan.system.leads.is_some()
            && let Some(meter) = &mut self.meter
        {
            meter.count_leaders(at, self.faults.leader_changes());
        }
        self.events.add(event);
    }

    pub(super) fn set_leader(&mut self, leader: Option<NodeId>) {
        if let Some(node) = leader {
            let term = self.faults.set_leader(node);
            self.observe_event(self.world.now(), node, &AnyProbe::leader(term));
        }
    }

    /// What clients have seen of the jobs of a process that has ended.
    fn jobs_done(&mut self, exit: &ProcessExit) -> JobsDone {
        let Some(program) = self.plan.system.kind.external() else { return JobsDone::No };
        let workers = program.workers();
        let roles = &self.faults.roles;
        let role = roles.of(exit.node).map_or("", |role| role.name.as_str());
        let Some(has_readiness_check) = workers.get(role) else { return JobsDone::No };
        let progress = self.workload.inner_mut().backlog().map(|backlog| backlog.progress());
        // Without a backlog, only `verify` sees whether jobs get done.
        let may_have_jobs =
            progress.map_or(program.test_command(TestCommand::Verify).is_some(), |at| at > Time::ZERO);
        if exit.ready_for.is_zero() || !may_have_jobs {
            return JobsDone::No;
        }
        // With only `settle`, or beside another such role, this one may have nothing to do with the workload.
        let is_needed = program.has_jobs() && workers.len() == 1;
        let has_started = *has_readiness_check || roles.nodes(role).len() == 1;
        if is_needed && has_started && progress > Some(exit.at - exit.ready_for) {
            JobsDone::Yes
        } else {
            JobsDone::Possibly
        }
    }

    fn report_exit(&mut self, exit: &ProcessExit, ending: &str, report: &str) -> Fallible {
        self.workload.inner_mut().observe_crash();
        let node = exit.node;
        let mut anomaly = Failure::new(Class::Crash, "crash", &format!("{node} {report}")).anomaly;
        anomaly.details.insert("time".to_owned(), exit.at.0.into());
        anomaly.details.insert("ending".to_owned(), ending.into());
        anomaly.details.insert("started".to_owned(), exit.started.0.into());
        let is_restarting =
            exit.started > self.reporter.record.totals.start && !exit.has_served && exit.ready_for < STARTING;
        anomaly.details.insert("is_restarting".to_owned(), is_restarting.into());
        anomaly.details.insert("node".to_owned(), node.to_string().into());
        let exit = ProcessExit { jobs: self.jobs_done(exit), ..exit.clone() };
        if exit.is_planned() {
            self.recovery.recycling.insert(node);
        } else {
            self.recovery.recycling.remove(&node);
        }
        let symptom = Symptom::Exit(exit.clone());
        if !self.reporter.observe(self.world, "nodes", symptom, anomaly.clone()) {
            self.reporter.record.crashed.insert(node);
        } else if self.world.supervision()?.revive(node) {
            // A fault that asks a node to stop counts the restart itself.
            if exit.stop_request.is_none() {
                self.faults.restarts += 1;
            }
            if exit.has_damage && exit.stop_request.is_none() {
                // The recovery begins when the files are restored.
                self.faults.disturb(exit.at);
            }
        } else {
            self.reporter.record.crashed.insert(node);
            anomaly.because += ", and stays down: it has changed a damaged file, which cannot be restored";
            let late = self.reporter.late(self.world, Deadline::Timeout(Duration::ZERO), Duration::ZERO);
            self.reporter.observe(self.world, "nodes", Symptom::Late(late), anomaly);
        }
        Ok(())
    }

    pub(crate) fn incident(&mut self, incident: Incident) {
        self.reporter.incident(self.world.now(), incident);
    }

    pub(super) fn fail(&mut self, check: &str, failure: Failure) {
        self.reporter.report(self.world, check, failure);
    }
}
