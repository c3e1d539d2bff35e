//! Which nodes of a program lead, according to its `leader` condition.

use rashomon_backends::Nodes;
use rashomon_core::NodeId;
use rashomon_system_file::NodeCondition;

/// The claims of nodes to lead. If several nodes of a group claim that, the latest claim wins.
#[derive(Debug, Default)]
pub(crate) struct Leaders {
    /// The nodes that claim to lead, the latest last.
    claims: Vec<NodeId>,
    /// The latest leader.
    leader: Option<NodeId>,
    /// The number of leaders so far.
    term: u64,
}

impl Leaders {
    /// Records whether a node claims to lead. Returns the new leader of its group with a new term, if there
    /// is one.
    pub(crate) fn set_claim(&mut self, nodes: &Nodes, node: NodeId, leads: bool) -> Option<(NodeId, u64)> {
        // Each role with several nodes may be a group with its own leader.
        let group = |node: NodeId| {
            nodes[node]
                .context()
                .filter(|context| context.role().count > 1)
                .map(|context| context.position().0)
        };
        let rivals =
            nodes.ids_where(|other| group(node).zip(group(other.id)).is_none_or(|(own, other)| own == other));
        let latest = |claims: &[NodeId]| claims.iter().copied().rfind(|other| rivals.contains(other));
        let before = if leads { self.leader } else { latest(&self.claims) };
        // A log line shows only that a node became leader, and never that it stepped down. So a new claim
        // replaces the earlier claims.
        let condition = nodes[node].context().and_then(|context| context.role().leader.as_ref());
        if leads && matches!(condition, Some(NodeCondition::Log(_))) {
            self.claims.retain(|other| !rivals.contains(other));
        }
        self.claims.retain(|other| *other != node);
        if leads {
            self.claims.push(node);
        }
        let leader = latest(&self.claims).filter(|node| before != Some(*node))?;
        self.leader = Some(leader);
        self.term += 1;
        Some((leader, self.term))
    }

    /// Makes the next leader count as new, even if it has led before.
    pub(crate) fn forget_leader(&mut self) {
        self.leader = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, N2, N3, create, program};

    /// The new leader after each claim.
    fn leaders<const N: usize>(roles: &[&str], claims: [(NodeId, bool); N]) -> [Option<NodeId>; N] {
        let ((nodes, ..), mut leaders) = (create(Some(program(roles))), Leaders::default());
        claims.map(|(node, leads)| leaders.set_claim(&nodes, node, leads).map(|(leader, _)| leader))
    }

    #[test]
    fn an_earlier_claim_counts_again_after_the_latest_unless_it_was_a_log_line() {
        let claims = [(N1, true), (N1, true), (N2, true), (N2, false)];
        assert_eq!(
            leaders(&["count = 2\nleader = 'tcp://{ip}:81'"], claims),
            [Some(N1), None, Some(N2), Some(N1)]
        );
        assert_eq!(leaders(&["count = 2\nleader.log = 'leads'"], claims), [Some(N1), None, Some(N2), None]);
    }

    #[test]
    fn a_leader_of_another_group_does_not_take_over() {
        let claims = [(N1, true), (N3, true), (N3, false)];
        assert_eq!(leaders(&["count = 2", "count = 2"], claims), [Some(N1), Some(N3), None]);
    }
}
