//! Resolves a fault to the nodes and links that it targets now.

use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};

use super::{Cluster, Direction, Disruption, Fault, FaultKind, Reconfiguration, Shape, Share, Target};
use crate::switch::LinkRule;
use crate::{Link, NodeId, Rng, Roles};

impl Fault {
    /// The target. `None` for partitions and membership changes, which have a shape or steps instead.
    fn target_mut(&mut self) -> Option<&mut Target> {
        match self {
            Fault::Partition { .. } | Fault::Membership { .. } => None,
            Fault::Isolate { target, .. }
            | Fault::Delay { target, .. }
            | Fault::Jitter { target, .. }
            | Fault::Loss { target, .. }
            | Fault::Duplicate { target, .. }
            | Fault::Reorder { target, .. }
            | Fault::Corrupt { target, .. }
            | Fault::Bandwidth { target, .. }
            | Fault::Kill { target }
            | Fault::PowerOff { target }
            | Fault::Pause { target }
            | Fault::Restart { target }
            | Fault::SlowDisk { target }
            | Fault::FullDisk { target }
            | Fault::SlowNode { target, .. }
            | Fault::Preempt { target, .. }
            | Fault::Wipe { target }
            | Fault::Stop { target }
            | Fault::RollingRestart { target }
            | Fault::RollingUpgrade { target }
            | Fault::BitFlip { target }
            | Fault::Truncate { target }
            | Fault::FsyncError { target }
            | Fault::KillChild { target }
            | Fault::Reset { target }
            | Fault::Stall { target }
            | Fault::Blackhole { target }
            | Fault::Custom { target, .. }
            | Fault::Clock { target, .. } => Some(target),
        }
    }

    /// The target of the fault, if any.
    pub fn target(&self) -> Option<Target> {
        match self {
            Fault::Partition { shape: Shape::Leader } => Some(Target::Leader),
            Fault::Partition { shape: Shape::Follower } => Some(Target::Follower),
            other => other.clone().target_mut().cloned(),
        }
    }

    /// Replaces the target, if the fault has one.
    pub fn at(mut self, target: Target) -> Fault {
        if let Some(own) = self.target_mut() {
            *own = target;
        }
        self
    }

    /// The [parts](Target::parts) of the target, or of the sides of a partition.
    pub fn targets(&self) -> Vec<Target> {
        match self {
            Fault::Partition { shape } => shape.targets(),
            _ => self.target().map_or_default(|target| target.parts().to_vec()),
        }
    }

    /// Whether the fault can be resolved only while there is a leader.
    pub fn needs_leader(&self) -> bool {
        self.targets().iter().any(|target| matches!(target, Target::Leader | Target::Follower))
    }

    fn map_targets(mut self, replace: impl Fn(&Target) -> Target) -> Fault {
        if let Fault::Partition { shape: Shape::Sides(sides) } = &mut self {
            *sides = sides.iter().map(|side| side.map(&replace)).collect();
        } else if let Some(target) = self.target_mut() {
            *target = target.map(&replace);
        }
        self
    }

    /// See [`Target::with_node_ids`].
    pub fn with_node_ids(self, roles: &Roles) -> Fault {
        self.map_targets(|target| target.with_node_ids(roles))
    }

    /// Replaces the sides that the fault names by their nodes. A side is empty unless one of the `active`
    /// faults cuts links between the `nodes`.
    pub fn with_sides<'a>(self, nodes: &[NodeId], active: impl Iterator<Item = &'a Disruption>) -> Fault {
        let cut: Vec<Link> = active.flat_map(Disruption::cut_links).copied().collect();
        self.map_targets(|target| match target {
            Target::SmallerSide => Target::Nodes(sides(nodes, &cut).0),
            Target::LargerSide => Target::Nodes(sides(nodes, &cut).1),
            other => other.clone(),
        })
    }

    /// Replaces each node that the fault names by its id.
    pub fn renamed(mut self, rename: impl Fn(NodeId) -> NodeId) -> Fault {
        match &mut self {
            Fault::Membership { change: Reconfiguration::Members(steps) } => {
                steps.iter_mut().flatten().for_each(|node| *node = rename(*node));
            }
            Fault::Partition { shape: Shape::Links(links) } => {
                for link in links {
                    *link = Link { from: rename(link.from), to: rename(link.to) };
                }
            }
            _ => {}
        }
        self.map_targets(|target| match target {
            Target::Nodes(nodes) => Target::Nodes(nodes.iter().copied().map(&rename).collect()),
            other => other.clone(),
        })
    }

    /// Targets a random node instead of the leader if the cluster has no leader.
    pub fn or_any_node(mut self, cluster: &Cluster<'_>) -> Fault {
        if cluster.leader.is_none() && self.target() == Some(Target::Leader) {
            let Some(target) = self.target_mut() else { return Fault::Partition { shape: Shape::One } };
            *target = Target::One;
        }
        self
    }

    /// The concrete disruption; `None` when no node is left to target.
    pub fn resolve(&self, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<Disruption> {
        let on = |links: Vec<Link>, rule: LinkRule| {
            (!links.is_empty()).then_some(Disruption::Links { kind: self.kind(), links, rule })
        };
        let endpoints = || cluster.nodes.iter().copied().chain([NodeId::CLIENTS]).collect::<Vec<_>>();
        // Only a fault that names the clients affects their links.
        let links = |target: &Target, rule: LinkRule, rng: &mut Rng| {
            let endpoints = endpoints();
            let targets = target.pick(cluster, &endpoints, rng);
            let names_clients = targets.contains(&NodeId::CLIENTS);
            let links = Link::all(&endpoints)
                .filter(|link| names_clients || !link.is_of_clients())
                .filter(|link| targets.contains(&link.from) || targets.contains(&link.to));
            on(links.collect(), rule)
        };
        // A dead or paused process cannot be targeted again.
        let running = |target: &Target, rng: &mut Rng| {
            Some(target.pick(cluster, cluster.running, rng)).filter(|nodes| !nodes.is_empty())
        };
        match self {
            Fault::Partition { shape } => {
                on(shape.cut(cluster, rng), LinkRule { cut: true, ..LinkRule::default() })
            }
            Fault::Isolate { target, direction } => {
                let endpoints = endpoints();
                let isolated = target.pick(cluster, &endpoints, rng);
                let links = Link::all(&endpoints).filter(|link| {
                    let (from, to) = (isolated.contains(&link.from), isolated.contains(&link.to));
                    match direction {
                        Direction::Both => from != to,
                        Direction::Incoming => to && !from,
                        Direction::Outgoing => from && !to,
                    }
                });
                on(links.collect(), LinkRule { cut: true, ..LinkRule::default() })
            }
            Fault::Delay { target, by } => links(target, LinkRule { delay: *by, ..LinkRule::default() }, rng),
            Fault::Jitter { target, up_to } => {
                links(target, LinkRule { jitter: *up_to, ..LinkRule::default() }, rng)
            }
            Fault::Loss { target, percent } => {
                links(target, LinkRule { loss: *percent, ..LinkRule::default() }, rng)
            }
            Fault::Duplicate { target, percent, up_to } => {
                links(target, LinkRule { duplicate: *percent, hold: *up_to, ..LinkRule::default() }, rng)
            }
            Fault::Reorder { target, percent, up_to } => {
                links(target, LinkRule { reorder: *percent, hold: *up_to, ..LinkRule::default() }, rng)
            }
            Fault::Corrupt { target, percent } => {
                links(target, LinkRule { corrupt: *percent, ..LinkRule::default() }, rng)
            }
            Fault::Bandwidth { target, bytes_per_second, queue } => {
                let rule = LinkRule { bandwidth: *bytes_per_second, queue: *queue, ..LinkRule::default() };
                links(target, rule, rng)
            }
            Fault::Kill { target } => running(target, rng).map(|nodes| Disruption::Kill { nodes }),
            Fault::PowerOff { target } => running(target, rng).map(|nodes| Disruption::PowerOff { nodes }),
            Fault::Pause { target } => running(target, rng).map(|nodes| Disruption::Pause { nodes }),
            Fault::Restart { target } => running(target, rng).map(|nodes| Disruption::Restart { nodes }),
            Fault::SlowDisk { target } => running(target, rng).map(|nodes| Disruption::SlowDisk {
                nodes,
                at_least: Duration::from_millis(5),
                at_most: Duration::from_millis(50),
            }),
            Fault::FullDisk { target } => running(target, rng).map(|nodes| Disruption::FullDisk { nodes }),
            Fault::SlowNode { target, factor } => {
                running(target, rng).map(|nodes| Disruption::SlowNode { nodes, factor: *factor })
            }
            Fault::Wipe { target } => {
                let mut wipeable = match target {
                    Target::Leader | Target::Nodes(_) | Target::List(_) => cluster.nodes.to_vec(),
                    _ if cluster.roles.allows_any_loss() => cluster.nodes.to_vec(),
                    _ => cluster.roles.wipeable(),
                };
                wipeable.retain(|node| cluster.running.contains(node) && cluster.roles.may_lose_data(*node));
                let nodes = target.pick(cluster, &wipeable, rng);
                (!nodes.is_empty()).then_some(Disruption::Wipe { nodes })
            }
            Fault::Stop { target }
            | Fault::RollingRestart { target }
            | Fault::RollingUpgrade { target }
            | Fault::BitFlip { target }
            | Fault::Truncate { target }
            | Fault::FsyncError { target }
            | Fault::KillChild { target }
            | Fault::Reset { target }
            | Fault::Stall { target }
            | Fault::Blackhole { target }
            | Fault::Custom { target, .. } => target.operational(self.kind(), cluster, rng),
            Fault::Preempt { target, calls } => {
                let nodes = target.operational(self.kind(), cluster, rng)?.nodes().to_vec();
                Some(Disruption::Preempt { nodes, calls: calls.clone() })
            }
            // A machine has a clock whether its process runs or not.
            Fault::Clock { target, skew } => {
                let nodes = target.pick(cluster, cluster.nodes, rng);
                (!nodes.is_empty()).then_some(Disruption::Clock { nodes, skew: *skew })
            }
            Fault::Membership { change } => {
                let steps = change.steps_in(cluster, rng);
                (!steps.is_empty()).then_some(Disruption::Membership { steps })
            }
        }
    }
}

impl Reconfiguration {
    /// The sequence of memberships for this cluster. Nodes whose role cannot leave are part of every
    /// membership.
    fn steps_in(&self, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<Vec<NodeId>> {
        let mobile = cluster.roles.supporting(FaultKind::Membership);
        if mobile.is_empty() {
            return self.steps(cluster.nodes, rng);
        }
        let with_others = |step: Vec<NodeId>| {
            cluster
                .nodes
                .iter()
                .copied()
                .filter(|node| step.contains(node) || !mobile.contains(node))
                .collect()
        };
        self.steps(&mobile, rng).into_iter().map(with_others).collect()
    }

    /// The sequence of memberships; empty when there are too few nodes for any to leave.
    fn steps(&self, nodes: &[NodeId], rng: &mut Rng) -> Vec<Vec<NodeId>> {
        let most = nodes.len() - (nodes.len() / 2 + 1).min(nodes.len());
        let mut shuffled = nodes.to_vec();
        shuffled.shuffle(rng);
        let sorted = |mut nodes: Vec<NodeId>| {
            nodes.sort_unstable();
            nodes
        };
        if let Reconfiguration::Members(steps) = self {
            return steps.iter().cloned().map(sorted).collect();
        }
        if most == 0 {
            return Vec::new();
        }
        let (outside, inside) = shuffled.split_at(rand::RngExt::random_range(rng, 1..=most));
        let newcomer = outside[0];
        let then = match self {
            Reconfiguration::Shrink | Reconfiguration::Members(_) => None,
            Reconfiguration::Grow => Some(inside.iter().copied().chain([newcomer]).collect()),
            Reconfiguration::Replace => Some(inside[1..].iter().copied().chain([newcomer]).collect()),
        };
        [inside.to_vec()].into_iter().chain(then).map(sorted).collect()
    }
}

impl Target {
    /// Resolves an operational fault to target nodes that support it.
    fn operational(&self, kind: FaultKind, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<Disruption> {
        let mut targets = cluster.roles.supporting(kind);
        let mut from = targets.clone();
        from.retain(|node| kind.is_rolling() || cluster.running.contains(node));
        let wipeable = cluster.roles.wipeable();
        if !kind.is_custom() {
            targets = cluster.roles.fault_targets();
        }
        // No system survives damage to every copy.
        if kind.damages_files() && *self == Target::One && !wipeable.is_empty() {
            targets = wipeable;
        }
        let nodes = self.pick_of(&targets, cluster, &from, &[], rng);
        (!nodes.is_empty()).then_some(Disruption::Operational { kind, nodes })
    }

    /// Selects the target nodes among `from`. Minority and majority refer to the whole cluster.
    fn pick(&self, cluster: &Cluster<'_>, from: &[NodeId], rng: &mut Rng) -> Vec<NodeId> {
        self.pick_of(&cluster.roles.fault_targets(), cluster, from, &[], rng)
    }

    /// Like `pick`, but chooses only among `targets`, and computes minority and majority from their number.
    /// A random choice leaves out the nodes that are `taken`.
    fn pick_of(
        &self,
        targets: &[NodeId],
        cluster: &Cluster<'_>,
        from: &[NodeId],
        taken: &[NodeId],
        rng: &mut Rng,
    ) -> Vec<NodeId> {
        let among = |nodes: &[NodeId]| nodes.iter().copied().filter(|node| from.contains(node)).collect();
        let candidates: Vec<NodeId> = among(targets);
        let unless_spared =
            |node: Option<NodeId>| node.into_iter().filter(|node| candidates.contains(node)).collect();
        let some = |share: Share, group: &[NodeId], rng: &mut Rng| {
            let mut free: Vec<NodeId> = among(group);
            free.retain(|node| !taken.contains(node));
            let count = share.of(group.len()).min(free.len());
            let mut nodes: Vec<NodeId> = free.sample(rng, count).copied().collect();
            nodes.sort_unstable();
            nodes
        };
        match self {
            Target::One => some(Share::Count(1), targets, rng),
            Target::Minority if cluster.group_leaders.is_empty() => some(Share::Minority, targets, rng),
            Target::Minority => {
                let mut free = some(Share::Count(u16::MAX), targets, rng);
                free.shuffle(rng);
                let mut nodes = cluster.sparing_groups(&free, Share::Minority.of(targets.len()));
                nodes.sort_unstable();
                nodes
            }
            Target::Majority => some(Share::Majority, targets, rng),
            Target::All => candidates,
            Target::Leader => unless_spared(cluster.leader),
            Target::Follower => unless_spared(cluster.follower(taken, rng)),
            Target::Source => unless_spared(cluster.source),
            Target::Clients => among(&[NodeId::CLIENTS]),
            // Only `Fault::with_sides` knows the active partitions.
            Target::SmallerSide | Target::LargerSide => Vec::new(),
            Target::Role(role) => among(cluster.roles.nodes(role)),
            Target::Part(share, role) => some(*share, cluster.roles.nodes(role), rng),
            Target::Nodes(nodes) => among(nodes),
            Target::List(parts) => {
                let mut nodes = Vec::new();
                let (random, fixed): (Vec<_>, Vec<_>) = parts.iter().partition(|part| part.is_random());
                for part in fixed.into_iter().chain(random) {
                    nodes.extend(part.pick_of(targets, cluster, from, &[taken, &nodes].concat(), rng));
                }
                nodes.sort_unstable();
                nodes.dedup();
                nodes
            }
        }
    }
}

impl Shape {
    /// The links that this shape cuts. Nodes that faults must not target stay together, on the larger side.
    fn cut(&self, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<Link> {
        let nodes = &cluster.roles.fault_targets()[..];
        let mut shuffled = nodes.to_vec();
        shuffled.shuffle(rng);
        let spared: Vec<NodeId> =
            cluster.nodes.iter().copied().filter(|node| !nodes.contains(node)).collect();
        // Even a single target can be cut off from the spared nodes.
        let fewest = usize::from(!spared.is_empty()).min(nodes.len());
        let half = (nodes.len() / 2).max(fewest);
        let split = |few: &[NodeId], rest: &[NodeId]| {
            outside(cluster.nodes, &[few.to_vec(), [rest, &spared].concat()])
        };
        let alone = |node: NodeId| {
            let (one, rest): (Vec<NodeId>, Vec<NodeId>) = nodes.iter().partition(|other| **other == node);
            split(&one, &rest)
        };
        match self {
            Shape::One => alone(shuffled[0]),
            Shape::Leader => cluster.leader.map_or_default(alone),
            Shape::Follower => cluster.follower(&[], rng).map_or_default(alone),
            Shape::Halves => split(&nodes[..half], &nodes[half..]),
            Shape::RandomHalves => split(&shuffled[..half], &shuffled[half..]),
            Shape::Minority => {
                // A leader in the minority shows whether a system really needs a quorum.
                if let Some(position) = shuffled.iter().position(|node| Some(*node) == cluster.leader) {
                    shuffled.swap(0, position);
                }
                let few = cluster.sparing_groups(&shuffled, ((nodes.len() - 1) / 2).max(fewest));
                shuffled.retain(|node| !few.contains(node));
                split(&few, &shuffled)
            }
            Shape::Bridge => split(&shuffled[..=nodes.len() / 2], &shuffled[half..]),
            Shape::MajorityRing => {
                // On a shuffled ring, each node reaches itself and enough neighbours for a majority.
                let reach = (nodes.len() / 2).div_ceil(2);
                let mut groups: Vec<Vec<NodeId>> = (0..shuffled.len())
                    .map(|at| (0..=reach).map(|step| shuffled[(at + step) % shuffled.len()]).collect())
                    .collect();
                groups.iter_mut().take(1).for_each(|group| group.extend(&spared));
                outside(cluster.nodes, &groups)
            }
            Shape::OneWay => {
                let node = shuffled[0];
                let cannot_receive = rand::RngExt::random_bool(rng, 0.5);
                Link::all(cluster.nodes)
                    .filter(|link| if cannot_receive { link.to == node } else { link.from == node })
                    .collect()
            }
            Shape::Sides(sides) => between(sides, cluster, rng),
            Shape::Links(links) => links.clone(),
        }
    }
}

/// The links that [`Shape::Sides`] cuts. There are none if a side has no node.
fn between(sides: &[Target], cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<Link> {
    let targets = cluster.roles.fault_targets();
    let mut ends = [cluster.nodes, &[NodeId::CLIENTS]].concat();
    let mut groups: Vec<Vec<NodeId>> = Vec::new();
    let fixed = sides.iter().flat_map(Target::parts).filter(|part| !part.is_random());
    let mut taken: Vec<NodeId> =
        fixed.flat_map(|part| part.pick_of(&targets, cluster, &ends, &[], rng)).collect();
    for side in sides {
        let group = side.pick_of(&targets, cluster, &ends, &taken, rng);
        taken.extend(&group);
        groups.push(group);
    }
    if groups.is_empty() || groups.iter().any(Vec::is_empty) {
        return Vec::new();
    }
    let named = groups.concat();
    let others: Vec<NodeId> = cluster.nodes.iter().copied().filter(|node| !named.contains(node)).collect();
    if groups.len() == 1 {
        groups.push(others);
    } else {
        for group in &mut groups {
            group.extend(&others);
        }
    }
    ends.retain(|end| *end != NodeId::CLIENTS || named.contains(end));
    outside(&ends, &groups)
}

/// The smallest group of `nodes` that are cut off from the same nodes, in either direction, and all other
/// nodes. Both are empty if every node reaches all others.
fn sides(nodes: &[NodeId], cut: &[Link]) -> (Vec<NodeId>, Vec<NodeId>) {
    let is_cut = |from, to| cut.contains(&Link { from, to }) || cut.contains(&Link { from: to, to: from });
    let unreachable = |node: NodeId| -> Vec<NodeId> {
        nodes.iter().copied().filter(|other| is_cut(node, *other)).collect()
    };
    let split = |lost: Vec<NodeId>| -> (Vec<NodeId>, Vec<NodeId>) {
        nodes.iter().partition(|other| unreachable(**other) == lost)
    };
    let splits = nodes.iter().map(|node| unreachable(*node)).filter(|lost| !lost.is_empty()).map(split);
    splits.min_by_key(|(side, _)| side.len()).unwrap_or_default()
}

/// The links between nodes that have no group in common.
fn outside(nodes: &[NodeId], groups: &[Vec<NodeId>]) -> Vec<Link> {
    Link::all(nodes)
        .filter(|link| !groups.iter().any(|group| group.contains(&link.from) && group.contains(&link.to)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RoleInfo, Seed};

    fn cut(shape: &Shape, count: u16, leader: Option<u16>) -> Vec<Link> {
        let nodes = NodeId::first(count);
        let roles = Roles::assign(&[RoleInfo::PEER], &nodes).unwrap();
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader: leader.map(NodeId),
            group_leaders: &[],
            source: None,
        };
        shape.cut(&cluster, &mut Seed(1).rng())
    }

    fn reached(links: &[Link], count: u16, from: NodeId) -> usize {
        NodeId::first(count).into_iter().filter(|to| !links.contains(&Link { from, to: *to })).count()
    }

    #[test]
    fn each_partition_cuts_what_its_name_says() {
        assert_eq!(cut(&Shape::One, 5, None).len(), 8);
        assert!(
            cut(&Shape::Leader, 5, Some(3)).iter().all(|link| link.from == NodeId(3) || link.to == NodeId(3))
        );
        assert_eq!(cut(&Shape::Halves, 5, None).len(), 12);
        assert_eq!(cut(&Shape::RandomHalves, 5, None).len(), 12);
        let minority = cut(&Shape::Minority, 5, Some(2));
        assert_eq!(minority.len(), 12);
        assert_eq!(reached(&minority, 5, NodeId(2)), 2, "the leader reaches itself and one more");
        let bridge = cut(&Shape::Bridge, 5, None);
        let mut reach: Vec<usize> = NodeId::first(5).iter().map(|node| reached(&bridge, 5, *node)).collect();
        reach.sort_unstable();
        assert_eq!(reach, [3, 3, 3, 3, 5]);
        let one_way = cut(&Shape::OneWay, 5, None);
        assert_eq!(one_way.len(), 4);
    }

    #[test]
    fn on_a_majority_ring_each_node_reaches_a_majority_and_no_two_the_same() {
        for count in [3, 5, 7, 9] {
            let links = cut(&Shape::MajorityRing, count, None);
            let groups: std::collections::BTreeSet<Vec<NodeId>> = NodeId::first(count)
                .into_iter()
                .map(|from| {
                    NodeId::first(count)
                        .into_iter()
                        .filter(|to| !links.contains(&Link { from, to: *to }))
                        .collect()
                })
                .collect();
            assert!(groups.iter().all(|group| group.len() > usize::from(count) / 2), "{count}: {groups:?}");
            assert!(count == 3 || groups.len() == usize::from(count), "{count}: {groups:?}");
        }
    }

    fn links(fault: &str, leader: u16) -> Vec<String> {
        let nodes = NodeId::first(3);
        let roles = Roles::assign(&[RoleInfo::PEER], &nodes).unwrap();
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader: Some(NodeId(leader)),
            group_leaders: &[],
            source: None,
        };
        let fault: Fault = serde_json::from_str(fault).unwrap();
        match fault.resolve(&cluster, &mut Seed(1).rng()) {
            Some(Disruption::Links { links, .. }) => links.iter().map(Link::to_string).collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_isolated_node_is_cut_off_from_clients_too() {
        let isolated = links(r#"{"fault":"isolate","target":"leader"}"#, 2);
        assert_eq!(isolated, ["n1->n2", "n2->n1", "n2->n3", "n2->clients", "n3->n2", "clients->n2"]);
        let silent = links(r#"{"fault":"isolate","target":"leader","direction":"outgoing"}"#, 2);
        assert_eq!(silent, ["n2->n1", "n2->n3", "n2->clients"]);
        let inbound = links(r#"{"fault":"isolate","target":"leader","direction":"incoming"}"#, 2);
        assert_eq!(inbound, ["n1->n2", "n3->n2", "clients->n2"]);
        // Isolated nodes reach each other.
        let two = links(r#"{"fault":"isolate","target":"n1 n2","direction":"incoming"}"#, 2);
        assert_eq!(two, ["n3->n1", "n3->n2", "clients->n1", "clients->n2"]);
    }

    #[test]
    fn only_a_fault_that_names_the_clients_affects_their_links() {
        assert_eq!(links(r#"{"fault":"loss"}"#, 1).len(), 6);
        let lost = links(r#"{"fault":"loss","target":"clients"}"#, 1);
        assert_eq!(lost.len(), 6);
        assert!(lost.iter().all(|link| link.contains("clients")), "{lost:?}");
        assert_eq!(links(r#"{"fault":"loss","target":"n1 clients"}"#, 1).len(), 10);
        let groups = |names: &str| links(&format!(r#"{{"fault":"partition","shape":"n1 n2 | {names}"}}"#), 1);
        assert_eq!(groups("n3").len(), 4);
        assert_eq!(groups("n3 clients").len(), 8, "clients reach only n3");
        let nodes = NodeId::first(3);
        let roles = Roles::assign(&[RoleInfo::PEER], &nodes).unwrap();
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader: None,
            group_leaders: &[],
            source: None,
        };
        let kill = Fault::Kill { target: Target::Clients };
        assert_eq!(kill.resolve(&cluster, &mut Seed(1).rng()), None, "clients are no process of the cluster");
    }

    /// What a fault hits in a cluster of two servers and five workers, which n3 leads.
    fn resolved(fault: &Fault, seed: u64) -> Option<Disruption> {
        let nodes = NodeId::first(7);
        let roles = [RoleInfo { at_most: 2, ..RoleInfo::new("server", "") }, RoleInfo::new("worker", "")];
        let roles = Roles::assign(&roles, &nodes).unwrap();
        let leader = Some(NodeId(3));
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader,
            group_leaders: &[],
            source: None,
        };
        fault.resolve(&cluster, &mut Seed(seed).rng())
    }

    #[test]
    fn a_target_has_one_some_or_all_nodes_of_a_role() {
        for (text, servers, workers) in [
            ("worker", 0, 5),
            ("one of server", 1, 0),
            ("3 of worker", 0, 3),
            ("minority of worker", 0, 2),
            ("majority of worker server", 2, 3),
            ("leader follower follower 2 of worker", 0, 5),
        ] {
            for seed in 0..20 {
                let kill = resolved(&Fault::Kill { target: text.parse().unwrap() }, seed).unwrap();
                let count = kill.nodes().iter().filter(|node| node.0 <= 2).count();
                assert_eq!((count, kill.nodes().len() - count), (servers, workers), "{text}");
            }
        }
    }

    #[test]
    fn one_side_is_cut_off_from_the_rest_and_several_from_each_other() {
        for (text, pairs) in [("leader follower", 2 * 5), ("server | leader", 2), ("one | one | one", 3)] {
            for seed in 0..20 {
                let cut = resolved(&Fault::Partition { shape: text.parse().unwrap() }, seed).unwrap();
                assert_eq!(cut.cut_links().len(), 2 * pairs, "{text}");
            }
        }
    }

    #[test]
    fn a_side_of_an_active_partition_is_a_target() {
        let cut = resolved(&Fault::Partition { shape: "n2 n5".parse().unwrap() }, 0);
        let side = |target, active: Option<&Disruption>| {
            let kill = Fault::Kill { target }.with_sides(&NodeId::first(7), active.into_iter());
            resolved(&kill, 0).map(|kill| kill.to_string())
        };
        assert_eq!(side(Target::SmallerSide, cut.as_ref()).unwrap(), "kill n2 n5");
        assert_eq!(side(Target::LargerSide, cut.as_ref()).unwrap(), "kill n1 n3 n4 n6 n7");
        assert_eq!(side(Target::LargerSide, None), None);
    }

    #[test]
    fn a_majority_of_all_stays_however_the_membership_changes() {
        for count in 2..=7_u16 {
            let nodes = NodeId::first(count);
            let least = usize::from(count / 2 + 1);
            for seed in 0..50 {
                let steps = |change: Reconfiguration| change.steps(&nodes, &mut Seed(seed).rng());
                let shrunk = steps(Reconfiguration::Shrink);
                if count == 2 {
                    assert_eq!(shrunk, [] as [Vec<NodeId>; 0]);
                    continue;
                }
                assert!(shrunk.len() == 1 && (least..nodes.len()).contains(&shrunk[0].len()), "{shrunk:?}");
                let grown = steps(Reconfiguration::Grow);
                assert!(grown.len() == 2 && grown[0].len() + 1 == grown[1].len(), "{grown:?}");
                assert!(grown[0].iter().all(|node| grown[1].contains(node)), "{grown:?}");
                let replaced = steps(Reconfiguration::Replace);
                let stay = replaced[0].iter().filter(|node| replaced[1].contains(node)).count();
                assert!(
                    replaced[0].len() == replaced[1].len() && stay + 1 == replaced[0].len(),
                    "{replaced:?}"
                );
            }
        }
    }

    #[test]
    fn a_spared_role_is_no_target_even_if_it_leads() {
        let nodes = NodeId::first(3);
        let store = RoleInfo { at_most: 2, faults: false, ..RoleInfo::new("store", "") };
        let roles = Roles::assign(&[store, RoleInfo::PEER], &nodes).unwrap();
        let leader = Some(NodeId(1));
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader,
            group_leaders: &[],
            source: leader,
        };
        for target in [Target::Leader, Target::Follower, Target::Source] {
            assert_eq!(Fault::Kill { target }.resolve(&cluster, &mut Seed(1).rng()), None);
        }
    }

    #[test]
    fn partitions_cut_workers_from_a_spared_role_and_never_split_that_role() {
        let store = RoleInfo { at_most: 2, faults: false, ..RoleInfo::new("store", "") };
        for nodes in (3..=6).map(NodeId::first) {
            let roles = Roles::assign(&[store, RoleInfo::PEER], &nodes).unwrap();
            let cluster = Cluster {
                nodes: &nodes,
                roles: &roles,
                running: &nodes,
                leader: None,
                group_leaders: &[],
                source: None,
            };
            for shape in [
                Shape::One,
                Shape::Halves,
                Shape::RandomHalves,
                Shape::Minority,
                Shape::Bridge,
                Shape::OneWay,
            ] {
                let stores = |link: &Link| [link.from, link.to].iter().filter(|node| node.0 <= 2).count();
                assert_eq!(
                    shape.cut(&cluster, &mut Seed(1).rng()).iter().map(stores).max(),
                    Some(1),
                    "{shape:?}"
                );
            }
        }
    }

    #[test]
    fn targets_are_chosen_among_running_nodes_and_sized_by_the_whole_cluster() {
        let nodes = NodeId::first(5);
        let running = [NodeId(2), NodeId(5)];
        let server = RoleInfo { at_most: 2, ..RoleInfo::new("server", "") };
        let roles = Roles::assign(&[server, RoleInfo::PEER], &nodes).unwrap();
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &running,
            leader: Some(NodeId(5)),
            group_leaders: &[],
            source: Some(NodeId(1)),
        };
        let mut rng = Seed(3).rng();
        let kill = |target, rng: &mut Rng| Fault::Kill { target }.resolve(&cluster, rng);
        assert_eq!(kill(Target::Leader, &mut rng), Some(Disruption::Kill { nodes: vec![NodeId(5)] }));
        assert_eq!(kill(Target::All, &mut rng), Some(Disruption::Kill { nodes: running.to_vec() }));
        assert_eq!(kill(Target::Source, &mut rng), None, "n1 is dead already");
        let server = kill(Target::Role("server".to_owned()), &mut rng);
        assert_eq!(server, Some(Disruption::Kill { nodes: vec![NodeId(2)] }));
        let partition = Fault::Partition { shape: "server".parse().unwrap() };
        let Some(Disruption::Links { links, .. }) = partition.resolve(&cluster, &mut rng) else { panic!() };
        assert_eq!(links.len(), 12, "two nodes apart from three");
        assert_eq!(Target::Minority.pick(&cluster, &nodes, &mut rng).len(), 2);
        assert_eq!(Target::Majority.pick(&cluster, &nodes, &mut rng).len(), 3);
    }
}
