//! A topological order of a graph that gains and loses edges (Pearce and Kelly 2006).

use std::collections::VecDeque;

use super::dependencies::SparseRows;

/// The edges of a graph that never change, in both directions.
#[derive(Debug)]
pub(super) struct FixedEdges {
    pub(super) predecessors: SparseRows,
    pub(super) successors: SparseRows,
}

/// An order of all vertices in which every edge leads forward.
#[derive(Debug)]
pub(super) struct TopologicalOrder<'a> {
    fixed: &'a FixedEdges,
    /// The vertices in their order.
    pub(super) vertices: Vec<u32>,
    /// The position of each vertex.
    pub(super) positions: Vec<u32>,
    /// The edges that were added, the last one at the end. Those of one vertex are a linked list.
    edges: Vec<Edge>,
    last_out: Vec<u32>,
    last_in: Vec<u32>,
    /// How the current search found a vertex: from which vertex, and by which label.
    parents: Vec<(u32, u32)>,
    states: Vec<State>,
    /// The number of vertices that all searches have visited.
    pub(super) visited: u64,
}

/// An added edge with its label. It links to the previous edge out of its source, and to the previous edge
/// into its target.
#[derive(Clone, Copy, Debug)]
struct Edge {
    from: u32,
    to: u32,
    label: u32,
    previous_out: u32,
    previous_in: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    New,
    Queued,
    Visited,
}

const NO_EDGE: u32 = u32::MAX;

/// The label of a fixed edge.
pub(super) const FIXED: u32 = u32::MAX;

impl<'a> TopologicalOrder<'a> {
    /// An order of a graph that has only its fixed edges. They must lead forward in `vertices`.
    pub(super) fn new(fixed: &'a FixedEdges, vertices: Vec<u32>) -> TopologicalOrder<'a> {
        let mut positions = vec![0; vertices.len()];
        for (position, vertex) in (0..).zip(&vertices) {
            positions[*vertex as usize] = position;
        }
        TopologicalOrder {
            fixed,
            positions,
            edges: Vec::new(),
            last_out: vec![NO_EDGE; vertices.len()],
            last_in: vec![NO_EDGE; vertices.len()],
            parents: vec![(0, FIXED); vertices.len()],
            states: vec![State::New; vertices.len()],
            visited: 0,
            vertices,
        }
    }

    /// The number of edges that were added.
    pub(super) fn len(&self) -> usize {
        self.edges.len()
    }

    /// Removes the most recently added edges until `len` remain. The order stays valid.
    pub(super) fn truncate(&mut self, len: usize) {
        while self.edges.len() > len {
            let Some(edge) = self.edges.pop() else { return };
            self.last_out[edge.from as usize] = edge.previous_out;
            self.last_in[edge.to as usize] = edge.previous_in;
        }
    }

    /// Adds an edge. If that would close a cycle, the error is the cycle with the fewest labels: each vertex
    /// with the label of the edge that leads to it.
    pub(super) fn add(&mut self, from: u32, to: u32, label: u32) -> Result<(), Vec<(u32, u32)>> {
        if self.positions[from as usize] >= self.positions[to as usize] {
            let after = self.search_forward(from, to, label)?;
            self.reorder(from, to, after);
        }
        let edge = self.edges.len() as u32;
        let previous_out = std::mem::replace(&mut self.last_out[from as usize], edge);
        let previous_in = std::mem::replace(&mut self.last_in[to as usize], edge);
        self.edges.push(Edge { from, to, label, previous_out, previous_in });
        Ok(())
    }

    /// All vertices that `to` reaches, up to the position of `from`. The error is a path from `to` to `from`.
    fn search_forward(&mut self, from: u32, to: u32, label: u32) -> Result<Vec<u32>, Vec<(u32, u32)>> {
        let end = self.positions[from as usize];
        let mut queue = VecDeque::from([to]);
        let mut found = vec![to];
        let mut reached = Vec::new();
        self.parents[to as usize] = (from, label);
        while let Some(vertex) = queue.pop_front() {
            if self.states[vertex as usize] == State::Visited {
                continue;
            }
            self.states[vertex as usize] = State::Visited;
            self.visited += 1;
            reached.push(vertex);
            if vertex == from {
                break;
            }
            let (fixed, mut edge) = (self.fixed, self.last_out[vertex as usize]);
            let added = std::iter::from_fn(|| {
                let Edge { to, label, previous_out, .. } = *self.edges.get(edge as usize)?;
                edge = previous_out;
                Some((to, label))
            });
            let successors = fixed.successors.get(vertex).iter().map(|next| (*next, FIXED));
            for (next, label) in successors.chain(added) {
                let state = &mut self.states[next as usize];
                // 0-1 breadth-first search: fixed edges cost nothing, so their targets go to the front.
                let is_better = *state == State::New || (*state == State::Queued && label == FIXED);
                if self.positions[next as usize] > end || !is_better {
                    continue;
                }
                if *state == State::New {
                    found.push(next);
                }
                *state = State::Queued;
                self.parents[next as usize] = (vertex, label);
                if label == FIXED { queue.push_front(next) } else { queue.push_back(next) }
            }
        }
        for vertex in found {
            self.states[vertex as usize] = State::New;
        }
        if reached.last() != Some(&from) {
            return Ok(reached);
        }
        let mut cycle = Vec::new();
        let mut vertex = from;
        loop {
            let (parent, label) = self.parents[vertex as usize];
            cycle.push((vertex, label));
            if vertex == to {
                return Err(cycle);
            }
            vertex = parent;
        }
    }

    /// Moves the ancestors of `from` before the descendants of `to`, reusing the positions that they occupy.
    fn reorder(&mut self, from: u32, to: u32, mut after: Vec<u32>) {
        let start = self.positions[to as usize];
        let mut before = vec![from];
        self.states[from as usize] = State::Visited;
        let mut index = 0;
        while let Some(vertex) = before.get(index).copied() {
            index += 1;
            let mut edge = self.last_in[vertex as usize];
            let added = std::iter::from_fn(|| {
                let Edge { from, previous_in, .. } = *self.edges.get(edge as usize)?;
                edge = previous_in;
                Some(from)
            });
            for previous in self.fixed.predecessors.get(vertex).iter().copied().chain(added) {
                let state = &mut self.states[previous as usize];
                if self.positions[previous as usize] >= start && *state == State::New {
                    *state = State::Visited;
                    before.push(previous);
                }
            }
        }
        self.visited += before.len() as u64;
        for vertex in &before {
            self.states[*vertex as usize] = State::New;
        }
        let position = |vertex: &u32| self.positions[*vertex as usize];
        before.sort_unstable_by_key(position);
        after.sort_unstable_by_key(position);
        before.append(&mut after);
        let mut positions: Vec<u32> = before.iter().map(position).collect();
        positions.sort_unstable();
        for (vertex, position) in before.into_iter().zip(positions) {
            self.positions[vertex as usize] = position;
            self.vertices[position as usize] = vertex;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{FIXED, FixedEdges, TopologicalOrder};
    use crate::isolation::rw_register::dependencies::SparseRows;

    fn fixed(vertices: usize, edges: &[(u32, u32)]) -> FixedEdges {
        let backward = || edges.iter().map(|(from, to)| (*to, *from));
        FixedEdges {
            predecessors: SparseRows::new(vertices, backward),
            successors: SparseRows::new(vertices, || edges.iter().copied()),
        }
    }

    #[test]
    fn added_edges_move_vertices() {
        let edges = [(0, 1), (2, 3)];
        let fixed = fixed(4, &edges);
        let mut order = TopologicalOrder::new(&fixed, vec![0, 1, 2, 3]);
        order.add(3, 0, 7).unwrap();
        assert_eq!(order.vertices, [2, 3, 0, 1]);
        // The cycle 1 -> 2 -> 3 -> 0 -> 1, from its end.
        assert_eq!(order.add(1, 2, 8), Err(vec![(1, FIXED), (0, 7), (3, FIXED), (2, 8)]));
        order.truncate(0);
        order.add(1, 2, 8).unwrap();
        assert_eq!(order.vertices, [0, 1, 2, 3]);
    }

    #[test]
    fn the_cycle_with_the_fewest_labels_is_found() {
        let edges = [(0, 1), (1, 2), (2, 3)];
        let fixed = fixed(4, &edges);
        let mut order = TopologicalOrder::new(&fixed, vec![0, 1, 2, 3]);
        order.add(0, 3, 5).unwrap();
        let labels: Vec<u32> = order.add(3, 0, 6).unwrap_err().into_iter().map(|(_, label)| label).collect();
        assert_eq!(labels, [FIXED, FIXED, FIXED, 6]);
    }
}
