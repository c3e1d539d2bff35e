//! The most frequent errors of a history.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Kind, NodeId, Op, OrderBy, Process, SmallMap};

/// Maximum number of distinct errors, and of node and operation names per error.
const MAX_COUNTED: usize = 1_000;
const MAX_NAMES: usize = 32;
/// Maximum number of errors in a verdict.
const MAX_LISTED: usize = 5;
/// Maximum length of an error text, in bytes.
const MAX_LENGTH: usize = 200;

/// Operations that ended with the same error, apart from numbers such as keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorCount {
    /// The error of the first operation.
    pub error: String,
    /// Number of operations.
    pub count: u64,
    /// The names of the operations: `read`, `write`.
    pub ops: BTreeSet<String>,
    /// The nodes at which the operations failed.
    pub nodes: BTreeSet<String>,
}

/// Counts the errors of client operations, in bounded memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ErrorTally(SmallMap<String, ErrorCount>);

impl ErrorTally {
    /// Counts the error of an event, if it has one.
    pub fn add(&mut self, op: &Op) {
        let Some(error) =
            op.error.as_deref().filter(|_| op.kind != Kind::Ok && op.process != Process::Nemesis)
        else {
            return;
        };
        // A client that has tried several nodes prefixes the error with its node.
        let named = error.split_once(": ").filter(|(node, _)| node.parse::<NodeId>().is_ok());
        let (node, error) = named.map_or((op.node.as_deref(), error), |(node, error)| (Some(node), error));
        let error = &error[..error.floor_char_boundary(MAX_LENGTH)];
        let same = self.group(pattern(error), error);
        same.count += 1;
        add_names(&mut same.ops, [op.f.as_str()]);
        add_names(&mut same.nodes, node);
    }

    /// Adds the errors of later events.
    pub fn append(&mut self, later: ErrorTally) {
        for (pattern, ErrorCount { error, count, ops, nodes }) in later.0 {
            let same = self.group(pattern, &error);
            same.count += count;
            add_names(&mut same.ops, ops.iter().map(String::as_str));
            add_names(&mut same.nodes, nodes.iter().map(String::as_str));
        }
    }

    fn group(&mut self, pattern: String, error: &str) -> &mut ErrorCount {
        let is_full = self.0.len() >= MAX_COUNTED && !self.0.contains_key(&pattern);
        let (pattern, error) = if is_full { (String::new(), "other errors") } else { (pattern, error) };
        self.0
            .entry(pattern)
            .or_insert_with(|| ErrorCount { error: error.to_owned(), ..ErrorCount::default() })
    }

    /// The five most frequent errors, in descending order.
    pub fn commonest(self) -> Vec<ErrorCount> {
        let mut errors: Vec<ErrorCount> = self.0.into_values().collect();
        errors.order_by_key(|error| std::cmp::Reverse(error.count));
        errors.truncate(MAX_LISTED);
        errors
    }
}

fn add_names<'n>(names: &mut BTreeSet<String>, more: impl IntoIterator<Item = &'n str>) {
    for name in more {
        if names.len() < MAX_NAMES && !names.contains(name) {
            names.insert(name.to_owned());
        }
    }
}

/// Removes words with digits from an error, except for a status or a code in parentheses.
fn pattern(error: &str) -> String {
    let mut is_code = false;
    let words = error.split_inclusive(|c: char| !c.is_alphanumeric()).filter(|word| {
        std::mem::replace(&mut is_code, matches!(*word, "status " | "("))
            || !word.contains(|c: char| c.is_ascii_digit())
    });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_grouped_by_status_and_not_by_key() {
        let mut tally = ErrorTally::default();
        for error in ["n1: GET /7: status 503", "n1: GET /7: status 500", "n3: GET /12: status 500"] {
            tally.add(&Op {
                error: Some(error.into()),
                ..Op::new(Process::Client(0), Kind::Fail, "read", ().into())
            });
        }
        tally.append(tally.clone());
        let errors = tally.commonest();
        let rows: Vec<_> =
            errors.iter().map(|same| (same.count, same.nodes.len(), same.error.as_str())).collect();
        assert_eq!(rows, [(4, 2, "GET /7: status 500"), (2, 1, "GET /7: status 503")]);
    }
}
