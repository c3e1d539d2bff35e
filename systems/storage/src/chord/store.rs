//! The keys: each has a set, which its owner stores, and the successors of the owner as replicas.
//!
//! Sets only grow, so copies merge into their union, in whatever order they arrive. For the same reason, the
//! size of a node's set serves as its version number.
//!
//! At first only the node that executed an addition has it, and the ring may change at any time. So every
//! node is *responsible* for what it has until another node has taken over, which means that it must get the
//! elements to their owner:
//!
//! - the owner of a key keeps its successors up to date;
//! - a node that is not the owner, or no longer, looks for the owner and transfers the set. The owner is then
//!   responsible;
//! - a replica is not responsible for what it gets from the owner. But such a copy never ends a
//!   responsibility: it may be a late message of a former owner, which has transferred the set to this node
//!   since;
//! - an owner may die when only some replicas have its last elements. So each member looks up the owners of
//!   its copies, one after the other. If it has relied on another node than the owner, it is responsible
//!   again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use rashomon_core::NodeId;
use rashomon_core::rand::RngExt;
use tracing::info;

use super::bugs::KEYS_NOT_HANDED_OVER;
use super::lookup::Purpose;
use super::node::{ChordNode, Cx};
use super::protocol::{Ask, Elements, Message, Probe, Record};
use super::ring::Position;

/// Maximum number of sets that a node sends at a time.
const MAX_SETS: usize = 32;
/// Maximum number of elements that an owner lets clients add, since a set travels in one message.
pub(super) const MAX_ELEMENTS: usize = 256;

/// A node's copy of a set.
#[derive(Debug)]
pub(super) struct Set {
    position: Position,
    pub(super) elements: Elements,
    /// How many elements each replica has confirmed, if this node is the owner.
    replicas: BTreeMap<NodeId, usize>,
    /// The number of elements for which another node has taken over the responsibility.
    transferred: usize,
    /// The node that has taken over the responsibility.
    keeper: Option<NodeId>,
    /// The random number of its transfer, which a confirmation must repeat. The node forgets it when it
    /// becomes responsible again, by a transfer or a restart. So if two nodes transfer to each other at the
    /// same time, neither confirmation counts.
    transfer: Option<u32>,
}

impl Set {
    /// The set of a key, for which this node is responsible.
    pub(super) fn new(key: &str, elements: Elements) -> Set {
        Set {
            position: Position::of_key(key),
            elements,
            replicas: BTreeMap::new(),
            transferred: 0,
            keeper: None,
            transfer: None,
        }
    }

    /// Whether this node is responsible for some elements, and so must get them to the owner.
    pub(super) fn is_pending(&self) -> bool {
        self.transferred < self.elements.len()
    }

    /// Whether it lies between a position and the owner of that position, both included. Then it has the same
    /// owner.
    fn is_in(&self, first: Position, owner: Position) -> bool {
        first.distance_to(self.position) <= first.distance_to(owner)
    }
}

impl ChordNode {
    /// The exclusive start of the range that this node owns, which ends at its own position. `None` if the
    /// node owns nothing or does not know its predecessor.
    fn owns_from(&self) -> Option<Position> {
        let ring = self.ring.as_ref()?;
        let is_alone = ring.successors.is_empty();
        let before = if is_alone { Some(self.config.me) } else { ring.predecessor };
        before.map(Position::of)
    }

    /// Adds elements to a set, and persists those that are new.
    fn add(&mut self, key: &str, elements: impl Iterator<Item = i64>, cx: &mut Cx<'_>) -> &mut Set {
        let set = self.sets.entry(key.to_owned()).or_insert_with(|| Set::new(key, Elements::default()));
        let new: BTreeSet<i64> = elements.filter(|element| !set.elements.contains(element)).collect();
        if !new.is_empty() {
            set.elements.extend(&new);
            let (before, after) = (set.elements.len() - new.len(), set.elements.len());
            self.persist(Record::Elements { key: key.to_owned(), elements: new.into() }, cx);
            cx.probe(Probe::Grown { key: key.to_owned(), before, after });
        }
        self.sets.get_mut(key).expect("it was inserted above")
    }

    /// Whether a client adds to a set that has no room.
    pub(super) fn is_full(&self, ask: &Ask) -> bool {
        let Ask::Add { key, .. } = ask else { return false };
        self.sets.get(key).is_some_and(|set| set.elements.len() >= MAX_ELEMENTS)
    }

    /// Carries out a client's request on the node's own copy, and returns the elements if the client reads
    /// them.
    pub(super) fn execute(&mut self, ask: &Ask, cx: &mut Cx<'_>) -> Option<BTreeSet<i64>> {
        match ask {
            Ask::Add { key, element } => {
                let size = self.add(key, [*element].into_iter(), cx).elements.len();
                cx.probe(Probe::Added { key: key.clone(), size });
                None
            }
            Ask::ReadSet { key } | Ask::Lookup { key } => {
                Some(self.sets.get(key).map_or_default(|set| BTreeSet::clone(&set.elements)))
            }
        }
    }

    /// Keeps replicas up to date, and looks for the owner of the next key that belongs to another node.
    pub(super) fn maintain_keys(&mut self, cx: &mut Cx<'_>) {
        let (me, from) = (self.position(), self.owns_from());
        let is_own =
            |set: &Set| from.is_some_and(|from| set.position == me || set.position.is_between(from, me));
        let successors = self.ring.as_ref().map_or(&[][..], |ring| &ring.successors);
        let mut left = cx.limit(MAX_SETS, 4);
        for (key, set) in self.sets.iter_mut().filter(|(_, set)| is_own(set)) {
            set.transferred = 0;
            for replica in successors {
                if left > 0 && set.replicas.get(replica) != Some(&set.elements.len()) {
                    left -= 1;
                    let (key, elements) = (key.clone(), set.elements.clone());
                    cx.send(*replica, Message::Store { key, elements, transfer: None });
                }
            }
        }
        let after = (Bound::Excluded(self.last_transfer.as_str()), Bound::Unbounded);
        let next = self
            .sets
            .range::<str, _>(after)
            .chain(&self.sets)
            .find(|(_, set)| set.is_pending() && !is_own(set) && !cx.has(KEYS_NOT_HANDED_OVER));
        let Some((key, set)) = next else {
            let copies = self.sets.values().filter(|set| !is_own(set)).map(|set| set.position);
            let after = Position(self.last_checked.0.wrapping_add(1));
            if let Some(position) = copies.min_by_key(|position| after.distance_to(*position))
                && self.ring.is_some()
            {
                self.look_up(Purpose::Check, position, self.config.me, cx);
            }
            return self.finish_leaving(cx);
        };
        let (key, position) = (key.clone(), set.position);
        self.last_transfer.clone_from(&key);
        let me = self.config.me;
        let contact = self.transfer_contact.take().filter(|contact| *contact != me);
        let start = if self.ring.is_some() { Some(me) } else { contact.or_else(|| self.next_contact()) };
        if let Some(start) = start {
            self.look_up(Purpose::Transfer(key), position, start, cx);
        }
    }

    /// Transfers a set to its owner, the first of these members. Other sets up to the position of the owner
    /// belong to it too.
    pub(super) fn transfer(&mut self, key: &str, members: &[NodeId], cx: &mut Cx<'_>) {
        let (me, is_member) = (self.config.me, self.ring.is_some());
        // A node that has left may still be in the list.
        let owner = members.iter().copied().find(|node| is_member || *node != me);
        let (Some(owner), Some(first)) = (owner, self.sets.get(key).map(|set| set.position)) else { return };
        if owner == me {
            return;
        }
        let last = Position::of(owner);
        let pending = self.sets.iter_mut().filter(|(_, set)| set.is_in(first, last) && set.is_pending());
        self.unconfirmed = 0;
        for (key, set) in pending.take(cx.limit(MAX_SETS, 4)) {
            self.unconfirmed += 1;
            let transfer = Some(*set.transfer.get_or_insert_with(|| {
                let transfer: u32 = cx.rng().random();
                info!("handing over key {key:?} to its owner {owner}");
                cx.probe(Probe::Offered { key: key.clone(), transfer });
                transfer
            }));
            let (key, elements) = (key.clone(), set.elements.clone());
            cx.send(owner, Message::Store { key, elements, transfer });
        }
    }

    /// Handles the news that `owner` owns the positions from `first` on. If this node relied on a different
    /// node for a set in that range, it becomes responsible for the set again.
    pub(super) fn check_keepers(&mut self, first: Position, owner: NodeId) {
        let last = Position::of(owner);
        self.last_checked = last;
        for set in self.sets.values_mut().filter(|set| set.is_in(first, last) && set.keeper != Some(owner)) {
            set.transferred = 0;
        }
    }

    /// Stores a set that this node receives as its owner or as a replica.
    pub(super) fn on_store(
        &mut self,
        from: NodeId,
        key: String,
        elements: &BTreeSet<i64>,
        transfer: Option<u32>,
        cx: &mut Cx<'_>,
    ) {
        if self.ring.is_none() {
            return;
        }
        let count = elements.len();
        let is_responsible = self.sets.get(&key).is_some_and(Set::is_pending);
        let set = self.add(&key, elements.iter().copied(), cx);
        if transfer.is_some() {
            set.transfer = None;
            set.transferred = 0;
        } else if !is_responsible && set.elements.len() == count {
            (set.transferred, set.keeper) = (count, Some(from));
        }
        let is_pending = set.is_pending();
        cx.probe(Probe::Received { key: key.clone(), is_transfer: transfer.is_some(), is_pending });
        cx.send(from, Message::Stored { key, count, transfer });
    }

    /// Handles another node's confirmation that it has `count` elements of a set on disk.
    pub(super) fn on_stored(
        &mut self,
        from: NodeId,
        key: &str,
        count: usize,
        transfer: Option<u32>,
        cx: &mut Cx<'_>,
    ) {
        let Some(set) = self.sets.get_mut(key) else { return };
        let was_pending = set.is_pending();
        match transfer {
            None => drop(set.replicas.insert(from, count)),
            Some(_) if transfer == set.transfer && count >= set.transferred => {
                (set.transferred, set.keeper) = (count, Some(from));
            }
            Some(_) => {}
        }
        let is_pending = set.is_pending();
        cx.probe(Probe::Confirmed { by: from, key: key.to_owned(), count, transfer, is_pending });
        if was_pending && !is_pending {
            self.continue_leaving(cx);
        }
    }

    /// A node that leaves sends its next sets as soon as the last ones are confirmed. With one transfer for
    /// each round of stabilization, a few hundred keys would take many seconds.
    fn continue_leaving(&mut self, cx: &mut Cx<'_>) {
        self.unconfirmed = self.unconfirmed.saturating_sub(1);
        if self.unconfirmed == 0 && self.ring.is_none() && self.sets.values().any(Set::is_pending) {
            self.maintain_keys(cx);
        }
    }

    pub(super) fn describe_set(&self, key: &str) -> Option<String> {
        let (set, me) = (self.sets.get(key)?, self.position());
        let part = match self.owns_from() {
            Some(from) if set.position == me || set.position.is_between(from, me) => "owner",
            _ if set.is_pending() => "to hand over",
            _ => "replica",
        };
        Some(format!("identifier {}, size {}, {part}", set.position, set.elements.len()))
    }
}
