//! The state of one TCP connection, and the segments that the harness forges on behalf of its two ends.

use std::net::SocketAddrV4;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{FaultId, FaultKind, Link, MessagePoint, NodeId, SilentConnection, Time};

use super::classes::Exchange;
use super::http2::{Frames, Http2};
use super::labels::Labels;
use super::{CALLER, LISTENER, Outgoing, Route};
use crate::packet::{Control, Segment};

/// For how long a blackhole still acknowledges the data of an end, counted from the first data that it drops.
const LAST_MESSAGE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Open,
    /// The packets wait in the queue of this fault. `None` means that a breakpoint holds them.
    Held(Option<FaultId>),
    /// The rest of a reply passes, and a reset follows.
    Finishing,
    Reset,
    Blackholed(FaultId),
    /// The machine of at least one end has lost power.
    Forgotten,
}

#[derive(Debug)]
pub(super) struct End {
    pub(super) node: NodeId,
    address: SocketAddrV4,
    /// The next sequence number that the other end expects, judging by the segments that were forwarded.
    next: u32,
    window: u16,
    pub(super) is_closed: bool,
    pub(super) has_lost_power: bool,
    /// When this end first sent data that a blackhole dropped.
    first_lost: Option<Time>,
    /// Whether this end has sent more data after the blackhole stopped acknowledging. TCP keeps
    /// retransmitting such data.
    is_repeating: bool,
}

#[derive(Debug)]
pub(super) struct Connection {
    /// The end that opened the connection (the caller), and the end that accepted it (the listener).
    pub(super) ends: [End; 2],
    /// The sequence number of the caller's SYN.
    pub(super) initial: u32,
    pub(super) is_accepted: bool,
    pub(super) state: State,
    /// When a segment was last forwarded, or when a fault broke the connection.
    pub(super) used: Time,
    pub(super) exchange: Exchange,
    pub(super) labels: Labels,
    http2: Option<Box<Http2>>,
    /// The class of the message that was held last.
    pub(super) held: Option<Arc<MessagePoint>>,
}

impl Connection {
    pub(super) fn new(now: Time, link: Link, syn: &Segment<'_>) -> Connection {
        let ends = [(link.from, syn.from), (link.to, syn.to)].map(|(node, address)| End {
            node,
            address,
            next: 0,
            window: 0,
            is_closed: false,
            has_lost_power: false,
            first_lost: None,
            is_repeating: false,
        });
        Connection {
            ends,
            initial: syn.sequence,
            is_accepted: false,
            state: State::Open,
            used: now,
            exchange: Exchange::default(),
            labels: Labels::default(),
            http2: None,
            held: None,
        }
    }

    /// Moves the connection to another state. A fault always begins by holding a message, and a broken
    /// connection never opens again: a new SYN creates a new `Connection`.
    pub(super) fn enter(&mut self, next: State) {
        let is_allowed = match (self.state, next) {
            // A fault claims the message that a breakpoint holds.
            (State::Held(before), State::Held(after)) => before.is_none() && after.is_some(),
            (State::Open, State::Held(_))
            | (State::Open | State::Finishing, State::Forgotten)
            | (State::Finishing | State::Blackholed(_), State::Reset)
            | (State::Held(_), _) => true,
            _ => false,
        };
        assert!(is_allowed, "a connection cannot go from {:?} to {next:?}", self.state);
        self.state = next;
    }

    /// The end that has sent a segment.
    pub(super) fn side(&self, segment: &Segment<'_>) -> usize {
        if self.ends[CALLER].address == segment.from { CALLER } else { LISTENER }
    }

    /// The link on which an end sends.
    pub(super) fn link(&self, side: usize) -> Link {
        Link { from: self.ends[side].node, to: self.ends[1 - side].node }
    }

    pub(super) fn port(&self) -> u16 {
        self.ends[LISTENER].address.port()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.ends.iter().all(|end| end.is_closed)
    }

    /// Whether a segment has the next data of its stream, and so is no retransmission.
    pub(super) fn is_next(&self, segment: &Segment<'_>) -> bool {
        !segment.data.is_empty() && segment.sequence == self.ends[self.side(segment)].next
    }

    /// The frames in a segment, if this is a connection of HTTP/2. It must get every segment with data, also
    /// those that a fault holds.
    pub(super) fn read_frames(&mut self, segment: &Segment<'_>) -> Option<Frames> {
        let side = self.side(segment);
        if self.http2.is_none() && side == CALLER && segment.sequence == self.initial.wrapping_add(1) {
            self.http2 = Http2::detect(segment.data).map(Box::new);
        }
        // A server may send its SETTINGS before it has the preface of the caller.
        if self.http2.is_none() && side != CALLER && matches!(segment.data, [0, 0, _, 4, 0, 0, 0, 0, 0, ..]) {
            return Some(Frames::default());
        }
        let http2 = self.http2.as_mut().filter(|_| !segment.data.is_empty())?;
        // Without its frames, any segment may have a message.
        Some(http2.read(side, segment).unwrap_or(Frames { path: None, has_data: true }))
    }

    /// Records a segment that goes on to its receiver.
    pub(super) fn pass(&mut self, now: Time, segment: &Segment<'_>) {
        let end = &mut self.ends[self.side(segment)];
        self.used = now;
        end.window = segment.window;
        match segment.control {
            Control::Reset => self.ends.iter_mut().for_each(|end| end.is_closed = true),
            Control::Syn => {
                end.next = segment.end();
                self.is_accepted |= segment.ack.is_some();
            }
            _ if segment.end().wrapping_sub(end.next).cast_signed() > 0 => end.next = segment.end(),
            _ => {}
        }
    }

    /// Forges a TCP reset that is sent to the end `side`. A kernel accepts a reset only with exactly the next
    /// sequence number, and answers a higher number with an acknowledgement. `expected` is the number from
    /// such an acknowledgement.
    pub(super) fn reset(&self, side: usize, expected: Option<u32>) -> Outgoing {
        let route = if self.ends[side].has_lost_power { Route::Local } else { Route::Forward };
        Outgoing { route, ..self.forge(side, Control::Reset, expected, None) }
    }

    /// Breaks the connection, and returns the resets for its two ends.
    pub(super) fn abort(&mut self) -> [Outgoing; 2] {
        self.enter(State::Reset);
        [CALLER, LISTENER].map(|side| self.reset(side, None))
    }

    /// Forges an acknowledgement without data that is sent to the end `side`. If `ack` is `None`, it covers
    /// all data of that end that was forwarded.
    pub(super) fn acknowledge(&self, side: usize, ack: Option<u32>) -> Outgoing {
        self.forge(side, Control::None, None, ack.or(Some(self.ends[side].next)))
    }

    /// Drops a segment of a blackholed connection, and returns an acknowledgement for its sender if one is
    /// due.
    ///
    /// TCP sends keepalive probes only while all its data is acknowledged. So the first message of each end
    /// is still acknowledged, as if a proxy had accepted the message and then failed.
    pub(super) fn swallow(&mut self, now: Time, segment: &Segment<'_>) -> Option<Outgoing> {
        let side = self.side(segment);
        if segment.data.is_empty() {
            return None;
        }
        let end = &mut self.ends[side];
        end.is_repeating = now >= *end.first_lost.get_or_insert(now) + LAST_MESSAGE;
        (!end.is_repeating).then(|| self.acknowledge(side, Some(segment.end())))
    }

    fn forge(&self, side: usize, control: Control, sequence: Option<u32>, ack: Option<u32>) -> Outgoing {
        let End { address: from, next, window, .. } = self.ends[1 - side];
        let to = self.ends[side].address;
        let sequence = sequence.unwrap_or(next);
        let packet = Segment { from, to, control, sequence, ack, window, data: &[] }.to_packet();
        Outgoing { link: self.link(1 - side), packet, route: Route::Forward }
    }

    /// Describes the connection if it is broken, and an end has not noticed that.
    pub(super) fn silence(
        &self,
        mut is_open: impl FnMut(NodeId, [u16; 2]) -> bool,
    ) -> Option<SilentConnection> {
        let cause = match self.state {
            State::Blackholed(_) => FaultKind::Blackhole,
            State::Forgotten => FaultKind::PowerOff,
            State::Open | State::Held(_) | State::Finishing | State::Reset => return None,
        };
        let side = [CALLER, LISTENER].into_iter().find(|side| {
            let own = &self.ends[*side];
            let other = &self.ends[1 - side];
            !own.has_lost_power && is_open(own.node, [own.address.port(), other.address.port()])
        })?;
        Some(SilentConnection {
            link: self.link(CALLER),
            port: self.port(),
            open_at: self.ends[side].node,
            is_awaited: side == CALLER && (self.exchange.is_awaited || cause == FaultKind::Blackhole),
            is_repeating: self.ends[side].is_repeating,
            cause,
            since: self.used,
        })
    }
}
