//! Small random histories of one object.

use std::cell::Cell;

use proptest::prelude::*;
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Process, Value};
use serde_json::json;

pub(crate) use crate::cases::cases;

/// One random choice: the process, three bytes that determine the operation, and how it ends.
pub(crate) type Choice = (u8, u8, u8, u8, u8);

/// Random choices for about `ops` operations. They are bytes because proptest shrinks them well.
pub(crate) fn choices(ops: usize) -> impl Strategy<Value = Vec<Choice>> {
    proptest::collection::vec(any::<Choice>(), 0..ops * 3 + 8)
}

/// The index at which an operation had certainly ended.
pub(crate) fn done(pair: &Pair<'_>) -> u64 {
    pair.completion.map_or(u64::MAX, |op| op.index)
}

/// An event of a client.
pub(crate) fn op(kind: Kind, process: u64, f: &str, value: Value) -> Op {
    Op::new(Process::Client(process), kind, f, value)
}

/// A mostly correct history of one object. Each operation takes effect between its call and its return:
/// `apply` updates `state` and returns the result. Occasionally the history has the random result of `act`
/// instead.
///
/// Purely random results are impossible after a few operations. These histories are valid, or nearly, to the
/// end.
pub(crate) fn observe<S>(
    processes: u64,
    ops: usize,
    choices: &[Choice],
    state: S,
    act: impl Fn(u8, u8, u8) -> (&'static str, Value, Value),
    apply: impl Fn(&mut S, &str, &Value) -> Value,
) -> History {
    generate(processes, ops, choices, state, act, |state, f, argument| Some(apply(state, f, argument)))
}

/// A history of at most `ops` operations by `processes` clients, with random results. `act` turns three bytes
/// into `f`, the value invoked and the value returned.
pub(crate) fn random_results(
    processes: u64,
    ops: usize,
    choices: &[Choice],
    act: impl Fn(u8, u8, u8) -> (&'static str, Value, Value),
) -> History {
    generate(processes, ops, choices, (), act, |(), _, _| None)
}

/// Generates a history from random choices. If `apply` returns `None`, the operation ends at once with the
/// result of `act`.
fn generate<S>(
    processes: u64,
    ops: usize,
    choices: &[Choice],
    mut state: S,
    act: impl Fn(u8, u8, u8) -> (&'static str, Value, Value),
    apply: impl Fn(&mut S, &str, &Value) -> Option<Value>,
) -> History {
    enum Stage {
        Idle,
        Begun(&'static str, Value, Value, u8),
        Done(&'static str, Value, u8),
    }
    let mut stages: Vec<Stage> = (0..processes).map(|_| Stage::Idle).collect();
    let mut next = processes;
    let mut ids: Vec<u64> = (0..processes).collect();
    let mut events = Vec::new();
    let mut begun = 0;
    let mut push = |kind, process, f: &str, value| events.push(op(kind, process, f, value));
    for (who, f, one, two, end) in choices {
        let thread = usize::from(*who) % stages.len();
        stages[thread] = match std::mem::replace(&mut stages[thread], Stage::Idle) {
            Stage::Idle if begun < ops => {
                begun += 1;
                let (f, argument, wrong) = act(*f, *one, *two);
                push(Kind::Invoke, ids[thread], f, argument.clone());
                Stage::Begun(f, argument, wrong, *end)
            }
            Stage::Idle => Stage::Idle,
            Stage::Begun(f, _, _, end) if end % 16 < 3 => {
                let fails = end % 16 == 0;
                push(if fails { Kind::Fail } else { Kind::Info }, ids[thread], f, Value::Null);
                if !fails {
                    ids[thread] = next;
                    next += 1;
                }
                Stage::Idle
            }
            Stage::Begun(f, argument, wrong, end) => {
                if let Some(result) = apply(&mut state, f, &argument) {
                    Stage::Done(f, if end % 16 == 3 { wrong } else { result }, end)
                } else {
                    push(Kind::Ok, ids[thread], f, wrong);
                    Stage::Idle
                }
            }
            Stage::Done(f, _, end) if end % 16 == 4 => {
                push(Kind::Info, ids[thread], f, Value::Null);
                ids[thread] = next;
                next += 1;
                Stage::Idle
            }
            Stage::Done(f, result, _) => {
                push(Kind::Ok, ids[thread], f, result);
                Stage::Idle
            }
        };
    }
    History::new(events).expect("a history")
}

/// Reads, writes and cas. Written values ascend, but one in `repeat` is an earlier value.
///
/// Reads and cas name earlier values and values of the near future, so cas form chains, forks and cycles.
pub(crate) fn register(repeat: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    let newest = Cell::new(0);
    move |f, one, two| {
        let new = |byte: u8| {
            if repeat > 0 && byte.is_multiple_of(repeat) {
                return json!(i64::from(byte) % (newest.get() + 1));
            }
            newest.set(newest.get() + 1);
            json!(newest.get())
        };
        let known = |byte: u8| match i64::from(byte) % (newest.get() + 3) {
            0 => Value::Null,
            value => json!(value),
        };
        match f % 8 {
            0..=3 => ("read", Value::Null, known(one)),
            4 | 5 => {
                let value = new(two);
                ("write", value.clone(), value)
            }
            _ => {
                let from = known(one);
                let both = json!([from, new(two)]);
                ("cas", both.clone(), both)
            }
        }
    }
}

/// Executes an operation of [`register`].
pub(crate) fn apply_to_register(state: &mut Value, f: &str, argument: &Value) -> Value {
    match f {
        "write" => *state = argument.clone(),
        "cas" => {
            // If the comparison fails, the history has a `fail` or a wrong result.
            if argument[0] == *state {
                *state = argument[1].clone();
            }
            return argument.clone();
        }
        _ => {}
    }
    state.clone()
}
