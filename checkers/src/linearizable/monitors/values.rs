//! The operations on each value of a queue, a stack or a priority queue.

use super::Conflict;
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP};

/// The operations on a queue, a stack or a priority queue, grouped by value. Every value was inserted at most
/// once.
#[derive(Debug, Default)]
pub(super) struct OpsByValue {
    /// For each value the operations that inserted and removed it, [`NO_OP`] where there is none.
    pub(super) values: Vec<(u32, u32)>,
    /// Two operations that removed the same value.
    removed_twice: Option<(u32, u32)>,
    /// The removals that found nothing.
    pub(super) found_empty: Vec<u32>,
    /// The removals without a response.
    pub(super) pending_removals: Vec<u32>,
}

impl OpsByValue {
    /// Groups the operations of a key. The error says why no monitor can check the key.
    pub(super) fn new(history: &KeyHistory) -> Result<OpsByValue, &'static str> {
        let mut ops = OpsByValue::default();
        let mut by_value: Vec<(u32, u32)> = Vec::with_capacity(history.operations.len());
        for (collection_op, op) in history.collection_ops().zip(0..) {
            match collection_op {
                CollectionOp::Insert(value) | CollectionOp::Remove(value) => {
                    by_value.push((value.number(), op));
                }
                CollectionOp::RemoveUnknown => ops.pending_removals.push(op),
                CollectionOp::FindEmpty => ops.found_empty.push(op),
                _ => return Err("an operation neither inserts nor removes a value"),
            }
        }
        by_value.sort_unstable();
        for group in by_value.chunk_by(|one, two| one.0 == two.0) {
            let (mut insert, mut remove) = (NO_OP, NO_OP);
            for (_, op) in group {
                let is_insert = matches!(history.object.collection_op(*op as usize), CollectionOp::Insert(_));
                let earlier = std::mem::replace(if is_insert { &mut insert } else { &mut remove }, *op);
                if earlier != NO_OP && is_insert {
                    return Err("a value was inserted twice");
                }
                if earlier != NO_OP {
                    ops.removed_twice.get_or_insert((earlier, *op));
                }
            }
            ops.values.push((insert, remove));
        }
        Ok(ops)
    }

    /// Finds what is impossible for any such collection: a value that was removed twice, without an insert,
    /// or before its insert was called.
    pub(super) fn check_values(&self, history: &KeyHistory) -> Result<(), Conflict> {
        if let Some((one, two)) = self.removed_twice {
            return Err(Conflict::between([one, two]));
        }
        for (insert, remove) in &self.values {
            if *remove == NO_OP {
                continue;
            }
            if *insert == NO_OP {
                return Err(Conflict::between([*remove]));
            }
            if history.operations[*remove as usize].ret < history.operations[*insert as usize].call {
                return Err(Conflict::between([*insert, *remove]));
            }
        }
        Ok(())
    }

    /// The values that were certainly inserted: all but those whose insert is pending and that were never
    /// removed.
    pub(super) fn inserted(&self, history: &KeyHistory) -> impl Iterator<Item = (u32, u32)> {
        let is_pending = |insert: u32| history.operations[insert as usize].ret == NEVER;
        self.values.iter().copied().filter(move |(insert, remove)| *remove != NO_OP || !is_pending(*insert))
    }
}
