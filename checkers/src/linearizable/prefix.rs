//! Finds the shortest prefix of a history that has no order. Its last event is the first impossible result.
//!
//! The *end* of a prefix is the event after its last return. Operations that are open at the end are pending.

use super::key_history::{KeyHistory, NEVER};
use super::minimal_core::{ProofBudget, has_recent_core};
use super::search::Search;
use super::solver::{OutOfBudget, has_order};

/// A prefix that has no order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Prefix {
    pub(super) end: u32,
    /// False if the budget ran out before all shorter prefixes were known to have an order.
    pub(super) is_shortest: bool,
}

/// The shortest prefix without an order. `None` if the whole history has an order. `stuck` is the
/// return at which the first search got stuck.
///
/// Only the checker's budget limits the searches until one has confirmed the violation. Later searches also
/// spend the steps of `budget`.
pub(super) fn shortest(
    history: &mut KeyHistory,
    stuck: u32,
    budget: &ProofBudget<'_>,
) -> Result<Option<Prefix>, OutOfBudget> {
    let mut search = Search::default();
    let mut is_confirmed = false;
    bisect(&returns(history), stuck, |end| {
        let prefix = history.ops_before(end);
        let is_ordered = if has_recent_core(history, end, budget.checker) {
            false
        } else if is_confirmed {
            budget.has_order(history, &mut search, &prefix)?
        } else {
            has_order(history, &mut search, &prefix, u64::MAX, budget.checker).0?
        };
        is_confirmed |= !is_ordered;
        Ok(is_ordered)
    })
}

/// Extends a prefix without an order until it has none whatever its open operations return later. Returns
/// the new end, or the given one if that takes too long.
///
/// An open update with a wrong result cannot be placed. So the shortest prefix may end with a correct
/// operation that has merely seen this update.
pub(super) fn extend_to_wrong_result(history: &mut KeyHistory, end: u32, budget: &ProofBudget<'_>) -> u32 {
    let mut search = Search::default();
    let extended = bisect(&returns(history), end - 1, |end| {
        history.object.ignore_results_from(Some(end));
        let prefix = history.ops_before(end);
        budget.has_order(history, &mut search, &prefix)
    });
    history.object.ignore_results_from(None);
    extended.ok().flatten().filter(|prefix| prefix.is_shortest).map_or(end, |prefix| prefix.end)
}

/// If the prefix ends with a read of a state that an earlier operation rules out, returns that operation and
/// the read.
pub(super) fn stale_read(history: &KeyHistory, end: u32) -> Option<[usize; 2]> {
    let operations = &history.operations;
    let read = operations.iter().position(|operation| operation.ret == end - 1)?;
    let state = operations[read].effect.required_state()?;
    let mut earlier = (0..read).filter(|op| operations[*op].ret < operations[read].call);
    earlier.find(|op| history.object.rules_out(*op, state)).map(|op| [op, read])
}

/// The returns of a history, sorted.
fn returns(history: &KeyHistory) -> Vec<u32> {
    let returns = history.operations.iter().map(|operation| operation.ret);
    let mut returns: Vec<u32> = returns.filter(|ret| *ret != NEVER).collect();
    returns.sort_unstable();
    returns
}

/// The shortest prefix that includes the return `first` and has no order.
///
/// If a prefix has no order, neither has any longer prefix. So bisection finds the shortest.
fn bisect(
    returns: &[u32],
    first: u32,
    mut has_order_before: impl FnMut(u32) -> Result<bool, OutOfBudget>,
) -> Result<Option<Prefix>, OutOfBudget> {
    let Some(last) = returns.len().checked_sub(1) else { return Ok(None) };
    let mut low = returns.partition_point(|ret| *ret < first).min(last);
    let (mut high, mut stride) = (low, 1);
    while has_order_before(returns[high] + 1)? {
        if high == last {
            return Ok(None);
        }
        low = high + 1;
        high = (high + stride).min(last);
        stride *= 2;
    }
    while low < high {
        let middle = low.midpoint(high);
        match has_order_before(returns[middle] + 1) {
            Ok(true) => low = middle + 1,
            Ok(false) => high = middle,
            // The violation is certain by now.
            Err(_) => break,
        }
    }
    Ok(Some(Prefix { end: returns[high] + 1, is_shortest: low == high }))
}
