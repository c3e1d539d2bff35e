//! Tracks the TCP connections of the `tun` network, and injects faults into individual connections.
//!
//! Every packet passes the [`Tracker`] before the switch. A fault begins by holding one message and all that
//! follows on its connection. A `stall` later releases that queue, and so does a `reset` after a reply. The
//! other faults drop it.
//!
//! # Invariants
//!
//! - The tracker has no clock, socket or thread.
//! - The only data in a packet that the tracker creates is the start of a held message. So the bytes that
//!   arrive on a connection are always a prefix of the bytes that were sent.
//! - Its memory is bounded. The packets of a connection that it has evicted pass untouched.
//! - No fault hits a connection of the built-in clients, which are not under test.

mod connection;
mod classes;
mod naming;
mod formats;
mod http2;
mod labels;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{
    ArmedPoints, Breakpoint, CallEvent, FaultId, FaultKind, Link, MessagePoint, MessageRole, NodeId, OrderBy,
    SilentConnection, SmallMap, SmallSet, Time, TraceEvent,
};
use rashomon_process::trace::Label;
use rustc_hash::FxHashMap;

use crate::packet::{Control, Packet, Segment};
use classes::{Classes, ends_message};
use connection::{Connection, State};
use http2::Frames;

pub(crate) use labels::of_datagram;

/// The indices of the two ends of a connection. The caller is the end that opened the connection.
const CALLER: usize = 0;
const LISTENER: usize = 1;
/// Maximum number of connections. Closed ones are evicted first, and then those that were idle for longest.
const MAX_CONNECTIONS: usize = 50_000;
/// Maximum size of the queue of one connection in bytes. TCP repeats the packets that do not fit.
const MAX_QUEUE: usize = 1 << 20;
/// How long a node's process may keep running after its power has failed, until the kill takes effect.
const DYING: Duration = Duration::from_millis(200);

/// The two addresses of a connection, in ascending order.
type Key = [SocketAddrV4; 2];

/// Where a packet goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// The packet goes to the switch, which applies the faults of its link.
    Forward,
    /// The packet is recorded in the trace, and dropped.
    Drop,
    /// The packet bypasses the switch, so it reaches its receiver even though a power failure has cut the
    /// link.
    Local,
}

/// A packet that the tracker releases from a queue, or has forged.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) link: Link,
    pub(crate) packet: Vec<u8>,
    pub(crate) route: Route,
}

/// What the tracker knows of the message in a packet that has just passed.
#[derive(Debug, Default)]
pub(crate) struct Passed {
    /// The class of the message, if it begins in this packet.
    pub(crate) class: Option<Arc<MessagePoint>>,
    /// The label for the trace.
    pub(crate) label: Option<Label>,
}

/// A message that is held, with the later packets of its connection.
#[derive(Debug)]
struct Queue {
    key: Key,
    link: Link,
    class: Arc<MessagePoint>,
    packets: Vec<(Link, Vec<u8>)>,
    bytes: usize,
}

/// The connections of a run, and their faults.
#[derive(Debug)]
pub struct Tracker {
    connections: FxHashMap<Key, Connection>,
    /// How often the sender of each link has tried to open a connection.
    pub(crate) attempts: SmallMap<Link, u64>,
    classes: Classes,
    armed: ArmedPoints,
    /// The faults that name no class of message, and wait for the next suitable message of their nodes.
    waiting: SmallMap<FaultId, (FaultKind, Vec<NodeId>)>,
    /// The active faults that have hit a connection.
    hits: SmallSet<FaultId>,
    /// The held packets of each stall. The key is `None` for packets that a breakpoint holds and no fault has
    /// claimed yet.
    queues: SmallMap<Option<FaultId>, Queue>,
    /// The node and the message that have just reached a breakpoint. The forwarding thread takes this value
    /// and notifies the world.
    pub(crate) reached: Option<(NodeId, MessagePoint)>,
    /// The packets that the forwarding thread must send next, in order.
    pub(crate) outbox: Vec<Outgoing>,
    pub(crate) passed: Passed,
    /// What faults have done to messages. The caller moves these events to the trace.
    pub(crate) events: Vec<TraceEvent>,
}

impl Tracker {
    /// `roles` has the role of each node, and of the clients if they are programs.
    pub fn new(roles: impl IntoIterator<Item = (NodeId, String)>) -> Tracker {
        Tracker {
            connections: FxHashMap::default(),
            attempts: SmallMap::new(),
            classes: Classes::new(roles),
            armed: ArmedPoints::default(),
            waiting: SmallMap::new(),
            hits: SmallSet::new(),
            queues: SmallMap::new(),
            reached: None,
            outbox: Vec::new(),
            passed: Passed::default(),
            events: Vec::new(),
        }
    }

    /// Decides where a packet goes. Returns `None` if the tracker has put the packet in a queue, or
    /// in its outbox.
    pub(crate) fn route(&mut self, now: Time, link: Link, packet: &[u8]) -> Option<Route> {
        let Some(segment) = &Segment::of(packet) else { return Some(Route::Forward) };
        let key = [segment.from.min(segment.to), segment.from.max(segment.to)];
        if segment.control == Control::Syn
            && segment.ack.is_none()
            && self
                .connections
                .get(&key)
                .is_none_or(|old| old.initial != segment.sequence || old.state == State::Forgotten)
        {
            *self.attempts.entry(link).or_default() += 1;
            self.make_room();
            self.connections.insert(key, Connection::new(now, link, segment));
        }
        let Some(connection) = self.connections.get_mut(&key) else { return Some(Route::Forward) };
        let side = connection.side(segment);
        let is_reset = segment.control == Control::Reset;
        if (is_reset || segment.control == Control::Fin) && !connection.ends[side].is_closed {
            connection.ends[side].is_closed = true;
            if side == CALLER
                && let State::Held(Some(id)) | State::Blackholed(id) = connection.state
                && let Some(class) = &connection.held
            {
                self.events.push(intercepted(now, link, id, class, CallEvent::Closed));
            }
        }
        let frames = connection.read_frames(segment);
        match connection.state {
            State::Open => return self.route_open(now, key, (segment, frames.as_ref()), packet),
            State::Held(id) => {
                if let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.bytes < MAX_QUEUE) {
                    queue.bytes += packet.len();
                    queue.packets.push((link, packet.to_vec()));
                    return None;
                }
            }
            // The caller sends its next request, so the reply was complete.
            State::Finishing if side == CALLER && connection.is_next(segment) => {
                self.outbox.extend(connection.abort());
            }
            State::Finishing => {
                let is_last = connection.is_next(segment) && ends_message(segment);
                connection.pass(now, segment);
                self.outbox.push(Outgoing { link, packet: packet.to_vec(), route: Route::Forward });
                if is_last {
                    self.outbox.extend(connection.abort());
                }
                return None;
            }
            State::Blackholed(_) => self.outbox.extend(connection.swallow(now, segment)),
            State::Forgotten if !connection.ends[side].has_lost_power => return Some(Route::Forward),
            // After its reboot, the node answers packets of the forgotten connection with a reset that has no
            // acknowledgement. A real machine does the same, so this reset is forwarded.
            State::Forgotten if is_reset && segment.ack.is_none() => {
                connection.pass(now, segment);
                return Some(Route::Forward);
            }
            State::Reset | State::Forgotten if is_reset => {}
            // The process may run for a moment after the power failure. It gets no reset yet, because it must
            // not react to the failure.
            State::Forgotten if segment.control != Control::Fin && now < connection.used + DYING => {}
            State::Reset | State::Forgotten => self.outbox.push(connection.reset(side, segment.ack)),
        }
        Some(Route::Drop)
    }

    /// Lets a segment pass, unless it begins a message that a fault or a breakpoint waits for.
    fn route_open(
        &mut self,
        now: Time,
        key: Key,
        (segment, frames): (&Segment<'_>, Option<&Frames>),
        packet: &[u8],
    ) -> Option<Route> {
        let connection = self.connections.get_mut(&key).expect("the caller has found the connection");
        let side = connection.side(segment);
        let call = connection.link(CALLER);
        let port = connection.port();
        let is_prompted = connection.exchange.is_prompted();
        let mut begun = None;
        if connection.is_next(segment)
            && let Some(role) = connection.exchange.begin(now, side, segment)
        {
            let is_wanted = |name: &str| self.armed.has_name(name);
            let class = self.classes.add(
                (call, port),
                &mut connection.exchange,
                role,
                (segment.data, frames),
                is_wanted,
            );
            let link = connection.link(side);
            let takes_faults = self.classes.takes_faults(call);
            let fault = self.waiting.iter().find(|(_, (kind, nodes))| {
                let is_usual = (role == MessageRole::Request) == (*kind == FaultKind::Stall);
                takes_faults
                    && (nodes.contains(&call.from) || nodes.contains(&call.to))
                    && (is_usual || *kind != FaultKind::Blackhole && !connection.exchange.alternates())
            });
            let fault = fault.map(|(id, (kind, _))| (*id, *kind));
            let stopped = if takes_faults && fault.is_none() {
                let turn = self.armed.reach_turn(now, link.from, &class);
                turn.map(|node| (node, MessagePoint::clone(&class)))
                    .or_else(|| reach(&mut self.armed, call, &class))
            } else {
                None
            };
            if fault.is_some() || stopped.is_some() {
                let id = fault.map(|(id, _)| id);
                connection.enter(State::Held(id));
                let class = stopped.as_ref().map_or(class, |(_, point)| Arc::new(point.clone()));
                self.reached = stopped;
                connection.held = Some(Arc::clone(&class));
                let packets = vec![(link, packet.to_vec())];
                self.queues.insert(id, Queue { key, link, class, packets, bytes: packet.len() });
                if let Some((id, kind)) = fault {
                    self.inject(now, id, kind, &[]);
                }
                return None;
            }
            begun = Some(class);
        }
        // The built-in clients record their requests themselves.
        if connection.is_next(segment) && self.classes.takes_faults(call) {
            self.passed.label = match frames {
                Some(frames) => labels::of_frames(side, frames),
                None => connection.labels.next(side, segment, begun.as_deref(), is_prompted),
            };
        } else if matches!(segment.control, Control::Fin | Control::Reset) {
            self.passed.label = connection.labels.close(side);
        }
        self.passed.class = begun;
        connection.pass(now, segment);
        Some(Route::Forward)
    }

    fn make_room(&mut self) {
        if self.connections.len() < MAX_CONNECTIONS {
            return;
        }
        let rank = |key: &Key, own: &Connection| {
            let is_hit = matches!(own.state, State::Held(_) | State::Blackholed(_));
            (is_hit, !own.is_closed(), own.used, *key)
        };
        let mut ranks: Vec<_> = self.connections.iter().map(|(key, own)| rank(key, own)).collect();
        for (.., key) in ranks.select_nth_unstable(MAX_CONNECTIONS / 4).0 {
            self.connections.remove(key);
        }
    }

    /// Sets whether a node was started again, and is not ready yet.
    pub fn set_recovering(&mut self, node: NodeId, is_recovering: bool) {
        if is_recovering {
            self.classes.recovering.insert(node);
        } else {
            self.classes.recovering.remove(&node);
        }
    }

    /// Replaces the breakpoints, and releases a message that no fault has claimed.
    pub fn set_breakpoints(&mut self, now: Time, breakpoints: &[Breakpoint]) {
        self.end_hold(now, None, State::Open);
        self.armed.replace(breakpoints);
    }

    /// Makes the message that a breakpoint holds the target of the fault `id`.
    pub fn claim(&mut self, id: FaultId) {
        let Some(queue) = self.queues.remove(&None) else { return };
        if let Some(connection) =
            self.connections.get_mut(&queue.key).filter(|own| own.state == State::Held(None))
        {
            connection.enter(State::Held(Some(id)));
        }
        self.queues.insert(Some(id), queue);
    }

    /// Applies a fault to the message that it has claimed. A reset, stall or blackhole that has claimed no
    /// message waits for the next message of these nodes.
    pub fn inject(&mut self, now: Time, id: FaultId, kind: FaultKind, nodes: &[NodeId]) {
        let Some(Queue { link, class, .. }) = self.queues.get(&Some(id)) else {
            if kind.is_connection() {
                self.waiting.insert(id, (kind, nodes.to_vec()));
            }
            return;
        };
        self.waiting.remove(&id);
        if kind.is_connection() {
            self.hits.insert(id);
        }
        if class.role == MessageRole::AfterReply {
            self.events.push(intercepted(now, *link, id, class, CallEvent::Followed));
            return self.end_hold(now, Some(id), State::Finishing);
        }
        self.events.push(intercepted(now, *link, id, class, CallEvent::Hit));
        if matches!(kind, FaultKind::Reset | FaultKind::Blackhole) {
            self.pass_start_of_message(now, id);
        }
        match kind {
            FaultKind::Stall => {}
            FaultKind::Blackhole => self.end_hold(now, Some(id), State::Blackholed(id)),
            // A kill also resets the connection. Otherwise the sender's kernel would retransmit the held
            // message.
            _ => self.end_hold(now, Some(id), State::Reset),
        }
    }

    /// For every other fault, lets a part of its message through, so that the connection breaks inside the
    /// message. The id of the fault decides how much, so a replay does the same.
    fn pass_start_of_message(&mut self, now: Time, id: FaultId) {
        let eighths = [0, 4, 0, 7][id.0 as usize % 4];
        let Queue { key, link, packets, .. } = &self.queues[&Some(id)];
        if let Some(connection) =
            self.connections.get_mut(key).filter(|own| own.state == State::Held(Some(id)))
            && let Some(first) = Segment::of(&packets[0].1)
            && let Some([start, _]) = first.split(first.data.len() * eighths / 8)
            && !start.data.is_empty()
        {
            connection.pass(now, &start);
            self.outbox.push(Outgoing { link: *link, packet: start.to_packet(), route: Route::Forward });
        }
    }

    /// Ends a stall, or the wait for a message. Returns whether the fault has hit a connection.
    ///
    /// A blackhole of a client program ends with a reset. Such a program needs no timeout of its own, since
    /// the harness times its requests.
    pub fn heal(&mut self, now: Time, id: FaultId) -> bool {
        self.waiting.remove(&id);
        self.end_hold(now, Some(id), State::Open);
        for connection in self.connections.values_mut() {
            if connection.state == State::Blackholed(id) && connection.link(CALLER).is_of_clients() {
                self.outbox.extend(connection.abort());
            }
        }
        self.hits.remove(&id)
    }

    /// Stops holding the packets of a fault or breakpoint, and moves their connection to the state `next`.
    /// The packets are forwarded if that state is `Open` or `Finishing`, and dropped otherwise.
    fn end_hold(&mut self, now: Time, id: Option<FaultId>, next: State) {
        let Some(Queue { key, link, class, packets, .. }) = self.queues.remove(&id) else { return };
        let mut route = Route::Drop;
        let mut resets = Vec::new();
        // The connection is no longer held if a power failure has broken it in the meantime.
        if let Some(connection) = self.connections.get_mut(&key).filter(|own| own.state == State::Held(id)) {
            connection.enter(next);
            connection.used = now;
            let segments = packets.iter().filter_map(|(_, packet)| Segment::of(packet));
            match next {
                State::Open => {
                    route = Route::Forward;
                    segments.for_each(|segment| connection.pass(now, &segment));
                    if let Some(id) = id {
                        self.events.push(intercepted(now, link, id, &class, CallEvent::Released));
                    }
                }
                State::Finishing => {
                    route = Route::Forward;
                    let mut is_complete = false;
                    for segment in segments {
                        if connection.side(&segment) == LISTENER && connection.is_next(&segment) {
                            is_complete = ends_message(&segment);
                        }
                        connection.pass(now, &segment);
                    }
                    if is_complete {
                        resets.extend(connection.abort());
                    }
                }
                State::Blackholed(_) => {
                    // A dropped reply also carried the TCP acknowledgement of its request. Send that
                    // acknowledgement alone, so that the request is not retransmitted.
                    self.outbox.extend([CALLER, LISTENER].map(|side| connection.acknowledge(side, None)));
                    self.outbox.extend(segments.filter_map(|segment| connection.swallow(now, &segment)));
                    // A correct server may keep the locks of a silent client for hours.
                    if link.is_of_clients() {
                        resets.push(connection.reset(LISTENER, None));
                    }
                }
                _ => self.outbox.extend([CALLER, LISTENER].map(|side| connection.reset(side, None))),
            }
        }
        self.outbox.extend(packets.into_iter().map(|(link, packet)| Outgoing { link, packet, route }));
        self.outbox.extend(resets);
    }

    /// Makes a machine forget its connections to other nodes, whose ends stay open. Call it before the node
    /// is killed: the FIN of each socket is then answered by a reset, which removes the socket.
    pub fn power_off(&mut self, now: Time, node: NodeId) {
        // A handshake that is not answered yet can still succeed after the reboot.
        let is_lost =
            |own: &&mut Connection| own.is_accepted && !own.is_closed() && !own.link(CALLER).is_of_clients();
        for connection in self.connections.values_mut().filter(is_lost) {
            let Some(end) = connection.ends.iter_mut().find(|end| end.node == node) else { continue };
            end.has_lost_power = true;
            end.is_closed = true;
            // If a reply is held, its request has arrived. Acknowledge the request, so that the surviving
            // node does not retransmit it.
            if let State::Held(_) = connection.state {
                let survivor = if connection.ends[CALLER].node == node { LISTENER } else { CALLER };
                self.outbox.push(Outgoing { route: Route::Local, ..connection.acknowledge(survivor, None) });
                connection.exchange.is_awaited = true;
            }
            if matches!(connection.state, State::Open | State::Held(_) | State::Finishing) {
                connection.enter(State::Forgotten);
                connection.used = now;
            }
        }
    }

    /// The classes of messages that faults may hit, each with the number of its messages.
    pub fn points(&self) -> BTreeMap<MessagePoint, u64> {
        self.classes.seen()
    }

    /// The connections that a fault has broken, and that one end still keeps open. Connections on which a
    /// caller waits come first, and then the most recently broken. `is_open` says whether a node has a socket
    /// with this local and remote port.
    pub(crate) fn silent(&self, mut is_open: impl FnMut(NodeId, [u16; 2]) -> bool) -> Vec<SilentConnection> {
        let mut silent: Vec<_> =
            self.connections.values().filter_map(|own| own.silence(&mut is_open)).collect();
        silent.order_by_key(|own| {
            std::cmp::Reverse((own.is_awaited, own.open_at == own.link.from, own.since, own.link, own.port))
        });
        silent
    }
}

/// The node and the point of the breakpoint that a message reaches. A reply is also held for the moment after
/// it, so that the reset can follow before the caller sends its next request.
fn reach(armed: &mut ArmedPoints, call: Link, class: &MessagePoint) -> Option<(NodeId, MessagePoint)> {
    if let Some(node) = armed.count_down(call, class) {
        return Some((node, class.clone()));
    }
    let after = (class.role == MessageRole::Reply)
        .then(|| MessagePoint { role: MessageRole::AfterReply, ..class.clone() })?;
    Some((armed.count_down(call, &after)?, after))
}

fn intercepted(at: Time, link: Link, fault: FaultId, class: &MessagePoint, event: CallEvent) -> TraceEvent {
    let reply = matches!(class.role, MessageRole::Reply | MessageRole::AfterReply);
    TraceEvent::Intercepted { at, link, fault, kind: class.name.clone(), reply, event }
}

/// Passes any bytes to the parser and the tracker, for the fuzzer. Each part between two bytes `0xff` is used
/// as a packet, and as the data of a segment whose first byte selects sender, flags and fault.
#[doc(hidden)]
pub fn fuzz_packets(bytes: &[u8]) {
    let nodes = [NodeId(1), NodeId(2)];
    let mut tracker = Tracker::new(nodes.map(|node| (node, node.to_string())));
    let mut next = [0; 2];
    for (number, part) in (0..).zip(bytes.split(|byte| *byte == 0xff)) {
        let Some((&choice, data)) = part[..part.len().min(9000)].split_first() else { continue };
        let now = Time(u64::from(number) * 1_500_000);
        let side = usize::from(choice & 1);
        let link = Link { from: nodes[side], to: nodes[1 - side] };
        let _ = Packet::parse(data)
            .map(|packet| (packet.kind(), packet.needs_process(), packet.accepting_port()));
        tracker.route(now, link, data);
        let [from, to] = [link.from, link.to].map(|node| SocketAddrV4::new(u32::from(node.0).into(), 1));
        let control =
            [Control::Syn, Control::Push, Control::Fin, Control::Reset][usize::from(choice >> 1 & 3)];
        let ack = (choice & 7 > 0).then_some(next[1 - side]);
        let segment = Segment { from, to, control, sequence: next[side], ack, window: 1, data };
        next[side] = segment.end();
        tracker.route(now, link, &segment.to_packet());
        match choice >> 5 {
            3 => tracker.inject(now, FaultId(number), FaultKind::Reset, &nodes),
            4 => tracker.inject(now, FaultId(number), FaultKind::Stall, &nodes),
            5 => tracker.inject(now, FaultId(number), FaultKind::Blackhole, &nodes),
            6 => _ = tracker.heal(now, FaultId(data.len() as u32)),
            7 => tracker.power_off(now, link.from),
            _ => {}
        }
    }
    let _ = (tracker.points(), tracker.silent(|_, _| true));
}
