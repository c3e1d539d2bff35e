//! Deleted registers, and caches.

use proptest::prelude::*;
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Seed, Validity, Value, Verdict};
use serde_json::json;

use crate::histories::{cases, choices, done, op, random_results};

/// Checks operations that follow each other. Each is `F`, `F VALUE`, or `F VALUE OUTCOME`.
fn check(checker: &str, steps: &str) -> (Verdict, History) {
    let events = steps.split("; ").zip(0..).flat_map(|(step, process)| {
        let words: Vec<&str> = step.split(' ').collect();
        let value: Value = words.get(1).map_or(Value::Null, |value| value.parse().unwrap());
        let outcome = words.get(2).map_or(Kind::Ok, |kind| serde_json::from_value(json!(kind)).unwrap());
        let argument = if words[0] == "read" { Value::Null } else { value.clone() };
        [op(Kind::Invoke, process, words[0], argument), op(outcome, process, words[0], value)]
    });
    let history = History::new(events.collect()).unwrap();
    (by_name(checker).unwrap().check(&history, &Budget::unlimited()), history)
}

fn anomaly(checker: &str, steps: &str) -> String {
    let (verdict, _) = check(checker, steps);
    assert_ne!(verdict.valid, Validity::Unknown, "{steps}: {}", verdict.summary);
    verdict.anomalies.first().map_or_default(|anomaly| anomaly.name.clone())
}

#[test]
fn a_value_that_returns_after_its_delete_has_the_delete_in_its_evidence() {
    for checker in ["linearizable-register", "cache"] {
        for steps in ["write 1; delete; read 1", "write 1; write 2; delete; read null; write 3; read 1"] {
            let (verdict, history) = check(checker, steps);
            let anomaly = &verdict.anomalies[0];
            assert_eq!(anomaly.name, "resurrected-value", "{checker}: {steps}");
            assert!(
                anomaly.events.iter().any(|event| history.op(*event).unwrap().f == "delete"),
                "{anomaly:?}"
            );
        }
    }
}

#[test]
fn a_register_is_empty_only_after_a_delete() {
    for (expected, steps) in [
        ("", "write 1; delete; read null; cas [null,2]; read 2; delete; delete; read null"),
        ("", "write 1; delete null info; read 1; read null"),
        ("resurrected-value", "write 1; delete; cas [1,2]"),
        ("lost-write", "delete; write 1; read null"),
        ("lost-write", "write 1; delete null fail; read null"),
    ] {
        assert_eq!(anomaly("linearizable-register", steps), expected, "{steps}");
    }
}

#[test]
fn a_stale_value_needs_no_search_among_pending_deletes() {
    let config = HistoryConfig { operations: 5_000, clients: 10, open_per_mille: 50, seed: Seed(7) };
    let events: Vec<Op> = HistoryKind::Register.generate(config, Some(Violation::StaleRead)).collect();
    let checker = by_name("linearizable-register").unwrap();
    // Each value is deleted in one of the histories. The other two still have the violation.
    let verdicts = [0, 1, 2].map(|remainder| {
        let with_deletes = |op: &Op| match op.value.as_u64() {
            Some(value) if value % 3 == remainder => {
                Op { f: op.f.replace("write", "delete"), value: Value::Null, ..op.clone() }
            }
            _ => op.clone(),
        };
        checker.check(&History::new(events.iter().map(with_deletes).collect()).unwrap(), &Budget::unlimited())
    });
    let needs_no_search =
        |verdict: &&Verdict| verdict.valid == Validity::Invalid && verdict.stats["configurations"] == 0;
    assert_eq!(verdicts.iter().filter(needs_no_search).count(), 2, "{verdicts:?}");
}

#[test]
fn a_lost_value_needs_no_search_if_no_delete_is_pending() {
    let (verdict, _) =
        check("linearizable-register", "write 1; delete; write 2 info; read 2; cas [3,4] fail; read null");
    assert_eq!((verdict.valid, &verdict.stats["configurations"]), (Validity::Invalid, &json!(0)));
}

#[test]
fn a_cache_may_miss_but_not_always() {
    for (expected, steps) in [
        ("", "write 1; read null; read 1; write 2 info; read 1; write 3; read 2"),
        ("resurrected-value", "write 1 info; read 1; delete; read 1"),
        ("stale-read", "write 1; write 2; read null; read 1"),
        ("dirty-read", "write 1 fail; read 1"),
        ("future-read", "read 1; write 1"),
        ("garbage-read", "write 1; read 2"),
    ] {
        assert_eq!(anomaly("cache", steps), expected, "{steps}");
    }
    assert_eq!(check("cache", "write 1; read null").0.valid, Validity::Unknown);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn the_checker_of_caches_agrees_with_its_definition(choices in choices(10)) {
        let history = random_results(4, 10, &choices, |f, one, _| match f % 8 {
            0..=1 => ("read", Value::Null, json!(one % 3)),
            2 => ("delete", Value::Null, Value::Null),
            _ => ("write", json!(one % 3), json!(one % 3)),
        });
        let pairs: Vec<Pair<'_>> = history.pairs().collect();
        let precedes = |one: &Pair<'_>, other: &Pair<'_>| one.outcome() == Kind::Ok && done(one) < other.invoke.index;
        let explains = |write: &Pair<'_>, read: &Pair<'_>| {
            let has_value = |f: &str, other: &Pair<'_>| {
                let op = if f == "read" { other.completion } else { Some(other.invoke) };
                other.invoke.f == f && op.is_some_and(|op| op.value == write.invoke.value)
            };
            let is_unique = pairs.iter().filter(|other| has_value("write", other)).count() == 1;
            let follows = |other: &Pair<'_>| {
                precedes(write, other) || is_unique && pairs.iter().any(|hit| has_value("read", hit) && precedes(hit, other))
            };
            let replaces = |other: &Pair<'_>| other.invoke.f != "read" && follows(other) && precedes(other, read);
            write.invoke.f == "write"
                && write.invoke.value == read.completion.unwrap().value
                && write.outcome() != Kind::Fail
                && write.invoke.index < done(read)
                && !pairs.iter().any(replaces)
        };
        let hits = || pairs.iter().filter(|pair| pair.invoke.f == "read" && pair.outcome() == Kind::Ok);
        let expected = match hits().next() {
            None => Validity::Unknown,
            Some(_) if hits().all(|read| pairs.iter().any(|write| explains(write, read))) => Validity::Valid,
            Some(_) => Validity::Invalid,
        };
        prop_assert_eq!(by_name("cache").unwrap().check(&history, &Budget::unlimited()).valid, expected);
    }
}
