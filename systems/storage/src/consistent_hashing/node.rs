//! A node: its copies of keys, and what it does as a replica.

use rashomon_core::{Node, NodeId, SmallMap, SmallSet, Ticket};
use rashomon_kit::{few, names, snapshot_after_replay};
use serde_json::{Value, json};

use super::anti_entropy::Comparisons;
use super::bugs::{TOMBSTONE_DROPPED, TOMBSTONE_RESURRECTION};
use super::config::{Config, Cx};
use super::coordinator::Operation;
use super::copies::Copies;
use super::membership::Seed;
use super::object::{Object, Version};
use super::protocol::{Message, OpId, Probe, Record, Request, RingProtocol, Timer};
use super::ring::{Epoch, KeyRanges, Placement, Ring};
use super::transfer::Transfer;
use crate::recent::Recent;

/// Maximum number of bytes of JSON that the keys of one message have.
pub(super) const MESSAGE_BYTES: usize = 5 << 10;

/// A node. It persists its ring and its copies before any other node can know them.
#[derive(Debug)]
pub(super) struct RingNode {
    pub(super) config: Config,
    pub(super) ring: Ring,
    /// Where keys are in this ring, and where they were in the one before.
    pub(super) now: Placement,
    pub(super) before: Placement,
    /// Whether it has the keys that it took over with this ring.
    pub(super) ready: bool,
    pub(super) transfer: Transfer,
    /// The progress of the current change of the ring. Only the seed node uses it.
    pub(super) seed: Seed,
    pub(super) copies: Copies,
    /// Only `dynamo` has ranges, and compares them.
    pub(super) ranges: KeyRanges,
    pub(super) comparisons: Comparisons,
    pub(super) operations: SmallMap<OpId, Operation>,
    /// The position in `config.nodes` of the node that it contacts next.
    pub(super) next_contact: usize,
    /// The number of records since the last checkpoint.
    logged: usize,
    recent: Recent<String>,
}

impl RingNode {
    /// Rebuilds a node from its log. The first ring has all nodes.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> RingNode {
        let all: SmallSet<NodeId> = config.nodes.iter().copied().collect();
        let place = |members: &SmallSet<NodeId>| Placement::new(members, config.virtual_nodes, config.modulo);
        let mut ranges = if config.is_strict() { KeyRanges::default() } else { KeyRanges::new(&place(&all)) };
        let mut ring = Ring { epoch: Epoch(1), members: all.clone(), before: all };
        let (mut ready, mut copies, logged) = (Some(Epoch(1)), Copies::default(), records.len());
        let mut recent = Recent::new();
        for record in records {
            match record {
                Record::Ring(next) => ring = next,
                Record::Ready(epoch) => ready = Some(epoch),
                Record::Object { key, object } => {
                    recent.touch(&key);
                    copies.set(&key, Some(object), ranges.of(&key));
                }
                Record::Snapshot { ring: next, ready: is_ready, copies: all } => {
                    (ready, ring, copies) = (is_ready.then_some(next.epoch), next, all);
                }
            }
        }
        let now = place(&ring.members);
        ranges.place(&now, config.replicas);
        RingNode {
            now,
            before: place(&ring.before),
            ready: ready == Some(ring.epoch),
            transfer: Transfer::default(),
            seed: Seed::new(&ring),
            copies,
            ranges,
            comparisons: Comparisons::new(),
            operations: SmallMap::new(),
            next_contact: 0,
            logged,
            recent,
            ring,
            config,
        }
    }

    /// The nodes that store a key.
    pub(super) fn replicas(&self, key: &str) -> Vec<NodeId> {
        self.now.nodes(key, self.config.replicas)
    }

    /// The node's copy of a key.
    pub(super) fn object(&self, key: &str) -> Object {
        self.copies.objects.get(key).cloned().unwrap_or_default()
    }

    /// Merges another copy into the node's own, and persists the result if that changes it.
    pub(super) fn store(&mut self, key: &str, object: &Object, cx: &mut Cx<'_>) {
        let mut merged = self.object(key);
        merged.merge(object);
        if self.copies.objects.get(key) == Some(&merged) {
            return;
        }
        self.recent.touch(key);
        let record = Record::Object { key: key.to_owned(), object: merged.clone() };
        let is_empty = merged.siblings.is_empty() && merged.version == Version::default();
        let is_deleted = is_empty && cx.has(TOMBSTONE_RESURRECTION);
        self.copies.set(key, (!is_deleted).then_some(merged), self.ranges.of(key));
        self.persist(record, cx);
    }

    /// Forgets the registers that are deleted. Only a seeded bug does that.
    fn drop_tombstones(&mut self) {
        let deleted = self
            .copies
            .objects
            .iter()
            .filter(|(_, object)| object.version.value.is_none() && object.seen.is_empty());
        for key in deleted.map(|(key, _)| key.clone()).collect::<Vec<String>>() {
            self.copies.set(&key, None, self.ranges.of(&key));
        }
    }

    /// Appends a record to the log, or replaces the log by the state when it has become long.
    pub(super) fn persist(&mut self, record: Record, cx: &mut Cx<'_>) {
        self.logged += 1;
        if self.logged < self.config.checkpoint_every.max(4 * self.copies.objects.len()) {
            return cx.persist(record);
        }
        cx.checkpoint(vec![self.snapshot()]);
        self.logged = 0;
    }

    fn snapshot(&self) -> Record {
        Record::Snapshot { ring: self.ring.clone(), ready: self.ready, copies: self.copies.clone() }
    }

    /// Whether the node may answer for a key. In `consistent_hashing` it must have everything that was stored
    /// under the key in earlier rings.
    pub(super) fn has_key(&self, key: &str) -> bool {
        !self.config.is_strict()
            || self.ready
            || self.before.nodes(key, self.config.replicas).contains(&self.config.me)
    }

    /// Reports the version of a key that the node has taken over with its ring.
    pub(super) fn report_inherited(&self, key: &str, cx: &mut Cx<'_>) {
        let (me, replicas) = (self.config.me, self.config.replicas);
        if self.config.is_strict() && !self.before.nodes(key, replicas).contains(&me) {
            let version = self.object(key).version;
            cx.probe(Probe::Inherited { key: key.to_owned(), epoch: self.ring.epoch, version });
        }
    }

    /// Whether the node may answer a coordinator, which in `consistent_hashing` must be in the same ring.
    fn may_answer(&self, from: NodeId, epoch: Epoch, key: &str, cx: &mut Cx<'_>) -> bool {
        (!self.config.is_strict() || self.is_same_ring(from, epoch, cx)) && self.has_key(key)
    }
}

impl Node<RingProtocol> for RingNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        snapshot_after_replay(self.logged, cx, || self.snapshot());
        cx.probe(Probe::Enter { epoch: self.ring.epoch, members: self.ring.members.clone() });
        self.start_transfer(cx);
        cx.set_timer(Timer::Gossip, self.config.gossip);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Ring { ring, ready } => self.on_ring(from, ring, ready, cx),
            Message::Query { op, epoch, key } => {
                if self.may_answer(from, epoch, &key, cx) {
                    self.report_inherited(&key, cx);
                    cx.send(from, Message::Found { op, epoch, object: self.object(&key) });
                }
            }
            Message::Store { op, epoch, key, object } => {
                if self.may_answer(from, epoch, &key, cx) {
                    self.store(&key, &object, cx);
                    cx.send(from, Message::Stored { op, epoch });
                }
            }
            Message::Repair { key, object } => self.store(&key, &object, cx),
            Message::Found { op, epoch, object } => self.on_found(from, op, epoch, object, cx),
            Message::Stored { op, epoch } => self.on_stored(from, op, epoch, cx),
            Message::Fetch { epoch, after } => self.on_fetch(from, epoch, after, cx),
            Message::Fetched { epoch, after, objects, more } => {
                self.on_fetched(from, epoch, after.as_deref(), objects, more, cx);
            }
            Message::Compare { seen } => drop(self.ask_for_missing(from, seen, cx)),
            Message::Digests(digests) => self.on_digests(from, digests, cx),
            Message::Differ(ranges) => self.on_differ(from, ranges, cx),
            Message::ComparePart { part, seen } => self.on_compare_part(from, part, seen, cx),
            Message::Missing { keys } => self.on_missing(from, keys, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Gossip => {
                if cx.has(TOMBSTONE_DROPPED) {
                    self.drop_tombstones();
                }
                self.gossip(cx);
            }
            Timer::Transfer => self.fetch(cx),
            Timer::Operation(op) => self.on_unanswered(op, cx),
        }
    }

    fn status(&self) -> Option<Probe> {
        let (epoch, ready, operations) = (self.ring.epoch, self.ready, self.operations.len());
        let copies = self
            .copies
            .objects
            .iter()
            .map(|(key, object)| (key.clone(), (object.clone(), self.replicas(key))));
        Some(Probe::Status { epoch, ready, operations, copies: copies.collect() })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        match request {
            Request::Ask(ask) => self.start(ticket, ask, cx),
            Request::Membership(change) => self.change_membership(ticket, change, cx),
        }
    }

    fn describe(&self) -> Option<Value> {
        let role = match (self.ring.members.contains(&self.config.me), self.ready) {
            (true, true) => "member",
            (true, false) => "taking over keys",
            (false, _) => "outside",
        };
        Some(json!({
            "role": role,
            "ring": self.ring.epoch,
            "members": names(&self.ring.members),
            "awaits keys from": names(self.transfer.keys().filter(|_| !self.ready)),
            "keys": self.copies.objects.len(),
            "recent keys": self.recent.describe(|key| self.copies.objects.get(key).map(Object::describe)),
            "preference lists": self.recent.describe(|key| Some(names(&self.replicas(key)))),
            "operations": few(self.operations.values().map(Operation::describe)),
        }))
    }
}
