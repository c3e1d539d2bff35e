//! Lookups: which member is the first one at or after a position (Stoica et al., IV).
//!
//! The node that looks something up asks one member after the other, each closer to the position. A member
//! knows its successors, and through its *fingers* some members far away, at distances that double. So each
//! answer about halves the distance that is left. Without fingers, a lookup follows the successors and needs
//! more steps.
//!
//! If a member does not answer, the lookup begins again without it (IV-E.3).

use std::collections::BTreeSet;

use rashomon_core::rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, Ticket};

use super::bugs::NO_WRAP_AROUND;
use super::node::{ChordNode, Cx};
use super::protocol::{Ask, LookupId, Message, Probe, Reply, Timer};
use super::ring::Position;

/// A lookup in progress.
#[derive(Debug)]
pub(super) struct Lookup {
    purpose: Purpose,
    position: Position,
    /// The node that is asked first.
    start: NodeId,
    /// The node that must answer next.
    asked: NodeId,
    /// The nodes that did not answer.
    without: Vec<NodeId>,
    /// How often other nodes were asked.
    hops: u32,
}

impl Lookup {
    /// Whether a client waits for this lookup.
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.purpose, Purpose::Client(..))
    }
}

/// Why a node looks up a position.
#[derive(Clone, Debug)]
pub(super) enum Purpose {
    /// A client uses a key.
    Client(Ticket, Ask),
    /// The node looks for its own place in the ring.
    Myself,
    /// The node sets one of its fingers.
    Finger(u32),
    /// The node has a copy of a segment that may belong to another one.
    Transfer,
}

/// What a member knows about a position.
enum Answer {
    /// The position is between this member and the first of these successors.
    Found(Vec<NodeId>),
    /// The given node is closer to the position.
    Closer(NodeId),
}

impl ChordNode {
    /// Looks up a position, beginning at `start`.
    pub(super) fn look_up(&mut self, purpose: Purpose, position: Position, start: NodeId, cx: &mut Cx<'_>) {
        let id = LookupId(cx.rng().random());
        let lookup = Lookup { purpose, position, start, asked: start, without: Vec::new(), hops: 0 };
        self.lookups.insert(id, lookup);
        self.ask(id, start, cx);
    }

    /// Finds the owner of a client's key, and lets it carry out the request.
    pub(super) fn serve(&mut self, ticket: Ticket, ask: Ask, cx: &mut Cx<'_>) {
        let position = Position::of_key(ask.key());
        self.look_up(Purpose::Client(ticket, ask), position, self.config.me, cx);
    }

    /// What the node knows about a position; nothing if it is not in the ring.
    fn find(&self, position: Position, without: &[NodeId], cx: &Cx<'_>) -> Option<Answer> {
        let is_usable = |node: &NodeId| !without.contains(node);
        let me = self.position();
        let successors: Vec<NodeId> =
            self.ring.as_ref()?.successors.iter().copied().filter(is_usable).collect();
        let Some(successor) = successors.first().copied().map(Position::of) else {
            return Some(Answer::Found(vec![self.config.me]));
        };
        let is_next = if cx.has(NO_WRAP_AROUND) {
            me < position && position <= successor
        } else {
            position == successor || position.is_between(me, successor)
        };
        if is_next {
            return Some(Answer::Found(successors));
        }
        let known = successors.into_iter().chain(self.fingers.values().copied().filter(is_usable));
        let closest = known
            .filter(|node| Position::of(*node).is_between(me, position))
            .max_by_key(|node| me.distance_to(Position::of(*node)));
        Some(closest.map_or_else(|| Answer::Found(vec![self.config.me]), Answer::Closer))
    }

    /// The answer to `Find`.
    pub(super) fn answer(
        &self,
        lookup: LookupId,
        position: Position,
        without: &[NodeId],
        cx: &Cx<'_>,
    ) -> Message {
        match self.find(position, without, cx) {
            None => Message::NotMember { lookup: Some(lookup) },
            Some(Answer::Found(successors)) => Message::Found { lookup, successors },
            Some(Answer::Closer(node)) => Message::Closer { lookup, node },
        }
    }

    /// Asks a node, which may be this one.
    fn ask(&mut self, id: LookupId, node: NodeId, cx: &mut Cx<'_>) {
        let Some(lookup) = self.lookups.get_mut(&id) else { return };
        lookup.asked = node;
        let (position, without) = (lookup.position, lookup.without.clone());
        if node != self.config.me {
            lookup.hops += 1;
            cx.send(node, Message::Find { lookup: id, position, without });
            return cx.set_timer(Timer::Lookup(id), self.config.timeout);
        }
        match self.find(position, &without, cx) {
            None => self.on_silence(id, cx),
            Some(Answer::Found(successors)) => self.on_found(node, id, &successors, cx),
            Some(Answer::Closer(closer)) => self.on_closer(node, id, closer, cx),
        }
    }

    /// Returns the lookup `id` if it is waiting for an answer from `from`.
    fn expected(&mut self, from: NodeId, id: LookupId) -> Option<&mut Lookup> {
        self.lookups.get_mut(&id).filter(|lookup| lookup.asked == from)
    }

    fn end(&mut self, id: LookupId, cx: &mut Cx<'_>) {
        self.lookups.remove(&id);
        cx.cancel_timer(Timer::Lookup(id));
    }

    /// Continues a lookup at the node that `from` has named. That node must really be closer to the position,
    /// or the lookup could loop for ever.
    pub(super) fn on_closer(&mut self, from: NodeId, id: LookupId, node: NodeId, cx: &mut Cx<'_>) {
        let Some(lookup) = self.expected(from, id) else { return };
        let is_closer = Position::of(node).is_between(Position::of(from), lookup.position);
        if is_closer && !lookup.without.contains(&node) {
            self.ask(id, node, cx);
        } else {
            self.on_silence(id, cx);
        }
    }

    /// Handles the final answer of a lookup, from the member before the position. Its first successor is the
    /// owner.
    pub(super) fn on_found(&mut self, from: NodeId, id: LookupId, successors: &[NodeId], cx: &mut Cx<'_>) {
        let me = self.config.me;
        let Some(lookup) = self.expected(from, id) else { return };
        let Some(owner) = successors.first().copied() else { return };
        let (position, start, hops) = (lookup.position, lookup.start, lookup.hops);
        let is_complete = lookup.without.is_empty();
        if let Purpose::Client(..) = lookup.purpose {
            cx.probe(Probe::Lookup { hops });
        }
        match lookup.purpose.clone() {
            Purpose::Client(ticket, Ask::Lookup { .. }) => {
                let with_position = |node| (node, Position::of(node));
                let (owner, asked) = (with_position(owner), with_position(me));
                cx.reply(ticket, Reply::LookupOk { position, owner, asked, hops });
            }
            Purpose::Client(_, ask) => {
                lookup.asked = owner;
                // The answer may be from before this node left.
                if owner == me && self.ring.is_none() {
                    return self.on_silence(id, cx);
                }
                if owner == me && self.is_full(&ask) {
                    return self.on_full(me, id, cx);
                }
                if owner == me {
                    let elements = self.execute(&ask, cx);
                    return self.on_executed(id, elements, cx);
                }
                cx.send(owner, Message::Execute { lookup: id, ask });
                return cx.set_timer(Timer::Lookup(id), self.config.timeout);
            }
            // The lookup skipped silent members, so a joining node could get too short a successor list. It
            // tries again later.
            Purpose::Myself if self.is_joining && !is_complete => {}
            // A member whose successors were all skipped names itself. They may only be waiting for their
            // disks, so no set moves until stabilization has dropped them.
            Purpose::Transfer if owner == from && !is_complete => {}
            Purpose::Myself => self.on_my_place(start, from, successors, cx),
            Purpose::Finger(index) => drop(self.fingers.insert(index, owner)),
            Purpose::Transfer => {
                self.replication.contact = Some(start);
                self.transfer(position, successors, cx);
            }
        }
        self.end(id, cx);
    }

    /// Carries out a client's request as the owner of the key.
    pub(super) fn on_execute(&mut self, from: NodeId, lookup: LookupId, ask: &Ask, cx: &mut Cx<'_>) {
        if self.ring.is_none() {
            return cx.send(from, Message::NotMember { lookup: Some(lookup) });
        }
        if self.is_full(ask) {
            return cx.send(from, Message::Full { lookup });
        }
        let elements = self.execute(ask, cx);
        cx.send(from, Message::Executed { lookup, elements });
    }

    /// Handles an owner's answer that the set is full. The outcome for the client is unknown, because a
    /// former owner whose answer was lost may have added the element.
    pub(super) fn on_full(&mut self, from: NodeId, id: LookupId, cx: &mut Cx<'_>) {
        let Some(lookup) = self.expected(from, id) else { return };
        if let Purpose::Client(ticket, _) = lookup.purpose {
            cx.refuse(ticket, RpcError::new(ErrorCode::Crash, "the set is full"));
        }
        self.end(id, cx);
    }

    /// Answers the client once an owner has executed its request. An answer after the timeout is accepted
    /// too, because with slow disks the next owner would be just as late.
    pub(super) fn on_executed(&mut self, id: LookupId, elements: Option<BTreeSet<i64>>, cx: &mut Cx<'_>) {
        let Some(lookup) = self.lookups.get(&id) else { return };
        if let Purpose::Client(ticket, _) = lookup.purpose {
            cx.reply(ticket, elements.map_or(Reply::AddOk, |value| Reply::ReadSetOk { value }));
        }
        self.end(id, cx);
    }

    /// Handles the answer that the asked node is not in the ring.
    pub(super) fn on_not_member(&mut self, from: NodeId, id: LookupId, cx: &mut Cx<'_>) {
        let Some(lookup) = self.expected(from, id) else { return };
        let is_contact = matches!(lookup.purpose, Purpose::Myself) && lookup.start == from;
        self.on_silence(id, cx);
        if is_contact {
            self.contacts.insert(from);
        }
    }

    /// Handles a node that did not answer, by restarting the lookup without it. If that node was the starting
    /// point, the lookup fails.
    pub(super) fn on_silence(&mut self, id: LookupId, cx: &mut Cx<'_>) {
        let Some(lookup) = self.lookups.get_mut(&id) else { return };
        let start = lookup.start;
        if lookup.asked != start {
            lookup.without.push(lookup.asked);
            return self.ask(id, start, cx);
        }
        if let Purpose::Client(ticket, _) = lookup.purpose {
            cx.refuse(ticket, RpcError::new(ErrorCode::Timeout, "the node has left the ring"));
        }
        self.end(id, cx);
    }

    /// Looks up the next finger (Stoica et al., `fix_fingers`). Fingers that would point to the successor are
    /// skipped.
    pub(super) fn fix_finger(&mut self, cx: &mut Cx<'_>) {
        let me = self.position();
        let Some(successor) = self.successor() else { return self.fingers.clear() };
        let first = me.distance_to(Position::of(successor)).ilog2() + 1;
        self.fingers.retain(|index, _| *index >= first);
        if !(first..u32::BITS).contains(&self.next_finger) {
            self.next_finger = first;
        }
        if let Some(distance) = 1_u32.checked_shl(self.next_finger) {
            let position = Position(me.0.wrapping_add(distance));
            self.look_up(Purpose::Finger(self.next_finger), position, self.config.me, cx);
            self.next_finger += 1;
        }
    }
}
