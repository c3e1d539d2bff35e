//! Chooses the nodes to which a client sends a request.

use std::collections::BTreeMap;

use rashomon_core::rpc::Body;
use rashomon_core::{Fallback, NodeId, Roles, Value};

pub(crate) struct Router {
    roles: Roles,
    /// The nodes that clients do not ask, because requests would only time out there.
    avoided: Vec<NodeId>,
    /// When another node may serve a final read in place of each node.
    fallbacks: BTreeMap<NodeId, Fallback>,
}

impl Router {
    pub(crate) fn new(roles: Roles) -> Router {
        Router { roles, avoided: Vec::new(), fallbacks: BTreeMap::new() }
    }

    pub(crate) fn roles(&self) -> &Roles {
        &self.roles
    }

    pub(crate) fn avoid(&mut self, node: NodeId) {
        self.avoided.push(node);
    }

    pub(crate) fn avoided(&self) -> &[NodeId] {
        &self.avoided
    }

    pub(crate) fn avoid_none(&mut self) {
        self.avoided.clear();
    }

    pub(crate) fn set_fallbacks(&mut self, fallbacks: BTreeMap<NodeId, Fallback>) {
        self.fallbacks = fallbacks;
    }

    pub(crate) fn fallback(&self, node: NodeId) -> Fallback {
        self.fallbacks.get(&node).copied().unwrap_or(Fallback::Redirect)
    }

    /// The nodes that serve a request, in the order in which a client tries them.
    ///
    /// The order starts at the node that the workload has `named`, or else at the client's `home`. A pinned
    /// request goes to the first node only.
    pub(crate) fn route(
        &self,
        home: NodeId,
        named: Option<NodeId>,
        is_pinned: bool,
        body: &Body,
    ) -> Vec<NodeId> {
        if is_pinned && let Some(node) = named {
            return vec![node];
        }
        let nodes = &self.serving(body);
        let wanted = named.unwrap_or(home);
        let first = if nodes.contains(&wanted) { wanted } else { nodes[usize::from(home.0) % nodes.len()] };
        if is_pinned { vec![first] } else { NodeId::starting_at(first, nodes) }
    }

    /// The nodes that serve a request, or all nodes if none does. Avoided nodes are left out if there are
    /// others.
    pub(crate) fn serving(&self, body: &Body) -> Vec<NodeId> {
        let mut nodes = self.roles.serving(body.get("type").and_then(Value::as_str).unwrap_or_default());
        if nodes.is_empty() {
            nodes.extend(self.roles.iter().flat_map(|(_, nodes)| nodes));
        }
        if !nodes.iter().all(|node| self.avoided.contains(node)) {
            nodes.retain(|node| !self.avoided.contains(node));
        }
        nodes
    }
}
