//! The monitors of sets, and of grow-only sets and lists that are read as a whole.

use std::cell::Cell;
use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::linearizable::models::{ElementSet, GrowOnlyList, GrowOnlySet};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Value};
use serde_json::json;

use super::agreement::{assert_agreement, assert_agreement_with_search};
use crate::histories::{cases, choices, observe, random_results};

/// Adds, removes and lookups of a few elements. One add or remove in `silent` returns null, which does not
/// say whether it found the element.
fn set_of(elements: u8, silent: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    move |f, one, two| {
        let element = json!(one % elements);
        let result = match two {
            two if silent > 0 && two.is_multiple_of(silent) => Value::Null,
            two if two.is_multiple_of(2) => json!(two.is_multiple_of(4)),
            two => json!([element, two % 4 == 1]),
        };
        match f % 3 {
            0 => ("add", element, result),
            1 => ("remove", element, result),
            _ => ("contains", element, json!(two.is_multiple_of(2))),
        }
    }
}

fn apply_to_set(state: &mut BTreeSet<u64>, f: &str, argument: &Value) -> Value {
    let element = argument.as_u64().expect("an element is a number");
    json!(match f {
        "add" => state.insert(element),
        "remove" => state.remove(&element),
        _ => state.contains(&element),
    })
}

fn check_set(history: &History) -> Result<(), TestCaseError> {
    let says_whether_found = |pair: Pair<'_>| {
        let result = pair.completion.map(|op| &op.value).expect("a response");
        result.is_boolean() || result.is_array()
    };
    let applies = history.pairs().filter(|pair| pair.outcome() == Kind::Ok).all(says_whether_found);
    assert_agreement(&ElementSet::default(), history, "set-monitor", applies)
}

/// Additions of ascending elements, called `f`, and reads. Reads return some of the first elements, sometimes
/// reversed or with a duplicate. One addition in `repeat` adds the last element again.
fn growing(f: &'static str, repeat: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    let newest = Cell::new(0);
    move |choice, one, two| {
        if choice.is_multiple_of(2) {
            let repeats = repeat > 0 && two.is_multiple_of(repeat) && newest.get() > 0;
            if !repeats {
                newest.set(newest.get() + 1);
            }
            return (f, json!(newest.get()), Value::Null);
        }
        let mut list: Vec<u8> = (1..=newest.get() + 1).filter(|bit| one >> (bit % 8) & 1 == 1).collect();
        match two % 16 {
            0 => list.extend(list.first().copied()),
            1 | 2 => list.reverse(),
            _ => {}
        }
        ("read", Value::Null, json!(list))
    }
}

fn apply_to_growing(state: &mut Vec<Value>, f: &str, argument: &Value) -> Value {
    if f != "read" {
        state.push(argument.clone());
        return argument.clone();
    }
    json!(state)
}

fn check_growing(history: &History, is_list: bool) -> Result<(), TestCaseError> {
    let mut added = BTreeSet::new();
    let happened = || history.pairs().filter(|pair| pair.outcome() != Kind::Fail);
    let has_duplicates = |pair: Pair<'_>| {
        let list = pair.completion.and_then(|op| op.value.as_array()).expect("a list");
        list.iter().map(Value::to_string).collect::<BTreeSet<_>>().len() < list.len()
    };
    let is_unique = happened()
        .filter(|pair| pair.invoke.f != "read")
        .all(|pair| added.insert(pair.invoke.value.to_string()));
    // A set that returned an element twice is wrong in any case, so the monitor does not look at the
    // additions.
    let mut reads = happened().filter(|pair| pair.invoke.f == "read" && pair.outcome() == Kind::Ok);
    if is_list {
        assert_agreement(&GrowOnlyList::default(), history, "growing-monitor", is_unique)
    } else {
        let applies = is_unique || reads.any(has_duplicates);
        assert_agreement(&GrowOnlySet::default(), history, "growing-monitor", applies)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(200), ..ProptestConfig::default() })]

    #[test]
    fn one_element_with_random_results(choices in choices(8)) {
        check_set(&random_results(4, 8, &choices, set_of(1, 0)))?;
    }

    #[test]
    fn sets_where_some_results_are_missing(choices in choices(7)) {
        check_set(&random_results(4, 7, &choices, set_of(2, 5)))?;
    }

    #[test]
    fn nearly_valid_elements(choices in choices(10), elements in prop_oneof![Just(1), Just(3)]) {
        check_set(&observe(5, 10, &choices, BTreeSet::new(), set_of(elements, 0), apply_to_set))?;
    }

    #[test]
    fn long_sets(choices in choices(40)) {
        let history = observe(5, 40, &choices, BTreeSet::new(), set_of(3, 0), apply_to_set);
        assert_agreement_with_search(&ElementSet::default(), &history)?;
    }

    #[test]
    fn grow_only_sets_with_random_results(choices in choices(7)) {
        check_growing(&random_results(4, 7, &choices, growing("add", 0)), false)?;
    }

    #[test]
    fn grow_only_lists_with_random_results(choices in choices(7)) {
        check_growing(&random_results(4, 7, &choices, growing("append", 0)), true)?;
    }

    #[test]
    fn grow_only_lists_with_repeated_elements(choices in choices(7)) {
        let act = growing("append", 5);
        check_growing(&observe(4, 7, &choices, Vec::new(), act, apply_to_growing), true)?;
    }

    #[test]
    fn nearly_valid_grow_only_sets(choices in choices(9)) {
        let act = growing("add", 0);
        check_growing(&observe(5, 9, &choices, Vec::new(), act, apply_to_growing), false)?;
    }

    #[test]
    fn nearly_valid_grow_only_lists(choices in choices(9)) {
        let act = growing("append", 0);
        check_growing(&observe(5, 9, &choices, Vec::new(), act, apply_to_growing), true)?;
    }

    #[test]
    fn long_grow_only_sets(choices in choices(30)) {
        let act = growing("add", 0);
        let history = observe(5, 30, &choices, Vec::new(), act, apply_to_growing);
        assert_agreement_with_search(&GrowOnlySet::default(), &history)?;
    }

    #[test]
    fn long_grow_only_lists(choices in choices(30)) {
        let act = growing("append", 0);
        let history = observe(5, 30, &choices, Vec::new(), act, apply_to_growing);
        assert_agreement_with_search(&GrowOnlyList::default(), &history)?;
    }
}
