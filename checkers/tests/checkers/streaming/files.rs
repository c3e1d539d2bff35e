//! Counts, excerpts and errors of files that are checked while they are read.

use std::cell::Cell;
use std::io::{self, BufRead, Read};

use rashomon_checkers::formats::{Format, HistorySource, Preview, read, write_edn};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::{
    Archive, Budget, Checker, EventRanges, Question, ReadBatches, StreamedVerdict, StreamingChecker,
    check_stream, checker_for,
};
use rashomon_core::history::HEADER;
use rashomon_core::{Anomaly, History, HistoryError, Kind, Map, Op, Seed, Time, Verdict};

fn streamed(format: Format, text: &str, checker: &'static str) -> Result<StreamedVerdict, String> {
    let checker = checker_for(Preview::new(format, Some(checker)), &Question::default()).unwrap();
    let streamed = check_stream(&text.as_bytes(), format, checker.as_ref(), &Budget::unlimited());
    streamed
        .map(|streamed| streamed.expect("this checker can check while it reads"))
        .map_err(|error| error.to_string())
}

#[test]
fn operations_and_times_are_counted() {
    let of = |f: &str, value: &str| {
        [
            (r#""type":"invoke","process":0"#, 1),
            (r#""type":"invoke","process":1"#, 2),
            (r#""type":"ok","process":0"#, 9),
            (r#""type":"fail","process":1"#, 5),
            (r#""type":"info","process":"nemesis""#, 20),
            (r#""type":"invoke","process":0"#, 6),
            (r#""type":"ok","process":0"#, 7),
            (r#""type":"invoke","process":2"#, 8),
            (r#""type":"info","process":2"#, 8),
        ]
        .map(|(who, time)| format!(r#""time":{time},{who},"f":"{f}","value":{value}"#))
    };
    for (model, f, value) in
        [("linearizable-register", "write", "1"), ("list-append", "txn", r#"[["r","x",null]]"#)]
    {
        let ops = of(f, value);
        let lines: Vec<String> =
            ops.iter().zip(0..).map(|(op, index)| format!("{{\"index\":{index},{op}}}\n")).collect();
        for (format, text) in [
            (Format::Jsonl, format!("{HEADER}\n{}", lines.concat())),
            (Format::JepsenJson, ops.map(|op| format!("{{{op}}}\n")).concat()),
        ] {
            let result = streamed(format, &text, model).unwrap().counts;
            assert_eq!((result.ops, result.ok, result.fail), (4, 2, 1), "{format} {model}");
            // The time of the first ok event, and the greatest time, in whatever order the times are.
            assert_eq!((result.first_ok, result.last), (Some(Time(9)), Time(9)), "{format} {model}");
        }
    }
}

#[test]
fn events_of_a_long_file_are_counted_once() {
    let clients = HistoryConfig { operations: 9_000, clients: 4, open_per_mille: 3, seed: Seed(1) };
    let history = clients.history(HistoryKind::Register, None);
    let outcomes = |kind: Kind| history.pairs().filter(|pair| pair.outcome() == kind).count() as u64;
    let lines: Vec<String> =
        history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n").collect();
    let jsonl = format!("{HEADER}\n{}", lines.concat());
    let last = history.ops().iter().map(|op| op.time).max().unwrap();
    for (format, text) in [
        (Format::Jsonl, &jsonl),
        (Format::JepsenJson, &lines.concat()),
        (Format::JepsenEdn, &write_edn(&history)),
    ] {
        let result = streamed(format, text, "linearizable-register").unwrap().counts;
        let counts = (result.ops, result.ok, result.fail, result.last);
        assert_eq!(counts, (9_000, outcomes(Kind::Ok), outcomes(Kind::Fail), last), "{format}");
    }
}

#[test]
fn if_one_op_has_a_process_all_ops_need_one() {
    let named = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n";
    let nameless = "{:type :invoke :f :write :value 2}\n{:type :ok :f :write :value 2}\n";
    for (text, wrong) in [
        (format!("{named}{nameless}"), Some("line 3: the op has no :process")),
        (format!("{nameless}{named}"), Some("line 1: the op has no :process")),
    ] {
        let checker =
            checker_for(Preview::new(Format::JepsenEdn, Some("linearizable-register")), &Question::default());
        let source = text.as_bytes();
        let result =
            check_stream(&source, Format::JepsenEdn, checker.unwrap().as_ref(), &Budget::unlimited());
        assert!(result.unwrap().is_none(), "the process may depend on other lines");
        let whole = read(Format::JepsenEdn, &text).map_err(|error| error.to_string());
        assert_eq!(whole.err().as_deref(), wrong);
    }
}

#[test]
fn a_file_whose_keys_or_values_could_merge_is_read_as_a_whole() {
    let is_streamed = |checker, ops: [&str; 2]| {
        let op = |(process, op)| format!("{{:process {process} :type :invoke :f :{op}}}\n");
        // The two are in different blocks of the file.
        let text = [op((0, ops[0])), "\n".repeat(200_000), op((1, ops[1]))].concat();
        let checker =
            checker_for(Preview::new(Format::JepsenEdn, Some(checker)), &Question::default()).unwrap();
        check_stream(&text.as_bytes(), Format::JepsenEdn, checker.as_ref(), &Budget::unlimited())
            .unwrap()
            .is_some()
    };
    for (checker, one, other) in [
        ("linearizable-register", "write :value :a", "write :value \"a\""),
        ("linearizable-register", "write :value #{1}", "write :value [1]"),
        ("linearizable-register", "write :value 1 :key 1", "write :value 1 :key \"1\""),
        ("linearizable-register", "write :value 1 :key :k", "write :value 1 :key \"k\""),
        ("list-append", "txn :value [[:append :x 1]]", "txn :value [[:append \"x\" 2]]"),
        ("kafka", "send :value [[:send 1 1]]", "send :value [[\"send\" \"1\" 2]]"),
    ] {
        let streamed = [[one, one], [other, other], [one, other]].map(|ops| is_streamed(checker, ops));
        assert_eq!(streamed, [true, true, false], "{one}, {other}");
    }
}

#[test]
fn a_file_whose_indices_do_not_grow_is_read_as_a_whole() {
    let text = |indices: [Option<u64>; 4], f: &str, value: &str, more: &str| {
        let op = |(index, kind): (&Option<u64>, &str)| {
            let index = index.map_or_else(String::new, |index| format!(":index {index} "));
            format!("{{{index}:process 0 :type {kind} :f {f} :value {value}{more}}}\n")
        };
        let kinds = [":invoke", ":ok", ":invoke", ":ok"];
        indices.iter().zip(kinds).map(op).collect::<String>()
    };
    for (indices, grow) in [
        ([Some(3), Some(7), Some(20), Some(21)], true),
        ([Some(3), None, None, Some(4)], true),
        ([None; 4], true),
        ([Some(0), Some(0), Some(1), Some(2)], false),
        ([Some(5), Some(6), Some(4), Some(7)], false),
        ([Some(5), None, Some(5), Some(6)], false),
    ] {
        for (model, f, value) in
            [("linearizable-register", ":write", "1"), ("list-append", ":txn", "[[:r :x nil]]")]
        {
            // In the usual spelling, and with a field that only the general parser reads.
            for more in ["", " :more {:a 1}"] {
                let text = text(indices, f, value, more);
                let checker = rashomon_checkers::by_name(model).unwrap();
                let streamed =
                    check_stream(&text.as_bytes(), Format::JepsenEdn, checker.as_ref(), &Budget::unlimited());
                assert_eq!(streamed.unwrap().is_some(), grow, "{text}");
                assert_eq!(read(Format::JepsenEdn, &text).unwrap().notes.is_empty(), grow, "{text}");
            }
        }
    }
}

/// A file whose disk fails after this text.
struct Failing(String);

struct Broken;

impl Read for Broken {
    fn read(&mut self, _into: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("the disk is gone"))
    }
}

impl HistorySource for Failing {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        Ok(Box::new(self.0.as_bytes().chain(io::BufReader::new(Broken))))
    }
}

#[test]
fn a_file_that_cannot_be_read_to_its_end_has_no_verdict() {
    let clients = HistoryConfig { operations: 9_000, clients: 4, open_per_mille: 0, seed: Seed(1) };
    let history = clients.history(HistoryKind::Register, None);
    let lines = history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n");
    let text = format!("{HEADER}\n{}", lines.collect::<String>());
    for length in [40, 1_000, 200_000, text.len() - 7, text.len()] {
        let checker =
            checker_for(Preview::new(Format::Jsonl, Some("linearizable-register")), &Question::default());
        let file = Failing(text[..length].to_owned());
        let result = check_stream(&file, Format::Jsonl, checker.unwrap().as_ref(), &Budget::unlimited());
        let error = result.unwrap_err();
        assert!(matches!(error, HistoryError::Io { .. }), "{length}: {error}");
        assert!(error.to_string().contains("the disk is gone"), "{error}");
    }
}

/// A file whose content changes after it is first read.
struct File {
    text: String,
    again: String,
    opened: Cell<usize>,
    is_read: Cell<bool>,
}

impl HistorySource for File {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        let opened = self.opened.replace(self.opened.get() + 1);
        assert_eq!(opened > 0, self.is_read.get(), "the file is read to its end before it is opened again");
        Ok(Box::new(if opened == 0 { self.text.as_bytes() } else { self.again.as_bytes() }))
    }

    fn finished_reading(&self) {
        assert!(!self.is_read.replace(true), "it is called once");
    }
}

/// Reports an anomaly at each of these events, after it read the first operation again.
struct Reporter(Vec<u64>);

impl StreamingChecker for Reporter {
    fn read(&mut self, _fill: &mut ReadBatches<'_>, _budget: &Budget<'_>) -> Result<(), HistoryError> {
        Ok(())
    }

    fn verdict(self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Verdict {
        archive.for_each_in(&EventRanges::around([0], 0), &mut |_| {}).unwrap();
        let anomaly = |event: &u64| Anomaly {
            name: "here".to_owned(),
            key: None,
            events: vec![*event],
            evidence: Vec::new(),
            because: String::new(),
            details: Map::new(),
        };
        Verdict::invalid("reporter", "everywhere", self.0.iter().map(anomaly).collect())
    }
}

impl Checker for Reporter {
    fn name(&self) -> &'static str {
        "reporter"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        Box::new(Reporter(self.0.clone())).verdict(history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(Reporter(self.0.clone())))
    }
}

#[test]
fn the_excerpt_contains_the_operations_around_the_first_anomalies() {
    let clients = HistoryConfig { operations: 3_500, clients: 1, open_per_mille: 0, seed: Seed(1) };
    let history = clients.history(HistoryKind::Register, None);
    // Invocations have even indices.
    let events: Vec<u64> = (0..30).map(|number| number * 200 + number % 2).collect();
    let lines: Vec<String> =
        history.ops().iter().map(|op| serde_json::to_string(op).unwrap() + "\n").collect();
    let text = format!("{HEADER}\n{}", lines.concat());
    let again = format!("{HEADER}\n{}broken\n", lines[..events[19] as usize + 63].concat());
    let file = File { text, again, opened: Cell::new(0), is_read: Cell::new(false) };
    let result = check_stream(&file, Format::Jsonl, &Reporter(events.clone()), &Budget::unlimited());
    let near = |op: &&Op| {
        let invoke = op.index - op.index % 2;
        events[..20].iter().any(|event| event.abs_diff(invoke) <= 60)
    };
    let expected: Vec<Op> = history.ops().iter().filter(near).cloned().collect();
    assert_eq!(result.unwrap().unwrap().excerpt.ops(), expected);
    assert!(file.opened.get() > 1, "the file is read again");
}
