//! The models of registers, and which algorithm decides their histories.

use rashomon_checkers::linearizable::models::{Kv, MultiRegister, Register};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Cause, Validity, Verdict};
use serde_json::json;

use crate::verdicts::assert_is_valid;

fn check(model: impl DataType, text: &str) -> Verdict {
    Linearizable::new(model).check(&history(text), &Budget::unlimited())
}

/// An operation that ends before the next one begins.
fn ok(f: &str, value: &str) -> String {
    format!("0 invoke {f} {value}\n0 ok {f} {value}\n")
}

#[test]
fn a_plain_register_has_no_cas() {
    let verdict = check(Register::plain(), &ok("cas", "[null,1]"));
    assert_eq!(verdict.unknown, ["op 0: the model register has no operation `cas`"]);
}

#[test]
fn updates_without_a_read_prove_nothing() {
    let (write, read) = (ok("txn", r#"[["w","x",1]]"#), ok("txn", r#"[["r","x",1]]"#));
    assert_eq!(check(MultiRegister::default(), &write).cause, Some(Cause::Vacuous));
    let verdict = check(MultiRegister::default(), &(write + &read));
    assert_is_valid(&verdict);
    assert_eq!(verdict.stats["model"], "multi-register");

    let updates = ok("put", r#""a""#) + &ok("append", r#""b""#);
    assert_eq!(check(Kv::default(), &updates).cause, Some(Cause::Vacuous));
    let verdict = check(Kv::default(), &(updates + &ok("get", r#""ab""#)));
    assert_is_valid(&verdict);
    assert_eq!(verdict.stats["model"], "kv");
}

#[test]
fn a_key_begins_with_the_initial_string() {
    let valid = |value| check(Kv::default().with_initial("a"), &ok("get", value)).valid;
    assert_eq!([r#""a""#, r#""""#].map(valid), [Validity::Valid, Validity::Invalid]);
}

#[test]
fn a_pending_put_of_the_empty_string_may_take_effect() {
    let text = ok("put", r#""a""#) + "1 invoke put \"\"\n" + &ok("get", r#""""#);
    assert_is_valid(&check(Kv::default(), &text));
}

#[test]
fn an_anomaly_shows_the_registers_by_name() {
    let text = ok("txn", r#"[["w","x",1]]"#) + &ok("txn", r#"[["r","x",null]]"#);
    assert_eq!(check(MultiRegister::default(), &text).anomalies[0].details["state"], json!({"x": 1}));
}

/// The estimated size of the state after one operation.
fn state_bytes(mut model: impl DataType, text: &str) -> usize {
    let action = model.action(&history(text).pairs().next().unwrap()).unwrap().unwrap();
    model.bytes(&model.step(&model.initial(), &action).unwrap())
}

#[test]
fn the_estimated_size_of_a_state_is_near_the_size_of_its_content() {
    let string = json!("a".repeat(1000)).to_string();
    assert!((1000..2000).contains(&state_bytes(Kv::default(), &ok("put", &string))));
    // A register and its value take 8 bytes.
    let writes = json!((0..100).map(|register| json!(["w", register, 1])).collect::<Vec<_>>()).to_string();
    assert!((800..2400).contains(&state_bytes(MultiRegister::default(), &ok("txn", &writes))));
}

#[test]
fn the_verdict_says_why_a_key_needed_the_search() {
    let verdict = check(Register::cas(), &(ok("write", "1").repeat(2) + &ok("read", "1")));
    assert_eq!(verdict.stats["why"], json!({"search": {"a value was written twice": 1}}));
}

#[test]
fn a_failed_cas_needs_no_search_if_another_value_was_there() {
    let (one, two, three) = (ok("write", "1"), ok("write", "2"), ok("write", "3"));
    for text in [
        format!("{one}{two}1 invoke read\n{three}2 invoke cas [1,9]\n2 ok cas false\n1 ok read 2"),
        format!("{one}2 invoke cas [1,9]\n{two}2 ok cas false\n{three}"),
        format!("{one}2 invoke cas [2,9]\n2 ok cas false\n{two}{three}"),
    ] {
        let verdict = check(Register::cas(), &text);
        assert_is_valid(&verdict);
        assert_eq!(verdict.stats["methods"], json!({"register-monitor": 1}), "{text}");
    }
}

#[test]
fn pending_cas_operations_do_not_explain_each_other() {
    let text = "1 invoke cas [1,2]\n2 invoke cas [2,1]\n".to_owned() + &ok("read", "1");
    assert_eq!(check(Register::cas(), &text).valid, Validity::Invalid);
}

#[test]
fn only_one_of_two_concurrent_writes_can_be_read_after_both() {
    let writes = "1 invoke write 1\n2 invoke write 2\n1 ok write 1\n2 ok write 2\n";
    let verdict = check(Register::cas(), &format!("{writes}{}{}", ok("read", "1"), ok("read", "2")));
    assert_eq!(verdict.valid, Validity::Invalid, "{verdict:?}");
}
