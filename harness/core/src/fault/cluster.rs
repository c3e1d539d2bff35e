//! The current state of a cluster, which turns a target such as `leader` into concrete nodes.

use rand::seq::IndexedRandom;

use crate::{NodeId, Rng, Roles};

/// The cluster state against which the nemesis resolves a fault.
#[derive(Clone, Debug)]
pub struct Cluster<'a> {
    /// Every node.
    pub nodes: &'a [NodeId],
    /// The roles of the nodes.
    pub roles: &'a Roles,
    /// The nodes that run.
    pub running: &'a [NodeId],
    /// The running node that reported the highest term as leader.
    pub leader: Option<NodeId>,
    /// The node whose probe triggered the fault.
    pub source: Option<NodeId>,
}

impl Cluster<'_> {
    /// Chooses a running node that has the same role as the leader, and is neither the leader nor `taken`.
    pub(super) fn follower(&self, taken: &[NodeId], rng: &mut Rng) -> Option<NodeId> {
        let leader = self.leader?;
        let role = |node| self.roles.of(node).map(|role| &role.name);
        let mut followers = self.running.to_vec();
        followers.retain(|node| *node != leader && !taken.contains(node) && role(*node) == role(leader));
        followers.choose(rng).copied()
    }
}
