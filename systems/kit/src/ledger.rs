//! A backend with a ledger, and the requests of the workload `effects`.
//!
//! A ledger lists every side effect of its backend. It removes no duplicates, so clients see exactly what was
//! done.

use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Context, NodeId, Protocol, Ticket};
use serde::{Deserialize, Serialize};

use crate::SharedList;

/// Maximum number of entries in one reply.
const PAGE: usize = 500;
/// Maximum number of steps of a call.
const MAX_STEPS: usize = 16;

/// Whether an entry is a step or its compensation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The step itself.
    Do,
    /// Its compensation.
    Undo,
}

/// One side effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entry {
    /// The call.
    pub id: u64,
    /// The position of the step in the call, from 0.
    pub step: usize,
    /// What was done with the step.
    pub action: Action,
    /// The amount of the step.
    pub amount: i32,
}

/// Printed as the action, the step and the call: `undo step 1 of call 17`.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match self.action {
            Action::Do => "do",
            Action::Undo => "undo",
        };
        write!(f, "{action} step {} of call {}", self.step, self.id)
    }
}

/// A call of a client.
#[derive(Clone, Debug, Deserialize)]
pub struct Call {
    /// The id that the client has chosen for the call.
    pub id: u64,
    /// Whether it may run more than once.
    #[serde(default)]
    pub idempotent: bool,
    /// The service and the amount of each step.
    pub steps: Vec<(String, i32)>,
    /// The client process.
    pub session: Option<u64>,
}

impl Call {
    /// Returns the steps, with each service name replaced by its index in `services`. If the call is
    /// malformed, returns the error to send to the client.
    pub fn resolve(&self, services: &[String]) -> Result<Vec<(usize, i32)>, RpcError> {
        if !(1..=MAX_STEPS).contains(&self.steps.len()) {
            return Err(malformed(format!("{} steps; a call has 1 to {MAX_STEPS}", self.steps.len())));
        }
        let resolve = |(name, amount): &(String, i32)| match services.iter().position(|other| other == name) {
            Some(service) => Ok((service, *amount)),
            None => {
                Err(malformed(format!("unknown service `{name:.40}`; expected {}", services.join(" or "))))
            }
        };
        self.steps.iter().map(resolve).collect()
    }

    /// The entry of a call that any backend may apply. If the call is malformed, returns the error to send to
    /// the client.
    pub fn entry(&self) -> Result<Entry, RpcError> {
        let [(_, amount)] = self.resolve(&["any".to_owned()])?[..] else {
            return Err(malformed("a call through a proxy has one step".to_owned()));
        };
        Ok(Entry { id: self.id, step: 0, action: Action::Do, amount })
    }
}

/// The answer to a bad request.
pub fn malformed(text: String) -> RpcError {
    RpcError::new(ErrorCode::MalformedRequest, text)
}

/// A request of a client.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Request {
    /// Asks for side effects.
    Call(Call),
    /// Asks for the state of a saga.
    Outcome { id: u64 },
    /// Reads a ledger from a position on.
    Ledger { from: usize },
    /// Sets the weight of a backend.
    Configure { backend: NodeId, weight: i64 },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Reply {
    /// The call was applied by `backend`. If `backend` is `None`, the call has started a saga instead.
    CallOk { id: u64, backend: Option<NodeId> },
    /// The state of the saga.
    OutcomeOk { state: &'static str },
    /// The fields of each [`Entry`].
    LedgerOk { entries: Vec<(u64, usize, Action, i32)> },
    /// The weight is set. `sharing` says how exactly the balancer follows weights.
    ConfigureOk { sharing: &'static str },
}

/// The side effects of a backend, in their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ledger(SharedList<Entry>);

impl Ledger {
    /// Simulates the work on one step: `timer` fires when the work is done.
    pub fn work<P: Protocol>(timer: P::Timer, cx: &mut Context<'_, P>) {
        let usually = Duration::from_millis(cx.rng().random_range(2..=15));
        cx.work(timer, usually);
    }

    /// All entries, oldest first.
    pub fn entries(&self) -> &SharedList<Entry> {
        &self.0
    }

    /// Adds an entry. The backend persists it in the same step, so that no read shows it before it is
    /// durable.
    pub fn push(&mut self, entry: Entry) {
        self.0.push(entry);
    }

    /// The fields of the entries that one reply has, from this position on.
    pub fn page(&self, from: usize) -> Vec<(u64, usize, Action, i32)> {
        let page = self.0.range(from..from.saturating_add(PAGE));
        page.map(|entry| (entry.id, entry.step, entry.action, entry.amount)).collect()
    }

    /// Answers a client's request to the backend.
    pub fn serve<P: Protocol<Reply = Reply>>(
        &self,
        ticket: Ticket,
        request: &Request,
        cx: &mut Context<'_, P>,
    ) {
        let Request::Ledger { from } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        cx.reply(ticket, Reply::LedgerOk { entries: self.page(*from) });
    }
}
