//! An instance of the calling service. Its sidecar routes each call, and retries it when that is safe.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, NodeId, SmallMap, Ticket};
use rashomon_kit::balancing::{Candidate, Policy, draw};
use rashomon_kit::ledger::{Call, Entry};
use rashomon_kit::{few, few_entries};
use serde_json::{Value, json};
use tracing::warn;

use super::bugs::RECEIVED_CALL_RETRIED;
use super::protocol::{Cx, MeshProtocol, Message, Probe, Refusal, Reply, Request, Timer};
use super::rules::Cluster;
use super::sidecar::Sidecar;

/// How a frontend makes calls.
#[derive(Debug)]
pub(super) struct Options {
    pub(super) policy: &'static str,
    pub(super) timeout: Duration,
    pub(super) attempts: usize,
}

/// A call in progress.
#[derive(Debug)]
struct Exchange {
    ticket: Ticket,
    entry: Entry,
    idempotent: bool,
    /// The backends at which an attempt has failed.
    failed: Vec<NodeId>,
    /// Whether one of these backends may have received the call.
    is_in_doubt: bool,
}

/// A call at one backend. It goes on even if the backend leaves the configuration.
#[derive(Debug)]
struct Attempt {
    exchange: Exchange,
    backend: NodeId,
    /// False during the handshake.
    is_sent: bool,
}

#[derive(Debug)]
pub(super) struct Frontend {
    options: Options,
    sidecar: Sidecar,
    /// The policy that chooses among the endpoints of each cluster. An update resets them.
    policies: SmallMap<Cluster, Policy>,
    /// The attempts in progress, by their random ids.
    attempts: SmallMap<u64, Attempt>,
}

impl Frontend {
    pub(super) fn new(options: Options, sidecar: Sidecar) -> Frontend {
        Frontend { options, sidecar, policies: SmallMap::new(), attempts: SmallMap::new() }
    }

    fn call(&mut self, ticket: Ticket, call: &Call, cx: &mut Cx<'_>) -> Result<(), RpcError> {
        let (entry, idempotent) = (call.entry()?, call.idempotent);
        if !self.sidecar.is_ready {
            return Err(RpcError::unavailable("the sidecar has no configuration yet", None));
        }
        self.begin(Exchange { ticket, entry, idempotent, failed: Vec::new(), is_in_doubt: false }, cx);
        Ok(())
    }

    /// Chooses a cluster by the routes, and then one of its endpoints.
    fn route(&mut self, exchange: &Exchange, cx: &mut Cx<'_>) -> Option<NodeId> {
        let configuration = &self.sidecar.configuration;
        let shares: Vec<_> =
            configuration.routes.values().map(|percent| Candidate { weight: *percent, load: 0 }).collect();
        let cluster = *configuration.routes.keys().nth(draw(&shares, &[], cx)?)?;

        let endpoints = configuration.endpoints(cluster);
        // A retry avoids the backends that have failed, unless the cluster has no others.
        let has_others = endpoints.iter().any(|backend| !exchange.failed.contains(backend));
        let candidate = |backend: &NodeId| Candidate {
            weight: u32::from(!has_others || !exchange.failed.contains(backend)),
            load: self.attempts.values().filter(|attempt| attempt.backend == *backend).count(),
        };
        let candidates: Vec<_> = endpoints.iter().map(candidate).collect();
        let policy = self.policies.entry(cluster).or_insert_with(|| {
            let mut policy = Policy::named(self.options.policy);
            policy.rebuild(&candidates);
            policy
        });
        Some(endpoints[policy.choose(&candidates, exchange.entry.id, cx)?])
    }

    /// Begins an attempt. Each attempt follows the configuration of its own time.
    fn begin(&mut self, exchange: Exchange, cx: &mut Cx<'_>) {
        let backend = self.route(&exchange, cx);
        cx.probe(Probe::Route { id: exchange.entry.id, revision: self.sidecar.revision, backend });
        let Some(backend) = backend else {
            warn!("has no route for call {}", exchange.entry.id);
            return exchange.refuse(Refusal::NoRoute, cx);
        };
        let attempt = cx.rng().random();
        self.attempts.insert(attempt, Attempt { exchange, backend, is_sent: false });
        cx.send(backend, Message::Connect { attempt });
        cx.set_timer(Timer::Attempt(attempt), self.options.timeout / 2);
    }

    fn send(&mut self, attempt: u64, connection: u64, cx: &mut Cx<'_>) {
        let Some(open) = self.attempts.get_mut(&attempt).filter(|open| !open.is_sent) else { return };
        open.is_sent = true;
        cx.send(open.backend, Message::Request { entry: open.exchange.entry, attempt, connection });
        cx.set_timer(Timer::Attempt(attempt), self.options.timeout);
    }

    fn end(&mut self, attempt: u64, cx: &mut Cx<'_>) -> Option<Attempt> {
        cx.cancel_timer(Timer::Attempt(attempt));
        self.attempts.remove(&attempt)
    }

    /// Tries again after a timeout, if that is safe. Otherwise the client gets an error.
    fn retry(&mut self, Attempt { mut exchange, backend, is_sent }: Attempt, cx: &mut Cx<'_>) {
        let stage = if is_sent { "after" } else { "before" };
        warn!("call {} times out at {backend}, {stage} it was sent", exchange.entry.id);
        if is_sent {
            cx.probe(Probe::Unanswered { id: exchange.entry.id, backend });
        }
        exchange.failed.push(backend);
        exchange.is_in_doubt |= is_sent;
        let is_safe = !exchange.is_in_doubt || exchange.idempotent || cx.has(RECEIVED_CALL_RETRIED);
        if is_safe && exchange.failed.len() < self.options.attempts {
            return self.begin(exchange, cx);
        }
        let text = format!("no response from {backend}");
        if exchange.is_in_doubt {
            cx.refuse(exchange.ticket, RpcError::new(ErrorCode::Timeout, text));
        } else {
            cx.probe(Probe::Refuse { id: exchange.entry.id });
            cx.refuse(exchange.ticket, RpcError::unavailable(text, None));
        }
    }
}

impl Exchange {
    /// Ends the call without a result. A refusal promises that the call had no effect, which is not certain
    /// if an earlier attempt was sent.
    fn refuse(self, refused: Refusal, cx: &mut Cx<'_>) {
        if self.is_in_doubt {
            cx.refuse(
                self.ticket,
                RpcError::new(ErrorCode::Timeout, "no response, and the retry was refused"),
            );
        } else {
            cx.probe(Probe::Refuse { id: self.entry.id });
            cx.reply(self.ticket, Reply::CallRefused { id: self.entry.id, refused });
        }
    }
}

impl Node<MeshProtocol> for Frontend {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.sidecar.start(cx);
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Call(call) = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        if let Err(error) = self.call(ticket, &call, cx) {
            cx.refuse(ticket, error);
        }
    }

    fn on_message(&mut self, _from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Accept { attempt, connection } => self.send(attempt, connection, cx),
            Message::Response { attempt } => {
                if let Some(Attempt { exchange, backend, .. }) = self.end(attempt, cx) {
                    cx.reply(exchange.ticket, Reply::CallOk { id: exchange.entry.id, backend });
                }
            }
            Message::Forbidden { attempt } => {
                if let Some(Attempt { exchange, .. }) = self.end(attempt, cx) {
                    exchange.refuse(Refusal::Denied, cx);
                }
            }
            other => {
                if self.sidecar.receive(other, cx) {
                    self.policies.clear();
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Timer::Attempt(attempt) = timer else { return self.sidecar.ping(cx) };
        if let Some(attempt) = self.end(attempt, cx) {
            self.retry(attempt, cx);
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Frontend { configuration: self.sidecar.status(), calls: self.attempts.len() })
    }

    fn describe(&self) -> Option<Value> {
        let configuration = &self.sidecar.configuration;
        let calls = self.attempts.values().map(|Attempt { exchange, backend, is_sent }| {
            let stage = if *is_sent { "sent to" } else { "connects to" };
            (exchange.entry.id, format!("{stage} {backend}, attempt {}", exchange.failed.len() + 1))
        });
        Some(json!({
            "role": "frontend",
            "ready": self.sidecar.is_ready,
            "stream": self.sidecar.describe(),
            "clusters": few_entries(configuration.clusters.iter().map(|(name, nodes)| (name, few(nodes)))),
            "routes": few_entries(configuration.routes.iter().map(|(name, share)| (name, format!("{share}%")))),
            "calls": few_entries(calls),
        }))
    }
}
