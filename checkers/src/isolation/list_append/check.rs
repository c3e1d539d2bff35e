//! The verdict on transactions over lists.

use rashomon_core::Verdict;

use super::dependencies::Vertices;
use super::history::{ListAccesses, ListHistory};
use super::suspects::find_suspects;
use super::unread_order;
use crate::Budget;
use crate::isolation::findings::Findings;
use crate::isolation::level::{Level, Levels, Order};
use crate::isolation::micro_ops::Interner;
use crate::isolation::transactions::Transactions;
use crate::isolation::verdict::{LevelTable, NO_REAL_TIME, Results, check_not_vacuous};
use crate::undecided::Undecided;

/// Checks the transactions over lists, once all events have been read.
pub(super) fn check(
    mut accesses: ListAccesses,
    interner: &Interner,
    transactions: &Transactions,
    promised: Level,
    budget: &Budget<'_>,
) -> Result<Verdict, Undecided> {
    check_not_vacuous(transactions, accesses.read_count)?;
    accesses.remove_ambiguous_keys();
    let history = ListHistory::new(&accesses, interner, transactions);
    let mut findings = Findings::default();
    let find_anomalies = Box::new(|| findings = history.find_anomalies());
    let vertices = Vertices::new(&find_suspects(&history, find_anomalies, budget)?);
    let found = history.cycles(&vertices, &[], budget)?;
    for cycle in &found.list {
        findings.add(&cycle.name(), cycle.violates(), || {
            cycle.explain(transactions, |from, kind, to, names| history.reason(from, kind, to, names))
        });
    }
    let undecided = if found.is_exhausted {
        Levels::default()
    } else {
        unread_order::decide(&history, &vertices, &mut findings, budget)?
    };
    // If reads contradict each other, the version orders cannot prove that a level holds.
    let is_order_certain =
        accesses.objects.incompatible_reads.is_empty() && !findings.counts.contains_key("incompatible-order");
    let table = LevelTable::new(findings.violated(), |level| {
        let is_time_known = transactions.has_real_time() || level.order != Order::RealTime;
        accesses.ambiguous_keys.is_empty()
            && !found.is_exhausted
            && is_order_certain
            && !undecided.contains(level)
            && is_time_known
    });
    let mut unknown = Vec::new();
    if found.is_exhausted {
        unknown.push("time budget exhausted in the search for cycles".to_owned());
    } else if !is_order_certain {
        unknown.push("reads contradict each other, so the order of appends is unknown".to_owned());
    } else if undecided.count() > 0 {
        unknown.push("no read shows the order of some appends".to_owned());
    }
    if !transactions.has_real_time() {
        unknown.push(NO_REAL_TIME.to_owned());
    }
    let results = Results { transactions, findings, table, unknown };
    Ok(results
        .verdict("list-append", promised)
        .with_stat("suspects", vertices.transactions.len())
        .with_stat("components", found.components)
        .with_stat("appends", accesses.writes.all.len())
        .with_stat("reads", accesses.read_count))
}
