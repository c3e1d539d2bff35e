//! Guesses where a value comes from that no operation has written to its key.

use rashomon_core::{Anomaly, History, Kind, Op, Value};

use crate::anomalies::culprit;
use crate::describe::short;

/// Two numbers that differ by at most this share look like one that was rounded, as to six digits.
const ROUNDING: f64 = 1e-5;
/// The operations, and the steps of transactions, that store their argument.
const WRITES: &[&str] = &["w", "write", "put", "cas", "append", "add", "enqueue", "push", "insert", "send"];

/// A value that an operation has tried to store.
struct Write<'h> {
    op: &'h Op,
    key: Option<String>,
    value: &'h Value,
}

/// Whether an anomaly is about a value that no operation has written.
pub(super) fn is_from_nowhere(anomaly: &Anomaly) -> bool {
    let of_collections = ["phantom-element", "phantom-dequeue", "phantom-pop", "phantom-poll"];
    anomaly.name.starts_with("garbage-") || of_collections.contains(&&*anomaly.name)
}

/// The invocation that most likely explains such a value, and a clause that says how.
pub(super) fn likeliest(anomaly: &Anomaly, history: &History) -> Option<(u64, String)> {
    let read = history.op(culprit(anomaly).filter(|_| is_from_nowhere(anomaly))?)?;
    let end = history.partner_of(read)?;
    let found = found_value(anomaly, read, end)?;
    let earlier = &history.ops()[..history.ops().partition_point(|op| op.index < end.index)];
    let latest = |fits: &dyn Fn(&Write<'_>) -> bool| {
        let invocations = earlier.iter().rev().filter(|op| op.kind == Kind::Invoke && op.index != read.index);
        invocations.flat_map(writes).find(|write| fits(write))
    };
    let is_here = |write: &Write<'_>| write.key == anomaly.key;
    let cite =
        |write: &Write<'_>, clause: String| (write.op.index, format!("{clause} (op {})", write.op.index));
    if let Some(write) = latest(&|write| write.value == found && !is_here(write)) {
        return Some(cite(&write, format!("that value was sent for the key {:.60}", write.key.as_ref()?)));
    }
    if let Some(write) = latest(&|write| is_here(write) && may_be_mangled(write.value, found)) {
        return Some(cite(&write, format!("it may be a changed form of {}", short(write.value))));
    }
    let has_failed =
        |write: &Write<'_>| history.partner_of(write.op).is_some_and(|end| end.kind == Kind::Fail);
    let last = latest(&|write| is_here(write) && !has_failed(write))?;
    let is_register = ["w", "write", "put", "cas", "txn"].contains(&&*last.op.f);
    // An excerpt may lack a later write.
    let since = earlier.iter().rev().take_while(|op| op.index >= last.op.index).count();
    let is_last = since as u64 == end.index - last.op.index;
    let clause = format!("the last write of that key that did not fail had {}", short(last.value));
    (is_register && is_last).then(|| cite(&last, clause))
}

/// The value from nowhere.
fn found_value<'a>(anomaly: &'a Anomaly, read: &'a Op, end: &'a Op) -> Option<&'a Value> {
    let marked = anomaly.details.get("marks").and_then(Value::as_array).and_then(|marks| marks.last());
    let named = anomaly.details.get("element").or(marked.map(|mark| &mark["value"]));
    let value = named.unwrap_or(if read.f == "cas" { &read.value[0] } else { &end.value });
    (value.is_number() || value.is_string()).then_some(value)
}

/// The values that an invocation stores.
fn writes(op: &Op) -> Vec<Write<'_>> {
    let is_write = |f: &str| WRITES.contains(&f);
    let of_step = |step| {
        let [verb, key, value] = &Value::as_array(step)?[..] else { return None };
        let key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        is_write(verb.as_str()?).then_some(Write { op, key: Some(key), value })
    };
    let mut all: Vec<Write<'_>> =
        op.value.as_array().into_iter().flatten().rev().filter_map(of_step).collect();
    if all.is_empty() && is_write(&op.f) {
        all.push(Write {
            op,
            key: op.key.clone(),
            value: if op.f == "cas" { &op.value[1] } else { &op.value },
        });
    }
    all
}

/// Whether a program that has rounded or cut a value, or changed its type, may return `found` for it.
fn may_be_mangled(written: &Value, found: &Value) -> bool {
    let number = |value: &Value| value.as_f64().or_else(|| value.as_str()?.parse().ok());
    let is_rounded = number(written).zip(number(found)).is_some_and(|(written, found)| {
        let is_round = found % 10.0 == 0.0 || found.total_cmp(&f64::from(written as f32)).is_eq();
        found.total_cmp(&written).is_eq() || is_round && (written - found).abs() <= written.abs() * ROUNDING
    });
    let is_wrapped =
        written.as_i64().zip(found.as_i64()).is_some_and(|(written, found)| written as u32 == found as u32);
    let is_cut = written
        .as_str()
        .zip(found.as_str())
        .is_some_and(|(written, found)| !found.is_empty() && written.starts_with(found));
    written != found && (is_rounded || is_wrapped || is_cut)
}
