//! Runs the processes of a [`Program`], and carries out their effects.

use std::any::Any;
use std::time::Duration;

use rashomon_core::erased::AnyValue;
use rashomon_core::{
    AnyProbe, Diagnostics, DurationRange, EndCause, Event, Link, NodeId, ProbeKind, Setup, Ticket, Time,
    TraceEvent, WorldError,
};

use super::{Code, Scheduled, SimWorld};
use crate::machine::{Envelope, Machine, ProcessState};
use crate::{Config, NodeClocks, Program, ProgramEffect};

/// A process that wants to run again within this time is still busy.
const SHORTEST_REST: Duration = Duration::from_millis(2);

impl SimWorld {
    /// Starts the process of every node, and lets time pass until all are ready.
    pub fn start_program(
        program: Box<dyn Program>,
        setup: Setup,
        config: Config,
    ) -> Result<SimWorld, WorldError> {
        let mut world = SimWorld::new(Code::Program(program), setup, config)?;
        for node in world.setup.nodes.clone() {
            world.launch(node);
        }
        let mut seen = 0;
        loop {
            for event in world.events.range(seen..) {
                let (node, reason) = match event {
                    Event::Crash { node, report } | Event::NotReady { node, report } => {
                        (node, report.clone())
                    }
                    Event::BeyondLimit { node, reason } => (node, reason.clone()),
                    Event::InvalidOutput { node, line } => (node, format!("wrote invalid output: {line}")),
                    _ => continue,
                };
                return Err(WorldError::Node { node: *node, reason });
            }
            seen = world.events.len();
            if world.machines.iter().all(Machine::has_started) {
                return Ok(world);
            }
            world.advance(Time::MAX);
        }
    }

    /// The program that the nodes run, if it has this type.
    pub fn program<P: Program>(&self) -> Option<&P> {
        let Code::Program(program) = &self.code else { return None };
        (program.as_ref() as &dyn Any).downcast_ref()
    }

    /// Starts a process. Its pipe exists at once, so it misses no message while it waits for its first turn.
    pub(super) fn launch_program(&mut self, node: NodeId, begins: Time) {
        let (at, seed) = (self.now, self.incarnation_seed(self.seeds.node, node));
        let machine = self.machine_mut(node);
        machine.process = ProcessState::Program { begins, is_ready: false };
        let incarnation = machine.incarnation;
        if let Err(reason) = self.code.program().start(node, incarnation, seed) {
            return self.abandon(node, reason);
        }
        self.tracer.record(|| TraceEvent::Boot { at, node, incarnation });
        self.wake_program_at(node, begins);
        self.queue.push(begins + self.config.start_timeout, Scheduled::StartTimeout(node, incarnation));
    }

    /// Ends a process that is not ready in time. A node may need others for its start, so the time begins
    /// again when a fault is healed.
    pub(super) fn start_timed_out(&mut self, node: NodeId, incarnation: u32) {
        let machine = self.machine(node);
        if machine.incarnation != incarnation || !machine.runs_program() || machine.has_started() {
            return;
        }
        let timeout = self.config.start_timeout;
        let deadline = if self.faults.is_disruptive() { self.now } else { self.last_heal } + timeout;
        if deadline > self.now {
            return self.queue.push(deadline, Scheduled::StartTimeout(node, incarnation));
        }
        let program = self.code.program();
        let (missing, output) = (program.why_not_ready(), program.last_output(node));
        let report = format!("was not ready within {timeout:?} of virtual time: {missing}{output}");
        self.keep_down(node, EndCause::Crashed(report.clone()), &report);
        self.events.push_back(Event::NotReady { node, report });
    }

    pub(super) fn deliver_to_program(&mut self, link: Link, message: &AnyValue) {
        let (now, attempts) = (self.now, self.clients.attempts());
        if !self.machine_mut(link.to).count_message(now, attempts) {
            let (last, _) = self.code.describe(message);
            let reason = format!("cannot be simulated: it gets a storm of messages, such as {last}");
            return self.abandon(link.to, reason);
        }
        self.code.program().deliver(link, message);
        self.run_program(link.to);
    }

    /// Lets a process work, unless it is paused or has yet to begin.
    pub(super) fn run_program(&mut self, node: NodeId) {
        let now = self.now;
        let machine = self.machine_mut(node);
        let ProcessState::Program { begins, .. } = machine.process else { return };
        if now < begins {
            return self.wake_program_at(node, begins);
        }
        if machine.paused {
            return;
        }
        machine.counters.steps += 1;
        let clocks =
            NodeClocks { now, monotonic: machine.monotonic.reading(now), wall: machine.wall.reading(now) };
        let mut effects = Vec::new();
        self.code.program().run(node, clocks, &mut effects);
        for effect in effects {
            if self.machine(node).runs_program() {
                self.apply(node, effect);
            }
        }
    }

    fn apply(&mut self, node: NodeId, effect: ProgramEffect) {
        let at = self.now;
        match effect {
            ProgramEffect::Ready => {
                let machine = self.machine_mut(node);
                machine.process = ProcessState::Program { begins: at, is_ready: true };
                if machine.incarnation > 1 {
                    self.report(node, ProbeKind::RESTART);
                }
                self.returned(node);
            }
            ProgramEffect::Send(to, message) => self.send_on(Link { from: node, to }, message),
            ProgramEffect::ServiceReply(delay, message) => {
                let incarnation = self.machine(node).incarnation;
                let arrives = at + delay + 2 * self.latency_of_pipe(Link { from: node, to: node });
                let envelope = Envelope { from: node, incarnation, sequence: 0, message };
                self.queue.push(arrives, Scheduled::Message(node, envelope));
            }
            ProgramEffect::Reply(attempt, end) => self.answer(node, Ticket(attempt), &end),
            ProgramEffect::Log(text) => self.logs.add(node, at, &mut self.tracer, text),
            ProgramEffect::Sync => {
                self.machine_mut(node).counters.syncs += 1;
                self.report(node, ProbeKind::SYNC);
            }
            ProgramEffect::InvalidOutput(line) => self.events.push_back(Event::InvalidOutput { node, line }),
            ProgramEffect::WakeUp(reading) => self.wake_program_at(node, self.time_of_timer(node, reading)),
            ProgramEffect::Prompt(other) => self.wake_program_at(other, at),
            ProgramEffect::Exit(report) => self.crash(node, report),
            ProgramEffect::BeyondLimit(reason) => self.abandon(node, reason),
        }
    }

    /// When a node wakes for a deadline on its clock. After a real rest it is late by up to the time of a
    /// message. Otherwise nodes with equal timeouts would stay in step forever, which real ones do not.
    fn time_of_timer(&self, node: NodeId, reading: Time) -> Time {
        let due = self.machine(node).monotonic.instant(reading);
        if due.since(self.now) <= SHORTEST_REST {
            return due;
        }
        let lateness = DurationRange { at_least: Duration::ZERO, ..self.config.timing.message };
        due + lateness.draw(self.seeds.resume.split_number(node.0.into()).split_number(reading.0))
    }

    /// All messages of a link take the same time, since a pipe keeps their order.
    pub(super) fn latency_of_pipe(&self, link: Link) -> Duration {
        self.config.timing.message.draw(self.seed_of_link(link))
    }

    pub(super) fn wake_program_at(&mut self, node: NodeId, at: Time) {
        let at = at.max(self.now);
        if self.machine_mut(node).needs_wake_up(at) {
            self.queue.push(at, Scheduled::WakeUp(node));
        }
    }

    fn report(&mut self, node: NodeId, kind: ProbeKind) {
        self.events.push_back(Event::Probe { at: self.now, node, probe: AnyProbe::event(kind.record()) });
    }

    /// Ends a process that the harness cannot follow. That is no failure of the program.
    fn abandon(&mut self, node: NodeId, reason: String) {
        self.keep_down(node, EndCause::Killed, &reason);
        self.events.push_back(Event::BeyondLimit { node, reason });
    }
}

impl Diagnostics for SimWorld {
    fn last_output(&self, node: NodeId) -> String {
        match &self.code {
            Code::Program(program) => program.last_output(node),
            Code::Rust(_) => String::new(),
        }
    }

    fn awaited(&self) -> Option<String> {
        let starting = self.machines.iter().find(|machine| machine.is_alive() && !machine.has_started())?;
        Some(format!("{} is still starting", starting.node))
    }

    fn damaged(&self) -> Vec<NodeId> {
        Vec::new()
    }
}
