//! What balancers and backends exchange, keep and report.
#![expect(missing_docs, reason = "the documentation of each variant explains its fields")]

use rashomon_core::{Context, NodeId, Protocol};
use rashomon_kit::ledger::{Entry, Ledger, Reply, Request};
use serde::{Deserialize, Serialize};

pub(super) type Cx<'a> = Context<'a, BalancerProtocol>;

/// The message, timer and record types of the load balancer.
#[derive(Clone, Copy, Debug)]
pub struct BalancerProtocol;

impl Protocol for BalancerProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A message between a balancer and a backend.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// A health check.
    Check { round: u64 },
    /// The answer to a health check.
    Healthy { round: u64 },
    /// Begins a handshake for an attempt of a call.
    Connect { attempt: u64 },
    /// Completes the handshake. The backend chooses a random id for the connection, so a delayed duplicate of
    /// `Connect` cannot reopen an old connection.
    Accept { attempt: u64, connection: u64 },
    /// A call. `number` counts the calls of the connection from 1.
    Request { connection: u64, number: u64, entry: Entry },
    /// The response to a call. `id` names the call that was applied. It is the response's body, which the
    /// balancer forwards without checking it.
    Response { connection: u64, number: u64, id: u64 },
    /// The sender does not have this connection any more.
    Close { connection: u64 },
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// A balancer ends a round of health checks, and begins the next.
    Check,
    /// The handshake or the response of this attempt is overdue.
    Attempt(u64),
    /// A backend has finished its work on a call.
    Work { balancer: NodeId, connection: u64, number: u64, entry: Entry },
}

/// A record on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// The weights of a balancer, in the order of the backends.
    Weights(Vec<u32>),
    /// An entry of a backend's ledger.
    Entry(Entry),
    /// A snapshot of that ledger.
    Ledger(Ledger),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// A balancer starts. It can remember the backends of at most `flows` clients.
    Start { flows: usize },
    /// The weight or the health of a backend changes.
    Backend { backend: NodeId, weight: u32, up: bool },
    /// A balancer chooses a backend. `flow` is set if it tracks the client.
    Choose { id: u64, backend: NodeId, flow: Option<u64> },
    /// A call ends with an error, after its last attempt at this backend.
    Error { id: u64, backend: NodeId, up: bool },
    /// A backend applies a call.
    Apply { id: u64 },
    /// The status of a balancer.
    Status { down: Vec<NodeId>, calls: usize },
}
