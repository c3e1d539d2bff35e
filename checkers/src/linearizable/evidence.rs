//! Turns the prefix that ends with a culprit into an anomaly.
//!
//! The *evidence* is a core of that prefix, and the writers of its values. So it has the culprit, and no
//! operation that began after the culprit had ended.

use rashomon_core::{Anomaly, HistoryError};

use super::details::{details, longest_order};
use super::explain::{Explanation, explain, two_holders};
use super::key_history::{KeyHistory, sorted};
use super::minimal_core::{self, Core, ProofBudget};
use super::prefix::Prefix;
use super::search::FarthestConfiguration;
use super::writers::Writers;
use crate::archive::{Archive, Excerpt};
use crate::describe::operation;

/// The operations that show a violation.
pub(super) struct Evidence {
    pub(super) core: Core,
    /// The core and its writers, sorted.
    pub(super) ops: Vec<usize>,
    /// The writers of the culprit's result.
    pub(super) writers: Vec<usize>,
}

/// The anomaly of a key with this prefix. `stuck` is where the check's search has ended, if one ran.
///
/// Returns `None` if the prefix has an order after all. Then two algorithms disagree.
pub(super) fn anomaly(
    archive: &dyn Archive,
    history: &mut KeyHistory,
    prefix: &Prefix,
    stuck: Option<&FarthestConfiguration>,
    budget: &ProofBudget<'_>,
) -> Result<Option<Anomaly>, HistoryError> {
    let Prefix { end, ignores_results, .. } = *prefix;
    if let Some(anomaly) = history.with_prefix(end, ignores_results, |cut| two_holders(archive, cut))? {
        return Ok(Some(anomaly));
    }
    let found = history.with_prefix(end, ignores_results, |cut| {
        let core = minimal_core::find(cut, prefix, stuck, budget)?;
        let Writers { of_culprit, all } = Writers::of(cut, &core);
        let evidence = Evidence { ops: sorted([all, core.ops.clone()].concat()), writers: of_culprit, core };
        let attempt = longest_order(cut, &evidence);
        Some((details(cut, &evidence, &attempt), evidence, attempt))
    });
    let Some((mut details, evidence, attempt)) = found else { return Ok(None) };
    let calls = || evidence.ops.iter().map(|op| history.operations[*op].call);
    let excerpt = Excerpt::new(archive, calls())?;
    let Explanation { name, because, source } = explain(archive, &excerpt, history, &evidence, &attempt)?;
    let mut ops: Vec<_> = calls().map(|call| operation(&excerpt.pair(call))).chain(source).collect();
    ops.sort_by_key(|op| op["invoke"].as_u64());
    ops.dedup();
    let events = ops.iter().flat_map(|op| [op["invoke"].as_u64(), op["completion"].as_u64()]);
    let mut events: Vec<u64> = events.flatten().collect();
    events.sort_unstable();
    details.insert("ops".to_owned(), ops.into());
    Ok(Some(Anomaly { name, key: history.key.clone(), events, evidence: Vec::new(), because, details }))
}
