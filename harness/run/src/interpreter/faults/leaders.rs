//! The leaders of a run, whether the system reports them or they are inferred.
//!
//! A black box has several *groups* of replicas if several of its roles have had a leader before the first
//! fault. A leader that moves to another role later is only the result of a failover.

use std::collections::BTreeSet;

use rashomon_core::{NodeId, Roles, SmallMap};

#[derive(Debug, Default)]
pub(super) struct Leaders {
    /// The highest term that each node has led.
    latest: SmallMap<NodeId, u64>,
    /// Every term that had a leader.
    terms: BTreeSet<u64>,
    /// The nodes of each role that may be a group, and whether it had a leader before the first fault.
    roles: Vec<(Vec<NodeId>, bool)>,
}

impl Leaders {
    /// The leaders of a system whose roles may be groups.
    pub(super) fn of_roles(roles: &Roles) -> Leaders {
        let large = roles.iter().filter(|(_, nodes)| nodes.len() > 1);
        Leaders { roles: large.map(|(_, nodes)| (nodes.to_vec(), false)).collect(), ..Leaders::default() }
    }

    /// Records a leader that the system has reported.
    pub(super) fn report(&mut self, node: NodeId, term: u64, is_undisturbed: bool) {
        self.latest.insert(node, term);
        self.terms.insert(term);
        for (nodes, has_led) in &mut self.roles {
            *has_led |= is_undisturbed && nodes.contains(&node);
        }
    }

    /// Records a leader that was inferred, and returns its term. It replaces the other leaders of its group.
    pub(super) fn infer(&mut self, node: NodeId, is_undisturbed: bool) -> u64 {
        let term = self.terms.len() as u64 + 1;
        self.report(node, term, is_undisturbed);
        let others: Vec<NodeId> = self
            .groups()
            .iter()
            .filter(|group| !group.contains(&node))
            .flat_map(|group| group.iter().copied())
            .collect();
        self.latest.retain(|other, _| *other == node || others.contains(other));
        term
    }

    /// The leader of the latest term among `nodes`.
    pub(super) fn among(&self, nodes: &[NodeId]) -> Option<NodeId> {
        nodes.iter().filter_map(|node| Some((self.latest.get(node)?, *node))).max().map(|(_, node)| node)
    }

    /// The leader of each group.
    pub(super) fn of_groups(&self) -> Vec<NodeId> {
        self.groups().into_iter().filter_map(|group| self.among(group)).collect()
    }

    /// The number of leader changes; `None` before the first leader.
    pub(super) fn changes(&self) -> Option<u64> {
        self.terms.len().checked_sub(self.groups().len().max(1)).map(|changes| changes as u64)
    }

    /// Forgets the groups, because the cluster starts again from empty folders.
    pub(super) fn forget_groups(&mut self) {
        for (_, has_led) in &mut self.roles {
            *has_led = false;
        }
    }

    /// The nodes of each group. Empty unless there are several.
    fn groups(&self) -> Vec<&[NodeId]> {
        let groups: Vec<_> =
            self.roles.iter().filter(|(_, has_led)| *has_led).map(|(nodes, _)| &nodes[..]).collect();
        if groups.len() > 1 { groups } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::RoleInfo;

    use super::*;

    /// Two roles of three nodes.
    fn leaders() -> Leaders {
        let roles = ["a", "b"].map(|name| RoleInfo { at_most: 3, ..RoleInfo::new(name, "") });
        Leaders::of_roles(&Roles::assign(&roles, &NodeId::first(6)).unwrap())
    }

    #[test]
    fn each_group_keeps_its_own_leader() {
        let mut leaders = leaders();
        leaders.infer(NodeId(2), true);
        leaders.infer(NodeId(4), true);
        assert_eq!((leaders.of_groups(), leaders.changes()), (vec![NodeId(2), NodeId(4)], Some(0)));
        leaders.infer(NodeId(6), false);
        assert_eq!((leaders.of_groups(), leaders.changes()), (vec![NodeId(2), NodeId(6)], Some(1)));
    }

    #[test]
    fn a_failover_to_another_role_shows_no_groups() {
        let mut leaders = leaders();
        leaders.report(NodeId(2), 1, true);
        leaders.report(NodeId(4), 2, false);
        assert_eq!((leaders.of_groups(), leaders.changes()), (vec![], Some(1)));
    }
}
