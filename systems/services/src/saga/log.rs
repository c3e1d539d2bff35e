//! The saga log: the steps and the state of every saga.

use std::collections::BTreeSet;

use rashomon_kit::SharedMap;
use rashomon_kit::ledger::{Action, Entry};
use serde::{Deserialize, Serialize};

use super::protocol::{Record, State, Steps};
use super::system::PAYMENT;

/// The saga log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SagaLog {
    /// The sagas by their ids. One that has ended keeps its steps, since its id must not be used for others.
    sagas: SharedMap<u64, (State, Steps)>,
    running: BTreeSet<u64>,
}

impl SagaLog {
    pub(super) fn state(&self, id: u64) -> Option<State> {
        Some(self.sagas.get(&id)?.0)
    }

    pub(super) fn steps(&self, id: u64) -> Option<&Steps> {
        Some(&self.sagas.get(&id)?.1)
    }

    fn steps_of(&self, entry: Entry) -> &Steps {
        self.steps(entry.id).expect("a command belongs to a saga of the log")
    }

    pub(super) fn running(&self) -> Vec<u64> {
        self.running.iter().copied().collect()
    }

    /// The service that a saga waits for, and the step or compensation that the service must run.
    pub(super) fn next(&self, id: u64) -> Option<(usize, Entry)> {
        let (state, steps) = self.sagas.get(&id)?;
        let (step, action) = match *state {
            State::Doing(step) => (step, Action::Do),
            State::Undoing(step) => (step, Action::Undo),
            State::Committed | State::Compensated => return None,
        };
        let (service, amount) = steps[step];
        Some((service, Entry { id, step, action, amount }))
    }

    /// Whether a saga that waits for `entry` can still be compensated, given that its first `steps` steps may
    /// have run. It cannot if they include a payment.
    pub(super) fn can_abort(&self, entry: Entry, steps: usize) -> bool {
        entry.action == Action::Do
            && self.steps_of(entry)[..steps].iter().all(|(service, _)| *service != PAYMENT)
    }

    /// The state after the result of a command.
    pub(super) fn after(&self, entry: Entry, succeeded: bool) -> State {
        match (entry.action, succeeded) {
            (Action::Do, true) if entry.step + 1 == self.steps_of(entry).len() => State::Committed,
            (Action::Do, true) => State::Doing(entry.step + 1),
            (Action::Do, false) | (Action::Undo, _) => {
                entry.step.checked_sub(1).map_or(State::Compensated, State::Undoing)
            }
        }
    }

    /// The number of sagas, running or ended.
    pub(super) fn count(&self) -> usize {
        self.sagas.len()
    }

    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::Begin { id, steps } => self.set(id, State::Doing(0), steps),
            Record::State { id, state } => {
                if let Some(steps) = self.steps(id) {
                    self.set(id, state, steps.clone());
                }
            }
            Record::Sagas(snapshot) => *self = snapshot,
            Record::Handled { .. } | Record::Published(_) | Record::Database(_) => {}
        }
    }

    fn set(&mut self, id: u64, state: State, steps: Steps) {
        self.sagas.insert(id, (state, steps));
        match state {
            State::Doing(_) | State::Undoing(_) => self.running.insert(id),
            State::Committed | State::Compensated => self.running.remove(&id),
        };
    }
}
