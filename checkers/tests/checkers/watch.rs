//! The checker of watches, against a small store whose watches have one of the bugs that etcd's had.

use rashomon_checkers::logs::watch::Watch;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{History, Kind, Op, Process, Validity, Value};
use serde_json::json;

use crate::streaming::verdict_while_reading;

/// The bugs of watches that the robustness tests of etcd list, with the numbers of their issues.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// 15220: a notification of progress overtakes the events that it covers.
    ProgressTooEarly,
    /// 15271: after a partition, a watch on another member goes back in time.
    BackInTime,
    /// 17247: an event is delivered twice.
    EventTwice,
    /// 17529: a starved stream loses events, and goes on after them.
    StarvedStream,
    /// 18089: compaction drops the last delete of a key, while a slow watch has yet to deliver it.
    DeleteCompacted,
    /// 19179: a watch from the revision of the compaction misses the delete at that revision.
    DeleteAtCompaction,
    /// 20221: a watch from a future revision delivers old events.
    OldEvents,
    /// 20221: a watch from a future revision is notified of old progress.
    OldProgress,
}

/// Every fourth write deletes the key that the one before put.
fn event(revision: u64) -> Value {
    if revision.is_multiple_of(4) {
        json!([revision, "delete", "k3"])
    } else {
        json!([revision, "put", format!("k{}", revision % 4), revision])
    }
}

const WRITES: u64 = 40;
const COMPACTED: u64 = 20;
/// How many events a stream delivers before it is cut.
const DELIVERED: u64 = 8;

/// What a stream from this revision delivers until it is cut.
fn stream(from: u64, bug: Option<Bug>) -> Vec<Value> {
    let end = (from + DELIVERED).min(WRITES + 1);
    let mut notices: Vec<Value> = (from..end).map(event).collect();
    let progress = json!([end - 1, "progress"]);
    let is_delete = |notice: &Value| notice[1] == "delete";
    match bug {
        Some(Bug::ProgressTooEarly) if !notices.is_empty() => notices.insert(notices.len() - 1, progress),
        Some(Bug::BackInTime) if from > 1 => {
            drop(notices.splice(..0, [event(from - 2), event(from - 1)]));
        }
        Some(Bug::EventTwice) if notices.len() > 2 => notices.insert(2, notices[1].clone()),
        Some(Bug::StarvedStream) if notices.len() > 4 => drop(notices.drain(2..4)),
        Some(Bug::DeleteCompacted) if from < COMPACTED => notices.retain(|notice| !is_delete(notice)),
        Some(Bug::DeleteAtCompaction) if from == COMPACTED => notices.retain(|notice| notice[0] != COMPACTED),
        Some(Bug::OldEvents) if from > WRITES => notices.push(event(WRITES)),
        Some(Bug::OldProgress) if from > WRITES => notices.push(json!([WRITES - 1, "progress"])),
        _ => notices.push(progress),
    }
    notices
}

/// One client writes; then another watches, resumes after each cut, and once watches from a future revision.
fn run(bug: Option<Bug>) -> History {
    let mut ops = Vec::new();
    let mut push = |process, f: &str, argument: Value, result: Value| {
        let process = Process::Client(process);
        ops.push(Op::new(process, Kind::Invoke, f, argument));
        ops.push(Op::new(process, Kind::Ok, f, result));
    };
    for revision in 1..=WRITES {
        match event(revision).as_array().unwrap().as_slice() {
            [_, _, key, value] => push(0, "put", json!([key, value]), json!(revision)),
            [_, _, key] => push(0, "delete", key.clone(), json!(revision)),
            _ => unreachable!(),
        }
    }
    let kvs = json!({"k1": [37, 37], "k2": [38, 38]});
    push(0, "range", Value::Null, json!({"revision": WRITES, "kvs": kvs}));
    push(0, "compact", json!(COMPACTED), json!(COMPACTED));
    for from in (1..=WRITES).step_by(DELIVERED as usize).chain([COMPACTED]) {
        push(1, "watch", json!(from), json!(stream(from, bug)));
    }
    let future = WRITES + 5;
    let notices =
        if matches!(bug, Some(Bug::OldEvents | Bug::OldProgress)) { stream(future, bug) } else { vec![] };
    push(1, "watch", json!(future), json!(notices));
    History::new(ops).unwrap()
}

fn names(history: &History) -> Vec<String> {
    let verdict = Watch.check(history, &Budget::unlimited());
    assert_eq!(verdict.valid == Validity::Invalid, !verdict.anomalies.is_empty(), "{verdict:?}");
    assert_eq!(verdict_while_reading(history, "watch"), verdict);
    let mut names: Vec<String> = verdict.anomalies.into_iter().map(|anomaly| anomaly.name).collect();
    names.dedup();
    names
}

#[test]
fn a_correct_watch_is_valid_and_each_bug_of_etcd_is_found() {
    assert_eq!(Watch.check(&run(None), &Budget::unlimited()).valid, Validity::Valid);
    for (bug, name) in [
        (Bug::ProgressTooEarly, "false-progress"),
        (Bug::BackInTime, "early-event"),
        (Bug::EventTwice, "duplicate-event"),
        (Bug::StarvedStream, "lost-event"),
        (Bug::DeleteCompacted, "lost-event"),
        (Bug::DeleteAtCompaction, "lost-event"),
        (Bug::OldEvents, "early-event"),
        (Bug::OldProgress, "false-progress"),
    ] {
        assert_eq!(names(&run(Some(bug))), [name], "{bug:?}");
    }
}

/// The anomalies of a history written by hand.
fn of(text: &str) -> Vec<String> {
    names(&history(text))
}

#[test]
fn writes_without_an_answer_may_explain_events() {
    let writes =
        "0 invoke put [\"a\",1]\n0 info put\n1 invoke delete \"a\"\n1 info delete\n2 invoke watch 1\n";
    assert!(of(&format!("{writes}2 ok watch [[5,\"put\",\"a\",1],[6,\"delete\",\"a\"]]")).is_empty());
    assert!(of(&format!("{writes}2 ok watch []")).is_empty());
    let twice = "[[5,\"put\",\"a\",1],[6,\"delete\",\"a\"],[7,\"delete\",\"a\"]]";
    assert_eq!(of(&format!("{writes}2 ok watch {twice}")), ["invented-event", "wrong-delete"]);
    assert_eq!(of(&format!("{writes}2 ok watch [[5,\"put\",\"a\",2]]")), ["invented-event"]);
    assert_eq!(
        of(&format!("{writes}2 ok watch [[5,\"put\",\"a\",1],[7,\"put\",\"a\",1]]")),
        ["wrong-revision"]
    );
}

#[test]
fn a_watch_may_begin_before_the_writes_that_it_shows() {
    let text = "2 invoke watch 1\n0 invoke put [\"a\",1]\n0 ok put 4\n0 invoke delete \"a\"\n0 ok delete 5\n\
                2 ok watch [[4,\"put\",\"a\",1],[5,\"delete\",\"a\"]]";
    assert!(of(text).is_empty());
}

#[test]
fn failed_writes_explain_nothing() {
    let text = "0 invoke put [\"a\",1]\n0 fail put\n2 invoke watch 1\n2 ok watch [[5,\"put\",\"a\",1]]";
    assert_eq!(of(text), ["invented-event"]);
}

#[test]
fn events_come_in_the_order_of_revisions() {
    let writes = "0 invoke put [\"a\",1]\n0 ok put 4\n0 invoke put [\"a\",2]\n0 ok put 5\n2 invoke watch 1\n";
    let text = format!("{writes}2 ok watch [[5,\"put\",\"a\",2],[4,\"put\",\"a\",1]]");
    assert_eq!(of(&text), ["out-of-order"]);
    assert_eq!(
        of(&format!("{writes}2 ok watch [[4,\"put\",\"a\",1],[5,\"put\",\"a\",1]]")),
        ["wrong-revision"]
    );
}

#[test]
fn ranges_show_the_events_up_to_their_revision() {
    let writes = "0 invoke put [\"a\",1]\n0 ok put 4\n0 invoke put [\"a\",2]\n0 ok put 5\n2 invoke range\n";
    let range =
        |revision: u64, kvs: &str| format!("{writes}2 ok range {{\"revision\":{revision},\"kvs\":{kvs}}}");
    assert!(of(&range(5, "{\"a\":[2,5]}")).is_empty());
    assert_eq!(of(&range(5, "{\"a\":[1,4]}")), ["wrong-range"]);
    assert_eq!(of(&range(5, "{}")), ["wrong-range"]);
    assert_eq!(of(&range(4, "{\"a\":[1,4]}")), ["stale-range"]);
}

#[test]
fn what_is_no_operation_of_a_watched_store_is_unknown() {
    for text in ["0 invoke put 3", "0 invoke read", "0 invoke watch 1\n0 ok watch [[1,\"compact\"]]"] {
        assert_eq!(Watch.check(&history(text), &Budget::unlimited()).valid, Validity::Unknown, "{text}");
    }
}
