//! Finds the last correct result and the first wrong result of an anomaly in the history.
//!
//! A checker cites the operations that prove an anomaly. That may be a final read, long after the cause.
//! Other reads of the same key often show much more precisely when the data went wrong.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Anomaly, History, Kind, Op, Phase, Time, Value, Verdict};

use super::occurrence::detail;
use super::remainder::REGISTER;

/// The results that may bound the anomalies of one checker.
pub(super) struct Witnesses<'h> {
    history: &'h History,
    checker: String,
    /// The successful completions on each key. A transaction counts for each key that it accesses.
    by_key: BTreeMap<Option<String>, Vec<&'h Op>>,
    /// How long a new element of a set may take to become visible, as it does behind a queue.
    lag: Duration,
}

impl<'h> Witnesses<'h> {
    pub(super) fn new(row: &Verdict, history: &'h History) -> Witnesses<'h> {
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        for op in history.ops().iter().filter(|op| op.kind == Kind::Ok) {
            let keys = micro_ops(op).map(|micro_op| Some(micro_op[1].to_string()));
            for key in keys.chain([op.key.clone()]) {
                by_key.entry(key).or_default().push(op);
            }
        }
        let lag = row.stats.get("stable_latency").and_then(|latency| latency["p95"].as_u64());
        Witnesses {
            history,
            checker: row.checker.clone(),
            by_key,
            lag: Duration::from_nanos(lag.unwrap_or(0)),
        }
    }

    /// The time from the invocation of the last correct operation to the first wrong result. `None` if the
    /// anomaly cites no operation.
    pub(super) fn window(&self, anomaly: &Anomaly) -> Option<(Time, Time)> {
        let cited = impossible(anomaly, self.history)?;
        let earlier = completions(anomaly, self.history).filter(|op| op.index < cited.index);
        let witness = earlier.max_by_key(|op| op.index).unwrap_or(cited);
        // An element may be missing at first only because of lag. It is certainly lost at the last such
        // result.
        let last_missing = detail(anomaly, "last_missing").and_then(|index| completion(self.history, index));
        let cited = last_missing.filter(|last| last.index > cited.index).unwrap_or(cited);
        let (right, wrong) = self.narrow(anomaly, witness, cited);
        let due = if right.f == "add" { cited.time.min(right.time + self.lag) } else { Time::ZERO };
        Some((self.invocation(right).time.min(self.invocation(wrong).time), wrong.time.max(due)))
    }

    /// `None` unless an old value of a register stays: its node returns nothing else up to a final read,
    /// although a later write was acknowledged more than `max_lag` before that read. No lag explains that.
    /// Otherwise, says whether a final read at another node has found a value that is not old.
    pub(super) fn lasting_old_value(
        &self,
        anomaly: &Anomaly,
        final_reads: &Range<u64>,
        max_lag: Duration,
    ) -> Option<bool> {
        let cited = impossible(anomaly, self.history).filter(|op| op.f == "read")?;
        let all = self.by_key.get(&cited.key)?;
        let writes = || all.iter().filter_map(|op| Some((*op, written(op)?)));
        let is_old = |read: &Op, at: Time| {
            let source = writes().find(|(_, value)| **value == read.value).map(|(write, _)| write.index);
            // A write with an unknown outcome may have taken effect after all others.
            let Some(source) = source.or(read.value.is_null().then_some(0)) else { return false };
            let is_overdue = |write: &Op| write.time + max_lag < at;
            writes().any(|(write, _)| self.invocation(write).index >= source && is_overdue(write))
        };
        let reads = || all.iter().filter(|op| op.f == "read");
        let mut later = reads().filter(|op| op.node == cited.node && op.index >= cited.index);
        let last = later.clone().next_back().filter(|last| final_reads.contains(&last.index))?;
        // All values are judged at the same time. An early read of an old value does not show the write.
        let end = self.invocation(last).time;
        let mut others = reads().filter(|read| read.node != cited.node && final_reads.contains(&read.index));
        (later.all(|read| read.value == cited.value) && is_old(last, end))
            .then(|| others.any(|read| !is_old(read, end.max(self.invocation(read).time))))
    }

    /// Whether a final read at any node has found a value under the key of an anomaly.
    pub(super) fn is_found_in_the_end(&self, anomaly: &Anomaly, final_reads: &Range<u64>) -> bool {
        let all = completions(anomaly, self.history).next().and_then(|op| self.by_key.get(&op.key));
        all.into_iter().flatten().any(|op| final_reads.contains(&op.index) && !op.value.is_null())
    }

    /// The last correct result and the first wrong one, between two that the checker has cited.
    fn narrow(&self, anomaly: &Anomaly, witness: &'h Op, cited: &'h Op) -> (&'h Op, &'h Op) {
        let key = cited.key.clone().or_else(|| detail(anomaly, "list"));
        let all = self.by_key.get(&key).map_or(&[][..], Vec::as_slice);
        let position = |event: &Op| all.partition_point(|op| op.index < event.index);
        let mut between = all[position(witness)..position(cited)].iter().copied();
        let precedes = |first: &Op, second: &Op| first.index < self.invocation(second).index;
        // The adds that such a checker cites do not show that all was well. Neither does every read within
        // its bounds.
        if self.checker == "counter" {
            let last_right = detail(anomaly, "last_right").and_then(|index| completion(self.history, index));
            return (last_right.or(all.first().copied()).unwrap_or(witness), cited);
        }
        let shows = |op: &Op| self.shows(anomaly, cited, op);
        let right = between.clone().rfind(|op| precedes(op, cited) && shows(op) == Some(false));
        let right = right.unwrap_or(witness);
        (right, between.find(|op| precedes(right, op) && shows(op) == Some(true)).unwrap_or(cited))
    }

    /// Whether an earlier result on the same key is wrong in the same way as the `cited` one. `None` if it is
    /// no evidence either way.
    fn shows(&self, anomaly: &Anomaly, cited: &Op, op: &Op) -> Option<bool> {
        if let Some(list) = anomaly.details.get("list").and_then(Value::as_str) {
            let list: Value = list.parse().ok()?;
            let read = micro_ops(op).find(|micro_op| micro_op[0] == "r" && micro_op[1] == list)?;
            let element = anomaly.details.get("element")?;
            return Some(read[2].as_array().is_none_or(|elements| !elements.contains(element)));
        }
        let call = self.invocation(cited);
        // In an eventually consistent set, only the final read must show an element. The checkers of records
        // cite the nearest results themselves.
        let is_exact = ["records", "write-once"].contains(&&*self.checker)
            || call.phase() == Phase::Final && cited.key.is_none();
        let is_register = self.checker == REGISTER;
        if is_exact || op.f != cited.f && !is_register {
            None
        } else if anomaly.name == "lost-element" {
            // The checker cites the last read that has the element. A queue with acks may only hide it.
            (op.f == "read" || op.f == "dequeue" && op.value.is_null()).then_some(true)
        } else if is_register || cited.key.is_some() && !anomaly.name.starts_with("lost") {
            let seen = if cited.f == "cas" { &call.value[0] } else { &cited.value };
            Some(op.f == "read" && op.value == *seen)
        } else {
            None
        }
    }

    fn invocation<'a>(&'a self, completion: &'a Op) -> &'a Op {
        self.history.partner_of(completion).unwrap_or(completion)
    }
}

/// The value that an operation has written to a register, or tried to.
pub(super) fn written(op: &Op) -> Option<&Value> {
    match op.f.as_str() {
        "write" | "delete" => Some(&op.value),
        "cas" => op.value.get(1),
        _ => None,
    }
}

/// The parts of a transaction, each a list of verb, key and value. Other operations have none.
fn micro_ops(op: &Op) -> impl Iterator<Item = &Value> {
    op.value.as_array().filter(|_| op.f == "txn").into_iter().flatten()
}

fn completion(history: &History, index: u64) -> Option<&Op> {
    let op = history.op(index)?;
    if op.kind == Kind::Invoke { history.partner_of(op) } else { Some(op) }
}

/// The completions of the operations that show an anomaly.
pub(super) fn completions<'h>(anomaly: &Anomaly, history: &'h History) -> impl Iterator<Item = &'h Op> {
    anomaly.events.iter().filter_map(|index| completion(history, *index))
}

/// The completion of the operation whose result is impossible, or else of the last one.
pub(super) fn impossible<'h>(anomaly: &Anomaly, history: &'h History) -> Option<&'h Op> {
    let named = anomaly.details.get("illegal").and_then(Value::as_u64);
    let last = || completions(anomaly, history).max_by_key(|op| (op.kind != Kind::Info, op.index));
    named.and_then(|index| completion(history, index)).or_else(last)
}
