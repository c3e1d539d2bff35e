//! The evidence marks the first wrong result, shows its cause, and has the same name whether values repeat.

use rashomon_checkers::formats::{Format, read};
use rashomon_checkers::{Budget, Question, suggest_initial};
use rashomon_core::Anomaly;

use crate::verdicts::check;

/// The first anomaly of operations that follow each other. Each is `F ARGUMENT [RESULT [key=KEY]]`, or else a
/// whole event.
fn anomaly(checker: &str, steps: &str) -> Anomaly {
    let lines = steps.split("; ").map(|step| match step.split(' ').collect::<Vec<_>>()[..] {
        [_, "invoke" | "ok" | "fail" | "info", ..] => format!("{step}\n"),
        [f, value] => format!("0 invoke {f} {value}\n0 ok {f} {value}\n"),
        [f, value, result] => format!("0 invoke {f} {value}\n0 ok {f} {result}\n"),
        [f, value, result, key] => format!("0 invoke {f} {value} {key}\n0 ok {f} {result} {key}\n"),
        _ => panic!("not a step: {step}"),
    });
    let verdict = check(checker, &lines.collect::<String>());
    verdict.anomalies.first().unwrap_or_else(|| panic!("{steps}: {verdict:?}")).clone()
}

#[track_caller]
fn assert_evidence(checker: &str, steps: &str, name: &str, culprit: u64, events: &[u64]) {
    let found = anomaly(checker, steps);
    let shown = (found.name.as_str(), found.details["illegal"].as_u64(), &found.events[..]);
    assert_eq!(shown, (name, Some(culprit), events), "{}", found.because);
}

#[test]
fn a_later_write_of_the_stale_value_is_no_evidence() {
    let steps = "write 1; write 2; read null 1; write 1; read null 1";
    assert_evidence("register", steps, "stale-read", 4, &[0, 1, 2, 3, 4, 5]);
}

#[test]
fn of_several_wrong_reads_the_first_is_shown() {
    let steps = "write 5; read null null; read null 5; read null null";
    assert_evidence("register", steps, "stale-read", 2, &[0, 1, 2, 3]);
}

#[test]
fn a_stale_read_comes_before_a_later_value_from_nowhere() {
    let steps = "write 1; write 1; write 2; read null 1; read null 7";
    assert_evidence("register", steps, "stale-read", 6, &[2, 3, 4, 5, 6, 7]);
}

#[test]
fn the_first_wrong_result_of_any_key_is_shown() {
    let steps = "write 1 1 key=b; write 2 2 key=b; read null 1 key=b; read null 1 key=a";
    assert_evidence("register", steps, "lost-write", 4, &[0, 1, 2, 3, 4, 5]);
    let steps = "add 1 1 key=b; read null [] key=b; add 1 1 key=a; read null [] key=a";
    assert_evidence("set", steps, "lost-element", 2, &[0, 1, 2, 3]);
}

#[test]
fn a_writer_that_overlaps_the_read_is_shown() {
    let steps = "write 1; 1 invoke cas [1,3]; write 2; 2 invoke read; 1 ok cas [1,3]; 2 ok read 3";
    assert_evidence("register", steps, "stale-read", 5, &[0, 1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn a_writer_with_an_unknown_outcome_is_shown() {
    let steps = "1 invoke write 7; 1 info write 7; read null 7; write 9; read null 7";
    assert_evidence("register", steps, "stale-read", 6, &[0, 1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn the_cas_that_wrote_a_stale_value_is_shown_with_a_short_chain_of_writers() {
    let steps = "write 1; write 255; cas [255,256]; write 265; read null 256; read null 265";
    assert_evidence("register", steps, "stale-read", 8, &[2, 3, 4, 5, 6, 7, 8, 9]);
    let chain: Vec<String> = (0..9).map(|from| format!("cas [{from},{}]", from + 1)).collect();
    let found = anomaly("register", &format!("write 0; {}; write 265; read null 9", chain.join("; ")));
    assert_eq!(found.events, [18, 19, 20, 21, 22, 23]);
    assert_eq!([&found.details["initial"], &found.details["stuck"]], [8, 22]);
}

#[test]
fn the_writers_of_strings_and_transactions_are_shown() {
    let steps = r#"put "x"; put "a"; append "b"; put "c"; get null "ab""#;
    assert_eq!(anomaly("linearizable-kv", steps).details["writers"], serde_json::json!([2, 4]));
    let steps = r#"txn [["w",0,1]]; txn [["w",1,2]]; txn [["w",1,3]]; txn [["r",0,1],["r",1,2]]"#;
    assert_evidence("linearizable-multi-register", steps, "nonlinearizable", 6, &[0, 1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn a_correct_dequeue_is_not_blamed_for_an_open_one() {
    let steps = "enqueue 1; enqueue 2; 1 invoke dequeue; dequeue null 2; 1 ok dequeue 9";
    assert_evidence("linearizable-queue", steps, "phantom-dequeue", 4, &[4, 7]);
}

#[test]
fn a_failed_update_with_the_value_is_shown() {
    let steps = "1 invoke enqueue 5; 1 fail enqueue 5; dequeue null 5; enqueue 5";
    assert_evidence("linearizable-queue", steps, "phantom-dequeue", 2, &[0, 1, 2, 3]);
    let steps = "read null 5; 1 invoke write 5; 1 fail write 5";
    assert_evidence("register", steps, "garbage-read", 0, &[0, 1]);
}

/// `U` is a value of its own at first, and then the value 1.
#[test]
fn the_name_does_not_depend_on_whether_values_repeat() {
    for (model, name, steps) in [
        ("register", "stale-read", "write U; write 2; write 1; write 3; read null 1; read null 3"),
        ("register", "stale-read", "write 1; write 2; read null 1; write U; read null U"),
        ("register", "lost-write", "write U; read null U; write 2; write 1; read null 2"),
        ("register", "lost-update", "write U; write 2; write 1; cas [1,3]; cas [1,4]"),
        ("register", "dirty-read", "1 invoke write 1; 1 fail write 1; read null 1; write U"),
        ("kv", "lost-write", r#"append "U"; append "1"; get null "U""#),
        ("queue", "out-of-order", "enqueue U; dequeue null U; enqueue 1; enqueue 2; dequeue null 2"),
        (
            "queue",
            "duplicate-dequeue",
            "enqueue U; enqueue 1; dequeue null U; dequeue null 1; dequeue null 1",
        ),
        ("stack", "out-of-order", "push 2; push U; push 1; pop null 1; pop null 2"),
        ("priority-queue", "out-of-order", "insert 0; insert U; poll null U; insert 1; poll null 0"),
        ("list", "lost-element", "append U; append 1; read null [U]"),
        ("list", "stale-read", "append U; append 1; read null [U]; read null [U,1]"),
        ("list", "out-of-order", "append U; append 1; append 2; read null [U,2,1]"),
        ("element-set", "lost-element", "add U true; remove U true; add 1 true; contains 1 false"),
        (
            "element-set",
            "stale-read",
            "add U true; remove U true; add 1 true; remove 1 true; contains 1 true",
        ),
    ] {
        for value in ["8", "1"] {
            let found = anomaly(&format!("linearizable-{model}"), &steps.replace('U', value));
            assert_eq!(found.name, name, "{steps} with {value}: {}", found.because);
        }
    }
}

#[test]
fn a_lost_element_is_shown_where_it_was_first_missing() {
    let steps = "add 1; read null []; read null [1]; read null []; read null []";
    assert_evidence("set", steps, "lost-element", 6, &[0, 1, 4, 5, 6, 7]);
    let steps = "enqueue 1; dequeue null null; dequeue null null";
    assert_evidence("total-queue", steps, "lost-element", 2, &[0, 1, 2, 3]);
}

#[test]
fn a_wrong_count_is_shown_with_the_adds_before_it() {
    let steps = "read null 0; add 1; read null 1; add 2; read null 1; add 4";
    assert_evidence("counter", steps, "below-bounds", 8, &[2, 3, 6, 7, 8, 9]);
}

#[test]
fn a_transaction_shows_a_string_with_its_quotes() {
    let found = anomaly("rw-register", r#"txn [["w","x",1]]; txn [["r","x","1"]]"#);
    assert!(found.because.contains(r#"read "1" from key x"#), "{}", found.because);
}

#[test]
fn a_failed_write_that_began_after_a_read_is_no_aborted_read() {
    let steps = r#"txn [["r",5,7]]; 1 invoke txn [["w",5,7]]; 1 fail txn [["w",5,7]]"#;
    assert_eq!(anomaly("rw-register", steps).name, "future-read");
}

/// The first anomaly of a history from Jepsen, whose events are `TYPE F VALUE`.
fn anomaly_with_hint(events: &[(&str, &str, &str)]) -> Anomaly {
    let line =
        |(kind, f, value): &(_, _, _)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n");
    let recording = read(Format::JepsenEdn, &events.iter().map(line).collect::<String>()).unwrap();
    let check =
        |question: &Question| rashomon_checkers::check(&recording, question, &Budget::unlimited()).ok();
    let question = Question::default();
    suggest_initial(check(&question).unwrap(), &question, &recording.history, check).anomalies.remove(0)
}

#[test]
fn data_from_before_the_test_gets_a_hint() {
    let transactions = anomaly_with_hint(&[
        ("invoke", "txn", "[[:r 5 nil]]"),
        ("ok", "txn", "[[:r 5 7]]"),
        ("invoke", "txn", "[[:w 5 8]]"),
        ("ok", "txn", "[[:w 5 8]]"),
    ]);
    assert!(transactions.because.ends_with("begin with 7: see `--initial`"), "{}", transactions.because);
    let keys = anomaly_with_hint(&[
        ("invoke", "write", "[1 10]"),
        ("ok", "write", "[1 10]"),
        ("invoke", "read", "[1 nil]"),
        ("ok", "read", "[1 10]"),
        ("invoke", "read", "[2 nil]"),
        ("ok", "read", "[2 99]"),
    ]);
    assert!(keys.because.ends_with("begin with 99: see `--initial`"), "{}", keys.because);
}
