//! The operations on a queue or a stack as intervals of time, and which of them are placed.

use rustc_hash::FxHashMap;

use super::visited::zobrist;
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, SearchOp};

/// An operation on a queue or a stack. It is *pending* if it returns [`NEVER`], and then it may be left out.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub(super) call: u32,
    pub(super) ret: u32,
    pub(super) op: u32,
    /// What it does: insert a value, remove one, or find nothing to remove.
    pub(super) action: CollectionOp,
    /// Whether the value is inserted by one operation and removed by one, so that these belong together.
    pub(super) is_unique: bool,
}

impl Interval {
    pub(super) fn is_pending(&self) -> bool {
        self.ret == NEVER
    }
}

/// The operations in the order of their calls, without pending ones that cannot help. `None` if an operation
/// is not a queue or stack operation.
///
/// A pending insert can only help a removal that returned, and a pending removal only an insert that
/// returned. Equal pending operations are interchangeable, so only the first ones are kept.
pub(super) fn intervals(history: &KeyHistory, ops: &[SearchOp]) -> Option<Vec<Interval>> {
    let mut list = Vec::with_capacity(ops.len());
    // How many equal operations returned, and how many are pending.
    let mut counts: FxHashMap<CollectionOp, (u32, u32)> = FxHashMap::default();
    let mut inserts = 0;
    for SearchOp { op, call, ret } in ops.iter().copied() {
        let action = history.object.collection_op(op as usize);
        if ret != NEVER {
            counts.entry(action).or_default().0 += 1;
            inserts += u32::from(matches!(action, CollectionOp::Insert(_)));
        }
        list.push(Interval { call, ret, op, action, is_unique: false });
    }
    let mut is_supported = true;
    list.retain(|interval| {
        let mut returned = |action| counts.entry(action).or_default().0;
        let useful = match interval.action {
            CollectionOp::Insert(value) => returned(CollectionOp::Remove(value)),
            CollectionOp::Remove(value) => returned(CollectionOp::Insert(value)),
            CollectionOp::RemoveUnknown => inserts,
            CollectionOp::FindEmpty => 0,
            _ => {
                is_supported = false;
                0
            }
        };
        let pending = &mut counts.entry(interval.action).or_default().1;
        *pending += u32::from(interval.is_pending());
        !interval.is_pending() || *pending <= useful
    });
    for interval in &mut list {
        if let CollectionOp::Insert(value) | CollectionOp::Remove(value) = interval.action {
            let count = |action| counts.get(&action).copied().unwrap_or_default();
            let (returned, pending) = count(CollectionOp::Insert(value));
            interval.is_unique = returned + pending == 1 && count(CollectionOp::Remove(value)) == (1, 0);
        }
    }
    is_supported.then_some(list)
}

/// The set of operations that the search has already *placed*, that is, appended to its order.
///
/// An operation is placed only if it was called before the first return among the unplaced operations. So
/// only a few operations before the last placed one are unplaced.
#[derive(Clone, Debug, Default)]
pub(super) struct Placed {
    /// The intervals before the last placed one that are not placed, in order.
    skipped: Vec<u32>,
    /// The index after the last operation that is placed.
    end: u32,
    /// A hash of this set: the exclusive or of the hashes of the placed operations.
    pub(super) fingerprint: u128,
}

impl Placed {
    pub(super) fn place(&mut self, index: u32, list: &[Interval], seed: u64) {
        self.fingerprint ^= zobrist(seed, u64::from(list[index as usize].op));
        if index < self.end {
            self.skipped.retain(|skipped| *skipped != index);
        } else {
            self.skipped.extend(self.end..index);
            self.end = index + 1;
        }
    }

    /// The intervals that are not placed.
    pub(super) fn others(&self, list: &[Interval]) -> impl Iterator<Item = u32> {
        self.skipped.iter().copied().chain(self.end..list.len() as u32)
    }

    /// The unplaced intervals that were called before `time`.
    pub(super) fn called_before(&self, list: &[Interval], time: u32) -> impl Iterator<Item = u32> {
        self.others(list).take_while(move |index| list[*index as usize].call < time)
    }

    /// The first return among the unplaced intervals, or [`NEVER`] if all of them are pending.
    pub(super) fn first_return(&self, list: &[Interval]) -> u32 {
        let mut first = NEVER;
        for index in self.others(list) {
            let Interval { call, ret, .. } = list[index as usize];
            if call > first {
                break;
            }
            first = first.min(ret);
        }
        first
    }

    /// The latest call among the placed operations, or 0 if there are none.
    pub(super) fn latest_call(&self, list: &[Interval]) -> u32 {
        self.end.checked_sub(1).map_or(0, |last| list[last as usize].call)
    }
}

/// Keeps, among intervals with equal actions, only the one that returns first: swapping it with another keeps
/// an order valid. If `late_calls_matter`, also keeps the intervals that were called before it.
pub(super) fn first_of_each(
    list: &[Interval],
    indices: impl Iterator<Item = u32>,
    late_calls_matter: bool,
) -> Vec<u32> {
    let mut first: Vec<u32> = Vec::new();
    for index in indices {
        let Interval { action, ret, .. } = list[index as usize];
        // The indices are in the order of the calls.
        let latest = first.iter_mut().rfind(|other| list[**other as usize].action == action);
        match latest {
            Some(other) if list[*other as usize].ret <= ret => {}
            Some(other) if !late_calls_matter => *other = index,
            Some(_) | None => first.push(index),
        }
    }
    first
}
