//! Measures when a node serves clients again after its fault.
//!
//! If the nodes of a role all execute requests, each counts as back at its first successful operation. A
//! follower that only redirects clients to the leader has no such operation. So it gets extra reads, which it
//! must serve or redirect. A node that serves no reads counts as back when it is ready.

use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{
    Call, ClientConnection, Fallback, NodeId, Outcome, Roles, SmallMap, SmallSet, Time, World,
};

use crate::interpreter::baseline::Baseline;
use crate::interpreter::clients::pool::ClientPool;
use crate::interpreter::serving;

/// The pause between two extra reads at a node.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct Returns {
    /// The nodes that are not back yet.
    pending: SmallSet<NodeId>,
    /// The nodes that executed requests before the first fault.
    servers: SmallSet<NodeId>,
    /// The number of requests that were executed before the first fault.
    executed: u64,
    /// How many of those requests were sent to another node first.
    referred: u64,
    /// The latest successful read-only request, which the extra reads repeat.
    pub(crate) read: Option<Body>,
    readers: SmallMap<NodeId, Reader>,
}

/// The client that sends the extra reads to one node.
struct Reader {
    process: u64,
    sequence: u64,
    due: Time,
}

impl Returns {
    pub(crate) fn expect(&mut self, nodes: &[NodeId]) {
        self.pending.extend(nodes);
    }

    pub(crate) fn is_pending(&self, node: NodeId) -> bool {
        self.pending.contains(&node)
    }

    /// Records a request before the first fault.
    pub(crate) fn learn(&mut self, first: NodeId, executed_by: NodeId) {
        self.servers.insert(executed_by);
        self.executed += 1;
        self.referred += u64::from(first != executed_by);
    }

    pub(crate) fn served(&mut self, node: NodeId) {
        self.pending.remove(&node);
    }

    /// Whether a node executes requests, and not only while it leads its role.
    fn executes_requests(&self, node: NodeId, roles: &Roles) -> bool {
        let peers = roles.of(node).map_or(&[][..], |role| roles.nodes(&role.name));
        let executing = peers.iter().filter(|peer| self.servers.contains(peer)).count();
        self.servers.contains(&node) && executing >= peers.len().min(2) && self.referred * 10 < self.executed
    }

    /// Sends extra reads to the pending nodes whose return the workload's own requests would not show.
    pub(crate) fn poll(
        &mut self,
        world: &mut dyn World,
        roles: &Roles,
        baseline: &Baseline,
        pool: &mut ClientPool,
    ) {
        let now = world.now();
        for node in self.pending.clone() {
            if self.executes_requests(node, roles) || !world.ready().contains(&node) {
                continue;
            }
            let nodes = self.read.as_ref().map_or_default(|read| serving(roles, read));
            let fallback = baseline.fallback(node);
            let read = match &self.read {
                Some(read) if nodes.contains(&node) && fallback != Fallback::Always => read,
                _ => {
                    self.served(node);
                    continue;
                }
            };
            let reader = self.readers.entry(node).or_insert_with(|| Reader {
                process: pool.new_process(),
                sequence: 0,
                due: now,
            });
            if reader.due <= now {
                reader.sequence += 1;
                reader.due = Time::MAX;
                let call = Call::new(reader.process, NodeId::starting_at(node, &nodes), read.clone());
                world.call(Call {
                    sequence: reader.sequence,
                    read_only: true,
                    fallback,
                    connection: ClientConnection::Reserved,
                    ..call
                });
            }
        }
    }

    /// Handles the end of any call.
    pub(crate) fn completed(&mut self, now: Time, process: u64, outcome: &Outcome) {
        if let Some((&node, reader)) = self.readers.iter_mut().find(|(_, reader)| reader.process == process) {
            reader.due = now + PAUSE;
            // The precondition of a repeated read may no longer hold, such as the generation of a consumer.
            if matches!(outcome, Outcome::Ok(..) | Outcome::Mismatch(..)) {
                self.served(node);
            }
        }
    }
}
