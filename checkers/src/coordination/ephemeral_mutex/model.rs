//! The sequential specification of a mutex whose locks expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Value};

use super::Expiring;
use super::crashes::Crashes;
use super::leases::Leases;
use crate::anomalies::{completed, wrong};
use crate::coordination::free_locks::is_foreign;
use crate::describe::{node, returned};
use crate::linearizable::{DataType, LockOp};

/// A mutex that may be taken from a holder whose lock has expired. It is made for one history.
#[derive(Clone)]
pub(super) struct ExpiringMutex {
    name: &'static str,
    /// The action of each operation that constrains the order, by the index of its invocation.
    actions: Arc<BTreeMap<u64, Action>>,
}

/// The lock that one acquire was granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Lock {
    /// The invocation index of the acquire.
    id: u64,
    /// The event from which the lock may have expired.
    expiry: Option<u64>,
}

/// An operation on the mutex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Action {
    request: Request,
    lock: Lock,
    /// The event by which it has taken effect.
    deadline: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Request {
    Acquire { token: Option<u64> },
    Release,
}

/// The state of the mutex.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    holder: Option<Lock>,
    /// The last fencing token.
    token: Option<u64>,
    /// The latest expiry that the order relies on. Operations that returned before it cannot follow.
    now: u64,
}

impl ExpiringMutex {
    /// The model for a history. The error names an event that cannot be checked.
    pub(super) fn new(checker: Expiring, history: &History) -> Result<ExpiringMutex, String> {
        let crashes = checker.ends_with_node.then(|| Crashes::new(history)).transpose()?;
        let leases = checker.lease.map(|lease| Leases::new(history, lease));
        let mut actions = BTreeMap::new();
        // The last lock of each process on each key. An indeterminate acquire has none: it explains no
        // result of another process, so it is left out together with its release.
        let mut locks = BTreeMap::new();
        for pair in history.pairs().filter(|pair| pair.outcome() != Kind::Fail) {
            let (id, client) = (pair.invoke.index, (pair.invoke.process, &pair.invoke.key));
            let (request, lock) = match (pair.invoke.f.as_str(), returned(&pair)) {
                ("acquire" | "release", _) if is_foreign(pair.invoke) => continue,
                ("acquire", Some(result)) => {
                    let mut crash = None;
                    if let Some(crashes) = &crashes {
                        let node = node(&pair).and_then(|name| name.parse().ok());
                        let node =
                            node.ok_or_else(|| wrong(&pair, "an acquire needs the node that replied"))?;
                        crash = crashes.first(node, id);
                    }
                    let lease_end = leases.as_ref().and_then(|leases| leases.end(pair.invoke));
                    let lock = Lock { id, expiry: crash.into_iter().chain(lease_end).min() };
                    locks.insert(client, Some(lock));
                    let token = token(checker.has_tokens, result).map_err(|reason| wrong(&pair, reason))?;
                    (Request::Acquire { token }, lock)
                }
                ("acquire", None) => {
                    locks.insert(client, None);
                    continue;
                }
                ("release", _) => match locks.get(&client) {
                    Some(Some(lock)) => (Request::Release, *lock),
                    Some(None) => continue,
                    // No acquire has this id, so the release is impossible.
                    None => (Request::Release, Lock { id, expiry: None }),
                },
                (other, _) => return Err(wrong(&pair, format!("a mutex has no operation `{other}`"))),
            };
            let deadline = if pair.outcome() == Kind::Ok { completed(&pair) } else { u64::MAX };
            actions.insert(id, Action { request, lock, deadline });
        }
        Ok(ExpiringMutex { name: checker.name, actions: Arc::new(actions) })
    }
}

/// The fencing token in the result of an acquire, if the checker needs one.
fn token(has_tokens: bool, result: &Value) -> Result<Option<u64>, String> {
    match result.as_u64() {
        _ if !has_tokens => Ok(None),
        None => Err(format!("an acquire returns its fencing token, a number, not {result}")),
        token => Ok(token),
    }
}

impl DataType for ExpiringMutex {
    type State = State;
    type Action = Action;

    fn name(&self) -> &'static str {
        self.name
    }

    fn initial(&self) -> State {
        State::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<Action>, String> {
        Ok(self.actions.get(&pair.invoke.index).copied())
    }

    fn step(&self, state: &State, action: &Action) -> Option<State> {
        let after_expiry = |lock: Lock| lock.expiry.map(|expiry| expiry.max(state.now));
        let next = match action.request {
            Request::Acquire { token } if token.is_some() && token <= state.token => return None,
            Request::Acquire { token } => {
                let now = state.holder.map_or(Some(state.now), after_expiry)?;
                State { holder: Some(action.lock), token, now }
            }
            Request::Release if state.holder == Some(action.lock) => State { holder: None, ..*state },
            // The release of an expired lock may succeed, but must not free the lock of the next holder.
            Request::Release => State { now: after_expiry(action.lock)?, ..*state },
        };
        (next.now <= action.deadline).then_some(next)
    }

    fn lock_op(&self, action: &Action) -> Option<LockOp> {
        let Lock { id, expiry } = action.lock;
        Some(match (action.request, expiry) {
            (Request::Acquire { .. }, Some(expiry)) => LockOp::AcquireUntil(id, expiry),
            (Request::Acquire { .. }, None) => LockOp::Acquire(id),
            (Request::Release, _) => LockOp::Release(id),
        })
    }

    /// All locks differ, so a reduction would try every subset of them.
    fn reduces_cores(&self) -> bool {
        false
    }

    fn show(&self, state: &State) -> Value {
        let holder =
            state.holder.map_or_else(|| "free".to_owned(), |lock| format!("held since op {}", lock.id));
        match state.token {
            Some(token) => format!("{holder}, last token {token}").into(),
            None => holder.into(),
        }
    }
}
