//! A queue, a stack or a priority queue in which some removals have no response, as after an outage.
//!
//! Such a removal can only have taken an *unseen* value: one that no response contains. An order stays valid
//! without all operations on some values. So the history must have an order without its unseen values and
//! pending removals, and the monitor of the collection decides that.
//!
//! If there is such an order, the inserts of the unseen values are added to it, and a pending removal takes
//! each of them when it is in the way. That may need more pending removals than another order would. The key
//! is then left to the search.

use std::collections::{BTreeSet, VecDeque};

use super::values::OpsByValue;
use super::{Check, Conflict, Decision};
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP};
use crate::linearizable::{CollectionOp, ObjectType};
use crate::values::ValueId;

/// Checks a key with the help of its `monitor`. `None` if that decides nothing.
pub(super) fn check(history: &KeyHistory, monitor: Check) -> Option<Decision> {
    let ops = OpsByValue::new(history).ok().filter(|ops| !ops.pending_removals.is_empty())?;
    if let Err(conflict) = ops.check_values(history) {
        return Some(Err(conflict));
    }
    let (mut seen, mut unseen) = (ops.found_empty.clone(), Vec::new());
    for (insert, remove) in ops.inserted(history) {
        if remove == NO_OP { unseen.push(insert) } else { seen.extend([insert, remove]) }
    }
    seen.sort_unstable();
    let excerpt = history.excerpt(&seen.iter().map(|op| *op as usize).collect::<Vec<_>>());
    match monitor(&excerpt).ok()? {
        Ok(order) => {
            let order: Vec<u32> = order.into_iter().map(|op| seen[op as usize]).collect();
            let order = with_inserts(history, &order, &unseen);
            with_removals(history, &order, &ops.pending_removals).map(Ok)
        }
        Err(conflict) => Some(Err(Conflict::between(conflict.ops.iter().map(|op| seen[*op])))),
    }
}

/// Adds inserts to an order, each at the place where its value gets in the way last. In a stack, that is on
/// top of the fewest values. Otherwise it is the latest place.
fn with_inserts(history: &KeyHistory, order: &[u32], inserts: &[u32]) -> Vec<u32> {
    // For each place: the latest call before it, and the number of values there.
    let mut places = vec![(0, 0_usize)];
    for op in order {
        let (latest_call, size) = places[places.len() - 1];
        let size = match history.object.collection_op(*op as usize) {
            CollectionOp::Insert(_) => size + 1,
            CollectionOp::Remove(_) => size - 1,
            _ => size,
        };
        places.push((history.operations[*op as usize].call.max(latest_call), size));
    }
    let is_stack = history.object.object_type() == ObjectType::Stack;
    // Each operation takes effect right after the latest call up to it. So sorting respects real time.
    let mut steps: Vec<(usize, u32, u32)> =
        (0..order.len()).map(|place| (place, NEVER, order[place])).collect();
    for insert in inserts {
        let operation = history.operations[*insert as usize];
        let last_before = |time| places.partition_point(|(call, _)| *call <= time) - 1;
        let (first, last) = (last_before(operation.call), last_before(operation.ret));
        let lowest = (first..=last).rev().filter(|_| is_stack).min_by_key(|place| places[*place].1);
        steps.push((lowest.unwrap_or(last), operation.call, *insert));
    }
    steps.sort_unstable();
    steps.into_iter().map(|(.., op)| op).collect()
}

/// Adds a pending removal wherever a value is in the way. `None` if too few have been called by then.
fn with_removals(history: &KeyHistory, order: &[u32], removals: &[u32]) -> Option<Vec<u32>> {
    // `first_return[i]` is the earliest return in `order[i..]`.
    let mut first_return = vec![NEVER; order.len() + 1];
    for (place, op) in order.iter().enumerate().rev() {
        first_return[place] = first_return[place + 1].min(history.operations[*op as usize].ret);
    }
    let mut values = Values { history, by_age: VecDeque::new(), by_priority: BTreeSet::new() };
    let mut removals = removals.iter().copied();
    let mut all = Vec::with_capacity(order.len());
    for (op, first_return) in order.iter().zip(first_return) {
        match history.object.collection_op(*op as usize) {
            CollectionOp::Insert(value) => values.insert(value),
            removal => {
                while values.remove().is_some_and(|next| Some(next) != removal.value()) {
                    let is_in_time = |op: &u32| history.operations[*op as usize].call < first_return;
                    all.push(removals.next().filter(is_in_time)?);
                }
            }
        }
        all.push(*op);
    }
    Some(all)
}

/// The content of a collection.
struct Values<'h> {
    history: &'h KeyHistory,
    by_age: VecDeque<ValueId>,
    by_priority: BTreeSet<(i64, ValueId)>,
}

impl Values<'_> {
    fn insert(&mut self, value: ValueId) {
        let object = &self.history.object;
        if object.object_type() == ObjectType::PriorityQueue {
            self.by_priority.insert((object.priority(value), value));
        } else {
            self.by_age.push_back(value);
        }
    }

    fn remove(&mut self) -> Option<ValueId> {
        match self.history.object.object_type() {
            ObjectType::PriorityQueue => self.by_priority.pop_last().map(|(_, value)| value),
            ObjectType::Stack => self.by_age.pop_back(),
            _ => self.by_age.pop_front(),
        }
    }
}
