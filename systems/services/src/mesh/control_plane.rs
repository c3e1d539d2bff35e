//! The control plane: it stores the rules, and leads each sidecar to them, one update at a time.

use rashomon_core::rpc::RpcError;
use rashomon_core::{Node, NodeId, SmallMap, Ticket};
use rashomon_kit::ledger::malformed;
use rashomon_kit::{few, few_entries};
use serde_json::{Value, json};
use tracing::info;

use super::bugs::{EMPTY_ENDPOINTS_AFTER_RESTART, MISSED_UPDATE_NOT_REPAIRED, ROUTE_BEFORE_CLUSTER};
use super::protocol::{Cx, MeshProtocol, Message, Probe, Record, Reply, Request, Update, Version};
use super::rules::{Cluster, Rules};

/// The stream to one sidecar.
#[derive(Debug)]
struct Stream {
    id: u64,
    /// The latest update that the sidecar has acknowledged on this stream.
    acknowledged: Option<Version>,
}

#[derive(Debug)]
pub(super) struct ControlPlane {
    frontends: Vec<NodeId>,
    backends: Vec<NodeId>,
    rules: Rules,
    streams: SmallMap<NodeId, Stream>,
    /// The latest revision that has reached every sidecar. After a restart, new acknowledgements restore it.
    applied: u64,
}

impl ControlPlane {
    pub(super) fn boot(
        frontends: Vec<NodeId>,
        backends: Vec<NodeId>,
        mut records: Vec<Record>,
    ) -> ControlPlane {
        let rules = match records.pop() {
            Some(Record::Rules(rules)) => rules,
            _ => Rules::initial(&backends),
        };
        ControlPlane { frontends, backends, rules, streams: SmallMap::new(), applied: 0 }
    }

    fn apply(&mut self, rules: Rules, cx: &mut Cx<'_>) -> Result<Reply, RpcError> {
        rules.validate(&self.frontends, &self.backends).map_err(malformed)?;
        if rules.revision > self.rules.revision {
            info!("rolls out revision {}", rules.revision);
            self.rules = rules;
            cx.checkpoint(vec![Record::Rules(self.rules.clone())]);
            cx.probe(Probe::Rules { rules: self.rules.clone() });
            for sidecar in self.streams.keys() {
                self.push(*sidecar, cx);
            }
        }
        Ok(Reply::ApplyOk)
    }

    /// The updates that lead a sidecar from any configuration to the current rules, without a moment in which
    /// a route lacks its cluster or endpoints.
    fn updates(&self, sidecar: NodeId, cx: &Cx<'_>) -> Vec<Update> {
        if self.backends.contains(&sidecar) {
            return vec![Update::Authorization(self.rules.denied.clone())];
        }
        let routes = self.rules.routes();
        let (used, unused) =
            [Cluster::Stable, Cluster::Canary].into_iter().partition(|cluster| routes.contains_key(cluster));
        let (clusters, endpoints) = (Update::Clusters(used), Update::Endpoints(self.rules.endpoints()));
        if cx.has(ROUTE_BEFORE_CLUSTER) {
            return vec![Update::Routes(routes), clusters, endpoints, Update::RemoveClusters(unused)];
        }
        vec![clusters, endpoints, Update::Routes(routes), Update::RemoveClusters(unused)]
    }

    /// The message with the first update that a sidecar has not acknowledged; `None` if it has them all.
    fn next_update(&self, sidecar: NodeId, stream: &Stream, cx: &Cx<'_>) -> Option<Message> {
        let revision = self.rules.revision;
        let step =
            stream.acknowledged.filter(|last| last.revision == revision).map_or(0, |last| last.step + 1);
        let mut remaining = self.updates(sidecar, cx).into_iter().skip(step);
        let update = remaining.next()?;
        let (version, is_last) = (Version { revision, step }, remaining.next().is_none());
        Some(Message::Push { update, version, is_last, stream: stream.id })
    }

    /// Sends a sidecar its next update. Returns false if it lacks none.
    fn push(&self, sidecar: NodeId, cx: &mut Cx<'_>) -> bool {
        let Some(message) = self.next_update(sidecar, &self.streams[&sidecar], cx) else { return false };
        cx.send(sidecar, message);
        true
    }

    fn subscribe(&mut self, sidecar: NodeId, id: u64, cx: &mut Cx<'_>) {
        if self.streams.get(&sidecar).is_none_or(|stream| stream.id != id) {
            info!("{sidecar} subscribes");
            self.streams.insert(sidecar, Stream { id, acknowledged: None });
        }
        self.push(sidecar, cx);
    }

    /// Records an acknowledgement. Returns whether it is new, or `None` if its stream is not open.
    fn acknowledge(&mut self, sidecar: NodeId, id: u64, version: Version, cx: &mut Cx<'_>) -> Option<bool> {
        let stream = self.streams.get_mut(&sidecar).filter(|stream| stream.id == id)?;
        if Some(version) <= stream.acknowledged {
            return Some(false);
        }
        stream.acknowledged = Some(version);
        let is_current = |sidecar: &NodeId| {
            self.streams.get(sidecar).is_some_and(|stream| self.next_update(*sidecar, stream, cx).is_none())
        };
        if self.applied < self.rules.revision && self.frontends.iter().chain(&self.backends).all(is_current) {
            self.applied = self.rules.revision;
            info!("revision {} has reached every sidecar", self.applied);
            cx.probe(Probe::Applied { revision: self.applied });
        }
        Some(true)
    }
}

impl Node<MeshProtocol> for ControlPlane {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Rules { rules: self.rules.clone() });
        if self.rules.revision > 0 && cx.has(EMPTY_ENDPOINTS_AFTER_RESTART) {
            (self.rules.stable, self.rules.canary) = (Vec::new(), Vec::new());
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let result = match request {
            Request::Apply(rules) => self.apply(rules, cx),
            Request::Rollout => Ok(Reply::RolloutOk { revision: self.rules.revision, applied: self.applied }),
            Request::Call(_) | Request::Ledger { .. } => Err(RpcError::wrong_role()),
        };
        match result {
            Ok(reply) => cx.reply(ticket, reply),
            Err(error) => cx.refuse(ticket, error),
        }
    }

    fn on_message(&mut self, sidecar: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Subscribe { stream } => self.subscribe(sidecar, stream, cx),
            Message::Ack { version, stream } => {
                let is_new = self.acknowledge(sidecar, stream, version, cx) == Some(true);
                if is_new {
                    self.push(sidecar, cx);
                }
            }
            Message::Ping { version, stream } => {
                // Without an answer, the sidecar opens a new stream.
                let Some(is_new) = self.acknowledge(sidecar, stream, version, cx) else { return };
                // If the version is not new, its successor was sent before, and may have been lost.
                let skips = !is_new && cx.has(MISSED_UPDATE_NOT_REPAIRED);
                if skips || !self.push(sidecar, cx) {
                    cx.send(sidecar, Message::Pong { stream });
                }
            }
            _ => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Rules { rules: self.rules.clone() })
    }

    fn describe(&self) -> Option<Value> {
        let acknowledged = |stream: &Stream| stream.acknowledged.map(|version| version.to_string());
        Some(json!({
            "role": "control plane",
            "revision": self.rules.revision,
            "applied": self.applied,
            "stable": few(&self.rules.stable),
            "canary": few(&self.rules.canary),
            "percent": self.rules.percent,
            "denied": few(&self.rules.denied),
            "acknowledged": few_entries(self.streams.iter().map(|(node, stream)| (node, acknowledged(stream)))),
        }))
    }
}
