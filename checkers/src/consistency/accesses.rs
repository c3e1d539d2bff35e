//! The reads and writes of each key, from single operations and from the steps of transactions.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::rpc::MISSING;
use rashomon_core::{History, Kind, Op, Time, Value};

/// The successful reads of one key, and its changes that may have taken effect. Values are kept as JSON.
#[derive(Default)]
pub(super) struct Accesses<'h> {
    pub(super) reads: Vec<Read<'h>>,
    /// The writes, in the order of their invocations.
    pub(super) writes: Vec<Write>,
    /// The latest time at which each value may have been written.
    pub(super) written_by: BTreeMap<String, Time>,
    /// When the first removal of each element was invoked.
    pub(super) removals: BTreeMap<String, Time>,
}

pub(super) struct Read<'h> {
    pub(super) invoke: &'h Op,
    pub(super) ended: Time,
    pub(super) value: &'h Value,
}

impl Read<'_> {
    pub(super) fn elements(&self) -> impl Iterator<Item = String> {
        self.value.as_array().into_iter().flatten().map(Value::to_string)
    }
}

pub(super) struct Write {
    pub(super) value: String,
    pub(super) invoked: Time,
    pub(super) acknowledged: Option<Time>,
}

pub(super) fn by_key(history: &History) -> BTreeMap<String, Accesses<'_>> {
    let mut keys = BTreeMap::<String, Accesses<'_>>::new();
    for Pair { invoke, completion } in history.pairs().filter(|pair| pair.outcome() != Kind::Fail) {
        let ok = completion.filter(|op| op.kind == Kind::Ok);
        let result = &ok.unwrap_or(invoke).value;
        let mut add =
            |key, f, value| keys.entry(key).or_default().add(f, value, invoke, ok.map(|op| op.time));
        let key = invoke.key.clone().unwrap_or_default();
        match invoke.f.as_str() {
            "txn" => {
                for step in result.as_array().into_iter().flatten() {
                    add(step[1].to_string(), step[0].as_str().unwrap_or_default(), &step[2]);
                }
            }
            "cas" if *result == false => {}
            "cas" => add(key, "write", &invoke.value[1]),
            "delete" => add(key, "write", &Value::Null),
            "read" => add(key, "read", result),
            // A record is a register that is written once, and a fetch only has to find it.
            "create" => add(key, "write", &Value::Bool(true)),
            "fetch" if result.get(MISSING).is_some() => add(key, "read", &Value::Null),
            "fetch" => add(key, "read", &Value::Bool(true)),
            f => add(key, f, &invoke.value),
        }
    }
    keys
}

impl<'h> Accesses<'h> {
    fn add(&mut self, f: &str, value: &'h Value, invoke: &'h Op, acknowledged: Option<Time>) {
        match f {
            "read" | "r" => self.reads.extend(acknowledged.map(|ended| Read { invoke, ended, value })),
            "write" | "w" | "add" | "append" => {
                let latest = self.written_by.entry(value.to_string()).or_default();
                *latest = acknowledged.unwrap_or(Time::MAX).max(*latest);
                self.writes.push(Write { value: value.to_string(), invoked: invoke.time, acknowledged });
            }
            "remove" => {
                self.removals.entry(value.to_string()).or_insert(invoke.time);
            }
            _ => {}
        }
    }
}
