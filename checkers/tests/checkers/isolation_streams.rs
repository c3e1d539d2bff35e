//! Files of transactions that are checked while they are read, compared with the verdict on the whole
//! history.

use proptest::prelude::*;
use rashomon_checkers::formats::{Format, Preview, read, write_edn};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_checkers::isolation::Isolated;
use rashomon_checkers::{
    Budget, Checker, Job, Question, SingleThread, Workers, check, check_stream, checker_for,
};
use rashomon_core::history::HEADER;
use rashomon_core::{History, HistoryError, Kind, Op, Process, Seed, Validity, Value, Verdict};
use serde_json::json;

use crate::cases::cases;
use crate::transactions::{generated_lists, transactions};

pub(crate) fn jsonl(history: &History) -> String {
    let lines = history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n");
    format!("{HEADER}\n{}", lines.collect::<String>())
}

/// The history in every format that can be streamed.
fn texts(history: &History) -> [(Format, String); 3] {
    let json = history.ops().iter().map(|op| serde_json::to_string(op).unwrap());
    let json = format!("[{}]", json.collect::<Vec<_>>().join(",\n "));
    [(Format::Jsonl, jsonl(history)), (Format::JepsenEdn, write_edn(history)), (Format::JepsenJson, json)]
}

fn streamed(format: Format, text: &str) -> Result<Verdict, String> {
    check_by(format, text, &Budget::unlimited()).map_err(|error| error.to_string())
}

fn check_by(format: Format, text: &str, budget: &Budget<'_>) -> Result<Verdict, HistoryError> {
    let model = if text.contains("append") { "list-append" } else { "rw-register" };
    let beginning = Preview::new(format, Some(model));
    let checker = checker_for(beginning, &Question::default()).unwrap();
    let streamed = check_stream(&text.as_bytes(), format, checker.as_ref(), budget)?;
    Ok(streamed.expect("transactions can be streamed").verdict)
}

fn whole(format: Format, text: &str) -> Result<Verdict, String> {
    let recording = read(format, text).map_err(|error| error.to_string())?;
    Ok(check(&recording, &Question::default(), &Budget::unlimited()).unwrap())
}

#[test]
fn a_streamed_history_has_the_same_verdict() {
    for text in [
        "0 ok x+1 y=\n--\n1 ok x=1 x+2 x=1,2\n--\n2 ok x=1,2 y=",
        "0 ok x= y+1\n1 ok y= x+1\n--\n2 ok x=1 y=1",
        "0 ok x+1 x+2\n1 ok x=1\n2 info y+3\n3 fail y+4\n--\n4 ok y=4,3",
        "0 ok x:=1 y==2\n1 ok y:=2 x==1",
        "0 ok x==1 x:=2\n1 ok x==2 x:=1\n2 ok y:=4",
        "0 ok x+1\n1 ok x+1 x=1",
        "0 ok x+1 x==1",
    ] {
        let history = transactions(text);
        for (format, text) in texts(&history) {
            let verdict = streamed(format, &text).unwrap();
            assert_eq!(verdict, whole(format, &text).unwrap(), "{format}\n{text}");
        }
    }
}

#[test]
fn a_streamed_generated_history_has_the_same_verdict() {
    for (stale, open_per_mille) in [(0, 0), (200, 20)] {
        for (format, text) in texts(&generated_lists(500, 7, open_per_mille, stale)) {
            assert_eq!(streamed(format, &text), whole(format, &text), "{format}");
        }
    }
}

/// Workers that run the last job first.
struct Backwards;

impl Workers for Backwards {
    fn run(&self, jobs: Vec<Job<'_>>) {
        for job in jobs.into_iter().rev() {
            job();
        }
    }
}

/// A thread for each job.
struct Threads;

impl Workers for Threads {
    fn run(&self, jobs: Vec<Job<'_>>) {
        std::thread::scope(|scope| {
            for job in jobs {
                scope.spawn(job);
            }
        });
    }
}

#[test]
fn the_verdict_on_lists_does_not_depend_on_the_workers() {
    // This is enough for several batches, and for many kinds of anomalies.
    for (stale, open_per_mille) in [(0, 0), (333, 10)] {
        let text = jsonl(&generated_lists(20_000, 9, open_per_mille, stale));
        let verdict = |workers: &dyn Workers| {
            let budget = Budget::new(usize::MAX, &|| false).with_workers(workers);
            check_by(Format::Jsonl, &text, &budget).unwrap()
        };
        let alone = verdict(&SingleThread);
        assert_eq!(alone.stats["transactions"], 20_000);
        assert_eq!(alone, verdict(&Backwards));
        assert_eq!(alone, verdict(&Threads));
        assert_eq!(alone, whole(Format::Jsonl, &text).unwrap());
    }
}

#[test]
fn the_first_duplicate_write_is_reported_for_any_workers() {
    let clients = HistoryConfig { operations: 3000, clients: 5, open_per_mille: 0, seed: Seed(1) };
    for subject in [HistoryKind::ListAppend, HistoryKind::RwRegister] {
        let ops: Vec<Op> = subject.generate(clients, None).collect();
        let verb = if subject == HistoryKind::ListAppend { "append" } else { "w" };
        // Each repeats an early write, to a key of another shard.
        let written = |key: i64| {
            let micro_ops = ops.iter().flat_map(|op| op.value.as_array().unwrap());
            micro_ops.filter(|one| one[0] == verb).find(|one| one[1].as_i64().unwrap() % 4 == key).unwrap()
        };
        let again = |(process, key): (u64, i64)| {
            let op = ops.last().unwrap();
            let value = json!([written(key)]);
            [Kind::Invoke, Kind::Ok].map(|kind| Op {
                process: Process::Client(process),
                kind,
                value: value.clone(),
                ..op.clone()
            })
        };
        for keys in [[0, 1, 2, 3], [3, 2, 1, 0], [2, 0, 3, 1]] {
            let more = (100..).zip(keys).flat_map(again);
            let ops = ops.iter().cloned().chain(more).zip(0..).map(|(op, index)| Op { index, ..op });
            let text = jsonl(&History::new(ops.collect()).unwrap());
            let first = written(keys[0]);
            let expected =
                format!("event 6000: {} is {}", first[2], if verb == "w" { "written" } else { "appended" });
            for workers in [&SingleThread as &dyn Workers, &Backwards, &Threads] {
                let budget = Budget::new(usize::MAX, &|| false).with_workers(workers);
                let verdict = check_by(Format::Jsonl, &text, &budget).unwrap();
                assert!(verdict.summary.contains(&expected), "{expected}\n{verdict:?}");
            }
        }
    }
}

#[test]
fn the_verdict_on_registers_does_not_depend_on_the_workers() {
    let clients = HistoryConfig { operations: 20_000, clients: 9, open_per_mille: 10, seed: Seed(5) };
    for violation in [None, Some(Violation::Internal), Some(Violation::Garbage)] {
        let history = clients.history(HistoryKind::RwRegister, violation);
        let text = jsonl(&history);
        let verdict = |workers: &dyn Workers| {
            let budget = Budget::new(usize::MAX, &|| false).with_workers(workers);
            check_by(Format::Jsonl, &text, &budget).unwrap()
        };
        let alone = verdict(&SingleThread);
        assert_eq!(alone.valid == Validity::Valid, violation.is_none(), "{alone:?}");
        assert_eq!(alone, verdict(&Backwards));
        assert_eq!(alone, verdict(&Threads));
    }
}

/// The same history with other keys and values: integers of all sizes, and text.
fn renamed(history: &History) -> History {
    let other = |value: i64| match value % 4 {
        0 => json!(-value),
        1 => json!(value + (1 << 40)),
        2 => json!(format!("v{value}")),
        _ => json!(value),
    };
    let rename = |micro_op: &Value| {
        let argument = match &micro_op[2] {
            Value::Array(list) => list.iter().map(|value| other(value.as_i64().unwrap())).collect(),
            Value::Null => Value::Null,
            value => other(value.as_i64().unwrap()),
        };
        let key = micro_op[1].as_i64().unwrap();
        json!([micro_op[0], if key % 2 == 0 { json!(format!("k{key}")) } else { json!(key - 50) }, argument])
    };
    let ops = history.ops().iter().map(|op| {
        let value = op.value.as_array().unwrap().iter().map(rename).collect();
        Op { value, ..op.clone() }
    });
    History::new(ops.collect()).unwrap()
}

#[test]
fn the_verdict_does_not_depend_on_the_names_of_keys_and_values() {
    let plain = generated_lists(10_000 * u64::from(cases(1).min(3)), 9, 10, 333);
    let result = |verdict: Verdict| {
        let anomalies = verdict.anomalies.into_iter().map(|anomaly| (anomaly.name, anomaly.events));
        (verdict.valid, verdict.stats, anomalies.collect::<Vec<_>>())
    };
    let expected = result(whole(Format::Jsonl, &jsonl(&plain)).unwrap());
    assert!(expected.2.len() > 3, "{expected:?}");
    let renamed = renamed(&plain);
    assert_eq!(result(Isolated::lists().check(&renamed, &Budget::unlimited())), expected);
    for (format, text) in texts(&renamed) {
        assert_eq!(result(streamed(format, &text).unwrap()), expected, "{format}");
    }
}

#[test]
fn the_first_error_of_a_file_is_reported_for_any_workers() {
    let text = jsonl(&generated_lists(20_000, 3, 0, 0));
    let mut lines: Vec<&str> = text.lines().collect();
    // A repeated event is a completion without an invocation, or an invocation too many.
    lines[9000] = lines[8999];
    lines[9500] = "broken";
    let text = lines.join("\n");
    for workers in [&SingleThread as &dyn Workers, &Backwards, &Threads] {
        let budget = Budget::new(usize::MAX, &|| false).with_workers(workers);
        let error = check_by(Format::Jsonl, &text, &budget).unwrap_err();
        assert!(error.to_string().starts_with("line 9001: "), "{error}");
    }
}

#[test]
fn the_last_event_needs_no_line_end() {
    let text = jsonl(&transactions("0 ok x+1\n--\n1 ok x=1\n--\n0 ok x=1,7"));
    for check in [whole, streamed] {
        let verdict = check(Format::Jsonl, text.trim_end()).unwrap();
        assert!(!verdict.anomalies.is_empty(), "{verdict:?}");
        assert_eq!(Ok(verdict), check(Format::Jsonl, &text));
    }
}

#[test]
fn a_broken_file_is_refused() {
    let history = transactions("0 ok x+1 y=\n--\n1 ok x=1 x+2 x=1,2\n--\n0 info x=\n1 fail x+5");
    for (from, to) in [
        ("\"process\":1", "\"process\":0"),
        ("\"index\":2,", "\"index\":7,"),
        ("\"ok\"", "\"invoke\""),
        ("\"invoke\"", "\"ok\""),
        ("\"type\"", "\"typ\""),
        ("[[\"append\"", "[[\"append"),
        ("\"f\":\"txn\"", "\"f\":\"other\""),
        ("\"index\":3", "\"index\":03"),
    ] {
        let text = jsonl(&history).replacen(from, to, 1);
        let error = streamed(Format::Jsonl, &text).unwrap_err();
        // Without streaming, the error may be a later one, as events are paired only after all are parsed.
        assert!(whole(Format::Jsonl, &text).is_err() && error.starts_with("line "), "{error}");
    }
    let torn = jsonl(&history);
    let torn = &torn[..torn.len() - 9];
    let checker = Isolated::lists();
    let streamed = check_stream(&torn.as_bytes(), Format::Jsonl, &checker, &Budget::unlimited());
    assert_eq!(streamed.unwrap().unwrap().counts.notes, ["the last line was torn and was left out"]);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_bytes_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..60),
        cut in 0..400_usize,
        which in 0..3_usize,
    ) {
        let history = transactions("0 ok x+1 y=\n--\n1 ok x=1 x+2 x=1,2");
        let (format, text) = &texts(&history)[which];
        let text = text.as_bytes();
        let cut = cut.min(text.len());
        let broken = [&text[..cut], &bytes, &text[cut..]].concat();
        for name in ["list-append", "rw-register", "cas-register"] {
            let checker = checker_for(Preview::new(*format, Some(name)), &Question::default());
            let _ = check_stream(&broken.as_slice(), *format, checker.unwrap().as_ref(), &Budget::unlimited());
        }
    }
}
