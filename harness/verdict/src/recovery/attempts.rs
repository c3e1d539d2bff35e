//! Counts the errors in the baseline of a program, which the verdict shows.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rashomon_core::{Kind, NodeId, SmallMap};

use super::{SampleResult, Tally, has_worked};

/// The first attempts of requests.
#[derive(Debug, Default)]
pub struct Attempts {
    by_operation: BTreeMap<Cow<'static, str>, SmallMap<NodeId, NodeAttempts>>,
}

/// The attempts of one operation at one node.
#[derive(Debug, Default)]
struct NodeAttempts {
    all: Tally,
    /// Those with an unknown outcome, such as status 500. They are not refusals.
    indeterminate: Tally,
}

impl Attempts {
    /// Counts the first attempt of an operation, which went to this node.
    pub fn add(&mut self, operation: Cow<'static, str>, node: NodeId, result: SampleResult, kind: Kind) {
        let node = self.by_operation.entry(operation).or_default().entry(node).or_default();
        node.all.add(result, 1);
        if kind == Kind::Info {
            node.indeterminate.add(result, 1);
        }
    }

    /// Whether some nodes execute this operation, and others never do, as followers refuse writes.
    pub fn has_followers(&self, operation: &str) -> bool {
        let nodes = || self.by_operation.get(operation).into_iter().flat_map(SmallMap::values);
        nodes().any(|node| has_worked(node.all)) && !nodes().all(|node| has_worked(node.all))
    }

    /// Counts the attempts, without the refusals of such followers.
    pub fn tally(&self) -> Tally {
        let mut sum = Tally::default();
        for by_node in self.by_operation.values() {
            let has_server = by_node.values().any(|node| has_worked(node.all));
            for node in by_node.values() {
                let results = if has_server && !has_worked(node.all) { node.indeterminate } else { node.all };
                sum.total += results.total;
                sum.errors += results.errors;
            }
        }
        sum
    }
}
