//! Makes the anomalies of a verdict convincing to a reader who sees only their operations.
//!
//! A checker cites a few operations for each anomaly. Often those are a violation by themselves. Otherwise
//! [`complete`] adds what else the proof needs, as one of two fields of the anomaly's `details`:
//!
//! - `context`: the invocations of a few more operations, which are shown with the others;
//! - `needs`: a phrase for operations that are too many to show.

mod citations;
mod sources;
mod support;

use std::collections::BTreeMap;

use rashomon_core::{Anomaly, History, Verdict};

use crate::Budget;
pub use citations::cite_labels;

/// How many anomalies of each name are completed. The terminal and the report show no more in full.
const MAX_PER_NAME: usize = 3;

/// Checks a part of a history in the same way as the whole.
pub type Recheck<'a> = &'a dyn Fn(History, &Budget<'_>) -> Verdict;

/// Completes the first anomalies of a built-in checker. `history` has at least their operations.
pub fn complete(verdict: &mut Verdict, history: &History, recheck: Recheck<'_>) {
    let mut search = support::Search::new(&verdict.checker, history, recheck);
    let mut counts = BTreeMap::<String, usize>::new();
    for anomaly in &mut verdict.anomalies {
        let count = counts.entry(anomaly.name.clone()).or_default();
        *count += 1;
        if *count > MAX_PER_NAME {
            continue;
        }
        search.add_support(anomaly);
        if let Some((source, hint)) = sources::likeliest(anomaly, history) {
            let because = format!("{}; {hint}", anomaly.because);
            verdict.summary = verdict.summary.replacen(&anomaly.because, &because, 1);
            anomaly.because = because;
            add_context(anomaly, [source]);
        }
    }
}

/// Adds invocations to the operations that are shown beside an anomaly.
fn add_context(anomaly: &mut Anomaly, invocations: impl IntoIterator<Item = u64>) {
    let context = anomaly.details.entry("context").or_insert_with(|| Vec::<u64>::new().into());
    context.as_array_mut().expect("a context is a list").extend(invocations.into_iter().map(Into::into));
}

/// If the history is an excerpt, moves the reads of unknown values behind all other anomalies, and returns a
/// note. Such a value may have been written before the excerpt begins.
pub fn doubt_old_values(verdict: &mut Verdict, history: &History) -> Option<String> {
    if !verdict.anomalies.iter().any(sources::is_from_nowhere) {
        return None;
    }
    // The events may have been sorted by time, and a whole file may count from 1.
    let indices = history.ops().iter().map(|op| op.index).chain([0]);
    let first = indices.map(|index| history.labels().of(index)).min().filter(|first| *first > 1)?;
    let was_first = sources::is_from_nowhere(&verdict.anomalies[0]);
    verdict.anomalies.sort_by_key(sources::is_from_nowhere);
    let headline = &verdict.anomalies[0];
    if was_first && !sources::is_from_nowhere(headline) {
        verdict.summary = format!("{}: {}", headline.name, headline.because);
    }
    Some(format!("the file begins at index {first}, so a value that it never writes may be from before that"))
}
