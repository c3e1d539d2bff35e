//! The anomalies of a history that is not in memory.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Map, Value};

use crate::Budget;
use crate::anomalies::{Anomalies, MAX_CANDIDATES, MAX_DESCRIBED, anomaly};
use crate::archive::{Archive, Excerpt};
use crate::sort::OrderBy;

/// All that a checker needs of an operation to order it among others, and to cite it in a [`Finding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cited {
    invoked: u32,
    /// `u32::MAX` if it has no completion.
    completed: u32,
    pub(crate) outcome: Kind,
}

impl Cited {
    pub(crate) fn new(pair: &Pair<'_>) -> Cited {
        let completed = pair.completion.map_or(u32::MAX, |op| op.index as u32);
        Cited { invoked: pair.invoke.index as u32, completed, outcome: pair.outcome() }
    }

    /// The index of its invocation.
    pub(crate) fn index(self) -> u64 {
        self.invoked.into()
    }

    /// The index of its completion, or `u64::MAX` if it has none.
    pub(crate) fn completed(self) -> u64 {
        if self.completed == u32::MAX { u64::MAX } else { self.completed.into() }
    }
}

/// An anomaly that refers to its operations only by index. They are read again from the history for the
/// verdict.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) because: String,
    /// The invocation indices of the operations that show the anomaly.
    pub(crate) calls: Vec<u32>,
    /// The affected key, used if the operations have none.
    pub(crate) key: Option<String>,
    pub(crate) details: Map<String, Value>,
}

impl Finding {
    pub(crate) fn new(ops: impl IntoIterator<Item = Cited>, because: String) -> Finding {
        let calls = ops.into_iter().map(|op| op.invoked).collect();
        Finding { because, calls, key: None, details: Map::new() }
    }

    pub(crate) fn with_detail(mut self, name: &str, value: impl Into<Value>) -> Finding {
        self.details.insert(name.to_owned(), value.into());
        self
    }
}

/// The anomalies of a recorded history.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// How many anomalies of each name are described; `None` means [`MAX_DESCRIBED`].
    limit: Option<usize>,
    by_name: BTreeMap<&'static str, (usize, Vec<Finding>)>,
}

impl Findings {
    /// Creates an empty collection that describes as many anomalies of each name as the budget asks for.
    pub(crate) fn within(budget: &Budget<'_>) -> Findings {
        Findings { limit: Some(budget.described), ..Findings::default() }
    }

    /// Counts an anomaly that these operations show, given by the indices of their invocations.
    pub(crate) fn report(&mut self, name: &'static str, calls: &[u64], because: impl FnOnce() -> String) {
        let calls = calls.iter().map(|call| *call as u32);
        self.add(name, || Finding {
            because: because(),
            calls: calls.collect(),
            key: None,
            details: Map::new(),
        });
    }

    /// Like [`report`](Self::report), for operations that were kept as [`Cited`].
    pub(crate) fn cite(
        &mut self,
        name: &'static str,
        ops: impl IntoIterator<Item = Cited>,
        because: impl FnOnce() -> String,
    ) {
        self.add(name, || Finding::new(ops, because()));
    }

    /// Counts an anomaly. Calls `describe` unless there are enough descriptions for `name`.
    pub(crate) fn add(&mut self, name: &'static str, describe: impl FnOnce() -> Finding) {
        let (count, described) = self.by_name.entry(name).or_default();
        *count += 1;
        if described.len() < self.limit.unwrap_or(MAX_DESCRIBED).max(MAX_CANDIDATES) {
            described.push(describe());
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Reads the operations of the earliest findings again. The error says why that is impossible.
    pub(crate) fn read_operations(mut self, archive: &dyn Archive) -> Result<Anomalies, String> {
        for (_, findings) in self.by_name.values_mut() {
            findings.order_by(|finding| finding.calls.last().copied().unwrap_or(u32::MAX));
            findings.truncate(self.limit.unwrap_or(MAX_DESCRIBED));
        }
        let findings = self.by_name.values().flat_map(|(_, findings)| findings);
        let excerpt = Excerpt::new(archive, findings.flat_map(|finding| finding.calls.iter().copied()))
            .map_err(|error| format!("cannot read the operations of an anomaly again: {error}"))?;
        let mut anomalies = Anomalies::describing(self.limit);
        for (name, (count, findings)) in self.by_name {
            let described = findings.into_iter().map(|Finding { because, calls, key, details }| {
                let ops = calls.into_iter().map(|call| excerpt.pair(call)).collect();
                let mut anomaly = anomaly(name, because, ops, details);
                anomaly.key = anomaly.key.or(key);
                anomaly
            });
            anomalies.set(name, count, described.collect());
        }
        Ok(anomalies)
    }
}
