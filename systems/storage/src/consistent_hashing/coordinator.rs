//! The coordinator: the node that a client asks. It executes the operation in two phases.
//!
//! 1. **Query**: it asks the key's replicas for their copies, and merges those of a quorum.
//! 2. **Store**: it sends the result, with the client's change, to the replicas. When a quorum has it, the
//!    change is done.
//!
//! The two systems differ in four places. In `dynamo`
//!
//! - a read returns after the first phase. What it sends to replicas that lack something is a *read repair*,
//!   and it does not wait for them (Dynamo, 5). In `consistent_hashing` this step is the *write-back*, and
//!   the client waits for it (Attiya et al.);
//! - the quorum is *sloppy*: if replicas do not answer, the next nodes on the ring take their place (Dynamo,
//!   4.6);
//! - a quorum is R or W nodes, and not a majority;
//! - a client of a register gets its version as a *context*, and sends it with the next request.

use rashomon_core::rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallMap, Ticket};

use super::bugs::{
    CONTEXT_IGNORED, LAST_WRITE_WINS, NO_WRITE_BACK, NUMBER_REUSED, SAME_NUMBER_TWICE, SLOPPY_QUORUM,
};
use super::config::{Cx, Promise};
use super::node::{MESSAGE_BYTES, RingNode};
use super::object::{Object, Sibling, Version};
use super::protocol::{Ask, Message, OpId, Probe, Reply, Timer};
use super::ring::Epoch;

/// How often a message is repeated before the operation is given up.
const MAX_REPETITIONS: u32 = 10;

/// An operation in progress.
#[derive(Debug)]
pub(super) struct Operation {
    ticket: Ticket,
    ask: Ask,
    phase: Phase,
    /// The nodes that take part: the key's replicas, and in a sloppy quorum others in their place.
    asked: Vec<NodeId>,
    /// The answers of this phase. In the first one, each is a copy of the key.
    answers: SmallMap<NodeId, Object>,
    /// How often the messages of this phase were repeated.
    repetitions: u32,
}

#[derive(Clone, Debug, PartialEq)]
enum Phase {
    Query,
    /// Stores this object.
    Store(Object),
}

impl Operation {
    pub(super) fn describe(&self) -> String {
        let phase = if self.phase == Phase::Query { "query" } else { "store" };
        format!(
            "{phase} key {:.20} at {:?}, answered by {:?}",
            self.ask.key(),
            self.asked,
            Vec::from_iter(self.answers.keys())
        )
    }
}

impl RingNode {
    /// Starts an operation.
    ///
    /// A change of a set gets its number from the coordinator's own copy, which must have all earlier changes
    /// of that node. So one of the replicas must coordinate it (Dynamo, 4.4 and 4.5).
    pub(super) fn start(&mut self, ticket: Ticket, ask: Ask, cx: &mut Cx<'_>) {
        let replicas = self.replicas(ask.key());
        if ask.is_change_of_set() && !replicas.contains(&self.config.me) {
            let other = replicas[cx.rng().random_range(0..replicas.len())];
            return cx.refuse(ticket, RpcError::unavailable("not a replica of the key", Some(other)));
        }
        let mut op = OpId(cx.rng().random());
        while self.operations.contains_key(&op) {
            op = OpId(cx.rng().random());
        }
        cx.probe(Probe::Begin { op });
        let (phase, answers) = (Phase::Query, SmallMap::new());
        let operation = Operation { ticket, ask, phase, asked: replicas, answers, repetitions: 0 };
        self.operations.insert(op, operation);
        self.start_phase(op, cx);
    }

    /// Starts the present phase of every operation again, in another ring: the answers of two rings never
    /// form a quorum.
    pub(super) fn restart_phases(&mut self, cx: &mut Cx<'_>) {
        for op in self.operations.keys().copied().collect::<Vec<_>>() {
            if let Some(operation) = self.operations.get_mut(&op) {
                operation.asked = self.now.nodes(operation.ask.key(), self.config.replicas);
            }
            self.start_phase(op, cx);
        }
    }

    fn start_phase(&mut self, op: OpId, cx: &mut Cx<'_>) {
        let Some(operation) = self.operations.get_mut(&op) else { return };
        operation.repetitions = 0;
        operation.answers.clear();
        cx.set_timer(Timer::Operation(op), self.config.retry);
        self.ask_others(op, cx);
        self.answer_myself(op, cx);
    }

    /// Sends the message of this phase to every node that has not answered.
    fn ask_others(&self, op: OpId, cx: &mut Cx<'_>) {
        let Some(operation) = self.operations.get(&op) else { return };
        let (epoch, key) = (self.ring.epoch, operation.ask.key().to_owned());
        let message = match &operation.phase {
            Phase::Query => Message::Query { op, epoch, key },
            Phase::Store(object) => Message::Store { op, epoch, key, object: object.clone() },
        };
        let silent = operation.asked.iter().filter(|node| !operation.answers.contains_key(node));
        cx.broadcast(&silent.copied().collect::<Vec<_>>(), &message);
    }

    /// Answers as a replica, under the same conditions as the others.
    fn answer_myself(&mut self, op: OpId, cx: &mut Cx<'_>) {
        let (me, epoch) = (self.config.me, self.ring.epoch);
        let Some(operation) = self.operations.get(&op).filter(|operation| operation.asked.contains(&me))
        else {
            return;
        };
        let (key, phase) = (operation.ask.key().to_owned(), operation.phase.clone());
        if !self.has_key(&key) {
            return;
        }
        match phase {
            Phase::Query => {
                self.report_inherited(&key, cx);
                self.on_found(me, op, epoch, self.object(&key), cx);
            }
            Phase::Store(object) => {
                self.store(&key, &object, cx);
                self.on_stored(me, op, epoch, cx);
            }
        }
    }

    /// Whether enough nodes have answered this phase.
    fn is_quorum(&self, op: OpId, operation: &Operation, cx: &mut Cx<'_>) -> bool {
        let replicas = self.replicas(operation.ask.key());
        let needed = match (self.config.promise, &operation.phase) {
            (Promise::Strict, _) => replicas.len() / 2 + 1,
            (Promise::Eventual { reads, .. }, Phase::Query) => reads.min(replicas.len()),
            (Promise::Eventual { writes, .. }, Phase::Store(_)) => writes.min(replicas.len()),
        };
        // Require at least one real replica. Anti-entropy never updates the copies of stand-ins, so a quorum
        // of stand-ins alone could keep returning stale data.
        let has_replica = replicas.iter().any(|node| operation.answers.contains_key(node));
        if operation.answers.len() < needed || !(has_replica || self.config.is_strict()) {
            return false;
        }
        let version = |copy: &Object| match &operation.phase {
            Phase::Query => copy.version,
            Phase::Store(object) => object.version,
        };
        cx.probe(Probe::Quorum {
            op,
            epoch: self.ring.epoch,
            key: operation.ask.key().to_owned(),
            is_query: matches!(operation.phase, Phase::Query),
            replicas: replicas.into_iter().collect(),
            most_replicas: self.config.replicas,
            answers: operation.answers.iter().map(|(node, copy)| (*node, version(copy))).collect(),
        });
        true
    }

    /// Handles a replica's answer to a query. A quorum of answers ends the first phase.
    pub(super) fn on_found(&mut self, from: NodeId, op: OpId, epoch: Epoch, object: Object, cx: &mut Cx<'_>) {
        let is_current = |operation: &&mut Operation| operation.phase == Phase::Query;
        let Some(operation) = self.operations.get_mut(&op).filter(is_current) else { return };
        if epoch != self.ring.epoch {
            return;
        }
        operation.answers.insert(from, object);
        let operation = &self.operations[&op];
        if !self.is_quorum(op, operation, cx) {
            return;
        }
        let ask = operation.ask.clone();
        // The node's own copy has every change that it has coordinated, also since it was asked.
        let mut object = if cx.has(SAME_NUMBER_TWICE) { Object::default() } else { self.object(ask.key()) };
        operation.answers.values().for_each(|copy| object.merge(copy));
        // A sloppy quorum may lack what this client has seen before.
        if let Ask::Read { context: Some(seen), .. } | Ask::Write { context: Some(seen), .. } = ask
            && !cx.has(CONTEXT_IGNORED)
        {
            object.version = object.version.max(seen);
        }
        match ask {
            Ask::Read { .. } | Ask::ReadSet { .. } => {
                // If all copies in the quorum equal the result, no write-back is needed.
                let is_stored = operation.answers.values().all(|copy| *copy == object);
                if is_stored || !self.config.is_strict() || cx.has(NO_WRITE_BACK) {
                    return self.repair(op, &object, cx);
                }
            }
            Ask::Write { .. } | Ask::Delete { .. } => {
                let value = if let Ask::Write { value, .. } = ask { Some(value) } else { None };
                let number = if cx.has(LAST_WRITE_WINS) {
                    cx.now().0
                } else {
                    object.version.number.saturating_add(1)
                };
                object.version = Version { number, tie_breaker: op.0, value };
            }
            Ask::Add { element, .. } => {
                // A set travels in one message. Nodes add to it without waiting for each other, so each has a
                // share.
                if object.bytes_added_by(self.config.me) >= MESSAGE_BYTES / self.config.nodes.len() {
                    return self.refuse(op, ErrorCode::Abort, "this node's share of the set is full", cx);
                }
                let number = object.next_change(self.config.me);
                object.siblings.insert(Sibling(self.config.me, number, element));
            }
            Ask::Remove { element, .. } => {
                let before = object.siblings.len();
                object.siblings.retain(|sibling| sibling.2 != element);
                if object.siblings.len() == before {
                    return self.refuse(op, ErrorCode::PreconditionFailed, "no such element", cx);
                }
                object.next_change(self.config.me);
            }
        }
        // Persist the change before another node sees it. Otherwise this node could reuse its number after a
        // restart.
        if ask.is_change_of_set() && !cx.has(NUMBER_REUSED) {
            self.store(ask.key(), &object, cx);
        }
        if let Some(operation) = self.operations.get_mut(&op) {
            operation.phase = Phase::Store(object);
            self.start_phase(op, cx);
        }
    }

    /// Answers a read at once, and sends the result to those that lacked something.
    fn repair(&mut self, op: OpId, object: &Object, cx: &mut Cx<'_>) {
        let Some(operation) = self.finish(op, object, cx) else { return };
        for (node, _) in operation.answers.iter().filter(|(_, copy)| *copy != object) {
            let key = operation.ask.key().to_owned();
            if *node == self.config.me {
                self.store(&key, object, cx);
            } else {
                cx.send(*node, Message::Repair { key, object: object.clone() });
            }
        }
    }

    /// Handles a replica's confirmation that it has stored the object. A quorum of confirmations completes
    /// the operation.
    pub(super) fn on_stored(&mut self, from: NodeId, op: OpId, epoch: Epoch, cx: &mut Cx<'_>) {
        let is_current = |operation: &&mut Operation| operation.phase != Phase::Query;
        let Some(operation) = self.operations.get_mut(&op).filter(is_current) else { return };
        if epoch != self.ring.epoch {
            return;
        }
        operation.answers.insert(from, Object::default());
        let operation = &self.operations[&op];
        if let Phase::Store(object) = &operation.phase
            && self.is_quorum(op, operation, cx)
        {
            let (object, key) = (object.clone(), operation.ask.key().to_owned());
            if self.config.is_strict() {
                cx.probe(Probe::Acknowledged { key, epoch, version: object.version });
            }
            self.finish(op, &object, cx);
        }
    }

    /// Answers the client.
    fn finish(&mut self, op: OpId, object: &Object, cx: &mut Cx<'_>) -> Option<Operation> {
        let operation = self.operations.remove(&op)?;
        cx.cancel_timer(Timer::Operation(op));
        let key = operation.ask.key().to_owned();
        let context = (!self.config.is_strict()).then_some(object.version);
        let reply = match operation.ask {
            Ask::Read { .. } => Reply::ReadOk { value: object.version.value, context },
            Ask::Write { .. } => Reply::WriteOk { context },
            Ask::Delete { .. } => Reply::DeleteOk,
            Ask::ReadSet { .. } => {
                cx.probe(Probe::Read { op, key, seen: object.seen.clone() });
                Reply::ReadSetOk { value: object.siblings.iter().map(|sibling| sibling.2).collect() }
            }
            Ask::Add { .. } | Ask::Remove { .. } => {
                cx.probe(Probe::Changed { key, number: object.seen[&self.config.me] });
                if matches!(operation.ask, Ask::Add { .. }) { Reply::AddOk } else { Reply::RemoveOk }
            }
        };
        cx.reply(operation.ticket, reply);
        Some(operation)
    }

    fn refuse(&mut self, op: OpId, code: ErrorCode, reason: &str, cx: &mut Cx<'_>) {
        cx.cancel_timer(Timer::Operation(op));
        if let Some(operation) = self.operations.remove(&op) {
            cx.refuse(operation.ticket, RpcError::new(code, reason));
        }
    }

    /// Some nodes have not answered in time: repeats their messages. A sloppy quorum also asks one stand-in
    /// for each silent node, going clockwise.
    pub(super) fn on_unanswered(&mut self, op: OpId, cx: &mut Cx<'_>) {
        let Some(operation) = self.operations.get_mut(&op) else { return };
        operation.repetitions += 1;
        if operation.repetitions > MAX_REPETITIONS {
            return self.refuse(op, ErrorCode::Timeout, "too few replicas answer", cx);
        }
        if !self.config.is_strict() || cx.has(SLOPPY_QUORUM) {
            let silent = operation.asked.iter().filter(|node| !operation.answers.contains_key(node)).count();
            operation.asked =
                self.now.nodes(operation.ask.key(), self.config.replicas.saturating_add(silent));
        }
        cx.set_timer(Timer::Operation(op), self.config.retry);
        self.ask_others(op, cx);
        self.answer_myself(op, cx);
    }
}
