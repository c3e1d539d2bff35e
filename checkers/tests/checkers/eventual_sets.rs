//! Tests the checker of eventually consistent sets with hand-written histories, and against a literal
//! implementation of its definitions.

use proptest::prelude::*;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Validity, Value};
use serde_json::json;

use crate::histories::{cases, choices, done, observe};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};

const SET: &str = "g-set";
const BROADCAST: &str = "broadcast";
const OR_SET: &str = "or-set";

/// Two elements are added, a read misses both, and the final reads of two nodes return these.
fn two_elements(first: &str, second: &str) -> String {
    format!(
        "0 invoke add 1\n0 ok add 1\n1 invoke add 2\n1 info add 2\n0 invoke read node=n2\n0 ok read [] node=n2\n\
         3 invoke read \"final\" node=n1\n3 ok read {first} node=n1\n\
         4 invoke read \"final\" node=n2\n4 ok read {second} node=n2"
    )
}

#[test]
fn only_final_reads_must_show_every_acknowledged_element() {
    assert_valid(SET, &two_elements("[1]", "[1]"));
    let verdict = assert_valid(SET, &two_elements("[1,2]", "[2,1]"));
    assert_eq!((&verdict.stats["final_reads"], &verdict.stats["lost"]), (&json!(2), &json!(0)));
    assert_valid(BROADCAST, &two_elements("[1]", "[1]").replace("add", "broadcast"));
}

#[test]
fn lost_element() {
    // The last read shows it, so a check of the last read alone would miss the loss.
    let verdict = assert_invalid(SET, &two_elements("[]", "[1]"), &[("lost-element", &[0, 1, 6, 7, 8, 9])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "add 1 (op 0) was acknowledged, but the final read of n1 (op 6) did not return it, although that of n2 (op 8) did"
    );
    let broadcast = two_elements("[]", "[]").replace("add", "broadcast");
    let verdict = assert_invalid(BROADCAST, &broadcast, &[("lost-element", &[0, 1, 6, 7])]);
    assert!(verdict.anomalies[0].because.ends_with("did not return it, and neither did any other"));
}

#[test]
fn divergent_reads() {
    let text = two_elements("[1]", "[1,2]");
    let verdict = assert_invalid(SET, &text, &[("divergent-reads", &[6, 7, 8, 9])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "the final read of n2 (op 8) returned 2, but that of n1 (op 6) did not"
    );
    // While an add is open, its element may still spread.
    assert_valid(SET, &text.replace("1 info add 2\n", ""));
}

#[test]
fn phantom_and_duplicate_elements() {
    assert_invalid(SET, &two_elements("[1,3]", "[1,3]"), &[("phantom-element", &[6, 7])]);
    let early = "2 invoke read\n2 ok read [1]\n";
    let text = format!("{early}{}", two_elements("[1]", "[1]"));
    assert_invalid(SET, &text, &[("phantom-element", &[0, 1, 2, 3])]);
    assert_invalid(SET, &two_elements("[1,1]", "[1]"), &[("duplicate-element", &[0, 1, 6, 7])]);
}

/// Elements 1 and 2 are added, and 1 is removed. The final read returns this list.
fn removal(outcome: &str, read: &str) -> String {
    format!(
        "0 invoke add 1\n0 ok add 1\n0 invoke add 2\n0 ok add 2\n0 invoke remove 1\n0 {outcome} remove 1\n\
         1 invoke read \"final\" node=n1\n1 ok read {read} node=n1"
    )
}

#[test]
fn resurrected_element() {
    assert_valid(OR_SET, &removal("ok", "[2]"));
    let verdict =
        assert_invalid(OR_SET, &removal("ok", "[1,2]"), &[("resurrected-element", &[0, 1, 4, 5, 6, 7])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "remove 1 (op 4) was acknowledged, but the final read of n1 (op 6) returned 1"
    );
    assert_valid(OR_SET, &removal("info", "[1,2]"));
    assert_valid(OR_SET, &removal("info", "[2]"));
    assert_valid(OR_SET, &removal("fail", "[1,2]"));
    assert_invalid(OR_SET, &removal("fail", "[2]"), &[("lost-element", &[0, 1, 6, 7])]);
    // An add that overlaps the removal may come after it.
    assert_valid(
        OR_SET,
        &removal("ok", "[1,2]").replace("0 ok add 1\n", "").replace("0 invoke add 1", "2 invoke add 1"),
    );
}

#[test]
fn histories_without_final_reads_are_unknown() {
    let text = "0 invoke add 1\n0 ok add 1\n0 invoke read\n0 ok read []";
    assert_unknown(SET, text, "too little tested: no final read succeeded");
    let empty = "0 invoke add 1\n0 info add 1\n1 invoke read \"final\"\n1 ok read []";
    assert_unknown(SET, empty, "too little tested: no final read shows an element");
    assert_unknown(SET, "0 invoke remove 1\n0 ok remove 1", "op 0: a set has no operation `remove`");
    for checker in [SET, BROADCAST] {
        assert_respects_budget(checker, "0 invoke read\n0 ok read [1,2,3]");
    }
}

#[test]
fn only_an_element_that_may_exist_can_be_removed() {
    let text = |outcome, element| {
        two_elements("[1]", "[1]") + &format!("\n5 invoke remove {element}\n5 {outcome} remove {element}")
    };
    assert_valid(OR_SET, &text("ok", 2));
    assert_valid(OR_SET, &text("fail", 3));
    assert_valid(OR_SET, &text("info", 3));
    assert_invalid(OR_SET, &text("ok", 3), &[("phantom-element", &[10, 11])]);
}

fn act(f: u8, one: u8, two: u8) -> (&'static str, Value, Value) {
    match f % 5 {
        0 | 1 => ("add", json!(one % 5), Value::Null),
        4 => ("remove", json!(one % 5), Value::Null),
        kind => {
            let list: Vec<u8> = (0..6).filter(|bit| one >> bit & 1 == 1).collect();
            let twice = list.first().copied().filter(|_| two.is_multiple_of(8));
            let value = if kind == 2 { Value::Null } else { json!("final") };
            ("read", value, json!([list, twice.into_iter().collect()].concat()))
        }
    }
}

/// How many elements each rule reports: lost, resurrected, divergent, phantom, duplicate.
fn reported(history: &History) -> [usize; 5] {
    let changes = |f: &str| history.pairs().filter(|pair| pair.invoke.f == f).collect::<Vec<Pair<'_>>>();
    let (adds, removals) = (changes("add"), changes("remove"));
    let is_read = |pair: &Pair<'_>| pair.invoke.f == "read" && pair.outcome() == Kind::Ok;
    let reads: Vec<Pair<'_>> = history.pairs().filter(is_read).collect();
    let times = |read: &Pair<'_>, element: u64| {
        let list = read.completion.unwrap().value.as_array().unwrap();
        list.iter().filter(|value| **value == element).count()
    };
    let finals: Vec<&Pair<'_>> = reads.iter().filter(|read| read.invoke.value == "final").collect();
    let is_quiet =
        |read: &Pair<'_>| adds.iter().chain(&removals).all(|change| done(change) < read.invoke.index);
    let mut counts = [0; 5];
    for element in 0..6 {
        let mine = || adds.iter().filter(|add| add.invoke.value == element);
        let removed = || removals.iter().filter(|removal| removal.invoke.value == element);
        let resurrected = finals.iter().any(|read| {
            let ends_it = |removal: &Pair<'_>| {
                removal.outcome() == Kind::Ok
                    && done(removal) < read.invoke.index
                    && mine()
                        .filter(|add| add.outcome() != Kind::Fail)
                        .all(|add| add.outcome() == Kind::Ok && done(add) < removal.invoke.index)
            };
            times(read, element) > 0 && removed().any(ends_it)
        });
        let lost = finals.iter().any(|read| {
            times(read, element) == 0
                && removed().all(|removal| removal.outcome() == Kind::Fail)
                && mine().any(|add| add.outcome() == Kind::Ok && done(add) < read.invoke.index)
        });
        let quiet =
            |shown: bool| finals.iter().any(|read| is_quiet(read) && (times(read, element) > 0) == shown);
        let possible =
            |read: &Pair<'_>| mine().any(|add| add.outcome() != Kind::Fail && add.invoke.index < done(read));
        counts[0] += usize::from(lost);
        counts[1] += usize::from(!lost && resurrected);
        counts[2] += usize::from(!lost && !resurrected && quiet(true) && quiet(false));
        let is_removed_early = removed().any(|removal| removal.outcome() == Kind::Ok && !possible(removal));
        counts[3] += usize::from(
            is_removed_early || reads.iter().any(|read| times(read, element) > 0 && !possible(read)),
        );
        counts[4] += usize::from(reads.iter().any(|read| times(read, element) > 1));
    }
    counts
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn elements_are_reported_by_the_definitions(choices in choices(14), removes: bool) {
        // Without removals it is a set that only grows.
        let act = |f: u8, one, two| act(if removes { f } else { f % 4 }, one, two);
        let history = observe(4, 14, &choices, Vec::<Value>::new(), act, |state, f, argument| {
            if f == "add" && !state.contains(argument) {
                state.push(argument.clone());
            } else if f == "remove" {
                state.retain(|element| element != argument);
            }
            json!(state)
        });
        let verdict = by_name(if removes { OR_SET } else { SET }).unwrap().check(&history, &Budget::unlimited());
        let reported = reported(&history);
        let counts = verdict.stats.get("anomalies").cloned().unwrap_or_default();
        let names =
            ["lost-element", "resurrected-element", "divergent-reads", "phantom-element", "duplicate-element"];
        let counted = names.map(|name| counts[name].as_u64().unwrap_or(0) as usize);
        prop_assert_eq!(counted, reported, "{:?}", verdict);
        let shows = |pair: &Pair<'_>| {
            pair.invoke.value == "final" && pair.outcome() == Kind::Ok && pair.completion.unwrap().value != json!([])
        };
        let expected = match (reported, history.pairs().any(|pair| shows(&pair))) {
            ([0, 0, 0, 0, 0], true) => Validity::Valid,
            ([0, 0, 0, 0, 0], false) => Validity::Unknown,
            _ => Validity::Invalid,
        };
        prop_assert_eq!(verdict.valid, expected);
    }
}
