//! Constraints on an order, each of which says that one node precedes another.

use std::collections::BTreeMap;

use petgraph::graph::DiGraph;
use rashomon_core::Anomaly;

use super::history::SessionHistory;
use crate::{Budget, cycle};

/// Number of start nodes that are tried per strongly connected component to find a short cycle.
const STARTS: usize = 64;
/// A large component gets fewer of them, so that their searches visit at most about this many nodes.
const MAX_VISITS: usize = 1 << 20;

/// One node must precede another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Constraint {
    from: u32,
    to: u32,
    /// The session guarantees that require this constraint, as a bit set.
    pub(super) kinds: u8,
    /// The operations that cause the two ends. An auxiliary end has [`NO_OP`]; its operation is in a
    /// neighbouring constraint of the path.
    ops: (u32, u32),
}

/// Sentinel for a missing operation.
pub(super) const NO_OP: u32 = u32::MAX;

/// A graph of constraints, with nodes from 0 on. The first nodes are the versions of a history.
#[derive(Debug, Default)]
pub(super) struct Constraints {
    nodes: u32,
    list: Vec<Constraint>,
}

impl Constraints {
    pub(super) fn new(sessions: &SessionHistory<'_>) -> Constraints {
        Constraints { nodes: sessions.versions.len() as u32, list: Vec::new() }
    }

    /// Adds a node.
    pub(super) fn add_node(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    pub(super) fn add(&mut self, from: u32, to: u32, kinds: u8, ops: (u32, u32)) {
        self.list.push(Constraint { from, to, kinds, ops });
    }

    /// The memory that [`Constraints::cycle`] takes, approximately.
    pub(super) fn bytes(&self) -> usize {
        self.list.len() * (size_of::<Constraint>() + 24) + self.nodes as usize * 24
    }

    fn of_kinds(&self, kinds: u8) -> impl Iterator<Item = &Constraint> {
        self.list.iter().filter(move |constraint| constraint.kinds & kinds != 0)
    }

    fn graph(&self, kinds: u8) -> DiGraph<(), ()> {
        DiGraph::from_edges(self.of_kinds(kinds).map(|constraint| (constraint.from, constraint.to)))
    }

    /// Whether the constraints of these kinds have a cycle. Without one, some order of the versions satisfies
    /// them all.
    pub(super) fn has_cycle(&self, kinds: u8) -> bool {
        cycle::components(&self.graph(kinds)).next().is_some()
    }

    /// A cycle of constraints of these kinds, as short as the budget allows to find.
    pub(super) fn cycle(&self, kinds: u8, budget: &Budget<'_>) -> Option<Vec<Constraint>> {
        let graph = self.graph(kinds);
        let has_time = |(position, _): &(usize, _)| *position == 0 || !(budget.expired)();
        let components = cycle::components(&graph).enumerate().take_while(has_time);
        let starts = |nodes: usize| (MAX_VISITS / nodes).clamp(1, STARTS);
        let cycles = components.map(|(_, nodes)| cycle::shortest_of(&graph, &nodes, starts(nodes.len())));
        let cycle = cycles.min_by_key(Vec::len)?;
        let steps = || cycle.iter().copied().zip(cycle.iter().copied().cycle().skip(1));
        let mut found: BTreeMap<_, Option<Constraint>> = steps().map(|ends| (ends, None)).collect();
        for constraint in self.of_kinds(kinds) {
            found
                .entry((constraint.from, constraint.to))
                .and_modify(|first| *first = first.or(Some(*constraint)));
        }
        Some(steps().filter_map(|ends| found[&ends]).collect())
    }
}

/// The anomaly of a cycle of constraints.
pub(super) fn cycle_anomaly(name: &str, sessions: &SessionHistory<'_>, cycle: &[Constraint]) -> Anomaly {
    let value = |node: u32| sessions.versions.get(node as usize).map(|(_, value, _)| value);
    // Some nodes are auxiliary. A path between two versions is one constraint.
    let start = cycle.iter().position(|constraint| value(constraint.from).is_some()).unwrap_or(0);
    let mut constraints = cycle[start..].iter().chain(&cycle[..start]);
    let (mut reasons, mut ops) = (Vec::new(), Vec::new());
    while let Some(first) = constraints.next() {
        let mut last = first;
        while value(last.to).is_none() {
            let Some(next) = constraints.next() else { break };
            last = next;
        }
        let (Some(before), Some(after)) = (value(first.from), value(last.to)) else { continue };
        let reason = match (first.ops.0, last.ops.1) {
            (NO_OP, _) => "as it is the initial value".to_owned(),
            (one, two) if one == two => format!("because of {}", sessions.show(one)),
            (one, two) => {
                format!("because {} was before {} in its session", sessions.show(one), sessions.show(two))
            }
        };
        reasons.push(format!("{before} must precede {after}, {reason}"));
        ops.extend([first.ops.0, last.ops.1].into_iter().filter(|op| *op != NO_OP));
    }
    let because = format!("the order of the values would have a cycle: {}", reasons.join("; "));
    sessions.anomaly(name, &ops, because)
}
