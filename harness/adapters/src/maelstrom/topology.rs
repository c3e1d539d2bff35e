//! The topologies of the broadcast workload, which tell each node who its neighbours are.

use rashomon_core::{NodeId, SmallMap};

/// How nodes are connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// In a square, each with at most four neighbours.
    Grid,
    /// In a line.
    Line,
    /// Every node is a neighbour of all other nodes.
    Total,
    /// In a tree, each with at most this many children.
    Tree(usize),
}

impl Topology {
    /// The topologies that Maelstrom has, each with its name.
    pub const NAMES: [(&str, Topology); 7] = [
        ("grid", Topology::Grid),
        ("line", Topology::Line),
        ("total", Topology::Total),
        ("tree", Topology::Tree(2)),
        ("tree2", Topology::Tree(2)),
        ("tree3", Topology::Tree(3)),
        ("tree4", Topology::Tree(4)),
    ];

    /// The neighbours of each node.
    pub fn neighbours(self, nodes: &[NodeId]) -> SmallMap<NodeId, Vec<NodeId>> {
        let side = (1..=nodes.len()).find(|side| side * side >= nodes.len()).unwrap_or(1);
        let are_neighbours = |one: usize, other: usize| {
            let low = one.min(other);
            let high = one.max(other);
            match self {
                Topology::Grid => high == low + side || high == low + 1 && !high.is_multiple_of(side),
                Topology::Line => high == low + 1,
                Topology::Total => high != low,
                Topology::Tree(children) => high > 0 && (high - 1) / children == low,
            }
        };
        let of = |(place, node): (usize, &NodeId)| {
            let others = nodes.iter().enumerate();
            let neighbours = others.filter(|(other, _)| *other != place && are_neighbours(place, *other));
            (*node, neighbours.map(|(_, other)| *other).collect())
        };
        nodes.iter().enumerate().map(of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn neighbours(topology: Topology, nodes: u16) -> Vec<Vec<u16>> {
        let neighbours = topology.neighbours(&NodeId::first(nodes));
        neighbours.into_values().map(|nodes| nodes.into_iter().map(|node| node.0).collect()).collect()
    }

    #[test]
    fn topologies_are_those_of_maelstrom() {
        // 1 2 3
        // 4 5
        let grid: [&[u16]; 5] = [&[2, 4], &[1, 3, 5], &[2], &[1, 5], &[2, 4]];
        assert_eq!(neighbours(Topology::Grid, 5), grid);
        let line: [&[u16]; 3] = [&[2], &[1, 3], &[2]];
        assert_eq!(neighbours(Topology::Line, 3), line);
        let total: [&[u16]; 3] = [&[2, 3], &[1, 3], &[1, 2]];
        assert_eq!(neighbours(Topology::Total, 3), total);
        let tree: [&[u16]; 6] = [&[2, 3], &[1, 4, 5], &[1, 6], &[2], &[2], &[3]];
        assert_eq!(neighbours(Topology::Tree(2), 6), tree);
        let wide: [&[u16]; 6] = [&[2, 3, 4, 5], &[1, 6], &[1], &[1], &[1], &[2]];
        assert_eq!(neighbours(Topology::Tree(4), 6), wide);
        assert_eq!(neighbours(Topology::Grid, 1), [[0_u16; 0]]);
    }
}
