//! Finds the shortest prefix of a history that has no order. The operation whose result ends it is the
//! *culprit*.
//!
//! The *end* of a prefix is the event after its last return. Operations that are open at the end are pending.
//! If a prefix has no order, neither has any longer prefix. So a binary search finds the shortest. It starts
//! where the check has failed, which is usually at the culprit.

use super::key_history::{KeyHistory, NEVER};
use super::minimal_core::{ProofBudget, has_recent_core};
use super::monitors::{self, Conflict};
use super::search::{FarthestConfiguration, Search};
use super::solver::{OutOfBudget, has_order};
use crate::linearizable::ObjectType;

/// A prefix that has no order.
#[derive(Clone, Debug)]
pub(super) struct Prefix {
    pub(super) end: u32,
    /// Whether it has no order whatever its open operations return later.
    pub(super) ignores_results: bool,
    /// False if the budget ran out before all shorter prefixes were known to have an order.
    pub(super) is_shortest: bool,
    /// The reason why it has no order, if a monitor has found that.
    pub(super) conflict: Option<Conflict>,
}

/// The shortest prefix of a key in which a monitor has found this conflict.
pub(super) fn after_monitor(
    history: &mut KeyHistory,
    conflict: &Conflict,
    budget: &ProofBudget<'_>,
) -> Result<Option<Prefix>, OutOfBudget> {
    if (budget.checker.expired)() {
        return Err(OutOfBudget::Time);
    }
    let mut bisection = Bisection { use_monitors: true, ..Bisection::new(history, budget) };
    let Some(last) = bisection.return_near(NEVER) else { return Ok(None) };
    let guess = bisection.refute(last, Some(conflict.clone()));
    bisection.run(guess)
}

/// The shortest prefix of a key in which the search got no farther than this. `None` if the whole history has
/// an order, which means that the first search had a fingerprint collision.
///
/// Only the checker's budget limits the searches until one has confirmed the violation. Later searches also
/// spend the steps of `budget`.
pub(super) fn after_search(
    history: &mut KeyHistory,
    farthest: &FarthestConfiguration,
    budget: &ProofBudget<'_>,
) -> Result<Option<Prefix>, OutOfBudget> {
    let stuck = farthest.blocking_return;
    // The searches of queues and stacks postpone decisions, and the general search may reject a late result
    // before it places anything. Otherwise the farthest configuration is an order of all earlier results.
    let is_general = !matches!(history.object.object_type(), ObjectType::Queue | ObjectType::Stack);
    let ordered = if is_general && farthest.placed > 0 { stuck } else { 0 };
    // Known results make a search much easier, so they are kept until the violation is confirmed.
    let confirming =
        Bisection { ordered, ignores_results: false, must_decide: true, ..Bisection::new(history, budget) };
    let Some(prefix) = confirming.run(stuck)? else { return Ok(None) };
    if !prefix.is_shortest || !history.has_open_result(prefix.end) {
        return Ok(Some(prefix));
    }
    // An open update with a wrong result cannot be placed. So that prefix may end with a correct operation
    // that has merely seen this update.
    let last = prefix.end - 1;
    // Where a core is reduced afterwards, that needs most of the time.
    let small = ProofBudget::for_culprit(history.called_before(prefix.end), budget.checker);
    let budget = if history.object.reduces_cores() { &small } else { budget };
    let extended = Bisection { ordered: last, ..Bisection::new(history, budget) }.run(last);
    Ok(Some(match extended {
        Ok(Some(extended)) if extended.is_shortest => extended,
        _ => prefix,
    }))
}

/// The shortest prefix without an order, if its last return is before the event `limit`.
pub(super) fn before(
    history: &mut KeyHistory,
    limit: u32,
    use_monitors: bool,
    budget: &ProofBudget<'_>,
) -> Result<Option<Prefix>, OutOfBudget> {
    Bisection { use_monitors, limit, ..Bisection::new(history, budget) }.run(limit)
}

/// A binary search among the returns from the event `ordered` to just before the event `limit`.
struct Bisection<'a> {
    history: &'a mut KeyHistory,
    budget: &'a ProofBudget<'a>,
    use_monitors: bool,
    ignores_results: bool,
    /// Whether searches may exceed the steps of the budget until one finds no order.
    must_decide: bool,
    /// The end of the longest prefix that is known to have an order.
    ordered: u32,
    limit: u32,
    /// The shortest prefix so far that has no order.
    found: Option<Prefix>,
    search: Search,
}

/// What is known about one prefix.
enum Outcome {
    Order,
    NoOrder(Option<Conflict>),
}

impl<'a> Bisection<'a> {
    fn new(history: &'a mut KeyHistory, budget: &'a ProofBudget<'a>) -> Bisection<'a> {
        Bisection {
            history,
            budget,
            use_monitors: false,
            ignores_results: true,
            must_decide: false,
            ordered: 0,
            limit: NEVER,
            found: None,
            search: Search::default(),
        }
    }

    /// Moves away from the event `guess` in strides that double, but never past the middle of what is left.
    fn run(mut self, mut guess: u32) -> Result<Option<Prefix>, OutOfBudget> {
        let operations = &self.history.operations;
        let span =
            operations.first().zip(operations.last()).map_or(0, |(first, last)| last.call - first.call);
        let gap = (span / operations.len().max(1) as u32).max(1);
        let mut stride = 0_u32;
        while let Some(last) = self.return_near(guess) {
            guess = match self.decide(last + 1) {
                Ok(Outcome::Order) => {
                    self.ordered = last + 1;
                    last.saturating_add(stride).min(self.middle())
                }
                Ok(Outcome::NoOrder(conflict)) => {
                    let hint = self.refute(last, conflict);
                    self.limit.saturating_sub(stride).max(self.middle()).min(hint)
                }
                Err(out_of_budget) => return self.found.map(Some).ok_or(out_of_budget),
            };
            stride = stride.saturating_mul(2).max(gap);
        }
        Ok(self.found.map(|prefix| Prefix { is_shortest: true, ..prefix }))
    }

    fn middle(&self) -> u32 {
        self.ordered.midpoint(self.limit)
    }

    /// Of the returns that are left, the last one up to `event`, or else the first one.
    fn return_near(&self, event: u32) -> Option<u32> {
        let returns = self.history.operations.iter().map(|operation| operation.ret);
        let left = returns.filter(|ret| (self.ordered..self.limit).contains(ret));
        left.clone().filter(|ret| *ret <= event).max().or_else(|| left.min())
    }

    /// Records that the prefix up to the return `last` has no order. Returns the event to try next.
    fn refute(&mut self, last: u32, conflict: Option<Conflict>) -> u32 {
        let hint = conflict.as_ref().and_then(|conflict| conflict.last_result(self.history, last));
        // A conflict is complete with its last result, unless an open operation could resolve it.
        self.limit = hint.filter(|hint| !self.history.has_open_result(hint + 1)).unwrap_or(last);
        let (end, ignores_results) = (self.limit + 1, self.ignores_results);
        self.found = Some(Prefix { end, ignores_results, is_shortest: false, conflict });
        hint.unwrap_or(last)
    }

    fn decide(&mut self, end: u32) -> Result<Outcome, OutOfBudget> {
        let Bisection { budget, use_monitors, .. } = *self;
        let (is_limited, search) = (!self.must_decide || self.found.is_some(), &mut self.search);
        self.history.with_prefix(end, self.ignores_results, |prefix| {
            if use_monitors {
                if (budget.checker.expired)() {
                    return Err(OutOfBudget::Time);
                }
                if let Ok((_, decision)) = monitors::check(prefix) {
                    return Ok(decision.err().map_or(Outcome::Order, |found| Outcome::NoOrder(Some(found))));
                }
            }
            let is_ordered = if has_recent_core(prefix, end, budget.checker) {
                false
            } else if is_limited {
                budget.has_order(prefix, search, &prefix.all_ops())?
            } else {
                has_order(prefix, search, &prefix.all_ops(), u64::MAX, budget.checker).0?
            };
            Ok(if is_ordered { Outcome::Order } else { Outcome::NoOrder(None) })
        })
    }
}
