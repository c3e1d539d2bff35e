//! The current state of a cluster, which turns a target such as `leader` into concrete nodes.
//!
//! A sharded system has several *groups* of replicas. Each is a role with its own leader and its own
//! majority.

use rand::seq::IndexedRandom;

use super::Share;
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
    /// The latest leader of each group, whether it runs or not. Empty unless there are several groups.
    pub group_leaders: &'a [NodeId],
    /// The node whose probe triggered the fault.
    pub source: Option<NodeId>,
}

impl<'a> Cluster<'a> {
    /// The leader and the nodes of each group.
    #[doc(hidden)]
    pub fn groups(&self) -> impl Iterator<Item = (NodeId, &'a [NodeId])> + use<'a> {
        let roles = self.roles;
        self.group_leaders
            .iter()
            .filter_map(move |leader| Some((*leader, roles.nodes(&roles.of(*leader)?.name))))
    }

    /// The leader of this node's group, or else of the whole cluster.
    #[doc(hidden)]
    pub fn leader_of(&self, node: NodeId) -> Option<NodeId> {
        self.groups().find(|(_, group)| group.contains(&node)).map(|(leader, _)| leader).or(self.leader)
    }

    /// Chooses the running leader of a group that faults may hit, or else returns that of the whole cluster.
    #[doc(hidden)]
    pub fn any_leader(&self, rng: &mut Rng) -> Option<NodeId> {
        let mut leaders = self.group_leaders.to_vec();
        leaders.retain(|node| {
            self.running.contains(node) && self.roles.of(*node).is_some_and(|role| role.faults)
        });
        leaders.choose(rng).copied().or(self.leader)
    }

    /// The first `count` of these nodes, without those that would leave their group no majority.
    #[doc(hidden)]
    pub fn sparing_groups(&self, nodes: &[NodeId], count: usize) -> Vec<NodeId> {
        let mut chosen = Vec::new();
        for node in nodes {
            let is_full = |group: &[NodeId]| {
                group.iter().filter(|member| chosen.contains(*member)).count()
                    >= Share::Minority.of(group.len())
            };
            if chosen.len() < count && !self.groups().any(|(_, group)| group.contains(node) && is_full(group))
            {
                chosen.push(*node);
            }
        }
        chosen
    }

    /// Chooses a running node that has the same role as the leader, and is neither the leader nor `taken`.
    pub(super) fn follower(&self, taken: &[NodeId], rng: &mut Rng) -> Option<NodeId> {
        let leader = self.leader?;
        let role = |node| self.roles.of(node).map(|role| &role.name);
        let mut followers = self.running.to_vec();
        followers.retain(|node| *node != leader && !taken.contains(node) && role(*node) == role(leader));
        followers.choose(rng).copied()
    }
}
