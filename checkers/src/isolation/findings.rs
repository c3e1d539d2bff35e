//! The anomalies that were found in a history, each with the isolation levels that it violates.

use std::collections::BTreeMap;

use rashomon_core::Anomaly;
use serde_json::{Map, Value, json};

use super::level::{Isolation, Level, Levels, Order};
use super::micro_ops::Verb;
use super::transactions::Transactions;

/// This many anomalies with the same name and the same levels are reported in full. The others are only
/// counted.
const MAX_REPORTED: usize = 8;

/// All anomalies of a history.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The anomalies that are reported in full.
    pub(crate) list: Vec<Finding>,
    /// The number of anomalies, by name and by the levels that they violate.
    pub(crate) counts: BTreeMap<String, Vec<(Levels, usize)>>,
}

impl Findings {
    /// Counts an anomaly. `describe` runs only if the anomaly is reported in full.
    pub(crate) fn add(&mut self, name: &str, violates: Levels, describe: impl FnOnce() -> Finding) {
        let counts = self.counts.entry(name.to_owned()).or_default();
        let index = counts.iter().position(|(levels, _)| *levels == violates).unwrap_or_else(|| {
            counts.push((violates, 0));
            counts.len() - 1
        });
        counts[index].1 += 1;
        if counts[index].1 <= MAX_REPORTED {
            self.list.push(describe());
        }
    }

    /// Counts an anomaly that is not a cycle. `describe` returns its key, the micro-ops that show it, and an
    /// explanation.
    pub(crate) fn add_marked(
        &mut self,
        name: &'static str,
        describe: impl FnOnce() -> (String, Vec<Mark>, String),
    ) {
        self.add(name, violated_by(name), || {
            let (key, marks, because) = describe();
            Finding {
                name: name.to_owned(),
                key: Some(key),
                transactions: marks.iter().map(|mark| mark.transaction).collect(),
                because,
                violates: violated_by(name),
                details: Map::new(),
                marks,
            }
        });
    }

    /// All levels that are violated.
    pub(crate) fn violated(&self) -> Levels {
        self.counts.values().flatten().fold(Levels::default(), |all, (levels, _)| all.union(*levels))
    }
}

/// An anomaly, with the isolation levels that it violates.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub(crate) name: String,
    pub(crate) key: Option<String>,
    /// The transactions that show it.
    pub(crate) transactions: Vec<u32>,
    pub(crate) because: String,
    pub(crate) violates: Levels,
    pub(crate) details: Map<String, Value>,
    /// The micro-ops that show it, if it is not a cycle.
    pub(crate) marks: Vec<Mark>,
}

impl Finding {
    /// The anomaly for the verdict, with the events of its transactions and the weakest levels that it
    /// violates.
    pub(crate) fn to_anomaly(&self, transactions: &Transactions) -> Anomaly {
        let mut events = Vec::new();
        for transaction in &self.transactions {
            let transaction = transactions.get(*transaction);
            events.push(transaction.invoke);
            events.extend(transaction.completion);
        }
        events.sort_unstable();
        events.dedup();
        let violated: Vec<Level> = Level::all().filter(|level| self.violates.contains(*level)).collect();
        let is_weakest =
            |level: &&Level| !violated.iter().any(|weaker| weaker != *level && level.implies(*weaker));
        let weakest: Vec<String> = violated.iter().filter(is_weakest).map(Level::to_string).collect();
        let mut details = self.details.clone();
        let invocation = |mark: &Mark| transactions.get(mark.transaction).invoke;
        let marks = self.marks.iter().map(|mark| {
            let Mark { verb, value, index, .. } = mark;
            json!({"event": invocation(mark), "verb": verb, "value": value, "place": index})
        });
        let marks: Vec<Value> = marks.collect();
        if !marks.is_empty() {
            details.insert("marks".to_owned(), marks.into());
        }
        let impossible: Vec<u64> =
            self.marks.iter().filter(|mark| mark.is_impossible).map(invocation).collect();
        if !impossible.is_empty() {
            details.insert("illegal".to_owned(), impossible.into());
        }
        details.insert("rules_out".to_owned(), weakest.into());
        Anomaly {
            name: self.name.clone(),
            key: self.key.clone(),
            events,
            evidence: Vec::new(),
            because: self.because.clone(),
            details,
        }
    }
}

/// Selects the micro-ops of one transaction that show an anomaly: those with this verb on the anomaly's key.
#[derive(Clone, Debug)]
pub(crate) struct Mark {
    transaction: u32,
    verb: &'static str,
    /// Only micro-ops that write this value, or read it, alone or in a list.
    value: Option<Value>,
    /// Only the micro-op with this index.
    index: Option<usize>,
    /// Whether the micro-op is impossible, given the others.
    is_impossible: bool,
}

impl Mark {
    pub(crate) fn new(transaction: u32, verb: Verb) -> Mark {
        Mark { transaction, verb: verb.name(), value: None, index: None, is_impossible: false }
    }

    pub(crate) fn with_value(self, value: Value) -> Mark {
        Mark { value: Some(value), ..self }
    }

    pub(crate) fn at_index(self, index: usize) -> Mark {
        Mark { index: Some(index), ..self }
    }

    pub(crate) fn impossible(self) -> Mark {
        Mark { is_impossible: true, ..self }
    }
}

/// The levels that an anomaly violates, if it is not a cycle.
///
/// - A value that no transaction wrote, or a list that contains one append twice, is not a version of
///   anything. No level allows these, or a cyclic version order.
/// - Reads of uncommitted or intermediate values are G1 or imply it.
/// - Read committed allows a transaction to repeat a read with another result. Read atomic does not.
/// - Levels that forbid concurrent writers also forbid lost updates, where two transactions read and replace
///   the same version.
fn violated_by(name: &str) -> Levels {
    use Isolation as I;
    let weakest: &[Isolation] = match name {
        "garbage-read" | "duplicate-elements" | "cyclic-versions" => &[I::ReadUncommitted],
        "G1a" | "G1b" | "dirty-update" | "incompatible-order" | "future-read" => &[I::ReadCommitted],
        "internal" => &[I::ReadAtomic],
        "lost-update" => &[I::UpdateAtomic, I::CursorStability],
        other => unreachable!("{other} is a cycle, or not an anomaly of transactions"),
    };
    Levels::implying(weakest, Order::Plain)
}
