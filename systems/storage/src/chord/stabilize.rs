//! How the pointers become right again after members have come and gone (Zave, *stabilize* and *rectify*).
//!
//! Each member asks its successor for its pointers, again and again. It takes over the successor's list. If
//! the successor has a predecessor that is between the two, that one is a closer successor, and is asked
//! next. Only a node that has answered becomes the successor. In the end the member notifies its successor,
//! which may take it for its predecessor.
//!
//! Stabilization never merges two separate rings, because each of them looks correct from within. Stoica et
//! al. propose that nodes look themselves up through others that they remember (VII). Here each node does
//! that with every other one in turn. A node that joins finds its place in the same way.

use rashomon_core::NodeId;
use tracing::warn;

use super::bugs::{APPENDAGE_NEVER_MERGES, DEAD_SUCCESSOR_KEPT, LISTS_NOT_RECONCILED};
use super::lookup::Purpose;
use super::node::{ChordNode, Cx};
use super::protocol::{Message, Probe};
use super::ring::{Pointers, is_between};

/// How many questions in a row a node may leave unanswered before it is taken for dead.
///
/// An answer can wait for two syncs: the one in progress, and the next. This limit must outlast both on a
/// slow disk. Each wrong suspicion changes pointers and moves sets, which causes more syncs and suspicions.
const TIMEOUT_ROUNDS: u32 = 8;

impl ChordNode {
    /// Whether the node lies before the present successor.
    fn is_closer(&self, node: NodeId) -> bool {
        self.successor().is_none_or(|successor| is_between(self.config.me, node, successor))
    }

    /// Asks the successor for its pointers. Also asks the predecessor whether it is alive, if another node
    /// wants to replace it.
    pub(super) fn stabilize(&mut self, cx: &mut Cx<'_>) {
        self.silence += 1;
        if self.silence > TIMEOUT_ROUNDS {
            self.drop_successor(cx);
        }
        match self.successor() {
            Some(successor) => cx.send(successor, Message::GetPointers),
            None => self.report_check(None, cx),
        }
        let predecessor = self.ring.as_ref().and_then(|ring| ring.predecessor);
        let Some(predecessor) = predecessor else { return };
        match &mut self.rival {
            Some((_, silence)) if *silence >= TIMEOUT_ROUNDS => self.replace_predecessor(cx),
            Some((_, silence)) => {
                *silence += 1;
                cx.send(predecessor, Message::GetPointers);
            }
            None => {}
        }
    }

    /// The next member in the list becomes the successor.
    fn drop_successor(&mut self, cx: &mut Cx<'_>) {
        self.silence = 0;
        let Some(mut ring) = self.ring.clone() else { return };
        if let Some(successor) = ring.successors.first() {
            warn!("the successor {successor} has failed or left");
        }
        if !ring.successors.is_empty() && !cx.has(DEAD_SUCCESSOR_KEPT) {
            ring.successors.remove(0);
            self.set_ring(Some(ring), cx);
        }
    }

    fn replace_predecessor(&mut self, cx: &mut Cx<'_>) {
        let predecessor = self.rival.take().map(|(rival, _)| rival);
        if let Some(ring) = self.ring.clone() {
            self.set_ring(Some(Pointers { predecessor, ..ring }), cx);
        }
    }

    /// Handles the pointers of another member, which may be the successor, a closer successor, or the
    /// predecessor.
    pub(super) fn on_pointers(&mut self, from: NodeId, its: &Pointers, cx: &mut Cx<'_>) {
        let me = self.config.me;
        let Some(mut ring) = self.ring.clone() else { return };
        if ring.predecessor == Some(from) {
            self.rival = None;
        }
        let is_candidate = self.candidate.take_if(|candidate| *candidate == from).is_some();
        if self.successor() != Some(from) && !(is_candidate && self.is_closer(from)) {
            return;
        }
        self.silence = 0;
        let mut list = its.successors.clone();
        if cx.has(LISTS_NOT_RECONCILED) {
            list = ring.successors.iter().copied().filter(|node| *node != from).collect();
        }
        ring.follow(me, from, &list, self.config.successors);
        self.set_ring(Some(ring), cx);
        cx.send(from, Message::Notify);
        if let Some(closer) = its.predecessor
            && is_between(me, closer, from)
            && !cx.has(APPENDAGE_NEVER_MERGES)
        {
            self.consider(closer, cx);
        }
        self.report_check(Some(its), cx);
    }

    /// Asks a node that may be a closer successor.
    fn consider(&mut self, node: NodeId, cx: &mut Cx<'_>) {
        self.candidate = Some(node);
        self.contacts.clear();
        cx.send(node, Message::GetPointers);
    }

    /// A member has this node as its successor. It becomes the predecessor if it is closer than the present
    /// one, or if that one turns out to be dead.
    pub(super) fn rectify(&mut self, from: NodeId, cx: &mut Cx<'_>) {
        let Some(mut ring) = self.ring.clone() else { return };
        if ring.successors.is_empty() {
            ring.successors.push(from);
            self.silence = 0;
        }
        match ring.predecessor {
            Some(predecessor) if predecessor == from => {}
            Some(predecessor) if !is_between(predecessor, from, self.config.me) => {
                let silence = self.rival.map_or(0, |(_, silence)| silence);
                self.rival = Some((from, silence));
            }
            _ => {
                ring.predecessor = Some(from);
                self.rival = None;
            }
        }
        self.set_ring(Some(ring), cx);
    }

    /// Handles the answer that a node, which was asked for its pointers, is not in the ring.
    pub(super) fn on_absent(&mut self, from: NodeId, cx: &mut Cx<'_>) {
        self.candidate.take_if(|candidate| *candidate == from);
        if self.successor() == Some(from) {
            self.drop_successor(cx);
            self.report_check(None, cx);
        }
        if self.ring.as_ref().is_some_and(|ring| ring.predecessor == Some(from)) {
            self.replace_predecessor(cx);
        }
    }

    /// Looks up its own position, through each other node in turn.
    pub(super) fn look_up_myself(&mut self, cx: &mut Cx<'_>) {
        if (self.ring.is_some() || self.is_joining)
            && let Some(contact) = self.next_contact()
        {
            self.look_up(Purpose::Myself, self.position(), contact, cx);
        }
    }

    /// One of the other nodes, each in turn.
    pub(super) fn next_contact(&mut self) -> Option<NodeId> {
        let others = self.config.nodes.iter().filter(|node| **node != self.config.me);
        let contact = others.clone().nth(self.next_contact).copied();
        self.next_contact = (self.next_contact + 1) % others.count().max(1);
        contact
    }

    /// Handles the result of looking up the node's own position: `before` is the member before it, with its
    /// `successors`. A joining node joins there. A member may learn of a closer successor, if `before`
    /// belongs to another ring or this node has lost its successors.
    pub(super) fn on_my_place(
        &mut self,
        contact: NodeId,
        before: NodeId,
        successors: &[NodeId],
        cx: &mut Cx<'_>,
    ) {
        let next = successors.iter().copied().find(|node| *node != self.config.me);
        self.contacts.insert(contact);
        if self.is_joining {
            self.join(before, successors, cx);
        } else if self.ring.is_some()
            && let Some(next) = next
            && self.is_closer(next)
        {
            self.consider(next, cx);
        }
    }

    /// Reports that neither the lookups through all other nodes nor the successor's pointers have shown
    /// anything to repair.
    fn report_check(&mut self, seen: Option<&Pointers>, cx: &mut Cx<'_>) {
        if self.ring.is_some() && self.contacts.len() + 1 == self.config.nodes.len() {
            self.contacts.clear();
            cx.probe(Probe::Checked { seen: seen.cloned() });
        }
    }
}
