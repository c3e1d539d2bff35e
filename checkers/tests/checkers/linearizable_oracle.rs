//! Compares the search, its orders and its minimal cores with an oracle that tries every order.

use proptest::prelude::*;
use rashomon_checkers::linearizable::models::{Counter, GrowOnlySet, Kv, MultiRegister, Mutex, Register};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Validity, Value};
use serde_json::json;

use crate::histories::{cases, choices, observe, random_results, register as unique_register};

fn register(values: u8) -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    move |f, one, two| match f % 8 {
        0..=2 => (
            "read",
            Value::Null,
            if one % (values + 1) == 0 { Value::Null } else { json!(one % (values + 1)) },
        ),
        3..=5 => ("write", json!(one % values + 1), json!(one % values + 1)),
        6 => {
            ("cas", json!([one % values + 1, two % values + 1]), json!([one % values + 1, two % values + 1]))
        }
        _ => ("cas", json!([one % values + 1, two % values + 1]), json!(two % 3 != 0)),
    }
}

/// Unique values, but a quarter of the operations are deletes.
fn register_with_deletes() -> impl Fn(u8, u8, u8) -> (&'static str, Value, Value) {
    let unique = unique_register(0);
    move |f, one, two| if two % 4 == 0 { ("delete", Value::Null, Value::Null) } else { unique(f, one, two) }
}

fn apply_register(state: &mut Value, f: &str, argument: &Value) -> Value {
    match f {
        "write" | "delete" => *state = argument.clone(),
        "cas" if argument[0] != *state => return Value::Bool(false),
        "cas" => *state = argument[1].clone(),
        _ => {}
    }
    state.clone()
}

fn strings(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    let letter = |byte: u8| char::from(b'a' + byte % 3).to_string();
    match f % 8 {
        0..=3 => {
            let length = usize::from(two % 4);
            let text: String = (0..length).map(|place| letter(one >> (2 * place))).collect();
            ("get", Value::Null, json!(text))
        }
        4 => ("put", json!(letter(one)), Value::Null),
        _ => ("append", json!(letter(one)), Value::Null),
    }
}

/// A transaction of two micro-operations on two registers, which start with 0.
fn transactions(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    let micro_op = |is_read, byte: u8| json!([if is_read { "r" } else { "w" }, byte % 2, byte / 2 % 3]);
    let both = json!([micro_op(f & 1 == 0, one), micro_op(f & 2 == 0, two)]);
    ("txn", both.clone(), both)
}

fn sets(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    if f.is_multiple_of(2) {
        return ("add", json!(one % 4), Value::Null);
    }
    let mut list: Vec<u8> = (0..4).filter(|bit| one >> bit & 1 == 1).collect();
    list.extend(list.first().copied().filter(|_| two.is_multiple_of(8)));
    ("read", Value::Null, json!(list))
}

fn locks(f: u8, one: u8, _: u8) -> (&'static str, Value, Value) {
    match f % 2 {
        0 => ("acquire", Value::Null, json!(one % 6 + 1)),
        _ => ("release", Value::Null, Value::Null),
    }
}

/// The checker agrees with the oracle, with and without monitors.
fn assert_agreement<M: DataType + Send + Sync>(model: &M, history: &History) -> Result<(), TestCaseError> {
    crate::oracle::assert_agreement(&Linearizable::new(model.clone()).by_search(), model, history)?;
    crate::oracle::assert_agreement(&Linearizable::new(model.clone()), model, history)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn registers_with_few_values(choices in choices(9)) {
        assert_agreement(&Register::cas(), &random_results(4, 9, &choices, register(2)))?;
    }

    #[test]
    fn registers_with_some_values(choices in choices(9)) {
        assert_agreement(&Register::cas().with_initial(&json!(1)), &random_results(5, 9, &choices, register(4)))?;
    }

    #[test]
    fn registers_with_unique_values(choices in choices(9)) {
        assert_agreement(&Register::cas(), &random_results(4, 9, &choices, unique_register(0)))?;
    }

    #[test]
    fn registers_where_a_read_of_null_is_unrecorded(choices in choices(9)) {
        let model = Register::cas().with_initial(&json!(0)).with_nil_reading_anything(true);
        let history = random_results(4, 9, &choices, register(3));
        let succeeded = || history.pairs().filter(|pair| pair.outcome() == Kind::Ok);
        let is_unrecorded =
            |pair: &Pair<'_>| pair.invoke.f == "read" && pair.completion.is_some_and(|op| op.value.is_null());
        if succeeded().any(|pair| is_unrecorded(&pair))
            && succeeded().all(|pair| pair.invoke.f == "write" || is_unrecorded(&pair))
        {
            // No result says anything, so any order explains the history.
            let verdict = Linearizable::new(model).check(&history, &Budget::unlimited());
            prop_assert_eq!(verdict.valid, Validity::Unknown);
            return Ok(());
        }
        assert_agreement(&model, &history)?;
    }

    #[test]
    fn nearly_valid_registers(choices in choices(12)) {
        let model = Register::cas();
        assert_agreement(&model, &observe(4, 12, &choices, Value::Null, register(3), apply_register))?;
    }

    #[test]
    fn nearly_valid_registers_with_unique_values(choices in choices(12)) {
        let history = observe(5, 12, &choices, Value::Null, unique_register(0), apply_register);
        assert_agreement(&Register::cas(), &history)?;
    }

    #[test]
    fn registers_with_deletes(choices in choices(12)) {
        let history = observe(5, 12, &choices, Value::Null, register_with_deletes(), apply_register);
        assert_agreement(&Register::cas(), &history)?;
    }

    #[test]
    fn nearly_valid_strings(choices in choices(10)) {
        let history = observe(4, 10, &choices, String::new(), strings, |state, f, argument| {
            let text = argument.as_str().unwrap_or_default();
            match f {
                "put" => text.clone_into(state),
                "append" => state.push_str(text),
                _ => {}
            }
            json!(state)
        });
        assert_agreement(&Kv::default(), &history)?;
    }

    #[test]
    fn transactions_on_several_registers(choices in choices(9)) {
        let model = MultiRegister::default().with_initial(&json!(0));
        assert_agreement(&model, &random_results(4, 6, &choices, transactions))?;
        let history = observe(4, 9, &choices, [json!(0), json!(0)], transactions, |state, _, argument| {
            let mut result = argument.clone();
            for micro_op in result.as_array_mut().unwrap() {
                let register = &mut state[usize::from(micro_op[1] == 1)];
                if micro_op[0] == "w" {
                    *register = micro_op[2].clone();
                }
                micro_op[2] = register.clone();
            }
            result
        });
        assert_agreement(&model, &history)?;
    }

    #[test]
    fn nearly_valid_sets(choices in choices(10)) {
        let history = observe(4, 10, &choices, Vec::<Value>::new(), sets, |state, f, argument| {
            if f == "add" && !state.contains(argument) {
                state.push(argument.clone());
            }
            json!(state)
        });
        assert_agreement(&GrowOnlySet::default(), &history)?;
    }

    #[test]
    fn nearly_valid_counters_with_equal_adds(choices in choices(10)) {
        let counters = |f: u8, one: u8, _| match f % 3 {
            0 => ("read", Value::Null, json!(one % 8)),
            _ => ("add", json!(one % 2 + 1), Value::Null),
        };
        let history = observe(5, 10, &choices, 0, counters, |count, _, amount| {
            *count += amount.as_i64().unwrap_or(0);
            json!(*count)
        });
        assert_agreement(&Counter::default(), &history)?;
    }

    #[test]
    fn counters_that_grow_or_shrink(choices in choices(9), initial in -1..2_i64, least in -1..1_i64) {
        let counters = |f: u8, one: u8, _| match f % 2 {
            0 => ("read", Value::Null, json!(one % 8)),
            _ => ("add", json!(least + i64::from(one % 4)), Value::Null),
        };
        let model = Counter::default().with_initial(initial);
        assert_agreement(&model, &random_results(4, 6, &choices, counters))?;
        let history = observe(4, 9, &choices, initial, counters, |count, _, amount| {
            *count += amount.as_i64().unwrap_or(0);
            json!(*count)
        });
        assert_agreement(&model, &history)?;
    }

    #[test]
    fn mutexes(choices in choices(9)) {
        assert_agreement(&Mutex::plain(), &random_results(3, 9, &choices, locks))?;
    }

    #[test]
    fn mutexes_with_fencing_tokens(choices in choices(9)) {
        assert_agreement(&Mutex::fenced(), &random_results(3, 9, &choices, locks))?;
    }

    #[test]
    fn strings_with_random_results(choices in choices(8)) {
        assert_agreement(&Kv::default(), &random_results(4, 8, &choices, strings))?;
    }

    #[test]
    fn sets_with_random_results(choices in choices(8)) {
        assert_agreement(&GrowOnlySet::default(), &random_results(4, 8, &choices, sets))?;
    }
}
