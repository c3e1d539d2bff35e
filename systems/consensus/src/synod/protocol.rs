//! What the nodes of the Synod and their clients exchange.

use rashomon_core::{NodeId, Protocol};
use rashomon_kit::kv::key;
use rashomon_kit::{SharedMap, debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

use super::acceptor::Acceptor;
use crate::paxos::Ballot;

/// The message, timer and record types of the Synod.
#[derive(Clone, Copy, Debug)]
pub struct SynodProtocol;

impl Protocol for SynodProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// What a client proposes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Value(pub i64);

display_inner!(Value);
debug_as_display!(Value);

/// A proposal that an acceptor accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The ballot of the proposal.
    pub ballot: Ballot,
    /// Its value.
    pub value: Value,
}

/// A step of the algorithm (2.2) for the decree of one key. Each names its ballot, so a late message is
/// recognised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "`key`, `ballot` and `value` mean the same in every message")]
pub enum Message {
    /// Phase 1a: asks for a promise to accept nothing below this ballot, and for what was accepted so far.
    Prepare { key: String, ballot: Ballot },
    /// Phase 1b: the promise, which is on disk, with the last proposal that the acceptor accepted.
    Promise { key: String, ballot: Ballot, accepted: Option<Vote> },
    /// Phase 2a: asks to accept a proposal.
    Accept { key: String, ballot: Ballot, value: Value },
    /// Phase 2b, to every learner: the proposal is accepted, and on disk (2.3).
    Accepted { key: String, ballot: Ballot, value: Value },
    /// An acceptor ignored a request because it has promised a higher ballot. The paper recommends this
    /// answer as an optimisation.
    Preempted { key: String, promised: Ballot },
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Begin a higher ballot for this key.
    Retry(String),
}

/// A record of an acceptor's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "`key`, `ballot` and `value` mean the same as in messages")]
pub enum Record {
    /// The acceptor promises a ballot.
    Promise { key: String, ballot: Ballot },
    /// The acceptor accepts a proposal.
    Accept { key: String, ballot: Ballot, value: Value },
    /// The acceptor of each key, after all earlier records.
    Snapshot(SharedMap<String, Acceptor>),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`key`, `ballot` and `value` mean the same as in messages")]
pub enum Probe {
    /// A node reports what its acceptor has on disk for one key: its promise, and the ballot in which it last
    /// accepted a value.
    Restore { key: String, promised: Ballot, accepted: Option<Ballot> },
    /// A node starts. It has reported every decree that it remembers.
    Boot,
    /// A node starts from a snapshot. It then reports the decrees that have changed since, and each other one
    /// before it first uses it.
    BootFromSnapshot,
    /// The status of a node: the keys for which clients still wait for a decision.
    Status { waiting: Vec<String> },
    /// A proposer begins a ballot.
    Prepare { key: String, ballot: Ballot },
    /// An acceptor promises a ballot.
    Promise { key: String, ballot: Ballot },
    /// A proposer proposes a value. These acceptors had `promised` the ballot, and the value is the one
    /// accepted in the ballot `adopted`; without one it is the client's.
    Propose { key: String, ballot: Ballot, value: Value, promised: Vec<NodeId>, adopted: Option<Ballot> },
    /// An acceptor accepts a proposal.
    Accept { key: String, ballot: Ballot, value: Value },
    /// A learner finds out that these acceptors, a majority, accepted this value in this ballot.
    Chosen { key: String, ballot: Ballot, value: Value, accepted: Vec<NodeId> },
}

/// A client's request, such as `{"type":"propose","key":"x","value":3}`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// Propose a value, and return the chosen one.
    Propose {
        /// The key of the decree.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The value to propose.
        value: Value,
    },
    /// Return the chosen value.
    Learn {
        /// The key of the decree.
        #[serde(deserialize_with = "key")]
        key: String,
    },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `propose`.
    ProposeOk {
        /// The chosen value, which need not be the proposed one.
        value: Value,
    },
    /// The reply to `learn`.
    LearnOk {
        /// The chosen value; null if none is chosen.
        value: Option<Value>,
    },
}
