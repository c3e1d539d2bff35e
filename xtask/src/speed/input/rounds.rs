//! Histories for the checkers that no workload or generator reaches. Five clients repeat a short round of
//! operations side by side, each time with new values.

use clap::ValueEnum;
use rashomon_core::{Kind, Op, Process, Time, Value};
use serde_json::json;

const CLIENTS: u64 = 5;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Checker {
    AckQueue,
    UniqueIds,
    Records,
    WriteOnce,
    LongFork,
    CausalReverse,
    Adya,
    Causal,
    Watch,
}

/// One operation of a round.
struct Call {
    f: &'static str,
    argument: Value,
    outcome: Kind,
    result: Value,
}

/// An operation that returns `result`.
fn returns(f: &'static str, argument: Value, result: Value) -> Call {
    Call { f, argument, outcome: Kind::Ok, result }
}

/// An operation whose completion repeats its argument.
fn succeeds(f: &'static str, argument: Value) -> Call {
    returns(f, argument.clone(), argument)
}

impl Checker {
    /// Whether each round has a key of its own. Otherwise all rounds use one object.
    fn has_keys(self) -> bool {
        !matches!(self, Checker::AckQueue | Checker::UniqueIds | Checker::LongFork | Checker::Watch)
    }

    /// The operations of the round with this number, from 1.
    fn round(self, number: u64) -> Vec<Call> {
        let value = || json!(number);
        match self {
            Checker::AckQueue => vec![
                succeeds("enqueue", value()),
                returns("receive", Value::Null, value()),
                succeeds("ack", value()),
            ],
            Checker::UniqueIds => vec![returns("generate", Value::Null, json!(format!("id-{number}")))],
            Checker::Records => vec![
                returns("create", value(), json!(format!("id-{number}"))),
                returns("fetch", json!("final"), value()),
            ],
            Checker::WriteOnce => vec![succeeds("write", value()), returns("read", json!("final"), value())],
            Checker::LongFork => {
                let (one, other) = (2 * number, 2 * number + 1);
                let read = |second: Value| {
                    let argument = json!([["r", one, null], ["r", other, null]]);
                    returns("read", argument, json!([["r", one, 1], ["r", other, second]]))
                };
                let write = |key: u64| succeeds("write", json!([["w", key, 1]]));
                vec![write(one), read(Value::Null), write(other), read(json!(1))]
            }
            Checker::CausalReverse => vec![
                succeeds("write", json!(1)),
                succeeds("write", json!(2)),
                returns("read", Value::Null, json!([1, 2])),
            ],
            Checker::Adya => vec![
                succeeds("insert", json!([number, null])),
                Call { outcome: Kind::Fail, ..succeeds("insert", json!([null, number])) },
            ],
            Checker::Causal => vec![
                returns("read-init", Value::Null, json!(0)),
                succeeds("write", json!(1)),
                returns("read", Value::Null, json!(1)),
                succeeds("write", json!(2)),
                returns("read", Value::Null, json!(2)),
            ],
            Checker::Watch => {
                let key = format!("k{}", number % 100);
                let events = json!([[number, "put", key, number]]);
                vec![returns("put", json!([key, number]), value()), returns("watch", value(), events)]
            }
        }
    }
}

/// The events of a valid history with about so many operations.
pub(super) fn events(checker: Checker, operations: u64) -> impl Iterator<Item = Op> {
    let rounds = operations / checker.round(1).len() as u64;
    let events = (0..rounds / CLIENTS).flat_map(move |group| side_by_side(checker, group * CLIENTS + 1));
    events.zip(0..).map(|(op, index)| Op { index, time: Time(index * 1000), ..op })
}

/// One round of each client, from the round `first` on. All clients begin a step before any ends it.
fn side_by_side(checker: Checker, first: u64) -> Vec<Op> {
    let rounds: Vec<Vec<Call>> = (first..first + CLIENTS).map(|number| checker.round(number)).collect();
    let mut events = Vec::new();
    for step in 0..rounds[0].len() {
        for is_end in [false, true] {
            for (round, client) in rounds.iter().zip(0..) {
                let Call { f, argument, outcome, result } = &round[step];
                let (kind, value) = if is_end { (*outcome, result) } else { (Kind::Invoke, argument) };
                let key = checker.has_keys().then(|| (first + client).to_string());
                events.push(Op { key, ..Op::new(Process::Client(client), kind, *f, value.clone()) });
            }
        }
    }
    events
}
