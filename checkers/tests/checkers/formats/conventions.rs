//! What Jepsen's files leave unsaid: keys, counters that do not exist yet, and data of an earlier test.

use rashomon_checkers::formats::{Format, Start, preview, read};
use rashomon_checkers::{Question, suggest_initial};
use rashomon_core::Validity::{Invalid, Unknown, Valid};

use super::{check_recording, check_text, in_turn};

#[test]
fn independent_keys_need_no_tag_and_no_read() {
    let histories: [(&str, &[&str]); 7] = [
        ("linearizable-queue", &["enqueue [0 1]", "enqueue [K 2]", "dequeue [K nil] -> [K 2]"]),
        ("linearizable-stack", &["push [K 1]", "push [0 2]", "pop [K nil] -> [K 1]"]),
        ("linearizable-priority-queue", &["insert [K 1]", "insert [0 2]", "poll [K nil] -> [K 1]"]),
        ("linearizable-kv", &["put [K \"a\"]", "put [0 \"b\"]", "get [K nil] -> [K \"a\"]"]),
        ("linearizable-element-set", &["add [0 1] -> [0 true]", "contains [K 1] -> [K false]"]),
        ("unique-ids", &["generate [0 nil] -> [0 7]", "generate [K nil] -> [K 7]"]),
        (
            "list-append",
            &["txn [0 [[:append 5 1]]]", "txn [0 [[:r 5 nil]]] -> [0 [[:r 5 [1]]]]", "txn [K [[:r 5]]]"],
        ),
    ];
    for (checker, operations) in histories {
        for (key, expected) in [("1", Valid), ("0", Invalid)] {
            let verdict = check_text(&in_turn(operations).replace('K', key)).unwrap();
            assert_eq!((verdict.checker.as_str(), verdict.valid), (checker, expected), "{verdict:?}");
        }
    }
}

#[test]
fn independent_locks_need_no_tag() {
    let by = |process: u8, operations: &[&str]| {
        in_turn(operations).replace(":process 0", &format!(":process {process}"))
    };
    let refused = by(2, &["acquire [0 nil]"]).replace(":ok", ":fail");
    let text = by(0, &["acquire [0 nil]"]) + &by(1, &["acquire [K nil]"]) + &refused;
    for (key, expected) in [("1", Valid), ("0", Invalid)] {
        let verdict = check_text(&text.replace('K', key)).unwrap();
        assert_eq!(
            (verdict.checker.as_str(), verdict.valid),
            ("linearizable-mutex", expected),
            "{verdict:?}"
        );
    }
}

#[test]
fn a_counter_that_is_nil_is_zero() {
    let begins = in_turn(&["read nil", "add 2", "read nil -> 2"]);
    let vanishes = in_turn(&["add 2", "read nil -> 2", "read nil"]);
    for checker in [None, Some("linearizable-counter".to_owned())] {
        let question = Question { checker, ..Question::default() };
        for (text, expected) in [(&begins, Valid), (&vanishes, Invalid)] {
            let verdict = check_recording(&read(Format::JepsenEdn, text).unwrap(), &question).unwrap();
            assert_eq!(verdict.valid, expected, "{verdict:?}");
        }
    }
}

#[test]
fn a_key_alone_does_not_make_a_file_one_of_porcupine() {
    let text = in_turn(&["write 1", "read nil", "read nil -> 1"]).replace('}', ", :key \"a\"}");
    assert_eq!(Format::detect(&text).unwrap(), Format::JepsenEdn);
    assert_eq!(check_text(&text).unwrap().valid, Valid);
}

#[test]
fn data_of_an_earlier_test_gets_a_hint() {
    let keyed = in_turn(&["write [1 10]", "read [1 nil] -> [1 10]", "read [2 nil] -> [2 99]"]);
    let failed = in_turn(&["txn [[:w 5 99]]"]).replace(":ok", ":fail");
    let in_transactions = in_turn(&["txn [[:r 5 nil]] -> [[:r 5 99]]"]) + &failed;
    for (text, name) in [(keyed, "garbage-read"), (in_transactions, "future-read")] {
        let recording = read(Format::JepsenEdn, &text).unwrap();
        let check = |question: &Question| check_recording(&recording, question).ok();
        let question = Question::default();
        let verdict = suggest_initial(check(&question).unwrap(), &question, &recording.history, check);
        assert_eq!(verdict.anomalies[0].name, name);
        assert!(verdict.summary.contains("if keys begin with 99"), "{}", verdict.summary);
    }
}

#[test]
fn operations_that_no_checker_knows_are_named() {
    let verdict = check_text(&in_turn(&["WRITE 1", "READ nil -> 1"])).unwrap();
    assert_eq!(verdict.valid, Unknown);
    assert!(
        verdict.summary.contains("`READ`, `WRITE`") && verdict.summary.contains("lower case"),
        "{verdict:?}"
    );
}

#[test]
fn updates_alone_do_not_show_how_to_stream_a_file() {
    let writes = in_turn(&["write [1 10]", "write [2 11]"]);
    for is_checker_known in [false, true] {
        let start =
            |more: &[&str]| preview(Format::JepsenEdn, &(writes.clone() + &in_turn(more)), is_checker_known);
        assert_eq!(start(&[]), Start::TooShort);
        assert_eq!(start(&["read [1 nil] -> [1 10]"]), Start::NotStreamable);
        assert!(matches!(start(&["read nil -> 3"]), Start::Streamable(_)));
    }
}
