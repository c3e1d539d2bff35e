//! Which nodes a fault makes unavailable, and whether the others can continue without them.

use rashomon_core::{Cluster, Disruption, NodeId, Serves, SmallSet};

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
    let mut all: SmallSet<NodeId> = without_majority(cluster.leader, cluster.nodes).into_iter().collect();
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
///
/// They cannot if the fault hits a majority, all nodes that serve clients, or the only node of a role without
/// clients. A trial then does not wait for a failover.
pub(super) fn can_fail_over(hit: &SmallSet<NodeId>, has_hit_leader: bool, cluster: &Cluster<'_>) -> bool {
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

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultKind, RoleInfo, Seed};

    use super::*;
    use crate::tests::fixtures::{cluster_of, ids, partition, peers, role};

    #[test]
    fn a_partition_hits_the_nodes_without_a_majority_or_else_the_side_of_the_leader() {
        for (nodes, leader, expected) in [(5, 1, [1, 2]), (5, 3, [1, 2]), (4, 1, [1, 2]), (4, 3, [3, 4])] {
            let cluster = &Cluster { leader: Some(NodeId(leader)), ..peers(nodes) };
            let cut = partition("n1 n2").resolve(cluster, &mut Seed(1).rng()).unwrap();
            assert_eq!(hit(&cut, cluster), ids(&expected), "n{leader} leads {nodes} nodes");
        }
    }

    #[test]
    fn a_slow_node_is_still_available() {
        assert_eq!(hit(&Disruption::SlowNode { nodes: ids(&[1]), factor: 3 }, &peers(3)), []);
    }

    #[test]
    fn an_action_begins_at_its_first_node_or_at_the_node_that_leaves() {
        let rolling = |kind| Disruption::Operational { kind, nodes: ids(&[3, 1]) };
        for (disruption, first) in [
            (Disruption::Membership { steps: vec![ids(&[1, 3]), ids(&[1, 2])] }, Some(NodeId(2))),
            (rolling(FaultKind::RollingUpgrade), Some(NodeId(3))),
            (rolling(FaultKind::RollingRestart), None),
        ] {
            assert_eq!(first_node_of_action(&disruption, &peers(3)), first, "{disruption}");
        }
    }

    fn can_replace(nodes: &[u16], has_hit_leader: bool, cluster: &Cluster<'_>) -> bool {
        can_fail_over(&ids(nodes).into_iter().collect(), has_hit_leader, cluster)
    }

    fn store(name: &'static str, nodes: u16) -> RoleInfo {
        RoleInfo { serves: Serves::Nothing, ..role(name, nodes) }
    }

    #[test]
    fn a_failover_needs_half_of_the_cluster_and_half_of_each_group() {
        assert!(can_replace(&[], false, &peers(5)));
        assert!(can_replace(&[1, 2], true, &peers(4)));
        assert!(!can_replace(&[1, 2, 3], true, &peers(5)));
        let shards = cluster_of(&[store("a", 4), store("b", 5), role("router", 1)]);
        let shards = &Cluster { group_leaders: &[NodeId(1), NodeId(5)], ..shards };
        assert!(can_replace(&[1, 2, 5, 6], true, shards));
        assert!(!can_replace(&[5, 6, 7], true, shards));
    }

    #[test]
    fn a_failover_needs_a_successor_and_a_node_that_serves_clients() {
        let one_app = &cluster_of(&[role("app", 1), store("store", 3)]);
        assert!(!can_replace(&[1], false, one_app));
        assert!(can_replace(&[2], false, one_app));
        let one_store = &cluster_of(&[role("app", 3), store("store", 1)]);
        assert!(can_replace(&[1], false, one_store));
        assert!(!can_replace(&[4], false, one_store));
    }

    #[test]
    fn only_a_node_of_its_own_role_can_replace_a_leader() {
        let cluster = &cluster_of(&[role("primary", 1), role("replica", 2), role("unused", 0)]);
        assert!(can_replace(&[1], false, cluster));
        assert!(!can_replace(&[1], true, cluster));
        assert!(can_replace(&[2], true, cluster));
    }
}
