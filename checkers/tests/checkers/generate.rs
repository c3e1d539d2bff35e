//! Generated histories are valid, unless they contain a violation; then that is found under its name.

use rashomon_checkers::formats::{EventFormat, EventWriter, Format, Recording, read};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_checkers::{Budget, CheckError, Question, check};
use rashomon_core::{Seed, Validity, Verdict};

use crate::cases::cases;

fn config(operations: u64, clients: u64, open_per_mille: u64, seed: u64) -> HistoryConfig {
    HistoryConfig { operations, clients, open_per_mille, seed: Seed(seed) }
}

/// The history as it is read from a file, and whether it contains the violation.
fn generate(kind: HistoryKind, config: HistoryConfig, violation: Option<Violation>) -> (Recording, bool) {
    let mut ops = kind.generate(config, violation);
    let mut writer = EventWriter::new(Vec::new(), EventFormat::Jsonl).unwrap();
    for op in &mut ops {
        writer.write(&op).unwrap();
    }
    let text = String::from_utf8(writer.finish().unwrap()).unwrap();
    (read(Format::Jsonl, &text).unwrap(), ops.has_violation())
}

fn verdict(kind: HistoryKind, recording: &Recording) -> Verdict {
    let question = Question { checker: Some(kind.name().to_owned()), ..Question::default() };
    check(recording, &question, &Budget::new(200 << 20, &|| false)).unwrap()
}

/// The start of the name under which a violation is found.
fn anomaly(kind: HistoryKind, violation: Violation) -> &'static str {
    match (kind, violation) {
        (HistoryKind::Register | HistoryKind::CasRegister, Violation::StaleRead) => "stale-read",
        (
            HistoryKind::Register
            | HistoryKind::CasRegister
            | HistoryKind::ListAppend
            | HistoryKind::RwRegister,
            Violation::Garbage,
        ) => "garbage-read",
        (HistoryKind::Queue, Violation::Duplicate) => "duplicate-dequeue",
        (HistoryKind::Queue, Violation::Garbage) => "phantom-dequeue",
        (HistoryKind::Queue, Violation::Reordered) => "out-of-order",
        (HistoryKind::Set, Violation::Lost) => "lost-element",
        (HistoryKind::Set, Violation::Garbage) => "phantom-element",
        (HistoryKind::Set, Violation::Duplicate) => "duplicate-element",
        (HistoryKind::ListAppend, Violation::Duplicate) => "duplicate-elements",
        (HistoryKind::ListAppend, Violation::StaleRead) => "G-single",
        (_, Violation::AbortedRead) => "G1a",
        (HistoryKind::Bank, _)
        | (_, Violation::LostUpdate | Violation::IncompatibleOrder | Violation::Internal) => violation.name(),
        // The name depends on the operations around the violation.
        _ => "",
    }
}

#[test]
fn histories_without_a_violation_are_valid() {
    for kind in HistoryKind::ALL {
        for (seed, open) in [(1, 0), (2, 0), (3, 10)] {
            let (recording, has_violation) = generate(kind, config(1500, 6, open, seed), None);
            assert!(!has_violation);
            assert_eq!(recording.history.pairs().count(), 1500);
            let verdict = verdict(kind, &recording);
            assert_eq!(verdict.valid, Validity::Valid, "{kind}, seed {seed}: {}", verdict.summary);
        }
    }
}

#[test]
fn every_violation_is_found() {
    for kind in HistoryKind::ALL {
        for violation in kind.violations() {
            for seed in 1..=u64::from(cases(1).min(3)) {
                let open = if violation.needs_complete_operations() { 0 } else { 10 * (seed % 2) };
                let (recording, has_violation) =
                    generate(kind, config(3000, 5, open, seed), Some(*violation));
                let what = format!("{kind}, {violation}, seed {seed}");
                assert!(has_violation, "{what}: the history does not contain it");
                let verdict = verdict(kind, &recording);
                assert_eq!(verdict.valid, Validity::Invalid, "{what}: {}", verdict.summary);
                let name = anomaly(kind, *violation);
                let is_found = verdict.anomalies.iter().any(|anomaly| anomaly.name.starts_with(name));
                assert!(is_found, "{what}: {}", verdict.summary);
                let last = verdict.anomalies[0].events.iter().max().unwrap();
                assert!(*last > 3000 * 2 * 9 / 10, "{what}: the violation is at the end, not at {last}");
            }
        }
    }
}

#[test]
fn a_history_may_be_too_short_for_a_violation() {
    let (recording, has_violation) =
        generate(HistoryKind::Register, config(20, 5, 0, 1), Some(Violation::StaleRead));
    assert!(!has_violation);
    assert_eq!(verdict(HistoryKind::Register, &recording).valid, Validity::Valid);
}

#[test]
fn several_violations_are_spread_over_the_length() {
    for kind in [HistoryKind::Register, HistoryKind::ListAppend] {
        let generate =
            |times| kind.generate(config(4000, 5, 0, 1), Some(Violation::StaleRead)).with_violations(times);
        let mut violated = generate(20);
        let pairs: Vec<_> =
            generate(0).zip(&mut violated).filter(|(correct, op)| correct.value != op.value).collect();
        assert!(violated.has_violation());
        let indices: Vec<u64> = pairs.iter().map(|(_, op)| op.index).collect();
        assert_eq!(indices.len(), 20, "{kind}: {indices:?}");
        let widest = indices.windows(2).map(|two| two[1] - two[0]).max().unwrap();
        assert!(widest < 8000 / 21 * 2 && indices[0] < 8000 / 21 * 2, "{kind}: {indices:?}");
    }
}

#[test]
fn by_search_uses_no_monitor_and_gives_the_same_answer() {
    for kind in [HistoryKind::Register, HistoryKind::Queue, HistoryKind::Stack, HistoryKind::PriorityQueue] {
        for violation in [None, Some(Violation::Garbage)] {
            let (recording, _) = generate(kind, config(300, 3, 0, 1), violation);
            let ask = |by_search| {
                let checker = Some(kind.name().to_owned());
                let question = Question { checker, by_search, ..Question::default() };
                let verdict = check(&recording, &question, &Budget::unlimited()).unwrap();
                let methods: Vec<String> =
                    verdict.stats["methods"].as_object().unwrap().keys().cloned().collect();
                (verdict.valid, methods)
            };
            let (with, monitored) = ask(false);
            let (without, searched) = ask(true);
            assert_eq!(with, without, "{kind}");
            assert!(monitored[0].ends_with("-monitor"), "{kind}: {monitored:?}");
            assert_eq!(searched, ["search"], "{kind}");
        }
    }
    let (bank, _) = generate(HistoryKind::Bank, config(300, 3, 0, 1), None);
    let question = Question { checker: Some("bank".to_owned()), by_search: true, ..Question::default() };
    let refused = check(&bank, &question, &Budget::unlimited()).unwrap_err();
    assert_eq!(refused, CheckError::NoSearch("bank"));
}
