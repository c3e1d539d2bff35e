//! What the nodes of the ring and their clients exchange, and what a node has on disk.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Map, MembershipChange, NodeId, Protocol, SmallSet, Value};
use rashomon_kit::kv::{Digest, key};
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

use super::copies::Copies;
use super::object::{Object, Version, VersionVector};
use super::ring::{Epoch, KeyRange, Ring};

/// The message, timer and record types of `consistent_hashing` and `dynamo`.
#[derive(Clone, Copy, Debug)]
pub struct RingProtocol;

impl Protocol for RingProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A random number that identifies an operation, so that an answer to another operation never counts for it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpId(pub u32);

display_inner!(OpId);
debug_as_display!(OpId);

/// A key, with the versions that a node has seen of its register and of its set.
pub type KeyVersions = (String, Version, VersionVector);

/// Identifies one of the lists that together name all keys that a node has in a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The range.
    pub range: KeyRange,
    /// The node's digest of the whole range.
    pub digest: Digest,
    /// The position of the list, from 0.
    pub number: usize,
    /// The number of lists.
    pub total: usize,
}

/// A message. It may be lost, delayed or repeated, so every handler is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Message {
    /// The sender's ring, and whether the sender serves all its keys in it.
    Ring { ring: Ring, ready: bool },
    /// First phase: asks a replica for its copy of a key.
    Query { op: OpId, epoch: Epoch, key: String },
    /// The answer to `Query`.
    Found { op: OpId, epoch: Epoch, object: Object },
    /// Second phase: asks a replica to store a copy.
    Store { op: OpId, epoch: Epoch, key: String, object: Object },
    /// The answer to `Store`: the copy is on disk.
    Stored { op: OpId, epoch: Epoch },
    /// A copy for a replica that lacks something. Expects no answer.
    Repair { key: String, object: Object },
    /// Asks for the keys that the sender replicates since this ring, from the first one after `after` on.
    Fetch { epoch: Epoch, after: Option<String> },
    /// The answer to `Fetch`: the next keys, and whether there are more.
    Fetched { epoch: Epoch, after: Option<String>, objects: Vec<(String, Object)>, more: bool },
    /// Anti-entropy: the sender has seen these versions of keys that the receiver replicates.
    Compare { seen: Vec<KeyVersions> },
    /// Anti-entropy among many keys: the sender's digests of ranges that the receiver replicates.
    Digests(Vec<(KeyRange, Digest)>),
    /// The answer to `Digests`: the sender of this answer may lack versions in these ranges.
    Differ(Vec<KeyRange>),
    /// An answer to `Differ`: like `Compare`, for a part of a range.
    ComparePart { part: Part, seen: Vec<KeyVersions> },
    /// The answer to a comparison: the sender of this answer lacks versions of these keys.
    Missing { keys: Vec<String> },
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Contact the next node.
    Gossip,
    /// Repeat the unanswered requests for keys.
    Transfer,
    /// Repeat the unanswered messages of an operation.
    Operation(OpId),
}

/// A record of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Record {
    /// The node enters this ring.
    Ring(Ring),
    /// The node has all its keys of the ring with this number.
    Ready(Epoch),
    /// The node's copy of a key.
    Object { key: String, object: Object },
    /// The whole state, which replaces all earlier records. `ready` says whether the node has all its keys of
    /// the ring.
    Snapshot { ring: Ring, ready: bool, copies: Copies },
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Probe {
    /// A node starts, or enters a ring.
    Enter { epoch: Epoch, members: SmallSet<NodeId> },
    /// A member moves on to a later ring. `ready` says whether it had received all its keys of the ring that
    /// it leaves.
    Leave { epoch: Epoch, next: Epoch, ready: bool },
    /// A coordinator acknowledges a write of this version, or a read that returned it.
    Acknowledged { key: String, epoch: Epoch, version: Version },
    /// A node that has taken over a key with its ring answers for it, with this version.
    Inherited { key: String, epoch: Epoch, version: Version },
    /// The status of a node: its ring, whether it has its keys, how many operations it coordinates, and its
    /// copy of each key, with the replicas of that key.
    Status { epoch: Epoch, ready: bool, operations: usize, copies: BTreeMap<String, (Object, Vec<NodeId>)> },
    /// The seed has changed the ring, which had `before` members. Of 1000 keys, `moved` have another first
    /// replica, and the busiest node is the first replica of `most`. Each node has `virtual_nodes` positions.
    Change { epoch: Epoch, members: usize, before: usize, moved: usize, most: usize, virtual_nodes: u64 },
    /// A node has its keys of this ring. Of the members of the ring before, `silent` have not sent theirs,
    /// and `may_be_silent` is how many may be missing.
    Ready { epoch: Epoch, silent: usize, may_be_silent: usize },
    /// An operation begins.
    Begin { op: OpId },
    /// A phase of an operation has reached its quorum. `answers` has each node that answered, with the
    /// version that it returned or stored.
    Quorum {
        op: OpId,
        epoch: Epoch,
        key: String,
        is_query: bool,
        replicas: SmallSet<NodeId>,
        most_replicas: usize,
        answers: Vec<(NodeId, Version)>,
    },
    /// A coordinator acknowledges a change of a set. `number` is the change's entry in the version vector.
    Changed { key: String, number: u64 },
    /// A read of a set returns a state with the version vector `seen`.
    Read { op: OpId, key: String, seen: VersionVector },
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub enum Request {
    /// Read or change a key.
    Ask(Ask),
    /// Add a node to the ring, or remove one.
    Membership(MembershipChange),
}

/// What a client asks of a key. Each key has a register and a set.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "`key` is the key in every variant")]
pub enum Ask {
    /// Read the register.
    Read {
        #[serde(deserialize_with = "key")]
        key: String,
        /// The version that the client last read or wrote.
        context: Option<Version>,
    },
    /// Write the register.
    Write {
        #[serde(deserialize_with = "key")]
        key: String,
        value: i64,
        /// The version that the client last read or wrote.
        context: Option<Version>,
    },
    /// Delete the register. Its version stays as a *tombstone*, which replaces the older ones.
    Delete {
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// Read the whole set.
    ReadSet {
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// Add an element to the set.
    Add {
        #[serde(deserialize_with = "key")]
        key: String,
        element: i64,
    },
    /// Remove an element from the set.
    Remove {
        #[serde(deserialize_with = "key")]
        key: String,
        element: i64,
    },
}

impl Ask {
    /// The key.
    pub fn key(&self) -> &str {
        match self {
            Ask::Read { key, .. }
            | Ask::Write { key, .. }
            | Ask::Delete { key }
            | Ask::ReadSet { key }
            | Ask::Add { key, .. }
            | Ask::Remove { key, .. } => key,
        }
    }

    /// Whether it adds or removes an element.
    pub fn is_change_of_set(&self) -> bool {
        matches!(self, Ask::Add { .. } | Ask::Remove { .. })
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
#[expect(missing_docs, reason = "the fields are the answers")]
pub enum Reply {
    /// The reply to `read`; null if the register was never written.
    ReadOk {
        value: Option<i64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        context: Option<Version>,
    },
    /// The reply to `write`.
    WriteOk {
        #[serde(skip_serializing_if = "Option::is_none")]
        context: Option<Version>,
    },
    /// The reply to `delete`.
    DeleteOk,
    /// The reply to `read_set`, in ascending order.
    ReadSetOk { value: BTreeSet<i64> },
    /// The reply to `add`.
    AddOk,
    /// The reply to `remove`.
    RemoveOk,
    /// The reply to `membership`: the ring has the requested members, and they have their keys.
    MembershipOk,
}
