//! Anomalies of transactions over registers in hand-written histories.

use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::isolation::{Isolated, table};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Anomaly, History, Kind, Seed, Validity, Verdict};
use serde_json::json;

use crate::transactions::{op, transactions};
use crate::witnesses::assert_can_be_drawn;

fn check(text: &str) -> Verdict {
    Isolated::registers().check(&transactions(text), &Budget::unlimited())
}

#[test]
fn anomalies_of_one_name_are_in_the_order_of_the_history() {
    let verdict = check("0 ok z==nil y==nil x==nil\n--\n1 ok x:=1 x==nil\n--\n2 ok z:=1 y:=1 y==nil z==nil");
    let anomalies = verdict.anomalies.iter().filter(|anomaly| anomaly.name == "internal");
    assert_eq!(
        anomalies.filter_map(|anomaly| anomaly.key.as_deref()).collect::<String>(),
        "xyz",
        "{verdict:#?}"
    );
}

#[test]
fn anomalies() {
    for (expected, text) in [
        (&["G1a"][..], "0 fail x:=1\n--\n1 ok x==1"),
        (&["G1b"], "0 ok x:=1 x:=2\n1 ok x==1"),
        (&["internal"], "0 ok x:=1 x==nil"),
        (&["future-read"], "0 ok x==1 x:=1"),
        (&["garbage-read"], "0 ok x:=1\n1 ok x==7"),
        (&["G1c"], "0 ok x:=1 y==2\n1 ok y:=2 x==1"),
        (&["G1c-process"], "0 ok x==1\n--\n0 ok y:=2\n1 ok y==2 x:=1"),
        (&["G1c-realtime"], "0 ok x==1\n--\n1 ok x:=1"),
        (&["G-single"], "0 ok x:=1 y:=2\n1 ok x==1 y==nil"),
        (&["G-single-realtime"], "0 ok x:=1\n--\n1 ok x==nil"),
        (&["G-nonadjacent"], "0 ok x:=1\n1 ok y:=2\n2 ok x==1 y==nil\n3 ok x==nil y==2"),
        (&["G2-item"], "0 ok x==nil y:=1\n1 ok y==nil x:=2"),
        (&["G1c", "cyclic-versions"], "0 ok x==1 x:=2\n1 ok x==2 x:=1"),
        (&["G2-item", "lost-update"], "0 ok x==nil x:=1\n1 ok x==nil x:=2"),
    ] {
        let verdict = check(text);
        let mut names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, expected, "{text}\n{verdict:#?}");
        assert_eq!(verdict.valid, Validity::Invalid);
        verdict.anomalies.iter().for_each(|anomaly| assert_can_be_drawn(&transactions(text), anomaly));
    }
}

#[test]
fn a_cyclic_version_order_is_reported_and_ignored() {
    let verdict = check("0 ok x==1 x:=2\n1 ok x==2 x:=1\n2 ok y==nil");
    let anomaly = verdict.anomalies.iter().find(|anomaly| anomaly.name == "cyclic-versions").unwrap();
    assert_eq!(anomaly.key.as_deref(), Some("x"));
    assert!(anomaly.because.ends_with("so this order of its values is ignored"), "{}", anomaly.because);
    // A cyclic version order gives no rw edge: a reader of 1 is not ordered with the writer of the next
    // value.
    let verdict = check("0 ok x==1 x:=2\n1 ok x==2 x:=1\n2 ok x==1 y:=3\n3 ok y==3");
    assert!(verdict.anomalies.iter().all(|anomaly| !anomaly.because.contains("replaced")), "{verdict:#?}");
}

#[test]
fn a_serial_order_proves_every_level() {
    for text in [
        "0 ok x:=1 y==nil\n--\n1 ok x==1 x:=2\n--\n0 ok y:=1 x==2",
        // The order of the two writes is unknown, but one of them explains the read.
        "0 ok x:=1\n1 ok x:=2\n--\n2 ok x==2",
        "0 info x:=1\n--\n1 ok x==nil\n--\n2 ok x==1",
    ] {
        let verdict = check(text);
        assert_eq!(verdict.valid, Validity::Valid, "{text}\n{}", table(&verdict).unwrap());
    }
}

#[test]
fn a_transaction_that_sees_two_writers_shows_their_order() {
    // The last reads show two blind writes in opposite orders.
    let text = "0 ok x:=1\n1 ok x:=2\n--\n2 ok x==1\n--\n3 ok x==2\n--\n4 ok x==1";
    let verdict = check(text);
    let [anomaly] = &verdict.anomalies[..] else { panic!("{verdict:#?}") };
    assert_eq!(anomaly.name, "cyclic-commit-order");
    assert_eq!(anomaly.details["rules_out"], serde_json::json!(["strong-read-atomic"]));
    let edge = &anomaly.details["edges"][0];
    let because = "T3 (events 6-7) saw both T1 and T2, and read T2's value 2 from key x, so T1's write to it came before T2's";
    assert_eq!((&edge["class"], &edge["because"]), (&serde_json::json!("ww"), &serde_json::json!(because)));
    let read = serde_json::json!({"name": "T3", "process": "3", "invoke": 6, "completion": 7});
    assert_eq!(edge["read"], read);
    assert_can_be_drawn(&transactions(text), anomaly);
    let level = |level: &str, order: &str| verdict.stats["levels"][level][order].clone();
    assert_eq!(level("read-committed", "realtime"), "holds");
    assert_eq!(level("serializable", "session"), "holds");
}

#[test]
fn causal_consistency_includes_what_others_saw() {
    // Process 3 saw the write of 2, because it read from process 2. Process 4 read from process 3, and then
    // read 1.
    let text = "0 ok x:=1\n1 ok x:=2\n2 ok x==2 y:=1\n3 ok y==1 z:=1\n4 ok z==1 x==1\n5 ok x==1 u:=1\n6 ok u==1 x==2";
    let verdict = check(text);
    let [anomaly] = &verdict.anomalies[..] else { panic!("{verdict:#?}") };
    assert_eq!(anomaly.name, "cyclic-commit-order");
    assert_eq!(anomaly.details["rules_out"], serde_json::json!(["causal", "repeatable-read"]));
    assert_eq!(verdict.stats["levels"]["read-atomic"]["realtime"], "holds");
    // If process 2 reads 2 and writes y in two transactions, only session order connects them.
    let verdict = check(&text.replace("2 ok x==2 y:=1", "2 ok x==2\n--\n2 ok y:=1"));
    let weakest = |anomaly: &Anomaly| anomaly.details["rules_out"].clone();
    let weakest: Vec<_> = verdict.anomalies.iter().map(weakest).collect();
    assert_eq!(
        weakest,
        [
            serde_json::json!(["strong-session-causal", "strong-session-repeatable-read"]),
            serde_json::json!(["strong-read-atomic"])
        ]
    );
}

/// A long fork of blind writes: each of two readers saw only one of two new values.
const FORK: &str = "0 ok x:=1 y:=1\n--\n1 ok x:=2\n2 ok y:=2\n3 ok x==2 y==1\n4 ok x==1 y==2";

#[test]
fn transactions_without_an_order_are_an_anomaly_without_a_cycle() {
    let verdict = check(FORK);
    let [anomaly] = &verdict.anomalies[..] else { panic!("{verdict:#?}") };
    assert_eq!((anomaly.name.as_str(), anomaly.events.len()), ("no-snapshot-order", 10));
    assert!(
        anomaly.because.contains("these 5 transactions have no order of snapshots"),
        "{}",
        anomaly.because
    );
    // Transactions that do not matter are left out.
    let more = check(&format!("{FORK}\n--\n5 ok u:=1\n6 ok z==nil\n--\n7 ok u==1 z:=3"));
    assert_eq!(more.anomalies.len(), 1);
    assert_eq!(more.anomalies[0].events, anomaly.events);
}

#[test]
fn a_level_that_is_neither_violated_nor_proved_is_unknown() {
    let verdict = Isolated::registers()
        .promising("parallel-snapshot-isolation".parse().unwrap())
        .check(&transactions(FORK), &Budget::unlimited());
    assert_eq!(verdict.valid, Validity::Unknown, "{verdict:#?}");
    assert!(verdict.summary.contains("do not show the order of all writes"), "{}", verdict.summary);
}

#[test]
fn a_history_that_cannot_be_checked_is_unknown_with_a_reason() {
    for (text, reason) in [
        ("0 fail x:=1", "too little tested: no transaction succeeded"),
        ("0 ok x:=1", "too little tested: no transaction that succeeded read anything"),
        (
            "0 ok x:=1\n1 ok x:=1 x==1",
            "event 1: 1 is written to key x a second time, but values must be unique per key",
        ),
        (
            "0 ok x+1 x==1",
            "event 0: [\"append\",\"x\",1]: the micro-ops of a register are w and r, not append",
        ),
    ] {
        assert_eq!(check(text).unknown, [reason], "{text}");
    }
    let write = op(rashomon_core::Kind::Invoke, 0, serde_json::json!(7));
    let history = History::new(vec![write]).unwrap();
    let verdict = Isolated::registers().check(&history, &Budget::unlimited());
    assert_eq!(verdict.unknown, ["event 0: a transaction is a list of micro-ops, not 7"]);
}

#[test]
fn a_serial_order_is_found_for_any_number_of_clients() {
    for clients in [2, 20, 200] {
        let many = HistoryConfig { operations: 12_000, clients, open_per_mille: 5, seed: Seed(5) };
        let ops = HistoryKind::RwRegister.generate(many, None).collect();
        let verdict = Isolated::registers().check(&History::new(ops).unwrap(), &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Valid, "{clients} clients: {}", verdict.summary);
    }
}

#[test]
fn snapshot_isolation_holds_where_transactions_are_not_serializable() {
    let verdict = Isolated::registers()
        .promising("strong-snapshot-isolation".parse().unwrap())
        .check(&transactions("0 ok x==nil y:=1\n1 ok y==nil x:=1"), &Budget::unlimited());
    assert_eq!(verdict.valid, Validity::Valid, "{verdict:#?}");
    assert_eq!(verdict.stats["levels"]["serializable"]["plain"], "violated");
}

/// A database where each transaction reads two keys from a snapshot, and writes a third if it did not change
/// since. With `forks`, some read one key from the snapshot and the other later.
fn snapshot_database(forks: bool) -> History {
    let mut random = 7_u64;
    let mut below = |limit: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % limit
    };
    let mut ops = Vec::new();
    let mut values = vec![serde_json::Value::Null; 12];
    let mut open = vec![None; 10];
    for value in 1..2000_u64 {
        let process = below(10);
        let invoked = |keys: [u64; 3], value| {
            json!([["r", keys[0], null], ["r", keys[1], null], ["w", keys[2], value]])
        };
        match open[process as usize].take() {
            None => {
                let keys = [below(6), 6 + below(6), below(12)];
                ops.push(op(Kind::Invoke, process, invoked(keys, value)));
                open[process as usize] = Some((keys, value, values.clone()));
            }
            Some((keys, value, snapshot)) => {
                let [first, second, third] = keys.map(|key| key as usize);
                if values[third] != snapshot[third] {
                    ops.push(op(Kind::Fail, process, invoked(keys, value)));
                    continue;
                }
                values[third] = value.into();
                let source = if forks && below(4) == 0 { &values } else { &snapshot };
                let read = json!([
                    ["r", first, snapshot[first]],
                    ["r", second, source[second]],
                    ["w", third, value]
                ]);
                ops.push(op(Kind::Ok, process, read));
            }
        }
    }
    History::new(ops).unwrap()
}

#[test]
fn long_histories_of_snapshots_are_decided() {
    for (forks, expected) in [(false, "holds"), (true, "violated")] {
        let verdict = Isolated::registers().untimed().check(&snapshot_database(forks), &Budget::unlimited());
        let levels = &verdict.stats["levels"];
        assert_eq!(levels["snapshot-isolation"]["session"], expected, "{}", verdict.summary);
        assert_eq!(levels["serializable"]["plain"], "violated", "{}", verdict.summary);
    }
}

#[test]
fn a_repeated_value_hides_no_anomaly_of_other_keys() {
    let repeated = "0 ok z:=1 y:=1\n1 ok x:=1 y==1\n2 ok x:=1\n3 ok x==1 y==1";
    assert_eq!(check(repeated).valid, Validity::Unknown);
    let verdict = check(&format!("{repeated}\n4 fail x:=2 y:=2\n--\n5 ok x==2 y==2 z==1"));
    let [anomaly] = &verdict.anomalies[..] else { panic!("{verdict:#?}") };
    assert_eq!((anomaly.name.as_str(), anomaly.key.as_deref()), ("G1a", Some("y")));
    assert_eq!(verdict.stats["levels"]["read-uncommitted"]["plain"], "unknown");
}
