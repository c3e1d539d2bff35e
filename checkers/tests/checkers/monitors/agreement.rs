//! The assertions that the tests of all monitors share.

use std::cell::Cell;

use proptest::prelude::*;
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::History;

/// How many checks of the budget the search gets for a history that is too long for the oracle.
const BUDGET_CHECKS: u32 = 30;

/// Asserts that the checker agrees with the oracle, and that `monitor` checked the history exactly when it
/// `applies`. With `None`, it may or may not have.
pub(crate) fn assert_agreement<M: DataType + Send + Sync>(
    model: &M,
    history: &History,
    monitor: &str,
    applies: impl Into<Option<bool>>,
) -> Result<(), TestCaseError> {
    let checker = Linearizable::new(model.clone());
    crate::oracle::assert_agreement(&checker, model, history)?;
    let verdict = checker.check(history, &Budget::unlimited());
    if let Some(methods) = verdict.stats.get("methods").filter(|_| verdict.stats["operations"] != 0)
        && let Some(applies) = applies.into()
    {
        prop_assert_eq!(methods.get(monitor).is_some(), applies, "{}", methods);
    }
    Ok(())
}

/// Asserts that the monitor agrees with the search, if the search finishes.
pub(crate) fn assert_agreement_with_search<M: DataType + Send + Sync>(
    model: &M,
    history: &History,
) -> Result<(), TestCaseError> {
    let checker = Linearizable::new(model.clone());
    let monitored = checker.check(history, &Budget::unlimited());
    let checks = Cell::new(0);
    let expired = || {
        checks.set(checks.get() + 1);
        checks.get() > BUDGET_CHECKS
    };
    let searched = checker.by_search().check(history, &Budget::new(usize::MAX, &expired));
    if searched.unknown.is_empty() {
        prop_assert_eq!(monitored.valid, searched.valid, "{:?}\n{:?}", monitored, searched);
    }
    Ok(())
}
