//! `rashomon check` on files as Jepsen, Elle and Maelstrom write them.

use std::path::Path;

use crate::support::run;

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/jepsen/cases");

/// The check ends with this code, and prints these words. Returns all output.
#[track_caller]
fn check(folder: impl AsRef<Path>, arguments: &str, code: i32, words: &str) -> String {
    let ended = run(folder, &format!("check {arguments}"));
    let text = ended.screen().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ended.code == Some(code) && text.contains(words), "{arguments}: {text}");
    text
}

fn case(name: &str) -> String {
    std::fs::read_to_string(Path::new(CASES).join(name)).unwrap()
}

fn write(folder: impl AsRef<Path>, name: &str, content: impl AsRef<[u8]>) {
    let path = folder.as_ref().join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
}

#[test]
fn each_case_has_its_verdict() {
    for (arguments, code, words) in [
        ("echo-reply-body.edn", 0, "echo"),
        ("null-is-empty-set.edn", 0, "broadcast"),
        ("short-read.edn", 0, "list-append"),
        ("time-minus-one.edn", 0, "list-append"),
        ("f-nil.edn", 0, "rw-register"),
        ("hex.edn", 0, "linearizable-stack"),
        ("repeated-index.edn", 0, "indices"),
        ("history.txt", 0, "jepsen-text"),
        ("jepsen.log", 0, "jepsen-log"),
        ("strong-serializable.edn --isolation strong-serializable", 1, "G-single-realtime"),
        ("elle-level.edn --isolation monotonic-atomic-view", 0, "monotonic-atomic-view holds"),
        ("cyclic-versions-uncommitted.edn --isolation read-uncommitted", 1, "cyclic-versions"),
        ("snapshot-unread-appends.edn --isolation snapshot-isolation", 1, "no-snapshot-order"),
        ("initial-registers.edn --model rw-register --initial 0", 0, "from 0"),
        ("initial-registers.edn --initial 5", 1, "garbage-read"),
        ("initial-registers.edn --initial 2", 2, "the initial value is written"),
        ("times-against-lines.edn", 2, "invalid in the order of its lines, and valid in that of its times"),
        ("times-against-lines.edn --order lines", 1, "found the old value 1"),
        ("times-against-lines.edn --order times", 0, "ok/s"),
        ("hex.edn --order times", 254, "does not have the times"),
        ("marker-on-wrong-read.edn", 1, "-> [] <-- impossible"),
    ] {
        check(CASES, arguments, code, words);
    }
}

#[test]
fn these_spellings_hide_no_violation() {
    let folder = tempfile::tempdir().unwrap();
    for (name, from, to, flags, anomaly) in [
        ("echo-reply-body.edn", ":echo \"plum\"", ":echo \"pear\"", "", "wrong-echo"),
        ("null-is-empty-set.edn", "[5]", "nil", "", "lost-element"),
        ("short-read.edn", " [7]", "", "", "G-single"),
        ("initial-registers.edn", ":r 1 2", ":r 1 0", " --initial 0", "read 0"),
        ("initial-registers.edn", ":r 1 0", ":r 1 nil", " --initial 0", "garbage-read"),
    ] {
        write(&folder, name, case(name).replace(from, to));
        check(&folder, &format!("{name}{flags}"), 1, anomaly);
    }
}

#[test]
fn histories_written_by_hand_may_omit_writes_and_processes() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder, "reads", "{:type :ok :value [[:r :x 1]]}");
    check(&folder, "reads", 1, "found by rw-register");
    write(&folder, "overlap", "0 :invoke :read nil\n0 :invoke :write 1\n0 :ok :read 1\n0 :ok :write 1");
    check(&folder, "overlap", 0, "the only process overlap");
}

#[test]
fn a_history_without_times_has_no_rates() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["time-minus-one.edn", "history.txt", "hex.edn"] {
        write(&folder, name, case(name));
        let text = check(&folder, &format!("{name} --report page.html"), 0, " ops: ");
        assert!(!text.contains("ok/s") && !text.contains("µs"), "{text}");
        let page = std::fs::read_to_string(folder.path().join("page.html")).unwrap();
        assert!(!page.contains("<dt>ok per second") && !page.contains("id=\"rate\""));
    }
}

#[test]
fn each_run_of_a_store_is_checked_once_by_its_best_file() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder, "store/txn/1/history.edn", case("elle-level.edn"));
    write(
        &folder,
        "store/txn/1/jepsen.log",
        "Running test:\n{:name \"txn\"\n :consistency-models (:serializable)}",
    );
    write(&folder, "store/txn/1/independent/0/history.edn", "{");
    write(&folder, "store/txn/1/n1/history.txt", "ls");
    write(&folder, "store/old/1/history.txt", case("history.txt"));
    write(&folder, "store/old/1/results.edn", "{:valid? true}");
    write(&folder, "store/old/2/jepsen.log", case("jepsen.log"));
    std::os::unix::fs::symlink("txn/1", folder.path().join("store/latest")).unwrap();
    check(&folder, "store", 0, "3 histories: 3 valid");
    check(&folder, "store/latest", 0, "jepsen.log names the isolation level serializable");
    check(&folder, "store/latest --isolation strict-serializable", 1, "G-single");
    write(&folder, "store/old/3/jepsen.log", "INFO [main] jepsen.core: Test crashed!");
    check(&folder, "store", 2, "no operation");
}

#[test]
fn a_format_that_is_not_read_is_named() {
    let folder = tempfile::tempdir().unwrap();
    for (name, content, words) in [
        ("a", &b"JEPSEN\0\0\0\x01\xff"[..], "test.jepsen, which is not read; name history.edn"),
        ("b", b"\xc0\xec\x0e\xca", "test.fressian"),
        ("c", b"{:perf {:valid? true}}", "results.edn"),
        ("d", br#"[{"ClientId":1,"Input":1,"Call":1,"Return":2}]"#, "Porcupine"),
        (
            "e/client-1/operations.json",
            br#"{"ClientId":1,"Input":{"Type":"txn"},"Call":1}"#,
            "etcd's robustness",
        ),
    ] {
        write(&folder, name, content);
        check(&folder, name, 254, words);
    }
    check(&folder, "e", 254, "etcd's robustness");
}

#[test]
fn all_anomalies_are_counted_although_few_are_described() {
    let folder = tempfile::tempdir().unwrap();
    let adds: Vec<String> =
        (0..243).map(|value| format!("0 :invoke :add {value}\n0 :ok :add {value}\n")).collect();
    write(&folder, "lost", adds.concat() + "0 :invoke :read nil\n0 :ok :read #{}");
    let text = check(&folder, "lost --report page.html --junit junit.xml", 1, "lost-element and 242 more");
    assert!(text.contains("in all 243 lost-element"), "{text}");
    check(&folder, "lost --json", 1, r#""lost-element":243"#);
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(read("junit.xml").contains("242 more"));
    assert!(read("page.html").contains("243 anomalies of this kind"));
    assert_eq!(read("page.html").matches("<article").count(), 1);
}

#[test]
fn operations_have_the_indices_of_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let op = |index: u32, f: &str, argument: &str, result: u32| {
        let event = |index, kind, value| {
            format!("{{:index {index}, :type :{kind}, :f :{f}, :value {value}, :process 0}}\n")
        };
        event(index, "invoke", argument.to_owned()) + &event(index + 5, "ok", result.to_string())
    };
    let stale = [op(700, "write", "1", 1), op(730, "write", "2", 2), op(790, "read", "nil", 1)].concat();
    write(&folder, "stale.edn", &stale);
    let text = check(&folder, "stale.edn --report stale.html", 1, "790 #790 #795 0 - read -> 1");
    assert!(text.contains("read -> 1 (op 790)") && text.contains("write 2 (op 730)"), "{text}");
    let page = std::fs::read_to_string(folder.path().join("stale.html")).unwrap();
    assert!(page.contains("op 790") && !page.contains("op 4"));
    // A large file is checked while it is read.
    let reads: String = (1..60_000).map(|number| op(1000 + 10 * number, "read", "nil", 2)).collect();
    write(&folder, "large.edn", [op(730, "write", "2", 2), reads, op(900_000, "read", "nil", 7)].concat());
    check(&folder, "large.edn --budget-memory 20MB", 1, "read -> 7 (op 900000)");
}

#[test]
fn values_from_before_an_excerpt_do_not_take_the_headline() {
    let folder = tempfile::tempdir().unwrap();
    let transactions = ["[:r 1 [9]]", "[:append 2 1] [:append 2 2]", "[:r 2 [2 1]]"];
    let event =
        |(index, steps)| format!("{{:index {index}, :type :ok, :f :txn, :value [{steps}], :process 0}}\n");
    write(&folder, "excerpt.edn", (32_000..).zip(transactions).map(event).collect::<String>());
    let text = check(&folder, "excerpt.edn", 1, "the file begins at index 32000");
    assert!(!text.split("index from").next().unwrap().contains("garbage-read on"), "{text}");
}

#[test]
fn the_drawings_of_a_cycle_have_the_indices_of_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let events = [
        ("invoke", "[:append 1 5]", 0),
        ("ok", "[:append 1 5]", 0),
        ("invoke", "[:r 1 nil]", 1),
        ("ok", "[:r 1 []]", 1),
        ("invoke", "[:r 1 nil]", 1),
        ("ok", "[:r 1 [5]]", 1),
    ];
    let line = |(number, (kind, step, process)): (u32, _)| {
        format!(
            "{{:index {}, :type :{kind}, :f :txn, :value [{step}], :process {process}}}\n",
            100 + 10 * number
        )
    };
    write(&folder, "cycle.edn", (0..).zip(events).map(line).collect::<String>());
    check(&folder, "cycle.edn --report cycle.html --dot cycle.dot", 1, "G-single-realtime");
    let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(read("cycle.dot").contains("events 100-110"), "{}", read("cycle.dot"));
    assert!(read("cycle.html").contains("ended at event 110") && !read("cycle.html").contains("at event 1,"));
}
