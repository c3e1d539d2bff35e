//! Calls that begin sagas, and polls of their outcomes.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::{GeneratorContext, Invocation, Next};
use rashomon_core::{Kind, Op, SmallMap, Time};
use serde_json::json;

use super::{Cluster, closing, invocation};

/// While this many sagas have not been seen to end, clients start no new sagas and only poll.
const MAX_PENDING: usize = 64;
/// The time between two polls of a saga.
const POLL: Duration = Duration::from_millis(150);
/// How many sagas begin after all others have ended. They must commit.
const CLOSING_SAGAS: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Sagas {
    /// The id of each unfinished saga, with the time of its next poll.
    pending: VecDeque<(u64, Time)>,
    /// Sagas that the system did not know. Their calls may still arrive, so the closing phase polls them
    /// again.
    unknown: Vec<u64>,
    /// The saga for which each thread has a request in progress, unless the saga will not be polled again.
    open: SmallMap<usize, u64>,
    timeout: Duration,
    /// When the sagas that the closing phase waits for are overdue.
    deadline: Option<Time>,
    closing_calls: usize,
}

impl Cluster {
    pub(super) fn saga(&mut self, length: usize, mut amount: impl FnMut() -> i64) -> Invocation {
        let steps = self.backends.iter().cycle().take(length).map(|backend| json!([backend, amount()]));
        self.call(false, &steps.collect())
    }
}

impl Sagas {
    pub(super) fn next(&mut self, cluster: &mut Cluster, context: &mut GeneratorContext<'_>) -> Invocation {
        let is_full = self.pending.len() >= MAX_PENDING;
        // Sagas that wait for a failed service must leave time for new ones.
        let mut polls = |due: Time| is_full || due <= context.now && context.rng.random_ratio(3, 4);
        if let Some((id, _)) = self.pending.pop_front_if(|(_, due)| polls(*due)) {
            return invocation("outcome", json!({"id": id}), None);
        }
        let longest = cluster.backends.len() + 1;
        // Half of the sagas have all steps. They take a little more than they deliver, so stock and money run
        // out.
        cluster.saga(context.rng.random_range(2..2 * longest - 1).min(longest), || {
            context.rng.random_range(-7..=9)
        })
    }

    pub(super) fn update(&mut self, thread: usize, op: &Op) {
        if op.kind == Kind::Invoke {
            self.open.extend(
                op.value["id"].as_u64().filter(|_| op.value["overdue"] != true).map(|id| (thread, id)),
            );
        } else if let Some(id) = self.open.remove(&thread) {
            match op.value["state"].as_str() {
                Some("committed" | "compensated") => {}
                Some("unknown") => self.unknown.push(id),
                _ if op.f == "call" && op.kind == Kind::Fail => {}
                _ => self.pending.push_back((id, op.time + POLL)),
            }
        }
    }

    pub(super) fn close(&mut self, timeout: Duration) {
        self.timeout = timeout;
        self.pending.extend(self.unknown.drain(..).map(|id| (id, Time::ZERO)));
    }

    pub(super) fn next_closing(
        &mut self,
        cluster: &mut Cluster,
        context: &mut GeneratorContext<'_>,
    ) -> Next<Invocation> {
        let deadline = *self.deadline.get_or_insert(context.active_now() + self.timeout);
        let next = match self.pending.front().copied() {
            Some((_, due)) if due > context.now => return Next::Wait(Some(due)),
            Some((id, _)) => {
                self.pending.pop_front();
                let value = if context.active_now() < deadline {
                    json!({"id": id})
                } else {
                    json!({"id": id, "overdue": true})
                };
                invocation("outcome", value, None)
            }
            None if !self.open.is_empty() => return Next::Wait(None),
            None if self.closing_calls == CLOSING_SAGAS => return Next::Done,
            None => {
                (self.closing_calls, self.deadline) = (self.closing_calls + 1, None);
                closing(cluster.saga(cluster.backends.len() + 1, || -1))
            }
        };
        Next::Do(context.thread(), next)
    }
}
