//! How well each signal, such as requests or a health check, worked before the first fault.

use rashomon_core::SmallMap;

use super::{SampleResult, Signal, Tally};
use crate::thresholds::MAX_UNRELIABLE_SHARE;

/// The results of each signal in the baseline.
#[derive(Clone, Debug, Default)]
pub struct SignalBaseline(SmallMap<Signal, Tally>);

impl SignalBaseline {
    /// Counts a result.
    pub fn add(&mut self, signal: Signal, result: SampleResult) {
        self.0.entry(signal).or_default().add(SampleResult::of(result == SampleResult::Ok), 1);
    }

    /// Whether any request or health check has failed, or a request was passed on to another node.
    pub fn has_errors(&self) -> bool {
        self.0.iter().any(|(signal, results)| {
            matches!(signal, Signal::Requests | Signal::OperationAt(..) | Signal::Health(_))
                && results.errors > 0
        })
    }

    /// Discards the results of the signals that `is_selected` selects.
    pub fn forget(&mut self, is_selected: impl Fn(&Signal) -> bool) {
        self.0.retain(|signal, _| !is_selected(signal));
    }

    /// Whether operations of this name have nearly always been answered.
    pub fn is_reliable(&self, operation: &str) -> bool {
        let results = self.of(&Signal::Operation(operation.to_owned().into()));
        has_worked(results) && results.share() <= MAX_UNRELIABLE_SHARE
    }

    /// The results of this signal.
    pub fn of(&self, signal: &Signal) -> Tally {
        self.0.get(signal).copied().unwrap_or_default()
    }

    /// The signals that have worked, and so must work after a fault.
    pub fn required(&self) -> impl Iterator<Item = (&Signal, Tally)> {
        self.0.iter().map(|(signal, results)| (signal, *results)).filter(|(signal, results)| match signal {
            Signal::OperationAt(name, _) => self.is_executed_everywhere(name),
            _ => has_worked(*results),
        })
    }

    /// Whether the nodes execute an operation themselves. If only a leader or the owner of a key does, any
    /// node may pass it on after a fault.
    fn is_executed_everywhere(&self, operation: &str) -> bool {
        let by_node: Vec<Tally> = (self.0.iter())
            .filter(|(signal, _)| matches!(signal, Signal::OperationAt(name, _) if name == operation))
            .map(|(_, results)| *results)
            .collect();
        let total: u64 = by_node.iter().map(|results| results.total).sum();
        let errors: u64 = by_node.iter().map(|results| results.errors).sum();
        // A few requests without any error show little.
        let share = Tally { total, errors: errors.max(1) }.share();
        by_node.len() > 1 && by_node.into_iter().all(has_worked) && share <= MAX_UNRELIABLE_SHARE
    }
}

/// Whether any of these results is a success.
pub fn has_worked(results: Tally) -> bool {
    results.errors < results.total
}

#[cfg(test)]
mod tests {
    use rashomon_core::NodeId;

    use super::*;

    #[test]
    fn a_node_must_execute_an_operation_only_if_all_nodes_did() {
        // For each node: the requests that it was sent, and those that it passed on.
        let required = |nodes: &[(u64, u64)]| {
            let signals = (1..).zip(nodes).map(|(node, &(total, errors))| {
                (Signal::OperationAt("write".into(), NodeId(node)), Tally { total, errors })
            });
            SignalBaseline(signals.collect()).required().count()
        };
        assert_eq!(required(&[(10, 0), (10, 1), (10, 0)]), 3);
        assert_eq!(required(&[(30, 0), (1, 1)]), 0, "a leader");
        assert_eq!(required(&[(30, 0)]), 0, "only the leader was asked");
        assert_eq!(required(&[(10, 5), (10, 4)]), 0, "shards");
        assert_eq!(required(&[(1, 0), (1, 0)]), 0, "too few requests");
    }
}
