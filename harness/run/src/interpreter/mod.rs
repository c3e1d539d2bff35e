//! Drives a world: invokes the workload's operations, injects the nemesis's faults, and records everything.
//!
//! Only the interpreter assigns an index and a time. It records an invocation before it sends the request,
//! and a completion after it has parsed the reply. It keeps open operations only, so its memory does not grow
//! with the length of a run.
//!
//! A run is: start, the workload under faults, and then healing, scenarios and final reads
//! (`health`).

mod health;
pub mod scenarios;
pub mod shell;

mod clients;
mod faults;
mod observation;
mod measure;
mod record;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next, Stagger};
use rashomon_core::rpc::Body;
use rashomon_core::{
    AnyProbe, Call, Cause, Cluster, Event as WorldEvent, Fallback, Invariant, NodeId, Op, Outcome, ProbeKind,
    Problem, Rng, Roles, Time, Violation, World, WorldError,
};
use rashomon_results::{Ended, StoreError};
use rashomon_workloads::Workload;
use thiserror::Error;

use crate::interpreter::scenarios::ScenarioState;
use crate::nemesis::{ClosedLoop, FaultCommand, FaultScheduler, Timeouts};
use crate::plan::Plan;
use crate::progress::{Event, Observer, Phase};
use clients::pool::{ClientPool, Open};
use clients::router::Router;
pub use faults::Faults;
use health::writes::Writes;
pub(crate) use health::{Clients, RECOVERY, after, names};
pub use measure::STEADY_MARGIN;
pub(crate) use observation::events::event_view;
pub(crate) use observation::invariants::Invariants;
use observation::{events, recovery};
use record::HistoryLog;
pub(crate) use record::failure::{Failure, Halt, Step};
pub(crate) use record::starvation::Monitor;
pub use record::state::StateRecorder;
pub use record::{Files, Record, Sink};
pub(crate) use shell::Shell;

/// The interval at which the interpreter flushes the history and checks for an interruption.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// Maximum number of violations kept per check.
pub(crate) const MAX_KEPT: usize = 20;

/// Why a run could not go on.
#[derive(Debug, Error)]
pub enum InterpreterError {
    /// The world returned an error.
    #[error(transparent)]
    World(#[from] WorldError),
    /// The record could not be written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// No request succeeded before the first fault. The text has the last request, its error and the output
    /// around it.
    #[error("{0}")]
    NoService(String),
}

/// Runs one plan.
pub struct Interpreter<'a> {
    pub(crate) world: &'a mut dyn World,
    /// The workload at the plan's rate.
    clients: Stagger<&'a mut dyn Workload, Invocation>,
    pub(crate) plan: &'a Plan,
    history: HistoryLog<'a>,
    pub(crate) observer: &'a mut dyn Observer,
    interrupted: &'a AtomicBool,
    rng: Rng,
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) router: Router,
    pub(crate) pool: ClientPool,
    pub(crate) faults: Faults,
    pub(crate) invariants: Invariants,
    /// The nodes that have crashed. They stay down.
    pub(crate) crashed: BTreeSet<NodeId>,
    writes: Writes,
    recovery: recovery::RecoveryWatch,
    observation: observation::ExternalView,
    events: events::SeenEvents,
    /// Whether new operations are written to the history.
    is_recording: bool,
    /// Whether the workload has no new write for the end: it only repeats a list of operations, or it has
    /// closed.
    is_exhausted: bool,
    /// When the last operation succeeded, while the workload runs under the plan's faults.
    last_ok: Option<Time>,
    /// When the latest first start began.
    first_start: Time,
    /// Measures whether the machine is starved, in real time.
    monitor: Option<Monitor>,
    /// Observes requests and faults, while the run is measured.
    meter: Option<measure::Meter>,
    /// Whether a shell supplies the operations and faults.
    is_by_hand: bool,
    /// The `[[known]]` entries that apply.
    pub(crate) known: &'a [rashomon_system_file::KnownEntry],
    pub(crate) scenario: ScenarioState,
    pub(crate) record: Record,
}

/// An operation that has ended.
struct Completed {
    thread: usize,
    invocation: Invocation,
    op: Op,
    is_malformed: bool,
}

impl<'a> Interpreter<'a> {
    /// An interpreter for one run of `plan` in `world`.
    pub fn new(
        world: &'a mut dyn World,
        workload: &'a mut dyn Workload,
        plan: &'a Plan,
        invariants: Vec<Invariant<AnyProbe>>,
        sink: &'a mut dyn Sink,
        observer: &'a mut dyn Observer,
        interrupted: &'a AtomicBool,
    ) -> Interpreter<'a> {
        let nodes = world.nodes().to_vec();
        let roles =
            Roles::assign(&plan.system.roles, &nodes).expect("a plan has enough nodes for every role");
        workload.set_nodes(&|request| roles.serving(request));
        let timeouts = Timeouts {
            run: plan.time_limit,
            // A slow start says little about how long failure detection takes.
            recovery: if plan.system.recovery.is_adaptive {
                rashomon_core::Recovery::PROGRAM.timeout
            } else {
                plan.system.recovery.timeout
            },
            request: world.call_limit(),
        };
        let scheduler = FaultScheduler::observing(&plan.nemesis, timeouts, plan.seed.split("nemesis").rng());
        Interpreter {
            faults: Faults::new(scheduler, nodes.clone(), &plan.system, roles.clone()),
            rng: plan.seed.split("clients").rng(),
            pool: ClientPool::new((0..plan.concurrency as u64).zip(nodes.iter().copied().cycle())),
            crashed: BTreeSet::new(),
            writes: Writes::default(),
            recovery: recovery::RecoveryWatch::new(plan.system.recovery.timeout),
            observation: observation::ExternalView::new(plan),
            events: events::SeenEvents::default(),
            is_recording: true,
            is_exhausted: false,
            last_ok: None,
            first_start: Time::ZERO,
            monitor: None,
            meter: None,
            is_by_hand: false,
            known: &[],
            scenario: ScenarioState::default(),
            record: Record::new(plan.kinds()),
            world,
            clients: workload.stagger(Duration::ZERO),
            plan,
            history: HistoryLog::new(sink),
            observer,
            interrupted,
            nodes,
            router: Router::new(roles),
            invariants: Invariants::new(invariants, plan.system.controls),
        }
    }

    /// Replaces the plan's clients by these processes, each with the node that it prefers.
    pub fn with_clients(mut self, clients: &[(u64, NodeId)]) -> Interpreter<'a> {
        self.pool = ClientPool::new(clients.iter().copied());
        self.is_exhausted = true;
        self
    }

    /// Records the measured delay with each missed deadline. This is for runs in real time.
    pub(crate) fn with_monitor(self, monitor: Option<Monitor>) -> Interpreter<'a> {
        Interpreter { monitor, ..self }
    }

    /// Runs the plan to its end. The record is complete up to a failure of the harness.
    pub fn run(self) -> (Record, Option<InterpreterError>) {
        self.run_with(None)
    }

    /// The same, with the commands of a shell in place of the plan's operations and faults, if there is one.
    pub(crate) fn run_with(mut self, shell: Option<&mut Shell>) -> (Record, Option<InterpreterError>) {
        self.is_by_hand = shell.is_some();
        let failure = self.phases(shell).err();
        if let Some(error) = &failure {
            self.record
                .problems
                .push(Problem::new(Cause::Harness, format!("the harness could not go on: {error}")));
            self.record.ended = Ended::Failed;
        }
        if self.record.ended == Ended::TimeLimit && self.has_no_faults_left() {
            self.record.ended = Ended::FaultsDone;
        }
        if self.record.totals.tested > Time::ZERO {
            self.report_observations();
        }
        self.report_crash_points();
        self.end_recovery_watch();
        self.record.totals.leader_changes = self.faults.leader_changes();
        (self.record, failure)
    }

    fn phases(&mut self, shell: Option<&mut Shell>) -> Result<(), InterpreterError> {
        if self.plan.system.kind.is_reference_as_black_box() {
            self.world.report_events();
        }
        if let Err(halt) = self.warm_up().and_then(|()| self.run_workload(shell)) {
            self.halted(record::failure::RECOVERY_CHECK, halt)?;
        }
        self.set_breakpoints(Vec::new())?;
        self.observer.event(&Event::Phase(Phase::Draining));
        self.drain()?;
        self.faults.stop();
        let recovered = self.end();
        self.conclude(record::failure::RECOVERY_CHECK, recovered)?;
        Ok(self.history.sink().flush()?)
    }

    /// Runs the workload under the faults of the plan.
    fn run_workload(&mut self, shell: Option<&mut Shell>) -> Step {
        let usage = self.prepare_measurement()?;
        let start = self.world.now();
        self.observer.event(&Event::Tick(start));
        self.observer.event(&Event::Phase(Phase::Main));
        self.faults.start(start);
        if self.faults.triggers_on_syncs() {
            self.world.report_syncs();
        }
        self.clients.set_mean(self.mean_interval());
        (self.record.totals.start, self.last_ok) = (start, Some(start));
        let result = match (shell, usage) {
            (Some(shell), _) => self.run_shell(shell),
            (None, Some(usage)) => self.run_measured(start, usage),
            (None, None) => self.run_to_time_limit(),
        };
        (self.record.totals.tested, self.last_ok) = (Time::ZERO + self.world.now().since(start), None);
        self.collect_crash_points()?;
        if matches!(result, Ok(()) | Err(Halt::Ended(Ended::Complete))) {
            self.report_unfired_steps();
        }
        result
    }

    fn has_no_faults_left(&self) -> bool {
        self.faults.scheduler.closed_loop().is_some_and(ClosedLoop::is_done)
    }

    /// The mean time between two operations of the plan.
    fn mean_interval(&self) -> Duration {
        Duration::from_secs(1).checked_div(self.plan.rate).unwrap_or_default()
    }

    /// Runs the workload and the nemesis for this long.
    pub(crate) fn run_clients(&mut self, duration: Duration) -> Step {
        self.run_clients_until(duration, &|_| false)
    }

    /// Runs the workload and the nemesis for `duration` or until `is_done`, which is checked after
    /// invocations and events.
    pub(crate) fn run_clients_until(&mut self, duration: Duration, is_done: &dyn Fn(&Self) -> bool) -> Step {
        let end = self.world.now() + duration;
        loop {
            self.check_interruption()?;
            if self.crashed.len() == self.nodes.len() {
                return Err(Halt::Ended(Ended::Crashed));
            }
            if self.observer.has_violation() {
                return Err(Halt::Ended(Ended::Violation));
            }
            let now = self.world.now();
            if now >= end || is_done(self) {
                return Ok(());
            }
            self.nemesis(now)?;
            if let Some(meter) = &mut self.meter {
                meter.returns.poll(self.world, &self.router, &mut self.pool);
            }
            let mut wake = end.min(now + TICK);
            while !self.pool.free().is_empty() {
                let now = self.world.now();
                if let Some(meter) = &mut self.meter {
                    meter.due = self.clients.due();
                }
                let threads = self.pool.concurrency();
                let mut context =
                    GeneratorContext { now, free: self.pool.free(), threads, rng: &mut self.rng };
                match self.clients.next(&mut context) {
                    Next::Do(thread, invocation) => self.call(thread, invocation, Fallback::Always)?,
                    Next::Wait(until) => {
                        wake = wake.min(until.unwrap_or(Time::MAX));
                        break;
                    }
                    Next::Done if self.pool.is_idle() => return Err(Halt::Ended(Ended::Complete)),
                    Next::Done => break,
                }
                if is_done(self) {
                    return Ok(());
                }
            }
            let wake = self.faults.next_due().map_or(wake, |due| wake.min(due));
            self.wait(wake)?;
        }
    }

    fn check_interruption(&self) -> Step {
        if self.interrupted.load(Ordering::Relaxed) { Err(Halt::Ended(Ended::Interrupted)) } else { Ok(()) }
    }

    /// Leaves the system alone for a while.
    pub(crate) fn idle(&mut self, duration: Duration) -> Step {
        let end = self.world.now() + duration;
        while self.world.now() < end {
            self.check_interruption()?;
            self.wait(end.min(self.world.now() + TICK))?;
        }
        Ok(())
    }

    /// Handles the next event before `until`, if there is one. Returns the operation that the event
    /// completed.
    fn next_completion(&mut self, until: Time) -> Step<Option<Completed>> {
        self.check_interruption()?;
        self.tick()?;
        let Some(event) = self.world.poll(until.min(self.world.now() + TICK)) else { return Ok(None) };
        Ok(self.handle_event(event)?)
    }

    /// Makes one call that is not an operation of the workload.
    pub(crate) fn request(&mut self, nodes: Vec<NodeId>, body: Body) -> Result<Outcome, InterpreterError> {
        let own = self.pool.new_process();
        self.world.call(Call::new(own, nodes, body));
        loop {
            match self.world.poll(self.world.now() + TICK) {
                Some(WorldEvent::Completion { process, outcome }) if process == own => return Ok(outcome),
                Some(event) => drop(self.handle_event(event)?),
                None => self.tick()?,
            }
        }
    }

    /// Waits for an event, and handles it and all others that are available.
    fn wait(&mut self, until: Time) -> Result<(), InterpreterError> {
        let mut next = self.world.poll(until);
        while let Some(event) = next {
            self.handle_event(event)?;
            // Available events are handled at once, unless a fault is due.
            let now = self.world.now();
            if self.faults.next_due().is_some_and(|due| due <= now) {
                break;
            }
            next = self.world.poll(Time::ZERO);
        }
        self.tick()
    }

    fn tick(&mut self) -> Result<(), InterpreterError> {
        let now = self.world.now();
        if self.history.flush_if_due(now)? {
            self.observe_traffic(now);
            if let Some(monitor) = &self.monitor {
                monitor.set_nodes(&self.world.process_ids());
            }
            self.observer.event(&Event::Tick(now));
        }
        Ok(())
    }

    /// Carries out the nemesis's commands.
    fn nemesis(&mut self, now: Time) -> Result<(), InterpreterError> {
        if self.faults.next_due().is_none_or(|due| due > now) {
            return Ok(());
        }
        if self.faults.scheduler.closed_loop().is_some_and(ClosedLoop::is_between_cycles) {
            self.collect_crash_points()?;
        }
        for command in self.faults.due(now, self.world) {
            self.release_disks_for(&command)?;
            if let Some(command) = self.faults.admit(command, self.world) {
                self.carry_out(command)?;
            }
        }
        self.faults.administer(self.world);
        self.set_breakpoints(self.faults.scheduler.breakpoints())
    }

    pub(crate) fn carry_out(&mut self, command: FaultCommand) -> Result<(), InterpreterError> {
        let measured = self.meter.is_some().then(|| command.clone());
        let crashes = self.faults.active_crashes();
        let ops = self.faults.carry_out(
            command,
            self.world,
            self.history.sink(),
            self.observer,
            &mut self.record,
        )?;
        if self.faults.active_crashes() != crashes {
            self.clients.inner_mut().observe_crash();
        }
        if let (Some(meter), Some(command)) = (&mut self.meter, measured) {
            let (nodes, leader) = (&self.nodes, self.faults.leader(&self.nodes));
            let cluster = Cluster { nodes, roles: self.router.roles(), running: nodes, leader, source: None };
            meter.fault(&command, &ops, &cluster);
        }
        self.faults.breakpoints.since = self.world.now();
        for op in ops {
            self.write(op)?;
        }
        Ok(())
    }

    /// Records an event and assigns its index.
    fn write(&mut self, mut op: Op) -> Result<Op, InterpreterError> {
        self.history.append(&mut op)?;
        self.record.count(&op);
        self.observer.event(&Event::Op(&op));
        Ok(op)
    }

    fn handle_event(&mut self, event: WorldEvent) -> Result<Option<Completed>, InterpreterError> {
        match event {
            WorldEvent::Completion { process, outcome } => {
                let now = self.world.now();
                self.meter.iter_mut().for_each(|meter| meter.returns.completed(now, process, &outcome));
                // An operation is no longer open if it outlasted the end of the run.
                if !self.faults.completed(now, process, &outcome) && self.pool.is_open(process) {
                    return self.complete(process, outcome).map(Some);
                }
            }
            WorldEvent::Probe { at, node, probe } if self.plan.system.kind.is_black_box() => {
                self.observe_event(at, node, &probe);
            }
            WorldEvent::Sync { node, .. } if self.plan.system.kind.is_reference_as_black_box() => {
                self.observe_event(self.world.now(), node, &AnyProbe::event(ProbeKind::SYNC.record()));
            }
            // The assertion may be a known one. The verdict reads it from the node's output in any case.
            WorldEvent::Assertion { .. } if !self.known.is_empty() => {}
            WorldEvent::Assertion { node, report } => {
                self.observer.event(&Event::Violation(&format!("{report} on {node}")));
            }
            WorldEvent::Probe { at, node, probe } => self.observe_probe(at, node, &probe),
            WorldEvent::Sync { node, sync } => self.faults.observe_sync(self.world.now(), node, sync),
            WorldEvent::CrashPoint { node, point } => self.observe_crash_point(node, *point)?,
            WorldEvent::Crash { node, report } => self.report_crash(node, &report),
            WorldEvent::NotReady { node, report } => self.report_late_start(node, &report),
            WorldEvent::LostControl { node } => self.report_lost_control(node),
            WorldEvent::InvalidOutput { node, line } => self.report_output(node, &line),
            WorldEvent::Exit { exit, report } => self.report_exit(&exit, &report),
            WorldEvent::NotStopped { timeout, report } => {
                self.report("stops", Failure::liveness("stop-timeout", timeout, &report));
            }
            WorldEvent::Overload { node } => {
                self.problem(
                    Cause::Starved,
                    &format!("{node} does not read its input fast enough, and so misses messages"),
                );
            }
        }
        Ok(None)
    }

    fn violation(&mut self, at: Time, violation: Violation) {
        if self.record.violations.len() < MAX_KEPT {
            let Violation { invariant, because } = &violation;
            self.observer.event(&Event::Violation(&format!("{invariant}: {because}")));
            self.record.violations.push((at, violation));
        }
    }

    pub(crate) fn problem(&mut self, cause: Cause, text: &str) {
        if self.record.problems.len() < MAX_KEPT {
            self.observer.event(&Event::Problem(text));
            self.record.problems.push(Problem::new(cause, text));
        }
    }
}

#[cfg(test)]
mod tests;
