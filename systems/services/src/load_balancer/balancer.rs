//! A balancer: it forwards each call to a backend, retries when that is safe, and returns the response.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::balancing::{Policy, draw, max_flows};
use rashomon_kit::few_entries;
use rashomon_kit::ledger::{Call, Entry, Reply, Request, malformed};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::{
    DRAIN_CUTS_CONNECTIONS, RELOAD_RESTARTS_ROTATION, REUSE_AFTER_TIMEOUT, SENT_CALL_RETRIED,
    TIMEOUT_AS_REFUSAL,
};
use super::protocol::{BalancerProtocol, Cx, Message, Probe, Record, Timer};
use super::system::Config;
use super::upstream::{Connection, Upstream, candidates};

/// The time between health checks, which is also their timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const MAX_WEIGHT: u32 = 100;
const MAX_ATTEMPTS: usize = 3;
/// The cost of one retry, and the capacity of the retry budget.
const RETRY_COST: usize = 100;
const MAX_BUDGET: usize = 10 * RETRY_COST;

/// A call in progress.
#[derive(Debug)]
struct Exchange {
    ticket: Ticket,
    entry: Entry,
    idempotent: bool,
    /// Whether any backend may have received the call.
    was_sent: bool,
    /// The backends at which it has failed.
    failed: Vec<usize>,
}

/// A call at one backend.
#[derive(Debug)]
struct Attempt {
    name: u64,
    exchange: Exchange,
    backend: usize,
    /// `None` during the handshake.
    connection: Option<Connection>,
}

impl Attempt {
    fn describe(&self, backend: NodeId) -> String {
        let stage = if self.connection.is_some() { "sent to" } else { "connects to" };
        let kind = if self.exchange.idempotent { "idempotent" } else { "not idempotent" };
        format!("{stage} {backend}, attempt {}, {kind}", self.exchange.failed.len() + 1)
    }
}

#[derive(Debug)]
pub(super) struct Balancer {
    config: Config,
    policy: Policy,
    upstreams: Vec<Upstream>,
    attempts: Vec<Attempt>,
    /// The id of the current round of health checks.
    round: u64,
    budget: usize,
}

impl Balancer {
    pub(super) fn boot(config: Config, mut policy: Policy, records: &[Record]) -> Balancer {
        let saved = if let Some(Record::Weights(weights)) = records.last() { &weights[..] } else { &[] };
        let weights = saved.iter().copied().chain(std::iter::repeat(1));
        let upstreams: Vec<_> = config
            .backends
            .iter()
            .zip(weights)
            .map(|(backend, weight)| Upstream::new(*backend, weight))
            .collect();
        policy.rebuild(&candidates(&upstreams));
        Balancer { config, policy, upstreams, attempts: Vec::new(), round: 0, budget: MAX_BUDGET }
    }

    fn call(&mut self, ticket: Ticket, call: &Call, cx: &mut Cx<'_>) -> Result<(), RpcError> {
        let entry = call.entry()?;
        if self.attempts.len() >= cx.limit(256, 8) {
            return Err(RpcError::unavailable("too many calls are in progress", None));
        }
        let flow = call.session.unwrap_or(call.id);
        let backend = self.policy.choose(&candidates(&self.upstreams), flow, cx);
        let backend = backend.ok_or_else(|| RpcError::unavailable("no backend is available", None))?;
        self.budget = (self.budget + self.config.retry_budget).min(MAX_BUDGET);
        let exchange =
            Exchange { ticket, entry, idempotent: call.idempotent, was_sent: false, failed: Vec::new() };
        self.begin(exchange, backend, matches!(self.policy, Policy::Maglev(_)).then_some(flow), cx);
        Ok(())
    }

    fn begin(&mut self, exchange: Exchange, backend: usize, flow: Option<u64>, cx: &mut Cx<'_>) {
        let upstream = &mut self.upstreams[backend];
        cx.probe(Probe::Choose { id: exchange.entry.id, backend: upstream.backend, flow });
        let connection = upstream.pool.pop().map(|(connection, _)| connection);
        self.send(Attempt { name: cx.rng().random(), exchange, backend, connection }, cx);
    }

    /// Sends the call if the attempt has a connection, and otherwise begins a handshake.
    fn send(&mut self, mut attempt: Attempt, cx: &mut Cx<'_>) {
        let upstream = &mut self.upstreams[attempt.backend];
        if let Some(Connection { name, sent, .. }) = &mut attempt.connection {
            *sent += 1;
            attempt.exchange.was_sent = true;
            cx.send(
                upstream.backend,
                Message::Request { connection: *name, number: *sent, entry: attempt.exchange.entry },
            );
            cx.set_timer(Timer::Attempt(attempt.name), self.config.timeout);
        } else {
            cx.send(upstream.backend, Message::Connect { attempt: attempt.name });
            cx.set_timer(Timer::Attempt(attempt.name), self.config.timeout / 2);
        }
        upstream.load += 1;
        self.attempts.push(attempt);
    }

    fn take(&mut self, which: impl Fn(&Attempt) -> bool, cx: &mut Cx<'_>) -> Option<Attempt> {
        let attempt = self.attempts.remove(self.attempts.iter().position(which)?);
        self.upstreams[attempt.backend].load -= 1;
        cx.cancel_timer(Timer::Attempt(attempt.name));
        Some(attempt)
    }

    /// Tries another backend if that is safe and the budget allows it. Otherwise the client gets an error.
    fn fail(&mut self, Attempt { mut exchange, backend, .. }: Attempt, cx: &mut Cx<'_>) {
        exchange.failed.push(backend);
        let stage = if exchange.was_sent { "after" } else { "before" };
        warn!("call {} fails at {}, {stage} it was sent", exchange.entry.id, self.upstreams[backend].backend);
        let is_safe = !exchange.was_sent || exchange.idempotent || cx.has(SENT_CALL_RETRIED);
        if is_safe
            && exchange.failed.len() < MAX_ATTEMPTS
            && self.budget >= RETRY_COST
            && let Some(next) = draw(&candidates(&self.upstreams), &exchange.failed, cx)
        {
            self.budget -= RETRY_COST;
            return self.begin(exchange, next, None, cx);
        }
        let Upstream { backend, is_up: up, .. } = self.upstreams[backend];
        cx.probe(Probe::Error { id: exchange.entry.id, backend, up });
        let code = match exchange.was_sent {
            false => ErrorCode::TemporarilyUnavailable,
            true if cx.has(TIMEOUT_AS_REFUSAL) => ErrorCode::Abort,
            true => ErrorCode::Timeout,
        };
        cx.refuse(exchange.ticket, RpcError::new(code, format!("no response from {backend}")));
    }

    fn configure(&mut self, node: NodeId, weight: i64, cx: &mut Cx<'_>) -> Result<Reply, RpcError> {
        let backend = self.position(node).ok_or_else(|| malformed(format!("{node} is not a backend")))?;
        let allowed = u32::try_from(weight).ok().filter(|weight| *weight <= MAX_WEIGHT);
        let weight = allowed
            .ok_or_else(|| malformed(format!("the weight is {weight}; it must be from 0 to {MAX_WEIGHT}")))?;
        if self.upstreams[backend].weight != weight || cx.has(RELOAD_RESTARTS_ROTATION) {
            info!("reloads: the weight of {node} goes from {} to {weight}", self.upstreams[backend].weight);
            self.upstreams[backend].weight = weight;
            cx.checkpoint(vec![Record::Weights(
                self.upstreams.iter().map(|upstream| upstream.weight).collect(),
            )]);
            self.upstreams[backend].report(cx);
            self.policy.rebuild(&candidates(&self.upstreams));
        }
        if weight == 0 && cx.has(DRAIN_CUTS_CONNECTIONS) {
            while let Some(attempt) = self.take(|attempt| attempt.backend == backend, cx) {
                self.fail(attempt, cx);
            }
        }
        Ok(Reply::ConfigureOk { sharing: self.policy.sharing() })
    }

    fn position(&self, backend: NodeId) -> Option<usize> {
        self.config.backends.iter().position(|other| *other == backend)
    }

    fn check_health(&mut self, cx: &mut Cx<'_>) {
        for backend in 0..self.upstreams.len() {
            if self.upstreams[backend].end_round(&self.config, cx) {
                self.policy.rebuild(&candidates(&self.upstreams));
            }
        }
        self.round = cx.rng().random();
        cx.broadcast(&self.config.backends, &Message::Check { round: self.round });
        cx.set_timer(Timer::Check, CHECK_INTERVAL);
    }
}

impl Node<BalancerProtocol> for Balancer {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Start { flows: max_flows(cx) });
        self.upstreams.iter().for_each(|upstream| upstream.report(cx));
        self.check_health(cx);
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let result = match request {
            Request::Call(call) => self.call(ticket, &call, cx),
            Request::Configure { backend, weight } => {
                self.configure(backend, weight, cx).map(|reply| cx.reply(ticket, reply))
            }
            Request::Outcome { .. } | Request::Ledger { .. } => Err(RpcError::wrong_role()),
        };
        if let Err(error) = result {
            cx.refuse(ticket, error);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Some(backend) = self.position(from) else { return };
        match message {
            Message::Healthy { round } => self.upstreams[backend].has_answered |= round == self.round,
            Message::Accept { attempt, connection: name } => {
                if let Some(attempt) =
                    self.take(|other| other.name == attempt && other.connection.is_none(), cx)
                {
                    self.send(
                        Attempt { connection: Some(Connection { name, sent: 0, received: 0 }), ..attempt },
                        cx,
                    );
                }
            }
            Message::Response { connection, number, id } => {
                let is_next = |open: Connection| open.name == connection && open.received + 1 == number;
                if let Some(Attempt { exchange, connection: Some(open), .. }) =
                    self.take(|attempt| attempt.connection.is_some_and(is_next), cx)
                {
                    cx.reply(exchange.ticket, Reply::CallOk { id, backend: Some(from) });
                    self.upstreams[backend].release(Connection { received: number, ..open }, cx);
                }
            }
            Message::Close { connection } => {
                if let Some(attempt) =
                    self.take(|attempt| attempt.connection.is_some_and(|open| open.name == connection), cx)
                {
                    // The backend has probably restarted. It may have applied a copy of the call before that.
                    self.upstreams[backend].pool.clear();
                    self.fail(attempt, cx);
                }
            }
            Message::Check { .. } | Message::Connect { .. } | Message::Request { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Timer::Attempt(name) = timer else { return self.check_health(cx) };
        let Some(attempt) = self.take(|attempt| attempt.name == name, cx) else { return };
        let upstream = &mut self.upstreams[attempt.backend];
        match attempt.connection {
            Some(connection) if cx.has(REUSE_AFTER_TIMEOUT) => upstream.release(connection, cx),
            Some(connection) => upstream.close(connection, cx),
            None => {}
        }
        self.fail(attempt, cx);
    }

    fn status(&self) -> Option<Probe> {
        let down = self.upstreams.iter().filter(|upstream| !upstream.is_up).map(|upstream| upstream.backend);
        Some(Probe::Status { down: down.collect(), calls: self.attempts.len() })
    }

    fn describe(&self) -> Option<Value> {
        let each = |field: fn(&Upstream) -> Value| {
            few_entries(self.upstreams.iter().map(|upstream| (upstream.backend, field(upstream))))
        };
        let calls = self.attempts.iter().map(|attempt| {
            (attempt.exchange.entry.id, attempt.describe(self.upstreams[attempt.backend].backend))
        });
        Some(json!({
            "role": "balancer",
            "policy": self.policy.describe(),
            "weights": each(|upstream| upstream.weight.into()),
            "health": each(|upstream| if upstream.is_up { "up" } else { "down" }.into()),
            "idle connections": each(|upstream| upstream.pool.len().into()),
            "calls": few_entries(calls),
            "retries left": self.budget / RETRY_COST,
        }))
    }
}
