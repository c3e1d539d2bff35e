//! Roles: which part of a system each node plays.

use std::sync::Arc;

use serde::Serialize;

use crate::{BootError, FaultKind, NodeId};

/// A part that some nodes of a system play: `lock-server`, `coordinator`, `participant`.
///
/// Nodes are assigned in order: the first role takes as many as it may, and leaves enough for the roles after
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RoleInfo {
    /// The name that plans use.
    #[serde(rename = "role")]
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// Minimum number of nodes with this role.
    pub at_least: u16,
    /// Maximum number of nodes with this role.
    pub at_most: u16,
    /// The requests that its nodes serve. Clients send each request to a node that serves it.
    pub serves: Serves,
    /// Whether faults target its nodes when a plan names no target.
    pub faults: bool,
    /// How many of its nodes may lose their disks in one run, without harm to the system.
    pub survives_wipes: Wipes,
}

/// A [`RoleInfo`] that owns its data, so that a system file can define it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Role {
    /// See [`RoleInfo::name`].
    #[serde(rename = "role")]
    pub name: String,
    /// See [`RoleInfo::summary`].
    pub summary: &'static str,
    /// See [`RoleInfo::at_least`].
    pub at_least: u16,
    /// See [`RoleInfo::at_most`].
    pub at_most: u16,
    /// See [`RoleInfo::serves`].
    pub serves: Serves<Vec<String>>,
    /// See [`RoleInfo::faults`].
    pub faults: bool,
    /// See [`RoleInfo::survives_wipes`].
    pub survives_wipes: Wipes,
    /// The operational faults that its nodes support, including `membership`. Only programs have them.
    #[serde(skip)]
    pub operational_faults: Vec<FaultKind>,
}

impl From<RoleInfo> for Role {
    fn from(info: RoleInfo) -> Role {
        let RoleInfo { name, summary, at_least, at_most, serves, faults, survives_wipes } = info;
        let serves = match serves {
            Serves::Everything => Serves::Everything,
            Serves::Nothing => Serves::Nothing,
            Serves::Only(types) => Serves::Only(types.iter().copied().map(str::to_owned).collect()),
        };
        let (name, operational_faults) = (name.to_owned(), Vec::new());
        Role { name, summary, at_least, at_most, serves, faults, survives_wipes, operational_faults }
    }
}

/// How many nodes of a role may lose their disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Wipes {
    /// Less than half of the nodes, or one of two.
    Minority,
    /// `Of(2, 5)` is any two of five or more nodes, and at most the same share of fewer nodes.
    Of(u16, u16),
    /// A fixed number, independent of the size of the role.
    #[serde(untagged)]
    UpTo(u16),
}

impl Wipes {
    fn among(self, nodes: usize) -> usize {
        match self {
            Wipes::Minority if nodes == 2 => 1,
            Wipes::Minority => nodes.saturating_sub(1) / 2,
            Wipes::Of(wipes, of) => usize::from(wipes) * nodes.min(of.into()) / usize::from(of.max(1)),
            Wipes::UpTo(wipes) => wipes.into(),
        }
    }
}

/// The requests that the nodes of a role serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Serves<Types = &'static [&'static str]> {
    /// Every request.
    Everything,
    /// No request: clients do not talk to these nodes.
    Nothing,
    /// Requests of these types.
    Only(Types),
}

impl Serves<Vec<String>> {
    fn includes(&self, request: &str) -> bool {
        match self {
            Serves::Everything => true,
            Serves::Nothing => false,
            Serves::Only(types) => types.iter().any(|name| name == request),
        }
    }
}

impl RoleInfo {
    /// A role for one or more nodes that serve every request. Other roles override these defaults.
    pub const fn new(name: &'static str, summary: &'static str) -> RoleInfo {
        RoleInfo {
            name,
            summary,
            at_least: 1,
            at_most: u16::MAX,
            serves: Serves::Everything,
            faults: true,
            survives_wipes: Wipes::UpTo(0),
        }
    }

    /// The role of every node in a system whose nodes are all alike.
    pub const PEER: RoleInfo = RoleInfo::new("node", "one of several nodes that are all alike");
}

/// The roles of a cluster, with the nodes that play them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roles {
    assigned: Arc<[(Role, Vec<NodeId>)]>,
    /// The nodes that count towards [`Role::survives_wipes`], because they have lost data in this run.
    lost: Vec<NodeId>,
    /// Whether more nodes may lose their data than the system promises to survive.
    allows_any_loss: bool,
}

impl Roles {
    /// Assigns every node a role. An error says how many nodes are needed.
    #[doc(hidden)]
    pub fn assign(roles: &[impl Clone + Into<Role>], nodes: &[NodeId]) -> Result<Roles, BootError> {
        let roles: Vec<Role> = roles.iter().cloned().map(Into::into).collect();
        let needed: usize = roles.iter().map(|role| usize::from(role.at_least)).sum();
        let possible: usize = roles.iter().map(|role| usize::from(role.at_most)).sum();
        if !(needed..=possible).contains(&nodes.len()) {
            let list: Vec<String> =
                roles.iter().map(|role| format!("{} {}", role.at_least, role.name)).collect();
            let bound = if nodes.len() < needed { ("at least", needed) } else { ("at most", possible) };
            return Err(BootError(format!(
                "{} nodes; the system needs {} {} ({})",
                nodes.len(),
                bound.0,
                bound.1,
                list.join(", ")
            )));
        }
        let (mut left, mut reserved) = (nodes, needed);
        let assigned = roles.into_iter().map(|role| {
            reserved -= usize::from(role.at_least);
            let (mine, rest) = left.split_at(usize::from(role.at_most).min(left.len() - reserved));
            left = rest;
            (role, mine.to_vec())
        });
        Ok(Roles { assigned: assigned.collect(), lost: Vec::new(), allows_any_loss: false })
    }

    /// Lets any node lose its data, for an experiment that goes beyond the promises of the system.
    #[doc(hidden)]
    pub fn allow_any_loss(&mut self) {
        self.allows_any_loss = true;
    }

    /// Whether [`Self::allow_any_loss`] was called.
    pub(crate) fn allows_any_loss(&self) -> bool {
        self.allows_any_loss
    }

    /// Whether more nodes of a role have lost their data than the system promises to survive.
    #[doc(hidden)]
    pub fn has_too_many_losses(&self) -> bool {
        self.iter().any(|(role, nodes)| self.losses(nodes) > role.survives_wipes.among(nodes.len()))
    }

    fn losses(&self, nodes: &[NodeId]) -> usize {
        nodes.iter().filter(|node| self.lost.contains(node)).count()
    }

    /// The nodes that play a role, in order; none if there is no such role.
    pub fn nodes(&self, role: &str) -> &[NodeId] {
        self.assigned.iter().find(|(info, _)| info.name == role).map_or(&[], |(_, nodes)| nodes)
    }

    /// The role of a node; `None` for a node outside the cluster.
    #[doc(hidden)]
    pub fn of(&self, node: NodeId) -> Option<&Role> {
        self.assigned.iter().find(|(_, nodes)| nodes.contains(&node)).map(|(info, _)| info)
    }

    /// The nodes that serve requests of this type, in order.
    pub fn serving(&self, request: &str) -> Vec<NodeId> {
        let serving = self.assigned.iter().filter(|(info, _)| info.serves.includes(request));
        serving.flat_map(|(_, nodes)| nodes.iter().copied()).collect()
    }

    /// The nodes that faults target when a plan names no target.
    #[doc(hidden)]
    pub fn fault_targets(&self) -> Vec<NodeId> {
        self.assigned
            .iter()
            .filter(|(info, _)| info.faults)
            .flat_map(|(_, nodes)| nodes.iter().copied())
            .collect()
    }

    /// The nodes that have this kind among their [operational faults](Role::operational_faults).
    #[doc(hidden)]
    pub fn supporting(&self, kind: FaultKind) -> Vec<NodeId> {
        self.iter()
            .filter(|(role, _)| role.operational_faults.contains(&kind))
            .flat_map(|(_, nodes)| nodes)
            .copied()
            .collect()
    }

    /// How many more nodes of a role may lose their data.
    fn losses_left(&self, role: &Role) -> usize {
        let nodes = self.nodes(&role.name);
        role.survives_wipes.among(nodes.len()).saturating_sub(self.losses(nodes))
    }

    /// Whether this node may lose its data next.
    #[doc(hidden)]
    pub fn may_lose_data(&self, node: NodeId) -> bool {
        self.allows_any_loss
            || self.lost.contains(&node)
            || self.of(node).is_some_and(|role| self.losses_left(role) > 0)
    }

    /// Records that a node loses data. Returns false, and records nothing, if the system need not survive it.
    #[doc(hidden)]
    pub fn record_loss(&mut self, node: NodeId) -> bool {
        let is_allowed = self.may_lose_data(node);
        if is_allowed && !self.lost.contains(&node) {
            self.lost.push(node);
        }
        is_allowed
    }

    /// The nodes among which a random fault chooses the next one to lose data.
    ///
    /// Normally these are the last nodes of each role, because the first node may be a fixed primary. With
    /// [`Wipes::Of`], the role survives the loss of any of its nodes, so all of them are candidates.
    #[doc(hidden)]
    pub fn wipeable(&self) -> Vec<NodeId> {
        let mut wipeable = self.lost.clone();
        for (role, nodes) in self.iter() {
            let intact = nodes.iter().rev().filter(|node| !self.lost.contains(node));
            match (role.survives_wipes, self.losses_left(role)) {
                (Wipes::Of(..), 1..) => wipeable.extend(intact),
                (_, left) => wipeable.extend(intact.take(left)),
            }
        }
        wipeable.sort_unstable();
        wipeable
    }

    /// Every role with its nodes.
    #[doc(hidden)]
    pub fn iter(&self) -> impl Iterator<Item = (&Role, &[NodeId])> {
        self.assigned.iter().map(|(info, nodes)| (info, nodes.as_slice()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROLES: [RoleInfo; 3] = [
        RoleInfo { at_most: 5, serves: Serves::Nothing, ..RoleInfo::new("server", "") },
        RoleInfo { at_most: 1, serves: Serves::Only(&["read"]), faults: false, ..RoleInfo::new("store", "") },
        RoleInfo { serves: Serves::Only(&["work", "read"]), ..RoleInfo::new("holder", "") },
    ];

    fn counts(nodes: u16) -> Vec<usize> {
        let roles = Roles::assign(&ROLES, &NodeId::first(nodes)).unwrap();
        roles.iter().map(|(_, nodes)| nodes.len()).collect()
    }

    #[test]
    fn each_role_takes_what_it_may_and_leaves_enough_for_the_others() {
        assert_eq!(counts(3), [1, 1, 1]);
        assert_eq!(counts(5), [3, 1, 1]);
        assert_eq!(counts(9), [5, 1, 3]);
        let error = Roles::assign(&ROLES, &NodeId::first(2)).unwrap_err().to_string();
        assert_eq!(error, "2 nodes; the system needs at least 3 (1 server, 1 store, 1 holder)");
        let error = Roles::assign(&ROLES[..2], &NodeId::first(7)).unwrap_err().to_string();
        assert!(error.contains("at most 6"), "{error}");
    }

    #[test]
    fn any_nodes_may_lose_their_data_but_only_as_many_as_promised() {
        for (survives_wipes, random) in [(Wipes::Minority, &[1, 5][..]), (Wipes::Of(2, 5), &[1, 2, 3, 4, 5])]
        {
            let role = RoleInfo { survives_wipes, ..RoleInfo::PEER };
            let mut roles = Roles::assign(&[role], &NodeId::first(5)).unwrap();
            assert!(roles.record_loss(NodeId(1)));
            assert_eq!(roles.wipeable().iter().map(|node| node.0).collect::<Vec<_>>(), random);
            assert_eq!([3, 5, 1].map(|node| roles.record_loss(NodeId(node))), [true, false, true]);
            assert_eq!(roles.wipeable(), [NodeId(1), NodeId(3)]);
        }
    }

    #[test]
    fn a_smaller_cluster_survives_fewer_wipes() {
        assert_eq!([1, 2, 3, 5].map(|nodes| Wipes::Minority.among(nodes)), [0, 1, 1, 2]);
        assert_eq!([1, 3, 5, 9].map(|nodes| Wipes::Of(2, 5).among(nodes)), [0, 1, 2, 2]);
    }

    #[test]
    fn a_request_goes_to_nodes_that_serve_it() {
        let roles = Roles::assign(&ROLES, &NodeId::first(5)).unwrap();
        assert_eq!(roles.serving("work"), [NodeId(5)]);
        assert_eq!(roles.serving("read"), [NodeId(4), NodeId(5)]);
        assert_eq!(roles.fault_targets(), [NodeId(1), NodeId(2), NodeId(3), NodeId(5)]);
        assert_eq!(roles.of(NodeId(4)).map(|role| role.name.as_str()), Some("store"));
        assert_eq!(roles.nodes("server"), NodeId::first(3));
    }
}
