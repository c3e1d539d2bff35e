//! Counters: histories written by hand, and an oracle that tries every subset of the adds.

use proptest::prelude::*;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value};
use serde_json::json;

use crate::histories::{Choice, cases, choices, done, observe};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};

const COUNTER: &str = "counter";
const GROWS: &str = "g-counter";
const BOTH: &str = "pn-counter";

#[test]
fn a_read_is_between_the_certain_and_the_possible_adds() {
    let text = |value: i64| {
        format!("0 invoke add 2\n0 ok add 2\n1 invoke add 3\n2 invoke read\n2 ok read {value}\n1 ok add 3")
    };
    for value in 2..=5 {
        assert_valid(COUNTER, &text(value));
    }
    let verdict = assert_invalid(COUNTER, &text(1), &[("below-bounds", &[0, 1, 2, 3, 4, 5])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "a read returned 1 (op 3), but the adds make at least 2 and at most 5"
    );
    assert_invalid(COUNTER, &text(6), &[("above-bounds", &[0, 1, 2, 3, 4, 5])]);
}

#[test]
fn a_negative_add_widens_the_lower_bound() {
    let text = |value: i64| {
        format!("0 invoke add 2\n0 ok add 2\n1 invoke add -3\n2 invoke read\n2 ok read {value}\n1 ok add -3")
    };
    for value in -1..=2 {
        assert_valid(COUNTER, &text(value));
    }
    assert_invalid(COUNTER, &text(-2), &[("below-bounds", &[0, 1, 2, 3, 4, 5])]);
    assert_invalid(COUNTER, &text(3), &[("above-bounds", &[0, 1, 2, 3, 4, 5])]);
}

#[test]
fn an_add_without_a_known_outcome_may_happen_at_any_later_time() {
    let text = "0 invoke add 2\n0 info add 2\n1 invoke read\n1 ok read 0\n1 invoke read\n1 ok read 2";
    assert_valid(COUNTER, text);
    assert_invalid(COUNTER, &text.replace("info", "fail"), &[("above-bounds", &[4, 5])]);
}

#[test]
fn untested_counters_and_malformed_operations_are_unknown() {
    assert_unknown(COUNTER, "0 invoke add 2\n0 ok add 2", "too little tested: no read succeeded");
    assert_unknown(
        BOTH,
        "0 invoke add 2\n0 ok add 2\n1 invoke read\n1 ok read 2",
        "too little tested: no final read",
    );
    assert_unknown(COUNTER, "0 invoke add 0.5\n0 ok add 0.5", "op 0: an add takes a whole number, not 0.5");
    assert_unknown(
        COUNTER,
        "0 invoke read\n0 ok read 0.5",
        "op 0: a read of a counter returns a whole number",
    );
    assert_unknown(GROWS, "0 invoke add -1\n0 ok add -1", "op 0: -1 is added to a counter that only grows");
    assert_unknown(BOTH, "0 invoke cas [1,2]\n0 ok cas [1,2]", "op 0: a counter has no operation `cas`");
    for checker in [COUNTER, GROWS, BOTH] {
        assert_respects_budget(checker, "0 invoke add 1\n0 ok add 1");
    }
}

#[test]
fn a_final_read_contains_all_acknowledged_adds() {
    let text = |value: i64| {
        format!(
            "0 invoke add 2\n0 ok add 2\n1 invoke add 10\n1 info add 10\n2 invoke add 100\n2 fail add 100\n\
             3 invoke read\n3 ok read 0\n3 invoke read \"final\" node=n1\n3 ok read {value} node=n1"
        )
    };
    for checker in [GROWS, BOTH] {
        assert_valid(checker, &text(2));
        assert_valid(checker, &text(12));
        for value in [0, 3, 10, 102] {
            assert_invalid(checker, &text(value), &[("wrong-sum", &[0, 1, 2, 3, 8, 9])]);
        }
    }
    let verdict = assert_invalid(GROWS, &text(10), &[("wrong-sum", &[0, 1, 2, 3, 8, 9])]);
    assert_eq!(verdict.anomalies[0].because, "n1 returned 10 at the end (op 8), but the adds make 2, 12");
}

#[test]
fn an_earlier_read_may_miss_adds_but_not_invent_any() {
    let text = |value: i64| {
        format!(
            "0 invoke add 2\n0 ok add 2\n3 invoke read\n3 ok read {value}\n1 invoke add 3\n1 ok add 3\n\
             3 invoke read \"final\"\n3 ok read 5"
        )
    };
    assert_valid(GROWS, &text(0));
    assert_invalid(GROWS, &text(5), &[("above-bounds", &[0, 1, 2, 3])]);
    assert_invalid(GROWS, &text(-1), &[("below-bounds", &[0, 1, 2, 3])]);
}

#[test]
fn final_reads_agree_on_adds_without_a_known_outcome() {
    let text = |first: i64, second: i64| {
        format!(
            "0 invoke add 2\n0 ok add 2\n1 invoke add 3\n1 info add 3\n\
             2 invoke read \"final\" node=n1\n2 ok read {first} node=n1\n\
             3 invoke read \"final\" node=n2\n3 ok read {second} node=n2"
        )
    };
    assert_valid(GROWS, &text(2, 2));
    assert_valid(GROWS, &text(5, 5));
    let verdict = assert_invalid(GROWS, &text(5, 2), &[("divergent-reads", &[4, 5, 6, 7])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "n1 returned 5 at the end (op 4), but n2 returned 2 at the end (op 6)"
    );
}

fn act(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    let delta = i64::from(one % 9) - 4;
    match f % 4 {
        0 | 1 => ("add", json!(delta), Value::Null),
        2 => ("read", Value::Null, json!(i64::from(two % 16) - 8)),
        _ => ("read", json!("final"), json!(i64::from(two % 16) - 8)),
    }
}

fn counter(choices: &[Choice], only_grows: bool) -> History {
    let act = |f, one, two| {
        let (f, argument, result) = act(f, one, two);
        let argument =
            argument.as_i64().map_or(argument, |delta| json!(if only_grows { delta.abs() } else { delta }));
        (f, argument, result)
    };
    observe(4, 12, choices, 0_i64, act, |sum, f, argument| {
        if f == "add" {
            *sum += argument.as_i64().unwrap();
        }
        json!(sum)
    })
}

/// All sums of the `certain` adds with any subset of the `possible` ones.
fn sums(
    history: &History,
    certain: impl Fn(&Pair<'_>) -> bool,
    possible: impl Fn(&Pair<'_>) -> bool,
) -> Vec<i64> {
    let mut sums = vec![0];
    for add in history.pairs().filter(|pair| pair.invoke.f == "add" && pair.outcome() != Kind::Fail) {
        let delta = add.invoke.value.as_i64().unwrap();
        if certain(&add) {
            for sum in &mut sums {
                *sum += delta;
            }
        } else if possible(&add) {
            sums.extend(sums.clone().into_iter().map(|sum| sum + delta));
        }
    }
    sums
}

fn reads(history: &History) -> Vec<(Pair<'_>, &Op)> {
    let read = |pair: &Pair<'_>| pair.invoke.f == "read" && pair.outcome() == Kind::Ok;
    let index = |pair: &Pair<'_>| pair.completion.unwrap().index as usize;
    history.pairs().filter(read).map(|pair| (pair, &history.ops()[index(&pair)])).collect()
}

fn beyond(sums: &[i64], value: i64) -> bool {
    value < *sums.iter().min().unwrap() || value > *sums.iter().max().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn bounds_are_the_extremes_of_all_sums(choices in choices(12)) {
        let history = counter(&choices, false);
        let verdict = by_name(COUNTER).unwrap().check(&history, &Budget::unlimited());
        let wrong = reads(&history).into_iter().any(|(read, answer)| {
            let certain = |add: &Pair<'_>| add.outcome() == Kind::Ok && done(add) < read.invoke.index;
            let sums = sums(&history, certain, |add| add.invoke.index < done(&read));
            beyond(&sums, answer.value.as_i64().unwrap())
        });
        let expected = match (wrong, reads(&history).is_empty()) {
            (true, _) => Validity::Invalid,
            (false, true) => Validity::Unknown,
            (false, false) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
    }

    #[test]
    fn final_reads_are_among_all_sums(choices in choices(12), only_grows: bool) {
        let history = counter(&choices, only_grows);
        let checker = by_name(if only_grows { GROWS } else { BOTH }).unwrap();
        let verdict = checker.check(&history, &Budget::unlimited());
        let mut finals = 0;
        let mut wrong = 0;
        let mut agreed = None;
        let adds = || history.pairs().filter(|pair| pair.invoke.f == "add" && pair.outcome() != Kind::Fail);
        for (read, answer) in reads(&history) {
            let value = answer.value.as_i64().unwrap();
            wrong += usize::from(if read.invoke.value == "final" {
                finals += 1;
                let is_sum = sums(&history, |add| add.outcome() == Kind::Ok, |_| true).contains(&value);
                let is_quiet = adds().all(|add| done(&add) < read.invoke.index);
                !is_sum || is_quiet && *agreed.get_or_insert(value) != value
            } else {
                beyond(&sums(&history, |_| false, |add| add.invoke.index < done(&read)), value)
            });
        }
        let expected = match (wrong, finals) {
            (1.., _) => Validity::Invalid,
            (0, 0) => Validity::Unknown,
            (0, _) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
        let counts = verdict.stats.get("anomalies").and_then(Value::as_object);
        let counted: u64 = counts.map_or(0, |counts| counts.values().filter_map(Value::as_u64).sum());
        prop_assert_eq!(counted as usize, wrong);
    }
}
