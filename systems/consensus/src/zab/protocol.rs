//! What the servers and clients exchange.

use std::collections::BTreeSet;
use std::fmt;

use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use rashomon_core::{NodeId, Protocol, SmallSet, variant_name};
use rashomon_kit::kv::key;
use rashomon_kit::{Frame, debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

use super::snapshot::{Snapshot, TreePart};

/// The message, timer and record types of Zab.
#[derive(Clone, Copy, Debug)]
pub struct ZabProtocol;

impl Protocol for ZabProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::Packet(frame) => variant_name(&frame.content),
            _ => variant_name(message),
        }
    }
}

/// The number of a leader, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

/// A session of a client: the zxid of the transaction that began it, as a number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId(pub u64);

/// Identifies a transaction: its leader's epoch, and its place among those of the leader.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub struct Zxid {
    /// The epoch.
    pub epoch: Epoch,
    /// The place in the epoch, from 1.
    pub counter: u64,
}

/// Packs a zxid into one number with the epoch in the upper 32 bits, as ZooKeeper does.
impl From<Zxid> for u64 {
    fn from(zxid: Zxid) -> u64 {
        zxid.epoch.0 << 32 | zxid.counter
    }
}

impl From<u64> for Zxid {
    fn from(number: u64) -> Zxid {
        Zxid { epoch: Epoch(number >> 32), counter: number & u64::from(u32::MAX) }
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.counter)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Zxid::from(self.0).fmt(f)
    }
}

display_inner!(Epoch);
debug_as_display!(Epoch, SessionId, Zxid);

/// What a server votes for. The greatest one should win: a leader needs the latest history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vote {
    /// The epoch of the last leader whose history the candidate has.
    pub epoch: Epoch,
    /// The last transaction of the candidate.
    pub last: Zxid,
    /// The candidate.
    pub candidate: NodeId,
}

/// Printed as the candidate, with its last transaction and epoch: `n3 (2.7 in 3)`.
impl fmt::Debug for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} in {})", self.candidate, self.last, self.epoch)
    }
}

/// A transaction: a change of the tree that a leader has computed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// Its place in the order of all transactions.
    pub zxid: Zxid,
    /// The request that it comes from; none if the leader ends a session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<RequestId>,
    /// What it does.
    pub change: Change,
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} {:?}]", self.zxid, self.change)
    }
}

/// A node of the tree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Znode {
    /// Its data.
    pub value: i64,
    /// How often the data was changed.
    pub version: u64,
    /// The transaction that created it.
    pub created: Zxid,
    /// The session with which it ends, if it is ephemeral.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<SessionId>,
}

/// The change of a transaction. It says what is true afterwards, whatever the state before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Creates or replaces the znode at this path.
    Put(String, Znode),
    /// Deletes the znode at this path.
    Delete(String),
    /// A session begins. The client's former one ends.
    OpenSession(Option<SessionId>),
    /// A session ends, and its ephemeral nodes with it.
    CloseSession(SessionId),
    /// No change: the request is refused in the state that the earlier transactions produced.
    Refuse(Refusal),
    /// No change. A linearizable read uses this to get a position in the order of transactions.
    Nothing,
}

/// Why a request has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// There is no such node.
    NoNode,
    /// There is such a node already.
    NodeExists,
    /// The node has another version, or another value.
    BadVersion,
    /// The session has ended.
    SessionExpired,
}

impl From<Refusal> for RpcError {
    fn from(refusal: Refusal) -> RpcError {
        let (code, text) = match refusal {
            Refusal::NoNode => (ErrorCode::KeyDoesNotExist, "no node"),
            Refusal::NodeExists => (ErrorCode::KeyAlreadyExists, "the node exists"),
            Refusal::BadVersion => (ErrorCode::PreconditionFailed, "bad version"),
            Refusal::SessionExpired => (ErrorCode::Abort, "the session has expired"),
        };
        RpcError::new(code, text)
    }
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Leader election: the sender's vote in this round.
    Vote {
        /// The round.
        round: u64,
        /// The vote.
        vote: Vote,
        /// Whether the sender still looks for a leader, and needs the receiver's vote.
        is_looking: bool,
    },
    /// The answer of a leader to a server that looks for one.
    Leading,
    /// A message on the channel between a follower, which opens it, and its leader.
    Packet(Frame<Packet>),
}

/// What a leader and its followers exchange, with the paper's names for the messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Packet {
    /// Discovery, to the leader: the latest epoch that the follower has accepted (CEPOCH).
    CurrentEpoch(Epoch),
    /// Discovery, to a follower: the epoch that the leader proposes (NEWEPOCH).
    NewEpoch(Epoch),
    /// Discovery, to the leader: the follower accepts no earlier epoch any longer (ACK-E).
    AckEpoch {
        /// Whether it had not accepted this epoch before. Only then does the answer count.
        counts: bool,
        /// The epoch of the last leader whose history it has.
        current: Epoch,
        /// The last transaction of each epoch in its history, the latest epochs only.
        ends: Vec<Zxid>,
    },
    /// Synchronisation, to a follower: everything after this transaction must go.
    Truncate(Zxid),
    /// Synchronisation, to a follower that is far behind: the next part of the leader's tree.
    TreePart(TreePart),
    /// Synchronisation, to that follower: the tree is complete, and replaces its history.
    TreeEnd {
        /// How many transactions have led to the tree.
        transactions: usize,
    },
    /// Synchronisation, to a follower: the next transactions of the leader's history.
    History(Vec<Transaction>),
    /// Synchronisation, to a follower: the leader has sent its whole history (NEWLEADER).
    NewLeader(Epoch),
    /// Synchronisation, to the leader: the follower has that history on its disk (ACK-LD).
    AckLeader,
    /// Synchronisation, to a follower: a quorum has that history. Up to here it is committed, and clients can
    /// be served (COMMIT-LD).
    CommitLeader(Zxid),
    /// Broadcast, to a follower: the next transaction (PROPOSE).
    Propose(Transaction),
    /// Broadcast, to the leader: the follower has this transaction on its disk, and all before it (ACK).
    Ack(Zxid),
    /// Broadcast, to a follower: a quorum has this transaction, and all before it (COMMIT).
    Commit(Zxid),
    /// To the leader: the follower forwards a request of one of its clients.
    Request {
        /// Identifies the request.
        id: RequestId,
        /// The client's session; none for a client without one.
        session: Option<SessionId>,
        /// What it asks for.
        ask: Ask,
    },
    /// To a follower: it has received every commit that precedes its request to sync.
    Synced(RequestId),
    /// To the other side: the sender is alive. A follower also names the sessions whose clients have
    /// contacted it.
    Ping(BTreeSet<SessionId>),
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Send votes or pings again.
    Heartbeat,
    /// A quorum agrees on a leader, and no better candidate has appeared.
    Decide,
    /// Follower: the leader was silent for too long.
    Silence,
    /// Leader: check that a quorum still follows.
    Quorum,
    /// Leader: this session's client was silent for too long.
    Session(SessionId),
}

/// A record of a server's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// The latest epoch that the server has accepted. It follows no leader of an earlier epoch.
    Accepted(Epoch),
    /// The server's current epoch. The server has stored all transactions with which that epoch's leader
    /// began.
    Current(Epoch),
    /// Transactions at the end of its history.
    Append(Vec<Transaction>),
    /// Its history ends with this transaction. Those after it are gone.
    Truncate(Zxid),
    /// The state after all earlier records.
    Snapshot(Box<Snapshot>),
}

/// What a server has on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The latest epoch that the server has accepted. It follows no leader of an earlier epoch.
    pub accepted: Epoch,
    /// The server's current epoch. The server has stored all transactions with which that epoch's leader
    /// began.
    pub current: Epoch,
    /// The last transaction of its history.
    pub last: Zxid,
}

/// What servers report about themselves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are named like those of messages")]
pub enum Probe {
    /// A server starts with this state. Only `voters` count in quorums.
    Boot { stored: Stored, voters: Vec<NodeId> },
    /// A server has written its accepted or its current epoch to disk.
    Epoch { stored: Stored },
    /// A leader ends discovery or synchronisation, because it and these followers have at least this on disk.
    Quorum { stored: Stored, followers: SmallSet<NodeId> },
    /// A server follows a leader, or tries to.
    Follower { leader: NodeId },
    /// A leader begins to broadcast after this history.
    Leader { epoch: Epoch, last: Zxid },
    /// A leader commits all up to this transaction. These servers have it on disk.
    Commit { zxid: Zxid, copies: SmallSet<NodeId> },
    /// A server applies a transaction, the one at this place of its history.
    Deliver { place: u64, zxid: Zxid, origin: Option<RequestId>, change: Change },
    /// A server removes what is after `to`.
    Truncate { to: Zxid, committed: Zxid },
    /// A server answers a read from its state at `zxid`. `heartbeats` counts its heartbeats since it started.
    Read { zxid: Zxid, session: Option<SessionId>, heartbeats: u64 },
    /// A server receives a request to sync. A silent session ends after `timeout_ms` milliseconds.
    Sync { id: RequestId, heartbeats: u64, timeout_ms: u64 },
    /// A server answers a request to sync, with its state at `zxid`.
    Synced { id: RequestId, zxid: Zxid },
    /// The status of a server: the last transaction that it has delivered, its open sessions and waiting
    /// requests.
    Status { stored: Stored, delivered: Zxid, sessions: usize, waiting: usize },
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Request {
    /// The client process, and the number of the request in it.
    #[serde(flatten)]
    pub id: RequestId,
    /// What the client asks for.
    #[serde(flatten)]
    pub ask: Ask,
    /// The state of its session; none for a client without one.
    #[serde(default)]
    pub client: Option<Client>,
}

/// The session state that a client sends with each request. If `connection` differs from the server's number,
/// the client has changed servers or missed an answer. The server then restores the client's watches from the
/// other fields.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Client {
    /// The session.
    pub id: SessionId,
    /// The latest state that the client has seen.
    pub zxid: Zxid,
    /// The connection number of the last answer.
    pub connection: u64,
    /// The paths that the client watches. `/a/` stands for the children of `/a`.
    pub watches: BTreeSet<String>,
}

/// What a client asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Ask {
    /// The latest value of a register.
    Read {
        /// The register.
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// Set a register.
    Write {
        /// The register.
        #[serde(deserialize_with = "key")]
        key: String,
        /// Its new value.
        value: i64,
    },
    /// Set a register if it has the expected value.
    Cas {
        /// The register.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The expected value; `None` if the register must never have been written.
        #[serde(deserialize_with = "Option::deserialize")]
        from: Option<i64>,
        /// The new value.
        to: i64,
    },
    /// Begin a session, and end the client's former one if it still exists.
    Connect {
        /// The former session.
        former: Option<SessionId>,
    },
    /// Create a znode.
    Create {
        /// Its path. A sequential node gets a number as a suffix.
        #[serde(deserialize_with = "key")]
        path: String,
        /// Its data.
        value: i64,
        /// Whether the znode is persistent, ephemeral or sequential.
        mode: Mode,
    },
    /// Replace the data of a znode.
    Set {
        /// Its path.
        #[serde(deserialize_with = "key")]
        path: String,
        /// The new data.
        value: i64,
        /// The expected version; none for any.
        version: Option<u64>,
    },
    /// Delete a znode.
    Delete {
        /// Its path.
        #[serde(deserialize_with = "key")]
        path: String,
        /// The expected version; none for any.
        version: Option<u64>,
    },
    /// The znode that this server has at a path.
    Get {
        /// The path.
        #[serde(deserialize_with = "key")]
        path: String,
        /// Whether to notify the client of the next change.
        watch: bool,
    },
    /// The names of the znodes that this server has directly below a path.
    Children {
        /// The path.
        #[serde(deserialize_with = "key")]
        path: String,
        /// Whether to notify the client when a child is next created or deleted.
        watch: bool,
    },
    /// Wait until this server has received what the leader has committed.
    Sync,
}

/// The kind of a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The znode exists until it is deleted.
    Persistent,
    /// The znode ends with the session that creates it.
    Ephemeral,
    /// The znode is ephemeral, and the leader adds a number to its name, higher than all before.
    Sequential,
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Reply {
    /// What was asked for.
    #[serde(flatten)]
    pub answer: Answer,
    /// What else an answer about znodes contains.
    #[serde(flatten)]
    pub view: Option<View>,
}

/// The state that an answer shows, and what has changed since the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct View {
    /// The state of the server when it answered.
    pub zxid: Zxid,
    /// The number of this answer on its connection; 0 without a session.
    pub connection: u64,
    /// The watched paths that have changed up to this state. None of them is watched any longer.
    pub events: Vec<String>,
}

/// The part of an answer that depends on the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Answer {
    /// The reply to `read`.
    ReadOk {
        /// The value; none if the register was never written.
        value: Option<i64>,
    },
    /// The reply to `write`.
    WriteOk,
    /// The reply to `cas`.
    CasOk,
    /// The reply to `connect`.
    ConnectOk {
        /// The new session.
        id: SessionId,
    },
    /// The reply to `create`.
    CreateOk {
        /// The path of the node.
        path: String,
    },
    /// The reply to `set`.
    SetOk {
        /// The new version.
        version: u64,
    },
    /// The reply to `delete`.
    DeleteOk,
    /// The reply to `get`.
    GetOk {
        /// The node, if there is one.
        node: Option<Stat>,
    },
    /// The reply to `children`.
    ChildrenOk {
        /// The names, without the path of their parent.
        children: Vec<String>,
    },
    /// The reply to `sync`.
    SyncOk,
}

/// A znode as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Stat {
    /// The node itself.
    #[serde(flatten)]
    pub node: Znode,
    /// The transaction that last changed it.
    pub modified: Zxid,
}
