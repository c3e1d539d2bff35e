//! A register with deletes, whose other values were written only once.
//!
//! A delete writes the initial value again, so a read of that value does not identify its writer, and only
//! the search can find an order. But where there is none, the search may try every subset of the pending
//! operations. So this module finds the usual conflicts first.

use super::events::{Event, events};
use super::{Conflict, register};
use crate::linearizable::Effect;
use crate::linearizable::key_history::{KeyHistory, Operation};

/// Whether an operation writes the initial value again.
pub(super) fn is_delete(history: &KeyHistory, operation: &Operation) -> bool {
    operation.effect.resulting_state() == Some(history.initial)
}

/// Finds a conflict. An error says why the key needs the general search instead.
pub(super) fn find_conflict(history: &KeyHistory) -> Result<Conflict, &'static str> {
    let (operations, states) = with_distinct_deletes(history);
    let conflict = register::decide(history, &operations, states)?.err();
    conflict.or_else(|| find_lost_value(history)).ok_or("the initial value was written again")
}

/// Weakens the operations, so that none requires the initial value, and each delete writes a value of its
/// own. Every order of the history is an order of these too. Also returns the number of their states.
fn with_distinct_deletes(history: &KeyHistory) -> (Vec<Operation>, usize) {
    let mut states = history.object.state_count();
    let mut written = |state: u32| {
        if state != history.initial {
            return state;
        }
        states += 1;
        states as u32 - 1
    };
    let weaken = |operation: &Operation| {
        let effect = match operation.effect {
            Effect::Read(state) if state == history.initial => Effect::ReadOnly,
            Effect::Cas(from, to) if from != history.initial => Effect::Cas(from, written(to)),
            Effect::Write(to) | Effect::Cas(_, to) => Effect::Write(written(to)),
            other => other,
        };
        Operation { effect, ..*operation }
    };
    let operations = history.operations.iter().map(weaken).collect();
    (operations, states)
}

/// Finds an operation that requires the initial value, after one that has shown another value since the last
/// delete. The two conflict only because of the times of the deletes, which the proof in `stale` states.
fn find_lost_value(history: &KeyHistory) -> Option<Conflict> {
    let operations = &history.operations;
    let (mut open_deletes, mut last_delete) = (0_u32, None);
    let mut shows_value: Option<u32> = None;
    for event in events(history) {
        let (Event::Call(op) | Event::Return(op)) = event;
        let operation @ Operation { call, ret, effect } = operations[op as usize];
        match (event, is_delete(history, &operation)) {
            (Event::Call(_), true) => (open_deletes, shows_value) = (open_deletes + 1, None),
            (Event::Return(_), true) => (open_deletes, last_delete) = (open_deletes - 1, Some(ret)),
            (Event::Call(_), false) => {}
            (Event::Return(_), false) => {
                let earlier = shows_value.filter(|other| operations[*other as usize].ret < call);
                if let Some(other) = earlier.filter(|_| effect.required_state() == Some(history.initial)) {
                    return Some(Conflict::between([other, op]));
                }
                let left = effect.resulting_state().or(effect.required_state());
                let follows_deletes = open_deletes == 0 && last_delete < Some(call);
                if follows_deletes && left.is_some_and(|state| state != history.initial) {
                    shows_value.get_or_insert(op);
                }
            }
        }
    }
    None
}
