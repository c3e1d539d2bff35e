use rashomon_core::Verdict;
use serde_json::{from_value, json};

use super::*;
use crate::{Ended, Totals};

/// The trails of an anomaly in a history of `operations`, which one client runs for 10 ns each.
fn trails(operations: &[Value], anomaly: Value) -> Trails {
    let mut ops = Vec::new();
    for (number, operation) in operations.iter().enumerate() {
        for (kind, time) in [("invoke", 10 * number), ("ok", 10 * number + 10)] {
            let mut op = json!({"index": ops.len(), "time": time, "type": kind, "process": 0, "f": "call"});
            op.as_object_mut().unwrap().extend(operation.as_object().unwrap().clone());
            ops.push(from_value(op).unwrap());
        }
    }
    let history = History::new(ops).unwrap();
    let checkers = vec![Verdict::invalid("checker", "", vec![from_value(anomaly).unwrap()])];
    Trails::new(&RunVerdict::new(checkers, vec![], vec![], Totals::of(&history), Ended::TimeLimit), &history)
}

/// Asserts the titles of the trails of each event.
fn assert_follows(trails: &Trails, events: &[(Value, &str)]) {
    let mut follower = Follower::new(trails);
    for (event, expected) in events {
        let found = follower.trails_of(&from_value(event.clone()).unwrap());
        let titles: Vec<_> = found
            .positions()
            .map(|at| trails.all[at].subject.title("key", &rashomon_core::Labels::default()))
            .collect();
        assert_eq!(titles.join(", "), *expected, "{event}");
    }
}

fn two_writes() -> Trails {
    let operations = [json!({"key": "1", "value": 17}), json!({"key": "12", "value": 18})];
    trails(&operations, json!({"name": "lost", "because": "", "key": "1", "events": [0, 1]}))
}

fn log(text: &str) -> Value {
    json!({"what": "log", "at": 0, "node": "n1", "text": text})
}

#[test]
fn requests_and_answers_follow_their_operation_and_losses_their_message() {
    let request = |at: u64, attempt: u64| json!({"what": "request", "at": at, "process": 0, "node": "n1", "attempt": attempt, "text": ""});
    let answer = |attempt: u64| {
        json!({"what": "answer", "at": 15, "process": 0, "node": "n1", "attempt": attempt, "kind": "ok",
            "text": ""})
    };
    let link = json!({"from": "n1", "to": "n2"});
    let message = json!({"what": "message", "at": 1, "link": link, "sequence": 4, "arrivals": [],
        "kind": "POST /1", "text": "{\"value\": 17}"});
    let loss = |sequence: u64| json!({"what": "undelivered", "at": 2, "link": link, "sequence": sequence, "because": ""});
    let events = [
        (request(0, 1), "key 1, op 0"),
        (request(10, 2), ""),
        (answer(1), "key 1, op 0"),
        (answer(2), ""),
        (message, "key 1, op 0"),
        (loss(4), "key 1, op 0"),
        (loss(5), ""),
    ];
    assert_follows(&two_writes(), &events);
}

#[test]
fn a_state_is_on_a_trail_only_if_the_part_that_mentions_it_has_changed() {
    let state = |fields: Value| json!({"what": "state", "at": 0, "node": "n1", "fields": fields});
    let events = [
        (state(json!({"term": 1, "locked": ["1"]})), "key 1"),
        (state(json!({"locked": ["1", "12"]})), ""),
        (state(json!({"locked": ["12"]})), "key 1"),
        (state(json!({"store": {"1": 17}})), "key 1, op 0"),
        (state(json!({"store": {"1": 17, "12": 18}})), ""),
        (state(json!({"last": "read key 1"})), "key 1"),
        (state(json!({"last": "read key 12"})), ""),
    ];
    assert_follows(&two_writes(), &events);
}

#[test]
fn a_cycle_has_the_trails_of_its_keys_and_of_the_transactions_that_can_be_mentioned() {
    let operations = [
        json!({"value": [["append", 3, 7], ["append", 4, 8]]}),
        json!({"value": [["r", 3, null]]}),
        json!({"value": {"id": 9}}),
    ];
    let edges = json!([{"key": "3"}, {"key": "3"}, {}]);
    let cycle = json!({"name": "G1c", "because": "", "events": [0, 2, 4], "details": {"edges": edges}});
    let trails = trails(&operations, cycle);
    assert_eq!(trails.all.len(), 3);
    assert_eq!(trails.all[0].period, Time(0)..=Time(30));
    let events = [
        (log(r#"["append",3,7]"#), "key 3, op 0"),
        (log(r#"["append",4,8]"#), "op 0"),
        (log("call 9 has timed out"), "op 4"),
        (log("term 9"), ""),
    ];
    assert_follows(&trails, &events);
}

#[test]
fn an_element_of_a_set_without_a_key_has_the_trail_of_its_add() {
    let operations = [json!({"f": "add", "value": 17}), json!({"f": "read", "value": null})];
    let trails = trails(&operations, json!({"name": "lost-element", "because": "", "events": [0, 1, 2, 3]}));
    let events =
        [(log(r#"{"element":17}"#), "op 0"), (log(r#"{"message":17}"#), "op 0"), (log("term 17"), "")];
    assert_follows(&trails, &events);
}
