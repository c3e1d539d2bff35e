//! What the nodes of a Chord ring and their clients exchange, and what a node has on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use rashomon_core::{Map, MembershipChange, NodeId, Protocol, SmallMap, Value};
use rashomon_kit::kv::key;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

use super::ring::{Pointers, Position};
use super::segment::Segment;

/// The message, timer and record types of Chord.
#[derive(Clone, Copy, Debug)]
pub struct ChordProtocol;

impl Protocol for ChordProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A random number that identifies a lookup, so that an answer to another lookup never counts for it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LookupId(pub u32);

display_inner!(LookupId);
debug_as_display!(LookupId);

/// A random number that identifies a node's copy of a segment. A node that has lost its disk begins another
/// copy, whose versions have nothing to do with the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CopyId(pub u32);

display_inner!(CopyId);
debug_as_display!(CopyId);

/// A random number that a node draws when it leaves the ring, or starts outside it. A confirmation that
/// repeats it is from after that moment.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverId(pub u32);

display_inner!(HandoverId);
debug_as_display!(HandoverId);

/// The sets of a copy whose last change lies between two of its versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The copy.
    pub copy: CopyId,
    /// The version before the first change.
    pub after: usize,
    /// The version of the last change.
    pub until: usize,
    /// The keys, each with its whole set.
    pub sets: Vec<(String, Elements)>,
}

/// Says what a member has on disk of another node's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The segment.
    pub segment: NodeId,
    /// The copy of the other node.
    pub copy: CopyId,
    /// The version up to which the member has the changes of that copy.
    pub version: usize,
    /// The number of elements in the member's own copy.
    pub size: usize,
    /// Repeats the field of `Store`.
    pub handover: Option<HandoverId>,
}

/// A message. It may be lost, delayed or repeated, so every handler is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Message {
    /// Asks for the first member at or after a position. `without` has nodes that did not answer.
    Find { lookup: LookupId, position: Position, without: Vec<NodeId> },
    /// An answer to `Find`: the position is between the sender and the first of its `successors`.
    Found { lookup: LookupId, successors: Vec<NodeId> },
    /// An answer to `Find`: this node is closer to the position.
    Closer { lookup: LookupId, node: NodeId },
    /// Asks the owner of a key to carry out a client's request.
    Execute { lookup: LookupId, ask: Ask },
    /// The answer to `Execute`, with the elements if the client reads them.
    Executed { lookup: LookupId, elements: Option<BTreeSet<i64>> },
    /// The answer to `Execute` if the set takes no more elements.
    Full { lookup: LookupId },
    /// Asks for the pointers of the receiver.
    GetPointers,
    /// The answer to `GetPointers`.
    Pointers(Pointers),
    /// The sender has the receiver as its next member, and may be its predecessor.
    Notify,
    /// The answer to `Find`, `Execute` and `GetPointers` of a node that is not in the ring.
    NotMember { lookup: Option<LookupId> },
    /// Sets for the owner of their segment, or for a replica. A node that has left the ring names its
    /// `handover`.
    Store { segment: NodeId, page: Page, handover: Option<HandoverId> },
    /// The answer to `Store`.
    Stored(Receipt),
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Maintain pointers, fingers and keys.
    Stabilize,
    /// The node that a lookup asked has not answered.
    Lookup(LookupId),
}

/// A record of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Record {
    /// The pointers of the node; none while it is not in the ring.
    Ring(Option<Pointers>),
    /// New elements in the node's `copy` of a segment. `received` names another copy, and the version up to
    /// which the node has its changes.
    Elements {
        segment: NodeId,
        copy: CopyId,
        sets: Vec<(String, Elements)>,
        received: Option<(CopyId, usize)>,
    },
    /// The whole state, which replaces all earlier records.
    Snapshot { ring: Option<Pointers>, segments: SmallMap<NodeId, Segment> },
}

/// The elements of a set. Its clones share them.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeSet<i64>", into = "BTreeSet<i64>")]
pub struct Elements(Arc<BTreeSet<i64>>);

impl Elements {
    pub(super) fn extend(&mut self, new: &BTreeSet<i64>) {
        Arc::make_mut(&mut self.0).extend(new);
    }
}

impl Deref for Elements {
    type Target = BTreeSet<i64>;

    fn deref(&self) -> &BTreeSet<i64> {
        &self.0
    }
}

impl From<BTreeSet<i64>> for Elements {
    fn from(elements: BTreeSet<i64>) -> Elements {
        Elements(Arc::new(elements))
    }
}

impl From<Elements> for BTreeSet<i64> {
    fn from(elements: Elements) -> BTreeSet<i64> {
        Arc::unwrap_or_clone(elements.0)
    }
}

impl fmt::Debug for Elements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Probe {
    /// A member starts, joins, or changes its pointers.
    Pointers { predecessor: Option<NodeId>, successors: Vec<NodeId> },
    /// The node is not in the ring.
    Outside,
    /// A member has found nothing to repair: it has looked itself up through every other node and has
    /// stabilized, and its pointers did not change. `seen` has the pointers of its successor, or `None` if it
    /// has no successor in the ring.
    Checked { seen: Option<Pointers> },
    /// A lookup for a client has found the owner, after `hops` requests to other nodes.
    Lookup { hops: u32 },
    /// New elements of a segment are on disk: their number before and after.
    Grown { segment: NodeId, before: usize, after: usize },
    /// The owner has added the element of a client, and the set has this size.
    Added { key: String, size: usize },
    /// The node answers a `Store`.
    Received { segment: NodeId },
    /// Another node has answered with `Stored`.
    Confirmed { by: NodeId, receipt: Receipt },
    /// The node is outside the ring, and begins to hand over its copies.
    Handover { id: HandoverId },
    /// The node answers the request to leave. It has these versions of segments.
    Left { versions: SmallMap<NodeId, usize> },
    /// The status of a member: its pointers, and r, the length of a complete successor list. Also the size of
    /// each of its sets, and the segments whose owner has not confirmed its copy. `waiting` counts the open
    /// lookups of clients.
    Status {
        pointers: Pointers,
        length: usize,
        sizes: BTreeMap<String, usize>,
        pending: Vec<NodeId>,
        waiting: usize,
    },
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub enum Request {
    /// Look up, read or change a key.
    Ask(Ask),
    /// Let a node join or leave the ring.
    Membership(MembershipChange),
}

/// What a client asks of a key. Each key has a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "`key` is the key in every variant")]
pub enum Ask {
    /// Find the owner of the key.
    Lookup {
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// Add an element to the set.
    Add {
        #[serde(deserialize_with = "key")]
        key: String,
        element: i64,
    },
    /// Read the whole set.
    ReadSet {
        #[serde(deserialize_with = "key")]
        key: String,
    },
}

impl Ask {
    /// The key.
    pub fn key(&self) -> &str {
        match self {
            Ask::Lookup { key } | Ask::Add { key, .. } | Ask::ReadSet { key } => key,
        }
    }
}

impl TryFrom<Map<String, Value>> for Request {
    type Error = String;

    fn try_from(body: Map<String, Value>) -> Result<Request, String> {
        match MembershipChange::parse(&body) {
            Some(change) => change.map(Request::Membership).map_err(|error| error.to_string()),
            None => {
                Ask::deserialize(Value::Object(body)).map(Request::Ask).map_err(|error| error.to_string())
            }
        }
    }
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Reply {
    /// The reply to `lookup`: the position of the key, its owner and the node that answers, both with their
    /// positions, and how often other nodes were asked.
    LookupOk { position: Position, owner: (NodeId, Position), asked: (NodeId, Position), hops: u32 },
    /// The reply to `add`.
    AddOk,
    /// The reply to `read_set`, in ascending order.
    ReadSetOk { value: BTreeSet<i64> },
    /// The reply to `membership`: the node has joined, or it has left and others are responsible for its
    /// keys.
    MembershipOk,
}
