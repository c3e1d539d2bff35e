//! The invariants of sagas. Also some plausible invariants that the correct system violates, which the
//! allowed behaviours in `bugs.rs` use.

use std::collections::BTreeMap;

use rashomon_core::Invariant;
use rashomon_kit::ledger::{Action, Entry};
use rashomon_kit::remember;

use super::protocol::{Probe, State};

pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![one_outcome(), no_overdraft(), all_ended()]
}

fn one_outcome() -> Invariant<Probe> {
    let mut states = BTreeMap::new();
    Invariant::new("one-outcome", "a saga ends in one way, also after a restart", move |_, _, probe| {
        let Probe::Logged { id, state } = *probe else { return Ok(()) };
        match std::mem::replace(remember(&mut states, id, || state), state) {
            before @ (State::Committed | State::Compensated) if before != state => {
                Err(format!("saga {id} was {}, and is {} now", before.name(), state.name()))
            }
            _ => Ok(()),
        }
    })
}

fn no_overdraft() -> Invariant<Probe> {
    Invariant::new("no-overdraft", "no step takes more than its service has", |_, node, probe| match probe {
        Probe::Applied {
            entry: Entry { id, action: Action::Do, amount: 1.., .. },
            balance: Some(balance @ ..0),
        } => Err(format!("saga {id} leaves {node} with {balance}")),
        _ => Ok(()),
    })
}

fn all_ended() -> Invariant<Probe> {
    Invariant::once_recovered("all-ended", "every saga ends, and every outbox is empty", |status| {
        status.iter().try_for_each(|(node, status)| match status {
            Probe::Status { waiting: Some(id) } => Err(format!("{node} has not finished saga {id}")),
            _ => Ok(()),
        })
    })
}

/// A plausible invariant that the correct system violates. Sagas are not isolated, so a ledger shows steps
/// that are undone later (1).
pub(super) fn only_final_states() -> Invariant<Probe> {
    Invariant::new("only-final-states", "a ledger shows only steps that stay", |_, node, probe| match probe {
        Probe::Applied { entry: Entry { id, step, action: Action::Undo, .. }, .. } => {
            Err(format!("{node} has shown step {step} of saga {id}, and undoes it"))
        }
        _ => Ok(()),
    })
}

/// A plausible invariant that the correct system violates. A saga holds its stock until it is compensated, so
/// another saga may be refused needlessly.
pub(super) fn refusals_are_needed() -> Invariant<Probe> {
    // The last refusal, until its service applies something.
    let mut last = None;
    Invariant::new(
        "refusals-are-needed",
        "a step is refused only for stock that stays taken",
        move |_, node, probe| {
            match *probe {
                Probe::Refused { entry, .. } => last = Some((node, entry)),
                Probe::Applied { entry, balance } => {
                    if let Some((_, refused)) = last.take_if(|(service, _)| *service == node)
                        && entry.action == Action::Undo
                        && balance >= Some(refused.amount.into())
                    {
                        return Err(format!(
                            "{node} refused saga {} for stock that saga {} releases",
                            refused.id, entry.id
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}
