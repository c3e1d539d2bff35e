//! What the nodes of a saga exchange, keep and report.
#![expect(missing_docs, reason = "the documentation of each variant explains its fields")]

use std::time::Duration;

use rashomon_core::{Context, NodeId, Protocol};
use rashomon_kit::ledger::{Action, Entry, Reply, Request};
use serde::{Deserialize, Serialize};

use super::database::Database;
use super::log::SagaLog;

pub(super) type Cx<'a> = Context<'a, SagaProtocol>;

/// The interval of [`Timer::Tick`].
pub(super) const TICK: Duration = Duration::from_millis(100);

/// The message, timer and record types of sagas.
#[derive(Clone, Copy, Debug)]
pub struct SagaProtocol;

impl Protocol for SagaProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// The steps of a saga: the position of each service in the list of services, and the amount.
pub type Steps = Vec<(usize, i32)>;

/// An idempotency key: saga, step and action.
pub type Key = (u64, usize, Action);

pub(super) fn key_of(entry: Entry) -> Key {
    (entry.id, entry.step, entry.action)
}

/// What a service is asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Command {
    /// The idempotency key. A service runs only the first command with a given key.
    pub key: Option<Key>,
    /// The step or compensation.
    pub entry: Entry,
}

/// How far a saga is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The saga waits for this step.
    Doing(usize),
    /// The saga waits for the compensation of this step.
    Undoing(usize),
    /// All steps are done.
    Committed,
    /// All steps that were done are undone.
    Compensated,
}

impl State {
    /// The state as clients see it.
    pub(super) fn name(self) -> &'static str {
        match self {
            State::Doing(_) | State::Undoing(_) => "running",
            State::Committed => "committed",
            State::Compensated => "compensated",
        }
    }
}

/// A message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// Renews the sender's lease at the registry.
    Renew { round: u64 },
    /// The nodes with a lease.
    Listed { round: u64, nodes: Vec<NodeId> },
    /// A gateway asks for the state of a saga. With `steps`, the saga begins if it is new.
    Ask { tag: u64, id: u64, steps: Option<Steps> },
    /// The state in the saga log.
    Answer { tag: u64, state: Option<State> },
    /// The saga log has a saga with this id and other steps.
    Conflict { tag: u64 },
    /// A command for a service.
    Command(Command),
    /// The service has handled the command, so the orchestrator stops repeating it.
    Accepted(Entry),
    /// The result of a command, from an outbox.
    Event { entry: Entry, succeeded: bool },
    /// The event may leave the outbox.
    Acknowledged(Entry),
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Repeats messages and counts timeouts.
    Tick,
    /// A node renews its lease, or the registry lets leases expire.
    Lease,
    /// A service has finished its work on a command.
    Work(Command),
}

/// A record on disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// In the saga log: a saga begins with its first step.
    Begin { id: u64, steps: Steps },
    /// In the saga log: a saga moves on.
    State { id: u64, state: State },
    /// A snapshot of the saga log.
    Sagas(SagaLog),
    /// At a service: one local transaction. `applied` says whether it adds the entry to the ledger.
    Handled { command: Command, applied: bool },
    /// At a service: an event has left the outbox.
    Published(Entry),
    /// At a service: a snapshot.
    Database(Database),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// The orchestrator starts, and finds these sagas in its log.
    Recover { running: Vec<u64> },
    /// A state is in the saga log.
    Logged { id: u64, state: State },
    /// The circuit breaker of a service opens or closes.
    Breaker { service: NodeId, open: bool },
    /// A service applies an entry. `balance` is what it has left, if it has a limit.
    Applied { entry: Entry, balance: Option<i64> },
    /// A service refuses a step, because it has only `balance`.
    Refused { entry: Entry, balance: i64 },
    /// The status of a node: a saga that is running, or has an event in the outbox.
    Status { waiting: Option<u64> },
}
