//! The transfer of keys to the nodes that take them over with a new ring, in `consistent_hashing`.
//!
//! A node in the new ring answers no message of the ring before. So once a majority of a key's former
//! replicas has entered the new ring, no operation on the key can end in the old one. The new replica reads
//! the key from such a majority, and then has every change that was acknowledged. Until then it answers
//! neither reads nor writes of that key.
//!
//! So once the new ring has a quorum, the old ring cannot have one. If the quorum contains a new replica,
//! that replica has waited for a majority of the former replicas. If it contains only former replicas, they
//! are also a majority in the old ring, since the two sets of replicas differ by at most one node.
//!
//! In a ring of fewer than N members, no node replaces one that leaves. A write on three of five replicas
//! could then be on two of four, and next on one of three. So in such a ring all members read all keys before
//! the next change.

use std::ops::Bound;

use rashomon_core::{NodeId, SmallMap};
use tracing::info;

use super::bugs::RING_CHANGE_WITHOUT_TRANSFER;
use super::config::Cx;
use super::node::{MESSAGE_BYTES, RingNode};
use super::object::Object;
use super::protocol::{Message, Probe, Record, Timer};
use super::ring::Epoch;

/// The members of the ring before that have not sent everything, and the last key that each has sent.
pub(super) type Transfer = SmallMap<NodeId, Option<String>>;

impl RingNode {
    /// Starts to read the keys that the node takes over with its ring, unless it has them.
    pub(super) fn start_transfer(&mut self, cx: &mut Cx<'_>) {
        let others = self.ring.before.iter().filter(|node| **node != self.config.me);
        self.transfer = others.map(|node| (*node, None)).collect();
        if !self.ready {
            self.finish_transfer(cx);
            self.fetch(cx);
        }
    }

    /// How many former members may fail to answer, while a majority of each key's former replicas still does.
    fn may_be_silent(&self) -> usize {
        let replicas = self.config.replicas.min(self.ring.before.len());
        replicas - (replicas / 2 + 1)
    }

    fn finish_transfer(&mut self, cx: &mut Cx<'_>) {
        let is_member = self.ring.members.contains(&self.config.me);
        let (silent, may_be_silent) = (self.transfer.len(), self.may_be_silent());
        let has_all =
            silent <= may_be_silent || !self.config.is_strict() || cx.has(RING_CHANGE_WITHOUT_TRANSFER);
        if self.ready || is_member && !has_all {
            return;
        }
        self.ready = true;
        self.persist(Record::Ready(self.ring.epoch), cx);
        if is_member && self.config.is_strict() {
            info!("serving ring {}; former members yet to send their keys: {silent}", self.ring.epoch);
            cx.probe(Probe::Ready { epoch: self.ring.epoch, silent, may_be_silent });
        }
        self.inform_seed(cx);
    }

    /// Asks every node that has not sent everything for its next keys.
    pub(super) fn fetch(&mut self, cx: &mut Cx<'_>) {
        if self.ready {
            return;
        }
        for (node, after) in &self.transfer {
            cx.send(*node, Message::Fetch { epoch: self.ring.epoch, after: after.clone() });
        }
        cx.set_timer(Timer::Transfer, self.config.retry);
    }

    /// Sends the next keys that `from` takes over. If keys have fewer replicas than before, it gets all of
    /// them.
    pub(super) fn on_fetch(&mut self, from: NodeId, epoch: Epoch, after: Option<String>, cx: &mut Cx<'_>) {
        if !self.is_same_ring(from, epoch, cx) {
            return;
        }
        let replicas = self.config.replicas;
        let has_fewer_replicas = self.ring.members.len() < replicas.min(self.ring.before.len());
        let takes_over = |key: &str| {
            self.now.nodes(key, replicas).contains(&from)
                && (has_fewer_replicas || !self.before.nodes(key, replicas).contains(&from))
        };
        let (mut objects, mut bytes, mut more) = (Vec::new(), 0, false);
        let start = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        for (key, object) in self.copies.objects.range::<str>((start, Bound::Unbounded)) {
            if !takes_over(key) {
                continue;
            }
            bytes += rashomon_kit::kv::key_bytes(key) + object.bytes();
            if bytes > cx.limit(MESSAGE_BYTES, 1000) && !objects.is_empty() {
                more = true;
                break;
            }
            objects.push((key.clone(), object.clone()));
        }
        cx.send(from, Message::Fetched { epoch, after, objects, more });
    }

    /// Stores a page of transferred keys, and requests the next page if there is one.
    pub(super) fn on_fetched(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        after: Option<&str>,
        objects: Vec<(String, Object)>,
        more: bool,
        cx: &mut Cx<'_>,
    ) {
        if epoch != self.ring.epoch || self.transfer.get(&from).map(Option::as_deref) != Some(after) {
            return;
        }
        for (key, object) in &objects {
            self.store(key, object, cx);
        }
        if more {
            let after = objects.into_iter().next_back().map(|(key, _)| key);
            self.transfer.insert(from, after.clone());
            cx.send(from, Message::Fetch { epoch, after });
        } else {
            info!("received all keys that {from} hands over for ring {epoch}");
            self.transfer.remove(&from);
            self.finish_transfer(cx);
        }
    }
}
