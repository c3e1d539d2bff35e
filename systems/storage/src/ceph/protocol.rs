//! What the nodes of Ceph exchange, keep and report.
#![expect(missing_docs, reason = "the documentation of each variant explains its fields")]

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use rashomon_consensus::paxos;
use rashomon_core::rpc::RequestId;
use rashomon_core::{Context, NodeId, Protocol, Time, variant_name};
use rashomon_kit::kv::{Answer, Command, LastRequest, Page, Register, Reply, Request};
use serde::{Deserialize, Serialize};

use super::map::FullMap;

pub(super) type Cx<'a> = Context<'a, CephProtocol>;

/// The message, timer and record types of Ceph.
#[derive(Clone, Copy, Debug)]
pub struct CephProtocol;

impl Protocol for CephProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::Paxos(inner) => variant_name(inner),
            Message::Group { body, .. } => variant_name(body),
            _ => variant_name(message),
        }
    }
}

/// The version of the cluster map: the number of changes so far. An interval is identified by its first
/// epoch.
pub(super) type Epoch = usize;

/// The name of an entry: the interval that wrote it, and its position in the log from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub Epoch, pub u64);

/// Printed as in Ceph: `12'40`.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}'{}", self.0, self.1)
    }
}

/// A write in the log of a group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub version: Version,
    pub request: RequestId,
    pub answer: Answer,
    pub key: String,
    /// The value of the object after the write.
    pub value: Option<i64>,
}

/// A change to one copy of a group. Writes, recovery and backfill are all sequences of these.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Append(Entry),
    /// Moves the entries up to this position from the log into the objects.
    Trim {
        to: u64,
        keeps_requests: bool,
    },
    /// Removes the entries after this position.
    RollBack(u64),
    /// A backfill begins: the copy is empty and incomplete, and its log continues from here.
    Reset(Version),
    /// Backfill: an object as of the tail, the last entry that was trimmed from the log.
    Object(String, i64),
    /// Backfill: the last trimmed request of a session, with its answer.
    Request(RequestId, Answer),
    /// Backfill: a page of objects, if the group has many.
    Objects(Page<Register>),
    /// Backfill: a page of trimmed requests, if the group has many.
    Requests(Page<LastRequest>),
    /// The backfill ends.
    Complete,
    /// The copy has the authoritative log of this interval.
    Activate(Epoch),
    /// All copies of this interval are activated, and it may serve.
    Start(Epoch),
}

impl Change {
    /// How many changes it stands for: a page has one for each row.
    pub(super) fn weight(&self) -> usize {
        match self {
            Change::Objects(page) => page.rows().len(),
            Change::Requests(page) => page.rows().len(),
            _ => 1,
        }
    }
}

/// How up to date one copy of a placement group is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Its last entry.
    pub head: Version,
    pub is_incomplete: bool,
    /// The last interval whose authoritative log this copy adopted: the copy's `last_epoch_started`.
    pub activated: Epoch,
    /// The last interval in which the group was allowed to serve, as far as this copy knows: the group's
    /// `last_epoch_started`.
    pub started: Epoch,
}

/// What peering needs to know of a copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Info {
    pub progress: Progress,
    /// The last entry that was trimmed.
    pub tail: Version,
    /// The last entry of each interval from the tail on. They show where two logs diverge.
    pub ends: Vec<Version>,
}

/// What a gateway asks of a primary.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    Read(String),
    Write(RequestId, Command),
}

/// The result of an [`Op`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Read(Option<i64>),
    Write(Answer),
}

/// A message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Between monitors.
    Paxos(paxos::Message),
    /// The leading monitor has this epoch, and asks an OSD for a beacon.
    Ping(Epoch),
    /// An OSD's heartbeat to a monitor, with its epoch, the id of its process, and the `up_thru` that it
    /// wants recorded in the map.
    Beacon { epoch: Epoch, incarnation: u64, up_thru: Epoch },
    /// Asks for the changes of the map after an epoch.
    GetMap(Epoch),
    /// The answer to `GetMap`: the changes of the map after the epoch `after`.
    Map { after: Epoch, increments: Vec<i64> },
    /// A message about an interval of a placement group, from a node with this epoch.
    Group { epoch: Epoch, group: usize, interval: Epoch, body: Body },
    /// The answer to the gateway's request with this tag.
    Done { tag: u64, outcome: Outcome },
}

/// What is sent about a placement group. A `lease_bound` is the number of ticks after which all earlier
/// leases have expired.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Body {
    /// A request from a gateway.
    Op { tag: u64, op: Op },
    /// A primary asks for the state of a copy.
    Query,
    /// The answer to `Query`: the state of the sender's copy. The sender now ignores messages of earlier
    /// intervals, so a replaced primary cannot commit.
    Notify { info: Info, lease_bound: u32 },
    /// A primary asks for the changes that its copy needs, from an offset on. It began to pull in the epoch
    /// `since`.
    Pull { since: Epoch, info: Info, offset: usize },
    /// The answer to `Pull`: the next batch of changes.
    Push { since: Epoch, offset: usize, changes: Vec<Change>, is_last: bool },
    /// The changes for a replica in this interval, from an offset on.
    Replicate { offset: usize, changes: Vec<Change>, lease_bound: u32 },
    /// The answer to `Replicate`: the replica has the first `count` changes on disk.
    Stored { count: usize, progress: Progress },
    /// A primary asks for the lease with this number.
    Lease(u64),
    /// A replica grants the lease with this number.
    Granted(u64),
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// A timer of a monitor's Paxos.
    Paxos(paxos::Timer),
    /// Repeats messages and counts timeouts.
    Tick,
    /// The lease of this group ends.
    LeaseEnds(usize),
    /// The reads of this group are answered.
    Reads(usize),
}

/// A record on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// A record of a monitor's Paxos.
    Paxos(paxos::Record),
    /// The map of an epoch.
    Map(Box<FullMap>),
    /// An OSD starts as this incarnation.
    Incarnation(u64),
    /// An OSD changes its copy of a group.
    Changes(usize, Vec<Change>),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// A monitor leads.
    Leader { ballot: u64 },
    /// A monitor learns an epoch of the map.
    Map { epoch: Epoch, increment: i64 },
    /// An OSD starts. Its leases last for `lease`, and others count them as running for `lease_bound`.
    Start { lease: Duration, lease_bound: Duration },
    /// A primary requests a lease, at this time on its clock.
    Lease { group: usize, interval: Epoch, now: Time },
    /// All replicas have granted the lease that the primary requested.
    Granted { group: usize },
    /// A primary answers a read that arrived at this time on its clock.
    Read { group: usize, arrived: Time },
    /// A replica learns after how long the leases of earlier intervals have expired.
    Bound { group: usize, interval: Epoch, left: Duration },
    /// A primary chooses the log of a copy that was last activated in this epoch.
    Adopt { group: usize, interval: Epoch, activated: Epoch },
    /// A primary learns that its interval has ended.
    Leave { group: usize },
    /// A primary begins to peer.
    Peering { group: usize, interval: Epoch },
    /// The acting set is smaller than `min-size`.
    Undersized { group: usize, interval: Epoch },
    /// The group must wait: an earlier interval may have accepted writes, and none of its OSDs is up with its
    /// disk intact.
    Down { group: usize, interval: Epoch },
    /// No complete copy is recent enough.
    Incomplete { group: usize, interval: Epoch },
    /// The group serves. It is `clean` if it has `size` complete copies.
    Active { group: usize, interval: Epoch, clean: bool },
    /// An OSD empties its copy for a backfill.
    Backfill { group: usize },
    /// An OSD removes the divergent entries after a position.
    RollBack { group: usize, to: u64 },
    /// A primary commits an entry.
    Commit { group: usize, version: Version },
    /// The status of an OSD. For each group: the acting set if it is the active primary, and the contents of
    /// a complete copy.
    Status { groups: Vec<(Vec<NodeId>, Option<Contents>)> },
}

/// The position of the last entry of a copy, and its objects after that entry.
pub(super) type Contents = (u64, BTreeMap<String, i64>);
