//! The ring: which nodes store a key.
//!
//! The hash of a key is a position on a circle. So are the hashes of *virtual nodes*, of which each node has
//! many: with one each, some nodes would have several times the keys of others (Dynamo, 4.2 and 6.2). The
//! key's replicas are the first N different nodes clockwise from its position, its *preference list* (Dynamo,
//! 4.3).
//!
//! When a node joins, it takes the arcs before its positions, and no other key moves: about K/N of K keys
//! (Karger et al., *monotonicity*). With *hash modulo the number of nodes* a change of that number moves
//! nearly every key.

use rashomon_core::{NodeId, SmallSet};
use rashomon_kit::kv::Hasher;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The number of a ring, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

display_inner!(Epoch);
debug_as_display!(Epoch);

/// One numbered version of the cluster's membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ring {
    /// Its number.
    pub epoch: Epoch,
    /// The nodes that store keys.
    pub members: SmallSet<NodeId>,
    /// The members of the ring before, which have the keys that others take over.
    pub before: SmallSet<NodeId>,
}

/// The keys between two neighbouring virtual nodes, if every node were a member. They have the same replicas
/// in every ring.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyRange(pub usize);

display_inner!(KeyRange);
debug_as_display!(KeyRange);

/// The [ranges of keys](KeyRange), and their replicas in one ring.
#[derive(Debug, Default)]
pub(super) struct KeyRanges {
    /// The position at which each range ends.
    ends: Vec<u64>,
    replicas: Vec<Vec<NodeId>>,
}

impl KeyRanges {
    /// The ranges of the placement on `all` nodes. They have no replicas until they are placed.
    pub(super) fn new(all: &Placement) -> KeyRanges {
        KeyRanges { ends: all.circle.iter().map(|(position, _)| *position).collect(), replicas: Vec::new() }
    }

    /// Puts each range on `count` nodes.
    pub(super) fn place(&mut self, placement: &Placement, count: usize) {
        self.replicas = self.ends.iter().map(|end| placement.at(*end, count)).collect();
    }

    /// The range of a key, if there are ranges.
    pub(super) fn of(&self, key: &str) -> Option<KeyRange> {
        let position = position_of(key);
        self.ends.partition_point(|end| *end < position).checked_rem(self.ends.len()).map(KeyRange)
    }

    /// Whether a node is a replica of a range.
    pub(super) fn is_on(&self, range: KeyRange, node: NodeId) -> bool {
        self.replicas[range.0].contains(&node)
    }
}

fn position_of(key: &str) -> u64 {
    Hasher::new("key").text(key).finish().0
}

/// How many keys [`Placement::moved`] looks at.
pub(super) const SAMPLE: u64 = 1000;

/// Assigns keys to nodes.
#[derive(Clone, Debug)]
pub struct Placement {
    /// The virtual nodes by their positions.
    circle: Vec<(u64, NodeId)>,
    members: Vec<NodeId>,
    /// The seeded bug: hash modulo the number of nodes.
    modulo: bool,
}

impl Placement {
    /// The placement of keys on these nodes.
    pub fn new(members: &SmallSet<NodeId>, virtual_nodes: u64, modulo: bool) -> Placement {
        let position =
            |node: &NodeId, index| Hasher::new("virtual node").number(node.0.into()).number(index).finish().0;
        let mut circle: Vec<(u64, NodeId)> = members
            .iter()
            .flat_map(|node| (0..virtual_nodes).map(move |index| (position(node, index), *node)))
            .collect();
        circle.sort_unstable();
        Placement { circle, members: members.iter().copied().collect(), modulo }
    }

    /// The first `count` nodes for a key, or all if there are fewer.
    pub fn nodes(&self, key: &str, count: usize) -> Vec<NodeId> {
        self.at(position_of(key), count)
    }

    fn at(&self, position: u64, count: usize) -> Vec<NodeId> {
        let count = count.min(self.members.len());
        if self.modulo {
            let first = (position % self.members.len().max(1) as u64) as usize;
            return self.members.iter().cycle().skip(first).take(count).copied().collect();
        }
        let start = self.circle.partition_point(|(other, _)| *other < position);
        let mut nodes = Vec::with_capacity(count);
        for (_, node) in self.circle[start..].iter().chain(&self.circle[..start]) {
            if nodes.len() == count {
                break;
            }
            if !nodes.contains(node) {
                nodes.push(*node);
            }
        }
        nodes
    }

    /// Divides the circle into `parts` equal parts, and returns the first replica of a sample position in
    /// each.
    pub fn owners(&self, parts: u32) -> impl Iterator<Item = Option<NodeId>> {
        let length = u64::MAX / u64::from(parts);
        let position = move |part: u32| {
            length * u64::from(part) + Hasher::new("part").number(part.into()).finish().0 % length
        };
        (0..parts).map(move |part| self.at(position(part), 1).first().copied())
    }

    fn sample(&self) -> impl Iterator<Item = Option<NodeId>> {
        (0..SAMPLE).map(|key| self.at(Hasher::new("sample").number(key).finish().0, 1).first().copied())
    }

    /// Of 1000 keys, how many have another first node in the other placement.
    pub fn moved(&self, other: &Placement) -> usize {
        self.sample().zip(other.sample()).filter(|(one, other)| one != other).count()
    }

    /// The load of the busiest node: for how many of 1000 sample keys it is the first replica.
    pub fn most(&self) -> usize {
        let first: Vec<Option<NodeId>> = self.sample().collect();
        self.members
            .iter()
            .map(|node| first.iter().filter(|first| **first == Some(*node)).count())
            .max()
            .unwrap_or(0)
    }
}
