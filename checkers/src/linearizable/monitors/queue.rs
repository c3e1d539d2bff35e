//! A first-in first-out queue where each value was enqueued only once.
//!
//! A value is certainly in the queue from the return of its enqueue to the call of its dequeue. There is no
//! order exactly when one of these holds. Henzinger, Sezgin and Vafeiadis (2013) call the first four
//! `VFresh`, `VRepet`, `VOrd` and `VWit`:
//!
//! - A value was dequeued that was never enqueued, or before its enqueue was called.
//! - A value was dequeued twice.
//! - Value u was in the queue before v was enqueued, and v was out before the dequeue of u was called.
//! - A dequeue found the queue empty, but some value was certainly in the queue at every moment of that
//!   dequeue.
//! - There are too few pending dequeues. A value that no response contains must be removed by its *deadline*:
//!   the time when a value enqueued after it was dequeued. This fails if fewer than k pending dequeues were
//!   called before the k-th deadline.
//!
//! A pending enqueue takes effect if its value was dequeued.
//!
//! A dequeue that found the queue empty also sets a deadline for the values before it. But it may need a
//! value to be gone before its deadline, so another assignment of pending dequeues might succeed where ours
//! fails. Such keys are left to `pending_removals`.
//!
//! The order of values follows from two interval orders: u precedes v if the enqueue of u returned before
//! that of v was called, or likewise for their dequeues. If no remaining value can come next, then two values
//! conflict: the value whose enqueue returned first, and the value whose dequeue returned first.

use super::cover::Cover;
use super::values::OpsByValue;
use super::{Conflict, Decision};
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP, Operation};

/// The highest supported event index. The monitor doubles indices to create moments between events.
const LATEST: u32 = NEVER / 2 - 1;

/// When a value was enqueued and dequeued, in doubled event indices. A dequeue that found the queue empty is
/// represented by a value that is enqueued and dequeued at one moment.
#[derive(Clone, Copy, Debug)]
struct Lifetime {
    enqueue_call: u32,
    /// When the enqueue returned, or when the dequeue returned if that was earlier.
    enqueue_return: u32,
    /// When the dequeue was called, or when the enqueue was called if that was later.
    dequeue_call: u32,
    dequeue_return: u32,
    /// The index of the enqueue operation, or [`NO_OP`] if there is none.
    enqueue: u32,
    dequeue: u32,
}

fn double(time: u32) -> u32 {
    if time == NEVER { NEVER } else { time * 2 }
}

impl Lifetime {
    /// The lifetime of a value. A dequeue that returned before the call of the enqueue is a conflict.
    fn of_value(history: &KeyHistory, enqueue: u32, dequeue: u32) -> Result<Lifetime, Conflict> {
        let insert = &history.operations[enqueue as usize];
        let remove = (dequeue != NO_OP).then(|| &history.operations[dequeue as usize]);
        let (call, ret) = remove.map_or((NEVER, NEVER), |operation| (operation.call, operation.ret));
        if ret < insert.call {
            return Err(Conflict::between([enqueue, dequeue]));
        }
        Ok(Lifetime {
            enqueue_call: double(insert.call),
            enqueue_return: double(insert.ret.min(ret)),
            dequeue_call: double(call.max(insert.call)),
            dequeue_return: double(ret),
            enqueue,
            dequeue,
        })
    }

    /// Represents a dequeue that found the queue empty at this moment.
    fn of_empty(moment: u32, dequeue: u32) -> Lifetime {
        Lifetime {
            enqueue_call: moment,
            enqueue_return: moment,
            dequeue_call: moment,
            dequeue_return: moment,
            enqueue: NO_OP,
            dequeue,
        }
    }

    /// Represents a dequeue that found the queue empty at some moment between its call and its return.
    fn of_empty_interval(history: &KeyHistory, dequeue: u32) -> Lifetime {
        let Operation { call, ret, .. } = history.operations[dequeue as usize];
        Lifetime { enqueue_call: double(call), ..Lifetime::of_empty(double(ret), dequeue) }
    }

    fn ops(&self) -> [u32; 2] {
        [self.enqueue, self.dequeue]
    }
}

/// Checks one key of a queue. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    let ops = OpsByValue::new(history)?;
    let is_too_late = |time: u32| time > LATEST && time != NEVER;
    if history.operations.iter().any(|operation| operation.call > LATEST || is_too_late(operation.ret)) {
        return Err("the history is too long");
    }
    let mut list = match lifetimes(history, &ops) {
        Ok(list) => list,
        Err(conflict) => return Ok(Err(conflict)),
    };
    let decision = add_empty_dequeues(history, &mut list, &ops.found_empty).and_then(|()| {
        let order = order_values(&list)?;
        let values = order.iter().map(|value| (list[*value as usize].enqueue, list[*value as usize].dequeue));
        Ok(order_queue(&history.operations, &values.collect::<Vec<_>>()))
    });
    if decision.is_err() && !ops.pending_removals.is_empty() && !ops.found_empty.is_empty() {
        return Err("some dequeues found the queue empty, and others have no response");
    }
    Ok(decision)
}

/// The lifetimes of all values that were certainly enqueued, sorted by enqueue call. A value that must have
/// been removed, but is in no response, is assigned a pending dequeue.
fn lifetimes(history: &KeyHistory, ops: &OpsByValue) -> Result<Vec<Lifetime>, Conflict> {
    ops.check_values(history)?;
    let mut list = Vec::with_capacity(ops.values.len() + ops.found_empty.len());
    for (enqueue, dequeue) in ops.inserted(history) {
        list.push(Lifetime::of_value(history, enqueue, dequeue)?);
    }
    if !ops.pending_removals.is_empty() {
        list.extend(ops.found_empty.iter().map(|dequeue| Lifetime::of_empty_interval(history, *dequeue)));
    }
    list.sort_unstable_by_key(|value| value.enqueue_call);
    let deadlines = deadlines(&list);
    // The k-th dequeue without a response removes the value with the k-th deadline.
    for (index, deadline) in deadlines.iter().enumerate() {
        let is_in_time = |dequeue: &&u32| history.operations[**dequeue as usize].call * 2 < deadline.time;
        let Some(dequeue) = ops.pending_removals.get(index).filter(is_in_time) else {
            let due = deadlines[..=index].iter().flat_map(|deadline| {
                let overtaken_by = &list[deadline.overtaken_by];
                [list[deadline.value].enqueue, overtaken_by.enqueue, overtaken_by.dequeue]
            });
            return Err(Conflict::between(due.chain(ops.pending_removals.iter().skip(index).copied())));
        };
        list[deadline.value] = Lifetime::of_value(history, list[deadline.value].enqueue, *dequeue)?;
    }
    // The dequeues that found the queue empty were here only for their deadlines.
    list.retain(|value| value.enqueue != NO_OP);
    Ok(list)
}

/// The moment by which a value must have been removed, although no response contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Deadline {
    time: u32,
    value: usize,
    /// The value that was enqueued later and came out at that time.
    overtaken_by: usize,
}

/// All deadlines, in order. The lifetimes are sorted by the calls of the enqueues.
fn deadlines(list: &[Lifetime]) -> Vec<Deadline> {
    if list.iter().all(|value| value.dequeue != NO_OP) {
        return Vec::new();
    }
    // `first[i]` is the value in `list[i..]` whose dequeue returned first.
    let mut first: Vec<usize> = (0..list.len()).collect();
    for index in (1..list.len()).rev() {
        let next = first[index];
        if list[next].dequeue_return < list[first[index - 1]].dequeue_return {
            first[index - 1] = next;
        }
    }
    let remaining = list.iter().enumerate().filter(|(_, value)| value.dequeue == NO_OP);
    let mut deadlines: Vec<Deadline> = remaining
        .filter_map(|(value, lifetime)| {
            let later = list.partition_point(|other| other.enqueue_call < lifetime.enqueue_return);
            let overtaken_by = *first.get(later)?;
            let time = list[overtaken_by].dequeue_return;
            (time != NEVER).then_some(Deadline { time, value, overtaken_by })
        })
        .collect();
    deadlines.sort_unstable();
    deadlines
}

/// Adds the dequeues that found the queue empty, each at a moment when no value is certainly in it. A dequeue
/// without such a moment is a conflict.
fn add_empty_dequeues(
    history: &KeyHistory,
    list: &mut Vec<Lifetime>,
    dequeues: &[u32],
) -> Result<(), Conflict> {
    if dequeues.is_empty() {
        return Ok(());
    }
    // The intervals in which the queue was certainly not empty.
    let is_certain = |value: &&Lifetime| value.enqueue_return < value.dequeue_call;
    let mut certain: Vec<&Lifetime> = list.iter().filter(is_certain).collect();
    certain.sort_unstable_by_key(|value| value.enqueue_return);
    let mut nonempty: Vec<(u32, u32)> = Vec::new();
    for value in &certain {
        match nonempty.last_mut() {
            Some((_, end)) if value.enqueue_return < *end => *end = value.dequeue_call.max(*end),
            _ => nonempty.push((value.enqueue_return, value.dequeue_call)),
        }
    }
    let mut empty = Vec::with_capacity(dequeues.len());
    for dequeue in dequeues {
        let operation = &history.operations[*dequeue as usize];
        let (start, end) = (double(operation.call) + 1, double(operation.ret));
        let before = nonempty.partition_point(|(from, _)| *from < start);
        let nonempty_until = before.checked_sub(1).map_or(0, |last| nonempty[last].1);
        let moment = if nonempty_until > start { nonempty_until.saturating_add(1) } else { start };
        if moment >= end {
            let interval = |(value, index): (&&Lifetime, u32)| {
                (value.enqueue_return + 1, value.dequeue_call.saturating_add(1), index)
            };
            let values = Cover::new(certain.iter().zip(0..).map(interval)).find(start, end);
            let ops = values.iter().flat_map(|value| certain[*value as usize].ops());
            return Err(Conflict::between(ops.chain([*dequeue])));
        }
        empty.push(Lifetime::of_empty(moment, *dequeue));
    }
    list.append(&mut empty);
    Ok(())
}

/// An order of the values that respects both interval orders. Two values that each must precede the other are
/// a conflict.
fn order_values(list: &[Lifetime]) -> Result<Vec<u32>, Conflict> {
    let mut orders = [
        IntervalOrder::new(list, |value| value.enqueue_call, |value| value.enqueue_return),
        IntervalOrder::new(list, |value| value.dequeue_call, |value| value.dequeue_return),
    ];
    // In how many of the two orders a value has no predecessor left.
    let mut free_in = vec![0_u8; list.len()];
    let mut is_placed = vec![false; list.len()];
    let mut ready = Vec::new();
    let mut placed = Vec::with_capacity(list.len());
    loop {
        for order in &mut orders {
            order.advance(&is_placed, |value| {
                free_in[value as usize] += 1;
                if free_in[value as usize] == 2 {
                    ready.push(value);
                }
            });
        }
        let Some(next) = ready.pop() else { break };
        is_placed[next as usize] = true;
        placed.push(next);
    }
    if placed.len() == list.len() {
        return Ok(placed);
    }
    let first = orders.iter().filter_map(|order| order.returns.get(order.next_return));
    Err(Conflict::between(first.flat_map(|(_, value)| list[*value as usize].ops())))
}

/// One of the two interval orders: calls and returns with their values, sorted by time.
struct IntervalOrder {
    calls: Vec<(u32, u32)>,
    returns: Vec<(u32, u32)>,
    next_call: usize,
    next_return: usize,
}

impl IntervalOrder {
    fn new(
        list: &[Lifetime],
        call: impl Fn(&Lifetime) -> u32,
        ret: impl Fn(&Lifetime) -> u32,
    ) -> IntervalOrder {
        let mut calls: Vec<(u32, u32)> = list.iter().map(call).zip(0..).collect();
        let mut returns: Vec<(u32, u32)> = list.iter().map(ret).zip(0..).collect();
        calls.sort_unstable();
        returns.sort_unstable();
        IntervalOrder { calls, returns, next_call: 0, next_return: 0 }
    }

    /// Reports the values that have no predecessor left in this order.
    fn advance(&mut self, is_placed: &[bool], mut report: impl FnMut(u32)) {
        while self.returns.get(self.next_return).is_some_and(|(_, value)| is_placed[*value as usize]) {
            self.next_return += 1;
        }
        let first_return = self.returns.get(self.next_return).map_or(NEVER, |(ret, _)| *ret);
        while let Some((_, value)) = self.calls.get(self.next_call).filter(|(call, _)| *call <= first_return)
        {
            report(*value);
            self.next_call += 1;
        }
    }
}

/// Converts an order of values, each given as its enqueue and dequeue, into an order of operations.
///
/// [`NO_OP`] stands for the dequeue of a value that stays, and for the enqueue of a dequeue that found the
/// queue empty.
pub(crate) fn order_queue(operations: &[Operation], values: &[(u32, u32)]) -> Vec<u32> {
    let mut ops = Vec::with_capacity(operations.len());
    // Each part ends with a dequeue that found the queue empty, except perhaps the last.
    for part in values.split_inclusive(|(enqueue, _)| *enqueue == NO_OP) {
        let empty = part.last().filter(|(enqueue, _)| *enqueue == NO_OP);
        order_part(operations, &part[..part.len() - usize::from(empty.is_some())], &mut ops);
        ops.extend(empty.map(|(_, dequeue)| dequeue));
    }
    ops
}

/// Orders the enqueues and dequeues of values that are in order: each dequeue as early as possible, but after
/// every enqueue that returned before the dequeue was called.
fn order_part(operations: &[Operation], values: &[(u32, u32)], ops: &mut Vec<u32>) {
    // `first_return[i]` is the earliest return of the enqueues in `values[i..]`.
    let mut first_return = vec![NEVER; values.len() + 1];
    for (index, (enqueue, _)) in values.iter().enumerate().rev() {
        first_return[index] = first_return[index + 1].min(operations[*enqueue as usize].ret);
    }
    let dequeues = values.iter().map(|(_, dequeue)| *dequeue).enumerate();
    let mut dequeues = dequeues.filter(|(_, dequeue)| *dequeue != NO_OP).peekable();
    for (enqueued, first_return) in first_return.into_iter().enumerate() {
        while let Some((_, dequeue)) = dequeues.next_if(|(index, dequeue)| {
            *index < enqueued && operations[*dequeue as usize].call < first_return
        }) {
            ops.push(dequeue);
        }
        ops.extend(values.get(enqueued).map(|(enqueue, _)| enqueue));
    }
}
