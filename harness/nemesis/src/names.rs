//! Maps the node names in a script to nodes. With `leader-as`, a step gives a fixed name to the current
//! leader, so the script works whichever node was elected.

use rashomon_core::{Cluster, Fault, NodeId, SmallMap};

/// The node that each name means. No two names mean the same node.
#[derive(Debug, Default)]
pub(super) struct Names(SmallMap<NodeId, NodeId>);

impl Names {
    /// Whether no name has ever been swapped.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn node(&self, name: NodeId) -> NodeId {
        self.0.get(&name).copied().unwrap_or(name)
    }

    /// Swaps `name` with the name of the leader, if both have the same role.
    pub(super) fn name_leader(&mut self, name: NodeId, cluster: &Cluster<'_>) {
        let role = |node| cluster.roles.of(node).map(|role| &role.name);
        let old = cluster.nodes.iter().copied().find(|old| Some(self.node(*old)) == cluster.leader_of(name));
        if let Some(old) = old.filter(|old| role(*old) == role(name)) {
            self.0.extend([(name, self.node(old)), (old, self.node(name))]);
        }
    }

    /// The same fault, with nodes in place of their names.
    pub(super) fn resolve(&self, fault: Fault) -> Fault {
        fault.renamed(|name| self.node(name))
    }
}
