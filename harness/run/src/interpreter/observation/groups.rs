//! Infers one leader for the whole system, or one for each group of replicas.
//!
//! Each role with several nodes has an [`Inference`] of its own, which sees only the writes and the traffic
//! of that role. Once several roles have a leader, their leaders replace that of the whole system.

use rashomon_core::{FaultId, Link, NodeId, Roles, SmallSet, Time};

use super::leader::{Evidence, Inference};

#[derive(Debug, Default)]
pub(super) struct Inferences {
    pub(super) whole: Inference,
    /// The nodes of each role that may be a group.
    roles: Vec<(Vec<NodeId>, Inference)>,
    /// The leaders of the groups that were last returned.
    leaders: Vec<NodeId>,
}

impl Inferences {
    pub(super) fn new(roles: &Roles) -> Inferences {
        let large = roles.iter().filter(|(_, nodes)| nodes.len() > 1);
        let mut roles: Vec<_> = large.map(|(_, nodes)| (nodes.to_vec(), Inference::default())).collect();
        if roles.len() == 1 {
            roles.clear();
        }
        Inferences { roles, ..Inferences::default() }
    }

    /// How a leader was inferred, if any was.
    pub(super) fn evidence(&self) -> Option<Evidence> {
        let mut of_groups = self.roles.iter().filter(|_| !self.leaders.is_empty());
        of_groups.find_map(|(_, inference)| inference.evidence).or(self.whole.evidence)
    }

    /// Handles a write that was sent to `first` and acknowledged by `node`. Returns the new leaders.
    pub(super) fn observe_write(
        &mut self,
        first: NodeId,
        node: NodeId,
        next_fault: FaultId,
        is_undisturbed: bool,
    ) -> Vec<NodeId> {
        let observe = |inference: &mut Inference| {
            inference.observe_faults(next_fault);
            inference.observe_write(first, node, is_undisturbed)
        };
        if let Some((_, inference)) = self.roles.iter_mut().find(|(nodes, _)| nodes.contains(&node)) {
            observe(inference);
        }
        let leader = observe(&mut self.whole);
        self.new_leaders(leader)
    }

    /// Samples the traffic, and returns the new leaders. After the first fault, this is done only where a
    /// leader was found before: a fault can concentrate traffic even in a leaderless system.
    pub(super) fn observe_traffic(
        &mut self,
        now: Time,
        is_undisturbed: bool,
        mut delivered: impl FnMut() -> Vec<(Link, u64)>,
    ) -> Vec<NodeId> {
        let is_reliable = |inference: &Inference| is_undisturbed || inference.evidence.is_some();
        for (nodes, inference) in self.roles.iter_mut().filter(|(_, inference)| is_reliable(inference)) {
            let own = || delivered().into_iter().filter(|(link, _)| nodes.contains(&link.from)).collect();
            inference.observe_traffic(now, own);
        }
        let leader = if is_reliable(&self.whole) { self.whole.observe_traffic(now, delivered) } else { None };
        self.new_leaders(leader)
    }

    /// Looks at the messages to the `unavailable` nodes, and returns the new leaders.
    pub(super) fn observe_attempts(
        &mut self,
        unavailable: &SmallSet<NodeId>,
        mut sent: impl FnMut() -> Vec<(Link, u64)>,
    ) -> Vec<NodeId> {
        for (nodes, inference) in &mut self.roles {
            let own = || sent().into_iter().filter(|(link, _)| nodes.contains(&link.from)).collect();
            inference.observe_attempts(unavailable, own);
        }
        let leader = self.whole.observe_attempts(unavailable, sent);
        self.new_leaders(leader)
    }

    /// The leaders of groups that have changed, or else the new leader of the whole system.
    fn new_leaders(&mut self, of_whole: Option<NodeId>) -> Vec<NodeId> {
        let mut leaders: Vec<NodeId> =
            self.roles.iter().filter_map(|(_, inference)| inference.leader()).collect();
        if leaders.len() < 2 {
            self.leaders.clear();
            return of_whole.into_iter().collect();
        }
        let old = std::mem::replace(&mut self.leaders, leaders.clone());
        leaders.retain(|leader| !old.contains(leader));
        leaders
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_core::RoleInfo;

    use super::*;

    /// The leaders of two roles of three nodes, whose messages all pass these centres.
    fn leaders(centres: &[u16]) -> Vec<NodeId> {
        let nodes = NodeId::first(6);
        let roles = ["a", "b"].map(|name| RoleInfo { at_most: 3, ..RoleInfo::new(name, "") });
        let mut inferences = Inferences::new(&Roles::assign(&roles, &nodes).unwrap());
        let is_used = |link: &Link| {
            (link.from.0 <= 3) == (link.to.0 <= 3)
                && (centres.contains(&link.from.0) || centres.contains(&link.to.0))
        };
        let look = |second: u64| {
            let delivered = || Link::all(&nodes).filter(is_used).map(|link| (link, second * 50)).collect();
            inferences.observe_traffic(Time::ZERO + Duration::from_secs(second), true, delivered)
        };
        (1..9).flat_map(look).collect()
    }

    #[test]
    fn each_role_may_have_a_centre() {
        assert_eq!(leaders(&[2, 6]), [NodeId(2), NodeId(6)]);
        assert_eq!(leaders(&[2]), [NodeId(2)]);
    }
}
