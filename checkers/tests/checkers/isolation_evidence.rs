//! What a verdict on transactions over lists rests on: the dependencies that count, the reads that it cites,
//! and the reasons why a level is unknown.

use rashomon_checkers::isolation::Isolated;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Anomaly, Validity, Verdict};

use crate::isolation::{assert_anomalies, check, level_state};
use crate::transactions::{generated_lists, transactions};

fn check_level(level: &str, text: &str) -> Verdict {
    Isolated::lists().promising(level.parse().unwrap()).check(&transactions(text), &Budget::unlimited())
}

#[track_caller]
fn anomaly(name: &str, text: &str) -> Anomaly {
    check(text).anomalies.into_iter().find(|anomaly| anomaly.name == name).expect(name)
}

#[test]
fn a_reader_precedes_every_later_writer_and_not_only_the_next() {
    let text = "0 ok x+1\n1 ok x+2 y+1\n2 ok x= y=1\n--\n3 ok x=1,2";
    assert_eq!(check_level("read-atomic", text).valid, Validity::Invalid);
}

#[test]
fn a_failed_transaction_has_no_intermediate_state_and_is_on_no_cycle() {
    assert_anomalies(&["G1a"], "read-uncommitted", "read-committed", "0 fail x+1 x+2\n--\n1 ok x=1");
    let text = "0 ok x+1\n--\n1 ok x=1\n--\n2 ok x=2\n--\n3 fail x+2";
    let verdict = assert_anomalies(&["future-read", "incompatible-order"], "", "read-committed", text);
    assert_eq!(verdict.stats["suspects"], 0);
}

#[test]
fn a_repeated_value_hides_the_internal_anomalies_of_its_key_only() {
    let text = |key: &str| format!("0 ok x+1\n1 ok x+1\n2 ok {key}+2 {key}=");
    assert_eq!(check(&text("x")).valid, Validity::Unknown);
    assert_eq!(check(&text("y")).valid, Validity::Invalid);
}

#[test]
fn an_anomaly_cites_the_first_read_that_shows_it() {
    let text = "0 ok x+1\n1 fail x+2\n2 info x+3\n3 ok x=1\n4 ok x=1,2\n5 ok x=1,2,3";
    assert_eq!(anomaly("G1a", text).events, [1, 4, 7, 10]);
    let text = "0 ok x+1\n1 ok x+2\n2 ok x=1,2\n3 ok x=1\n4 ok x=2,1";
    assert_eq!(anomaly("incompatible-order", text).events, [2, 4, 7, 9]);
}

#[test]
fn an_edge_is_explained_by_the_appends_that_cause_it() {
    // The appends to z come first, and have no part in the cycles.
    for (name, text, because) in [
        (
            "G0",
            "0 ok z+7 x+1 y+1\n1 ok x+2 y+2\n2 ok z+8 x+3 x+4 x+5 x+6 x+7\n--\n\
             3 ok z=7,8 x=1,2,3,4,5,6,7 y=2,1",
            "read [1, 2, 3, 4, 5, ...] from key x, so T1's append of 1 came before T2's append of 2",
        ),
        ("G0-realtime", "0 ok z+7 x+1\n--\n1 ok x+2 x=2", "read [2] from key x, without 1, so"),
        ("G2-item", "0 ok x= y+1\n1 ok z+7 y= x+1", "read [] from key x, without 1, which"),
    ] {
        let found = anomaly(name, text).because;
        assert!(found.contains(because), "{found}");
    }
}

#[test]
fn an_unknown_level_has_its_reason() {
    let serial = transactions("0 ok x+1\n--\n1 ok x=1");
    let untimed = Isolated::lists().untimed().check(&serial, &Budget::unlimited());
    let reason = "it is unknown whether strict-serializable holds: the history does not record real time";
    assert_eq!(untimed.unknown, [reason]);
    assert_eq!(level_state(&untimed, "strong-session-serializable"), "holds");

    let reason = "it is unknown whether read-uncommitted holds: reads contradict each other, so the order of \
                  appends is unknown";
    for text in ["0 ok x+1\n1 ok x+2\n--\n2 ok x=1,2\n3 ok x=2,1", "0 ok x+1 x+2\n1 ok x=2,1"] {
        assert_eq!(check_level("read-uncommitted", text).unknown, [reason], "{text}");
    }
}

/// Write skew that depends on real time. The first two transactions also run the micro-ops `both`. Before the
/// last read, one process makes `writers` appends that no read shows.
fn long_write_skew(both: [&str; 2], writers: usize) -> String {
    let between: Vec<String> = (0..writers).map(|value| format!("3 ok z+{value}\n--\n")).collect();
    format!("1 ok~ x= y+1 {}\n0 ok x+1 {}\n--\n{}2 ok y=", both[0], both[1], between.concat())
}

#[test]
fn a_level_is_violated_only_if_every_order_of_unread_appends_violates_it() {
    // If process 0 appends to w first, process 1 misses its append to x. Otherwise the last read is stale.
    let verdict = check_level("strong-snapshot-isolation", &long_write_skew(["w+1", "w+2"], 0));
    assert_eq!(verdict.valid, Validity::Invalid);
    let anomaly = &verdict.anomalies[0];
    assert_eq!((anomaly.name.as_str(), &anomaly.events[..]), ("no-snapshot-order", &[0, 1, 2, 3, 4, 5][..]));
    assert_eq!(anomaly.details["edges"].as_array().unwrap().len(), 2);

    let verdict = check(&long_write_skew(["w+1", "w+2"], 60));
    assert_eq!(level_state(&verdict, "strong-snapshot-isolation"), "violated");
    assert_eq!(level_state(&verdict, "strong-session-snapshot-isolation"), "holds");
}

#[test]
fn appends_that_have_a_legal_order_are_no_part_of_an_anomaly() {
    let skew = "\n--\n4 ok a= b+1 c+1\n5 ok b= a+1 c+2";
    let verdict = check_level("snapshot-isolation", &(long_write_skew(["w+1", "w+2"], 0) + skew));
    assert_eq!(verdict.anomalies[0].events, [5, 6, 7, 8]);
}

#[test]
fn with_very_many_unread_appends_only_the_first_order_is_tried() {
    let verdict = |both| check_level("strong-snapshot-isolation", &long_write_skew(both, 450));
    assert_eq!(verdict(["", ""]).valid, Validity::Valid);
    let reason =
        "it is unknown whether strong-snapshot-isolation holds: no read shows the order of some appends";
    assert_eq!(verdict(["w+1", "w+2"]).unknown, [reason]);
}

#[test]
fn only_transactions_near_a_cycle_are_suspects() {
    let generated = Isolated::lists().check(&generated_lists(200, 8, 20, 0), &Budget::unlimited());
    assert_eq!(generated.stats["suspects"], 0);
    for (text, suspects) in [
        ("0 ok y+1\n1 ok x= y= x+1\n2 ok x=", 0),
        ("0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1\n--\n2 ok y=1", 2),
        ("0 ok y=1\n1 ok x= y+1\n2 ok y= x+1", 2),
    ] {
        assert_eq!(check(text).stats["suspects"], suspects, "{text}");
    }
}
