//! For every model of linearizability, a wrong result is planted in a correct history. The evidence must mark
//! it, also if values repeat and if later results are wrong too.
//!
//! The operations follow each other here, so the planted result is the first impossible one. The other users
//! of the oracle have concurrent operations, and get their culprit from it.

use std::collections::BTreeMap;

use proptest::prelude::*;
use rashomon_checkers::isolation::bank::EqualBalances;
use rashomon_checkers::linearizable::models::{
    Bank, Counter, ElementSet, GrowOnlyList, GrowOnlySet, Kv, MultiRegister, Mutex, PriorityQueue, Queue,
    Register, Stack,
};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{History, Kind, Value};
use serde_json::json;

use crate::histories::{cases, op};
use crate::oracle::assert_agreement;

/// The name, the argument and the result of an operation.
type Step = (&'static str, Value, Value);

/// A correct object. It turns a random byte and a value to write into the next step.
trait Object: FnMut(u8, u8) -> Step {}

impl<F: FnMut(u8, u8) -> Step> Object for F {}

fn register() -> impl Object {
    let mut state = Value::Null;
    move |choice, value| match choice % 4 {
        0 | 1 => ("read", Value::Null, state.clone()),
        2 => {
            state = json!(value);
            ("write", json!(value), Value::Null)
        }
        _ => ("cas", json!([std::mem::replace(&mut state, json!(value)), value]), Value::Null),
    }
}

fn registers() -> impl Object {
    let mut state = [Value::Null, Value::Null];
    move |choice, value| {
        let (read, written) = (usize::from(choice % 2), usize::from(choice / 2 % 2));
        let both = |found: &Value| json!([["r", read, found], ["w", written, value]]);
        let step = ("txn", both(&Value::Null), both(&state[read]));
        state[written] = json!(value);
        step
    }
}

fn string() -> impl Object {
    let mut state = String::new();
    move |choice, value| {
        let part = format!("{value},");
        match choice % 4 {
            0 | 1 => return ("get", Value::Null, json!(state)),
            2 => state.clear(),
            _ => {}
        }
        state.push_str(&part);
        (if choice % 4 == 2 { "put" } else { "append" }, json!(part), Value::Null)
    }
}

fn counter() -> impl Object {
    let mut sum = 0;
    move |choice, value| {
        if choice % 2 == 0 {
            return ("read", Value::Null, json!(sum));
        }
        sum += u32::from(value);
        ("add", json!(value), Value::Null)
    }
}

/// A queue, a stack or a priority queue, whose `next` value has this index.
fn buffer([insert, remove]: [&'static str; 2], next: fn(&[u8]) -> Option<usize>) -> impl Object {
    let mut state = Vec::new();
    move |choice, value| {
        if choice % 2 == 0 {
            return (remove, Value::Null, json!(next(&state).map(|index| state.remove(index))));
        }
        state.push(value);
        (insert, json!(value), Value::Null)
    }
}

fn growing(add: &'static str) -> impl Object {
    let mut state = Vec::new();
    move |choice, value| {
        if choice % 2 == 0 {
            return ("read", Value::Null, json!(state));
        }
        if add == "append" || !state.contains(&value) {
            state.push(value);
        }
        (add, json!(value), Value::Null)
    }
}

fn elements() -> impl Object {
    let mut state = BTreeMap::new();
    move |choice, value| {
        let f = ["add", "remove", "contains"][usize::from(choice % 3)];
        let element = state.last_key_value().filter(|_| f != "add").map_or(value, |(last, _)| *last);
        let is_present = state.entry(element).or_insert(false);
        let result = *is_present != (f == "add");
        *is_present = f == "add" || *is_present && f == "contains";
        (f, json!(element), json!(result))
    }
}

fn lock() -> impl Object {
    let mut steps = 0;
    move |_, _| {
        steps += 1;
        if steps % 2 == 1 {
            ("acquire", Value::Null, json!(steps))
        } else {
            ("release", Value::Null, Value::Null)
        }
    }
}

const BALANCE: i64 = 1000;

fn bank() -> impl Object {
    let (mut moved, mut ids) = (0, Vec::new());
    move |choice, value| {
        if choice % 2 == 0 {
            let account = |balance| json!({"balance": balance, "transfers": ids});
            return (
                "read",
                Value::Null,
                json!({"0": account(BALANCE - moved), "1": account(BALANCE + moved)}),
            );
        }
        moved += i64::from(value);
        ids.push(ids.len() + 1);
        ("transfer", json!({"id": ids.len(), "from": 0, "to": 1, "amount": value}), Value::Null)
    }
}

/// What is random about a history.
#[derive(Clone, Debug)]
struct Draw {
    choices: Vec<u8>,
    values_repeat: bool,
    /// Pairs of steps. The first gets the result of the second.
    swaps: Vec<(usize, usize)>,
}

fn draws() -> impl Strategy<Value = Draw> {
    let swaps = prop::collection::vec((0..10_usize, 0..10_usize), 1..4);
    (prop::collection::vec(any::<u8>(), 10), any::<bool>(), swaps)
        .prop_map(|(choices, values_repeat, swaps)| Draw { choices, values_repeat, swaps })
}

fn sequential(steps: &[Step]) -> History {
    let events = |(f, argument, result): &Step| {
        [op(Kind::Invoke, 0, f, argument.clone()), op(Kind::Ok, 0, f, result.clone())]
    };
    History::new(steps.iter().flat_map(events).collect()).expect("a history")
}

/// Plants wrong results with `plant`, which gets the number of a step and another step of the same kind.
fn assert_marks<M: DataType>(
    model: &M,
    mut object: impl Object,
    draw: &Draw,
    plant: impl Fn(&mut Step, &Step),
) -> Result<(), TestCaseError> {
    let value = |number: u8| if draw.values_repeat { number % 3 % 2 + 1 } else { number * 7 % 11 + 1 };
    let correct: Vec<Step> =
        draw.choices.iter().zip(0..).map(|(choice, number)| object(*choice, value(number))).collect();
    let mut steps = correct.clone();
    for (target, source) in &draw.swaps {
        let mut others = correct.iter().cycle().skip(*source);
        plant(
            &mut steps[*target],
            others.find(|other| other.0 == correct[*target].0).expect("the step itself"),
        );
    }
    let first = steps.iter().zip(&correct).position(|(planted, correct)| planted != correct);
    let history = sequential(&steps);
    for checker in [Linearizable::new(model.clone()), Linearizable::new(model.clone()).by_search()] {
        let verdict = checker.check(&history, &Budget::unlimited());
        let culprit = verdict.anomalies.first().map(|anomaly| anomaly.details["illegal"].clone());
        prop_assert_eq!(culprit, first.map(|step| json!(2 * step)), "{:?}\n{:?}", steps, verdict);
        assert_agreement(&checker, model, &history)?;
    }
    Ok(())
}

fn other_result(step: &mut Step, other: &Step) {
    step.2 = other.2.clone();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(100), ..ProptestConfig::default() })]

    #[test]
    fn in_a_register(draw in draws()) {
        assert_marks(&Register::cas(), register(), &draw, other_result)?;
        assert_marks(&Register::cas(), register(), &draw, |step, other| if step.0 == "cas" {
            step.1[0] = other.1[0].clone();
        })?;
    }

    #[test]
    fn in_several_registers(draw in draws()) {
        let other_read = |step: &mut Step, other: &Step| step.2[0][2] = other.2[0][2].clone();
        assert_marks(&MultiRegister::default(), registers(), &draw, other_read)?;
    }

    #[test]
    fn in_a_string(draw in draws()) {
        assert_marks(&Kv::default(), string(), &draw, other_result)?;
    }

    #[test]
    fn in_a_counter(draw in draws()) {
        assert_marks(&Counter::default(), counter(), &draw, other_result)?;
    }

    #[test]
    fn in_a_queue(draw in draws()) {
        let queue = buffer(["enqueue", "dequeue"], |values| values.first().map(|_| 0));
        assert_marks(&Queue::default(), queue, &draw, other_result)?;
    }

    #[test]
    fn in_a_stack(draw in draws()) {
        let stack = buffer(["push", "pop"], |values| values.len().checked_sub(1));
        assert_marks(&Stack::default(), stack, &draw, other_result)?;
    }

    #[test]
    fn in_a_priority_queue(draw in draws()) {
        let queue = buffer(["insert", "poll"], |values| (0..values.len()).max_by_key(|index| values[*index]));
        assert_marks(&PriorityQueue::default(), queue, &draw, other_result)?;
    }

    #[test]
    fn in_a_set(draw in draws()) {
        assert_marks(&GrowOnlySet::default(), growing("add"), &draw, other_result)?;
    }

    #[test]
    fn in_a_list(draw in draws()) {
        assert_marks(&GrowOnlyList::default(), growing("append"), &draw, other_result)?;
    }

    #[test]
    fn in_a_set_of_single_elements(draw in draws()) {
        assert_marks(&ElementSet::default(), elements(), &draw, other_result)?;
    }

    #[test]
    fn in_a_lock(draw in draws()) {
        let other_request = |step: &mut Step, _: &Step| {
            step.0 = if step.2.is_null() { "acquire" } else { "release" };
        };
        assert_marks(&Mutex::plain(), lock(), &draw, other_request)?;
        assert_marks(&Mutex::fenced(), lock(), &draw, |step, other| if other.2.as_u64() < step.2.as_u64() {
            other_result(step, other);
        })?;
    }

    #[test]
    fn in_a_bank(draw in draws()) {
        assert_marks(&Bank::new(EqualBalances { accounts: 2, balance: BALANCE }), bank(), &draw, other_result)?;
    }
}
