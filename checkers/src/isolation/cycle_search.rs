//! Searches each strongly connected component for a shortest cycle that violates each isolation level.

use super::cycle::Cycle;
use super::graph::{EdgeKinds, Graph};
use super::level::{Isolation, Level, Levels, Order};
use super::shortest_cycle::{BudgetExhausted, RestrictedGraph, RwRule};
use crate::{Budget, Job};

/// The dependency cycles of a graph that violate some isolation level.
#[derive(Debug, Default)]
pub(crate) struct FoundCycles {
    pub(crate) list: Vec<Cycle>,
    /// The number of strongly connected components with more than one transaction.
    pub(crate) components: usize,
    /// Whether the budget ran out before all components were searched.
    pub(crate) is_exhausted: bool,
}

impl FoundCycles {
    /// Replaces each vertex by the transaction at that index.
    pub(crate) fn with_transactions(mut self, transactions: &[u32]) -> FoundCycles {
        self.list = self.list.into_iter().map(|cycle| cycle.with_transactions(transactions)).collect();
        self
    }
}

const WR: EdgeKinds = EdgeKinds::WR;
const WW: EdgeKinds = EdgeKinds::WW;
const RW: EdgeKinds = EdgeKinds::RW;
const ALL: EdgeKinds = WW.with(WR).with(RW);

/// One query per kind of forbidden cycle: the level, the rule for rw edges, the allowed edge kinds besides
/// session order and real time, and the edge kinds of which the cycle needs at least one.
///
/// The order matters. A query is skipped if a cycle of the same component violates its level already. So a
/// query never finds a kind of cycle that an earlier query covers.
const QUERIES: [(Isolation, RwRule, EdgeKinds, EdgeKinds); 9] = [
    (Isolation::ReadUncommitted, RwRule::Any, WW, WW),
    (Isolation::ReadCommitted, RwRule::Any, WW.with(WR), WR),
    (Isolation::ParallelSnapshot, RwRule::One, ALL, RW),
    (Isolation::Snapshot, RwRule::NotAdjacent, ALL, RW),
    (Isolation::Serializable, RwRule::Any, ALL, RW),
    (Isolation::Prefix, RwRule::NotAfterWrite, ALL, RW),
    (Isolation::Causal, RwRule::One, WR.with(RW), RW),
    // Read atomic forbids two kinds of cycles: one rw with session order or real time, and one rw with one
    // wr.
    (Isolation::ReadAtomic, RwRule::One, RW, RW),
    (Isolation::ReadAtomic, RwRule::Fractured, ALL, RW),
];

/// The edges of session order and of real time that a level has to respect.
fn order_kinds(order: Order) -> EdgeKinds {
    match order {
        Order::Plain => EdgeKinds::NONE,
        Order::Session => EdgeKinds::PROCESS,
        Order::RealTime => EdgeKinds::PROCESS.with(EdgeKinds::REALTIME),
    }
}

/// The strongly connected components of a graph.
fn components(graph: &Graph, order: Order) -> Vec<Vec<u32>> {
    RestrictedGraph { graph, rule: RwRule::Any, kinds: ALL.with(order_kinds(order)) }.components()
}

/// Components with at most this many vertices are searched in parallel, without budget checks.
const MAX_SMALL: usize = 512;

/// The budget is checked after this many components.
const COMPONENTS_PER_CHECK: usize = 16;

/// Searches the whole graph. No cycle leaves its component, so workers search components in parallel.
pub(crate) fn find_cycles(graph: &Graph, budget: &Budget<'_>) -> FoundCycles {
    let mut indices = vec![u32::MAX; graph.vertices()];
    let components = components(graph, Order::RealTime);
    let mut found = FoundCycles { components: components.len(), ..FoundCycles::default() };
    for chunk in components.chunks(COMPONENTS_PER_CHECK) {
        if (budget.expired)() {
            found.is_exhausted = true;
            break;
        }
        let subgraphs: Vec<Graph> =
            chunk.iter().map(|members| graph.subgraph(members, &mut indices)).collect();
        let mut results: Vec<FoundCycles> = chunk.iter().map(|_| FoundCycles::default()).collect();
        let is_small = |subgraph: &Graph| subgraph.vertices() <= MAX_SMALL;
        let small = subgraphs.iter().zip(&mut results).filter(|(subgraph, _)| is_small(subgraph));
        let jobs = small.map(|(subgraph, result)| {
            Box::new(move || *result = search_component(subgraph, &Budget::unlimited())) as Job<'_>
        });
        budget.workers.run(jobs.collect());
        for (subgraph, result) in
            subgraphs.iter().zip(&mut results).filter(|(subgraph, _)| !is_small(subgraph))
        {
            *result = search_component(subgraph, budget);
        }
        for (members, result) in chunk.iter().zip(results) {
            found.is_exhausted |= result.is_exhausted;
            found.list.extend(result.with_transactions(members).list);
        }
    }
    found
}

/// Searches one component three times: with dependencies only, then with session order, then also with real
/// time. With fewer edges, the component may split into several.
fn search_component(component: &Graph, budget: &Budget<'_>) -> FoundCycles {
    let mut is_exhausted = false;
    let mut cycles: Vec<(Cycle, Levels)> = Vec::new();
    let mut indices = vec![u32::MAX; component.vertices()];
    for order in Order::ALL {
        for members in components(component, order) {
            let subgraph = component.subgraph(&members, &mut indices);
            let violated = cycles
                .iter()
                .filter(|(cycle, _)| members.binary_search(&cycle.0[0].0).is_ok())
                .fold(Levels::default(), |all, (_, levels)| all.union(*levels));
            let (found, end) = run_queries(&subgraph, order, violated, budget);
            let found = found.into_iter();
            cycles.extend(found.map(|(cycle, levels)| (cycle.with_transactions(&members), levels)));
            is_exhausted |= end.is_err();
        }
    }
    FoundCycles { list: cycles.into_iter().map(|(cycle, _)| cycle).collect(), components: 1, is_exhausted }
}

/// Finds the cycles of a component that violate levels not yet in `violated`. Also returns whether the search
/// finished within the budget.
fn run_queries(
    graph: &Graph,
    order: Order,
    mut violated: Levels,
    budget: &Budget<'_>,
) -> (Vec<(Cycle, Levels)>, Result<(), BudgetExhausted>) {
    let mut found = Vec::new();
    for (isolation, rule, kinds, required) in QUERIES {
        let level = Level { isolation, order };
        if violated.contains(level) {
            continue;
        }
        let kinds = kinds.with(order_kinds(order));
        match (RestrictedGraph { graph, rule, kinds }).shortest_cycle(required, budget) {
            Err(exhausted) => return (found, Err(exhausted)),
            Ok(None) => {}
            Ok(Some(steps)) => {
                for cycle in Cycle::simple_cycles(graph, &steps) {
                    let levels = cycle.violates();
                    if !violated.includes(levels) {
                        violated = violated.union(levels);
                        found.push((cycle, levels));
                    }
                }
                assert!(violated.contains(level), "a cycle that was found for {level} violates it");
            }
        }
    }
    (found, Ok(()))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::{COMPONENTS_PER_CHECK, EdgeKinds, Graph, MAX_SMALL, find_cycles};
    use crate::Budget;

    /// A graph of `count` ww cycles.
    fn cycles(count: usize, length: usize) -> Graph {
        let built = Graph::build((count * length) as u32, |graph| {
            for cycle in 0..count {
                for index in 0..length {
                    let vertex = |index: usize| (cycle * length + index % length) as u32;
                    graph.edge(vertex(index), vertex(index + 1), EdgeKinds::WW);
                }
            }
        });
        built.unwrap()
    }

    /// The number of cycles found, and whether the budget ran out, when the budget expires after this many
    /// checks.
    fn search(checks: usize, graph: &Graph) -> (usize, bool) {
        let left = Cell::new(checks);
        let expired = || left.replace(left.get().saturating_sub(1)) == 0;
        let found = find_cycles(graph, &Budget::new(usize::MAX, &expired));
        assert_eq!(found.components, find_cycles(graph, &Budget::unlimited()).components);
        (found.list.len(), found.is_exhausted)
    }

    #[test]
    fn an_unfinished_search_says_so() {
        let many = cycles(COMPONENTS_PER_CHECK + 1, 3);
        assert_eq!(search(0, &many), (0, true));
        assert_eq!(search(1, &many), (COMPONENTS_PER_CHECK, true));
        assert_eq!(search(2, &many), (COMPONENTS_PER_CHECK + 1, false));
        let large = cycles(1, MAX_SMALL + 1);
        assert_eq!(search(1, &large), (0, true));
        assert_eq!(search(usize::MAX, &large), (1, false));
    }
}
