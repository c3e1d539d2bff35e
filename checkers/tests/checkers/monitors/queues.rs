//! The monitors of queues, stacks and priority queues.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};

use proptest::prelude::*;
use rashomon_checkers::Budget;
use rashomon_checkers::linearizable::models::{PriorityQueue, Queue, Stack};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Validity, Value};
use serde_json::json;

use super::agreement::{assert_agreement, assert_agreement_with_search};
use crate::histories::{cases, choices, observe, random_results};
use crate::oracle;

/// Inserts of ascending values, and removals that return earlier values, values of the near future or null.
/// One insert in `repeat` inserts the last value again.
fn operations(
    repeat: u8,
    insert: &'static str,
    remove: &'static str,
) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    let newest = Cell::new(0);
    move |f, one, two| {
        if f.is_multiple_of(2) {
            let repeats = repeat > 0 && two.is_multiple_of(repeat) && newest.get() > 0;
            if !repeats {
                newest.set(newest.get() + 1);
            }
            return (insert, json!(newest.get()), Value::Null);
        }
        let result = match i64::from(one) % (newest.get() + 3) {
            0 => Value::Null,
            value => json!(value),
        };
        (remove, Value::Null, result)
    }
}

fn queue(repeat: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    operations(repeat, "enqueue", "dequeue")
}

fn stack(repeat: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    operations(repeat, "push", "pop")
}

/// Inserts of values in random order, and polls that return one of them, another value or null. One insert in
/// `repeat` may insert a value again.
fn priority_queue(repeat: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    let inserted = RefCell::new(Vec::new());
    move |f, one, two| {
        let mut inserted = inserted.borrow_mut();
        if f.is_multiple_of(2) {
            let mut value = i64::from(one) - 100;
            let may_repeat = repeat > 0 && two.is_multiple_of(repeat);
            while !may_repeat && inserted.contains(&value) {
                value += 1;
            }
            inserted.push(value);
            return ("insert", json!(value), Value::Null);
        }
        let result = match (usize::from(one) % (inserted.len() + 2)).checked_sub(1) {
            None => Value::Null,
            Some(index) => json!(inserted.get(index).copied().unwrap_or(i64::from(two))),
        };
        ("poll", Value::Null, result)
    }
}

fn apply_to_queue(state: &mut VecDeque<Value>, f: &str, argument: &Value) -> Value {
    if f == "enqueue" {
        state.push_back(argument.clone());
        return argument.clone();
    }
    state.pop_front().unwrap_or_default()
}

fn apply_to_stack(state: &mut Vec<Value>, f: &str, argument: &Value) -> Value {
    if f == "push" {
        state.push(argument.clone());
        return argument.clone();
    }
    state.pop().unwrap_or_default()
}

fn apply_to_priority_queue(state: &mut Vec<i64>, f: &str, argument: &Value) -> Value {
    if f == "insert" {
        state.extend(argument.as_i64());
        state.sort_unstable();
        return argument.clone();
    }
    state.pop().map_or(Value::Null, Value::from)
}

fn is_removal(pair: &Pair<'_>) -> bool {
    matches!(pair.invoke.f.as_str(), "dequeue" | "pop" | "poll")
}

fn found_empty(pair: &Pair<'_>) -> bool {
    is_removal(pair) && pair.completion.is_some_and(|op| op.kind == Kind::Ok && op.value.is_null())
}

fn has_no_response(pair: &Pair<'_>) -> bool {
    is_removal(pair) && pair.outcome() != Kind::Ok
}

/// Whether the conditions of a monitor are met. The one of queues supports removals without a response, but
/// not together with removals that found the queue empty. With other such removals, a monitor may give up.
fn monitor_applies(history: &History) -> Option<bool> {
    let mut inserted = BTreeSet::new();
    let happened = || history.pairs().filter(|pair| pair.outcome() != Kind::Fail);
    let is_queue = || happened().any(|pair| pair.invoke.f.ends_with("queue"));
    let is_unique =
        happened().all(|pair| is_removal(&pair) || inserted.insert(pair.invoke.value.to_string()));
    let supports_pending = is_queue() && !happened().any(|pair| found_empty(&pair));
    (!is_unique || supports_pending || !happened().any(|pair| has_no_response(&pair))).then_some(is_unique)
}

/// The history without some of its operations.
fn without(history: &History, drops: impl Fn(&Pair<'_>) -> bool) -> History {
    let kept = history.pairs().filter(|pair| !drops(pair));
    let mut ops: Vec<_> =
        kept.flat_map(|pair| [Some(pair.invoke), pair.completion]).flatten().cloned().collect();
    ops.sort_by_key(|op| op.index);
    History::new(ops).expect("a history")
}

fn check<M: DataType + Default>(history: &History, monitor: &str) -> Result<(), TestCaseError> {
    assert_agreement(&M::default(), history, monitor, monitor_applies(history))
}

/// Inserts of few distinct values, and removals that return one of them or null.
fn few_values(
    insert: &'static str,
    remove: &'static str,
) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    move |f, one, two| match f % 2 {
        0 => (insert, json!(one % 3), Value::Null),
        _ if two.is_multiple_of(4) => (remove, Value::Null, Value::Null),
        _ => (remove, Value::Null, json!(one % 3)),
    }
}

/// Long histories with few values, and with removals that have no response or found nothing, are decided.
#[test]
fn long_histories_with_few_values_are_decided() {
    let mut seed = 7_u64;
    let mut byte = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 56) as u8
    };
    // No result is wrong, and few operations have no response.
    let mut choice = || (byte(), byte(), byte(), byte(), if byte() < 4 { 4 } else { 5 });
    let choices: Vec<_> = (0..4_000).map(|_| choice()).collect();
    let queue =
        observe(8, 1_000, &choices, VecDeque::new(), few_values("enqueue", "dequeue"), apply_to_queue);
    let stack = observe(8, 1_000, &choices, Vec::new(), few_values("push", "pop"), apply_to_stack);
    for (checker, history) in [("queue", queue), ("stack", stack)] {
        let checks = Cell::new(0);
        let expired = || checks.replace(checks.get() + 1) > 100_000;
        let verdict =
            rashomon_checkers::by_name(checker).unwrap().check(&history, &Budget::new(1 << 30, &expired));
        assert_eq!(verdict.valid, Validity::Valid, "{verdict:?}");
        assert!(
            history.pairs().any(|pair| found_empty(&pair))
                && history.pairs().any(|pair| has_no_response(&pair))
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(60), ..ProptestConfig::default() })]

    #[test]
    fn queues_with_random_results(choices in choices(7), repeat in prop_oneof![Just(0), Just(9)]) {
        check::<Queue>(&random_results(4, 7, &choices, queue(repeat)), "queue-monitor")?;
    }

    #[test]
    fn stacks_with_random_results(
        choices in choices(7), repeat in prop_oneof![Just(0), Just(9)], is_complete: bool
    ) {
        let history = random_results(4, 7, &choices, stack(repeat));
        let history = if is_complete { without(&history, has_no_response) } else { history };
        check::<Stack>(&history, "stack-monitor")?;
    }

    #[test]
    fn priority_queues_with_random_results(
        choices in choices(7), repeat in prop_oneof![Just(0), Just(5)], is_complete: bool
    ) {
        let history = random_results(4, 7, &choices, priority_queue(repeat));
        let history = if is_complete { without(&history, has_no_response) } else { history };
        check::<PriorityQueue>(&history, "priority-queue-monitor")?;
    }

    #[test]
    fn few_values_agree_with_the_oracle(choices in choices(9)) {
        let queue = observe(4, 9, &choices, VecDeque::new(), few_values("enqueue", "dequeue"), apply_to_queue);
        oracle::assert_agreement(&Linearizable::new(Queue::default()), &Queue::default(), &queue)?;
        let stack = observe(4, 9, &choices, Vec::new(), few_values("push", "pop"), apply_to_stack);
        oracle::assert_agreement(&Linearizable::new(Stack::default()), &Stack::default(), &stack)?;
    }

    #[test]
    fn nearly_valid_queues(choices in choices(8)) {
        let history = observe(4, 8, &choices, VecDeque::new(), queue(0), apply_to_queue);
        check::<Queue>(&history, "queue-monitor")?;
        // Each of these always meets the conditions of the monitor.
        check::<Queue>(&without(&history, has_no_response), "queue-monitor")?;
        check::<Queue>(&without(&history, found_empty), "queue-monitor")?;
    }

    #[test]
    fn nearly_valid_stacks(choices in choices(9)) {
        let history = observe(5, 9, &choices, Vec::new(), stack(0), apply_to_stack);
        check::<Stack>(&history, "stack-monitor")?;
        check::<Stack>(&without(&history, has_no_response), "stack-monitor")?;
    }

    #[test]
    fn nearly_valid_priority_queues(choices in choices(9)) {
        let act = priority_queue(0);
        let history = observe(5, 9, &choices, Vec::new(), act, apply_to_priority_queue);
        check::<PriorityQueue>(&history, "priority-queue-monitor")?;
        check::<PriorityQueue>(&without(&history, has_no_response), "priority-queue-monitor")?;
    }

    #[test]
    fn long_queues(choices in choices(30), keeps_pending: bool) {
        let history = observe(4, 30, &choices, VecDeque::new(), queue(0), apply_to_queue);
        assert_agreement_with_search(&Queue::default(), &history)?;
        let history = without(&history, if keeps_pending { found_empty } else { has_no_response });
        assert_agreement_with_search(&Queue::default(), &history)?;
    }

    #[test]
    fn long_stacks(choices in choices(30)) {
        let history = observe(5, 30, &choices, Vec::new(), stack(0), apply_to_stack);
        assert_agreement_with_search(&Stack::default(), &history)?;
        assert_agreement_with_search(&Stack::default(), &without(&history, has_no_response))?;
    }

    #[test]
    fn long_priority_queues(choices in choices(30)) {
        let act = priority_queue(0);
        let history = observe(5, 30, &choices, Vec::new(), act, apply_to_priority_queue);
        assert_agreement_with_search(&PriorityQueue::default(), &without(&history, has_no_response))?;
    }
}
