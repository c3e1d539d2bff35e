//! Which nodes a fault makes unavailable, and whether the others can continue without them.

use std::collections::BTreeSet;

use rashomon_core::{Cluster, Disruption, NodeId, Serves};

/// The nodes that a disruption stops or isolates. For a partition, the nodes that cannot reach a majority
/// of the cluster, or of their group.
pub fn hit(disruption: &Disruption, cluster: &Cluster<'_>) -> Vec<NodeId> {
    let links = match disruption {
        _ if !disruption.kind().is_outage() => return Vec::new(),
        Disruption::Links { links, .. } => links,
        _ => return disruption.nodes().to_vec(),
    };
    let is_cut =
        |one, other| links.iter().any(|link| [(one, other), (other, one)].contains(&(link.from, link.to)));
    let mut hit = cluster.roles.fault_targets();
    if hit.iter().any(|node| is_cut(*node, NodeId::CLIENTS)) {
        hit.retain(|node| is_cut(*node, NodeId::CLIENTS));
        return hit;
    }
    let without_majority = |leader: Option<NodeId>, nodes: &[NodeId]| {
        let side = |node| nodes.iter().copied().filter(move |other| !is_cut(node, *other));
        let mut own = hit.clone();
        own.retain(|node| nodes.contains(node) && side(*node).count() * 2 <= nodes.len());
        if own.len() == nodes.len() { side(leader.unwrap_or(own[0])).collect() } else { own }
    };
    let mut all: BTreeSet<NodeId> = without_majority(cluster.leader, cluster.nodes).into_iter().collect();
    all.extend(cluster.groups().flat_map(|(leader, group)| without_majority(Some(leader), group)));
    all.into_iter().collect()
}

/// The nodes that the first step of a change of membership removes.
pub(super) fn leaving(steps: &[Vec<NodeId>], cluster: &Cluster<'_>) -> Vec<NodeId> {
    let leaves = |node: &NodeId| steps.first().is_some_and(|members| !members.contains(node));
    cluster.nodes.iter().copied().filter(leaves).collect()
}

/// The first node that an operator action affects. `None` if the fault is not such an action.
pub(super) fn first_node_of_action(disruption: &Disruption, cluster: &Cluster<'_>) -> Option<NodeId> {
    match disruption {
        Disruption::Membership { steps } => leaving(steps, cluster).first().copied(),
        _ if disruption.kind().is_action() => disruption.nodes().first().copied(),
        _ => None,
    }
}

/// Whether other nodes could take over from the `hit` nodes.
pub(super) fn can_fail_over(hit: &BTreeSet<NodeId>, has_hit_leader: bool, cluster: &Cluster<'_>) -> bool {
    let is_gone = |nodes: &[NodeId]| nodes.iter().all(|node| hit.contains(node));
    let has_server =
        cluster.roles.iter().any(|(role, nodes)| role.serves != Serves::Nothing && !is_gone(nodes));
    let is_role_gone = cluster.roles.iter().any(|(_, nodes)| !nodes.is_empty() && is_gone(nodes));
    // A node can be replaced by one of its role, or by another that serves clients.
    let has_successor = cluster.roles.iter().any(|(role, nodes)| {
        nodes.iter().any(|node| hit.contains(node)) && (role.serves != Serves::Nothing || !is_gone(nodes))
    });
    let is_half_left =
        |nodes: &[NodeId]| nodes.iter().filter(|node| hit.contains(node)).count() * 2 <= nodes.len();
    has_server
        && cluster.groups().all(|(_, group)| is_half_left(group))
        && (has_successor || hit.is_empty())
        && hit.len() * 2 <= cluster.nodes.len()
        && !(is_role_gone && has_hit_leader)
}
