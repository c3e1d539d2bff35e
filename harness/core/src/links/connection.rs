//! One end of the successive connections between two nodes.
//!
//! A connection is identified by the epochs of its two ends. Epochs only grow, and a connection closes only
//! when one of them does. So a packet of an earlier connection is never mistaken for a current one.

use std::collections::VecDeque;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::packet::{Epoch, Header, Packet, Payload, Segment, split};
use crate::SmallMap;

/// The interval of delayed acknowledgements, and of attempts to connect.
pub(super) const TICK: Duration = Duration::from_millis(50);
/// Number of ticks after which a segment is sent again.
const RETRANSMIT_TICKS: u64 = 4;
/// A connection breaks after more ticks than this without an acknowledgement.
const TIMEOUT_TICKS: u64 = 20;
/// Maximum number of unacknowledged bytes. More would overflow the buffer of a socket.
const WINDOW: usize = 256 << 10;
/// A connection breaks if a message is sent while more bytes than this are queued.
const MAX_QUEUED: usize = 256 << 20;
/// Number of received segments after which an acknowledgement is not delayed.
const ACK_EVERY: u32 = 16;

/// What a connection passes to the node above it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Delivery<M> {
    Reconnected,
    Message(M),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The process has just started. Messages wait for its first connection.
    Starting,
    Open,
    /// Messages are lost until the next connection opens.
    Broken,
}

pub(super) struct Connection<M> {
    state: State,
    epoch: Epoch,
    peer_epoch: Option<Epoch>,
    sender: Sender<M>,
    receiver: Receiver<M>,
    /// Whether the peer needs a packet now, even one without data.
    must_send: bool,
}

impl<M: Clone + Serialize + DeserializeOwned> Connection<M> {
    /// The end in the `incarnation`th process of a node, counted from 1.
    pub(super) fn new(incarnation: u32) -> Self {
        Connection {
            state: State::Starting,
            epoch: Epoch { start: incarnation, resets: 0 },
            peer_epoch: None,
            sender: Sender::new(),
            receiver: Receiver::new(),
            must_send: true,
        }
    }

    pub(super) fn send(&mut self, message: M, kind: fn(&M) -> String) {
        if self.sender.queued_bytes > MAX_QUEUED {
            self.reset();
        }
        if self.state != State::Broken {
            self.sender.enqueue(message, kind);
        }
    }

    pub(super) fn receive(&mut self, Packet(payload, header): Packet<M>) -> Vec<Delivery<M>> {
        let mut deliveries = Vec::new();
        if Some(header.from) < self.peer_epoch {
            return deliveries;
        }
        if Some(header.from) > self.peer_epoch && self.state == State::Open {
            self.close();
        }
        self.peer_epoch = Some(header.from);
        self.must_send |= matches!(payload, Payload::Connect);
        if header.to != Some(self.epoch) {
            return deliveries;
        }
        if self.state != State::Open {
            self.state = State::Open;
            self.sender.silent_ticks = 0;
            if self.epoch != Epoch::FIRST || header.from != Epoch::FIRST {
                deliveries.push(Delivery::Reconnected);
            }
        }
        self.sender.acknowledge(header.ack);
        if let Payload::Data(number, segment) = payload {
            self.receiver.receive(number, segment, &mut deliveries);
            self.must_send |= self.receiver.unacknowledged >= ACK_EVERY;
        }
        deliveries
    }

    /// Whether [`tick`](Self::tick) has anything to do.
    pub(super) fn needs_tick(&self) -> bool {
        self.state != State::Open || self.sender.has_data() || self.receiver.unacknowledged > 0
    }

    pub(super) fn tick(&mut self) {
        self.sender.tick();
        if self.sender.silent_ticks > TIMEOUT_TICKS {
            self.reset();
        }
        self.must_send |= self.state != State::Open || self.receiver.unacknowledged > 0;
    }

    /// The next packet to send. Call it after each input, until it returns `None`.
    pub(super) fn transmit(&mut self) -> Option<Packet<M>> {
        let payload = match self.state {
            State::Open => self.sender.transmit().or(self.must_send.then_some(Payload::Ack))?,
            State::Starting | State::Broken => self.must_send.then_some(Payload::Connect)?,
        };
        self.must_send = false;
        self.receiver.unacknowledged = 0;
        Some(Packet(payload, Header { from: self.epoch, to: self.peer_epoch, ack: self.receiver.next }))
    }

    /// Closes the connection from this end. The peer closes its end when it sees the new epoch.
    fn reset(&mut self) {
        self.epoch.resets += 1;
        self.close();
    }

    fn close(&mut self) {
        self.state = State::Broken;
        self.sender = Sender::new();
        self.receiver = Receiver::new();
    }
}

struct Sender<M> {
    /// The segments that are not acknowledged, each with its size. The first has the number `acknowledged`.
    queue: VecDeque<(Segment<M>, usize)>,
    queued_bytes: usize,
    acknowledged: u64,
    /// The number of the first segment that was never sent.
    next: u64,
    bytes_in_flight: usize,
    /// The tick at which to send a segment again, and its number, in order of time.
    retransmissions: VecDeque<(u64, u64)>,
    ticks: u64,
    /// Number of ticks for which data has waited without an acknowledgement.
    silent_ticks: u64,
}

impl<M: Clone + Serialize> Sender<M> {
    fn new() -> Self {
        Sender {
            queue: VecDeque::new(),
            queued_bytes: 0,
            acknowledged: 0,
            next: 0,
            bytes_in_flight: 0,
            retransmissions: VecDeque::new(),
            ticks: 0,
            silent_ticks: 0,
        }
    }

    fn has_data(&self) -> bool {
        !self.queue.is_empty()
    }

    fn enqueue(&mut self, message: M, kind: fn(&M) -> String) {
        for (segment, bytes) in split(message, kind) {
            self.queued_bytes += bytes;
            self.queue.push_back((segment, bytes));
        }
    }

    fn acknowledge(&mut self, count: u64) {
        while self.acknowledged < count.min(self.next) {
            let (_, bytes) = self.queue.pop_front().expect("a segment in flight is in the queue");
            self.queued_bytes -= bytes;
            self.bytes_in_flight -= bytes;
            self.acknowledged += 1;
            self.silent_ticks = 0;
        }
    }

    fn tick(&mut self) {
        self.ticks += 1;
        if self.has_data() {
            self.silent_ticks += 1;
        }
    }

    fn transmit(&mut self) -> Option<Payload<M>> {
        let number = self.next_retransmission().or_else(|| self.next_in_window())?;
        self.retransmissions.push_back((self.ticks + RETRANSMIT_TICKS, number));
        let (segment, _) = &self.queue[(number - self.acknowledged) as usize];
        Some(Payload::Data(number, segment.clone()))
    }

    fn next_retransmission(&mut self) -> Option<u64> {
        loop {
            let (_, number) = self.retransmissions.pop_front_if(|(due, _)| *due <= self.ticks)?;
            if number >= self.acknowledged {
                return Some(number);
            }
        }
    }

    fn next_in_window(&mut self) -> Option<u64> {
        let number = self.next;
        let (_, bytes) = self.queue.get((number - self.acknowledged) as usize)?;
        if self.bytes_in_flight + bytes > WINDOW {
            return None;
        }
        self.bytes_in_flight += bytes;
        self.next += 1;
        Some(number)
    }
}

struct Receiver<M> {
    /// The number of the first missing segment.
    next: u64,
    /// The segments after a gap. The sender's window bounds them.
    early: SmallMap<u64, Segment<M>>,
    /// The beginning of the JSON of a large message.
    partial: String,
    /// Number of segments that arrived since the last packet to the peer.
    unacknowledged: u32,
}

impl<M: DeserializeOwned> Receiver<M> {
    fn new() -> Self {
        Receiver { next: 0, early: SmallMap::new(), partial: String::new(), unacknowledged: 0 }
    }

    fn receive(&mut self, number: u64, segment: Segment<M>, deliveries: &mut Vec<Delivery<M>>) {
        // A duplicate counts too, since its first acknowledgement may be lost.
        self.unacknowledged += 1;
        if number >= self.next {
            self.early.insert(number, segment);
        }
        while let Some(segment) = self.early.remove(&self.next) {
            self.next += 1;
            deliveries.extend(self.assemble(segment).map(Delivery::Message));
        }
    }

    /// Returns the message that this segment completes.
    fn assemble(&mut self, segment: Segment<M>) -> Option<M> {
        match segment {
            Segment::Whole(message) => Some(message),
            Segment::Part { json, ends } => {
                self.partial.push_str(&json);
                ends?;
                let json = std::mem::take(&mut self.partial);
                Some(serde_json::from_str(&json).expect("a message survives its own encoding"))
            }
        }
    }
}
