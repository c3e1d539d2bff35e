//! A node: its state, and which module handles each input.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::rpc::RpcError;
use rashomon_core::{Context, Node, NodeId, Ticket};
use rashomon_kit::{brief, few};
use serde_json::{Value, json};
use tracing::info;

use super::lookup::Lookup;
use super::protocol::{ChordProtocol, LookupId, Message, Probe, Record, Request, Timer};
use super::ring::{Pointers, Position};
use super::store::Set;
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
    pub(super) contacts: BTreeSet<NodeId>,
    /// `finger[i]` is the first member at or after its own position + 2^i, if that is not its successor.
    pub(super) fingers: BTreeMap<u32, NodeId>,
    pub(super) next_finger: u32,
    pub(super) lookups: BTreeMap<LookupId, Lookup>,
    pub(super) sets: BTreeMap<String, Set>,
    /// The last key for which it looked for the owner.
    pub(super) last_transfer: String,
    /// The member through which the last transfer found an owner. A node that has left the ring asks this
    /// member again, since most other nodes may have left too.
    pub(super) transfer_contact: Option<NodeId>,
    /// How many sets of the last transfer their owner has not confirmed.
    pub(super) unconfirmed: usize,
    /// The position up to which it has checked the owners of its copies.
    pub(super) last_checked: Position,
    /// The number of records since the last checkpoint.
    logged: usize,
    recent: Recent<String>,
}

impl ChordNode {
    /// Rebuilds a node from the records of its log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> ChordNode {
        let mut ring = Some(Pointers::ideal(config.me, &config.nodes, config.successors));
        let (mut sets, logged) = (BTreeMap::<String, Set>::new(), records.len());
        let mut recent = Recent::new();
        for record in records {
            match record {
                Record::Ring(pointers) => ring = pointers,
                Record::Elements { key, elements } => {
                    recent.touch(&key);
                    if let Some(set) = sets.get_mut(&key) {
                        set.elements.extend(&elements);
                    } else {
                        sets.insert(key.clone(), Set::new(&key, elements));
                    }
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
            contacts: BTreeSet::new(),
            fingers: BTreeMap::new(),
            next_finger: 0,
            lookups: BTreeMap::new(),
            sets,
            last_transfer: String::new(),
            transfer_contact: None,
            unconfirmed: 0,
            last_checked: Position(0),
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
        self.report_ring(cx);
    }

    fn report_ring(&self, cx: &mut Cx<'_>) {
        cx.probe(match self.ring.clone() {
            Some(Pointers { predecessor, successors }) => Probe::Pointers { predecessor, successors },
            None => Probe::Outside,
        });
    }

    /// Appends a record to the log, or replaces the log by the state when it has become long.
    pub(super) fn persist(&mut self, record: Record, cx: &mut Cx<'_>) {
        if let Record::Elements { key, .. } = &record {
            self.recent.touch(key);
        }
        self.logged += 1;
        if self.logged < cx.limit(CHECKPOINT_EVERY, 8).max(4 * self.sets.len()) {
            return cx.persist(record);
        }
        let sets = self.sets.iter();
        let sets =
            sets.map(|(key, set)| Record::Elements { key: key.clone(), elements: set.elements.clone() });
        cx.checkpoint([Record::Ring(self.ring.clone())].into_iter().chain(sets).collect());
        self.logged = 0;
    }
}

impl Node<ChordProtocol> for ChordNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.report_ring(cx);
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
            Message::Store { key, elements, transfer } => self.on_store(from, key, &elements, transfer, cx),
            Message::Stored { key, count, transfer } => self.on_stored(from, &key, count, transfer, cx),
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
        let sets = self.sets.iter();
        Some(Probe::Status {
            pointers: self.ring.clone()?,
            length: self.config.successors,
            sizes: sets.clone().map(|(key, set)| (key.clone(), set.elements.len())).collect(),
            pending: sets.filter(|(_, set)| set.is_pending()).map(|(key, _)| key.clone()).collect(),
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
            "keys": self.sets.len(),
            "recent keys": self.recent.describe(|key| self.describe_set(key)),
        }))
    }
}
