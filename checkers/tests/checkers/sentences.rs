//! The explanations of violations of collections: for each kind of minimal core a history written by hand,
//! and valid histories that resemble it.

use rashomon_checkers::linearizable::models::{
    Counter, ElementSet, GrowOnlyList, GrowOnlySet, MultiRegister, PriorityQueue, Queue, Stack,
};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Validity, Verdict};
use serde_json::json;

fn check<M: DataType + Default>(text: &str) -> Verdict {
    Linearizable::new(M::default()).check(&history(text), &Budget::unlimited())
}

#[track_caller]
fn assert_valid<M: DataType + Default>(text: &str) {
    let verdict = check::<M>(text);
    assert_eq!(verdict.valid, Validity::Valid, "{text}\n{verdict:?}");
}

/// The history has one anomaly with this name and this reason.
#[track_caller]
fn assert_anomaly<M: DataType + Default>(text: &str, name: &str, because: &str) -> Verdict {
    let verdict = check::<M>(text);
    assert_eq!((verdict.valid, verdict.anomalies.len()), (Validity::Invalid, 1), "{text}\n{verdict:?}");
    let anomaly = &verdict.anomalies[0];
    assert_eq!((anomaly.name.as_str(), anomaly.because.as_str()), (name, because), "{text}");
    verdict
}

const ADD_1: &str = "0 invoke add 1\n0 ok add 1\n";
const ADD_2: &str = "1 invoke add 2\n1 ok add 2\n";
const ADDING: &str = "0 invoke add 1\n1 invoke add 2\n";

/// A read by process 3.
fn read(result: &str) -> String {
    format!("3 invoke read node=n3\n3 ok read {result} node=n3\n")
}

/// The same history for a list.
fn append(text: &str) -> String {
    text.replace("add", "append")
}

#[test]
fn a_read_of_a_set_that_is_impossible() {
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADD_1}{}", read("[1,7]")),
        "garbage-read",
        "read -> [1,7] (op 2) on n3 contains 7, which was never added",
    );
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADD_1}0 invoke add 7\n0 fail add 7\n{}", read("[1,7]")),
        "dirty-read",
        "read -> [1,7] (op 4) on n3 contains 7, which was not added: add 7 (op 2) failed and did not take effect",
    );
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADD_1}{}", read("[1,1]")),
        "duplicate-element",
        "read -> [1,1] (op 2) on n3 contains 1 twice, but a set contains an element only once",
    );
    let verdict = assert_anomaly::<GrowOnlySet>(
        &format!("{ADD_1}{}", read("[]")),
        "lost-element",
        "read -> [] (op 2) on n3 lacks 1, although add 1 (op 0) had completed before the read began",
    );
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3]);
    assert_eq!(verdict.stats["methods"]["growing-monitor"], 1);
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADD_1}{}{}", read("[]"), read("[1]")),
        "stale-read",
        "read -> [] (op 2) on n3 lacks 1, although add 1 (op 0) had completed before the read began",
    );
    assert_anomaly::<GrowOnlySet>(
        &format!("{}{ADD_1}", read("[1]")),
        "future-read",
        "read -> [1] (op 0) on n3 contains 1 before it was added: add 1 (op 2) began later",
    );
}

#[test]
fn reads_of_a_set_that_contradict_each_other() {
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADDING}{}{}", read("[1]"), read("[2]")),
        "incompatible-reads",
        "read -> [1] (op 2) on n3 contains 1 but not 2, and read -> [2] (op 4) on n3 contains 2 but not 1, although \
         elements are never removed",
    );
    assert_anomaly::<GrowOnlySet>(
        &format!("{ADDING}{}{}", read("[1,2]"), read("[2]")),
        "stale-read",
        "read -> [2] (op 4) on n3 lacks 1, although read -> [1,2] (op 2), which contains it, had completed before the \
         read began, and elements are never removed",
    );
    assert_anomaly::<GrowOnlySet>(
        &format!("3 invoke read node=n3\n{ADD_1}{ADD_2}3 ok read [2] node=n3"),
        "lost-element",
        "read -> [2] (op 0) on n3 contains 2 but not 1, although add 1 (op 1) had completed before add 2 (op 3) began",
    );
}

#[test]
fn reads_of_a_list_that_are_impossible() {
    for (text, name) in [
        (format!("{ADD_1}{}", read("[1,7]")), "garbage-read"),
        (format!("{ADD_1}{}", read("null")), "lost-element"),
        (format!("{}{ADD_1}", read("[1]")), "future-read"),
        (format!("{ADDING}{}{}", read("[1,2]"), read("[1]")), "stale-read"),
        (format!("3 invoke read\n{ADD_1}{ADD_2}3 ok read [2]"), "lost-element"),
    ] {
        let verdict = check::<GrowOnlyList>(&append(&text));
        assert_eq!(verdict.anomalies[0].name, name, "{text}");
        assert_eq!(verdict.stats["methods"]["growing-monitor"], 1);
    }
    assert_anomaly::<GrowOnlyList>(
        &append(&format!("{ADD_1}{}", read("[1,1]"))),
        "duplicate-element",
        "read -> [1,1] (op 2) on n3 contains 1 twice, but it was appended only once",
    );
    assert_anomaly::<GrowOnlyList>(
        &append(&format!("{ADD_1}{ADD_2}{}", read("[2,1]"))),
        "out-of-order",
        "read -> [2,1] (op 4) on n3 has 2 before 1, although append 1 (op 0) had completed before append 2 (op 2) began",
    );
    assert_anomaly::<GrowOnlyList>(
        &append(&format!("{ADDING}{}{}", read("[1,2]"), read("[2,1]"))),
        "incompatible-reads",
        "read -> [1,2] (op 2) on n3 and read -> [2,1] (op 4) on n3 differ at index 0, where one has 1 and the other 2, \
         but a list only grows at its end",
    );
    let text = format!(
        "{ADDING}2 invoke read\n3 invoke read\n2 ok read [1,2]\n3 ok read [2]\n0 ok add 1\n1 ok add 2"
    );
    assert_eq!(check::<GrowOnlyList>(&append(&text)).anomalies[0].details["core"], json!([2, 3]));
}

#[test]
fn an_element_whose_operations_contradict_each_other() {
    let contains = |present: bool| format!("3 invoke contains 1 node=n3\n3 ok contains {present} node=n3\n");
    assert_anomaly::<ElementSet>(
        &format!("{ADD_2}{}", contains(true)),
        "phantom-element",
        "contains 1 -> true (op 2) on n3 found 1, which was never added",
    );
    assert_anomaly::<ElementSet>(
        &format!("{ADD_1}{}", contains(false)),
        "lost-element",
        "contains 1 -> false (op 2) on n3 did not find 1, although add 1 (op 0) had completed before it began, and \
         nothing removed 1 after that",
    );
    assert_anomaly::<ElementSet>(
        &format!("{}{ADD_1}", contains(true)),
        "future-read",
        "contains 1 -> true (op 0) on n3 found 1 before it was added: add 1 (op 2) began later",
    );
    assert_anomaly::<ElementSet>(
        "0 invoke add 1\n1 invoke add 1\n0 ok add true\n1 ok add true",
        "duplicate-add",
        "add 1 -> true (op 0) and add 1 -> true (op 1) both added 1 and found it absent before, but nothing removes 1",
    );
    assert_anomaly::<ElementSet>(
        &format!("{ADD_1}0 invoke remove 1\n0 ok remove 1\n{}", contains(true)),
        "stale-read",
        "contains 1 -> true (op 4) on n3 found 1, although remove 1 (op 2) had completed before it began, and nothing \
         added 1 after that",
    );
    let verdict =
        check::<ElementSet>(&format!("{ADD_1}0 invoke remove 1\n{}{}", contains(false), contains(true)));
    let anomaly = &verdict.anomalies[0];
    assert_eq!((anomaly.name.as_str(), &anomaly.details["illegal"]), ("stale-read", &json!(5)));
}

#[test]
fn an_element_that_was_removed_twice() {
    assert_valid::<ElementSet>(
        "0 invoke add 1\n0 ok add true\n0 invoke add 1\n0 ok add false\n0 invoke remove 1\n0 ok remove true\n0 invoke \
         contains 1\n0 ok contains false",
    );
    for added in ["0 invoke add 1\n0 ok add true\n", ADD_1] {
        let verdict = assert_anomaly::<ElementSet>(
            &format!("{added}1 invoke remove 1\n2 invoke remove 1\n1 ok remove true\n2 ok remove true"),
            "duplicate-remove",
            "remove 1 -> true (op 2) and remove 1 -> true (op 3) both removed 1, which was added only once",
        );
        assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3, 4, 5]);
    }
}

const ENQUEUED: &str = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n";

#[test]
fn a_queue_that_is_out_of_order() {
    assert_valid::<Queue>(&format!(
        "{ENQUEUED}1 invoke dequeue\n1 ok dequeue 1\n1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue"
    ));
    // The dequeue without a response removed 1.
    assert_valid::<Queue>(&format!(
        "{ENQUEUED}1 invoke dequeue\n1 info dequeue\n2 invoke dequeue\n2 ok dequeue 2"
    ));
    let verdict = assert_anomaly::<Queue>(
        &format!("{ENQUEUED}1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue 1"),
        "out-of-order",
        "dequeue -> 2 (op 4) by process 1 is out of order: enqueue 1 (op 0) had completed before enqueue 2 (op 2) began, \
         and 1 had not been removed",
    );
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3, 4, 5]);
    assert_anomaly::<Queue>(
        &format!(
            "{ENQUEUED}0 invoke enqueue 3\n0 ok enqueue 3\n2 invoke dequeue\n1 invoke dequeue\n1 ok dequeue 3"
        ),
        "out-of-order",
        "dequeue -> 3 (op 7) by process 1 is impossible: no order of these 4 operations explains their results: enqueue 1 \
         (op 0), enqueue 2 (op 2), enqueue 3 (op 4) and dequeue -> 3 (op 7); the longest possible order ends in the state \
         [1,2,3]",
    );
}

#[test]
fn dequeues_of_values_that_are_not_in_the_queue() {
    assert_anomaly::<Queue>(
        "0 invoke dequeue\n0 ok dequeue 5",
        "phantom-dequeue",
        "dequeue -> 5 (op 0) by process 0 returned the value 5, which was never enqueued",
    );
    assert_anomaly::<Queue>(
        "0 invoke enqueue 5\n1 invoke dequeue\n1 ok dequeue 5\n1 invoke dequeue\n1 ok dequeue 5",
        "duplicate-dequeue",
        "dequeue -> 5 (op 1) and dequeue -> 5 (op 3) both returned the same value, which was enqueued only once",
    );
    assert_anomaly::<Queue>(
        "1 invoke dequeue\n1 ok dequeue 5\n0 invoke enqueue 5\n0 ok enqueue 5",
        "future-dequeue",
        "dequeue -> 5 (op 0) by process 1 returned the value 5 before it was enqueued: enqueue 5 (op 2) began later",
    );
    let verdict = check::<Queue>(&format!("{ENQUEUED}1 invoke dequeue\n1 ok dequeue"));
    assert_eq!((verdict.valid, verdict.anomalies[0].events.len()), (Validity::Invalid, 4), "{verdict:?}");
    assert_eq!(verdict.stats["methods"]["queue-monitor"], 1);
}

const PUSHED: &str = "0 invoke push 1\n0 ok push 1\n0 invoke push 2\n0 ok push 2\n";

#[test]
fn a_stack_that_is_out_of_order() {
    assert_valid::<Stack>(&format!(
        "{PUSHED}1 invoke pop\n1 ok pop 2\n1 invoke pop\n1 ok pop 1\n1 invoke pop\n1 ok pop"
    ));
    // The push of 2 may take effect after the pop of 1.
    assert_valid::<Stack>(
        "0 invoke push 1\n0 ok push 1\n0 invoke push 2\n1 invoke pop\n1 ok pop 1\n0 ok push 2",
    );
    assert_anomaly::<Stack>(
        &format!("{PUSHED}1 invoke pop\n1 ok pop 1\n1 invoke pop\n1 ok pop 2"),
        "out-of-order",
        "pop -> 1 (op 4) by process 1 is out of order: push 1 (op 0) had completed before push 2 (op 2) began, and 2 had \
         not been removed",
    );
    assert_anomaly::<Stack>(
        "0 invoke pop\n0 ok pop 5",
        "phantom-pop",
        "pop -> 5 (op 0) by process 0 returned the value 5, which was never pushed",
    );
    let verdict = check::<Stack>(&format!("{PUSHED}1 invoke pop\n1 ok pop"));
    assert_eq!((verdict.valid, verdict.anomalies[0].events.len()), (Validity::Invalid, 4), "{verdict:?}");
}

const INSERTED: &str = "0 invoke insert 1\n0 ok insert 1\n0 invoke insert 2\n0 ok insert 2\n";

#[test]
fn a_priority_queue_that_is_out_of_order() {
    assert_valid::<PriorityQueue>(&format!(
        "{INSERTED}1 invoke poll\n1 ok poll 2\n1 invoke poll\n1 ok poll 1\n1 invoke poll\n1 ok poll"
    ));
    let verdict = assert_anomaly::<PriorityQueue>(
        &format!("{INSERTED}1 invoke poll\n1 ok poll 1"),
        "out-of-order",
        "poll -> 1 (op 4) by process 1 is out of order: insert 2 (op 2) had completed before it began, and 2 had not \
         been removed",
    );
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3, 4, 5]);
    assert_anomaly::<PriorityQueue>(
        "0 invoke insert 5\n1 invoke poll\n1 ok poll 5\n1 invoke poll\n1 ok poll 5",
        "duplicate-poll",
        "poll -> 5 (op 1) and poll -> 5 (op 3) both returned the same value, which was inserted only once",
    );
}

#[test]
fn a_repeated_value_that_was_removed_once_is_not_called_never_removed() {
    let insert = |value: u32| format!("0 invoke insert {value}\n0 ok insert {value}\n");
    let poll = |value: u32| format!("1 invoke poll\n1 ok poll {value}\n");
    let verdict = check::<PriorityQueue>(&[insert(1), insert(2), insert(2), poll(2), poll(1)].concat());
    assert_eq!(verdict.anomalies[0].name, "out-of-order", "{}", verdict.summary);
    let because = &verdict.anomalies[0].because;
    assert!(because.starts_with("poll -> 1 (op 8) by process 1 is impossible"), "{because}");
}

#[test]
fn the_evidence_for_a_counter_that_went_backwards_starts_at_the_earlier_read() {
    let verdict = assert_anomaly::<Counter>(
        &[ADD_2.repeat(10).as_str(), &read("20"), ADD_2, &read("20")].concat(),
        "nonlinearizable",
        "read -> 20 (op 24) on n3 is impossible: no order of these 3 operations explains their results: read -> 20 \
         (op 20), add 2 (op 22) and read -> 20 (op 24); the longest possible order ends in the state 22",
    );
    let details = &verdict.anomalies[0].details;
    assert_eq!([&details["initial"], &details["stuck"]], [20, 24]);
}

#[test]
fn counters_and_several_registers() {
    let counter = "0 invoke add 2\n0 ok add 2\n1 invoke add -1\n1 info add -1\n2 invoke read\n2 ok read 1";
    assert_valid::<Counter>(counter);
    assert_eq!(check::<Counter>(&counter.replace("read 1", "read 3")).valid, Validity::Invalid);

    let both = r#"0 invoke txn [["w","x",1],["w","y",1]]
                  0 ok txn [["w","x",1],["w","y",1]]
                  1 invoke txn [["r","x",null],["r","y",null]]
                  1 ok txn [["r","x",1],["r","y",1]]"#;
    assert_valid::<MultiRegister>(both);
    let one = both.replace(r#"["r","y",1]"#, r#"["r","y",null]"#);
    assert_eq!(check::<MultiRegister>(&one).valid, Validity::Invalid);
    let with_model = |model: MultiRegister, text: &str| {
        Linearizable::new(model).check(&history(text), &Budget::unlimited()).valid
    };
    let model = MultiRegister::default().with_nil_reading_anything(true);
    assert_eq!(with_model(model, &one), Validity::Valid);
    let initial = "0 invoke read [[\"r\",\"x\",null]]\n0 ok read [[\"r\",\"x\",7]]";
    let model = MultiRegister::default().with_initial(&json!({"x": 7}));
    assert_eq!(with_model(model, initial), Validity::Valid);
    assert_eq!(check::<MultiRegister>(initial).valid, Validity::Invalid);
}
