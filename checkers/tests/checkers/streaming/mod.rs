//! Checking files while they are read: the verdicts are those of the whole histories.

mod archive;
mod files;

use std::cell::Cell;
use std::io::{self, BufRead};

use crate::histories::{Choice, cases, choices, observe};
use proptest::prelude::*;
use rashomon_checkers::formats::{Format, HistorySource, Preview, Start, preview, read, write_edn};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::registry::find;
use rashomon_checkers::{Budget, Question, check, check_stream, checker_for};
use rashomon_core::history::HEADER;
use rashomon_core::{History, Kind, Op, Seed, Validity, Value, Verdict};
use serde_json::json;

/// The history in every format that can be checked while it is read.
fn texts(history: &History) -> [(Format, String); 3] {
    let lines: Vec<String> = history.ops().iter().map(|op| serde_json::to_string(op).unwrap()).collect();
    let jsonl = format!("{HEADER}\n{}\n", lines.join("\n"));
    let json = format!("[{}]\n", lines.join(",\n "));
    [(Format::Jsonl, jsonl), (Format::JepsenEdn, write_edn(history)), (Format::JepsenJson, json)]
}

fn question(checker: &str) -> Question {
    Question { checker: Some(checker.to_owned()), ..Question::default() }
}

fn streamed(format: Format, text: &str, checker: &str) -> (Verdict, History) {
    let preview = Preview { has_transfer_ids: text.contains("amount"), ..Preview::new(format, None) };
    let checker = checker_for(preview, &question(checker)).unwrap();
    let streamed = check_stream(&text.as_bytes(), format, checker.as_ref(), &Budget::unlimited());
    let streamed = streamed.unwrap().expect("this checker can check while it reads");
    (streamed.verdict, streamed.excerpt)
}

/// The verdict on a history in Rashomon's own format, checked while it is read.
pub(crate) fn verdict_while_reading(history: &History, checker: &str) -> Verdict {
    let (format, text) = &texts(history)[0];
    streamed(*format, text, checker).0
}

fn whole(format: Format, text: &str, checker: &str) -> Verdict {
    check(&read(format, text).unwrap(), &question(checker), &Budget::unlimited()).unwrap()
}

#[test]
fn every_violation_is_found_as_in_the_whole_history() {
    let mut invalid = 0;
    for subject in HistoryKind::ALL {
        let violations = subject.violations().iter().copied().map(Some).chain([None]);
        for (violation, seed) in violations.zip(1..) {
            // An open dequeue may have taken any element. With many of them the search takes too long.
            let removes =
                matches!(subject, HistoryKind::Queue | HistoryKind::Stack | HistoryKind::PriorityQueue);
            let open_per_mille = if removes { 0 } else { 20 };
            let operations = cases(60).min(300).into();
            let clients = HistoryConfig { operations, clients: 6, open_per_mille, seed: Seed(seed) };
            let ops: Vec<Op> = subject.generate(clients, violation).collect();
            let history = History::new(ops).unwrap();
            for (format, text) in texts(&history) {
                let checker = checker_for(Preview::new(format, None), &question(subject.name())).unwrap();
                if checker.streaming().is_none() {
                    continue;
                }
                let (verdict, excerpt) = streamed(format, &text, subject.name());
                assert_eq!(verdict, whole(format, &text, subject.name()), "{subject} {violation:?} {format}");
                invalid += u32::from(verdict.valid == Validity::Invalid);
                for event in verdict.anomalies.iter().take(3).flat_map(|anomaly| &anomaly.events) {
                    let index = |op: &Op| op.time;
                    assert_eq!(excerpt.op(*event).map(index), history.op(*event).map(index), "{format}");
                }
            }
        }
    }
    assert!(invalid > 30, "{invalid} violations were found");
}

#[test]
fn the_start_of_a_file_suggests_a_checker() {
    for subject in
        [HistoryKind::CasRegister, HistoryKind::Queue, HistoryKind::ListAppend, HistoryKind::RwRegister]
    {
        let clients = HistoryConfig { operations: 2_000, clients: 6, open_per_mille: 0, seed: Seed(1) };
        let history = clients.history(subject, None);
        for (format, text) in texts(&history) {
            let checker = find(subject.name()).map(|entry| entry.name);
            assert_eq!(
                preview(format, &text[..20_000], false),
                Start::Streamable(Preview::new(format, checker)),
                "{subject}"
            );
        }
    }
    assert_eq!(preview(Format::Plume, "r(1,1,1,1)\n", true), Start::NotStreamable);
}

/// A file that notes whether it was read completely.
struct File<'t> {
    text: &'t str,
    is_read: Cell<bool>,
}

impl HistorySource for File<'_> {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        Ok(Box::new(self.text.as_bytes()))
    }

    fn finished_reading(&self) {
        assert!(!self.is_read.replace(true), "it is called once");
    }
}

#[test]
fn time_that_runs_out_while_a_file_is_read_is_unknown() {
    for subject in
        [HistoryKind::CasRegister, HistoryKind::Queue, HistoryKind::ListAppend, HistoryKind::RwRegister]
    {
        let clients = HistoryConfig { operations: 2_000, clients: 6, open_per_mille: 0, seed: Seed(1) };
        let history = clients.history(subject, None);
        for (format, text) in texts(&history) {
            let checker = checker_for(Preview::new(format, Some(subject.name())), &Question::default());
            let checker = checker.unwrap();
            let file = File { text: &text, is_read: Cell::new(false) };
            // Each checker has its own tests for the time after reading.
            let reading = || !file.is_read.get();
            let budget = Budget::new(usize::MAX, &reading);
            let verdict = check_stream(&file, format, checker.as_ref(), &budget).unwrap().unwrap().verdict;
            assert_eq!(verdict.valid, Validity::Unknown, "{subject} {format}");
            assert!(verdict.unknown[0].ends_with("time budget exhausted"), "{:?}", verdict.unknown);
            assert!(file.is_read.get());
            let (verdict, _) = streamed(format, &text, subject.name());
            assert!(verdict.unknown.iter().all(|cause| !cause.contains("budget")), "{:?}", verdict.unknown);
        }
    }
}

/// A register with reads, writes and cas, with a few wrong results.
fn register(choices: &[Choice]) -> History {
    let act = |f: u8, one: u8, two: u8| match f % 3 {
        0 => ("read", Value::Null, Value::from(one % 4)),
        1 => ("write", Value::from(one), Value::from(one)),
        _ => ("cas", json!([one % 4, two]), json!([one % 4, two])),
    };
    let apply = |state: &mut Value, f: &str, argument: &Value| match f {
        "write" => {
            *state = argument.clone();
            argument.clone()
        }
        "cas" => {
            *state = argument[1].clone();
            argument.clone()
        }
        _ => state.clone(),
    };
    observe(3, 12, choices, Value::Null, act, apply)
}

/// The same ops on several keys, with all optional fields.
fn with_all_fields(history: &History, keys: usize) -> History {
    let key = |op: &Op| {
        let invoke = if op.kind == Kind::Invoke { op } else { history.partner_of(op).unwrap() };
        (keys > 0).then(|| format!("k{}", invoke.index as usize % keys.max(1)))
    };
    let complete = |op: &Op| {
        let error = (op.kind == Kind::Fail).then(|| "not now".to_owned());
        Op { key: key(op), error, node: Some("n\u{e9}1".to_owned()), ..op.clone() }
    };
    History::new(history.ops().iter().map(complete).collect()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: cases(200),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn random_registers_have_the_verdict_of_the_whole_history(choices in choices(12), keys in 0..3_usize) {
        let history = with_all_fields(&register(&choices), keys);
        let (format, text) = &texts(&history)[0];
        let (verdict, _) = streamed(*format, text, "linearizable-register");
        prop_assert_eq!(verdict, whole(*format, text, "linearizable-register"));
    }
}
