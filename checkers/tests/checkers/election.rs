//! Elections: hand-written histories, and an oracle that tries every moment at which a session may expire.

use rashomon_core::{Validity, Value};
use serde_json::json;

use crate::verdicts::{assert_respects_budget, assert_unknown, assert_valid, check};

const ELECTION: &str = "election";

/// A successful operation of a session, which is also the number of the process.
fn op(session: u64, f: &str, mut asked: Value, zxid: u64, mut answer: Value) -> String {
    asked["client"] = json!({ "id": session });
    answer["zxid"] = zxid.into();
    answer.as_object_mut().unwrap().entry("events").or_insert(json!([]));
    format!("{session} invoke {f} {asked}\n{session} ok {f} {answer}\n")
}

fn create(session: u64, number: u64, zxid: u64) -> String {
    let asked = json!({ "path": "/e/n", "mode": "sequential" });
    op(session, "create", asked, zxid, json!({ "path": format!("/e/n{number}") }))
}

fn list(session: u64, numbers: &[u64], zxid: u64) -> String {
    let names: Vec<String> = numbers.iter().map(|number| format!("n{number}")).collect();
    op(session, "children", json!({ "path": "/e", "watch": false }), zxid, json!({ "children": names }))
}

/// The first primary writes to its node or deletes it.
fn write(f: &str, zxid: u64) -> String {
    op(1, f, json!({ "path": "/e/n1" }), zxid, json!({ "version": 1 }))
}

fn close(closed: bool, zxid: u64) -> String {
    op(9, "connect", json!({ "former": 1 }), zxid, json!({ "id": 9, "closed": closed }))
}

/// Session 1 is the primary, and session 2 is next.
fn start() -> String {
    create(1, 1, 1) + &list(1, &[1], 1) + &create(2, 2, 2)
}

#[track_caller]
fn assert_finds(rest: &str, expected: &[&str]) {
    let verdict = check(ELECTION, &(start() + rest));
    let names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    assert_eq!(names, expected, "{verdict:?}");
    assert_eq!(verdict.valid == Validity::Valid, expected.is_empty(), "{verdict:?}");
}

#[test]
fn a_primary_is_replaced_only_when_it_is_gone() {
    assert_finds(&(write("set", 3) + &list(2, &[2], 4)), &[]);
    assert_finds(&(list(2, &[2], 3) + &write("set", 4)), &["two-primaries"]);
    assert_finds(&(list(2, &[2], 3) + &create(1, 3, 4)), &["two-primaries"]);
    assert_finds(&(list(3, &[2], 3) + &write("delete", 4)), &["lost-candidate"]);
    let delete = "5 invoke delete {\"path\":\"/e/n1\"}\n5 info delete null\n".to_owned();
    assert_finds(&(delete + &list(2, &[2], 3) + &create(1, 3, 4)), &[]);
}

#[test]
fn a_removed_candidate_stays_away() {
    for removal in [write("delete", 3), close(true, 3)] {
        assert_finds(&(removal.clone() + &list(2, &[1, 2], 2)), &[]);
        assert_finds(&(removal + &list(2, &[1, 2], 3)), &["stale-candidate"]);
    }
    assert_finds(&(close(false, 3) + &list(2, &[1, 2], 3)), &[]);
}

#[test]
fn each_candidate_needs_a_create_and_a_higher_number() {
    let create_any = "5 invoke create {\"path\":\"/e/n\",\"mode\":\"sequential\"}\n5 info create null\n";
    let three = list(2, &[1, 2, 3], 4);
    assert_finds(&(create_any.to_owned() + &three), &[]);
    assert_finds(&(create_any.replace("info", "fail") + &three), &["invented-candidate"]);
    assert_finds(&(three + create_any), &["invented-candidate"]);
    assert_finds(&(create_any.to_owned() + &list(2, &[1, 2, 3, 4], 4)), &["invented-candidate"]);
    assert_finds(&create(3, 0, 3), &["repeated-name"]);
    assert_finds(&(list(2, &[1, 2], 5) + &create(3, 3, 4)), &["wrong-order"]);
    assert_finds(&list(2, &[1], 1), &["view-goes-back"]);
}

#[test]
fn a_set_that_failed_has_no_effect() {
    let second = write("set", 4).replace("\"version\":1", "\"version\":2");
    let first = |outcome| format!("5 invoke set {{\"path\":\"/e/n1\"}}\n5 {outcome} set null\n");
    assert_finds(&(first("info") + &second), &[]);
    assert_finds(&(first("fail") + &second), &["invented-version"]);
    assert_finds(&(first("fail") + &write("set", 4)), &[]);
}

#[test]
fn a_waiting_candidate_is_notified() {
    let node = json!({ "node": { "value": 1, "version": 0, "modified": 1 } });
    let of_node = op(2, "get", json!({ "path": "/e/n1", "watch": true }), 2, node);
    let of_list = list(2, &[1, 2], 2).replace("false", "true");
    let sync = |zxid, events: &[&str]| op(2, "sync", json!({}), zxid, json!({ "events": events }));
    for (watch, path, own, unrelated) in [
        (of_node, "/e/n1", write("set", 3), create(3, 3, 3)),
        (of_list, "/e/", create(3, 3, 3), write("set", 3)),
    ] {
        assert_finds(&(watch.clone() + &unrelated + &sync(3, &[])), &[]);
        for change in [own, write("delete", 3), close(true, 3), list(3, &[2], 3)] {
            let before = watch.clone() + &change + &sync(2, &[]);
            assert_finds(&(before.clone() + &sync(3, &[path])), &[]);
            assert_finds(&(before + &sync(3, &[])), &["lost-event"]);
        }
    }
}

#[test]
fn other_histories_are_unknown() {
    assert_valid(ELECTION, &start());
    assert_unknown(ELECTION, &create(1, 1, 1), "0 of 1 candidates");
    assert_unknown(ELECTION, &(start() + &list(2, &[], 2).replace("/e", "/other")), "the same parent");
    assert_unknown(ELECTION, &start().replace("sequential", "ephemeral"), "a sequential node");
    assert_respects_budget(ELECTION, &start());
}

/// Three reads of any states show any candidates. Writes are at 1, 2 and 5, so sessions can expire in
/// between.
#[test]
fn the_checker_agrees_with_brute_force() {
    let results: [&[u64]; 4] = [&[], &[1], &[2], &[1, 2]];
    let reads: Vec<_> =
        [1, 2, 4, 8].into_iter().flat_map(|zxid| results.map(|shown| (zxid, shown))).collect();
    for (f, ends_of_first) in [("set", &[6, 9][..]), ("delete", &[5])] {
        for case in 0..reads.len().pow(3) {
            let chosen = [0, 1, 2].map(|digit| reads[case / reads.len().pow(digit) % reads.len()]);
            let explains = |ends: [u64; 2]| {
                chosen.iter().all(|(zxid, shown)| {
                    (1..)
                        .zip(ends)
                        .all(|(number, end)| (number..end).contains(zxid) == shown.contains(&number))
                })
            };
            let is_possible = ends_of_first
                .iter()
                .any(|first| [3, 7, 9].into_iter().any(|second| explains([*first, second])));
            let mut text = start() + &write(f, 5);
            text.extend((3..).zip(chosen).map(|(session, (zxid, shown))| list(session, shown, zxid)));
            let expected = if is_possible { Validity::Valid } else { Validity::Invalid };
            assert_eq!(check(ELECTION, &text).valid, expected, "{text}");
        }
    }
}
