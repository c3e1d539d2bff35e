//! Routes messages between nodes, and between clients and nodes.

use std::time::Duration;

use rashomon_core::erased::{AnyValue, NodeInput};
use rashomon_core::switch::Fate;
use rashomon_core::{
    Breakpoint, Breakpoints, Event, FaultId, FaultKind, Link, NodeId, Passage, Point, Seed, Time, TraceEvent,
    WorldError, is_transport, plain_debug,
};

use super::{Code, Scheduled, SimWorld};
use crate::config::{Config, Override};
use crate::machine::{Envelope, Input};

/// The size that the switch assumes for every message. So a run is the same whether messages are encoded or
/// not.
const TYPICAL_BYTES: usize = 256;
/// Names the faults that affected a message, for traces.
pub(super) fn fate_names(config: &Config, link: Link, fate: &Fate) -> Vec<String> {
    match config.overrides.get(&(link, fate.sequence)) {
        Some(Override::Drop) => vec!["dropped".to_owned()],
        Some(Override::Pass | Override::Deliver(_)) => Vec::new(),
        None => fate.applied.names(),
    }
}

/// Maximum message size in bytes that fits into a frame of the live world.
const MAX_MESSAGE: usize = 8 * 1024 - 64;

impl SimWorld {
    /// Sends a message between nodes. Returns an error if the receiver is invalid, or if the message does not
    /// survive its encoding.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, message: AnyValue) -> Result<(), String> {
        if from == to || to.0 == 0 || usize::from(to.0) > self.machines.len() {
            return Err(format!("the node sends to {to}, which is not another node of the cluster"));
        }
        let message = if self.config.through_json {
            let bytes = (self.code.system().messages.encode)(&message)
                .map_err(|error| format!("a message cannot be written as JSON: {error}"))?;
            let text = || String::from_utf8_lossy(&bytes);
            if bytes.len() > MAX_MESSAGE {
                let beginning: String = text().chars().take(60).collect();
                let reason = format!(
                    "a message of {} bytes to {to} is too large without `Links::Tcp`, where the limit is \
                     {MAX_MESSAGE}: {beginning}",
                    bytes.len()
                );
                self.events.push_back(Event::BeyondLimit { node: from, reason });
                return Ok(());
            }
            (self.code.system().messages.decode)(&bytes).map_err(|error| {
                format!("a message does not survive its own encoding: {error}: {}", text())
            })?
        } else {
            message
        };
        self.send_on(Link { from, to }, message);
        Ok(())
    }

    /// Passes a message to the breakpoints, and then to the switch.
    pub(super) fn send_on(&mut self, link: Link, message: AnyValue) {
        let from = link.from;
        let incarnation = self.machine(from).incarnation;
        // The switch assigns the sequence number.
        let envelope = Envelope { from, incarnation, sequence: 0, message };
        let kind = || self.code.kind(&envelope.message);
        match self.trap.route(self.now, link, incarnation, kind, || envelope.clone()) {
            Passage::Pass => self.transmit(link, envelope),
            Passage::Drop => self.discard(link, envelope),
            Passage::Held => {}
            Passage::Reached(node, point) => {
                self.events.push_back(Event::Point { node, point: Box::new(Point::Message(point)) });
            }
        }
    }

    /// Drops a message that a crash at a breakpoint has hit.
    fn discard(&mut self, link: Link, envelope: Envelope) {
        let Fate { sequence, applied, .. } = self.switch.discard(link, TYPICAL_BYTES);
        let fate = |_: &Config| applied.names();
        self.trace_message(link, &Envelope { sequence, ..envelope }, &[], fate);
    }

    /// Passes a message through the switch.
    fn transmit(&mut self, link: Link, envelope: Envelope) {
        let to = link.to;
        let mut arrivals = std::mem::take(&mut self.arrivals);
        let name = self.switch.needs_names().then(|| self.code.kind(&envelope.message));
        let fate =
            self.route(link, name.as_deref(), &mut arrivals, |world, sequence, copy| match &world.code {
                Code::Rust(_) => world
                    .config
                    .timing
                    .message
                    .draw(world.seed_of_link(link).split_number(sequence).split_number(copy)),
                Code::Program(program) => world.latency_of_pipe(link) + program.latency(link, sequence),
            });
        let envelope = Envelope { sequence: fate.sequence, ..envelope };
        let is_duplicated = arrivals.len() == 2;
        let old = self.stale_duplicates.as_mut().and_then(|old| old.exchange(link, &envelope, is_duplicated));
        if let Some(old) = old {
            // The stale duplicate replaces the first copy.
            let first = arrivals.remove(0);
            self.trace_message(link, &old, &[first], |_| vec!["stale duplicate".to_owned()]);
            self.queue.push(first, Scheduled::Message(to, old));
        }
        self.trace_message(link, &envelope, &arrivals, |config| fate_names(config, link, &fate));
        if let Some((last, before)) = arrivals.split_last() {
            for at in before {
                self.queue.push(*at, Scheduled::Message(to, envelope.clone()));
            }
            self.queue.push(*last, Scheduled::Message(to, envelope));
        }
        self.arrivals = arrivals;
    }

    /// The seed for the latencies of a link.
    pub(super) fn seed_of_link(&self, link: Link) -> Seed {
        self.seeds.message.split_number(u64::from(link.from.0) << 16 | u64::from(link.to.0))
    }

    fn trace_message(
        &mut self,
        link: Link,
        envelope: &Envelope,
        arrivals: &[Time],
        fate: impl FnOnce(&Config) -> Vec<String>,
    ) {
        let at = self.now;
        self.tracer.record(|| {
            let kind = self.code.kind(&envelope.message);
            let (text, reply) = self.code.describe(&envelope.message);
            TraceEvent::Message {
                at,
                link,
                sequence: envelope.sequence,
                arrivals: arrivals.to_vec(),
                fate: fate(&self.config),
                reply,
                transport: !self.code.is_program() && is_transport(&kind),
                kind,
                text,
            }
        });
    }

    /// Decides whether a message is lost, delayed or duplicated, and puts the arrival time of each copy into
    /// `arrivals`.
    ///
    /// `latency` returns the latency of a copy, given the message's sequence number and the copy's index.
    pub(super) fn route(
        &mut self,
        link: Link,
        name: Option<&str>,
        arrivals: &mut Vec<Time>,
        latency: impl Fn(&SimWorld, u64, u64) -> Duration,
    ) -> Fate {
        let fate = self.switch.route_named(self.now, link, TYPICAL_BYTES, name);
        arrivals.clear();
        match self.config.overrides.get(&(link, fate.sequence)) {
            Some(Override::Drop) => {}
            // Latency must be positive, or two nodes could exchange messages forever without time passing.
            Some(Override::Deliver(latency)) => {
                arrivals.push(self.now + (*latency).max(Duration::from_nanos(1)));
            }
            Some(Override::Pass) => arrivals.push(self.now + latency(self, fate.sequence, 0)),
            None => {
                for (copy, delivery) in (0..).zip(&fate.deliveries) {
                    if delivery.flip.is_none() {
                        arrivals.push(delivery.at + latency(self, fate.sequence, copy));
                    } else if link.to != NodeId::CLIENTS {
                        // The receiver drops a corrupted message because of its checksum.
                        let machine = self.machine_mut(link.to);
                        machine.counters.damaged += 1;
                        machine.counters.missed += u64::from(machine.absent);
                    }
                }
            }
        }
        fate
    }

    pub(super) fn message_arrives(&mut self, to: NodeId, envelope: Envelope) {
        let machine = self.machine_mut(to);
        machine.counters.missed += u64::from(machine.absent);
        let link = Link { from: envelope.from, to };
        let sequence = envelope.sequence;
        if machine.runs_program() {
            return self.deliver_to_program(link, &envelope.message);
        }
        if !machine.has_started() {
            return self.undelivered(link, sequence, "the node was down");
        }
        if machine.paused {
            if !machine.keep(Input::Message(envelope)) {
                machine.counters.overflowed += 1;
                self.switch.kernel_dropped(link);
                self.undelivered(link, sequence, "the receive buffer was full");
            }
            return;
        }
        self.receive(to, envelope);
    }

    /// Gives a message to the state machine.
    pub(super) fn receive(&mut self, to: NodeId, envelope: Envelope) {
        let Envelope { from, incarnation, message, .. } = envelope;
        let now = self.now;
        let attempts = self.clients.attempts();
        let machine = self.machine_mut(to);
        let latest = &mut machine.incarnations[usize::from(from.0) - 1];
        machine.counters.stale += u64::from(incarnation < *latest);
        *latest = incarnation.max(*latest);
        if !machine.count_message(now, attempts) && machine.has_started() {
            let last = plain_debug(&message);
            return self
                .crash(to, format!("a storm of messages in the second before {now}, such as\n{last:.200}"));
        }
        self.step(to, NodeInput::Message(from, message));
    }

    fn undelivered(&mut self, link: Link, sequence: u64, because: &'static str) {
        let at = self.now;
        self.tracer.record(|| TraceEvent::Undelivered { at, link, sequence, because: because.to_owned() });
    }
}

impl Breakpoints for SimWorld {
    fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        if breakpoints.iter().flat_map(|breakpoint| &breakpoint.points).any(|point| point.file().is_some()) {
            return Err(WorldError::Unsupported("hold nodes at file operations"));
        }
        self.events.retain(|event| !matches!(event, Event::Point { .. }));
        for (link, envelope) in self.trap.set_breakpoints(breakpoints) {
            self.transmit(link, envelope);
        }
        Ok(())
    }

    fn claim_message(&mut self, id: FaultId, kind: FaultKind) {
        let Some((event, lost)) = self.trap.claim(self.now, id, kind) else { return };
        self.tracer.record(|| event);
        for (link, envelope) in lost {
            self.discard(link, envelope);
        }
    }

    fn count_messages(&mut self) {
        self.trap.count_messages();
    }

    fn points(&mut self) -> Result<Vec<(Point, u64)>, WorldError> {
        Ok(self.trap.points())
    }
}
