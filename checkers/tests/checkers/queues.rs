//! Tests the checkers of unordered queues with hand-written histories, and against a literal implementation
//! of their definitions.

use proptest::prelude::*;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Validity, Value};
use serde_json::json;

use crate::histories::{Choice, cases, choices, done, observe};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};

const UNORDERED: &str = "unordered-queue";
const TOTAL: &str = "total-queue";
const TWO_IN: &str = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n";

#[test]
fn elements_may_come_out_in_any_order() {
    let text = format!(
        "{TWO_IN}1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue 1\n1 invoke dequeue\n1 ok dequeue"
    );
    assert_valid(UNORDERED, &text);
    let verdict = assert_valid(TOTAL, &text);
    assert_eq!(verdict.stats["dequeued"], 2);
}

#[test]
fn a_drain_removes_all_remaining_elements() {
    let text = format!("{TWO_IN}1 invoke dequeue\n1 ok dequeue 2\n1 invoke drain\n1 ok drain [1]");
    assert_valid(UNORDERED, &text);
    assert_valid(TOTAL, &text);
}

#[test]
fn phantom_dequeue() {
    for checker in [UNORDERED, TOTAL] {
        let verdict = assert_invalid(
            checker,
            &format!("{TWO_IN}1 invoke drain node=n2\n1 ok drain [1,2,3] node=n2"),
            &[("phantom-dequeue", &[4, 5])],
        );
        assert_eq!(verdict.anomalies[0].because, "3 was dequeued (op 4), but no operation enqueued it");
        assert_eq!(verdict.anomalies[0].details["element"], 3);
    }
}

#[test]
fn aborted_dequeue() {
    let text = "0 invoke enqueue 1\n0 fail enqueue 1\n1 invoke dequeue\n1 ok dequeue 1";
    for checker in [UNORDERED, TOTAL] {
        assert_invalid(checker, text, &[("aborted-dequeue", &[0, 1, 2, 3])]);
    }
}

#[test]
fn future_dequeue() {
    let text = "1 invoke dequeue\n1 ok dequeue 1\n0 invoke enqueue 1\n0 ok enqueue 1";
    assert_invalid(UNORDERED, text, &[("future-dequeue", &[0, 1, 2, 3])]);
    assert_valid(UNORDERED, "1 invoke dequeue\n0 invoke enqueue 1\n1 ok dequeue 1\n0 ok enqueue 1");
}

#[test]
fn a_duplicate_cites_only_the_dequeues_that_prove_it() {
    let text = TWO_IN.to_owned() + &"1 invoke dequeue\n1 ok dequeue 1\n".repeat(4);
    let events: [&[u64]; 3] = [&[0, 1, 4, 5, 6, 7], &[0, 1, 6, 7, 8, 9], &[0, 1, 8, 9, 10, 11]];
    assert_invalid(UNORDERED, &text, &events.map(|events| ("duplicate-dequeue", events)));
}

#[test]
fn duplicate_dequeue() {
    let text = "0 invoke enqueue 1\n0 ok enqueue 1\n1 invoke dequeue\n1 ok dequeue 1\n\
                1 invoke dequeue\n1 ok dequeue 1\n1 invoke drain\n1 ok drain []";
    assert_invalid(UNORDERED, text, &[("duplicate-dequeue", &[0, 1, 2, 3, 4, 5])]);
    assert_eq!(assert_valid(TOTAL, text).stats["duplicated"], 1);
    let twice = format!("2 invoke enqueue 1\n2 info enqueue 1\n{text}");
    assert_eq!(assert_valid(UNORDERED, &twice).stats["recovered"], 1);
}

#[test]
fn an_enqueue_without_a_known_outcome_may_or_may_not_be_dequeued() {
    let text = format!("2 invoke enqueue 9\n2 info enqueue 9\n{TWO_IN}1 invoke drain\n1 ok drain [2,1,9]");
    assert_eq!(assert_valid(UNORDERED, &text).stats["recovered"], 1);
    assert_valid(TOTAL, &text);
    assert_valid(TOTAL, &text.replace(",9]", "]"));
}

#[test]
fn lost_element() {
    let verdict = assert_invalid(
        TOTAL,
        &format!("{TWO_IN}1 invoke drain\n1 ok drain [2]"),
        &[("lost-element", &[0, 1, 4, 5])],
    );
    assert_eq!(
        verdict.anomalies[0].because,
        "the enqueue of 1 (op 0) was acknowledged, the queue was found empty later (op 4), and it was never dequeued"
    );
    assert_valid(UNORDERED, &format!("{TWO_IN}1 invoke drain\n1 ok drain [2]"));
    let by_dequeue = format!("{TWO_IN}1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue");
    assert_invalid(TOTAL, &by_dequeue, &[("lost-element", &[0, 1, 6, 7])]);
}

#[test]
fn elements_may_remain_in_a_queue_that_was_not_found_empty() {
    assert_unknown(
        TOTAL,
        &format!("{TWO_IN}1 invoke dequeue\n1 ok dequeue 2"),
        "1 acknowledged elements were never dequeued",
    );
    let before = format!("1 invoke drain\n{TWO_IN}1 ok drain [2]");
    assert_unknown(TOTAL, &before, "not found empty later");
}

#[test]
fn only_an_error_about_the_queue_shows_that_it_was_empty() {
    for (error, expected) in [
        ("empty", Validity::Invalid),
        (":exhausted", Validity::Invalid),
        ("Queue is empty", Validity::Invalid),
        ("connection pool exhausted", Validity::Unknown),
        ("empty reply from server", Validity::Unknown),
        ("queue is not empty", Validity::Unknown),
    ] {
        let mut ops = history(&format!("{TWO_IN}1 invoke dequeue\n1 fail dequeue")).ops().to_vec();
        ops[5].error = Some(error.into());
        let verdict = by_name(TOTAL).unwrap().check(&History::new(ops).unwrap(), &Budget::unlimited());
        assert_eq!(verdict.valid, expected, "{error}");
    }
}

#[test]
fn a_dequeue_without_a_known_outcome_may_have_removed_an_element() {
    let with =
        |more: &str| format!("{TWO_IN}3 invoke dequeue\n3 info dequeue\n1 invoke drain\n1 ok drain {more}");
    assert_eq!(assert_valid(TOTAL, &with("[2]")).stats["unanswered"], 1);
    assert_invalid(TOTAL, &with("[]"), &[("lost-element", &[0, 1, 6, 7]), ("lost-element", &[2, 3, 6, 7])]);
    let late = format!("{TWO_IN}1 invoke drain\n1 ok drain [2]\n3 invoke dequeue\n3 info dequeue");
    assert_invalid(TOTAL, &late, &[("lost-element", &[0, 1, 4, 5])]);
    let drain = format!("{TWO_IN}3 invoke drain\n3 info drain\n1 invoke drain\n1 ok drain []");
    assert_unknown(TOTAL, &drain, "2 elements were never dequeued, and a drain");
}

#[test]
fn malformed_operations_and_untested_queues_are_unknown() {
    assert_unknown(UNORDERED, "0 invoke push 1\n0 ok push 1", "op 0: a queue has no operation `push`");
    assert_unknown(UNORDERED, "0 invoke enqueue\n0 ok enqueue", "op 0: null cannot be enqueued");
    assert_unknown(TOTAL, "0 invoke drain\n0 ok drain 3", "op 0: a drain returns a list");
    assert_unknown(
        UNORDERED,
        "0 invoke enqueue 1\n0 ok enqueue 1",
        "too little tested: no element was dequeued",
    );
    assert_unknown(TOTAL, "0 invoke drain\n0 ok drain []", "too little tested: no enqueue was acknowledged");
    for checker in [UNORDERED, TOTAL] {
        assert_respects_budget(checker, TWO_IN);
    }
}

#[test]
fn keys_are_separate_queues() {
    let text = "0 invoke enqueue 1 key=a\n0 ok enqueue 1 key=a\n1 invoke drain key=b\n1 ok drain [1] key=b";
    let verdict = assert_invalid(UNORDERED, text, &[("phantom-dequeue", &[2, 3])]);
    assert_eq!(verdict.anomalies[0].key.as_deref(), Some("b"));
}

fn act(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    let elements = |bits: u8| (0..4).filter(|bit| bits >> bit & 1 == 1).collect::<Vec<u8>>();
    match f % 8 {
        0..=3 => ("enqueue", json!(one % 4), Value::Null),
        4..=6 => ("dequeue", Value::Null, if two.is_multiple_of(4) { Value::Null } else { json!(one % 4) }),
        _ => ("drain", Value::Null, json!(elements(two))),
    }
}

fn queue(choices: &[Choice]) -> History {
    observe(4, 14, choices, Vec::<Value>::new(), act, |queue, f, argument| match f {
        "enqueue" => {
            queue.push(argument.clone());
            Value::Null
        }
        "dequeue" if queue.is_empty() => Value::Null,
        "dequeue" => queue.remove(queue.len() / 2),
        _ => json!(std::mem::take(queue)),
    })
}

/// The elements that successful operations removed, each with the index at which its operation ended.
fn taken(history: &History) -> Vec<(u64, Value)> {
    let mut taken = Vec::new();
    for pair in history.pairs().filter(|pair| pair.outcome() == Kind::Ok) {
        let value = &pair.completion.unwrap().value;
        match (pair.invoke.f.as_str(), value) {
            ("dequeue", Value::Null) | ("enqueue", _) => {}
            ("drain", Value::Array(list)) => {
                taken.extend(list.iter().map(|value| (done(&pair), value.clone())));
            }
            _ => taken.push((done(&pair), value.clone())),
        }
    }
    taken
}

/// How many of these can be matched with an enqueue each. Tries every assignment.
fn most_explained(taken: &[(u64, Value)], enqueues: &mut Vec<(u64, Value)>) -> usize {
    let Some(((end, value), rest)) = taken.split_first() else { return 0 };
    let mut best = most_explained(rest, enqueues);
    for place in 0..enqueues.len() {
        if enqueues[place].1 == *value && enqueues[place].0 < *end {
            let enqueue = enqueues.remove(place);
            best = best.max(1 + most_explained(rest, enqueues));
            enqueues.insert(place, enqueue);
        }
    }
    best
}

/// Whether some operation found the queue empty although more elements are missing than pending dequeues
/// explain.
fn lost(history: &History) -> bool {
    let taken = taken(history);
    // The elements that `act` may enqueue.
    let values: Vec<Value> = (0..4).map(|value| json!(value)).collect();
    history.pairs().filter(|pair| pair.outcome() == Kind::Ok).any(|witness| {
        let value = &witness.completion.unwrap().value;
        let empty = witness.invoke.f == "drain" || (witness.invoke.f == "dequeue" && value.is_null());
        let missing: usize = values
            .iter()
            .map(|value| {
                let entered = history.pairs().filter(|pair| {
                    pair.invoke.f == "enqueue"
                        && pair.outcome() == Kind::Ok
                        && pair.invoke.value == *value
                        && done(pair) < witness.invoke.index
                });
                let out = taken.iter().filter(|(_, other)| other == value).count();
                entered.count().saturating_sub(out)
            })
            .sum();
        let pending = |f: &str| {
            history
                .pairs()
                .filter(|pair| pair.invoke.f == f && pair.outcome() == Kind::Info)
                .filter(|pair| pair.invoke.index < done(&witness))
                .count()
        };
        empty && pending("drain") == 0 && missing > pending("dequeue")
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn the_anomalies_are_what_the_definitions_exclude(choices in choices(14)) {
        let history = queue(&choices);
        let check = |name: &str| by_name(name).unwrap().check(&history, &Budget::unlimited());
        let taken = taken(&history);
        let mut enqueues: Vec<(u64, Value)> = history
            .pairs()
            .filter(|pair| pair.invoke.f == "enqueue" && pair.outcome() != Kind::Fail)
            .map(|pair| (pair.invoke.index, pair.invoke.value.clone()))
            .collect();
        let unexplained = taken.len() - most_explained(&taken, &mut enqueues);
        let verdict = check(UNORDERED);
        let counts = verdict.stats.get("anomalies").and_then(Value::as_object);
        let counted: u64 = counts.map_or(0, |counts| counts.values().filter_map(Value::as_u64).sum());
        prop_assert_eq!(counted as usize, unexplained, "{:?}", verdict);
        let expected = match (unexplained, taken.len()) {
            (1.., _) => Validity::Invalid,
            (0, 0) => Validity::Unknown,
            (0, _) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected);

        // A phantom is an element with no enqueue that began before its dequeue ended.
        let phantom = taken.iter().any(|(end, value)| {
            !enqueues.iter().any(|(begun, other)| other == value && begun < end)
        });
        let verdict = check(TOTAL);
        prop_assert_eq!(verdict.valid == Validity::Invalid, phantom || lost(&history), "{:?}", verdict);
        let acknowledged = history.pairs().any(|pair| pair.invoke.f == "enqueue" && pair.outcome() == Kind::Ok);
        prop_assert!(acknowledged || verdict.valid != Validity::Valid);
        if verdict.valid == Validity::Valid {
            // All acknowledged elements were dequeued, except for as many as dequeues without an answer may
            // have taken.
            let is = |pair: &Pair<'_>, f: &str, outcome| pair.invoke.f == f && pair.outcome() == outcome;
            let missing = history.pairs().filter(|pair| {
                is(pair, "enqueue", Kind::Ok) && !taken.iter().any(|(_, value)| *value == pair.invoke.value)
            });
            let unanswered = history.pairs().filter(|pair| is(pair, "dequeue", Kind::Info));
            prop_assert!(missing.count() <= unanswered.count());
        }
        for anomaly in &verdict.anomalies {
            prop_assert!(!anomaly.events.is_empty());
        }
    }
}

#[test]
fn a_queue_may_have_been_empty_before_the_later_of_two_equal_dequeues() {
    let text = "0 invoke enqueue 1\n1 invoke enqueue 1\n2 invoke enqueue 2\n4 invoke dequeue null\n1 ok enqueue 1\n\
                3 invoke dequeue null\n2 ok enqueue 2\n0 ok enqueue 1\n5 invoke dequeue null\n5 ok dequeue 1\n\
                4 ok dequeue 1\n3 ok dequeue null\n";
    assert_valid("linearizable-queue", text);
}
