//! Every anomaly of transactions over lists: hand-written histories that show it, and similar ones that do
//! not.

use rashomon_checkers::formats::{Format, read};
use rashomon_checkers::isolation::{Isolated, Level, table};
use rashomon_checkers::{Budget, Checker, Question};
use rashomon_core::{History, Kind, Validity, Verdict};
use serde_json::json;

use crate::cases::cases;
use crate::transactions::{generated_lists, op, transactions};
use crate::witnesses::assert_can_be_drawn;

pub(crate) fn check(text: &str) -> Verdict {
    Isolated::lists().check(&transactions(text), &Budget::unlimited())
}

pub(crate) fn level_state(verdict: &Verdict, level: &str) -> String {
    let level: Level = level.parse().unwrap();
    let word = &verdict.stats["levels"][level.isolation.name()][level.order.name()];
    word.as_str().unwrap().to_owned()
}

fn names(verdict: &Verdict) -> Vec<&str> {
    let mut names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    names.sort_unstable();
    names
}

/// The history has exactly these anomalies. The level `holds` holds, if one is given, and the level
/// `violated` is violated.
pub(crate) fn assert_anomalies(anomalies: &[&str], holds: &str, violated: &str, text: &str) -> Verdict {
    let verdict = check(text);
    assert_eq!(names(&verdict), anomalies, "{text}\n{verdict:#?}");
    assert_eq!(verdict.valid, Validity::Invalid, "{text}");
    if !holds.is_empty() {
        assert_eq!(level_state(&verdict, holds), "holds", "{holds} of {text}\n{}", table(&verdict).unwrap());
    }
    assert_eq!(
        level_state(&verdict, violated),
        "violated",
        "{violated} of {text}\n{}",
        table(&verdict).unwrap()
    );
    for anomaly in &verdict.anomalies {
        assert!(!anomaly.events.is_empty() && !anomaly.because.is_empty(), "{anomaly:?}");
        assert_can_be_drawn(&transactions(text), anomaly);
    }
    verdict
}

/// Every level holds.
fn assert_all_levels_hold(text: &str) {
    let verdict = check(text);
    assert_eq!(verdict.valid, Validity::Valid, "{text}\n{verdict:#?}");
    for level in Level::all() {
        assert_eq!(level_state(&verdict, &level.to_string()), "holds", "{level} of {text}");
    }
}

#[test]
fn serial_transactions_satisfy_every_level() {
    assert_all_levels_hold("0 ok x+1 y=\n--\n1 ok x=1 x+2 x=1,2\n--\n0 ok y+1 x=1,2\n--\n2 ok x=1,2 y=1");
    assert_all_levels_hold("0 ok x+1\n1 ok x=\n2 ok x=1");
}

#[test]
fn aborted_read() {
    assert_anomalies(&["G1a"], "strong-read-uncommitted", "read-committed", "0 fail x+1\n--\n1 ok x=1");
    assert_all_levels_hold("0 fail x+1\n--\n1 ok x=");
    assert_all_levels_hold("0 info x+1\n--\n1 ok x=1");
}

#[test]
fn intermediate_read() {
    assert_anomalies(
        &["G-single", "G1b"],
        "strong-read-uncommitted",
        "read-committed",
        "0 ok x+1 x+2\n1 ok x=1\n--\n2 ok x=1,2",
    )
    .anomalies
    .iter()
    .filter(|anomaly| anomaly.name == "G1b")
    .for_each(|anomaly| assert_eq!(anomaly.key.as_deref(), Some("x")));
    assert_all_levels_hold("0 ok x+1 x=1 x+2\n--\n1 ok x=1,2");
}

#[test]
fn anomalies_of_one_name_are_in_the_order_of_the_history() {
    // Keys are numbered in the order in which they are first used: here from the last to the first.
    let keys = "0 ok z= y= x= w=\n--\n";
    for (text, expected) in [
        ("1 ok w+1 w=\n--\n2 ok z+1 z=\n--\n3 ok x+1 x=\n--\n4 ok y+1 y=", "wzxy"),
        ("1 ok x+1 y+1 y= x=", "yx"),
        ("1 ok w+1 w+2 z+1 z+2\n--\n2 ok w=1,2 z=1,2\n--\n3 ok w=2\n--\n3 ok z=2", "wz"),
    ] {
        let verdict = check(&format!("{keys}{text}"));
        let of_name = |name| verdict.anomalies.iter().filter(move |anomaly| anomaly.name == name);
        let anomalies = of_name("internal").chain(of_name("incompatible-order"));
        assert_eq!(
            anomalies.filter_map(|anomaly| anomaly.key.as_deref()).collect::<String>(),
            expected,
            "{text}"
        );
    }
}

#[test]
fn internal_inconsistency() {
    assert_anomalies(&["internal"], "strong-read-committed", "read-atomic", "0 ok x+1 x=\n--\n1 ok x=1");
    assert_anomalies(
        &["G-single", "internal"],
        "strong-read-committed",
        "read-atomic",
        "0 ok x=9 x=\n1 ok x+9\n--\n2 ok x=9",
    );
    assert_all_levels_hold("0 ok x= x+1 x=1 x+2 x=1,2");
}

#[test]
fn future_read() {
    assert_anomalies(&["future-read"], "", "read-committed", "0 ok x=1 x+1\n--\n1 ok x=1");
}

#[test]
fn dirty_update() {
    assert_anomalies(
        &["G1a", "dirty-update"],
        "read-uncommitted",
        "read-committed",
        "0 fail x+1\n1 info x+2\n--\n2 ok x+3\n--\n3 ok x=1,2,3",
    );
}

#[test]
fn duplicate_elements() {
    assert_anomalies(&["duplicate-elements"], "", "read-uncommitted", "0 ok x+1\n--\n1 ok x=1,1");
}

#[test]
fn garbage_read() {
    assert_anomalies(&["garbage-read"], "", "read-uncommitted", "0 ok x+1\n--\n1 ok x=1,7");
}

#[test]
fn incompatible_order() {
    assert_anomalies(
        &["incompatible-order"],
        "",
        "read-committed",
        "0 ok x+1\n1 ok x+2\n--\n2 ok x=1,2\n3 ok x=2,1",
    );
    assert_anomalies(&["G1b", "incompatible-order"], "", "read-committed", "0 ok x+1 x+2\n1 ok x=2,1");
    // A read of only the later append is impossible: the earlier append would have to follow it.
    assert_anomalies(&["G-single", "incompatible-order"], "", "read-committed", "0 ok x+1 x+2\n1 ok x=2");
}

#[test]
fn lost_update() {
    assert_anomalies(
        &["G-single", "lost-update"],
        "strong-session-prefix",
        "parallel-snapshot-isolation",
        "0 ok x= x+1\n1 ok x= x+2\n--\n2 ok x=1,2",
    );
    // The order of the two appends is unknown, but either order is a lost update.
    assert_anomalies(
        &["G2-item", "lost-update"],
        "strong-prefix",
        "parallel-snapshot-isolation",
        "0 ok x= x+1\n1 ok x= x+2",
    );
}

#[test]
fn write_cycle() {
    assert_anomalies(
        &["G0"],
        "",
        "read-uncommitted",
        "0 ok x+1 y+1\n1 ok x+2 y+2\n--\n2 ok x=1,2\n3 ok y=2,1",
    );
    assert_anomalies(
        &["G0-process"],
        "read-uncommitted",
        "strong-session-read-uncommitted",
        "0 ok x+1\n--\n0 ok x+2\n--\n1 ok x=2,1",
    );
    assert_anomalies(
        &["G0-realtime"],
        "strong-session-serializable",
        "strong-read-uncommitted",
        "0 ok x+1\n--\n1 ok x+2\n2 ok x=2,1",
    );
}

#[test]
fn circular_information_flow() {
    assert_anomalies(&["G1c"], "strong-read-uncommitted", "read-committed", "0 ok x+1 y=1\n1 ok y+1 x=1");
    assert_anomalies(
        &["G1c-process"],
        "serializable",
        "strong-session-read-committed",
        "0 ok x=1\n--\n0 ok y+1\n1 ok y=1 x+1",
    );
    assert_anomalies(
        &["G1c-realtime"],
        "strong-session-serializable",
        "strong-read-committed",
        "0 ok x=1\n--\n1 ok x+1",
    );
}

#[test]
fn single_anti_dependency() {
    // A transaction is seen in part.
    assert_anomalies(&["G-single"], "strong-read-committed", "read-atomic", "0 ok x+1 y+1\n1 ok x=1 y=");
    // The last transaction sees an effect without its cause.
    assert_anomalies(&["G-single"], "read-atomic", "causal", "0 ok x+1\n1 ok x=1 y+1\n2 ok y=1 x=");
    // Process 0 misses its own append to x. Another process appends to x before that append takes effect.
    let verdict = check("0 ok x+1\n--\n0 ok x=\n1 ok~ x+4 x=4");
    assert_eq!(level_state(&verdict, "strong-session-read-atomic"), "violated");
    assert_eq!(level_state(&verdict, "serializable"), "holds");
    assert_anomalies(
        &["G-single-process"],
        "serializable",
        "strong-session-read-atomic",
        "0 ok x+1\n--\n0 ok x=\n--\n1 ok x=1",
    );
    assert_anomalies(
        &["G-single-realtime"],
        "strong-session-serializable",
        "strong-read-atomic",
        "0 ok x+1\n--\n1 ok x=\n--\n2 ok x=1",
    );
}

#[test]
fn anti_dependencies_that_are_not_adjacent() {
    // Two readers see two writes in opposite orders.
    assert_anomalies(
        &["G-nonadjacent"],
        "parallel-snapshot-isolation",
        "snapshot-isolation",
        "0 ok x+1\n1 ok y+1\n2 ok x=1 y=\n3 ok x= y=1",
    );
    assert_anomalies(
        &["G-nonadjacent-process"],
        "serializable",
        "strong-session-prefix",
        "1 ok~ y+1\n2 ok~ x= y=1\n0 ok x+1\n--\n0 ok y=",
    );
    assert_anomalies(
        &["G-nonadjacent-realtime"],
        "strong-session-serializable",
        "strong-prefix",
        "1 ok~ y+1\n2 ok~ x= y=1\n0 ok x+1\n--\n3 ok y=",
    );
}

#[test]
fn write_skew() {
    let text = "0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1 y=1";
    let verdict = assert_anomalies(&["G2-item"], "strong-snapshot-isolation", "repeatable-read", text);
    assert_eq!(level_state(&verdict, "serializable"), "violated");
    assert_anomalies(
        &["G2-item-process"],
        "serializable",
        "strong-session-serializable",
        "1 ok~ x= y+1\n0 ok x+1\n--\n0 ok y=",
    );
    assert_anomalies(
        &["G2-item-realtime"],
        "strong-session-serializable",
        "strict-serializable",
        "1 ok~ x= y+1\n0 ok x+1\n--\n2 ok y=",
    );
}

#[test]
fn anomalies_that_the_promised_level_allows_are_valid() {
    let history = transactions("0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1 y=1");
    for (isolation, valid) in [
        ("snapshot-isolation", Validity::Valid),
        ("strong-snapshot-isolation", Validity::Valid),
        ("repeatable-read", Validity::Invalid),
        ("serializable", Validity::Invalid),
    ] {
        let verdict =
            Isolated::lists().promising(isolation.parse().unwrap()).check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, valid, "{isolation}");
        assert_eq!(verdict.anomalies.is_empty(), valid == Validity::Valid, "{isolation}");
    }
}

#[test]
fn a_cycle_is_explained_and_drawn() {
    let verdict = check("0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1 y=1");
    let anomaly = &verdict.anomalies[0];
    assert_eq!(anomaly.events, [0, 1, 2, 3]);
    assert_eq!(
        anomaly.because,
        "T1 (events 0-2) and T2 (events 1-3) form a cycle. T1 must come before T2: T1 read [] from key x, without 1, which \
         T2 appended; T2 must come before T1: T2 read [] from key y, without 1, which T1 appended"
    );
    assert_eq!(anomaly.details["edges"][0]["class"], "rw");
    assert_eq!(anomaly.details["edges"][0]["key"], "x");
    let dot = anomaly.details["dot"].as_str().unwrap();
    assert!(dot.starts_with("digraph") && dot.contains("rw x") && dot.contains("rw y"), "{dot}");
}

#[test]
fn a_ww_edge_names_the_read_that_shows_the_order() {
    let verdict = check("0 ok x+1 y+1\n1 ok x+2 y+2\n--\n2 ok x=1,2\n--\n3 ok y=2,1");
    let anomaly = &verdict.anomalies[0];
    assert_eq!((anomaly.name.as_str(), anomaly.events.as_slice()), ("G0", &[0, 1, 2, 3, 4, 5, 6, 7][..]));
    for (edge, read, because) in [
        (
            &anomaly.details["edges"][0],
            json!({"name": "T3", "process": "2", "invoke": 4, "completion": 5}),
            "T3 (events 4-5) read [1, 2] from key x, so T1's append of 1 came before T2's append of 2",
        ),
        (
            &anomaly.details["edges"][1],
            json!({"name": "T4", "process": "3", "invoke": 6, "completion": 7}),
            "T4 (events 6-7) read [2, 1] from key y, so T2's append of 2 came before T1's append of 1",
        ),
    ] {
        assert_eq!((&edge["class"], &edge["read"]), (&json!("ww"), &read));
        assert_eq!(edge["because"], because);
    }
    // The read may belong to the cycle, and it may also show the order by what is missing.
    let verdict = check("0 ok x+1\n--\n1 ok x+2 x=2");
    let edges = &verdict.anomalies[0].details["edges"];
    assert_eq!(edges[0]["read"], json!({"name": "T1", "process": "1", "invoke": 2, "completion": 3}));
    let because = "T1 read [2] from key x, without 1, so T1's append of 2 came before T2's append of 1";
    assert_eq!((&edges[0]["because"], edges[1].get("read")), (&json!(because), None));
}

#[test]
fn a_transaction_of_unknown_outcome_may_have_committed_or_not() {
    assert_all_levels_hold("0 info x+1\n--\n1 ok x=");
    assert_all_levels_hold("0 info x+1\n--\n1 ok x=\n--\n2 ok x=1");
    // Its own reads are unknown, but it must not be seen in part.
    assert_anomalies(&["G-single"], "read-committed", "read-atomic", "0 info x+1 y+1\n--\n1 ok x=1 y=");
    assert_anomalies(
        &["G-single-realtime"],
        "serializable",
        "strict-serializable",
        "0 info x+1\n--\n1 ok x=1\n--\n2 ok x=",
    );
}

#[test]
fn an_append_that_no_read_shows_comes_after_all_that_were_read() {
    assert_anomalies(&["G2-item"], "", "serializable", "0 ok x= y+1\n1 ok y= x+1");
    assert_all_levels_hold("0 ok x= y+1\n1 ok x+1");
}

#[test]
fn a_level_holds_if_some_order_of_unread_appends_explains_the_history() {
    // Write skew, and another append that may have come first or second.
    let verdict = assert_anomalies(
        &["G2-item"],
        "strong-snapshot-isolation",
        "repeatable-read",
        "0 ok x= y+1\n1 ok y= x+1\n2 ok y+5",
    );
    assert_eq!(level_state(&verdict, "parallel-snapshot-isolation"), "holds");
}

#[test]
fn a_transaction_must_complete_with_the_micro_ops_it_was_invoked_with() {
    let begun = op(Kind::Invoke, 0, json!([["append", "x", 1], ["r", "y", null]]));
    for (ended, same) in [
        (json!([["append", "x", 1], ["r", "y", []]]), true),
        (json!([["append", "x", 1]]), false),
        (json!([["append", "x", 2], ["r", "y", []]]), false),
        (json!([["append", "x", 1], ["r", "z", []]]), false),
        (json!([["r", "y", []], ["append", "x", 1]]), false),
    ] {
        let history = History::new(vec![begun.clone(), op(Kind::Ok, 0, ended.clone())]).unwrap();
        let verdict = Isolated::lists().check(&history, &Budget::unlimited());
        let reason = "event 1: the transaction completed with other micro-ops than it was invoked with";
        assert_eq!(verdict.unknown.first().map(String::as_str), (!same).then_some(reason), "{ended}");
    }
}

#[test]
fn contradictory_version_orders_are_never_merged() {
    // If the order of the second read were merged into that of the first, there would be a cycle.
    let verdict = check("0 ok x+1\n1 ok x+2\n2 ok x+3\n3 ok x=1,2\n4 ok x=2,3\n5 ok x=2,1,3");
    let names: std::collections::BTreeSet<&str> = names(&verdict).into_iter().collect();
    assert_eq!(names, ["incompatible-order"].into());
    assert_eq!(level_state(&verdict, "read-uncommitted"), "unknown");
    assert_eq!(level_state(&verdict, "read-committed"), "violated");
}

#[test]
fn an_append_may_be_read_before_it_is_invoked() {
    // By real time the append comes after its reader.
    assert_anomalies(
        &["G1c-realtime"],
        "strong-session-serializable",
        "strong-read-committed",
        "0 ok x=1,2\n2 ok x+1\n--\n1 ok x+2",
    );
    assert_anomalies(
        &["G1c-realtime", "duplicate-elements"],
        "",
        "read-uncommitted",
        "0 ok x=1,1\n--\n1 ok x+1",
    );
}

#[test]
fn a_history_that_cannot_be_checked_is_unknown_with_a_reason() {
    for (text, reason) in [
        ("0 fail x+1", "too little tested: no transaction succeeded"),
        ("0 ok x+1", "too little tested: no transaction that succeeded read anything"),
        (
            "0 ok x+1\n1 ok x+1 x=1",
            "event 1: 1 is appended to key x a second time, but values must be unique per key",
        ),
        ("0 ok x:=1 x==1", "event 0: [\"w\",\"x\",1]: the micro-ops of a list are append and r, not w"),
        ("0 ok x+1 x==1", "event 1: a read of a list returns a list, not 1"),
    ] {
        let verdict = check(text);
        assert_eq!(verdict.valid, Validity::Unknown, "{text}");
        assert_eq!(verdict.unknown, [reason], "{text}");
    }
}

#[test]
fn an_exhausted_budget_is_unknown() {
    let history = transactions("0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1 y=1");
    let verdict = Isolated::lists().check(&history, &Budget::new(usize::MAX, &|| true));
    assert_eq!(verdict.valid, Validity::Unknown);
    let verdict = Isolated::lists().check(&history, &Budget::new(1, &|| false));
    assert_eq!(verdict.unknown, ["event 0: memory budget exhausted"]);
}

#[test]
fn jepsen_histories_are_read_unchanged() {
    // Write skew as people write it for Elle: without time and `f`, with keywords, and nil for the empty
    // list.
    let text = "
        {:index 0 :type :invoke :process 0 :value [[:r 8 nil] [:append 9 1]]}
        {:index 1 :type :invoke :process 1 :value [[:r 9 nil] [:append 8 1]]}
        {:index 2 :type :ok :process 0 :value [[:r 8 nil] [:append 9 1]]}
        {:index 3 :type :ok :process 1 :value [[:r 9 []] [:append 8 1]]}
        {:index 4 :type :invoke :process 1 :value [[:r 9 nil]]}
        {:index 5 :type :ok :process 1 :value [[:r 9 [1]]]}";
    let recording = read(Format::detect(text).unwrap(), text).unwrap();
    assert_eq!(recording.checker, Some("list-append"));
    let ask = |level: Option<&str>| {
        let question =
            Question { isolation: level.map(|level| level.parse().unwrap()), ..Question::default() };
        rashomon_checkers::check(&recording, &question, &Budget::unlimited()).unwrap()
    };
    assert_eq!(names(&ask(None)), ["G2-item"]);
    assert_eq!(ask(Some("strong-snapshot-isolation")).valid, Validity::Valid);
    let alone =
        "{:type :invoke, :value [[:append 1 1] [:r 1 nil]]}\n{:type :ok, :value [[:append 1 1] [:r 1 [1]]]}";
    let recording = read(Format::detect(alone).unwrap(), alone).unwrap();
    let verdict = rashomon_checkers::check(&recording, &Question::default(), &Budget::unlimited()).unwrap();
    assert_eq!(verdict.valid, Validity::Valid);
}

#[test]
fn generated_histories_are_valid_until_reads_are_stale() {
    let check = |stale| Isolated::lists().check(&generated_lists(2000, 20, 20, stale), &Budget::unlimited());
    let verdict = check(0);
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
    let verdict = check(225);
    assert_eq!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    // A stale read gives a short cycle.
    for anomaly in &verdict.anomalies {
        assert!(anomaly.name.starts_with("G-single") || anomaly.name == "G2-item", "{anomaly:?}");
        assert!(anomaly.details["transactions"].as_array().unwrap().len() <= 3, "{anomaly:?}");
    }
    assert_eq!(level_state(&verdict, "strong-read-committed"), "holds");
}

#[test]
fn anomalies_found_before_the_budget_ran_out_still_count() {
    let history = generated_lists(3000, 12, 5, 50);
    let whole = Isolated::lists().check(&history, &Budget::unlimited());
    let mut verdicts = std::collections::BTreeSet::new();
    for limit in (0..12).chain((12..4000).step_by(370_usize.div_ceil(cases(1) as usize))) {
        let looks = std::cell::Cell::new(0);
        let expired = || {
            looks.set(looks.get() + 1);
            looks.get() > limit
        };
        let verdict = Isolated::lists().check(&history, &Budget::new(usize::MAX, &expired));
        assert_ne!(verdict.valid, Validity::Valid, "{limit} looks");
        for level in Level::all().filter(|_| verdict.stats.contains_key("levels")) {
            let (part, all) =
                (level_state(&verdict, &level.to_string()), level_state(&whole, &level.to_string()));
            assert!(part == all || part == "unknown", "{level} after {limit} looks: {part}, not {all}");
        }
        verdicts.insert(verdict.valid == Validity::Unknown);
    }
    assert_eq!(verdicts.len(), 2, "the budget ran out in some runs, and not in others");
}

#[test]
fn a_repeated_value_hides_no_anomaly_of_other_keys() {
    let repeated = "0 ok z+1 y+1\n1 ok x+1 y=1\n2 ok x+1\n3 ok x=1,1 y=1";
    assert_eq!(check(repeated).valid, Validity::Unknown);
    let verdict = check(&format!("{repeated}\n4 fail x+2 y+2\n--\n5 ok x=1,2 y=1,2 z=1"));
    let [anomaly] = &verdict.anomalies[..] else { panic!("{verdict:#?}") };
    assert_eq!((anomaly.name.as_str(), anomaly.key.as_deref()), ("G1a", Some("y")));
    assert_eq!(verdict.stats["levels"]["read-uncommitted"]["plain"], "unknown");
}

#[test]
fn levels_without_a_row_are_decided_by_their_neighbours() {
    let (skew, lost_update, fractured) =
        ("0 ok x= y+1\n1 ok y= x+2", "0 ok x= x+1\n1 ok x= x+2", "0 ok x+1 y+1\n1 ok x=1 y=");
    for (text, level, valid) in [
        (skew, "forward-consistent-view", Validity::Valid),
        (skew, "update-serializable", Validity::Unknown),
        (lost_update, "monotonic-atomic-view", Validity::Valid),
        (lost_update, "cursor-stability", Validity::Invalid),
        (fractured, "PL-2+", Validity::Invalid),
        (fractured, "monotonic-atomic-view", Validity::Unknown),
        ("0 fail x+1\n1 ok x=1", "monotonic-view", Validity::Invalid),
        ("0 ok x+1\n--\n0 ok x=", "read-your-writes", Validity::Unknown),
        ("0 ok x+1\n--\n1 ok x=", "sequential", Validity::Valid),
        ("0 ok x+1\n--\n1 ok x=", "linearizable", Validity::Unknown),
    ] {
        let verdict = Isolated::lists()
            .promising(level.parse().unwrap())
            .check(&transactions(text), &Budget::unlimited());
        assert_eq!(verdict.valid, valid, "{level} of {text}");
    }
}
