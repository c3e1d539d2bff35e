//! What a reader sees of an anomaly is a violation by itself, or says what else it needs.

use std::collections::BTreeSet;

use rashomon_checkers::notation::history;
use rashomon_checkers::registry::checkers;
use rashomon_checkers::{Budget, by_name, proofs};
use rashomon_core::{Anomaly, History, Op, Verdict};
use serde_json::json;

use crate::cases::cases;
use crate::corruption::{Change, changes, sample as some_of};
use crate::samples::sample;

/// Limits the kinds of change in a sample, times its length. `RASHOMON_EFFORT` multiplies it.
const MAX_EVENTS: u32 = 6000;

/// The verdict with complete proofs for its first anomaly.
fn explained(checker: &str, history: &History) -> Verdict {
    let checker = by_name(checker).unwrap();
    let mut verdict = checker.check(history, &Budget::unlimited());
    verdict.anomalies.truncate(1);
    proofs::complete(&mut verdict, history, &|part, budget| checker.check(&part, budget));
    verdict
}

/// A history of only the operations that are shown for an anomaly.
fn shown(anomaly: &Anomaly, history: &History) -> History {
    let context = anomaly.details.get("context").into_iter().flat_map(|list| list.as_array().unwrap());
    let indices: BTreeSet<u64> =
        context.map(|index| index.as_u64().unwrap()).chain(anomaly.events.iter().copied()).collect();
    let is_shown =
        |op: &&Op| [Some(*op), history.partner_of(op)].iter().flatten().any(|op| indices.contains(&op.index));
    History::new(history.ops().iter().filter(is_shown).cloned().collect()).unwrap()
}

#[test]
fn the_operations_of_an_anomaly_show_it_or_it_names_the_others() {
    let mut problems = BTreeSet::new();
    // No change of a single result makes the samples of these invalid.
    for entry in checkers().filter(|entry| !["stats", "availability", "free-locks"].contains(&entry.name)) {
        let check = |history: &History| entry.checker(None).check(history, &Budget::unlimited());
        let valid = sample(entry.name);
        let similar: Vec<_> = changes(&valid).into_values().collect();
        // The recordings are long.
        let step = (similar.len() * valid.ops().len()).div_ceil(cases(MAX_EVENTS) as usize);
        let mut tried = 0;
        for corrupted in similar.iter().step_by(step).flat_map(|all| some_of(all)).map(Change::apply) {
            let Some(anomaly) = explained(entry.name, &corrupted).anomalies.pop() else { continue };
            tried += 1;
            let alone = check(&shown(&anomaly, &corrupted));
            // A minimal core of linearizability may have another name without the operations around it.
            let is_same =
                |other: &Anomaly| other.name == anomaly.name || anomaly.details.contains_key("minimal");
            if !anomaly.details.contains_key("needs") && !alone.anomalies.iter().any(is_same) {
                problems.insert(format!("{}: {}; alone: {}", entry.name, anomaly.because, alone.summary));
            }
        }
        assert!(tried > 0, "no change has made the sample of {} invalid", entry.name);
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

fn adds(amounts: impl IntoIterator<Item = u32>) -> String {
    let add = |amount| format!("0 invoke add {amount} key=c\n0 ok add {amount} key=c\n");
    amounts.into_iter().map(add).collect()
}

fn read(sum: u32) -> String {
    format!("1 invoke read key=c\n1 ok read {sum} key=c\n")
}

#[test]
fn a_sum_comes_with_all_its_adds_or_says_that_there_are_more() {
    let few = explained("counter", &history(&(adds([1, 20, 30, 40, 1, 2]) + &read(100)))).anomalies.remove(0);
    assert_eq!((few.details.get("needs"), &few.details["context"]), (None, &json!([0, 2])));
    let many = explained("counter", &history(&(adds(1..=50) + &read(2000)))).anomalies.remove(0);
    assert_eq!(many.details["needs"], "more `add` operations on this counter");
}

#[test]
fn a_read_that_may_hide_a_doubled_add_is_neither_evidence_nor_the_last_right_one() {
    // The add of 3 counts twice. The second read is within its bounds only because an add overlaps it.
    let hidden = format!("2 invoke add 3 key=c\n{}2 ok add 3 key=c\n", read(106));
    let text = [adds([100]), read(100), adds([3]), hidden, adds([2]), read(111)].concat();
    let anomaly = explained("counter", &history(&text)).anomalies.remove(0);
    assert!(!anomaly.events.contains(&7), "{anomaly:?}");
    assert_eq!(anomaly.details["last_right"], 2);
}

#[test]
fn a_value_from_nowhere_comes_with_its_likeliest_source() {
    let op = |f: &str, argument: &str, result: &str, key: &str| {
        format!("0 invoke {f} {argument} key={key}\n0 ok {f} {result} key={key}\n")
    };
    let write = |value, key| op("write", value, value, key);
    let writes = [write("41", "1"), write("42", "2"), write("200000007", "1"), write("5", "1")].concat();
    let adds = op("add", "1", "1", "a") + &op("add", "2", "2", "b");
    let append = r#"0 invoke txn [["append",7,3]]
                    0 ok txn [["append",7,3]]
                    0 invoke txn [["r",8,null]]
                    0 ok txn [["r",8,[3]]]"#;
    let register = |found| ("linearizable-register", writes.clone() + &op("read", "null", found, "1"));
    for ((checker, text), source, hint) in [
        (register("42"), 2, "that value was sent for the key 2 (op 2)"),
        (register("200000000"), 4, "it may be a changed form of 200000007 (op 4)"),
        (register("200000008"), 6, "the last write of that key that did not fail had 5 (op 6)"),
        (register("0"), 6, "the last write of that key that did not fail had 5 (op 6)"),
        (("set", adds + &op("read", "null", "[1,2]", "a")), 2, "that value was sent for the key b (op 2)"),
        (("list-append", append.to_owned()), 0, "that value was sent for the key 7 (op 0)"),
    ] {
        let verdict = explained(checker, &history(&text));
        let anomaly = &verdict.anomalies[0];
        assert!(anomaly.because.ends_with(hint), "{}", anomaly.because);
        assert_eq!(anomaly.details["context"], json!([source]));
    }
}
