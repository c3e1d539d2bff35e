//! The client operations of a history in a compact form.

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Time};

/// The outcome of an operation. The scripts use its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Ok = 0,
    Fail = 1,
    Info = 2,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    /// The index of its invocation.
    pub(crate) invoke: u64,
    /// The index of its completion.
    pub(crate) completion: Option<u64>,
    /// The time of the invocation in nanoseconds.
    pub(crate) from: u64,
    /// The time of the completion in nanoseconds; `None` if the history ends first.
    pub(crate) to: Option<u64>,
    pub(crate) outcome: Outcome,
}

impl Operation {
    /// Looks up the invocation in the operation's history.
    pub(crate) fn invocation<'h>(&self, history: &'h History) -> &'h Op {
        history.op(self.invoke).expect("an operation belongs to the history it was made from")
    }
}

/// The client operations of a history, in order of their invocations.
#[derive(Debug)]
pub(crate) struct Operations(pub(crate) Vec<Operation>);

impl Operations {
    pub(crate) fn new(history: &History) -> Operations {
        let operation = |pair: Pair<'_>| Operation {
            invoke: pair.invoke.index,
            completion: pair.completion.map(|op| op.index),
            from: pair.invoke.time.0,
            // A file from another tool may contain a completion that is earlier than its invocation.
            to: pair.completion.map(|op| op.time.max(pair.invoke.time).0),
            outcome: match pair.outcome() {
                Kind::Ok => Outcome::Ok,
                Kind::Fail => Outcome::Fail,
                Kind::Info | Kind::Invoke => Outcome::Info,
            },
        };
        Operations(history.pairs().map(operation).collect())
    }
}

pub(crate) fn micros(time: Time) -> u64 {
    time.0 / 1000
}

/// Maximum and minimum number of buckets. A bucket of the page is about four pixels wide.
const MAX_BUCKETS: u64 = 240;
const FEWEST_BUCKETS: u64 = 24;

/// Minimum width of a bucket, in microseconds.
const NARROWEST: u64 = 1_000;

/// The width of a bucket, in microseconds, for about `each` operations in every bucket.
pub(crate) fn bucket_width(end: Time, operations: usize, each: u64) -> u64 {
    let buckets = (operations as u64 / each).clamp(FEWEST_BUCKETS, MAX_BUCKETS);
    (micros(end) / buckets + 1).max(NARROWEST)
}
