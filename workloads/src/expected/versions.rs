//! The versions of registers and lists that are too old for a final read, where other reads may be stale.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, Op, Time, Value};

use super::{Invocations, prune};

/// Registers and lists, with the operations `read` and `write`, or with transactions.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    invocations: Invocations,
    by_key: BTreeMap<String, Object>,
}

#[derive(Debug, Default)]
struct Object {
    is_written: bool,
    /// For a register, when each writer has first seen each value.
    seen: BTreeMap<(String, i64), Time>,
    /// For a register, the values that a writer has seen before it wrote another. Real time alone does not
    /// order the writes at different replicas.
    replaced: BTreeSet<i64>,
    /// For a list, the acknowledged appends that no other has followed, with the times of their ends. A weak
    /// isolation level may lose all but one of them.
    last_appends: Vec<(i64, Time)>,
}

/// The verb, the key and the value of each step of an operation.
fn steps(op: &Op) -> Vec<(&str, String, &Value)> {
    if let Some(key) = &op.key {
        return vec![(if op.f == "read" { "r" } else { "w" }, key.clone(), &op.value)];
    }
    let steps = op.value.as_array().into_iter().flatten();
    steps.filter_map(|step| Some((step[0].as_str()?, step[1].to_string(), &step[2]))).collect()
}

impl Versions {
    pub(crate) fn update(&mut self, thread: usize, op: &Op, keys: &Keys) {
        let invoked = self.invocations.update(thread, op);
        if op.kind != Kind::Ok {
            return;
        }
        prune(&mut self.by_key, keys);
        // A node orders its transactions, and a client its plain reads and writes.
        let writer = op.node.clone().filter(|_| op.key.is_none()).unwrap_or_else(|| op.process.to_string());
        for (verb, key, value) in steps(op) {
            let Some(value) = value.as_i64() else { continue };
            let object = self.by_key.entry(key).or_default();
            object.is_written |= verb != "r";
            if verb == "append" {
                object.last_appends.retain(|(_, ended)| *ended > invoked);
                object.last_appends.push((value, op.time));
                continue;
            }
            if verb == "w" {
                let own = (writer.clone(), i64::MIN)..=(writer.clone(), i64::MAX);
                // The earlier steps of this transaction have its time.
                let earlier = object.seen.extract_if(own, |(_, old), seen| {
                    *old != value && (*seen <= invoked || *seen == op.time)
                });
                object.replaced.extend(earlier.map(|((_, old), _)| old));
            }
            object.seen.entry((writer.clone(), value)).or_insert(op.time);
        }
    }

    /// Whether a read lacks an acknowledged write.
    pub(crate) fn is_behind(&self, read: &Op) -> bool {
        steps(read).into_iter().any(|(_, key, value)| {
            self.by_key.get(&key).filter(|object| object.is_written).is_some_and(|object| match value {
                Value::Array(list) => {
                    object.last_appends.iter().all(|(last, _)| !list.contains(&(*last).into()))
                }
                value => value.as_i64().is_none_or(|value| object.replaced.contains(&value)),
            })
        })
    }
}
