//! The faults that take a node away during an episode.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rashomon_core::{Cluster, Fault, FaultKind, Link, NodeId, Rng, Shape, Target};

/// A fault that replaces the previous cut. Its node is chosen when it begins.
#[derive(Clone, Debug)]
pub(crate) enum Cut {
    /// A partition that leaves the victim in a minority of its role.
    Partition(Victim, Option<Leak>),
    /// Another fault. Without a victim, it keeps its own target.
    Fault(Option<Victim>, Fault),
}

/// The node that a cut aims at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Victim {
    Leader,
    /// The node of the latest turn, or else the leader.
    Source,
    Any,
}

/// What a partition lets through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leak {
    /// The messages to the victim.
    Incoming,
    /// The messages of the victim.
    Outgoing,
    /// One node of the other side reaches both sides.
    OneNode,
}

impl Cut {
    pub(crate) fn kind(&self) -> FaultKind {
        match self {
            Cut::Partition(..) => FaultKind::Partition,
            Cut::Fault(_, fault) => fault.kind(),
        }
    }

    pub(crate) fn victim(&self) -> Victim {
        match self {
            Cut::Partition(victim, _) | Cut::Fault(Some(victim), _) => *victim,
            Cut::Fault(None, _) => Victim::Any,
        }
    }

    /// The fault, now that its victim is known.
    pub(crate) fn at(self, victim: NodeId, cluster: &Cluster<'_>, rng: &mut Rng) -> Fault {
        match self {
            Cut::Partition(_, leak) => Fault::Partition { shape: shape(victim, leak, cluster, rng) },
            Cut::Fault(Some(_), fault) => fault.at(Target::Nodes(vec![victim])),
            Cut::Fault(None, fault) => fault,
        }
    }
}

fn shape(victim: NodeId, leak: Option<Leak>, cluster: &Cluster<'_>, rng: &mut Rng) -> Shape {
    let role = cluster.roles.of(victim).map_or_default(|role| cluster.roles.nodes(&role.name));
    let mut peers: Vec<NodeId> = role.iter().copied().filter(|node| *node != victim).collect();
    peers.shuffle(rng);
    let companions = rng.random_range(0..=(peers.len() / 2).saturating_sub(1));
    let mut side = peers.split_off(peers.len() - companions);
    side.push(victim);
    side.sort_unstable();
    // A router that reaches both sides shows whether both of them serve.
    let is_within_role = !peers.is_empty() && rng.random_bool(0.5);
    let mut others = cluster.nodes.to_vec();
    others.retain(|node| if is_within_role { peers.contains(node) } else { !side.contains(node) });
    let links = |from: &[NodeId], to: &[NodeId]| {
        let is_cut = |link: &Link| from.contains(&link.from) && to.contains(&link.to);
        Shape::Links(Link::all(cluster.nodes).filter(is_cut).collect())
    };
    match leak {
        Some(Leak::Incoming) => links(&side, &others),
        Some(Leak::Outgoing) => links(&others, &side),
        Some(Leak::OneNode) if others.len() > 1 => {
            let bridge = peers.choose(rng).copied();
            others.retain(|node| Some(*node) != bridge);
            Shape::of_groups([side, others])
        }
        Some(Leak::OneNode) | None => Shape::of_groups([side, others]),
    }
}
