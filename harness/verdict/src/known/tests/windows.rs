//! From when to when an anomaly may have arisen.

use super::*;

#[test]
fn a_counter_goes_wrong_after_its_previous_read() {
    let text = "2 c add 1; 18 c read 1; 19 c add 1; 25 c read 1";
    let verdict = checked("counter", text, &entry("", None, None));
    assert_eq!(blame(verdict.findings[0].blame.clone()), ([18, 25], vec![20]));
}

/// The window of an anomaly that cites the first and the last operation of a history.
fn window(checker: &str, name: &str, text: &str) -> [u64; 2] {
    let history = history(text);
    let anomaly = citing(name, &[0, history.ops().len() as u64 - 1]);
    blame(run(&history).finding_of(checker, vec![anomaly]).blame).0
}

#[test]
fn results_between_the_cited_ones_narrow_the_window_if_they_are_evidence() {
    let reads = "2 a write 2; 18 a read 2; 19 a write 3; 25 a read 1; 40 a read 1";
    for (checker, name, text, expected) in [
        (REGISTER, "stale-read", reads, [19, 25]),
        (REGISTER, "lost-write", reads, [19, 25]),
        (REGISTER, "lost-update", "2 a write 2; 19 a read 2; 25 a read 1; 40 a cas [1,3]", [19, 25]),
        // For other checkers, only results of the same operation on one key can be compared.
        ("own", "stale-read", reads, [18, 25]),
        ("own", "stale-read", &reads.replace(" a ", " - "), [2, 40]),
        ("own", "lost-write", reads, [2, 40]),
        ("write-once", "wrong-value", reads, [2, 40]),
        ("set", "lost-element", "2 - add 1; 19 - read []; 90 - read []", [2, 19]),
        ("set", "lost-element", "2 s add 1; 19 s read []; 90 s read [] final", [2, 19]),
        // An eventually consistent set need not show the element before its final read.
        ("set", "lost-element", "2 - add 1; 19 - read []; 90 - read [] final", [2, 90]),
        (
            "queue",
            "lost-element",
            "2 q enqueue 1; 19 q dequeue 5; 25 q dequeue null; 40 q dequeue 6",
            [2, 25],
        ),
    ] {
        assert_eq!(window(checker, name, text), expected, "{checker} {name} {text}");
    }
}

#[test]
fn an_operation_with_an_unknown_outcome_does_not_end_the_window() {
    assert_eq!(window("own", "wrong", "19 a read 7; 25 a write 7 info"), [19, 19]);
}

#[test]
fn an_earlier_read_does_not_widen_the_window_of_a_single_wrong_result() {
    let history = history("19 a read 1; 25 a read 7");
    assert_eq!(blame(run(&history).finding_of(REGISTER, vec![citing("phantom", &[2])]).blame).0, [25, 25]);
}

#[test]
fn only_reads_of_its_list_show_when_an_append_was_lost() {
    let history = history(concat!(
        r#"2 - txn [["append",0,1]]; 19 - txn [["r",0,[1]]]; 22 - txn [["r",1,[]],["append",0,2]]; "#,
        r#"25 - txn [["r",0,[2]]]; 40 - txn [["r",0,[2]]]"#
    ));
    let lost = Anomaly { events: vec![0, 8], ..anomaly("lost-write", &json!({"list": "0", "element": 1})) };
    assert_eq!(blame(run(&history).finding_of("durability", vec![lost]).blame).0, [19, 25]);
}

#[test]
fn the_window_of_a_check_after_the_last_fault_begins_with_the_run() {
    assert_eq!(window("check", "wrong", "60 - audit 1"), [0, 60]);
    assert_eq!(window("check", "wrong", "25 - audit 1"), [25, 25]);
    assert_eq!(window("own", "wrong", "60 - audit 1"), [60, 60]);
}

#[test]
fn a_failure_begins_after_the_last_success_of_the_same_kind_or_the_last_recovery_check() {
    let history =
        history("5 a read 1; 6 b read 1; 7 a write 1; 8 a read 1 n2; 35 a read null fail; 40 a read 1");
    for (name, from) in [("unreadable", 5), ("not-ready", 7), ("unwritable", 29)] {
        let failure =
            Anomaly { events: vec![8], ..anomaly(name, &json!({"node": "n1", "time": time(35).0})) };
        assert_eq!(
            blame(run(&history).finding_of(RECOVERY_CHECK, vec![failure]).blame).0,
            [from, 35],
            "{name}"
        );
    }
}

#[test]
fn without_recovery_checks_only_an_outage_begins_at_the_last_recovery() {
    for (checker, at, from) in [(RECOVERY_CHECK, 38, 34), (RECOVERY_CHECK, 33, 1), ("nodes", 38, 38)] {
        let failure = anomaly("failure", &json!({"time": time(at).0}));
        let finding = Triage { recovery_checks: &[], ..run(&history("")) }.finding_of(checker, vec![failure]);
        assert_eq!(blame(finding.blame).0, [from, at], "{checker}");
    }
}
