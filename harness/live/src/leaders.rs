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
