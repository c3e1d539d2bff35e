//! Enforces `max-down = "minority"`, under which faults must leave a majority of the nodes available.
//!
//! With this setting, the nemesis chooses only small targets. That is not enough, because faults overlap and
//! a restarted node needs time to become ready. So the interpreter also skips each fault that would exceed
//! the limit.

use rashomon_core::{Cluster, Disruption, NodeId, SmallSet};

use super::outage::{hit, leaving};

/// Whether a majority stays available if the `new` fault is added to the `active` faults. Nodes that are not
/// `ready` count as down. One node may always be down, even in a cluster of one or two.
pub fn leaves_majority<'a>(
    new: &Disruption,
    active: impl IntoIterator<Item = &'a Disruption>,
    ready: &[NodeId],
    cluster: &Cluster<'_>,
) -> bool {
    let targets = cluster.roles.fault_targets();
    let mut down: SmallSet<NodeId> = targets.iter().copied().filter(|node| !ready.contains(node)).collect();
    down.extend(active.into_iter().flat_map(|fault| taken_away(fault, cluster)));
    if new.kind().is_rolling() {
        return down.is_empty();
    }
    let own = taken_away(new, cluster);
    down.extend(&own);
    let keeps_majority = |nodes: &[NodeId]| {
        let count = nodes.iter().filter(|node| down.contains(node)).count();
        count <= 1 || count * 2 < nodes.len()
    };
    own.is_empty() || keeps_majority(&targets) && cluster.roles.iter().all(|(_, nodes)| keeps_majority(nodes))
}

/// The nodes that a fault may stop or cut off. For a rolling restart these are all its nodes, since any of
/// them may be the one that is down.
fn taken_away(fault: &Disruption, cluster: &Cluster<'_>) -> Vec<NodeId> {
    match fault {
        // Only the first step makes the cluster smaller.
        Disruption::Membership { steps } => leaving(steps, cluster),
        _ if fault.kind().ends_process() => fault.nodes().to_vec(),
        _ => hit(fault, cluster),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultKind, RoleInfo, Roles};

    use super::*;
    use crate::tests::fixtures::{ids, peers};

    #[test]
    fn half_of_the_nodes_are_no_minority() {
        for (count, is_allowed) in [(4, false), (5, true)] {
            let nodes = &NodeId::first(count);
            let roles = &Roles::assign(&[RoleInfo::new("store", "")], nodes).unwrap();
            let cluster =
                &Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
            let kill_two = Disruption::Kill { nodes: nodes[..2].to_vec() };
            assert_eq!(leaves_majority(&kill_two, [], nodes, cluster), is_allowed, "{count} nodes");
        }
    }

    #[test]
    fn active_faults_starting_nodes_and_roles_count() {
        let nodes = &NodeId::first(6);
        let roles =
            [RoleInfo { at_least: 3, at_most: 3, ..RoleInfo::new("store", "") }, RoleInfo::new("app", "")];
        let roles = &Roles::assign(&roles, nodes).unwrap();
        let cluster =
            &Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
        let kill = |node| Disruption::Kill { nodes: vec![NodeId(node)] };
        for (node, is_allowed) in [(1, true), (2, false), (4, true)] {
            assert_eq!(leaves_majority(&kill(node), [&kill(1)], nodes, cluster), is_allowed);
            assert_eq!(leaves_majority(&kill(node), [], &nodes[1..], cluster), is_allowed);
        }
        let rolling = Disruption::Operational { kind: FaultKind::RollingRestart, nodes: nodes.clone() };
        assert!(leaves_majority(&rolling, [], nodes, cluster));
        assert!(!leaves_majority(&rolling, [&kill(1)], nodes, cluster));
        assert!(!leaves_majority(&kill(1), [&rolling], nodes, cluster));
    }

    #[test]
    fn half_of_the_nodes_are_no_minority_but_one_node_may_always_be_down() {
        for (nodes, most) in [(1, 1), (2, 1), (3, 1), (4, 1), (5, 2), (6, 2), (7, 3)] {
            let cluster = &peers(nodes);
            for killed in 1..=nodes {
                let kill = Disruption::Kill { nodes: NodeId::first(killed) };
                let is_allowed = leaves_majority(&kill, [], cluster.nodes, cluster);
                assert_eq!(is_allowed, killed <= most, "{killed} of {nodes}");
            }
        }
    }

    #[test]
    fn nodes_that_leave_the_cluster_count_as_down() {
        let cluster = &peers(5);
        let shrink = Disruption::Membership { steps: vec![ids(&[1, 2, 3]), ids(&[1, 2, 3, 4])] };
        for (node, is_allowed) in [(3, false), (4, true)] {
            let kill = Disruption::Kill { nodes: ids(&[node]) };
            assert_eq!(leaves_majority(&kill, [&shrink], cluster.nodes, cluster), is_allowed, "n{node}");
        }
    }
}
