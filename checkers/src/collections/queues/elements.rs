//! The enqueues and dequeues of each element.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, Kind, Phase, Value};

use crate::anomalies::{anomaly, completed, wrong};
use crate::describe::returned;
use crate::sort::OrderBy;
use crate::values::{ValueId, ValueTable};

/// One queue.
#[derive(Debug, Default)]
pub(super) struct Queue<'h> {
    pub(super) elements: BTreeMap<ValueId, Element<'h>>,
    /// The operations that found the queue empty, in invocation order.
    pub(super) found_empty: Vec<Pair<'h>>,
    /// The invocation indices of indeterminate dequeues. Each may have taken an element.
    pub(super) open_dequeues: Vec<u64>,
    /// The invocation indices of indeterminate drains. Each may have taken any number of elements.
    pub(super) open_drains: Vec<u64>,
    /// The invocation index of the first of the final receives, which empty the queue at the end of the run.
    pub(super) first_final: Option<u64>,
}

/// All equal elements of a queue.
#[derive(Debug, Default)]
pub(super) struct Element<'h> {
    pub(super) value: Value,
    /// The enqueues of this element, in the order in which they began.
    pub(super) enqueues: Vec<Pair<'h>>,
    /// The dequeues and drains that returned the element, once for each time, in the order in which they
    /// ended.
    pub(super) dequeues: Vec<Pair<'h>>,
    /// Number of operations that may have removed the element from the queue.
    removals: usize,
    /// The successful operations that should have removed the element, in the order in which they began.
    pub(super) confirmed_removals: Vec<Pair<'h>>,
}

/// Why an element cannot have been dequeued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// No operation enqueued it.
    Phantom,
    /// All its enqueues failed.
    Aborted,
    /// It was enqueued later.
    Future,
    /// It was dequeued more often than enqueued.
    Duplicate,
}

impl<'h> Queue<'h> {
    fn element(&mut self, value: &Value, values: &mut ValueTable) -> &mut Element<'h> {
        let empty = || Element { value: value.clone(), ..Element::default() };
        self.elements.entry(values.intern(value)).or_insert_with(empty)
    }

    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    pub(super) fn add(&mut self, pair: Pair<'h>, values: &mut ValueTable) -> Result<usize, String> {
        let result = pair.completion.map(|op| &op.value);
        let mut kept = 1;
        match (pair.invoke.f.as_str(), pair.outcome(), result) {
            ("enqueue", ..) if pair.invoke.value.is_null() => {
                return Err(wrong(
                    &pair,
                    "null cannot be enqueued: a dequeue returns it from an empty queue",
                ));
            }
            ("enqueue", ..) => self.element(&pair.invoke.value, values).enqueues.push(pair),
            ("dequeue", Kind::Info | Kind::Invoke, _) => self.open_dequeues.push(pair.invoke.index),
            ("drain", Kind::Info | Kind::Invoke, _) => self.open_drains.push(pair.invoke.index),
            ("dequeue", Kind::Fail, _) if is_empty_error(&pair) => self.found_empty.push(pair),
            ("dequeue" | "drain", Kind::Fail, _) => {}
            ("dequeue", Kind::Ok, None | Some(Value::Null)) => self.found_empty.push(pair),
            ("dequeue", Kind::Ok, Some(value)) => {
                let element = self.element(value, values);
                element.dequeue(pair);
                element.confirmed_removals.push(pair);
            }
            ("drain", Kind::Ok, Some(Value::Array(list))) => {
                for value in list {
                    self.element(value, values).dequeue(pair);
                }
                kept += list.len();
                self.found_empty.push(pair);
            }
            ("drain", Kind::Ok, _) => return Err(wrong(&pair, "a drain returns a list of elements")),
            (other, ..) => return Err(wrong(&pair, format!("a queue has no operation `{other}`"))),
        }
        Ok(kept * size_of::<Pair<'_>>() * 2)
    }

    /// Like `add`, for a queue that keeps elements until an `ack`. Elements hidden by earlier receives are
    /// visible again when the final receives begin.
    pub(super) fn add_with_acks(&mut self, pair: Pair<'h>, values: &mut ValueTable) -> Result<usize, String> {
        let element = |delivery: &'h Value| delivery.get("value").unwrap_or(delivery);
        let is_final = pair.invoke.f == "receive" && pair.invoke.phase() == Phase::Final;
        self.first_final = self.first_final.or(is_final.then_some(pair.invoke.index));
        let is_draining = self.first_final.is_some();
        match (pair.invoke.f.as_str(), pair.outcome(), returned(&pair).map(element)) {
            ("enqueue", ..) => return self.add(pair, values),
            ("ack", outcome @ (Kind::Ok | Kind::Info), _) => {
                let element = self.element(element(&pair.invoke.value), values);
                element.removals += 1;
                element.confirmed_removals.extend((outcome == Kind::Ok).then_some(pair));
            }
            ("receive", Kind::Info, _) if is_draining => self.open_dequeues.push(pair.invoke.index),
            ("receive", _, Some(Value::Null)) => self.found_empty.extend(is_final.then_some(pair)),
            ("receive", _, Some(value)) if is_draining => self.element(value, values).dequeue(pair),
            ("receive", _, Some(value)) => self.element(value, values).dequeues.push(pair),
            ("ack" | "receive", ..) => {}
            (other, ..) => return Err(wrong(&pair, format!("this queue has no operation `{other}`"))),
        }
        Ok(size_of::<Pair<'_>>() * 2)
    }
}

/// Whether a dequeue failed because the queue was empty, which Jepsen's clients report with errors such as
/// `empty` or `exhausted`. The whole message must match, because `pool exhausted` or `empty reply` says
/// nothing about the queue.
fn is_empty_error(pair: &Pair<'_>) -> bool {
    let error = pair.completion.and_then(|op| op.error.as_deref()).unwrap_or_default().to_lowercase();
    let words = error.split(|c: char| !c.is_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !["", "the", "queue", "is", "was"].contains(word)).collect();
    matches!(words[..], ["empty" | "exhausted"])
}

impl<'h> Element<'h> {
    fn dequeue(&mut self, pair: Pair<'h>) {
        self.dequeues.push(pair);
        self.removals += 1;
    }

    /// The enqueues that may have happened.
    fn possible(&self) -> impl Iterator<Item = &Pair<'h>> {
        self.enqueues.iter().filter(|pair| pair.outcome() != Kind::Fail)
    }

    /// The enqueues that happened.
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &Pair<'h>> {
        self.enqueues.iter().filter(|pair| pair.outcome() == Kind::Ok)
    }

    /// The acknowledged enqueues without a matching removal. Removals match the enqueues that ended first.
    pub(super) fn never_dequeued(&self) -> Vec<Pair<'h>> {
        let mut acknowledged: Vec<Pair<'h>> = self.acknowledged().copied().collect();
        acknowledged.order_by(completed);
        acknowledged.drain(..self.removals.min(acknowledged.len()));
        acknowledged
    }

    /// The dequeues that no enqueue explains, each with the reason. An enqueue can explain any dequeue that
    /// ended after the enqueue began, so greedy matching leaves the fewest dequeues unexplained.
    pub(super) fn faults(&self) -> Vec<(Fault, Pair<'h>)> {
        let begun: Vec<u64> = self.possible().map(|pair| pair.invoke.index).collect();
        let mut explained = 0;
        let mut faults = Vec::new();
        for dequeue in &self.dequeues {
            let possible = begun.partition_point(|index| *index < completed(dequeue));
            if explained < possible {
                explained += 1;
                continue;
            }
            let fault = match (possible, begun.len(), self.enqueues.len()) {
                (1.., _, _) => Fault::Duplicate,
                (0, 1.., _) => Fault::Future,
                (0, 0, 1..) => Fault::Aborted,
                (0, 0, 0) => Fault::Phantom,
            };
            faults.push((fault, *dequeue));
        }
        faults
    }

    /// Number of dequeues that only indeterminate enqueues explain.
    pub(super) fn recovered(&self) -> usize {
        let explained = self.dequeues.len() - self.faults().len();
        explained.saturating_sub(self.acknowledged().count())
    }

    /// The anomaly of a dequeue that no enqueue explains.
    pub(super) fn anomaly(&self, fault: Fault, dequeue: Pair<'h>) -> Anomaly {
        let index = |pair: Option<&Pair<'_>>| pair.map_or(0, |pair| pair.invoke.index);
        let mut ops = Vec::new();
        let reason = match fault {
            Fault::Phantom => "but no operation enqueued it".to_owned(),
            Fault::Aborted => {
                let first = self.enqueues.first();
                ops.extend(first);
                format!("but its enqueue (op {}) failed, so it did not happen", index(first))
            }
            Fault::Future => {
                let later = self.possible().next();
                ops.extend(later);
                format!("but its enqueue (op {}) began later", index(later))
            }
            Fault::Duplicate => {
                let before = |pair: &&Pair<'h>| pair.invoke.index < completed(&dequeue);
                let enqueues: Vec<Pair<'h>> = self.possible().filter(before).copied().collect();
                // One earlier dequeue for each enqueue proves it, however often the element was returned.
                let earlier = self.dequeues.partition_point(|other| completed(other) < completed(&dequeue));
                ops.extend(&self.dequeues[earlier.saturating_sub(enqueues.len())..earlier]);
                ops.extend(&enqueues);
                let times =
                    if enqueues.len() == 1 { "once".to_owned() } else { format!("{} times", enqueues.len()) };
                format!("but it was enqueued at most {times}, and dequeued as often before")
            }
        };
        ops.push(dequeue);
        let because = format!("{} was dequeued (op {}), {reason}", self.value, dequeue.invoke.index);
        anomaly(fault.name(), because, ops, [("element".to_owned(), self.value.clone())])
    }
}

impl Fault {
    pub(super) const ALL: [Fault; 4] = [Fault::Phantom, Fault::Aborted, Fault::Future, Fault::Duplicate];

    /// The name of the anomaly.
    pub(super) fn name(self) -> &'static str {
        match self {
            Fault::Phantom => "phantom-dequeue",
            Fault::Aborted => "aborted-dequeue",
            Fault::Future => "future-dequeue",
            Fault::Duplicate => "duplicate-dequeue",
        }
    }
}
