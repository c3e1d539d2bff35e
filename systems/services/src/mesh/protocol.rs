//! What the control plane and the sidecars exchange, keep and report.
#![expect(missing_docs, reason = "the documentation of each variant explains its fields")]

use std::fmt;

use rashomon_core::{Context, NodeId, Protocol, SmallMap, variant_name};
use rashomon_kit::debug_as_display;
use rashomon_kit::ledger::{Action, Call, Entry, Ledger};
use serde::{Deserialize, Serialize};

use super::rules::{Cluster, Configuration, Rules};

pub(super) type Cx<'a> = Context<'a, MeshProtocol>;

/// The message, timer and record types of the mesh.
#[derive(Clone, Copy, Debug)]
pub struct MeshProtocol;

impl Protocol for MeshProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::Push { update, .. } => variant_name(update),
            other => variant_name(other),
        }
    }
}

/// The version of an update: its revision, and its position among the updates of that revision, from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    pub revision: u64,
    pub step: usize,
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.revision, self.step)
    }
}

debug_as_display!(Version);

/// A change of one type of resource in a sidecar's configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Update {
    /// Adds the clusters that the sidecar does not have yet, without endpoints (CDS).
    Clusters(Vec<Cluster>),
    /// Replaces the instances of these clusters. Other clusters keep theirs (EDS).
    Endpoints(SmallMap<Cluster, Vec<NodeId>>),
    /// Replaces the percentage of the calls that each cluster gets (RDS).
    Routes(SmallMap<Cluster, u32>),
    /// Removes these clusters, which no route uses any more (CDS).
    RemoveClusters(Vec<Cluster>),
    /// Replaces the list of denied callers. In Envoy, this is a part of a listener (LDS).
    Authorization(Vec<NodeId>),
}

/// A message between a sidecar and the control plane, or between two sidecars.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Opens a stream. Its id is random, so that a sidecar never accepts a delayed update of an older stream.
    Subscribe { stream: u64 },
    /// An update. The last one of its revision completes the configuration.
    Push { update: Update, version: Version, is_last: bool, stream: u64 },
    /// The sidecar has accepted this update.
    Ack { version: Version, stream: u64 },
    /// Asks whether the stream is still open, and repeats the last acknowledgement.
    Ping { version: Version, stream: u64 },
    /// The stream is open, and the sidecar lacks no update.
    Pong { stream: u64 },

    /// Begins a handshake for an attempt of a call.
    Connect { attempt: u64 },
    /// Completes the handshake. The backend chooses a random id for the connection, which carries one call.
    Accept { attempt: u64, connection: u64 },
    /// A call.
    Request { entry: Entry, attempt: u64, connection: u64 },
    /// The backend has applied the call.
    Response { attempt: u64 },
    /// The backend's sidecar has denied the caller, and has not passed the call on.
    Forbidden { attempt: u64 },
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// A sidecar checks its stream.
    Ping,
    /// The handshake or the response of this attempt is overdue.
    Attempt(u64),
    /// A backend has finished its work on a call.
    Work { caller: NodeId, attempt: u64, entry: Entry },
}

/// A record on disk. Sidecars keep none.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// The latest rules of the control plane.
    Rules(Rules),
    /// An entry of a backend's ledger.
    Entry(Entry),
    /// A snapshot of that ledger.
    Ledger(Ledger),
}

/// A request of a client or of an operator.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// Asks a frontend to call the backend.
    Call(Call),
    /// Reads a backend's ledger from a position on.
    Ledger { from: usize },
    /// Replaces the rules, unless the control plane has this revision or a later one.
    Apply(Rules),
    /// Asks how far the rules have spread.
    Rollout,
}

/// Why the mesh has not passed a call on.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// The rules deny the caller.
    Denied,
    /// The caller's sidecar knows no instance for the call. A correct mesh never sends this.
    NoRoute,
}

/// The answer to a request.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The call was applied by `backend`.
    CallOk { id: u64, backend: NodeId },
    /// The call had no effect.
    #[serde(rename = "call_ok")]
    CallRefused { id: u64, refused: Refusal },
    /// The fields of each [`Entry`].
    LedgerOk { entries: Vec<(u64, usize, Action, i32)> },
    /// The rules are on disk.
    ApplyOk,
    /// The latest revision, and the latest that is known to have reached every sidecar.
    RolloutOk { revision: u64, applied: u64 },
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// The control plane starts with these rules, or has stored them. This is also its status.
    Rules { rules: Rules },
    /// The control plane finds that every sidecar has this revision.
    Applied { revision: u64 },
    /// A sidecar opens a stream.
    Subscribe,
    /// A sidecar has accepted an update, and now has this configuration.
    Configured { version: Version, configuration: Configuration, ready: bool },
    /// A frontend routes an attempt of a call by this revision. `backend` is `None` if it has no route.
    Route { id: u64, revision: u64, backend: Option<NodeId> },
    /// A call was sent to this backend, which has not answered in time.
    Unanswered { id: u64, backend: NodeId },
    /// A frontend replies that a call had no effect.
    Refuse { id: u64 },
    /// The status of a frontend. `configuration` is `None` unless its sidecar is ready.
    Frontend { configuration: Option<Configuration>, calls: usize },
    /// The status of a backend.
    Backend { configuration: Option<Configuration> },
}
