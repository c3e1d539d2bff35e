//! Strongly connected components and shortest cycles of a graph, where a rule restricts which edges may
//! follow each other.

use std::collections::VecDeque;

use super::graph::{EdgeKinds, Graph};
use crate::Budget;

/// Which anti-dependencies (rw) a cycle may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RwRule {
    /// Any number of anti-dependencies, in any position.
    Any,
    /// Exactly one anti-dependency.
    One,
    /// Any number of anti-dependencies, but never two in a row.
    NotAdjacent,
    /// Never directly after another rw, or after ww: see [`Cycle::violates`](super::cycle::Cycle::violates).
    NotAfterWrite,
    /// Exactly one anti-dependency, followed by exactly one read dependency (wr). This is a fractured read: a
    /// transaction saw only some writes of another.
    Fractured,
}

/// A graph restricted to paths that follow a rule.
///
/// The rule is a small automaton. A state is a vertex and a layer, 0 or 1, which summarizes the last edges of
/// the path. A state's number is `2 * vertex + layer`. If the rule allows any edge, there are no layers and
/// states are vertices.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RestrictedGraph<'g> {
    pub(crate) graph: &'g Graph,
    pub(crate) rule: RwRule,
    /// The kinds of edges that paths may use.
    pub(crate) kinds: EdgeKinds,
}

/// One step of a path: the vertex that it leaves, and the kind of the edge.
pub(crate) type Step = (u32, EdgeKinds);

/// The budget ran out.
#[derive(Debug)]
pub(crate) struct BudgetExhausted;

impl RestrictedGraph<'_> {
    /// The number of bits for the layer of a state.
    fn layer_bits(&self) -> u32 {
        u32::from(self.rule != RwRule::Any)
    }

    fn states(&self) -> usize {
        self.graph.vertices() << self.layer_bits()
    }

    /// The layer after an edge, if the rule allows the edge.
    fn next_layer(&self, layer: u32, kind: EdgeKinds) -> Option<u32> {
        if kind == EdgeKinds::AUXILIARY {
            return Some(layer);
        }
        if !self.kinds.contains(kind) {
            return None;
        }
        let is_rw = kind == EdgeKinds::RW;
        match self.rule {
            RwRule::One | RwRule::NotAdjacent | RwRule::NotAfterWrite if is_rw => (layer == 0).then_some(1),
            RwRule::One => Some(layer),
            RwRule::Fractured if layer == 1 => (kind == EdgeKinds::WR).then_some(0),
            RwRule::Fractured => is_rw.then_some(1),
            RwRule::Any | RwRule::NotAdjacent => Some(0),
            RwRule::NotAfterWrite => Some(u32::from(kind == EdgeKinds::WW)),
        }
    }

    /// The state reached from `state` by its edge number `edge`, if the rule allows that edge.
    fn next_state(&self, state: u32, edge: usize) -> Option<u32> {
        let bits = self.layer_bits();
        let (target, kind) = self.graph.edge(state >> bits, edge);
        self.next_layer(state & bits, kind).map(|layer| (target << bits) | layer)
    }

    /// The strongly connected components with more than one state, by Tarjan's algorithm without recursion.
    /// Also returns for each state the number of its component. No edge leads to a lower number. As far as
    /// possible, these numbers follow those of the vertices.
    ///
    /// The algorithms of petgraph do not fit here. Its `tarjan_scc` is recursive, and a path can be as long
    /// as the history, which would overflow the stack. Its `kosaraju_scc` follows edges backwards too, but
    /// [`Graph`] stores only outgoing edges, in 4 bytes each. A copy into petgraph's `Graph` would take at
    /// least 16 bytes for each edge.
    fn state_components(&self) -> (Vec<Vec<u32>>, Vec<u32>) {
        const UNVISITED: u32 = 0;
        let bits = self.layer_bits();
        // While a state is on the stack, its number is the smallest that it is known to reach.
        let mut numbers = vec![UNVISITED; self.states()];
        let (mut stack, mut calls): (Vec<u32>, Vec<(u32, u32, u32)>) = (Vec::new(), Vec::new());
        let (mut next, mut component, mut components) = (1, u32::MAX, Vec::new());
        // Tarjan's algorithm gives the lowest numbers to the components visited last, so start from the end.
        let transactions = self.graph.transactions() << bits;
        for root in (0..transactions).rev().chain(transactions..self.states() as u32) {
            if numbers[root as usize] == UNVISITED {
                calls.push((root, next, 0));
            }
            // A call is a state, its own number, and its next edge.
            while let Some((state, number, edge)) = calls.last_mut() {
                let (state, number) = (*state, *number);
                if numbers[state as usize] == UNVISITED {
                    numbers[state as usize] = number;
                    stack.push(state);
                    next += 1;
                }
                if (*edge as usize) < self.graph.degree(state >> bits) {
                    *edge += 1;
                    let Some(target) = self.next_state(state, *edge as usize - 1) else { continue };
                    match numbers[target as usize] {
                        UNVISITED => calls.push((target, next, 0)),
                        reached => numbers[state as usize] = numbers[state as usize].min(reached),
                    }
                    continue;
                }
                calls.pop();
                let lowest = numbers[state as usize];
                if let Some((caller, ..)) = calls.last() {
                    numbers[*caller as usize] = numbers[*caller as usize].min(lowest);
                }
                if lowest == number {
                    let start = stack.iter().rposition(|other| *other == state).expect("it was pushed");
                    let members = stack.split_off(start);
                    for member in &members {
                        numbers[*member as usize] = component;
                    }
                    component -= 1;
                    if members.len() > 1 {
                        components.push(members);
                    }
                }
            }
        }
        (components, numbers)
    }

    /// The strongly connected components with more than one vertex, for a rule that allows any edge. Vertices
    /// are sorted, so transactions come first.
    pub(crate) fn components(&self) -> Vec<Vec<u32>> {
        let (mut components, _) = self.state_components();
        for members in &mut components {
            members.sort_unstable();
        }
        components.sort_unstable();
        components
    }

    /// All vertices in an order in which every edge leads forward, for a rule that allows any edge. Returns
    /// `None` if there is a cycle.
    pub(crate) fn topological_order(&self) -> Option<Vec<u32>> {
        let (components, numbers) = self.state_components();
        let mut order = vec![0; numbers.len()];
        for (vertex, number) in (0..).zip(numbers) {
            let from_end = (u32::MAX - number) as usize + 1;
            let position = order.len() - from_end;
            order[position] = vertex;
        }
        components.is_empty().then_some(order)
    }

    /// A shortest cycle that starts with an edge of one of these kinds. It may pass a vertex twice. If the
    /// budget runs out, returns the shortest cycle found so far.
    ///
    /// Each start gets a 0-1 breadth-first search that goes no deeper than the best cycle so far. All starts
    /// are searched to a small depth first, and then to greater ones, so a short cycle anywhere is found
    /// before a deep search begins.
    pub(crate) fn shortest_cycle(
        &self,
        first: EdgeKinds,
        budget: &Budget<'_>,
    ) -> Result<Option<Vec<Step>>, BudgetExhausted> {
        // Edges other than rw never lead to a lower rank. So a cycle with one rw edge visits no vertex that
        // ranks above the source of that edge. Most edges lead only slightly forward in invocation order, so
        // this prunes nearly all vertices, even in a huge component without such a cycle.
        let without_rw =
            RestrictedGraph { rule: RwRule::Any, kinds: self.kinds.without(EdgeKinds::RW), ..*self };
        let ranks = if self.rule == RwRule::One { without_rw.state_components().1 } else { Vec::new() };
        let starts = self.starts(first, &ranks);
        let mut search = BreadthFirstSearch::new(self.states(), ranks);
        let mut limit = 2;
        loop {
            let mut best: Option<Vec<Step>> = None;
            let mut hit_limit = false;
            for start in &starts {
                if (budget.expired)() {
                    return best.map(Some).ok_or(BudgetExhausted);
                }
                let depth = best.as_ref().map_or(limit, |_| limit - 1);
                match search.run(self, *start, first, depth) {
                    SearchResult::Found(cycle, length) => {
                        best = Some(cycle);
                        limit = length;
                        if length <= 2 {
                            return Ok(best);
                        }
                    }
                    SearchResult::DepthLimit => hit_limit = true,
                    SearchResult::None => {}
                }
            }
            // A fractured read has exactly two edges, so a deeper search finds nothing.
            if best.is_some() || !hit_limit || self.rule == RwRule::Fractured {
                return Ok(best);
            }
            limit *= 2;
        }
    }

    /// The transactions at which a cycle can start: those with an edge of these kinds inside of their
    /// component.
    fn starts(&self, first: EdgeKinds, ranks: &[u32]) -> Vec<u32> {
        let within = match self.rule {
            // A component does not show whether a cycle has exactly one rw, so any number of them will do
            // here.
            RwRule::One | RwRule::Fractured => RestrictedGraph { rule: RwRule::Any, ..*self },
            RwRule::Any | RwRule::NotAdjacent | RwRule::NotAfterWrite => *self,
        };
        let (_, components) = within.state_components();
        let can_start = |vertex: &u32| {
            let state = *vertex << within.layer_bits();
            (0..self.graph.degree(*vertex)).any(|edge| {
                let (target, kind) = self.graph.edge(*vertex, edge);
                let next = within.next_state(state, edge).filter(|_| first.contains(kind));
                next.is_some_and(|next| components[next as usize] == components[state as usize])
                    && (ranks.is_empty() || ranks[target as usize] <= ranks[*vertex as usize])
            })
        };
        (0..self.graph.transactions()).filter(can_start).collect()
    }
}

enum SearchResult {
    /// A cycle, and its length.
    Found(Vec<Step>, u32),
    /// No cycle up to the depth limit.
    DepthLimit,
    /// There is no cycle.
    None,
}

/// How a breadth-first search reached a state.
#[derive(Clone, Copy)]
struct Visit {
    /// Which search made this visit. Searches share their memory, so visits with an older number are stale.
    round: u32,
    distance: u32,
    /// The state before, and the kind of the edge from there.
    from: u32,
    kind: EdgeKinds,
}

/// Breadth-first searches that share their memory.
struct BreadthFirstSearch {
    /// The last visit of each state.
    visits: Vec<Visit>,
    round: u32,
    queue: VecDeque<(u32, u32)>,
    /// A rank for each vertex, with which [`RestrictedGraph::shortest_cycle`] prunes the search for cycles
    /// with one rw edge. Empty for other rules.
    ranks: Vec<u32>,
}

impl BreadthFirstSearch {
    fn new(states: usize, ranks: Vec<u32>) -> BreadthFirstSearch {
        let visit = Visit { round: 0, distance: 0, from: 0, kind: EdgeKinds::NONE };
        BreadthFirstSearch { visits: vec![visit; states], round: 0, queue: VecDeque::new(), ranks }
    }

    /// Looks for a shortest cycle from this vertex.
    fn run(
        &mut self,
        graph: &RestrictedGraph<'_>,
        start: u32,
        first: EdgeKinds,
        max_length: u32,
    ) -> SearchResult {
        self.round += 1;
        self.queue.clear();
        let mut hit_limit = false;
        let bits = graph.layer_bits();
        let origin = start << bits;
        let goal = origin | u32::from(graph.rule == RwRule::One);
        self.queue.push_back((origin, 0));
        let mut has_started = false;
        while let Some((state, distance)) = self.queue.pop_front() {
            if has_started && self.visits[state as usize].distance < distance {
                continue;
            }
            if has_started && state == goal {
                return SearchResult::Found(self.path(origin, goal, bits), distance);
            }
            let vertex = state >> bits;
            let weight = u32::from(graph.graph.is_transaction(vertex));
            for edge in 0..graph.graph.degree(vertex) {
                let (_, kind) = graph.graph.edge(vertex, edge);
                if !has_started && !first.contains(kind) {
                    continue;
                }
                let Some(target) = graph.next_state(state, edge) else { continue };
                if !self.ranks.is_empty()
                    && self.ranks[(target >> bits) as usize] > self.ranks[start as usize]
                {
                    continue;
                }
                let next = distance + weight;
                if next > max_length {
                    hit_limit = true;
                    continue;
                }
                let visit = &mut self.visits[target as usize];
                if visit.round == self.round && visit.distance <= next {
                    continue;
                }
                *visit = Visit { round: self.round, distance: next, from: state, kind };
                if weight == 0 {
                    self.queue.push_front((target, next));
                } else {
                    self.queue.push_back((target, next));
                }
            }
            has_started = true;
        }
        if hit_limit { SearchResult::DepthLimit } else { SearchResult::None }
    }

    fn path(&self, origin: u32, goal: u32, layer_bits: u32) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut state = goal;
        loop {
            let Visit { from, kind, .. } = self.visits[state as usize];
            steps.push((from >> layer_bits, kind));
            state = from;
            if state == origin {
                break;
            }
        }
        steps.reverse();
        steps
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::graph::{EdgeKinds, Graph};
    use super::{RestrictedGraph, RwRule};
    use crate::Budget;

    const KINDS: [EdgeKinds; 4] = [EdgeKinds::WW, EdgeKinds::WR, EdgeKinds::RW, EdgeKinds::AUXILIARY];

    /// The length of a shortest cycle with exactly one rw edge, from the distances between all pairs of
    /// vertices.
    fn shortest_by_all_pairs(graph: &Graph, kinds: EdgeKinds) -> Option<usize> {
        let vertices = graph.vertices();
        let mut distances = vec![vec![None; vertices]; vertices];
        let weight = |vertex: usize| usize::from(graph.is_transaction(vertex as u32));
        for (vertex, row) in distances.iter_mut().enumerate() {
            row[vertex] = Some(0);
        }
        for _ in 0..vertices {
            for row in &mut distances {
                for middle in 0..vertices {
                    for (to, kind) in graph.edges_from(middle as u32) {
                        let is_used =
                            kind == EdgeKinds::AUXILIARY || kinds.without(EdgeKinds::RW).contains(kind);
                        if let (true, Some(length)) = (is_used, row[middle]) {
                            let best = &mut row[to as usize];
                            let length = length + weight(middle);
                            *best = Some(best.map_or(length, |best: usize| best.min(length)));
                        }
                    }
                }
            }
        }
        let starts = (0..vertices as u32).filter(|vertex| graph.is_transaction(*vertex));
        let lengths = starts.flat_map(|start| {
            let rw = graph.edges_from(start).filter(|(_, kind)| *kind == EdgeKinds::RW);
            rw.filter_map(|(to, _)| Some(1 + distances[to as usize][start as usize]?)).collect::<Vec<_>>()
        });
        lengths.min()
    }

    proptest! {
        #[test]
        fn a_shortest_cycle_with_one_rw_edge_is_found(
            arrows in proptest::collection::vec((0..9_u32, 0..9_u32, 0..4_usize), 0..24),
        ) {
            // Vertices from 7 on are auxiliary. Vertices below 4 lead to them, and they lead to vertices from
            // 4 on.
            let graph = Graph::build(7, |graph| {
                let auxiliary = [graph.auxiliary_vertex(), graph.auxiliary_vertex()];
                graph.edge(auxiliary[0], auxiliary[1], EdgeKinds::AUXILIARY);
                for (from, to, kind) in &arrows {
                    match (*from >= 7, *to >= 7, KINDS[*kind]) {
                        (true, true, _) | (false, _, EdgeKinds::AUXILIARY) => {}
                        (true, false, _) if *to >= 4 => graph.edge(*from, *to, EdgeKinds::AUXILIARY),
                        (false, true, kind) if *from < 4 => graph.edge(*from, *to, kind),
                        (false, false, kind) => graph.edge(*from, *to, kind),
                        (true, false, _) | (false, true, _) => {}
                    }
                }
            })
            .unwrap();
            let all = EdgeKinds::WW.with(EdgeKinds::WR).with(EdgeKinds::RW);
            for kinds in [all, all.without(EdgeKinds::WW)] {
                let restricted = RestrictedGraph { graph: &graph, rule: RwRule::One, kinds };
                let found = restricted.shortest_cycle(EdgeKinds::RW, &Budget::unlimited()).unwrap();
                let length =
                    found.map(|steps| steps.iter().filter(|(vertex, _)| graph.is_transaction(*vertex)).count());
                prop_assert_eq!(length, shortest_by_all_pairs(&graph, kinds));
            }
        }
    }
}
