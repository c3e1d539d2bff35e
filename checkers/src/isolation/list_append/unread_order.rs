//! Searches an order of the appends that no read shows.
//!
//! Both kinds of snapshot isolation depend on this order, since the later of two writers must see the earlier
//! one. Such a level holds if any order has no cycle that it forbids. The search begins with the order of the
//! topological sort that found the suspects, and reverses only pairs of writers on a cycle. So every cycle
//! still consists of suspects.

use std::collections::{BTreeMap, BTreeSet};

use super::dependencies::Vertices;
use super::history::ListHistory;
use crate::Budget;
use crate::isolation::cycle::{Cycle, Reason};
use crate::isolation::findings::{Finding, Findings};
use crate::isolation::graph::{EdgeKinds, TooManyEdges};
use crate::isolation::level::{Level, Levels};

/// Limits of the search for one level: the total number of vertices and assumed edges in all its graphs, and
/// the number of graphs.
const MAX_WORK: usize = 100_000;
const MAX_GRAPHS: usize = 256;

/// Two transactions, in the order of the topological sort.
type Writers = [u32; 2];

/// Searches for an order of the unread appends that satisfies each kind of snapshot isolation. Reports an
/// anomaly if every order violates the level. Returns the levels for which the search came to no result.
pub(super) fn decide(
    history: &ListHistory<'_>,
    vertices: &Vertices,
    findings: &mut Findings,
    budget: &Budget<'_>,
) -> Result<Levels, TooManyEdges> {
    let keys: Vec<(u32, Vec<u32>)> =
        history.all_unread_writers().map(|(key, writers)| (key, vertices.ranked(writers))).collect();
    let neighbours: Vec<Writers> =
        keys.iter().flat_map(|(_, writers)| writers.array_windows().copied()).collect();
    let mut undecided = Levels::default();
    if neighbours.is_empty() {
        return Ok(undecided);
    }
    let first = history.cycles(vertices, &neighbours, budget)?;
    for level in Level::all().filter(|level| level.forbids_concurrent_writers()) {
        let holds = !first.is_exhausted && !first.list.iter().any(|cycle| cycle.violates().contains(level));
        if holds || findings.violated().contains(level) {
            continue;
        }
        let pairs = keys.iter().flat_map(|(key, writers)| {
            (0..writers.len())
                .flat_map(move |two| (0..two).map(move |one| ([writers[one], writers[two]], *key)))
        });
        let graphs =
            MAX_GRAPHS.min(MAX_WORK / (vertices.transactions.len() + pairs.clone().take(MAX_WORK).count()));
        let keys = pairs.take(MAX_WORK).collect();
        let mut search = Search { history, vertices, level, budget, keys, reversed: BTreeMap::new(), graphs };
        match search.run()? {
            Outcome::Holds => {}
            Outcome::GaveUp => undecided = undecided.with(level),
            Outcome::Violated(cycles) => {
                let finding = search.explain(&cycles);
                findings.add(&finding.name.clone(), finding.violates, || finding);
            }
        }
    }
    Ok(undecided)
}

enum Outcome {
    Holds,
    /// Every order that agrees with the decisions so far has one of these cycles.
    Violated(Vec<Cycle>),
    GaveUp,
}

/// A depth-first search with backjumping, for one level.
struct Search<'a> {
    history: &'a ListHistory<'a>,
    vertices: &'a Vertices,
    level: Level,
    budget: &'a Budget<'a>,
    /// The pairs whose order is unknown, each with a key that both appended to.
    keys: BTreeMap<Writers, u32>,
    /// The pairs of writers for which the search has chosen an order, and whether that order reverses the
    /// initial one.
    reversed: BTreeMap<Writers, bool>,
    /// How many more graphs may be built.
    graphs: usize,
}

impl Search<'_> {
    fn run(&mut self) -> Result<Outcome, TooManyEdges> {
        let Some(left) = self.graphs.checked_sub(1) else { return Ok(Outcome::GaveUp) };
        self.graphs = left;
        let directed =
            |pair: &Writers| if self.reversed.get(pair) == Some(&true) { [pair[1], pair[0]] } else { *pair };
        let edges: Vec<[u32; 2]> = self.keys.keys().map(directed).collect();
        let found = self.history.cycles(self.vertices, &edges, self.budget)?;
        let is_open = |pair: &Writers| !self.reversed.contains_key(pair);
        let forbidden = found.list.into_iter().filter(|cycle| cycle.violates().contains(self.level));
        let Some(cycle) = forbidden.min_by_key(|cycle| self.pairs(cycle).filter(is_open).count()) else {
            return Ok(if found.is_exhausted { Outcome::GaveUp } else { Outcome::Holds });
        };
        let Some(pair) = self.pairs(&cycle).find(is_open) else { return Ok(Outcome::Violated(vec![cycle])) };
        let mut both = Vec::new();
        for is_reversed in [true, false] {
            self.reversed.insert(pair, is_reversed);
            let outcome = self.run()?;
            self.reversed.remove(&pair);
            match outcome {
                Outcome::Violated(cycles)
                    if cycles.iter().flat_map(|cycle| self.pairs(cycle)).any(|other| other == pair) =>
                {
                    both.extend(cycles);
                }
                // Reversing a pair cannot remove cycles that do not use it, so backjump.
                outcome => return Ok(outcome),
            }
        }
        Ok(Outcome::Violated(both))
    }

    fn pair(&self, from: u32, to: u32) -> Option<Writers> {
        [[from, to], [to, from]].into_iter().find(|pair| self.keys.contains_key(pair))
    }

    /// The pairs whose order a cycle assumes.
    fn pairs(&self, cycle: &Cycle) -> impl Iterator<Item = Writers> {
        let edges = cycle.0.iter().zip(cycle.0.iter().cycle().skip(1));
        edges
            .filter(|((_, kind), _)| *kind == EdgeKinds::WW)
            .filter_map(|((from, _), (to, _))| self.pair(*from, *to))
    }

    /// Builds one anomaly from cycles that together rule out every order. It explains one cycle, and names
    /// the transactions of all.
    fn explain(&self, cycles: &[Cycle]) -> Finding {
        let Search { history, level, .. } = *self;
        let explained = cycles.iter().map(|cycle| {
            cycle.explain(history.transactions, |from, kind, to, names| {
                history.reason(from, kind, to, names).or_else(|| {
                    let key = history.interner.show_key(self.keys[&self.pair(from, to)?]);
                    let because = format!(
                        "both appended to key {key}, and every other order of the appends that no read shows also \
                         violates {level}"
                    );
                    Some(Reason::new(key, because))
                })
            })
        });
        let mut all: Vec<Finding> = explained.collect();
        let transactions: BTreeSet<u32> = all.iter().flat_map(|one| &one.transactions).copied().collect();
        Finding {
            name: "no-snapshot-order".to_owned(),
            transactions: transactions.into_iter().collect(),
            violates: Levels::implying(&[level.isolation], level.order),
            ..all.pop().expect("a violation has a cycle")
        }
    }
}
