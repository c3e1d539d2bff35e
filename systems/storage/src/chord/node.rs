//! A node: its state, and which module handles each input.

use std::time::Duration;

use rashomon_core::rpc::RpcError;
use rashomon_core::{Context, Node, NodeId, SmallMap, SmallSet, Ticket};
use rashomon_kit::{brief, few, snapshot_after_replay};
use serde_json::{Value, json};
use tracing::info;

use super::lookup::Lookup;
use super::protocol::{ChordProtocol, LookupId, Message, Probe, Record, Request, Timer};
use super::replication::{Handover, Replication};
use super::ring::{Pointers, Position};
use super::segment::Segment;
use crate::recent::Recent;

pub(super) type Cx<'a> = Context<'a, ChordProtocol>;

/// Minimum number of records between two checkpoints of the log.
const CHECKPOINT_EVERY: usize = 512;

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) me: NodeId,
    /// Every node, whether it is in the ring or not. All of them form the first ring.
    pub(super) nodes: Vec<NodeId>,
    /// These nodes in the order of the circle, each with its position.
    pub(super) circle: Vec<(Position, NodeId)>,
    /// r, the length of a complete successor list.
    pub(super) successors: usize,
    pub(super) stabilize: Duration,
    pub(super) timeout: Duration,
}

/// A node. It persists its pointers and its sets before any other node can know them.
#[derive(Debug)]
pub(super) struct ChordNode {
    pub(super) config: Config,
    /// Its pointers; none while it is not in the ring.
    pub(super) ring: Option<Pointers>,
    /// Whether it has been asked to join and has not yet found its place.
    pub(super) is_joining: bool,
    /// The request to join or to leave, which is answered when that is done.
    pub(super) membership: Option<Ticket>,
    /// How many questions its successor has not answered.
    pub(super) silence: u32,
    /// A node that may be a closer successor, and has been asked for its pointers.
    pub(super) candidate: Option<NodeId>,
    /// A node that wants to replace its predecessor, and how many questions the predecessor has not answered
    /// since.
    pub(super) rival: Option<(NodeId, u32)>,
    /// The position in `config.nodes` of the node through which it looks itself up next.
    pub(super) next_contact: usize,
    /// The nodes through which it has looked itself up since its pointers changed, or it learned of a closer
    /// successor.
    pub(super) contacts: SmallSet<NodeId>,
    /// `finger[i]` is the first member at or after its own position + 2^i, if that is not its successor.
    pub(super) fingers: SmallMap<u32, NodeId>,
    pub(super) next_finger: u32,
    pub(super) lookups: SmallMap<LookupId, Lookup>,
    /// Its copies, by the node at the end of their segment.
    pub(super) segments: SmallMap<NodeId, Segment>,
    pub(super) replication: Replication,
    /// The number of records since the last checkpoint.
    logged: usize,
    recent: Recent<String>,
}

impl ChordNode {
    /// Rebuilds a node from the records of its log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> ChordNode {
        let mut ring = Some(Pointers::ideal(config.me, &config.nodes, config.successors));
        let (mut segments, logged) = (SmallMap::new(), records.len());
        let mut recent = Recent::new();
        for record in records {
            match record {
                Record::Ring(pointers) => ring = pointers,
                Record::Elements { segment, copy, sets, received } => {
                    let copy = segments.entry(segment).or_insert_with(|| Segment::new(copy));
                    for (key, elements) in &sets {
                        recent.touch(key);
                        copy.add(key, elements);
                    }
                    copy.received.extend(received);
                }
                Record::Snapshot { ring: pointers, segments: copies } => {
                    (ring, segments) = (pointers, copies);
                }
            }
        }
        ChordNode {
            ring,
            is_joining: false,
            membership: None,
            silence: 0,
            candidate: None,
            rival: None,
            next_contact: 0,
            contacts: SmallSet::new(),
            fingers: SmallMap::new(),
            next_finger: 0,
            lookups: SmallMap::new(),
            segments,
            replication: Replication::default(),
            logged,
            recent,
            config,
        }
    }

    /// Its own position.
    pub(super) fn position(&self) -> Position {
        Position::of(self.config.me)
    }

    /// The next member, as far as it knows.
    pub(super) fn successor(&self) -> Option<NodeId> {
        self.ring.as_ref()?.successors.first().copied()
    }

    /// Changes its pointers, and persists and reports them if they are new.
    pub(super) fn set_ring(&mut self, ring: Option<Pointers>, cx: &mut Cx<'_>) {
        if self.ring == ring {
            return;
        }
        self.ring = ring;
        if let Some(Pointers { predecessor, successors }) = &self.ring {
            let predecessor = predecessor.map_or_else(|| "unknown".to_owned(), brief);
            info!("the predecessor is {predecessor}, and the successors are {successors:?}");
        }
        self.contacts.clear();
        self.persist(Record::Ring(self.ring.clone()), cx);
        self.on_new_ring(cx);
    }

    /// Reports its pointers. A node without any begins to hand over its copies.
    fn on_new_ring(&mut self, cx: &mut Cx<'_>) {
        cx.probe(match self.ring.clone() {
            Some(Pointers { predecessor, successors }) => Probe::Pointers { predecessor, successors },
            None => Probe::Outside,
        });
        self.replication.handover = self.ring.is_none().then(|| Handover::begin(cx));
    }

    /// Appends a record to the log, or replaces the log by the state when it has become long.
    pub(super) fn persist(&mut self, record: Record, cx: &mut Cx<'_>) {
        if let Record::Elements { sets, .. } = &record {
            for (key, _) in sets {
                self.recent.touch(key);
            }
        }
        self.logged += 1;
        if self.logged < cx.limit(CHECKPOINT_EVERY, 8).max(4 * self.keys()) {
            return cx.persist(record);
        }
        cx.checkpoint(vec![self.snapshot()]);
        self.logged = 0;
    }

    fn snapshot(&self) -> Record {
        Record::Snapshot { ring: self.ring.clone(), segments: self.segments.clone() }
    }
}

impl Node<ChordProtocol> for ChordNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        snapshot_after_replay(self.logged, cx, || self.snapshot());
        self.on_new_ring(cx);
        cx.set_timer(Timer::Stabilize, self.config.stabilize);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Find { lookup, position, without } => {
                cx.send(from, self.answer(lookup, position, &without, cx));
            }
            Message::Found { lookup, successors } => self.on_found(from, lookup, &successors, cx),
            Message::Closer { lookup, node } => self.on_closer(from, lookup, node, cx),
            Message::Execute { lookup, ask } => self.on_execute(from, lookup, &ask, cx),
            Message::Executed { lookup, elements } => self.on_executed(lookup, elements, cx),
            Message::Full { lookup } => self.on_full(from, lookup, cx),
            Message::GetPointers => {
                let not_member = Message::NotMember { lookup: None };
                cx.send(from, self.ring.clone().map_or(not_member, Message::Pointers));
            }
            Message::Pointers(pointers) => self.on_pointers(from, &pointers, cx),
            Message::Notify => self.rectify(from, cx),
            Message::NotMember { lookup: Some(lookup) } => self.on_not_member(from, lookup, cx),
            Message::NotMember { lookup: None } => self.on_absent(from, cx),
            Message::Store { segment, page, handover } => self.on_store(from, segment, &page, handover, cx),
            Message::Stored(receipt) => self.on_stored(from, receipt, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Stabilize => {
                cx.set_timer(Timer::Stabilize, self.config.stabilize);
                self.stabilize(cx);
                self.look_up_myself(cx);
                self.fix_finger(cx);
                self.maintain_keys(cx);
            }
            Timer::Lookup(lookup) => self.on_silence(lookup, cx),
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Status {
            pointers: self.ring.clone()?,
            length: self.config.successors,
            sizes: self.segments.values().flat_map(Segment::sizes).collect(),
            pending: self.segments.keys().copied().filter(|segment| self.is_pending(*segment)).collect(),
            waiting: self.lookups.values().filter(|lookup| lookup.is_awaited()).count(),
        })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        match request {
            Request::Membership(change) => self.change_membership(ticket, change, cx),
            Request::Ask(_) if self.ring.is_none() => {
                cx.refuse(ticket, RpcError::unavailable("not in the ring", None));
            }
            Request::Ask(ask) => self.serve(ticket, ask, cx),
        }
    }

    fn describe(&self) -> Option<Value> {
        let ring = self.ring.as_ref();
        let role = match ring {
            Some(_) => "member",
            None if self.is_joining => "joining",
            None if self.membership.is_some() => "leaving",
            None => "outside",
        };
        let fingers = self.fingers.iter().rev().map(|(index, node)| format!("+2^{index}: {node}"));
        Some(json!({
            "role": role,
            "identifier": self.position(),
            "predecessor": ring.and_then(|ring| ring.predecessor),
            "successors": ring.map(|ring| few(&ring.successors)),
            "fingers": few(fingers),
            "keys": self.keys(),
            "recent keys": self.recent.describe(|key| self.describe_set(key)),
        }))
    }
}
