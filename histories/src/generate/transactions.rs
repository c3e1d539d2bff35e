//! A database of lists or registers, strictly serializable up to the violation.

use std::collections::BTreeMap;

use rashomon_core::{Op, Value};
use serde_json::json;

use super::config::{RandomNumbers, Violation};
use super::generator::{Invocation, Object, Outcome};
use super::registers::GARBAGE;

/// How many keys are in use at a time.
const KEYS: u64 = 10;
/// The number of reads and writes in a transaction.
const MICRO_OPS: u64 = 4;
/// The number of writes after which a new key replaces a key.
const WRITES: u64 = 32;

/// The objects under the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Objects {
    Lists,
    Registers,
}

/// A database that executes one transaction at a time.
pub(super) struct Database {
    objects: Objects,
    /// All values written under a key, in order, without keys that no open transaction can use.
    log: BTreeMap<u64, Vec<i64>>,
    /// The keys in use, and how many writes of each were invoked.
    active: Vec<(u64, u64)>,
    next_key: u64,
    kept: usize,
    /// The key and value of a failed transaction's write, which a later transaction will wrongly read.
    aborted: Option<(u64, i64)>,
}

impl Database {
    pub(super) fn new(objects: Objects, clients: u64) -> Database {
        Database {
            objects,
            log: BTreeMap::new(),
            active: (0..KEYS).map(|key| (key, 0)).collect(),
            next_key: KEYS,
            kept: (KEYS * 4 + clients * MICRO_OPS) as usize,
            aborted: None,
        }
    }

    fn verb(&self) -> &'static str {
        match self.objects {
            Objects::Lists => "append",
            Objects::Registers => "w",
        }
    }

    /// Executes a transaction. If `wrong` is given, reads of its key return what its function makes of the
    /// written values.
    fn execute(&mut self, op: &Op, wrong: Option<(u64, &WrongRead)>) -> Outcome {
        let mut done = Vec::new();
        for micro_op in op.value.as_array().into_iter().flatten() {
            let (key, value) = parts(micro_op);
            if let Some(value) = value {
                self.log.entry(key).or_default().push(value);
                done.push(micro_op.clone());
                continue;
            }
            let written = self.log.get(&key).map_or(&[][..], Vec::as_slice);
            let wrong = wrong.filter(|(target, _)| *target == key).map(|(_, read)| read(written));
            let values = wrong.as_deref().unwrap_or(written);
            done.push(match self.objects {
                Objects::Lists => json!(["r", key, values]),
                Objects::Registers => json!(["r", key, values.last()]),
            });
        }
        while self.log.len() > self.kept {
            self.log.pop_first();
        }
        Outcome::ok(done)
    }
}

/// What a wrong read returns instead of the values that were written.
type WrongRead = dyn Fn(&[i64]) -> Vec<i64>;

/// The key and the value of a micro-op; a read has no value.
fn parts(micro_op: &Value) -> (u64, Option<i64>) {
    (micro_op[1].as_u64().unwrap_or_default(), micro_op[2].as_i64())
}

impl Object for Database {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        let verb = self.verb();
        let micro_op = |_| {
            let place = random.below(KEYS) as usize;
            if random.below(2) == 0 {
                return json!(["r", self.active[place].0, null]);
            }
            if self.active[place].1 == WRITES {
                self.active[place] = (self.next_key, 0);
                self.next_key += 1;
            }
            self.active[place].1 += 1;
            let (key, value) = self.active[place];
            json!([verb, key, value])
        };
        Invocation::new("txn", (0..MICRO_OPS).map(micro_op).collect::<Value>())
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        self.execute(op, None)
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        let micro_ops: Vec<(u64, Option<i64>)> = op.value.as_array()?.iter().map(parts).collect();
        let writes = |key: u64| micro_ops.iter().any(|(other, value)| *other == key && value.is_some());
        let length = |key: &u64| self.log.get(key).map_or(0, Vec::len) as u64;
        // A key with enough writes that this transaction only reads.
        let reads = |least: u64| {
            let keys = micro_ops.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| *key);
            let mut keys = keys.filter(|key| !writes(*key) && length(key) >= least);
            keys.next()
        };
        let (key, read): (u64, Box<WrongRead>) = match violation {
            Violation::Garbage => (reads(0)?, Box::new(|values| [values, &[GARBAGE]].concat())),
            Violation::StaleRead => {
                (reads(WRITES / 2)?, Box::new(|values| values[..values.len() / 4].to_vec()))
            }
            Violation::Duplicate => (reads(2)?, Box::new(|values| [values, &values[..1]].concat())),
            Violation::IncompatibleOrder => {
                let key = reads(4).filter(|key| length(key) < WRITES - 4)?;
                (key, Box::new(|values| [&[values[1], values[0]][..], &values[2..]].concat()))
            }
            Violation::Internal => {
                // A read after a write of the same transaction returns the values before it.
                let own = |place: &usize| {
                    let (key, value) = micro_ops[*place];
                    value.is_none() && micro_ops[..*place].iter().any(|(k, v)| *k == key && v.is_some())
                };
                let (key, _) = micro_ops[(0..micro_ops.len()).find(own)?];
                let before = self.log.get(&key).cloned().unwrap_or_default();
                (key, Box::new(move |_| before.clone()))
            }
            Violation::AbortedRead => {
                let Some((key, value)) = self.aborted else {
                    let (key, value) = micro_ops.iter().find_map(|(key, value)| Some((*key, (*value)?)))?;
                    self.aborted = (length(&key) <= WRITES / 2).then_some((key, value));
                    return self.aborted.map(|_| Outcome::fail(op.value.clone()));
                };
                if !micro_ops.contains(&(key, None)) || writes(key) {
                    return None;
                }
                // All later reads return it too.
                self.log.entry(key).or_default().push(value);
                return Some(self.execute(op, None));
            }
            _ => return None,
        };
        Some(self.execute(op, Some((key, &*read))))
    }
}
