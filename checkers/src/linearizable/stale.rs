//! Proves the commonest violations without a search: the culprit has found a state that never existed, or
//! one that an earlier operation had left behind.
//!
//! The proof is the same whether values repeat or not.

use super::key_history::{KeyHistory, Operation};
use crate::linearizable::{CollectionOp, ObjectType};

/// The operations that prove the result of a culprit wrong.
pub(super) struct Proof {
    /// The culprit, after the operation that contradicts it, if there is one.
    pub(super) ops: Vec<usize>,
    /// The event before which nothing matters, if there is one.
    pub(super) since: Option<u32>,
}

/// What an operation shows about the state that the culprit has found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It may lead to that state.
    Source,
    /// It empties a register that began empty.
    Deletes,
    /// It leads to another state.
    Overwrites,
    /// It finds another state.
    FindsOther,
    Unrelated,
}

/// The proof for a prefix that ends with the result of `culprit`, if there is such a simple one.
pub(super) fn proof(prefix: &KeyHistory, culprit: usize) -> Option<Proof> {
    let Operation { call, effect, .. } = prefix.operations[culprit];
    if prefix.object.object_type() == ObjectType::Set {
        let found = prefix.object.collection_op(culprit);
        let present = found.was_present()?;
        let role = |op| role_in_set(prefix.object.collection_op(op), found, present);
        return after_last_source(prefix, culprit, !present, role);
    }
    let state = effect.required_state()?;
    if !prefix.object.reduces_cores() {
        let mut earlier = (0..culprit).filter(|op| prefix.operations[*op].ret < call);
        let missed = earlier.find(|op| prefix.object.rules_out(*op, state))?;
        return Some(Proof { ops: vec![missed, culprit], since: None });
    }
    if !prefix.is_register() {
        return None;
    }
    let empty = Some(prefix.initial).filter(|initial| prefix.object.show(*initial).is_null());
    after_last_source(prefix, culprit, state == prefix.initial, |op| {
        let effect = prefix.operations[op].effect;
        match (effect.resulting_state(), effect.required_state()) {
            (Some(written), _) if written == state => Role::Source,
            (Some(written), _) if Some(written) == empty => Role::Deletes,
            (Some(_), _) => Role::Overwrites,
            (None, Some(found)) if found != state => Role::FindsOther,
            (None, _) => Role::Unrelated,
        }
    })
}

/// The role of an operation on a set, if the culprit has `found` its element `present` or absent.
fn role_in_set(op: CollectionOp, found: CollectionOp, present: bool) -> Role {
    if op.value() != found.value() {
        Role::Unrelated
    } else if op.may_change_to(present) {
        Role::Source
    } else if op.may_change_to(!present) {
        Role::Overwrites
    } else if op.was_present() == Some(!present) {
        Role::FindsOther
    } else {
        Role::Unrelated
    }
}

/// Looks for another state between the last source of the culprit's state and the culprit.
fn after_last_source(
    prefix: &KeyHistory,
    culprit: usize,
    is_initial: bool,
    role: impl Fn(usize) -> Role,
) -> Option<Proof> {
    let operations = &prefix.operations;
    let sources = (0..operations.len()).filter(|op| *op != culprit && role(*op) == Role::Source);
    let first = match sources.map(|op| operations[op].ret).max() {
        Some(last) => operations.partition_point(|operation| operation.call < last),
        None if is_initial => 0,
        None => return Some(Proof { ops: vec![culprit], since: None }),
    };
    let between = (first..culprit).filter(|op| operations[*op].ret < operations[culprit].call);
    // A delete says most about the cause, and "9 was written" is simpler evidence than "9 was read".
    let with_role = |wanted| between.clone().find(|op| role(*op) == wanted);
    let newer = [Role::Deletes, Role::Overwrites, Role::FindsOther].into_iter().find_map(with_role)?;
    Some(Proof { ops: vec![newer, culprit], since: Some(operations[newer].call) })
}
