//! The thread that forwards messages.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rashomon_core::switch::{Delivery, Fate};
use rashomon_core::{Link, NodeId, Time, TraceEvent};
use rashomon_process::clock::Clock;
use rashomon_process::frame;
use rashomon_process::notice::Notice;
use rashomon_process::poller::Poller;
use rashomon_process::trace::Label;

use super::delays::Delays;
use super::{Shared, pieces};
use crate::connections::{self, Outgoing, Passed, Route};
use crate::packet::Packet;
use crate::pcap::{self, PacketLog};
use crate::pipes;
use crate::ports::{Ports, Received};

/// Maximum number of messages forwarded from one port before serving other ports.
const BATCH: usize = 64;
pub(super) const WAKER: u64 = u32::MAX as u64;

/// Asks the switch about each message, and passes it on.
#[derive(Debug)]
pub(super) struct Forwarder<P> {
    ports: P,
    clock: Clock,
    shared: Arc<Shared>,
    poller: Poller,
    packets: Option<PacketLog>,
    delays: Delays,
}

impl<P: Ports> Forwarder<P> {
    /// Prepares to forward the messages of these ports.
    pub(super) fn new(
        ports: P,
        clock: Clock,
        shared: Arc<Shared>,
        poller: Poller,
        packets: Option<PacketLog>,
    ) -> io::Result<Forwarder<P>> {
        ports.register(&poller)?;
        Ok(Forwarder { ports, clock, shared, poller, packets, delays: Delays::default() })
    }

    /// Forwards messages until the fabric is stopped.
    pub(super) fn run(mut self) -> io::Result<()> {
        let mut ready: Vec<u64> = Vec::new();
        let mut buffer = vec![0; 64 * 1024];
        while !self.shared.stop.load(Ordering::SeqCst) {
            while let Some((link, sequence, message)) = self.delays.next_due(self.clock.now()) {
                self.deliver(link, sequence, &message);
            }
            self.ports.flush();
            let timeout = self.delays.first().map(|at| at.since(self.clock.now()));
            self.poller.wait(timeout, &mut ready)?;
            if ready.contains(&WAKER) {
                let outbox = self.shared.tracker().map(|mut tracker| std::mem::take(&mut tracker.outbox));
                self.send_all(outbox.unwrap_or_default());
                let outbox = self.shared.trap().map(|mut trap| std::mem::take(&mut trap.outbox));
                self.send_all(outbox.unwrap_or_default());
            }
            for port in ready.iter().filter(|token| **token != WAKER) {
                self.forward(*port as usize, &mut buffer)?;
            }
        }
        match self.packets.and_then(|packets| packets.close().error) {
            Some(error) => Err(io::Error::other(error)),
            None => Ok(()),
        }
    }

    /// Forwards the messages that wait at a port, as the switch decides.
    fn forward(&mut self, port: usize, buffer: &mut Vec<u8>) -> io::Result<()> {
        for _ in 0..BATCH {
            let (link, count) = match self.ports.receive(port, buffer, &self.poller)? {
                Received::Message(link, count) => (link, count),
                Received::OfService(node, count) => {
                    self.send_reply_of_service(node, &buffer[..count]);
                    continue;
                }
                Received::Handled => continue,
                Received::Stray => {
                    self.shared.strays.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                Received::Nothing => return Ok(()),
            };
            let message = &buffer[..count];
            let now = self.clock.now();
            let (route, seen, outbox) = self.track(now, link, message);
            self.send_all(outbox);
            if let Some(route) = route {
                self.send(now, link, message, route, seen);
            }
        }
        self.poller.again(port as u64);
        Ok(())
    }

    /// Asks the trap or the connection tracker where a packet goes. Also returns what the tracker knows
    /// of its message, and the packets that must be sent before it.
    fn track(&self, now: Time, link: Link, packet: &[u8]) -> (Option<Route>, Passed, Vec<Outgoing>) {
        if let Some(mut trap) = self.shared.trap() {
            let notices = &self.shared.notices;
            let route = match (P::datagram(packet), self.ports.incarnation(link.from)) {
                (Some(datagram), _) => trap.route_frame(now, link, packet, datagram, notices),
                (None, Some(incarnation)) => {
                    trap.route(now, link, packet, incarnation, || pipes::kind(packet), notices)
                }
                (None, None) => Some(Route::Forward),
            };
            return (route, Passed::default(), std::mem::take(&mut trap.outbox));
        }
        let Some(mut tracker) = self.shared.tracker() else {
            return (Some(Route::Forward), Passed::default(), Vec::new());
        };
        let route = tracker.route(now, link, packet);
        tracker.events.drain(..).for_each(|event| self.shared.tracer.record(event));
        // Notify the world while the tracker is locked, so that no notice is sent after its breakpoint was
        // removed. If the channel is full, release the message.
        if let Some((node, point)) = tracker.reached.take()
            && self
                .shared
                .notices
                .try_send(Notice::Held(node, Box::new(rashomon_core::Point::Message(point))))
                .is_err()
        {
            tracker.set_breakpoints(now, &[]);
        }
        (route, std::mem::take(&mut tracker.passed), std::mem::take(&mut tracker.outbox))
    }

    fn send_all(&mut self, outbox: Vec<Outgoing>) {
        for Outgoing { link, packet, route } in outbox {
            self.send(self.clock.now(), link, &packet, route, Passed::default());
        }
    }

    /// Asks the switch about a message, records its fate, and passes it on.
    fn send(&mut self, now: Time, link: Link, message: &[u8], route: Route, passed: Passed) {
        let mut fate = match route {
            Route::Forward => {
                let needs_name = self.shared.switch().needs_names();
                let name = if needs_name { self.name(message, &passed) } else { None };
                self.shared.switch().route_named(now, link, message.len(), name.as_deref())
            }
            Route::Drop => self.shared.switch().discard(link, message.len()),
            // An error is harmless: the node's socket retransmits, and then gets another reset.
            Route::Local => {
                let _ = self.ports.send(link, message);
                return;
            }
        };
        let latency = self.ports.latency(link, fate.sequence);
        fate.deliveries.iter_mut().for_each(|delivery| delivery.at = delivery.at + latency);
        self.trace(now, link, message, &fate, passed.label);
        if let Some(packets) = &self.packets {
            packets.packet(now, link.from, message, &pcap::comment(now, &fate));
        }
        if let Some(port) = P::accepts(message) {
            self.shared.add_connection(Link { from: link.to, to: link.from }, port);
        } else if link.to == NodeId::CLIENTS && P::needs_process(message) {
            self.shared.replies.fetch_add(1, Ordering::Relaxed);
        }
        // The links of a node without power are cut, so its messages never reach `deliver`. Count them as
        // missed here.
        if let Some(presence) = self.shared.presence.get(&link.to)
            && fate.applied.cut
            && P::needs_process(message)
        {
            presence.message_arrives();
        }
        if !P::HAS_LINES
            && let Some(pieces) = pieces::split(now, &fate, message)
        {
            for (delivery, piece) in pieces {
                self.schedule(link, fate.sequence, delivery, &piece, now);
            }
            return;
        }
        for delivery in fate.deliveries.iter().filter(|delivery| !P::HAS_LINES || delivery.flip.is_none()) {
            self.schedule(link, fate.sequence, *delivery, message, now);
        }
    }

    /// The name of the message that begins in a packet, as in its message point.
    fn name(&self, packet: &[u8], passed: &Passed) -> Option<String> {
        if P::HAS_LINES {
            return Some(pipes::kind(packet));
        }
        match self.shared.trap() {
            Some(trap) => P::datagram(packet).map(|datagram| trap.kind_of_frame(datagram)),
            None => passed.class.as_ref().map(|class| class.name.clone()),
        }
    }

    /// The request and this reply each take as long as a message between nodes, but do not pass the switch.
    fn send_reply_of_service(&mut self, node: NodeId, message: &[u8]) {
        let (link, now) = (Link { from: node, to: node }, self.clock.now());
        let sequence = self.shared.replies_of_services.fetch_add(1, Ordering::Relaxed);
        let at = now + self.ports.latency(link, 2 * sequence) + self.ports.latency(link, 2 * sequence + 1);
        self.schedule(link, sequence, Delivery { at, flip: None }, message, now);
    }

    /// Records a message. Of the packets that only kernels exchange, it records those that open or end a
    /// connection, and those that a fault has dropped.
    fn trace(&self, now: Time, link: Link, message: &[u8], fate: &Fate, label: Option<Label>) {
        let tracer = &self.shared.tracer;
        if let Some(label) = label {
            tracer.message(now, link, fate, || label);
        } else if P::HAS_LINES {
            // The clients record their own messages.
            if !link.is_of_clients() {
                tracer.message(now, link, fate, || pipes::label(message));
            }
        } else if tracer.has_content()
            && let Some(json) = P::datagram(message).map(frame::payload)
        {
            tracer.message(now, link, fate, || Label { json: Some(json.to_vec()), ..Label::default() });
        } else if let Some(packet) = Packet::parse(message)
            && (!packet.is_acknowledgement() || fate.deliveries.is_empty())
        {
            // The tracker and the clients record their messages under better names.
            let is_named =
                link.is_of_clients() || self.shared.tracker.is_some() && packet.datagram().is_none();
            let transport = is_named || !packet.has_data();
            tracer.message(now, link, fate, || {
                let decoded = packet.datagram().filter(|_| !transport).and_then(connections::of_datagram);
                decoded.unwrap_or_else(|| Label { kind: packet.kind(), transport, ..Label::default() })
            });
        }
    }

    /// Delivers one copy of a message, now or later.
    fn schedule(&mut self, link: Link, sequence: u64, delivery: Delivery, message: &[u8], now: Time) {
        if delivery.flip.is_none() && delivery.at <= now {
            return self.deliver(link, sequence, message);
        }
        let mut bytes = message.to_owned();
        if let Some(bit) = delivery.flip
            && let Some(byte) = bytes.get_mut(bit / 8)
        {
            *byte ^= 1 << (bit % 8);
        }
        if delivery.at <= now {
            return self.deliver(link, sequence, &bytes);
        }
        if !self.delays.add(delivery.at, link, sequence, bytes) {
            self.ports.observe_full_queue(link);
            self.refused(link, sequence);
        }
    }

    /// Passes a message to its receiver. The trace shows if the receiver is unavailable or the kernel
    /// refuses the message.
    fn deliver(&mut self, link: Link, sequence: u64, message: &[u8]) {
        let available = match self.shared.presence.get(&link.to) {
            Some(presence) if P::needs_process(message) => presence.message_arrives(),
            _ => true,
        };
        if self.ports.send(link, message).is_err() {
            self.refused(link, sequence);
        } else if !available {
            self.shared.tracer.missed(self.clock.now(), link, sequence);
        }
    }

    /// Records that a message did not reach its receiver although the switch let it through.
    fn refused(&self, link: Link, sequence: u64) {
        self.shared.switch().kernel_dropped(link);
        let because = "the network had no room for it".to_owned();
        self.shared.tracer.record(TraceEvent::Undelivered { at: self.clock.now(), link, sequence, because });
    }
}
