//! The conventions of Jepsen's and Maelstrom's workloads for the values of ops.

use std::collections::BTreeMap;

use rashomon_core::{HistoryError, Kind, Op, Phase, Process, Value};

use super::Entry;
use super::op::text_of;
use crate::formats::Format;
use crate::formats::verbs::needs_argument;

/// The tag of Jepsen's pairs of a key and a value.
pub(in crate::formats) const TUPLE: &str = "jepsen.independent/tuple";

/// Whether the value of an op is a list of micro-ops, such as `[[:append 1 2] [:r 3 nil]]`.
pub(in crate::formats) fn is_transaction(value: &Value) -> bool {
    let is_micro_op = |value: &Value| match value.as_array().map(Vec::as_slice) {
        Some([verb, _, _]) => verb.is_string(),
        Some([verb, ..]) => verb == "r" || verb == "poll",
        _ => false,
    };
    matches!(value, Value::Array(list) if !list.is_empty() && list.iter().all(is_micro_op))
}

fn micro_ops(transaction: &mut Value) -> impl Iterator<Item = &mut Vec<Value>> {
    transaction.as_array_mut().into_iter().flatten().filter_map(Value::as_array_mut)
}

/// A transaction as it was requested: its reads and polls have no results, and its messages no offsets.
pub(in crate::formats) fn without_results(mut transaction: Value) -> Value {
    for micro_op in micro_ops(&mut transaction) {
        match micro_op.as_mut_slice() {
            [verb, _, result] if verb == "r" || verb == "read" => *result = Value::Null,
            [verb, _, sent] if verb == "send" && sent.get(1).is_some() => *sent = sent[1].take(),
            [verb, _] if verb == "poll" => micro_op.truncate(1),
            _ => {}
        }
    }
    transaction
}

fn is_short_read(micro_op: &[Value]) -> bool {
    micro_op.len() == 2 && micro_op[0] == "r"
}

/// Expands `[:r k]` to `[:r k nil]`, which is how Jepsen's checker Elle interprets it.
pub(super) fn extend_short_reads(value: &mut Value) {
    if is_transaction(value) {
        micro_ops(value).filter(|parts| is_short_read(parts)).for_each(|read| read.push(Value::Null));
    }
}

/// Converts values from the conventions of Jepsen and Maelstrom to the form that Rashomon's checkers expect.
pub(super) fn interpret(
    entries: &mut [Entry],
    format: Format,
    notes: &mut Vec<String>,
) -> Result<(), HistoryError> {
    let mut clients: Vec<&mut Entry> = entries.iter_mut().filter(|entry| entry.is_client()).collect();
    if split_keys(&mut clients)? {
        notes.push("values were read as pairs of a key and a value".to_owned());
    }
    if format == Format::JepsenText && infer_final_reads(&mut clients) {
        notes.push(
            "this format does not mark final reads; the last read of each process was taken as one"
                .to_owned(),
        );
    }
    let mut echoes: BTreeMap<Process, Value> = BTreeMap::new();
    for Entry { op, is_final, is_verbatim, .. } in clients {
        match (op.kind, op.f.as_str()) {
            (Kind::Invoke, "read") if *is_final && op.value.is_null() => op.value = Phase::Final.into(),
            (Kind::Invoke, "echo") => drop(echoes.insert(op.process, op.value.clone())),
            // Maelstrom records the whole body of the reply.
            (Kind::Ok, "echo") if !*is_verbatim && echoes.get(&op.process) != Some(&op.value) => {
                if let Some(echo) = op.value.get_mut("echo") {
                    op.value = echo.take();
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Marks the final reads of a set or counter, if it ends as Maelstrom's tests do: each process that has not
/// crashed reads after the last update. Returns whether it does.
fn infer_final_reads(entries: &mut [&mut Entry]) -> bool {
    let update = entries.iter().rposition(|entry| entry.op.f != "read");
    let Some(update) = update.filter(|last| matches!(entries[*last].op.f.as_str(), "add" | "broadcast"))
    else {
        return false;
    };
    let mut last: BTreeMap<Process, usize> = BTreeMap::new();
    for (position, Entry { op, .. }) in entries.iter().enumerate() {
        match op.kind {
            Kind::Invoke => drop(last.insert(op.process, position)),
            Kind::Info => drop(last.remove(&op.process)),
            Kind::Ok | Kind::Fail => {}
        }
    }
    let are_final = !last.is_empty() && last.values().all(|position| *position > update);
    for position in last.into_values() {
        entries[position].is_final = are_final;
    }
    are_final
}

/// Splits the values of Jepsen's `independent` tests into keys and values. Returns whether there was any key.
fn split_keys(entries: &mut [&mut Entry]) -> Result<bool, HistoryError> {
    // A tool that tags pairs tags all of them.
    let all_are_pairs =
        !entries.iter().any(|entry| entry.is_tuple || entry.is_verbatim) && has_untagged_pairs(entries);
    let mut open: BTreeMap<Process, Option<String>> = BTreeMap::new();
    let mut are_strings: BTreeMap<String, bool> = BTreeMap::new();
    let mut any = false;
    for Entry { op, line, is_tuple, is_verbatim, .. } in entries {
        let invoked = if op.kind == Kind::Invoke { None } else { open.remove(&op.process).flatten() };
        if let Value::Array(pair) = &mut op.value
            && let [key, value] = pair.as_mut_slice()
            && (all_are_pairs || *is_tuple)
        {
            let (is_string, key) = (key.is_string(), text_of(key));
            if op.kind == Kind::Invoke && *are_strings.entry(key.clone()).or_insert(is_string) != is_string {
                let reason = format!(
                    "the file has the keys {key:.80} and \"{key:.80}\"; keys are kept as strings, so the two \
                     would be equal"
                );
                return Err(HistoryError::at(*line, reason));
            }
            // Some tools return a bare value for an op that was invoked with a pair.
            if op.kind == Kind::Invoke || *is_tuple || invoked.as_deref() == Some(&key) {
                (op.key, op.value) = (Some(key), value.take());
                if !*is_verbatim {
                    extend_short_reads(&mut op.value);
                }
                any = true;
            }
        }
        if op.key.is_none() {
            op.key = invoked;
        }
        if op.kind == Kind::Invoke {
            open.insert(op.process, op.key.clone());
        }
    }
    Ok(any)
}

/// Guesses whether values are `[key value]` pairs although they have no tag. They are if all operations of
/// some name [look like that](looks_like_pair). If there are reads, dequeues or pops, they alone decide.
fn has_untagged_pairs(entries: &[&mut Entry]) -> bool {
    let mut are_pairs: BTreeMap<&str, bool> = BTreeMap::new();
    for op in entries.iter().map(|entry| &entry.op).filter(|op| shows_pair(op)) {
        *are_pairs.entry(&op.f).or_insert(true) &= looks_like_pair(op);
    }
    let decisive = ["read", "dequeue", "pop"].into_iter().find_map(|f| are_pairs.get(f).copied());
    decisive.unwrap_or_else(|| are_pairs.into_values().any(|are_pairs| are_pairs))
}

/// Whether this is the event of its operation that shows a pair. The argument of `contains` may be anything.
fn shows_pair(op: &Op) -> bool {
    op.kind == if op.f == "contains" { Kind::Ok } else { Kind::Invoke }
}

/// Whether the value of an op makes sense only as a pair of a key and a value.
fn looks_like_pair(op: &Op) -> bool {
    let Some([key, value]) = op.value.as_array().map(Vec::as_slice) else { return false };
    let is_name = key.is_number() || key.is_string();
    match op.f.as_str() {
        "cas" => is_name && value.is_array(),
        "contains" => value.is_boolean(),
        f => !needs_argument(f) && value.is_null() || is_name && is_transaction(value),
    }
}

/// Whether one of these conventions could change the value of the op when it is written and read again.
pub(in crate::formats) fn is_ambiguous(op: &Op) -> bool {
    let mut micro_ops = op.value.as_array().into_iter().flatten().filter_map(Value::as_array);
    shows_pair(op) && op.key.is_none() && looks_like_pair(op)
        || op.f == "echo" && op.value.get("echo").is_some()
        || micro_ops.any(|parts| is_short_read(parts))
}
