//! The elements that must still come out of queues.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, Op, Time, Value};

use super::{Invocations, key, prune};

/// Queues of unique integers, with the operations `enqueue` and `dequeue`.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    invocations: Invocations,
    by_key: BTreeMap<String, Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The elements that have not come out, in the order of their acknowledgements.
    waiting: Vec<Element>,
    /// The elements that came out while they were not waiting, as before their acknowledgement.
    early: BTreeSet<i64>,
    /// When each dequeue with an unknown outcome began. It may have taken one element.
    unanswered: Vec<Time>,
}

#[derive(Debug)]
struct Element {
    value: i64,
    acknowledged: Time,
    /// When a later dequeue first found the queue empty.
    missed: Option<Time>,
}

impl Queue {
    fn remove(&mut self, value: i64) {
        match self.waiting.iter().position(|element| element.value == value) {
            Some(position) => drop(self.waiting.remove(position)),
            None => drop(self.early.insert(value)),
        }
    }
}

impl Queues {
    pub(crate) fn update(&mut self, thread: usize, op: &Op, keys: &Keys) {
        let invoked = self.invocations.update(thread, op);
        prune(&mut self.by_key, keys);
        let queue = self.by_key.entry(key(op).to_owned()).or_default();
        match (op.f.as_str(), op.kind, op.value.as_i64()) {
            ("enqueue", Kind::Ok, Some(value)) if !queue.early.remove(&value) => {
                queue.waiting.push(Element { value, acknowledged: op.time, missed: None });
            }
            ("dequeue", Kind::Ok, Some(value)) => queue.remove(value),
            ("dequeue", Kind::Ok, None) => {
                for element in queue.waiting.iter_mut().filter(|element| element.acknowledged <= invoked) {
                    element.missed.get_or_insert(op.time);
                }
            }
            ("dequeue", Kind::Info, _) => queue.unanswered.push(invoked),
            _ => {}
        }
    }

    /// Records that an operation other than a `dequeue` has removed this element.
    pub(crate) fn remove(&mut self, op: &Op, element: &Value) {
        if let (Some(queue), Some(value)) = (self.by_key.get_mut(key(op)), element.as_i64()) {
            queue.remove(value);
        }
    }

    /// Whether the queue of this operation has an acknowledged element that has not come out.
    pub(crate) fn has_elements(&self, op: &Op) -> bool {
        self.by_key.get(key(op)).is_some_and(|queue| !queue.waiting.is_empty())
    }

    /// Whether the queue of this operation was ever found empty without more elements than dequeues with an
    /// unknown outcome may have taken by then.
    pub(crate) fn misses_elements(&self, op: &Op) -> bool {
        let Some(queue) = self.by_key.get(key(op)) else { return false };
        let taken = |until: Time| queue.unanswered.iter().filter(|began| **began < until).count();
        let mut missed = queue.waiting.iter().map_while(|element| element.missed).enumerate();
        missed.any(|(earlier, until)| earlier >= taken(until))
    }
}
