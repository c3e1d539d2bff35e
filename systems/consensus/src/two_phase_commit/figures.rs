//! The figures of a comparison: how long participants are blocked, and whether commits are atomic.

use std::collections::BTreeMap;

use rashomon_core::figure::{Figure, Period, Statistic, Unit};
use rashomon_core::{NodeId, StateView};

use super::protocol::{Decision, Probe, TransactionId, Vote};

/// The time from a vote for yes to the decision, in which a participant must keep its locks.
const BLOCKED: Figure =
    Figure::new("longest time in doubt", Unit::Milliseconds, Statistic::Max).over(Period::SinceFault);
/// The committed transfers that have ended although a participant has not installed its part.
const PARTIAL: Figure = Figure::new("partial commits", Unit::Number, Statistic::Sum).over(Period::WholeRun);

pub(super) fn view() -> StateView<Probe> {
    // The participants that have yet to install each committed transfer.
    let mut missing: BTreeMap<TransactionId, Vec<NodeId>> = BTreeMap::new();
    StateView::of_figures(move |node, probe, lanes| {
        let part = |transaction: &TransactionId| format!("{transaction} at {node}");
        let mut install = |transaction: &TransactionId| {
            if let Some(nodes) = missing.get_mut(transaction) {
                nodes.retain(|other| *other != node);
            }
        };
        match probe {
            Probe::Vote { transaction, vote: Vote::Yes } => lanes.time(&BLOCKED, part(transaction), true),
            Probe::Decide { transaction, decision, participants, .. } => {
                lanes.time(&BLOCKED, part(transaction), false);
                match decision {
                    Decision::Commit if participants.is_empty() => install(transaction),
                    Decision::Commit => drop(missing.insert(*transaction, participants.clone())),
                    Decision::Abort => {}
                }
            }
            // The probe of a decision may have been lost with the process.
            Probe::Boot { committed, aborted, .. } => {
                committed.iter().for_each(install);
                for transaction in committed.iter().chain(aborted) {
                    lanes.time(&BLOCKED, part(transaction), false);
                }
            }
            Probe::End { transaction } => {
                if let Some(nodes) = missing.remove(transaction) {
                    lanes.sample(&PARTIAL, f64::from(!nodes.is_empty()));
                }
            }
            _ => {}
        }
    })
}
