//! The main loop: it carries out what is due, and passes each event of the world to the parts that observe
//! it.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::generator::{Invocation, Next};
use rashomon_core::{
    Anomaly, AnyProbe, Class, Deadline, Event as WorldEvent, Fallback, NodeId, ProbeKind, ProcessExit, Time,
};
use rashomon_nemesis::{Demand, Observation, TrialState};
use rashomon_results::Ended;
use rashomon_verdict::{DeadlineKind, Failure, Incident, RECOVERY_CHECK, Symptom, starvation};

use super::Interpreter;
use crate::interpreter::capabilities::start_health_checks;
use crate::interpreter::clients::{Request, Situation};
use crate::interpreter::policy::Insight;
use crate::interpreter::{Completed, Fallible, Halt, InterpreterError, Step, TICK, Watcher};
use crate::progress::{Event, NodeStates, Phase};

/// After this long, the run prints what it is waiting for.
const LONG_WAIT: Duration = Duration::from_secs(10);

/// Stalls may make any run this much longer, or as long again as its time limit.
const MAX_STALLS: Duration = Duration::from_mins(30);

/// An exit within this time after a restarted process became ready counts as a failed restart, unless it has
/// served a request. A process may look ready while it still reads its files.
const STARTING: Duration = Duration::from_secs(5);

impl Interpreter<'_> {
    /// Runs the workload and the nemesis for this much active time, or until the watcher is done. A
    /// recovery check follows each trial, and may take longer.
    pub(crate) fn run_clients(&mut self, duration: Duration, watcher: &mut dyn Watcher) -> Step {
        self.run_clients_until(&self.deadline(self.now(), duration), watcher)
    }

    /// Like [`Self::run_clients`], for a part of the time limit. It counts on the clock of that limit.
    pub(super) fn run_clients_as_planned(&mut self, duration: Duration, watcher: &mut dyn Watcher) -> Step {
        self.run_clients_until(
            &self.scheduled(self.now(), duration, self.plan.stretches_time_limit()),
            watcher,
        )
    }

    pub(super) fn run_clients_until(&mut self, end: &Deadline, watcher: &mut dyn Watcher) -> Step {
        loop {
            if self.faults.scheduler.is(TrialState::AtRecoveryCheck) && !self.faults.is_stopped() {
                self.check_can_continue()?;
                self.check_between_trials()?;
            }
            if self.is_check_due() {
                self.check_can_continue()?;
                self.check_between_faults()?;
            }
            if self.step(end, watcher)?.is_break() {
                return Ok(());
            }
        }
    }

    /// Runs the loop for `duration`, or until the watcher is done. It begins no recovery check, so it can be
    /// part of one.
    pub(crate) fn run_steps(&mut self, duration: Duration, watcher: &mut dyn Watcher) -> Step {
        let end = self.deadline(self.now(), duration);
        while self.step(&end, watcher)?.is_continue() {}
        Ok(())
    }

    /// Carries out the samples, faults and requests that are due, and waits for the next event.
    fn step(&mut self, end: &Deadline, watcher: &mut dyn Watcher) -> Step<ControlFlow<()>> {
        self.check_can_continue()?;
        self.repeat_load()?;
        self.watch_recovery()?;
        self.pace_timed_faults();
        if self.reporter.observer.has_violation() {
            return Err(Halt::Ended(Ended::Violation));
        }
        // A measurement is still of use with errors.
        if self.baseline.has_too_many_errors() && self.plan.measure.is_none() {
            return Err(Halt::Ended(Ended::TooManyErrors));
        }
        let now = self.world.now();
        let end = end.time();
        if now >= end || watcher.is_done(self) {
            return Ok(ControlFlow::Break(()));
        }
        self.nemesis(now, Some(watcher))?;
        if let Some(meter) = &mut self.measurement.meter {
            meter.returns.poll(self.world, &self.faults.roles, &self.baseline, &mut self.clients.pool);
        }
        self.update_mix();
        let mut wake = end.min(now + if self.recovery.holds_clients() { TICK / 5 } else { TICK });
        while !self.clients.pool.free().is_empty() && !self.recovery.holds_clients() {
            match self.next_invocation() {
                Next::Do(thread, invocation) => {
                    self.call(Request::new(thread, invocation, Fallback::Always))?;
                }
                Next::Wait(until) => {
                    wake = wake.min(until.unwrap_or(Time::MAX));
                    break;
                }
                Next::Done if self.clients.pool.is_idle() => return Err(Halt::Ended(Ended::Complete)),
                Next::Done => break,
            }
            if watcher.is_done(self) {
                return Ok(ControlFlow::Break(()));
            }
        }
        let wake = self.faults.next_due().map_or(wake, |due| wake.min(due));
        self.handle_events(wake, watcher)?;
        Ok(ControlFlow::Continue(()))
    }

    fn update_mix(&mut self) {
        let now = self.world.now();
        let demand = if self.faults.is_stopped() { Demand::Usual } else { self.faults.scheduler.demand() };
        let situation = match self.faults.quiet_since() {
            _ if demand == Demand::EmptyStore || self.clients.mixer.repeats_emptying(now) => {
                Situation::Emptying
            }
            _ if !self.recovery.allows_other_mix(now, &self.baseline) => Situation::Measuring,
            // A mix may have too few of the requests that depend on the service.
            None if self.services.has_unnoticed_outage(self.faults.injected()) => Situation::Measuring,
            None if demand == Demand::EvenLoad => Situation::InEpisode,
            None => Situation::UnderFault,
            Some(_) => Situation::Healthy,
        };
        self.clients.update_mix(now, situation);
        if self.clients.mixer.is_varied() {
            self.services.close_baseline();
        } else if self.clients.mixer.clients() < self.plan.concurrency && !self.clients.is_exhausted() {
            self.release_clients(self.clients.mixer.clients());
        }
    }

    /// Frees what the world keeps for the idle clients from number `first` on.
    pub(super) fn release_clients(&mut self, first: usize) {
        for process in self.clients.release_from(first) {
            self.world.end_process(process);
        }
    }

    /// Asks the workload what a free client does next.
    pub(super) fn next_invocation(&mut self) -> Next<Invocation> {
        if let Some(meter) = &mut self.measurement.meter {
            meter.due = self.clients.due();
        }
        self.clients.next(self.world.now())
    }

    fn check_can_continue(&self) -> Step {
        self.check_interruption()?;
        if self.crashed().len() == self.nodes().len() { Err(Halt::Ended(Ended::Crashed)) } else { Ok(()) }
    }

    /// Fails after Ctrl-C, and once the run has no time left.
    pub(super) fn check_interruption(&self) -> Step {
        if self.pacing.interrupted.load(Ordering::Relaxed) {
            return Err(Halt::Ended(Ended::Interrupted));
        }
        self.check_budget()
    }

    /// Fails if the run must end without its checks: it has stalled for too long, or has had no time to
    /// begin.
    pub(super) fn check_budget(&self) -> Step {
        if self.has_stalled_too_long() {
            Err(Halt::Ended(Ended::Stalled))
        } else if self.reporter.ended() == Ended::Budget
            || self.reporter.phase() <= Phase::WarmingUp && self.is_over_budget()
        {
            Err(Halt::Ended(Ended::Budget))
        } else {
            Ok(())
        }
    }

    /// The checks of a starved run get no time beyond the budget. Their failure would be no evidence.
    pub(super) fn has_stalled_too_long(&self) -> bool {
        let stalls = self.stalls();
        self.reporter.ended() == Ended::Stalled
            || stalls.total() > MAX_STALLS.max(self.plan.time_limit) && !self.policy.is_by_hand
            || self.is_over_budget() && starvation::is_starved(&stalls, Time::ZERO..self.now())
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

    pub(super) fn tick(&mut self) -> Fallible {
        while let Some(command) = self.faults.next_recorded() {
            self.carry_out(&command)?;
        }
        self.sample_nodes();
        let now = self.world.now();
        if self.history.flush_if_due(now)? {
            let leaders = self.observation.observe_traffic(now, &self.faults, self.world);
            self.set_leaders(leaders);
            self.faults.observe_return(now, self.world);
            if self.services.has_unnoticed_outage(self.faults.injected()) && !self.measurement.is_running() {
                start_health_checks(self.world);
            }
            self.reporter.report_wait(self.world, LONG_WAIT);
            self.reporter.report_stalls(now);
            self.reporter.observer.event(&Event::Tick(now));
            self.reporter.observer.event(&Event::Nodes(NodeStates {
                running: &self.world.running(),
                ready: &self.world.ready(),
                leader: self.faults.leader(&self.faults.nodes),
                leader_changes: self.faults.leader_changes().unwrap_or(0),
            }));
        }
        Ok(())
    }

    pub(super) fn handle_event(
        &mut self,
        event: WorldEvent,
        watcher: &mut dyn Watcher,
    ) -> Fallible<Option<Completed>> {
        match event {
            WorldEvent::Completion { process, outcome } => {
                let now = self.world.now();
                if let Some(meter) = &mut self.measurement.meter {
                    meter.returns.completed(now, process, &outcome);
                }
                // An operation is no longer open if it outlasted the end of the run.
                if !self.faults.completed(now, process, &outcome) && self.clients.pool.is_open(process) {
                    let completed = self.complete(process, outcome)?;
                    watcher.completed(&completed);
                    return Ok(Some(completed));
                }
            }
            WorldEvent::Probe { at, node, probe } if self.policy.insight != Insight::Probes => {
                self.observe_event(at, node, &probe);
            }
            WorldEvent::Sync { node, .. } if self.policy.insight == Insight::RequestedEvents => {
                self.observe_event(self.world.now(), node, &AnyProbe::event(ProbeKind::SYNC.record()));
            }
            // Do not end the run, since a `[[known]]` entry may accept the assertion. The verdict still reads
            // it from the node's output.
            WorldEvent::Assertion { .. } if self.may_be_known(None) => {}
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
                self.reporter.add_crashed(node);
                self.fail("nodes", Failure::new(Class::Crash, "crash", &format!("{node} crashed: {report}")));
            }
            WorldEvent::Retried { process, reason } => self.clients.pool.record_hidden_error(process, reason),
            WorldEvent::Health { node, started, result } => {
                self.services.observe_health(
                    node,
                    started..self.now(),
                    result.is_err(),
                    self.faults.injected(),
                );
                // A program may fail its check under a load that it refuses.
                if !self.clients.mixer.is_varied() && !self.clients.mixer.overload.lasts() {
                    let has_stalled = starvation::may_explain(&self.stalls(), started..self.now());
                    self.baseline.add_health_check(node, &result, has_stalled);
                }
                self.recovery.observe_health(node, started, result);
            }
            WorldEvent::NotReady { node, report } => {
                let timeout = self.baseline.recovery_timeout;
                let text = format!("after a restart, {node} {report}");
                self.fail(
                    RECOVERY_CHECK,
                    Failure::late("not-ready", DeadlineKind::Start(timeout), timeout, &text),
                );
                self.reporter.add_crashed(node);
            }
            // This is a failure of the harness, not a violation. The node counts as crashed, so that the
            // system is not required to recover without it.
            WorldEvent::LostControl { node } => {
                self.reporter.add_crashed(node);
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
            WorldEvent::BeyondLimit { node, reason } => {
                return Err(InterpreterError::BeyondLimit(format!("{node}: {reason}")));
            }
        }
        Ok(None)
    }

    /// Passes a probe to the nemesis, the report's state views and the invariants.
    fn observe_probe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        let now = self.world.now();
        self.faults.observe(now, node, probe);
        self.history.sink().probe(at, node, probe);
        self.measurement.observe_probe(at, node, probe, &self.faults);
        for violation in self.observation.invariants.observe(at, node, probe) {
            self.reporter.safety_violation(at, violation);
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
            && let Some(meter) = &mut self.measurement.meter
        {
            meter.count_leaders(at, self.faults.leader_changes());
        }
        self.observation.events.add(event);
    }

    pub(super) fn set_leaders(&mut self, leaders: Vec<NodeId>) {
        for node in leaders {
            let term = self.faults.set_leader(node);
            self.observe_event(self.world.now(), node, &AnyProbe::leader(term));
        }
    }

    fn report_exit(&mut self, exit: &ProcessExit, ending: &str, report: &str) -> Fallible {
        let node = exit.node;
        let mut anomaly = Failure::new(Class::Crash, "crash", &format!("{node} {report}")).anomaly;
        anomaly.details.insert("time".to_owned(), exit.at.0.into());
        anomaly.details.insert("ending".to_owned(), ending.into());
        anomaly.details.insert("started".to_owned(), exit.started.0.into());
        let is_restarting =
            exit.started > self.main_phase.start() && !exit.has_served && exit.ready_for < STARTING;
        anomaly.details.insert("is_restarting".to_owned(), is_restarting.into());
        anomaly.details.insert("node".to_owned(), node.to_string().into());
        let progress = self.clients.backlog().map(|backlog| backlog.progress());
        let jobs = self.services.jobs_done(exit, progress);
        let exit = ProcessExit { jobs, ..exit.clone() };
        if !exit.is_planned() {
            self.clients.observe_crash(&[node]);
        }
        self.recovery.observe_exit(&exit);
        let symptom = Symptom::Exit(exit.clone());
        if !self.observe_node_failure(symptom, anomaly.clone()) {
            self.reporter.add_crashed(node);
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
            self.reporter.add_crashed(node);
            anomaly.because += ", and stays down: it has changed a damaged file, which cannot be restored";
            let late = self.reporter.late(self.world, DeadlineKind::Timeout(Duration::ZERO), Duration::ZERO);
            self.observe_node_failure(Symptom::Late(late), anomaly);
        }
        Ok(())
    }

    /// Reports why a node has ended, and returns whether the run can continue with it.
    fn observe_node_failure(&mut self, symptom: Symptom, anomaly: Anomaly) -> bool {
        let (reporter, run) = self.reporter_and_run();
        reporter.observe(&run, "nodes", symptom, anomaly)
    }
}
