//! Long histories with outages, in which all open operations time out, are decided.

use std::cell::Cell;
use std::collections::VecDeque;

use rashomon_checkers::Budget;
use rashomon_core::{History, Kind, Seed, Validity, Value};
use serde_json::json;

use crate::histories::op;

const OPERATIONS: u64 = 3000;
const CLIENTS: u64 = 10;
/// The number of operations between two outages.
const INTERVAL: u64 = 200;

/// The content of a correct object. A counter has the amounts that were added.
type State = VecDeque<u64>;

fn apply(state: &mut State, f: &str, value: &Value) -> Value {
    match f {
        "read" => json!(state.iter().sum::<u64>()),
        "dequeue" => json!(state.pop_front()),
        "pop" => json!(state.pop_back()),
        _ => {
            state.extend(value.as_u64());
            value.clone()
        }
    }
}

/// A history of the operations `insert` and `remove`. With a `rollback`, the object returns to an older state
/// near the end.
fn history([insert, remove]: [&'static str; 2], rollback: bool) -> History {
    let (mut state, mut saved) = (State::new(), State::new());
    let mut open: Vec<Option<(&str, Value, Option<Value>)>> = vec![None; CLIENTS as usize];
    let (mut events, mut begun) = (Vec::new(), 0);
    for step in (0..).map(|step| Seed(1).split_number(step).0) {
        let (client, choice) = (step % CLIENTS, step / CLIENTS);
        // After an outage, each client is a new process.
        let first_process = begun / INTERVAL * CLIENTS;
        let own = &mut open[client as usize];
        match own.take() {
            Some((f, value, None)) => *own = Some((f, value.clone(), Some(apply(&mut state, f, &value)))),
            Some((f, _, Some(result))) => events.push(op(Kind::Ok, first_process + client, f, result)),
            None if begun == OPERATIONS => break,
            None => {
                let number = if insert == "add" { choice / 2 % 5 + 1 } else { begun };
                let (f, value) =
                    if choice % 2 == 0 { (insert, json!(number)) } else { (remove, Value::Null) };
                events.push(op(Kind::Invoke, first_process + client, f, value.clone()));
                *own = Some((f, value, None));
                begun += 1;
                match OPERATIONS - begun {
                    150 => saved.clone_from(&state),
                    50 if rollback => state.clone_from(&saved),
                    _ => {}
                }
                for (call, process) in open.iter_mut().zip(first_process..).filter(|_| begun % INTERVAL == 0)
                {
                    events.extend(call.take().map(|(f, value, _)| op(Kind::Info, process, f, value)));
                }
            }
        }
    }
    History::new(events).expect("a history")
}

#[test]
fn histories_with_outages_are_decided() {
    for (model, operations) in
        [("counter", ["add", "read"]), ("queue", ["enqueue", "dequeue"]), ("stack", ["push", "pop"])]
    {
        for (rollback, expected) in [(false, Validity::Valid), (true, Validity::Invalid)] {
            let checks = Cell::new(0);
            let expired = || checks.replace(checks.get() + 1) > 20_000;
            let checker = rashomon_checkers::by_name(&format!("linearizable-{model}")).unwrap();
            let verdict = checker.check(&history(operations, rollback), &Budget::new(1 << 30, &expired));
            assert_eq!(verdict.valid, expected, "{model}: {}", verdict.summary);
        }
    }
}
