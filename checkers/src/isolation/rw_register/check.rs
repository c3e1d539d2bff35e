//! The verdict on transactions over registers.

use std::cmp::Reverse;

use rashomon_core::Verdict;

use super::commit_order::Decision;
use super::dependencies::{RegisterHistory, VersionCycles};
use super::history::RegisterAccesses;
use super::polygraph::Polygraph;
use super::serialization::has_serial_order;
use super::solver::{Solution, solve};
use super::witness::is_witness;
use crate::Budget;
use crate::isolation::cycle_search::find_cycles;
use crate::isolation::findings::Findings;
use crate::isolation::graph::Graph;
use crate::isolation::level::{Isolation, Level, Levels, Order};
use crate::isolation::micro_ops::Interner;
use crate::isolation::transactions::Transactions;
use crate::isolation::verdict::{LevelTable, NO_REAL_TIME, Results, check_not_vacuous};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// Checks the transactions over registers, once all events have been read.
pub(super) fn check(
    mut accesses: RegisterAccesses,
    interner: &Interner,
    transactions: &Transactions,
    promised: Level,
    budget: &Budget<'_>,
) -> Result<Verdict, Undecided> {
    check_not_vacuous(transactions, accesses.read_count)?;
    accesses.finish();
    let history = RegisterHistory::new(&accesses, interner, transactions);
    let strongest = if transactions.has_real_time() { Order::RealTime } else { Order::Session };
    let mut results = if has_serial_order(&history, strongest, budget) {
        let level = Level { isolation: Isolation::Serializable, order: strongest };
        let table = LevelTable::new(Levels::default(), |other| other == level);
        Results { transactions, findings: Findings::default(), table, unknown: Vec::new() }
    } else {
        check_levels(&history, strongest, promised, budget)?
    };
    if !accesses.ambiguous_keys.is_empty() {
        results.table = LevelTable::new(results.findings.violated(), |_| false);
    }
    if !transactions.has_real_time() {
        results.unknown.push(NO_REAL_TIME.to_owned());
    }
    let verdict = results.verdict("rw-register", promised);
    Ok(verdict.with_stat("writes", accesses.writes.all.len()).with_stat("reads", accesses.read_count))
}

/// Checks each level separately. Used when the quick search finds no serial order that respects `strongest`.
fn check_levels<'a>(
    history: &RegisterHistory<'a>,
    strongest: Order,
    promised: Level,
    budget: &Budget<'_>,
) -> Result<Results<'a>, Undecided> {
    let transactions = history.transactions;
    let version_cycles = VersionCycles::find(history);
    let graph = Graph::build(transactions.len() as u32, |graph| {
        transactions.add_order_edges(&transactions.numbers().collect::<Vec<_>>(), graph);
        history.add_dependencies(&version_cycles, graph);
    })?;
    let found = find_cycles(&graph, budget);
    let mut findings = history.find_anomalies(&version_cycles);
    for cycle in &found.list {
        findings.add(&cycle.name(), cycle.violates(), || {
            cycle.explain(transactions, |from, kind, to, names| history.reason(from, kind, to, names))
        });
    }
    let mut holds = Levels::default();
    if !found.is_exhausted {
        for level in Level::all().filter(|level| level.order <= strongest) {
            match level.isolation {
                // These two ask only that reads return committed values, which the anomalies above cover.
                Isolation::ReadUncommitted | Isolation::ReadCommitted => holds = holds.with(level),
                Isolation::ReadAtomic | Isolation::Causal
                    if !findings.violated().contains(level) && !(budget.expired)() =>
                {
                    match history.decide(level, budget)? {
                        Decision::Holds => holds = holds.with(level),
                        Decision::Violated(finding) => {
                            findings.add(&finding.name.clone(), finding.violates, || finding);
                        }
                        Decision::Unknown => {}
                    }
                }
                _ => {}
            }
        }
    }
    decide_by_order(history, strongest, promised, &mut findings, &mut holds, budget)?;
    let table = LevelTable::new(findings.violated(), |level| holds.contains(level));
    let mut unknown = vec!["reads of registers do not show the order of all writes".to_owned()];
    if found.is_exhausted {
        unknown.push("time budget exhausted in the search for cycles".to_owned());
    }
    Ok(Results { transactions, findings, table, unknown })
}

/// The isolation levels that an order of snapshots and commits proves.
const BY_ORDER: [Isolation; 3] = [Isolation::Serializable, Isolation::Snapshot, Isolation::Prefix];

/// The step limits for successive rounds of the search. Each undecided level is tried with one limit before
/// any is tried with the next, so that a hard level does not use up the budget.
const STEPS: [u64; 4] = [1 << 20, 1 << 26, 1 << 32, u64::MAX];

/// Searches for an order of transactions for each isolation level that is still undecided: no known cycle
/// violates it, and no stronger level is known to hold. Levels that settle the promised level are searched
/// first.
fn decide_by_order(
    history: &RegisterHistory<'_>,
    strongest: Order,
    promised: Level,
    findings: &mut Findings,
    holds: &mut Levels,
    budget: &Budget<'_>,
) -> Result<(), Undecided> {
    let orders = || Order::ALL.into_iter().rev().filter(|order| *order <= strongest);
    let levels =
        BY_ORDER.into_iter().flat_map(|isolation| orders().map(move |order| Level { isolation, order }));
    let mut open: Vec<Level> = levels.filter(|level| !findings.violated().contains(*level)).collect();
    open.order_by(|level| !level.implies(promised));
    let committed: Vec<u32> = history.committed_transactions().collect();
    let mut impossible: Vec<(Level, Vec<u32>)> = Vec::new();
    for steps in STEPS {
        for level in std::mem::take(&mut open) {
            let is_proved = Level::all().any(|other| holds.contains(other) && other.implies(level));
            let is_impossible = || impossible.iter().any(|(weaker, _)| level.implies(*weaker));
            if is_proved || is_impossible() || (budget.expired)() {
                continue;
            }
            let polygraph = Polygraph::new(history, level, committed.clone())?;
            match solve(&polygraph, steps, budget) {
                Solution::Order(order) if is_witness(history, level, polygraph.schedule(&order)) => {
                    *holds = holds.with(level);
                }
                Solution::Impossible(transactions) => impossible.push((level, transactions)),
                Solution::Order(_) | Solution::Unknown => open.push(level),
            }
        }
    }
    // Report the weakest levels first, because their violations imply the most.
    impossible.order_by(|(level, _)| Reverse(Levels::implying(&[level.isolation], level.order).count()));
    for (level, transactions) in impossible {
        if !findings.violated().contains(level)
            && let Some(finding) = history.without_order(level, transactions, budget)
        {
            findings.add(&finding.name.clone(), finding.violates, || finding);
        }
    }
    Ok(())
}
