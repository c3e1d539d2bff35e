//! Searches for an order of transactions that a polygraph allows, by conflict-driven clause learning with an
//! acyclicity theory.
//!
//! A variable says which of two writers of a key commits first. A choice adds edges: from one writer to the
//! other, and from the readers of the first value to the second writer. The search keeps an order of all
//! vertices that respects all edges. It replays this order, makes choices only where the order does not
//! explain the history yet, and prefers the one that changes least. If an edge would close a cycle, the
//! search learns a clause that rules out the choices on that cycle.
//!
//! `PolySI` (Huang et al. 2023) and `VeriStrong` (Cai et al. 2026) solve the same problem with all variables
//! at once.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::polygraph::{Conflict, INITIAL, Polygraph};
use super::topological_order::{FIXED, TopologicalOrder};
use crate::Budget;

/// The result of a search.
#[derive(Debug)]
pub(super) enum Solution {
    /// An order of all vertices that explains the history.
    Order(Vec<u32>),
    /// No order exists. These transactions prove it.
    Impossible(Vec<u32>),
    /// The search was too long, or the budget ran out.
    Unknown,
}

/// Looks for an order in at most about this many steps.
pub(super) fn solve(polygraph: &Polygraph, steps: u64, budget: &Budget<'_>) -> Solution {
    let Some(initial_order) = polygraph.initial_order() else {
        return Solution::Impossible(polygraph.transactions.clone());
    };
    let mut search = Search {
        polygraph,
        order: TopologicalOrder::new(&polygraph.edges, initial_order),
        variables: FxHashMap::default(),
        pairs: Vec::new(),
        edges: Vec::new(),
        assignments: Vec::new(),
        trail: Vec::new(),
        edge_counts: Vec::new(),
        decisions: Vec::new(),
        undone: Vec::new(),
        clauses: Vec::new(),
        watches: Vec::new(),
        literals: 0,
        units: 0,
        involved: BTreeSet::new(),
    };
    match search.run(steps, budget) {
        Ok(()) => Solution::Order(search.order.vertices),
        Err(Stop::Impossible) => {
            let involved = search.involved.iter().map(|one| polygraph.transactions[*one as usize]);
            Solution::Impossible(involved.collect())
        }
        Err(Stop::Exhausted) => Solution::Unknown,
    }
}

/// A variable and its value: twice the number of the variable, plus one if the later transaction commits
/// first.
type Literal = u32;

/// Why a search ends without an order.
#[derive(Clone, Copy, Debug)]
enum Stop {
    Impossible,
    Exhausted,
}

#[derive(Clone, Copy, Debug)]
struct Assignment {
    /// The literal that is true, or `FIXED` if there is none.
    literal: Literal,
    /// The decision level: how many decisions were in effect when the variable was assigned.
    level: usize,
    /// The clause that forced this assignment. `None` if the search chose it freely.
    reason: Option<u32>,
}

struct Search<'a> {
    polygraph: &'a Polygraph,
    order: TopologicalOrder<'a>,
    /// The variable of each pair of transactions.
    variables: FxHashMap<(u32, u32), u32>,
    pairs: Vec<(u32, u32)>,
    /// For each literal, the edges that it implies. Edges are added lazily, as conflicts require them.
    edges: Vec<Vec<(u32, u32)>>,
    /// The current assignment of each variable.
    assignments: Vec<Assignment>,
    /// The literals that are true, in the order in which they became so.
    trail: Vec<Literal>,
    /// For each propagated literal of the trail, the number of edges before its own were added.
    edge_counts: Vec<usize>,
    /// The position in the trail of each decision.
    decisions: Vec<usize>,
    /// Decisions that backjumping undid. They are retried first.
    undone: Vec<Literal>,
    clauses: Vec<Vec<Literal>>,
    /// For each literal, the clauses that watch it. A clause watches its first two literals.
    watches: Vec<Vec<u32>>,
    /// The number of literals in all clauses.
    literals: usize,
    /// The number of learned clauses with one literal.
    units: usize,
    /// The transactions on all cycles that were found.
    involved: BTreeSet<u32>,
}

impl Search<'_> {
    fn run(&mut self, steps: u64, budget: &Budget<'_>) -> Result<(), Stop> {
        let mut replayed = 0;
        // Start by probing each choice alone, because many choices fail regardless of the others.
        let mut is_alone = true;
        loop {
            replayed += self.order.vertices.len() as u64 / 8;
            let conflicts = self.polygraph.conflicts(&self.order.vertices, &self.order.positions);
            if conflicts.is_empty() {
                return Ok(());
            }
            if is_alone {
                self.undo(0);
                self.undone.clear();
            }
            let (units, count) = (self.units, conflicts.len());
            let mut open = Vec::new();
            for conflict in conflicts {
                open.extend(self.add_conflict(conflict)?);
            }
            open.reverse();
            while let Some(literal) = self.undone.pop().or_else(|| open.pop()) {
                if budget.check(0, self.bytes()).is_err() || replayed + self.order.visited > steps {
                    return Err(Stop::Exhausted);
                }
                if is_alone {
                    self.undo(0);
                    self.undone.clear();
                }
                if self.value(literal).is_none() {
                    replayed += 1;
                    self.decisions.push(self.trail.len());
                    self.assign(self.in_current_order(literal), None);
                    self.propagate()?;
                }
            }
            is_alone = (self.units - units) * 8 > count;
        }
    }

    /// Adds the edge that a conflict requires, if the order of its writers is already chosen. Returns the
    /// literal if that order is still open.
    fn add_conflict(&mut self, conflict: Conflict) -> Result<Option<Literal>, Stop> {
        let Conflict { writers: (first, second), edge } = conflict;
        if first == INITIAL {
            self.undo(0);
            let added = edge.map_or(Ok(()), |(from, to)| self.order.add(from, to, FIXED));
            return match added {
                Ok(()) => Ok(None),
                Err(cycle) => {
                    self.involve(&cycle);
                    Err(Stop::Impossible)
                }
            };
        }
        let literal = self.literal(first, second);
        let edges = &mut self.edges[literal as usize];
        edges.extend(edge.filter(|edge| !edges.contains(edge)));
        match self.value(literal) {
            None => Ok(Some(literal)),
            Some(false) => Ok(None),
            Some(true) => {
                if let Some((from, to)) = edge
                    && let Err(cycle) = self.order.add(from, to, literal)
                {
                    let conflict = self.involve(&cycle);
                    self.learn(&conflict)?;
                    self.propagate()?;
                }
                Ok(None)
            }
        }
    }

    /// The literal that says that one transaction commits before another.
    fn literal(&mut self, first: u32, second: u32) -> Literal {
        let pair = (first.min(second), first.max(second));
        let next = self.pairs.len() as u32;
        let variable = *self.variables.entry(pair).or_insert(next);
        if variable == next {
            self.pairs.push(pair);
            self.assignments.push(Assignment { literal: FIXED, level: 0, reason: None });
            self.edges.push(vec![self.polygraph.writer_edge(pair.0, pair.1)]);
            self.edges.push(vec![self.polygraph.writer_edge(pair.1, pair.0)]);
            self.watches.extend([Vec::new(), Vec::new()]);
        }
        2 * variable + u32::from(first > second)
    }

    /// The literal or its negation, whichever agrees with the current order.
    fn in_current_order(&self, literal: Literal) -> Literal {
        let (from, to) = self.edges[literal as usize][0];
        let is_forward = self.order.positions[from as usize] < self.order.positions[to as usize];
        if is_forward { literal } else { literal ^ 1 }
    }

    fn assignment(&self, literal: Literal) -> Assignment {
        self.assignments[literal as usize / 2]
    }

    fn value(&self, literal: Literal) -> Option<bool> {
        let known = self.assignment(literal).literal;
        (known != FIXED).then_some(known == literal)
    }

    fn assign(&mut self, literal: Literal, reason: Option<u32>) {
        let level = self.decisions.len();
        self.assignments[literal as usize / 2] = Assignment { literal, level, reason };
        self.trail.push(literal);
    }

    /// Undoes all decisions from this one on.
    fn undo(&mut self, level: usize) {
        let Some(start) = self.decisions.get(level).copied() else { return };
        self.undone.extend(self.decisions[level..].iter().map(|position| self.trail[*position]));
        self.decisions.truncate(level);
        if let Some(edges) = self.edge_counts.get(start) {
            self.order.truncate(*edges);
            self.edge_counts.truncate(start);
        }
        for literal in self.trail.drain(start..) {
            self.assignments[literal as usize / 2].literal = FIXED;
        }
    }

    /// Propagates the literals on the trail, and learns a clause from each conflict.
    fn propagate(&mut self) -> Result<(), Stop> {
        while let Some(literal) = self.trail.get(self.edge_counts.len()).copied() {
            self.edge_counts.push(self.order.len());
            let conflict = match self.propagate_clauses(literal) {
                Some(conflict) => Some(conflict),
                None => self.add_edges(literal),
            };
            if let Some(conflict) = conflict {
                self.learn(&conflict)?;
            }
        }
        Ok(())
    }

    /// Adds the edges that a true literal implies. If one would close a cycle, returns the literals on that
    /// cycle, which cannot all be true.
    fn add_edges(&mut self, literal: Literal) -> Option<Vec<Literal>> {
        for index in 0..self.edges[literal as usize].len() {
            let (from, to) = self.edges[literal as usize][index];
            if let Err(cycle) = self.order.add(from, to, literal) {
                return Some(self.involve(&cycle));
            }
        }
        None
    }

    /// Runs unit propagation for a literal that became true. On a conflict, returns the literals that violate
    /// a clause.
    fn propagate_clauses(&mut self, literal: Literal) -> Option<Vec<Literal>> {
        let is_false = literal ^ 1;
        let mut watching = std::mem::take(&mut self.watches[is_false as usize]);
        let mut conflict = None;
        watching.retain(|number| {
            if conflict.is_some() {
                return true;
            }
            let clause = &mut self.clauses[*number as usize];
            if clause[0] == is_false {
                clause.swap(0, 1);
            }
            let first = clause[0];
            let value = |literal: Literal| {
                let known = self.assignments[literal as usize / 2].literal;
                (known != FIXED).then_some(known == literal)
            };
            if value(first) == Some(true) {
                return true;
            }
            if let Some(other) = (2..clause.len()).find(|index| value(clause[*index]) != Some(false)) {
                clause.swap(1, other);
                self.watches[clause[1] as usize].push(*number);
                return false;
            }
            if value(first) == Some(false) {
                conflict = Some(clause.iter().map(|literal| literal ^ 1).collect());
            } else {
                self.assign(first, Some(*number));
            }
            true
        });
        self.watches[is_false as usize] = watching;
        conflict
    }

    /// Notes the transactions on a cycle, and returns its literals.
    fn involve(&mut self, cycle: &[(u32, u32)]) -> Vec<Literal> {
        let mut literals = Vec::new();
        for (vertex, label) in cycle {
            let (start, commit) = self.polygraph.events(*vertex);
            self.involved.extend(start.or(commit));
            if *label != FIXED {
                let (first, second) = self.pairs[*label as usize / 2];
                self.involved.extend([first, second]);
                literals.push(*label);
            }
        }
        literals
    }

    /// Learns a clause from literals that cannot all be true, up to the first unique implication point.
    /// Undoes the decisions that contradict it.
    fn learn(&mut self, conflict: &[Literal]) -> Result<(), Stop> {
        let levels = conflict.iter().map(|literal| self.assignment(*literal).level);
        let level = levels.max().filter(|level| *level > 0).ok_or(Stop::Impossible)?;
        self.undo(level);
        let mut clause = Vec::new();
        let mut seen: BTreeSet<Literal> = BTreeSet::new();
        let mut causes = conflict.to_vec();
        // The number of literals of this level whose causes are still to be followed.
        let mut open = 0;
        let mut trail = self.trail.iter().rev();
        let last = loop {
            for literal in causes {
                let assigned_at = self.assignment(literal).level;
                if assigned_at > 0 && seen.insert(literal) {
                    if assigned_at == level {
                        open += 1;
                    } else {
                        clause.push(literal ^ 1);
                    }
                }
            }
            let literal = *trail.find(|literal| seen.contains(literal)).expect("a conflict has a decision");
            open -= 1;
            if open == 0 {
                break literal;
            }
            let reason =
                self.assignment(literal).reason.expect("only the first literal of a level is decided");
            let others = self.clauses[reason as usize].iter().filter(|other| **other != literal);
            causes = others.map(|other| other ^ 1).collect();
        };
        clause.sort_unstable_by_key(|literal| std::cmp::Reverse(self.assignment(*literal).level));
        self.undo(clause.first().map_or(0, |literal| self.assignment(*literal).level));
        clause.insert(0, last ^ 1);
        let number = self.clauses.len() as u32;
        if clause.len() == 1 {
            self.units += 1;
            self.assign(last ^ 1, None);
            return Ok(());
        }
        self.watches[clause[0] as usize].push(number);
        self.watches[clause[1] as usize].push(number);
        self.literals += clause.len();
        self.clauses.push(clause);
        self.assign(last ^ 1, Some(number));
        Ok(())
    }

    /// Approximate memory use.
    fn bytes(&self) -> usize {
        let vertices = self.order.vertices.len() * 28;
        self.polygraph.bytes()
            + vertices
            + self.order.len() * 20
            + self.pairs.len() * 200
            + self.literals * 4
            + self.clauses.len() * 32
    }
}
