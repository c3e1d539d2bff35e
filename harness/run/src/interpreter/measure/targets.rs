//! Which part of a system a fault has targeted, so that a comparison can check that its columns agree.

use rashomon_core::{Cluster, Disruption, Fault, NodeId};
use rashomon_nemesis::hit;
use rashomon_results::measurement::LEADER;

/// The role of each node that a fault targets. The nodes of the leader's role are the `leader` and its
/// `follower`s.
pub(super) fn roles(fault: &Fault, disruption: &Disruption, cluster: &Cluster<'_>) -> Vec<String> {
    let role = |node: NodeId| cluster.roles.of(node).map_or("", |role| role.name.as_str());
    let name = |node: NodeId| match cluster.leader {
        Some(leader) if leader == node => LEADER.to_owned(),
        Some(leader) if role(leader) == role(node) => "follower".to_owned(),
        None if fault.needs_leader() => format!("{} (no leader was found)", role(node)),
        _ => role(node).to_owned(),
    };
    nodes(disruption, cluster).into_iter().map(name).collect()
}

/// The role of the leader, if the system has several roles and the fault targets a node with that role.
pub(super) fn leader_role(disruption: &Disruption, cluster: &Cluster<'_>) -> Option<String> {
    let role = cluster.roles.of(cluster.leader?)?;
    let is_hit = nodes(disruption, cluster).into_iter().any(|node| cluster.roles.of(node) == Some(role));
    (is_hit && cluster.roles.iter().count() > 1).then(|| role.name.clone())
}

fn nodes(disruption: &Disruption, cluster: &Cluster<'_>) -> Vec<NodeId> {
    match disruption {
        Disruption::Links { kind, .. } if kind.cuts_links() => hit(disruption, cluster),
        // The other faults of links affect all links of their targets.
        Disruption::Links { links, .. } => {
            let is_affected =
                |from: NodeId, to: NodeId| links.iter().any(|link| (link.from, link.to) == (from, to));
            let is_target = |node: &NodeId| {
                let mut others = cluster.nodes.iter().filter(|other| *other != node).peekable();
                others.peek().is_some() && others.all(|other| is_affected(*node, *other))
            };
            cluster.nodes.iter().copied().filter(is_target).collect()
        }
        _ => disruption.nodes().to_vec(),
    }
}
