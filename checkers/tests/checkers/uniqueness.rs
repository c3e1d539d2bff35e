//! Unique ids, echoes, and inserts that exclude each other.

use proptest::prelude::*;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{Kind, Validity, Value};
use serde_json::json;

use crate::histories::{cases, choices, observe};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};

const IDS: &str = "unique-ids";

#[test]
fn different_ids_of_any_type_are_valid() {
    assert_valid(
        IDS,
        "0 invoke generate\n0 ok generate 1\n0 invoke generate\n0 ok generate \"1\"\n\
         0 invoke generate\n0 ok generate [1]\n1 invoke generate\n1 info generate",
    );
}

#[test]
fn duplicate_id() {
    let verdict = assert_invalid(
        IDS,
        "0 invoke generate\n1 invoke generate\n0 ok generate \"a\"\n1 ok generate \"a\"",
        &[("duplicate-id", &[0, 1, 2, 3])],
    );
    assert_eq!(verdict.anomalies[0].because, "the id \"a\" was generated twice, by op 0 and by op 1");
    // Each key is a separate generator.
    assert_valid(
        IDS,
        "0 invoke generate key=a\n0 ok generate 1 key=a\n0 invoke generate key=b\n0 ok generate 1 key=b",
    );
}

#[test]
fn untested_generators_and_malformed_operations_are_unknown() {
    assert_unknown(
        IDS,
        "0 invoke generate\n0 ok generate 1",
        "too little tested: 1 ids requested, 1 generated",
    );
    assert_unknown(IDS, "0 invoke generate\n0 ok generate", "op 1: a generate that ended ok returned no id");
    assert_unknown(IDS, "0 invoke read\n0 ok read 1", "op 0: a generator of ids has no operation `read`");
    assert_respects_budget(IDS, "0 invoke generate\n0 ok generate 1");
}

const ECHO: &str = "echo";

#[test]
fn a_reply_repeats_its_request() {
    assert_valid(ECHO, "0 invoke echo [1]\n1 invoke echo 2\n0 ok echo [1]\n1 info echo 2");
    let wrong = "0 invoke echo 1\n1 invoke echo 2\n0 ok echo 2\n1 ok echo 2";
    let verdict = assert_invalid(ECHO, wrong, &[("wrong-echo", &[0, 2])]);
    assert_eq!(verdict.anomalies[0].because, "op 0 sent 1 and received 2 back");
    assert_unknown(ECHO, "0 invoke echo 1\n0 fail echo 1", "too little tested: no request was answered");
    assert_unknown(ECHO, "0 invoke read\n0 ok read 1", "op 0: an echo service has no operation `read`");
    assert_respects_budget(ECHO, "0 invoke echo 1\n0 ok echo 1");
}

const ADYA: &str = "adya";

#[test]
fn one_insert_of_a_key_may_succeed() {
    let verdict = assert_valid(
        ADYA,
        "0 invoke insert [1,null] key=a\n1 invoke insert [null,2] key=a\n0 ok insert [1,null] key=a\n\
         1 fail insert [null,2] key=a\n0 invoke insert [3,null] key=b\n0 ok insert [3,null] key=b",
    );
    assert_eq!((verdict.stats["legal"].as_u64(), verdict.stats["tested"].as_u64()), (Some(2), Some(1)));
}

#[test]
fn predicate_anti_dependency_cycle() {
    let text = "0 invoke insert [7,[1,null]]\n1 invoke insert [7,[null,2]]\n\
                0 ok insert [7,[1,null]]\n1 ok insert [7,[null,2]]";
    let verdict = assert_invalid(ADYA, text, &[("G2", &[0, 1, 2, 3])]);
    assert_eq!(verdict.anomalies[0].key.as_deref(), Some("7"));
    // An indeterminate insert may not have happened.
    assert_valid(ADYA, &text.replace("1 ok", "1 info"));
}

#[test]
fn untested_keys_and_malformed_inserts_are_unknown() {
    assert_unknown(
        ADYA,
        "0 invoke insert [1,null] key=a\n0 ok insert [1,null] key=a",
        "too little tested: 1 keys",
    );
    assert_unknown(ADYA, "0 invoke insert [1,2] key=a\n0 ok insert [1,2] key=a", "op 0: an insert has a key");
    assert_unknown(ADYA, "0 invoke insert [1,null]\n0 ok insert [1,null]", "op 0: an insert has a key");
    assert_unknown(ADYA, "0 invoke read\n0 ok read", "op 0: unknown operation `read`");
    assert_respects_budget(ADYA, "0 invoke insert [7,[1,null]]\n0 ok insert [7,[1,null]]");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn ids_are_valid_if_every_pair_differs(choices in choices(12)) {
        let act = |_, one: u8, two: u8| {
            ("generate", Value::Null, if two.is_multiple_of(2) { json!(one % 12) } else { json!((one % 12).to_string()) })
        };
        let history = observe(4, 12, &choices, 0, act, |next, _, _| {
            *next += 1;
            json!(*next)
        });
        let generated: Vec<&Value> =
            history.ops().iter().filter(|op| op.kind == Kind::Ok).map(|op| &op.value).collect();
        let twice = (0..generated.len()).any(|one| (0..one).any(|two| generated[one] == generated[two]));
        let verdict = by_name(IDS).unwrap().check(&history, &Budget::unlimited());
        let expected = match (twice, generated.len()) {
            (true, _) => Validity::Invalid,
            (false, 0 | 1) => Validity::Unknown,
            (false, _) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
    }

    #[test]
    fn at_most_one_insert_of_each_key(choices in choices(12)) {
        let act = |f: u8, one: u8, two: u8| {
            let row = if two.is_multiple_of(2) { json!([two, null]) } else { json!([null, two]) };
            ("insert", json!([[f % 2, one % 4], row]), Value::Null)
        };
        let history = observe(4, 12, &choices, (), act, |(), _, argument| argument.clone());
        let of = |key: &Value| -> Vec<Kind> {
            history.pairs().filter(|pair| pair.invoke.value[0] == *key).map(|pair| pair.outcome()).collect()
        };
        let ok = |kinds: &[Kind]| kinds.iter().filter(|kind| **kind == Kind::Ok).count();
        let (mut wrong, mut tested) = (false, false);
        for pair in history.pairs() {
            let kinds = of(&pair.invoke.value[0]);
            wrong |= ok(&kinds) > 1;
            tested |= kinds.len() > 1 && ok(&kinds) > 0;
        }
        let verdict = by_name(ADYA).unwrap().check(&history, &Budget::unlimited());
        let expected = match (wrong, tested) {
            (true, _) => Validity::Invalid,
            (false, false) => Validity::Unknown,
            (false, true) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
    }
}
