//! A hand-written bad history for each anomaly of registers and sets, and similar valid histories.

use rashomon_checkers::collections::set::Set;
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models::{Kv, Register};
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Validity, Verdict};

use crate::verdicts::{assert_anomaly, assert_is_valid};

fn register(text: &str) -> Verdict {
    Linearizable::new(Register::cas()).check(&history(text), &Budget::unlimited())
}

fn kv(text: &str) -> Verdict {
    Linearizable::new(Kv::default()).check(&history(text), &Budget::unlimited())
}

fn set(text: &str) -> Verdict {
    Set::default().check(&history(text), &Budget::unlimited())
}

#[test]
fn stale_read() {
    let verdict = register(
        "0 invoke write 7\n0 ok write 7\n\
         0 invoke write 9\n0 ok write 9\n\
         1 invoke read node=n2\n1 ok read 9 node=n2\n\
         2 invoke read node=n3\n2 ok read 7 node=n3",
    );
    assert_anomaly(
        &verdict,
        "stale-read",
        &[0, 1, 2, 3, 6, 7],
        "read -> 7 (op 6) on n3 found the old value 7, although write 9 (op 2) had completed before it began and \
         nothing wrote 7 after that",
    );
}

#[test]
fn a_read_concurrent_with_a_write_may_return_either_value() {
    for value in [7, 9] {
        assert_is_valid(&register(&format!(
            "0 invoke write 7\n0 ok write 7\n0 invoke write 9\n1 invoke read\n0 ok write 9\n1 ok read {value}"
        )));
    }
}

#[test]
fn lost_write() {
    let verdict = register(
        "0 invoke write 7\n0 ok write 7\n0 invoke write 9\n0 ok write 9\n1 invoke read\n1 ok read 7",
    );
    assert_anomaly(
        &verdict,
        "lost-write",
        &[0, 1, 2, 3, 4, 5],
        "read -> 7 (op 4) by process 1 found the old value 7, although write 9 (op 2) had completed before it began \
         and nothing wrote 7 after that",
    );
}

#[test]
fn a_lost_first_write_leaves_no_value() {
    assert_anomaly(
        &register("0 invoke write 7\n0 ok write 7\n1 invoke read\n1 ok read null"),
        "lost-write",
        &[0, 1, 2, 3],
        "read -> null (op 2) by process 1 found no value, although write 7 (op 0) had completed before it \
         began and nothing deleted the value after that",
    );
}

#[test]
fn a_pending_or_failed_write_cannot_be_lost() {
    assert_is_valid(&register(
        "0 invoke write 7\n0 ok write 7\n0 invoke write 9\n0 info write 9\n1 invoke read\n1 ok read 7",
    ));
    assert_is_valid(&register(
        "0 invoke write 7\n0 ok write 7\n0 invoke write 9\n0 fail write 9\n1 invoke read\n1 ok read 7",
    ));
}

#[test]
fn a_pending_write_may_take_effect_much_later() {
    let text = "0 invoke write 7\n0 ok write 7\n0 invoke write 9\n0 info write 9\n\
                1 invoke read\n1 ok read 7\n1 invoke read\n1 ok read 9";
    assert_is_valid(&register(text));
    assert_eq!(register(&text.replace("info", "fail")).anomalies[0].name, "dirty-read");
}

#[test]
fn lost_update() {
    let verdict = register(
        "0 invoke write 4\n0 ok write 4\n\
         0 invoke cas [4,5]\n1 invoke cas [4,6]\n0 ok cas [4,5]\n1 ok cas [4,6]",
    );
    assert_anomaly(
        &verdict,
        "lost-update",
        &[0, 1, 2, 3, 4, 5],
        "cas 4 -> 5 (op 2) and cas 4 -> 6 (op 3) both replaced the value 4, which was present only once: one of the \
         updates was lost",
    );
}

#[test]
fn a_cas_that_ended_fail_constrains_nothing() {
    assert_is_valid(&register(
        "0 invoke write 4\n0 ok write 4\n0 invoke cas [4,5]\n0 fail cas [4,5]\n1 invoke read\n1 ok read 4",
    ));
}

#[test]
fn a_cas_that_returned_false_found_another_value() {
    let verdict = register("0 invoke write 4\n0 ok write 4\n0 invoke cas [4,5]\n0 ok cas false");
    assert_eq!(verdict.valid, Validity::Invalid);
    assert_is_valid(&register("0 invoke write 4\n0 ok write 4\n0 invoke cas [3,5]\n0 ok cas false"));
}

#[test]
fn dirty_read() {
    assert_anomaly(
        &register("0 invoke write 4\n0 fail write 4\n1 invoke read\n1 ok read 4"),
        "dirty-read",
        &[0, 1, 2, 3],
        "read -> 4 (op 2) by process 1 found the value 4, which was not written: write 4 (op 0) failed and did not \
         take effect",
    );
}

#[test]
fn garbage_read() {
    assert_anomaly(
        &register("0 invoke write 4\n0 ok write 4\n1 invoke read\n1 ok read 5"),
        "garbage-read",
        &[2, 3],
        "read -> 5 (op 2) by process 1 found the value 5, which was never written",
    );
}

#[test]
fn future_read() {
    assert_anomaly(
        &register("1 invoke read\n1 ok read 5\n0 invoke write 5\n0 ok write 5"),
        "future-read",
        &[0, 1],
        "read -> 5 (op 0) by process 1 found the value 5 before it was written: write 5 (op 2) began later",
    );
}

#[test]
fn a_replaced_value_does_not_come_back() {
    assert_anomaly(
        &register(
            "0 invoke write 7\n9 invoke write 9\n\
             1 invoke read\n1 ok read 7\n1 invoke read\n1 ok read 9\n1 invoke read\n1 ok read 7\n\
             0 ok write 7\n9 ok write 9",
        ),
        "stale-read",
        &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
        "the value 7 came back without being written again: read -> 7 (op 2) found it, then read -> 9 (op 4) found 9, \
         and then read -> 7 (op 6) by process 1 found 7 again",
    );
}

#[test]
fn other_violations_get_a_general_explanation() {
    let reads: String = [1, 2, 1, 2, 1].map(|value| format!("9 invoke read\n9 ok read {value}\n")).concat();
    let verdict = register(&format!(
        "0 invoke write 1\n1 invoke write 1\n2 invoke write 2\n3 invoke write 2\n{reads}\
         0 ok write 1\n1 ok write 1\n2 ok write 2\n3 ok write 2"
    ));
    assert_eq!(verdict.anomalies[0].name, "stale-read");
    assert!(verdict.anomalies[0].because.contains(" is impossible: no order of these"), "{verdict:?}");
}

#[test]
fn the_details_contain_what_a_diagram_needs() {
    let verdict = register(
        "0 invoke write 7 key=x node=n1\n0 ok write 7 key=x node=n1\n\
         0 invoke write 9 key=x node=n1\n0 ok write 9 key=x node=n1\n\
         2 invoke read key=x node=n3\n2 ok read 7 key=x node=n3",
    );
    let anomaly = &verdict.anomalies[0];
    assert_eq!(anomaly.key.as_deref(), Some("x"));
    let details = &anomaly.details;
    assert_eq!(
        details["ops"][2],
        serde_json::json!({
            "process": 2, "node": "n3", "f": "read", "value": null, "result": 7, "outcome": "ok",
            "invoke": 4, "completion": 5, "invoked": 4_000_000, "completed": 5_000_000,
        })
    );
    assert_eq!(details["order"], serde_json::json!([0, 2]));
    assert_eq!(details["state"], 9);
    assert_eq!(details["stuck"], 4);
    assert_eq!(details["states"], serde_json::json!([7, 9]));
    let because = "it requires the state 7, but the state is 9";
    assert_eq!(details["impossible"], serde_json::json!([{"invoke": 4, "because": because}]));
    assert_eq!(details["longest"]["placed"], 2);
    assert_eq!(details["minimal"], true);
}

#[test]
fn keys_are_checked_separately() {
    assert_is_valid(&register(
        "0 invoke write 1 key=x\n0 ok write 1 key=x\n0 invoke read key=y\n0 ok read key=y",
    ));
    let verdict =
        register("0 invoke write 1 key=x\n0 ok write 1 key=x\n0 invoke read key=y\n0 ok read 1 key=y");
    assert_eq!(verdict.anomalies[0].key.as_deref(), Some("y"));
}

#[test]
fn lost_append() {
    assert_anomaly(
        &kv("0 invoke append \"a\"\n0 ok append \"a\"\n1 invoke get\n1 ok get \"\""),
        "lost-write",
        &[0, 1, 2, 3],
        "get -> \"\" (op 2) by process 1 lacks \"a\", although append \"a\" (op 0) had completed before it began, and \
         nothing replaced the value",
    );
    assert_is_valid(&kv("0 invoke append \"a\"\n1 invoke get\n0 ok append \"a\"\n1 ok get \"\""));
}

#[test]
fn an_unsupported_operation_makes_the_verdict_unknown() {
    let verdict = register("0 invoke read\n0 ok read\n0 invoke pop\n0 ok pop 1");
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(verdict.unknown, ["op 2: the model register has no operation `pop`"]);
    let verdict = register("0 invoke cas 4\n0 ok cas 4");
    assert_eq!(verdict.unknown, ["op 0: the value of a cas is [from, to], not 4"]);
}

#[test]
fn a_history_without_successful_operations_is_unknown() {
    let verdict = register("0 invoke write 1\n0 info write 1\n1 invoke read\n1 fail read");
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(verdict.unknown, ["too little tested: no operation succeeded"]);
}

#[test]
fn a_set_that_loses_nothing_is_valid() {
    let verdict =
        set("0 invoke add 1\n0 ok add 1\n1 invoke add 2\n1 info add 2\n2 invoke add 3\n2 fail add 3\n\
         3 invoke read\n3 ok read [1,2]");
    assert_is_valid(&verdict);
    assert_eq!(verdict.stats["stable"], 2);
    assert_eq!(verdict.stats["never_read"], 1);
}

#[test]
fn lost_element() {
    assert_anomaly(
        &set("0 invoke add 1\n0 ok add 1\n3 invoke read node=n2\n3 ok read [] node=n2"),
        "lost-element",
        &[0, 1, 2, 3],
        "add 1 (op 0) was acknowledged, but a later read from n2 (op 2) did not return it, and neither did any other read",
    );
    assert_anomaly(
        &set("0 invoke add 1\n3 invoke read\n3 ok read [1]\n3 invoke read\n3 ok read []\n0 info add 1"),
        "lost-element",
        &[0, 1, 2, 3, 4, 5],
        "a read (op 1) returned 1, but a later read (op 3) did not return it, and neither did any read after op 1",
    );
}

#[test]
fn phantom_element() {
    assert_anomaly(
        &set("0 invoke add 1\n0 fail add 1\n3 invoke read\n3 ok read [1]"),
        "phantom-element",
        &[0, 1, 2, 3],
        "a read (op 2) returned 1, but its add (op 0) failed, so it did not happen",
    );
    assert_anomaly(
        &set("0 invoke add 1\n0 ok add 1\n3 invoke read\n3 ok read [1,2]"),
        "phantom-element",
        &[2, 3],
        "a read (op 2) returned 2, but no operation added it",
    );
    assert_anomaly(
        &set("3 invoke read\n3 ok read [1]\n0 invoke add 1\n0 ok add 1"),
        "phantom-element",
        &[0, 1, 2, 3],
        "a read (op 0) returned 1, but its add (op 2) began later",
    );
}

#[test]
fn duplicate_element() {
    assert_anomaly(
        &set("0 invoke add 1\n0 ok add 1\n3 invoke read\n3 ok read [1,1]"),
        "duplicate-element",
        &[0, 1, 2, 3],
        "a read (op 2) returned 1 more than once",
    );
}

#[test]
fn a_stale_set_is_invalid_only_if_it_must_be_linearizable() {
    let text = "0 invoke add 1\n0 ok add 1\n3 invoke read\n3 ok read []\n3 invoke read\n3 ok read [1]";
    let verdict = set(text);
    assert_is_valid(&verdict);
    assert_eq!(verdict.stats["stale"], 1);
    assert_eq!(verdict.stats["stable_latency"]["max"], 1_000_000);
    assert_anomaly(
        &Set::linearizable().check(&history(text), &Budget::unlimited()),
        "stale-read",
        &[0, 1, 2, 3],
        "add 1 (op 0) was acknowledged, but a later read (op 2) did not return it, although other reads did",
    );
}

#[test]
fn a_set_that_was_never_read_is_unknown() {
    for text in [
        "0 invoke add 1\n0 ok add 1",
        "3 invoke read\n3 ok read []",
        "3 invoke read\n3 ok read []\n0 invoke add 1\n0 ok add 1",
        "0 invoke add 1\n0 fail add 1\n3 invoke read\n3 ok read []",
    ] {
        assert_eq!(set(text).valid, Validity::Unknown, "{text}");
    }
}

#[test]
fn a_long_get_may_return_the_value_of_a_much_later_put() {
    let put = |count: usize| format!("0 invoke put \"p{count}\"\n0 ok put \"p{count}\"\n");
    let puts = (0..40).map(put).collect::<Vec<_>>().concat();
    let end = "1 ok get \"p39\"\n0 invoke append \"a\"\n0 ok append \"a\"";
    assert_is_valid(&kv(&format!("1 invoke get\n{puts}{end}")));
}

#[test]
fn a_history_without_a_result_that_could_be_wrong_is_vacuous() {
    for (checker, write, read, result) in [
        ("linearizable-register", "write 1", "read", "1"),
        ("process-crash-register", "write 1", "read", "1"),
        ("linearizable-counter", "add 1", "read", "1"),
        ("linearizable-set", "add 1", "read", "[1]"),
        ("linearizable-queue", "enqueue 1", "dequeue", "1"),
    ] {
        let blind = format!("0 invoke {write}\n0 ok {write}");
        crate::verdicts::assert_unknown(checker, &blind, "none of 1 operations");
        crate::verdicts::assert_valid(checker, &format!("{blind}\n1 invoke {read}\n1 ok {read} {result}"));
    }
    let held = "0 invoke acquire\n0 ok acquire";
    crate::verdicts::assert_unknown("linearizable-mutex", held, "none of 1 operations");
    crate::verdicts::assert_valid("linearizable-mutex", &format!("{held}\n1 invoke acquire\n1 fail acquire"));
}
