//! Reading Jepsen's and Porcupine's formats, and the errors of all formats.

use std::io::{BufReader, Read, repeat};

use proptest::prelude::*;
use rashomon_checkers::formats::{Format, Recording, read, read_from};
use rashomon_checkers::{Budget, CheckError, Question, assumptions, check, suggest_initial};
use rashomon_core::{History, Kind, Process, Time, Validity, Value};
use serde_json::json;

use super::{check_recording, check_text};

fn validity(text: &str) -> Result<Validity, String> {
    check_text(text).map(|verdict| verdict.valid)
}

fn jepsen(text: &str) -> History {
    read(Format::JepsenEdn, text).unwrap().history
}

#[test]
fn jepsen_edn_in_a_vector_a_list_or_lines() {
    let ops = "{:process 0, :type :invoke, :f :write, :value 3} ; three\n\
               {:process 0, :type :ok, :f :write, :value 3}\n\
               {:process :nemesis, :type :info, :f :start, :value #{1 2}}\n\
               #jepsen.history.Op{:index 9, :time 5, :process 1, :type :invoke, :f :read, :value nil}\n\
               #_ ignored {:process 1, :type :ok, :f :read, :value 3}\n";
    for text in [ops.to_owned(), format!("[{ops}]"), format!("({ops})\n")] {
        assert_eq!(Format::detect(&text).unwrap(), Format::JepsenEdn);
        let recording = read(Format::JepsenEdn, &text).unwrap();
        assert_eq!(recording.history.ops().len(), 5);
        assert_eq!(recording.history.ops()[2].process, Process::Nemesis);
        assert_eq!(recording.history.ops()[2].value, json!([1, 2]));
        assert_eq!(recording.checker, Some("linearizable-register"));
        assert_eq!(validity(&text), Ok(Validity::Valid));
    }
}

#[test]
fn jepsen_json_in_an_array_or_lines() {
    let ops = [
        r#"{"process":0,"type":"invoke","f":"write","value":3,"op-index":7}"#,
        r#"{"process":0,"type":"ok","f":"write","value":3,"time":5,"error":["a",{"b":"]"}]}"#,
        r#"{"process":"nemesis","type":"info","f":"start","value":{"n1":["n2"]}}"#,
        r#"{"process":1,"type":"invoke","f":"read","value":null,"index":9}"#,
        r#"{"process":1,"type":"ok","f":"read","value":null}"#,
    ];
    for text in [ops.join("\n"), format!("[{}]", ops.join(",")), format!("[\n{}\n]\n", ops.join(",\n"))] {
        assert_eq!(Format::detect(&text).unwrap(), Format::JepsenJson);
        let recording = read_from(text.as_bytes(), None).unwrap();
        assert_eq!(recording.history.ops().len(), 5);
        assert_eq!(recording.history.ops()[2].process, Process::Nemesis);
        assert_eq!(recording.history.ops()[1].error.as_deref(), Some(r#"["a",{"b":"]"}]"#));
        assert_eq!(recording.left_out, ["fields of ops, with how many had them: op-index (1)"]);
        // As in Jepsen's EDN, a read that returned null may have read anything. This one is the only read.
        assert_eq!(validity(&text), Ok(Validity::Unknown));
        assert_eq!(
            validity(&text.replace(r#""read","value":null}"#, r#""read","value":4}"#)),
            Ok(Validity::Invalid)
        );
    }
}

#[test]
fn a_nil_read_of_jepsen_may_have_read_anything() {
    let text = "[{:process 0 :type :invoke :f :write :value 3} {:process 0 :type :ok :f :write :value 3}\n\
                 {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value nil}]";
    let another = "{:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 3}]";
    assert_eq!(validity(&text.replace(']', another)), Ok(Validity::Valid));
    assert_eq!(validity(&text.replace("nil", "4")), Ok(Validity::Invalid));
    let checked = |question: &Question| {
        let recording = read(Format::JepsenEdn, text).unwrap();
        check_recording(&recording, question).unwrap()
    };
    // Every acknowledged write is lost here, unless nil stands for a value that was not recorded.
    let value = Question { nil_reads_anything: Some(false), ..Question::default() };
    assert_eq!(checked(&value).valid, Validity::Invalid);
    for checker in ["linearizable-register", "sequential", "session-guarantees"] {
        let verdict = checked(&Question { checker: Some(checker.to_owned()), ..Question::default() });
        assert_eq!(verdict.valid, Validity::Unknown, "{verdict:?}");
        assert!(verdict.summary.contains("says what it read"), "{}", verdict.summary);
    }
}

#[test]
fn a_verdict_says_what_it_assumes() {
    let text = "[{:process 0 :type :invoke :f :write :value 3} {:process 0 :type :ok :f :write :value 3}\n\
                 {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value nil}]";
    let assumed = |question: &Question| {
        let recording = read(Format::JepsenEdn, text).unwrap();
        assumptions(recording.format, &check_recording(&recording, question).unwrap(), question)
    };
    let question = Question::default();
    assert_eq!(
        assumed(&question),
        "jepsen-edn, linearizable-register from null; 1 reads of null claim nothing"
    );
    let question = Question { nil_reads_anything: Some(false), initial: Some(json!(0)), ..question };
    assert_eq!(assumed(&question), "jepsen-edn, linearizable-register from 0");
    let question = Question { checker: Some("stats".to_owned()), ..Question::default() };
    assert_eq!(assumed(&question), "jepsen-edn, stats");
}

#[test]
fn reads_alone_do_not_show_what_was_read() {
    let text =
        "[{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value {0 10, 1 10, 2 10}}]";
    let recording = read(Format::JepsenEdn, text).unwrap();
    assert_eq!(recording.checker, None);
    let verdict = check_recording(&recording, &Question::default()).unwrap();
    assert_eq!(verdict.valid, Validity::Unknown);
    assert!(verdict.summary.starts_with("name a model: "), "{}", verdict.summary);
}

#[test]
fn any_process_may_release_a_mutex_of_knossos() {
    let text = "{:process 1 :type :invoke :f :acquire} {:process 1 :type :info :f :acquire}\n\
                {:process 6 :type :invoke :f :release} {:process 6 :type :ok :f :release}\n\
                {:process 7 :type :invoke :f :acquire} {:process 7 :type :ok :f :acquire}";
    assert_eq!(validity(text), Ok(Validity::Valid));
    // A release is legal only while the mutex is held.
    assert_eq!(validity(&text.replace(":info", ":fail")), Ok(Validity::Invalid));
    let recording = read(Format::JepsenEdn, text).unwrap();
    let ours = Recording { format: Format::Jsonl, ..recording };
    assert_eq!(check_recording(&ours, &Question::default()).unwrap().valid, Validity::Invalid);
}

#[test]
fn the_first_value_can_be_given() {
    let text = "[{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 0}\n\
                {:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}]";
    let checked = |text: &str, initial| {
        let recording = read(Format::JepsenEdn, text).unwrap();
        let question = Question { initial, ..Question::default() };
        let check = |question: &Question| check_recording(&recording, question).ok();
        suggest_initial(check(&question).unwrap(), &question, &recording.history, check)
    };
    let from_null = checked(text, None);
    assert_eq!(from_null.valid, Validity::Invalid);
    assert!(
        from_null.summary.ends_with("valid if keys begin with 0: see `--initial`"),
        "{}",
        from_null.summary
    );
    assert_eq!(checked(text, Some(json!(0))).valid, Validity::Valid);
    // No initial value explains reads of two different unwritten values.
    let twice = text.replace(":write :value 1", ":read :value 2");
    assert!(
        !checked(&twice.replace("[{", "[{:process 1 :type :invoke :f :write :value 9} {"), None)
            .summary
            .contains("--initial")
    );
}

#[test]
fn independent_keys() {
    let tagged = "{:process 0 :type :invoke :f :write :value #jepsen.independent/tuple [7 3]}\n\
                  {:process 0 :type :ok :f :write :value #jepsen.independent/tuple [7 3]}\n\
                  {:process 1 :type :invoke :f :read :value #jepsen.independent/tuple [8 nil]}\n\
                  {:process 1 :type :info :f :read :value nil}";
    let recording = read(Format::JepsenEdn, tagged).unwrap();
    let keys: Vec<_> = recording.history.ops().iter().map(|op| op.key.as_deref()).collect();
    assert_eq!(keys, [Some("7"), Some("7"), Some("8"), Some("8")]);
    assert_eq!(recording.history.ops()[1].value, 3);
    assert_eq!(recording.notes, ["values were read as pairs of a key and a value"]);

    let bare = tagged.replace("#jepsen.independent/tuple ", "");
    assert_eq!(read(Format::JepsenEdn, &bare).unwrap().history.ops()[0].key.as_deref(), Some("7"));

    // The pair of a cas is not a pair of a key and a value.
    let cas = "{:process 0 :type :invoke :f :cas :value [1 2]}\n{:process 0 :type :fail :f :cas :value [1 2]}\n\
               {:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value nil}";
    assert_eq!(read(Format::JepsenEdn, cas).unwrap().history.ops()[0].value, json!([1, 2]));
}

#[test]
fn logs_of_etcd() {
    let text = "INFO  jepsen.util - 0\t:invoke\t:write\t3\n\
                WARN  something else\n\
                \n\
                INFO  jepsen.util - 0\t:ok\t:write\t3\n\
                INFO  jepsen.util - 1 :invoke :cas [4 5]\n\
                INFO  jepsen.util - 2\t:invoke\t:read\tnil\n\
                INFO  jepsen.util - 1\t:fail\t:cas\t[4 5]\n\
                INFO  jepsen.util - 2\t:info\t:read\t:timed-out\n";
    assert_eq!(Format::detect(text).unwrap(), Format::PorcupineEtcd);
    let recording = read(Format::PorcupineEtcd, text).unwrap();
    assert_eq!(recording.history.ops()[4].kind, Kind::Ok);
    let timed_out = &recording.history.ops()[5];
    assert_eq!((timed_out.error.as_deref(), &timed_out.value), (Some("timed-out"), &json!(null)));
    assert_eq!(recording.notes[0], "1 lines of the log are not ops and were skipped");
    assert_eq!(validity(text), Ok(Validity::Valid));
    assert_eq!(
        validity(&text.replace("[4 5]", "[3 5]")),
        Ok(Validity::Invalid),
        "a refused cas saw another value"
    );
    // In this format, nil is the value before the first write.
    let nil_read = text.replace(":info\t:read\t:timed-out", ":ok\t:read\tnil");
    assert_eq!(validity(&nil_read), Ok(Validity::Invalid));
    let long = BufReader::new("INFO  jepsen.util - ".as_bytes().chain(repeat(b' ').take(17 << 20)));
    let error = read_from(long, Some(Format::PorcupineEtcd)).unwrap_err().to_string();
    assert_eq!(error, "line 1: a line of more than 16777216 bytes");
}

#[test]
fn porcupine_kv() {
    let text = "{:process 0, :type :invoke, :f :append, :key \"7\", :value \"x\"}\n\
                {:process 0, :type :ok, :f :append, :key \"7\", :value \"x\"}\n\
                {:process 0, :type :invoke, :f :get, :key \"7\", :value nil}\n\
                {:process 0, :type :ok, :f :get, :key \"7\", :value \"x\"}\n";
    assert_eq!(Format::detect(text).unwrap(), Format::PorcupineKv);
    assert_eq!(validity(text), Ok(Validity::Valid));
    assert_eq!(
        validity(&text.replace(
            "\"x\"}\n{:process 0, :type :invoke, :f :get",
            "\"y\"}\n{:process 0, :type :invoke, :f :get"
        )),
        Ok(Validity::Valid)
    );
    assert_eq!(validity(&text.replacen("\"x\"", "\"y\"", 1)), Ok(Validity::Invalid));
}

#[test]
fn errors_name_line_and_reason() {
    for (text, expected) in [
        ("", "line 1: the file is empty; there is nothing to check"),
        (
            "#!/bin/sh\n# a script",
            "line 1: this is not a history in a known format; `rashomon list formats` lists them",
        ),
        ("\n\nhello", "line 3: this is not a history in a known format; `rashomon list formats` lists them"),
        (
            "{\"a\": 1}",
            "line 1: JSON without the header of a Rashomon history, and without ops that have a \"type\"",
        ),
        ("[\n{\"type\":\"done\",\"process\":0}]", "line 2: type done is none of invoke, ok, fail, info"),
        ("[{\"type\":\"invoke\",\"process\":0,\"f\":\"read\"},\n\n{\"type\" 1}]", "line 3: expected `:`"),
        ("{\"type\":\"invoke\",\"process\":-1,\"f\":\"read\"}", "line 1: process -1 is not a process"),
        ("{\"type\":\"invoke\",\"process\":0}", "line 1: the op has no f"),
        (
            "{\"rashomon\":\"history\",\"version\":9}\n",
            "line 1: version 9 of the history format; this program reads versions 1 to 3, so upgrade Rashomon",
        ),
        ("{\"rashomon\":\"schedule\",\"version\":1}\n", "line 1: this is a `schedule` file, not a history"),
        (
            "[{:process 0 :type :invoke :f :read}\n{:process 0 :type :done :f :read}]",
            "line 2: :type :done is none of :invoke, :ok, :fail, :info",
        ),
        ("[{:process -1 :type :invoke :f :read}]", "line 1: :process -1 is not a process"),
        ("[{:process 0 :type :invoke :f :read} {:type :ok :f :read}]", "line 1: the op has no :process"),
        ("[{:process 0 :f :read}]", "line 1: the op has no :type"),
        ("[{:process 0 :type :invoke}]", "line 1: the op has no :f"),
        ("[{:process 0 :type :invoke :f 7}]", "line 1: :f 7 is not a name"),
        (
            "[{:process 0 :type :invoke :f :read :time -5}]",
            "line 1: :time -5 is not a whole number of nanoseconds since the start of the test",
        ),
        ("[\n{:process 0 :type :invoke :f :read}\n", "line 3: the text ends inside a sequence"),
        ("[]\n7", "line 2: something follows the sequence of ops"),
        ("[7]", "line 1: an op is a map"),
        (
            "{:process 1 :type :invoke :f :read} {:process 0 :type :ok :f :read}",
            "line 1: process 0 completes `read` (ok) without invoking it",
        ),
        ("INFO  jepsen.util - 0\t:invoke", "line 1: the op has no f"),
        ("0 :invoke :read nil\n...", "line 2: this is not an op, such as `3 :ok :read 7`"),
        (
            "INFO jepsen.util: 0 :invoke :read nil\nINFO jepsen.core: Running test:",
            "line 2: a second test begins here; check each test by itself",
        ),
        (
            "INFO  jepsen.util - 0\t:begin\t:read\tnil",
            "line 1: :type :begin is none of :invoke, :ok, :fail, :info",
        ),
        ("INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2", "line 1: the text ends before `]`"),
    ] {
        assert_eq!(validity(text), Err(expected.to_owned()), "{text}");
    }
}

#[test]
fn questions_that_a_checker_cannot_answer() {
    let text = "[{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value nil}]";
    let recording = read(Format::JepsenEdn, text).unwrap();
    let ask = |model: &str, initial: Option<Value>| {
        let question = Question { checker: Some(model.to_owned()), initial, ..Question::default() };
        check(&recording, &question, &Budget::unlimited()).map(|verdict| verdict.valid)
    };
    assert_eq!(ask("cas-register", None), Ok(Validity::Unknown));
    assert_eq!(ask("registre", None), Err(CheckError::UnknownChecker("registre".to_owned())));
    let refused = |checker| Err(CheckError::Initial { checker, value: "1".to_owned() });
    assert_eq!(ask("kv", Some(json!(1))), refused("linearizable-kv"));
    assert_eq!(ask("set", Some(json!(1))), refused("set"));
    let shuffle = read(Format::JepsenEdn, "[{:process 0 :type :invoke :f :shuffle}]").unwrap();
    let verdict = check(&shuffle, &Question::default(), &Budget::unlimited()).unwrap();
    assert_eq!((&*verdict.checker, verdict.valid), ("none", Validity::Unknown));
}

#[test]
fn a_result_that_is_a_pair_by_chance_has_no_key() {
    let history = jepsen(
        "{:process 0 :type :invoke :f :read :value [7 nil]}\n{:process 0 :type :ok :f :read :value [1 2]}\n\
         {:process 0 :type :invoke :f :read :value [8 nil]}\n{:process 0 :type :ok :f :read :value [8 5]}",
    );
    let found: Vec<_> = history.ops().iter().map(|op| (op.key.as_deref(), op.value.clone())).collect();
    let key = Some("7");
    assert_eq!(
        found,
        [(key, json!(null)), (key, json!([1, 2])), (Some("8"), json!(null)), (Some("8"), json!(5))]
    );
}

#[test]
fn events_of_the_nemesis_have_no_key() {
    let history = jepsen(
        "{:process 0 :type :invoke :f :read :value [7 nil]}\n\
         {:process :nemesis :type :invoke :f :start :value [7 nil]}",
    );
    assert_eq!((history.ops()[1].key.as_deref(), &history.ops()[1].value), (None, &json!([7, null])));
}

#[test]
fn one_read_without_a_pair_shows_that_there_are_no_keys() {
    let history = jepsen(
        "{:process 0 :type :invoke :f :read :value [7 nil]}\n{:process 1 :type :invoke :f :read :value nil}",
    );
    assert_eq!((history.ops()[0].key.as_deref(), &history.ops()[0].value), (None, &json!([7, null])));
}

#[test]
fn a_completion_without_a_process_belongs_to_the_first_matching_op() {
    let history = jepsen(
        "{:type :invoke :f :read}\n{:type :invoke :f :write :value 3}\n{:type :invoke :f :read}\n\
         {:type :ok :f :read :value 1}\n{:type :ok :f :read :value 2}\n{:type :ok :f :write :value 3}",
    );
    let processes: Vec<_> = history.ops().iter().map(|op| op.process).collect();
    assert_eq!(processes, [0, 1, 2, 0, 2, 1].map(Process::Client));
    let times: Vec<_> = history.ops().iter().map(|op| op.time).collect();
    assert_eq!(times, [0, 1, 2, 3, 4, 5].map(Time), "the position replaces a missing time");
}

#[test]
fn the_first_of_two_equal_fields_counts() {
    let history = jepsen("{:process 0 :type :invoke :f :read :f :write :value 1 :value 2}");
    assert_eq!((history.ops()[0].f.as_str(), &history.ops()[0].value), ("read", &json!(1)));
}

#[test]
fn lines_give_the_order_whatever_the_indices_are() {
    let text = "{:index 3 :process :bob :type :invoke :f :read}\n{:index 3 :process :bob :type :ok :f :read}";
    let recording = read(Format::JepsenEdn, text).unwrap();
    assert_eq!(recording.notes[0], "the indices of the ops do not grow, and were ignored");
    assert_eq!(recording.history.pairs().next().unwrap().outcome(), Kind::Ok);
}

#[test]
fn lines_of_text_mean_the_same_after_any_prefix_of_a_log() {
    let ops = [
        "0\t:invoke\t:write\t[7 1]",
        "0\t:ok\t:write\t[7 1]",
        ":nemesis\t:info\t[:kill :start]\t{:a}",
        "1 :invoke :cas [7 [1 2]]",
        "1 :fail :cas [7 [1 2]] can't [connect\n  at a second line",
        "2\t:invoke\t:read\t[7 nil]",
        "2\t:ok\t:read\t[7 1]",
    ];
    for prefix in
        ["", "INFO\t[jepsen worker 0] jepsen.print: ", "INFO [2026-01-02] jepsen worker 0 - jepsen.util "]
    {
        let text = ops.map(|op| format!("{prefix}{op}\r\n")).concat();
        assert_eq!(validity(&text), Ok(Validity::Valid), "{text}");
        assert_eq!(validity(&text.replace(":read\t[7 1]", ":read\t[7 2]")), Ok(Validity::Invalid));
    }
    let quoted = "{:process 0 :type :invoke :f :read :error \"INFO jepsen.util: 0 :ok\"}";
    assert_eq!(Format::detect(quoted).unwrap(), Format::JepsenEdn);
}

#[test]
fn final_reads_are_found_where_no_invocation_marks_them() {
    let text = "0 :invoke :add 2\n0 :ok :add 2\n0 :invoke :read nil\n0 :ok :read 0\n0 :invoke :read nil\n0 :ok :read SUM";
    let mut log: Vec<String> = text.lines().map(|op| format!("INFO jepsen.util: {op}")).collect();
    log.insert(4, "INFO jepsen.generator.interpreter: Waiting for recovery...".to_owned());
    let completions = "{:type :ok :f :add :value 2} {:type :ok :f :read :final? true :value SUM}";
    for text in [text, &log.join("\n"), completions] {
        assert_eq!(validity(&text.replace("SUM", "2")), Ok(Validity::Valid), "{text}");
        assert_eq!(validity(&text.replace("SUM", "0")), Ok(Validity::Invalid), "{text}");
    }
}

proptest! {
    #[test]
    fn no_text_panics(text in "[\\[\\]{}()#_:;,\"\\\\ a-f0-9\n\t-]{0,60}") {
        for format in Format::ALL {
            let _ = read(format, &text);
        }
        let _ = Format::detect(&text);
    }

    #[test]
    fn no_ops_panic(text in "(\\{(:process (0|1|:nemesis)|:type (:ok|:invoke|:info)|:f (:read|:cas|nil)|:value (nil|\\[1 nil\\]|\\[1 2\\]|#jepsen.independent/tuple (\\[1 2\\]|7))| ){0,4}\\} ?\n?){0,6}") {
        let _ = validity(&text);
    }
}

#[test]
fn transactions_without_invocations_are_read_as_in_the_examples_of_elle() {
    // Each transaction reads before the other's write: a write skew.
    let text = "{:process 0 :type :ok :f :txn :value [[:r :x nil] [:append :y 1]]}\n\
                {:process 1 :type :ok :f :txn :value [[:r :y nil] [:append :x 1]]}\n\
                {:process 0 :type :ok :f :txn :value [[:r :x [1]] [:r :y [1]]]}\n";
    for text in [text.to_owned(), text.replace(":process 0 ", "").replace(":process 1 ", "")] {
        let recording = read(Format::JepsenEdn, &text).unwrap();
        let kinds: Vec<Kind> = recording.history.ops().iter().map(|op| op.kind).collect();
        assert_eq!(kinds.iter().filter(|kind| **kind == Kind::Invoke).count(), 3, "{kinds:?}");
        assert!(
            recording.notes.iter().any(|note| note.contains("completions only")),
            "{:?}",
            recording.notes
        );
        let verdict = check_text(&text).unwrap();
        assert_eq!(verdict.anomalies[0].name, "G2-item", "{verdict:?}");
    }
}
