//! Which checkers run on a history, and which of their results are stored.

use rashomon_checkers::formats::{Format, read};
use rashomon_checkers::registry::ExternalChecker;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::History;
use rashomon_core::figure::Figures;
use serde_json::{Value, json};

use super::*;
use crate::check::{HistoryFile, Limits};

/// The lines of a history in which these transactions succeed one after another, each at its node.
fn transactions(all: &[(&str, Value)]) -> String {
    let events = all.iter().flat_map(|(node, value)| ["invoke", "ok"].map(|kind| (kind, node, value)));
    let line = |(index, (kind, node, value))| {
        let event = json!({
            "index": index, "time": index, "type": kind, "process": 0, "node": node,
            "f": "txn", "value": value,
        });
        event.to_string() + "\n"
    };
    events.enumerate().map(line).collect()
}

/// The result of the durability check, if there is one. The final reads at n1 have both writes, and those at
/// n2 have neither.
fn durability(rules: Rules, record: Record, described: usize) -> Option<Verdict> {
    let events = transactions(&[
        ("n1", json!([["append", 0, 1], ["append", 1, 2]])),
        ("n1", json!([["r", 0, [1]], ["r", 1, [2]]])),
        ("n2", json!([["r", 0, null], ["r", 1, null]])),
    ]);
    let history =
        read(Format::Jsonl, &format!("{}\n{events}", rashomon_core::history::HEADER)).unwrap().history;
    let facts = Facts { rules, record, ..Facts::default() };
    let run = CheckedRun::in_memory(facts, history, &[], Limits { described, ..Limits::default() });
    run.verdicts.into_iter().find(|row| row.checker == "durability")
}

fn durable_program() -> Rules {
    Rules { checkers: vec!["list-append".to_owned()], is_program: true, is_durable: true, ..Rules::default() }
}

fn with_final_reads(record: Record) -> Record {
    Record { final_reads: 2..6, ..record }
}

#[test]
fn durability_is_checked_if_the_system_promises_it_or_none_of_its_processes_has_ended() {
    let calm = || with_final_reads(record(&[], None));
    let in_memory = || Rules { is_durable: false, ..durable_program() };
    for (case, rules, record, is_checked) in [
        ("a promise", Rules { may_restart: true, ..durable_program() }, calm(), true),
        ("no restart", in_memory(), calm(), true),
        ("a restart", Rules { may_restart: true, ..in_memory() }, calm(), false),
        ("a crash", in_memory(), with_final_reads(exited(&[], EXIT)), false),
        ("a reference system", Rules { is_program: false, ..in_memory() }, calm(), false),
        ("no final reads", durable_program(), record(&[], None), false),
        ("a strict checker", Rules { checkers: vec!["set".to_owned()], ..durable_program() }, calm(), false),
    ] {
        assert_eq!(durability(rules, record, 1).is_some(), is_checked, "{case}");
    }
}

#[test]
fn a_replica_of_a_program_must_have_every_write_after_its_settle_time() {
    let isolation = Some("read-committed".parse().unwrap());
    for (rules, valid) in [
        (Rules { settle: SECOND, ..durable_program() }, Invalid),
        (Rules { isolation, ..durable_program() }, Unknown),
        (durable_program(), Valid),
        (Rules { settle: SECOND, is_program: false, ..durable_program() }, Valid),
    ] {
        assert_eq!(durability(rules, with_final_reads(record(&[], None)), 1).unwrap().valid, valid);
    }
}

#[test]
fn the_durability_check_describes_as_many_losses_as_its_limit_allows() {
    for described in [1, 2] {
        let only_n2 = Record { final_reads: 4..6, ..record(&[], None) };
        assert_eq!(durability(durable_program(), only_n2, described).unwrap().anomalies.len(), described);
    }
}

/// A checker of a test in Rust, which cannot stream. It accepts every history, and its figures may panic.
struct Own {
    panics: bool,
}

impl Checker for Own {
    fn name(&self) -> &'static str {
        "mine"
    }

    fn check(&self, _history: &History, _budget: &Budget<'_>) -> Verdict {
        Verdict::valid("mine", "checked now")
    }

    fn figures(&self, _history: &History, _verdict: &Verdict, figures: &mut Figures) {
        assert!(!self.panics, "out of ideas");
        figures.labels.insert("mode".to_owned(), "fast".to_owned());
    }
}

const OWN: ExternalChecker =
    ExternalChecker { name: "mine", summary: "", make: || Box::new(Own { panics: false }) };

/// Checks a stored run with the checkers `list-append` and `mine`.
fn checked(mut facts: Facts, own: &[ExternalChecker], limits: Limits) -> CheckedRun {
    facts.rules.checkers = vec!["list-append".to_owned(), "mine".to_owned()];
    let events = transactions(&[("n1", json!([["append", 0, 1]])), ("n1", json!([["r", 0, [1]]]))]);
    let runs = tempfile::tempdir().unwrap();
    let folder = store(runs.path(), "run", &facts, &events);
    CheckedRun::in_folder(&folder, facts, own, None, limits).unwrap()
}

#[test]
fn a_stored_result_of_the_users_checks_counts_until_the_check_runs_again() {
    for (own, summary) in [(&[][..], "stored"), (&[OWN], "checked now")] {
        let own_results = vec![Verdict::valid("command", "fine"), Verdict::valid("mine", "stored")];
        let run = checked(Facts { own_results, ..Facts::default() }, own, Limits::default());
        let expected = [Verdict::valid("command", "fine"), Verdict::valid("mine", summary)];
        assert_eq!([run.verdicts[0].clone(), run.verdicts[2].clone()], expected);
        assert_eq!(run.into_parts().0.own_results, expected);
    }
}

#[test]
fn a_checker_that_cannot_stream_gets_a_long_history_if_that_fits_into_memory() {
    let last_row = |bytes| {
        let limits = Limits { in_memory: 0, bytes, ..Limits::default() };
        checked(Facts::default(), &[OWN], limits).verdicts.pop().unwrap()
    };
    assert_eq!(last_row(1 << 20), Verdict::valid("mine", "checked now"));
    let row = last_row(100);
    assert_eq!((row.valid, row.summary.as_str()), (Unknown, "memory budget exhausted"));
}

#[test]
fn a_history_is_long_only_above_the_limit() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "12345").unwrap();
    assert_eq!(
        [4, 5].map(|bytes| HistoryFile::longer_than(bytes, file.path().into()).is_some()),
        [true, false]
    );
}

#[test]
fn a_measurement_has_the_figures_of_the_checkers_or_the_reason_why_they_are_missing() {
    let panics = ExternalChecker { make: || Box::new(Own { panics: true }), ..OWN };
    for (own, in_memory, label, text) in [
        (OWN, u64::MAX, "mode", "fast"),
        (panics, u64::MAX, "missing metrics", "mine failed"),
        (OWN, 0, "missing metrics", "history too long"),
    ] {
        let record = Record { measurement: Some(Box::default()), ..record(&[], None) };
        let run =
            checked(Facts { record, ..Facts::default() }, &[own], Limits { in_memory, ..Limits::default() });
        assert_eq!(judge(&run, None).measurement.unwrap().labels[label], text);
    }
}
