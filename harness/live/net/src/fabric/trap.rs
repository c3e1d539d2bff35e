//! Holds the messages of a reference system, or of a program for Maelstrom, at a breakpoint.

use rashomon_core::{
    AnySystem, Breakpoint, FaultId, FaultKind, Link, MessageTrap, Passage, Point, Roles, Time, TraceEvent,
};
use rashomon_process::frame;
use rashomon_process::notice::{Notice, Notices};

use crate::connections::{Outgoing, Route};

/// Holds whole messages at breakpoints.
#[derive(Debug)]
pub struct FrameTrap {
    /// The reference system that can decode the frames. `None` if the messages are lines of JSON.
    system: Option<AnySystem>,
    trap: MessageTrap<Vec<u8>>,
    /// The packets that the forwarding thread must send or drop next, in order.
    pub(super) outbox: Vec<Outgoing>,
}

impl FrameTrap {
    /// A trap without breakpoints, for nodes with these roles.
    pub fn new(system: Option<AnySystem>, roles: Roles) -> FrameTrap {
        FrameTrap { system, trap: MessageTrap::new(roles), outbox: Vec::new() }
    }

    /// Counts all messages from now on.
    pub fn count_messages(&mut self) {
        self.trap.count_messages();
    }

    /// The kind of the message in a datagram of a reference system.
    pub(super) fn kind_of_frame(&self, datagram: &[u8]) -> String {
        kind_of_frame(self.system.as_ref(), datagram)
    }

    /// Like [`FrameTrap::route`], for a packet with a datagram of a reference system.
    pub(super) fn route_frame(
        &mut self,
        now: Time,
        link: Link,
        packet: &[u8],
        datagram: &[u8],
        notices: &Notices,
    ) -> Option<Route> {
        let system = self.system;
        if system.is_none() || self.trap.is_idle() {
            return Some(Route::Forward);
        }
        let Ok(header) = frame::decode(datagram) else { return Some(Route::Forward) };
        self.route(
            now,
            link,
            packet,
            header.incarnation,
            || kind_of_frame(system.as_ref(), datagram),
            notices,
        )
    }

    /// Decides where a message from this `incarnation` of its sender goes; `None` if the trap holds it. The
    /// world is notified while the trap is locked, so that no notice is sent after its breakpoint was
    /// removed.
    pub(super) fn route(
        &mut self,
        now: Time,
        link: Link,
        packet: &[u8],
        incarnation: u32,
        kind: impl FnOnce() -> String,
        notices: &Notices,
    ) -> Option<Route> {
        match self.trap.route(now, link, incarnation, kind, || packet.to_vec()) {
            Passage::Pass => Some(Route::Forward),
            Passage::Drop => Some(Route::Drop),
            Passage::Held => None,
            Passage::Reached(node, point) => {
                if notices
                    .try_send(Notice::Held(node, Box::new(rashomon_core::Point::Message(point))))
                    .is_err()
                {
                    self.set_breakpoints(&[]);
                }
                None
            }
        }
    }

    /// Replaces the breakpoints, and releases the packets that no fault has claimed.
    pub fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) {
        let released = self.trap.set_breakpoints(breakpoints);
        self.send(released, Route::Forward);
    }

    /// Drops the held packets for the fault `id`.
    pub fn claim(&mut self, now: Time, id: FaultId, kind: FaultKind) -> Option<TraceEvent> {
        let (event, lost) = self.trap.claim(now, id, kind)?;
        self.send(lost, Route::Drop);
        Some(event)
    }

    /// The message points seen so far, each with its count.
    pub fn points(&self) -> Vec<(Point, u64)> {
        self.trap.points()
    }

    fn send(&mut self, packets: Vec<(Link, Vec<u8>)>, route: Route) {
        self.outbox.extend(packets.into_iter().map(|(link, packet)| Outgoing { link, packet, route }));
    }
}

fn kind_of_frame(system: Option<&AnySystem>, datagram: &[u8]) -> String {
    let Some(system) = system else { return String::new() };
    (system.messages.decode)(frame::payload(datagram)).as_ref().map_or_default(system.message_kind)
}
