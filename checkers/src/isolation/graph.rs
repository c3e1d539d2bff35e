//! A graph of transactions, in compact arrays. An edge means that one transaction comes before another.

use crate::undecided::Undecided;

/// Why one transaction comes before another. A value may also be a set of several kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EdgeKinds(u8);

impl EdgeKinds {
    pub(crate) const NONE: EdgeKinds = EdgeKinds(0);
    /// Write dependency: the target overwrote the source's version.
    pub(crate) const WW: EdgeKinds = EdgeKinds(1);
    /// Read dependency: the target read the source's write.
    pub(crate) const WR: EdgeKinds = EdgeKinds(2);
    /// Anti-dependency: the target overwrote the version that the source read.
    pub(crate) const RW: EdgeKinds = EdgeKinds(4);
    /// The same process ran the source before the target.
    pub(crate) const PROCESS: EdgeKinds = EdgeKinds(8);
    /// The source ended before the target began.
    pub(crate) const REALTIME: EdgeKinds = EdgeKinds(16);
    /// An edge out of an auxiliary vertex, which is not a transaction. It has no meaning of its own, and
    /// continues the edge that led to that vertex.
    pub(crate) const AUXILIARY: EdgeKinds = EdgeKinds(32);

    /// Whether the two sets have a kind in common.
    pub(crate) fn contains(self, other: EdgeKinds) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) const fn with(self, other: EdgeKinds) -> EdgeKinds {
        EdgeKinds(self.0 | other.0)
    }

    pub(crate) const fn without(self, other: EdgeKinds) -> EdgeKinds {
        EdgeKinds(self.0 & !other.0)
    }

    /// The position of this kind's bit. The set must contain exactly one kind.
    fn number(self) -> u32 {
        self.0.trailing_zeros()
    }

    fn from_number(number: u32) -> EdgeKinds {
        EdgeKinds(1 << number)
    }

    /// The name of a single kind.
    pub(crate) fn name(self) -> &'static str {
        match self {
            EdgeKinds::WW => "ww",
            EdgeKinds::WR => "wr",
            EdgeKinds::RW => "rw",
            EdgeKinds::PROCESS => "process",
            EdgeKinds::REALTIME => "realtime",
            _ => "auxiliary",
        }
    }
}

/// A directed graph, as compressed sparse rows.
///
/// The first `transactions` vertices are transactions. The others are auxiliary: a few of them replace many
/// edges, such as those of real time, or those from many readers to many writers. Auxiliary vertices do not
/// add to the length of a path.
#[derive(Debug, Default)]
pub(crate) struct Graph {
    transactions: u32,
    /// The index of each vertex's first edge.
    offsets: Vec<u32>,
    /// Each edge packed into 32 bits: its target in the low bits, and the number of its kind above them.
    edges: Vec<u32>,
}

const TARGET_BITS: u32 = 29;
const TARGET: u32 = (1 << TARGET_BITS) - 1;

/// There are more vertices or edges than a graph can hold.
#[derive(Debug)]
pub(crate) struct TooManyEdges;

impl From<TooManyEdges> for Undecided {
    fn from(_: TooManyEdges) -> Undecided {
        Undecided::from("the dependency graph has too many edges".to_owned())
    }
}

impl Graph {
    /// The graph of this many transactions, with the edges that `add_edges` adds.
    ///
    /// `add_edges` runs twice and must add the same edges both times. The first run counts them and the
    /// second stores them, so that no edge is stored twice.
    pub(crate) fn build(
        transactions: u32,
        add_edges: impl Fn(&mut GraphBuilder),
    ) -> Result<Graph, TooManyEdges> {
        let mut counter =
            GraphBuilder { transactions, positions: vec![0; transactions as usize], stored: None };
        add_edges(&mut counter);
        let vertices = counter.positions.len();
        let total: u64 = counter.positions.iter().map(|degree| u64::from(*degree)).sum();
        if vertices >= TARGET as usize || total >= u64::from(u32::MAX) {
            return Err(TooManyEdges);
        }
        let mut positions = counter.positions;
        let mut next = 0;
        for position in &mut positions {
            next += std::mem::replace(position, next);
        }
        let mut builder =
            GraphBuilder { transactions, positions, stored: Some((0, vec![0; total as usize])) };
        add_edges(&mut builder);
        // Each position is now where the edges of the next vertex start.
        let mut offsets = builder.positions;
        offsets.insert(0, 0);
        let (_, edges) = builder.stored.expect("the second run stores edges");
        Ok(Graph { transactions, offsets, edges })
    }

    /// The number of vertices.
    pub(crate) fn vertices(&self) -> usize {
        self.offsets.len() - 1
    }

    /// The number of vertices that are transactions.
    pub(crate) fn transactions(&self) -> u32 {
        self.transactions
    }

    /// Whether the vertex is a transaction, and not auxiliary.
    pub(crate) fn is_transaction(&self, vertex: u32) -> bool {
        vertex < self.transactions
    }

    /// The number of edges that leave a vertex.
    pub(crate) fn degree(&self, vertex: u32) -> usize {
        (self.offsets[vertex as usize + 1] - self.offsets[vertex as usize]) as usize
    }

    /// The target and the kind of one of the edges that leave a vertex.
    pub(crate) fn edge(&self, vertex: u32, index: usize) -> (u32, EdgeKinds) {
        let edge = self.edges[self.offsets[vertex as usize] as usize + index];
        (edge & TARGET, EdgeKinds::from_number(edge >> TARGET_BITS))
    }

    /// The edges that leave a vertex.
    pub(crate) fn edges_from(&self, vertex: u32) -> impl Iterator<Item = (u32, EdgeKinds)> {
        (0..self.degree(vertex)).map(move |index| self.edge(vertex, index))
    }

    /// The subgraph induced by `vertices`, which must list transactions first. Its vertex `i` is
    /// `vertices[i]`.
    ///
    /// `indices` is working memory: it holds `u32::MAX` for every vertex of this graph, before and after.
    pub(crate) fn subgraph(&self, vertices: &[u32], indices: &mut [u32]) -> Graph {
        let transactions = vertices.iter().filter(|vertex| self.is_transaction(**vertex)).count() as u32;
        for (index, vertex) in (0..).zip(vertices) {
            indices[*vertex as usize] = index;
        }
        let mut subgraph = Graph { transactions, offsets: vec![0], edges: Vec::new() };
        for vertex in vertices {
            for (target, kind) in self.edges_from(*vertex) {
                let target = indices[target as usize];
                if target != u32::MAX {
                    subgraph.edges.push(target | (kind.number() << TARGET_BITS));
                }
            }
            subgraph.offsets.push(subgraph.edges.len() as u32);
        }
        for vertex in vertices {
            indices[*vertex as usize] = u32::MAX;
        }
        subgraph
    }
}

/// Adds edges to a graph: see [`Graph::build`].
#[derive(Debug)]
pub(crate) struct GraphBuilder {
    transactions: u32,
    /// For each vertex, its edge count in the first run, and the index of its next edge in the second run.
    positions: Vec<u32>,
    /// The number of auxiliary vertices so far, and the edges. `None` in the first run.
    stored: Option<(u32, Vec<u32>)>,
}

impl GraphBuilder {
    /// Adds an auxiliary vertex.
    pub(crate) fn auxiliary_vertex(&mut self) -> u32 {
        if let Some((auxiliary, _)) = &mut self.stored {
            *auxiliary += 1;
            self.transactions + *auxiliary - 1
        } else {
            self.positions.push(0);
            self.positions.len() as u32 - 1
        }
    }

    /// Adds an edge, unless it leads from a vertex to itself.
    pub(crate) fn edge(&mut self, from: u32, to: u32, kind: EdgeKinds) {
        if from == to {
            return;
        }
        let position = &mut self.positions[from as usize];
        if let Some((_, edges)) = &mut self.stored {
            edges[*position as usize] = to | (kind.number() << TARGET_BITS);
        }
        *position += 1;
    }

    /// Adds an edge from every reader to every other writer, in linear space. Writers must differ from each
    /// other.
    ///
    /// Two chains of auxiliary vertices lead to the writers, one in each direction. A reader that also writes
    /// must not reach itself, so it enters each chain next to its own position.
    pub(crate) fn all_pairs(&mut self, readers: &[u32], writers: &[u32], kind: EdgeKinds) {
        if readers.len().saturating_mul(writers.len()) <= 2 * (readers.len() + writers.len()) {
            for reader in readers {
                for writer in writers {
                    self.edge(*reader, *writer, kind);
                }
            }
            return;
        }
        let mut sorted = writers.to_vec();
        sorted.sort_unstable();
        let down: Vec<u32> = sorted.iter().map(|_| self.auxiliary_vertex()).collect();
        let up: Vec<u32> = sorted.iter().map(|_| self.auxiliary_vertex()).collect();
        for (index, writer) in sorted.iter().enumerate() {
            self.edge(down[index], *writer, EdgeKinds::AUXILIARY);
            self.edge(up[index], *writer, EdgeKinds::AUXILIARY);
            if index > 0 {
                self.edge(down[index], down[index - 1], EdgeKinds::AUXILIARY);
                self.edge(up[index - 1], up[index], EdgeKinds::AUXILIARY);
            }
        }
        for reader in readers {
            match sorted.binary_search(reader) {
                Ok(index) => {
                    if index > 0 {
                        self.edge(*reader, down[index - 1], kind);
                    }
                    if index + 1 < sorted.len() {
                        self.edge(*reader, up[index + 1], kind);
                    }
                }
                Err(_) => self.edge(*reader, up[0], kind),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{EdgeKinds, Graph};

    /// The transactions that one edge reaches from a vertex, by way of auxiliary vertices.
    fn successors(graph: &Graph, from: u32) -> Vec<u32> {
        let (mut list, mut stack) = (Vec::new(), vec![from]);
        while let Some(vertex) = stack.pop() {
            for (target, _) in graph.edges_from(vertex) {
                if graph.is_transaction(target) { list.push(target) } else { stack.push(target) }
            }
        }
        list.sort_unstable();
        list.dedup();
        list
    }

    #[test]
    fn edges_keep_their_targets_and_kinds() {
        let graph = Graph::build(3, |graph| {
            graph.edge(2, 0, EdgeKinds::RW);
            let auxiliary = graph.auxiliary_vertex();
            graph.edge(0, auxiliary, EdgeKinds::REALTIME);
            graph.edge(auxiliary, 1, EdgeKinds::AUXILIARY);
            graph.edge(0, 1, EdgeKinds::WW);
            graph.edge(1, 1, EdgeKinds::WR);
        })
        .unwrap();
        let from = |vertex| graph.edges_from(vertex).collect::<Vec<_>>();
        assert_eq!(from(0), [(3, EdgeKinds::REALTIME), (1, EdgeKinds::WW)]);
        assert_eq!(from(1), []);
        assert_eq!(from(2), [(0, EdgeKinds::RW)]);
        assert_eq!(from(3), [(1, EdgeKinds::AUXILIARY)]);
    }

    #[test]
    fn all_pairs_connects_every_reader_to_every_other_writer() {
        for (readers, writers) in [(1, 1), (2, 3), (9, 12), (12, 9), (20, 20)] {
            // Transactions `0..readers` read, and even-numbered transactions write.
            let readers: Vec<u32> = (0..readers).collect();
            let writers: Vec<u32> = (0..writers).map(|index| index * 2).collect();
            let graph = Graph::build(64, |graph| graph.all_pairs(&readers, &writers, EdgeKinds::RW)).unwrap();
            assert!(graph.edges.len() <= 5 * (readers.len() + writers.len()), "linear");
            for reader in readers {
                let expected: Vec<u32> = writers.iter().copied().filter(|writer| *writer != reader).collect();
                assert_eq!(successors(&graph, reader), expected, "from {reader}");
            }
        }
    }
}
