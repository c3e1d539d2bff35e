//! Chooses the nodes to which a client sends a request.

use rashomon_core::rpc::Body;
use rashomon_core::{NodeId, Roles, Value};

/// The nodes that serve a request, in the order in which a client tries them.
///
/// The order starts at the node that the workload has `named`, or else at the client's `home`. A pinned
/// request goes to the first node only. Avoided nodes are left out if there are others.
pub(crate) fn route(
    roles: &Roles,
    avoided: &[NodeId],
    home: NodeId,
    named: Option<NodeId>,
    is_pinned: bool,
    body: &Body,
) -> Vec<NodeId> {
    if is_pinned && let Some(node) = named {
        return vec![node];
    }
    let mut nodes = serving(roles, body);
    if !nodes.iter().all(|node| avoided.contains(node)) {
        nodes.retain(|node| !avoided.contains(node));
    }
    let wanted = named.unwrap_or(home);
    let first = if nodes.contains(&wanted) { wanted } else { nodes[usize::from(home.0) % nodes.len()] };
    if is_pinned { vec![first] } else { NodeId::starting_at(first, &nodes) }
}

/// The nodes that serve a request, or all nodes if none does.
pub(crate) fn serving(roles: &Roles, body: &Body) -> Vec<NodeId> {
    let mut nodes = roles.serving(body.get("type").and_then(Value::as_str).unwrap_or_default());
    if nodes.is_empty() {
        nodes.extend(roles.iter().flat_map(|(_, nodes)| nodes));
    }
    nodes
}
