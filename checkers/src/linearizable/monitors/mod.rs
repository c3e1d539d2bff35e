//! *Monitors*: algorithms that check linearizability in near-linear time, for special cases.
//!
//! Checking linearizability is hard in general because one value may be present many times. Where each value
//! is inserted or written only once, each result determines *when* its operation could take effect, and
//! sorting replaces searching.
//!
//! A monitor looks at the operations on a key, and leaves the key to the search when its conditions are not
//! met. Its results are checked like those of the search: an order is replayed, and a conflict is reduced to
//! a minimal core.

mod cover;
mod cover_tree;
mod events;
mod values;

mod counter;
mod deletes;
mod register;

mod pending_removals;
mod priority_queue;
mod queue;
mod stack;

mod grow_only;
mod set;

use super::key_history::{KeyHistory, NO_OP, Operation, sorted};
use crate::linearizable::ObjectType;

pub(crate) use queue::order_queue;

/// A few operations that no order explains, whatever the other operations are, apart from the deletes of a
/// register. Sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) ops: Vec<usize>,
    /// The return at which the monitor failed, if it follows the events in their order.
    stuck: Option<u32>,
}

impl Conflict {
    /// A conflict between these operations; [`NO_OP`] is ignored.
    fn between(ops: impl IntoIterator<Item = u32>) -> Conflict {
        let ops = ops.into_iter().filter(|op| *op != NO_OP).map(|op| op as usize);
        Conflict { ops: sorted(ops.collect()), stuck: None }
    }

    /// The return that completes this conflict, which was found in the prefix up to the return `last`.
    pub(crate) fn last_result(&self, history: &KeyHistory, last: u32) -> Option<u32> {
        self.stuck.or_else(|| history.last_result(&self.ops, last).map(|op| history.operations[op].ret))
    }
}

/// The result of a monitor: a valid order of the operations, or a few operations that have no valid order.
pub(crate) type Decision = Result<Vec<u32>, Conflict>;

/// Finds two positions in `order` that contradict real time: the second operation returned before the first
/// was called.
fn find_reversal(history: &KeyHistory, order: impl Iterator<Item = u32>) -> Option<(usize, usize)> {
    let mut latest = (0, 0);
    for (place, op) in order.enumerate() {
        let Operation { call, ret, .. } = history.operations[op as usize];
        if ret < latest.0 {
            return Some((latest.1, place));
        }
        latest = latest.max((call, place));
    }
    None
}

/// Checks a key. The error says why the key is left to the search.
type Check = fn(&KeyHistory) -> Result<Decision, &'static str>;

/// A near-linear algorithm for one type of object.
struct Monitor {
    name: &'static str,
    /// The condition under which this monitor applies, for the verdict's statistics.
    reason: &'static str,
    /// The approximate memory that it needs for each operation.
    bytes_per_op: usize,
    check: Check,
}

impl Monitor {
    fn of(history: &KeyHistory) -> Monitor {
        let monitor = |name, reason, bytes_per_op, check| Monitor { name, reason, bytes_per_op, check };
        match history.object.object_type() {
            ObjectType::Register => {
                monitor("register-monitor", "each value was written only once", 48, register::check)
            }
            ObjectType::Queue => {
                monitor("queue-monitor", "each value was enqueued only once", 52, queue::check)
            }
            ObjectType::Stack => {
                monitor("stack-monitor", "each value was pushed only once", 112, stack::check)
            }
            ObjectType::PriorityQueue => {
                let reason = "each value was inserted only once";
                monitor("priority-queue-monitor", reason, 72, priority_queue::check)
            }
            ObjectType::Set => {
                let reason = "each operation returned whether it found the element";
                monitor("set-monitor", reason, 176, set::check)
            }
            ObjectType::GrowOnlySet | ObjectType::GrowOnlyList => {
                monitor("growing-monitor", "each element was added only once", 64, grow_only::check)
            }
        }
    }
}

/// Checks a key. Also returns the monitor's name and reason. The error says why no monitor applies.
pub(crate) fn check(history: &KeyHistory) -> Result<((&'static str, &'static str), Decision), &'static str> {
    if let Some(conflict) = counter::find_conflict(history) {
        return Ok((("counter-monitor", "no amount is negative"), Err(conflict)));
    }
    let Monitor { name, reason, check, .. } = Monitor::of(history);
    let decision = check(history).or_else(|why| pending_removals::check(history, check).ok_or(why))?;
    Ok(((name, reason), decision))
}

/// The approximate memory that the monitor of a key needs.
pub(crate) fn bytes(history: &KeyHistory) -> usize {
    history.operations.len() * Monitor::of(history).bytes_per_op
}
