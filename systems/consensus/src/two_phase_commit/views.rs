//! The lanes of the report: the transactions that block participants, and the decisions.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{NodeId, SmallMap, StateView};

use super::figures;
use super::protocol::{Probe, TransactionId};

/// All views.
pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![blocked(), decisions(), figures::view()]
}

fn blocked() -> StateView<Probe> {
    let mut waiting: SmallMap<NodeId, BTreeSet<TransactionId>> = SmallMap::new();
    let summary = "The transactions on which a participant voted yes, and whose decision is overdue.";
    StateView::new("Blocked participants", summary, move |node, probe, lanes| {
        let doubts = waiting.entry(node).or_default();
        match probe {
            Probe::Boot { prepared, .. } => *doubts = prepared.iter().copied().collect(),
            Probe::Blocked { transaction } => drop(doubts.insert(*transaction)),
            Probe::Decide { transaction, .. } => drop(doubts.remove(transaction)),
            _ => return,
        }
        match doubts.first() {
            None => lanes.end(node.to_string()),
            Some(first) if doubts.len() == 1 => lanes.set(node.to_string(), format!("waits for {first}")),
            Some(first) => {
                lanes.set(node.to_string(), format!("waits for {first} and {} more", doubts.len() - 1));
            }
        }
    })
}

fn decisions() -> StateView<Probe> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let summary = "The number of transactions that each node has committed and aborted.";
    StateView::new("Decisions", summary, move |node, probe, lanes| {
        if let Probe::Decide { decision, .. } = probe {
            let subject = format!("{decision}s of {node}");
            let count = counts.entry(subject.clone()).or_default();
            *count += 1;
            lanes.set(subject, *count);
        }
    })
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::shown;

    use super::*;
    use crate::two_phase_commit::Decision;

    #[test]
    fn a_participant_is_blocked_until_it_has_all_decisions() {
        let id = |number| TransactionId { epoch: 1, number };
        let block = |number| (2, Probe::Blocked { transaction: id(number) });
        let decide = |number| {
            let (transaction, decision) = (id(number), Decision::Commit);
            (2, Probe::Decide { transaction, decision, participants: Vec::new(), agreed: Vec::new() })
        };
        assert_eq!(
            shown(blocked(), &[block(1), block(2), decide(1), decide(2)]),
            ["n2: waits for t1.1", "n2: waits for t1.1 and 1 more", "n2: waits for t1.2", "n2: gone"]
        );
    }
}
