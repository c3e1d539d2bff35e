//! Generated histories that end with final reads, as the checkers of eventual consistency need them.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use rashomon_core::{Kind, Op, Process, Value};
use rashomon_histories::generate::{HistoryConfig, HistoryKind};
use serde_json::json;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Object {
    Set,
    Broadcast,
    Counter,
    Queue,
}

/// The events of a valid history. All operations of `config` must return.
pub(super) fn events(object: Object, config: HistoryConfig) -> Vec<Op> {
    let kind = match object {
        Object::Set | Object::Broadcast => HistoryKind::Set,
        Object::Counter => HistoryKind::Counter,
        Object::Queue => HistoryKind::Queue,
    };
    let mut events: Vec<Op> = kind.generate(config, None).collect();
    let (mut added, mut removed) = (BTreeMap::<_, Vec<i64>>::new(), BTreeSet::new());
    for op in events.iter().filter(|op| op.kind == Kind::Ok) {
        match op.f.as_str() {
            "add" | "enqueue" => added.entry(op.key.clone()).or_default().extend(op.value.as_i64()),
            "dequeue" => removed.extend(op.value.as_i64()),
            _ => {}
        }
    }
    let time = events.last().map_or_default(|op| op.time);
    for (key, mut values) in added {
        values.retain(|value| !removed.contains(value));
        let (f, argument, result) = match object {
            Object::Set | Object::Broadcast => ("read", json!("final"), json!(values)),
            Object::Counter => ("read", json!("final"), json!(values.iter().sum::<i64>())),
            Object::Queue => ("drain", Value::Null, json!(values)),
        };
        for (kind, value) in [(Kind::Invoke, argument), (Kind::Ok, result)] {
            let op = Op::new(Process::Client(0), kind, f, value);
            events.push(Op { index: events.len() as u64, time, key: key.clone(), ..op });
        }
    }
    if matches!(object, Object::Broadcast) {
        events.iter_mut().filter(|op| op.f == "add").for_each(|op| "broadcast".clone_into(&mut op.f));
    }
    events
}
