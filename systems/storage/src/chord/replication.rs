//! How sets get to their owner, and from there to its successors.
//!
//! At first only the node that executed an addition has it, and the ring may change at any time. So every
//! node passes on all that it has:
//!
//! - the owner of a [segment](super::segment) keeps its successors up to date;
//! - any other node with a copy looks up the owner again and again, and keeps it up to date. That includes
//!   the replicas, since an owner may die when only some of them have its last elements;
//! - a node that has left the ring is responsible for its copies until members have confirmed them *since
//!   then*. Otherwise two nodes could leave, and each rely on the other one.
//!
//! The receiver remembers up to which version it has the sender's copy. So a restart or a change of the ring
//! costs only what the receiver lacks.

use rashomon_core::rand::RngExt;
use rashomon_core::{NodeId, SmallMap, SmallSet};
use tracing::info;

use super::bugs::KEYS_NOT_HANDED_OVER;
use super::lookup::Purpose;
use super::node::{ChordNode, Cx};
use super::protocol::{HandoverId, Message, Page, Probe, Receipt};
use super::ring::{Position, is_between};

/// Maximum number of bytes of JSON that the sets of one message have, unless it has only one.
const PAGE_BYTES: usize = 6000;

/// What a node knows of the other copies. It is only in memory: after a restart, the node asks again.
#[derive(Debug, Default)]
pub(super) struct Replication {
    /// By segment and receiver.
    progress: SmallMap<(NodeId, NodeId), Progress>,
    /// The owner that the last lookup of each segment has found.
    owners: SmallMap<NodeId, NodeId>,
    /// The position of the last segment whose owner it has looked up.
    last_lookup: Position,
    /// The member through which the last lookup found an owner. A node that has left the ring asks this
    /// member again, since most other nodes may have left too.
    pub(super) contact: Option<NodeId>,
    /// `None` while the node is a member.
    pub(super) handover: Option<Handover>,
}

/// How much of the node's copy of a segment another node has.
#[derive(Debug, Default)]
struct Progress {
    /// The version that the other node has confirmed; `None` before its first answer.
    confirmed: Option<usize>,
    /// Whether the last page lacked some changes, so that the next follows its confirmation at once.
    is_behind: bool,
}

/// The transfer of all copies, after the node has left the ring.
#[derive(Debug)]
pub(super) struct Handover {
    id: HandoverId,
    /// The segments that members have confirmed.
    done: SmallSet<NodeId>,
}

impl Handover {
    pub(super) fn begin(cx: &mut Cx<'_>) -> Handover {
        let id = HandoverId(cx.rng().random());
        cx.probe(Probe::Handover { id });
        Handover { id, done: SmallSet::new() }
    }
}

impl ChordNode {
    /// Whether a segment lies between the node's predecessor and the node. A node that does not know its
    /// predecessor owns nothing, unless it is alone.
    pub(super) fn owns(&self, segment: NodeId) -> bool {
        let Some(ring) = &self.ring else { return false };
        let me = self.config.me;
        let before = if ring.successors.is_empty() { Some(me) } else { ring.predecessor };
        before.is_some_and(|before| segment == me || is_between(before, segment, me))
    }

    /// Whether the node has elements of a segment that it must still get to another owner.
    pub(super) fn is_pending(&self, segment: NodeId) -> bool {
        let Replication { progress, owners, handover, .. } = &self.replication;
        if let Some(handover) = handover {
            return !handover.done.contains(&segment);
        }
        let confirmed = owners.get(&segment).and_then(|owner| progress.get(&(segment, *owner))?.confirmed);
        !self.owns(segment) && confirmed != Some(self.segments[&segment].version)
    }

    /// Keeps replicas up to date, and looks up the owner of the next segment that belongs to another node.
    pub(super) fn maintain_keys(&mut self, cx: &mut Cx<'_>) {
        let (own, mut others): (Vec<NodeId>, Vec<NodeId>) =
            self.segments.keys().partition(|segment| self.owns(**segment));
        let successors = self.ring.as_ref().map_or_default(|ring| ring.successors.clone());
        for segment in own {
            for replica in &successors {
                self.send_changes(segment, *replica, cx);
            }
        }
        if cx.has(KEYS_NOT_HANDED_OVER) {
            others.clear();
        }
        others.retain(|segment| self.ring.is_some() || self.is_pending(*segment));
        let after = Position(self.replication.last_lookup.0.wrapping_add(1));
        let next = others.into_iter().map(Position::of).min_by_key(|position| after.distance_to(*position));
        let Some(position) = next else { return self.finish_leaving(cx) };
        self.replication.last_lookup = position;
        let me = self.config.me;
        let contact = self.replication.contact.take().filter(|contact| *contact != me);
        let start = if self.ring.is_some() { Some(me) } else { contact.or_else(|| self.next_contact()) };
        if let Some(start) = start {
            self.look_up(Purpose::Transfer, position, start, cx);
        }
    }

    /// Brings the owner of a position up to date, which is the first of these members. All segments from that
    /// position up to the owner belong to it.
    pub(super) fn transfer(&mut self, first: Position, members: &[NodeId], cx: &mut Cx<'_>) {
        let (me, is_member) = (self.config.me, self.ring.is_some());
        // A node that has left may still be in the list.
        let owner = members.iter().copied().find(|node| is_member || *node != me);
        let Some(owner) = owner.filter(|owner| *owner != me) else { return };
        let distance = |node: NodeId| first.distance_to(Position::of(node));
        let segments = self.segments.keys().copied().filter(|segment| distance(*segment) <= distance(owner));
        for segment in segments.collect::<Vec<NodeId>>() {
            if self.replication.owners.insert(segment, owner) != Some(owner) {
                info!("passing on the keys up to {segment} to their owner {owner}");
            }
            self.send_changes(segment, owner, cx);
        }
    }

    /// Sends a node the next sets of a segment that it lacks. An empty page asks what it has.
    fn send_changes(&mut self, segment: NodeId, to: NodeId, cx: &mut Cx<'_>) {
        let Replication { progress, handover, .. } = &mut self.replication;
        let (copy, progress) = (&self.segments[&segment], progress.entry((segment, to)).or_default());
        let is_done = match handover {
            Some(handover) => handover.done.contains(&segment),
            None => progress.confirmed == Some(copy.version),
        };
        if is_done {
            return;
        }
        let page = copy.page(progress.confirmed.unwrap_or(copy.version), cx.limit(PAGE_BYTES, 500));
        progress.is_behind = progress.confirmed.is_none() || page.until < copy.version;
        let handover = handover.as_ref().map(|handover| handover.id);
        cx.send(to, Message::Store { segment, page, handover });
    }

    /// Stores the sets that this node receives as their owner or as a replica.
    pub(super) fn on_store(
        &mut self,
        from: NodeId,
        segment: NodeId,
        page: &Page,
        handover: Option<HandoverId>,
        cx: &mut Cx<'_>,
    ) {
        if self.ring.is_none() {
            return;
        }
        let known = self.segments.get(&segment).and_then(|copy| copy.received.get(&page.copy));
        let mut version = known.copied().unwrap_or(0);
        if (page.after..page.until).contains(&version) {
            version = page.until;
            self.add(segment, &page.sets, Some((page.copy, version)), cx);
        }
        let size = self.segments.get(&segment).map_or(0, |copy| copy.version);
        cx.probe(Probe::Received { segment });
        cx.send(from, Message::Stored(Receipt { segment, copy: page.copy, version, size, handover }));
    }

    /// Handles another node's confirmation that it has a version of this node's copy on disk.
    pub(super) fn on_stored(&mut self, from: NodeId, receipt: Receipt, cx: &mut Cx<'_>) {
        let Receipt { segment, version, .. } = receipt;
        let Some(copy) = self.segments.get(&segment).filter(|copy| copy.id == receipt.copy) else { return };
        let is_complete = version == copy.version;
        cx.probe(Probe::Confirmed { by: from, receipt });
        let progress = self.replication.progress.entry((segment, from)).or_default();
        // Only progress causes the next page. Otherwise each duplicate answer would cause a duplicate page.
        let has_advanced = progress.confirmed.replace(version) < Some(version);
        if has_advanced && progress.is_behind && !is_complete {
            self.send_changes(segment, from, cx);
        }
        if let Some(handover) = &mut self.replication.handover
            && is_complete
            && receipt.handover == Some(handover.id)
            && handover.done.insert(segment)
        {
            // With one segment for each round of stabilization, leaving a large ring would take many seconds.
            self.maintain_keys(cx);
        }
    }
}
