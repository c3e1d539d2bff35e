//! A node as a pure state machine: inputs in, effects out.
//!
//! # Persist before send
//!
//! A node's effects happen in the order in which it emits them. A [`persist`](Context::persist) or
//! [`checkpoint`](Context::checkpoint) holds back every message, reply and probe emitted after it, in that
//! step *and in later steps*, until the record is durable. So safety reads as line order: when the power
//! fails before a `persist` is durable, nothing below that line has happened. Timers are the node's own
//! memory and visible to no one else; they act at once.

use std::fmt::Debug;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::rpc::RpcError;
use crate::{BugInfo, NodeId, Probe, Rng, Time, Value};

/// The types that the nodes of one system exchange.
///
/// Messages and records are JSON on the wire and on disk, so that people can read a packet capture and a
/// log. The system's [`Links`](crate::Links) say how large a message may be, and how it is delivered.
pub trait Protocol: Sized + 'static {
    /// A message between nodes.
    type Message: Clone + Debug + Serialize + DeserializeOwned + Send;
    /// The name of a timer. Setting a timer again reschedules it.
    type Timer: Clone + Debug + Ord + Send;
    /// A record of the node's log. A node gets its records back when it starts again.
    type Record: Clone + Debug + Serialize + DeserializeOwned + Send;
    /// A client's request.
    type Request: Clone + Debug + DeserializeOwned + Send;
    /// The answer to a request that succeeded.
    type Reply: Clone + Debug + Serialize + Send;
    /// A node's report about itself, for invariants and plans: an enum with named fields, or `()`.
    type Probe: Probe;

    /// The name of a message in the trace, and for faults that wait for it. The default is the name of its
    /// variant. Override it if a variant only wraps another message.
    fn kind(message: &Self::Message) -> String {
        crate::variant_name(message)
    }
}

/// Identifies a client's request until the node replies to it. A ticket is not valid after the node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// An action that a node requests from its world.
#[derive(Debug)]
pub enum Effect<P: Protocol> {
    /// Append the record to the log, and hold back later effects until the record is durable.
    Persist(P::Record),
    /// Replace the whole log by these records, and hold back later effects until the records are durable.
    Checkpoint(Vec<P::Record>),
    /// Send a message to another node.
    Send(NodeId, P::Message),
    /// Answer a client.
    Reply(Ticket, Result<P::Reply, RpcError>),
    /// Fire the timer after this much of the node's monotonic time; replaces a timer of the same name.
    SetTimer(P::Timer, Duration),
    /// Cancel the timer.
    CancelTimer(P::Timer),
    /// Report to the harness.
    Probe(P::Probe),
}

/// A node's interface to the world while it handles one input.
pub struct Context<'a, P: Protocol> {
    me: NodeId,
    now: Time,
    bugs: &'a [String],
    small_limits: bool,
    slowdown: u8,
    rng: &'a mut Rng,
    effects: &'a mut Vec<Effect<P>>,
}

impl<'a, P: Protocol> Context<'a, P> {
    /// A context for one step. `now` is the node's wall clock; the effects are appended to `effects`.
    #[doc(hidden)]
    pub fn new(
        me: NodeId,
        now: Time,
        bugs: &'a [String],
        rng: &'a mut Rng,
        effects: &'a mut Vec<Effect<P>>,
    ) -> Self {
        Context { me, now, bugs, small_limits: false, slowdown: 1, rng, effects }
    }

    /// Makes [`Context::limit`] return its small value, so that queues and batches fill up in a short run.
    #[must_use]
    #[doc(hidden)]
    pub fn with_small_limits(self, small_limits: bool) -> Self {
        Context { small_limits, ..self }
    }

    /// Sets the factor by which [`work`](Context::work) is slowed.
    #[must_use]
    #[doc(hidden)]
    pub fn with_slowdown(self, slowdown: u8) -> Self {
        Context { slowdown, ..self }
    }

    /// The size of a queue, a batch or a buffer. Some simulations use `small`, so that the limit is reached.
    pub fn limit(&self, usual: usize, small: usize) -> usize {
        if self.small_limits { small } else { usual }
    }

    /// The node itself.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// The node's wall clock, which may be wrong and may jump. Timers do not follow it.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Whether this seeded bug is enabled.
    pub fn has(&self, bug: BugInfo) -> bool {
        self.bugs.iter().any(|name| name == bug.name)
    }

    /// The node's own stream of random numbers.
    pub fn rng(&mut self) -> &mut Rng {
        self.rng
    }

    /// Lets an embedded node handle an input, in a context of its own. Returns its effects, which this node
    /// has to carry out in the same order.
    #[doc(hidden)]
    pub fn inner<Q: Protocol>(&mut self, input: impl FnOnce(&mut Context<'_, Q>)) -> Vec<Effect<Q>> {
        let mut effects = Vec::new();
        let inner = Context::new(self.me, self.now, self.bugs, self.rng, &mut effects);
        input(&mut inner.with_small_limits(self.small_limits).with_slowdown(self.slowdown));
        effects
    }

    /// Appends an effect. Panics if one step emits too many, because an endless loop in a node would
    /// otherwise fill the memory and leave the simulation without a verdict.
    fn emit(&mut self, effect: Effect<P>) {
        const MAX_EFFECTS: usize = 1_000_000;
        assert!(self.effects.len() < MAX_EFFECTS, "an endless loop: {MAX_EFFECTS} effects in one step");
        self.effects.push(effect);
    }

    /// Appends a record to the log. Nothing emitted from here on happens before it is durable.
    pub fn persist(&mut self, record: P::Record) {
        self.emit(Effect::Persist(record));
    }

    /// Replaces the whole log. A later start gets these records and those persisted after them.
    pub fn checkpoint(&mut self, records: Vec<P::Record>) {
        self.emit(Effect::Checkpoint(records));
    }

    /// Sends a message, with the guarantees of the system's [`Links`](crate::Links).
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        assert_ne!(to, self.me, "a node does not send to itself");
        self.emit(Effect::Send(to, message));
    }

    /// Sends a message to every node but this one.
    pub fn broadcast(&mut self, nodes: &[NodeId], message: &P::Message) {
        let me = self.me;
        for node in nodes.iter().filter(|node| **node != me) {
            self.emit(Effect::Send(*node, message.clone()));
        }
    }

    /// Answers a request with success.
    pub fn reply(&mut self, ticket: Ticket, reply: P::Reply) {
        self.emit(Effect::Reply(ticket, Ok(reply)));
    }

    /// Answers a request with an error. A definite code promises that the request has no effect, now or
    /// later.
    pub fn refuse(&mut self, ticket: Ticket, error: RpcError) {
        self.emit(Effect::Reply(ticket, Err(error)));
    }

    /// Sets or reschedules a timer.
    pub fn set_timer(&mut self, timer: P::Timer, after: Duration) {
        self.emit(Effect::SetTimer(timer, after));
    }

    /// Sets a timer that stands for a computation, such as a task. It takes longer if it begins on a slow
    /// node.
    pub fn work(&mut self, timer: P::Timer, usually: Duration) {
        self.set_timer(timer, usually * self.slowdown.into());
    }

    /// Cancels a timer.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.emit(Effect::CancelTimer(timer));
    }

    /// Reports something to the harness. Other nodes never see it.
    pub fn probe(&mut self, probe: P::Probe) {
        self.emit(Effect::Probe(probe));
    }
}

/// A node: a deterministic state machine. Every input is one call; all output goes through the context.
pub trait Node<P: Protocol>: Send {
    /// The process starts. Its durable records are already restored.
    fn on_start(&mut self, _cx: &mut Context<'_, P>) {}
    /// A message arrives.
    fn on_message(&mut self, _from: NodeId, _message: P::Message, _cx: &mut Context<'_, P>) {}
    /// A new connection to `peer` is open, and earlier messages in either direction may be lost. Only
    /// [`Links::Tcp`](crate::Links::Tcp) has connections. After a restart, this is called for each peer.
    fn on_reconnect(&mut self, _peer: NodeId, _cx: &mut Context<'_, P>) {}
    /// A timer fires.
    fn on_timer(&mut self, _timer: P::Timer, _cx: &mut Context<'_, P>) {}
    /// The current state of the node, for [invariants about recovery](crate::Invariant::once_recovered).
    fn status(&self) -> Option<P::Probe> {
        None
    }
    /// The node's state for a reader, as a small JSON object: `{"role": "leader", "term": 3}`.
    ///
    /// The trace records which fields change, and the report and the shell show them. No check reads them.
    /// This is called after each input of a traced run, so summarise anything that grows, such as a log.
    /// If it panics or returns more than 8 KiB, it is not called again until the node restarts.
    fn describe(&self) -> Option<Value> {
        None
    }
    /// A client sends a request. The node answers the ticket at most once, now or later. In a simulation, a
    /// second answer is a crash.
    fn on_request(&mut self, ticket: Ticket, _request: P::Request, cx: &mut Context<'_, P>) {
        cx.refuse(ticket, RpcError::wrong_role());
    }
}
