//! Where a file is, how large it is and how it was saved do not change its result.

use std::fs;
use std::io::Write;
use std::path::Path;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{feed, run};

const VALID: &str = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read 1\n";

fn write(file: &Path, bytes: impl AsRef<[u8]>) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, bytes).unwrap();
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

fn utf16(text: &str) -> Vec<u8> {
    "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
}

#[test]
fn no_test_of_a_store_is_skipped() {
    let stale = VALID.replace(":read 1", ":read 2");
    let log = stale.lines().map(|op| format!("INFO jepsen.util: {op}")).collect::<Vec<_>>().join("\n");
    for (name, bytes, code) in [
        ("b/jepsen.log.gz", gzip(log.as_bytes()), 1),
        ("b/history.txt.gz", gzip(&utf16(&stale)), 1),
        ("b/c/d/e/f/history.txt", stale.clone().into(), 1),
        ("b/history.edn.xz", b"\xfd7zXZ\0".to_vec(), 254),
        ("b/results.edn", b"{:valid? false}".to_vec(), 254),
        ("a/independent/1/history.txt", stale.clone().into(), 0),
        ("../elsewhere/history.txt", stale.clone().into(), 1),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let store = folder.path().join("store");
        write(&store.join("a/history.txt"), VALID);
        write(&store.join(name), bytes);
        write(&store.join(name).with_file_name("options.edn"), "{}");
        for (link, target) in [("latest", "a"), ("linked", "../elsewhere"), ("up", "..")] {
            std::os::unix::fs::symlink(target, store.join(link)).unwrap();
        }
        let output = run(&folder, "check store").exits(code);
        assert!(code == 0 || output.stdout.contains("2 histories: 1 valid"), "{name}: {}", output.stdout);
    }
}

#[test]
fn a_copied_history_is_checked_as_its_run_was() {
    let folder = tempfile::tempdir().unwrap();
    run(&folder, "sim zab --nemesis none --workload session-register --time-limit 1s --seed 1").exits(0);
    let history = fs::read_to_string(folder.path().join("runs/latest/history.jsonl")).unwrap();
    let converted = feed(&folder, "convert - --to jsonl", &history).stdout;
    for text in [&history, &converted] {
        feed(&folder, "check -", text).exits(0).logs("session-guarantees");
    }
    feed(&folder, "check - --model register", &history).logs("linearizable-register");
    let (_, events) = history.split_once('\n').unwrap();
    let with = |fields: &str| format!("{{\"rashomon\":\"history\",\"version\":1{fields}}}\n{events}");
    feed(&folder, "check -", &with("")).logs("linearizable-register");
    feed(&folder, "check -", &with(",\"workload\":\"session-register\"")).logs("session-guarantees");
    feed(&folder, "check -", &with(",\"workload\":\"mine\"")).exits(254).logs("name a --model");
    // The header of an older run names nothing, and its folder still does.
    write(&folder.path().join("runs/latest/history.jsonl"), with(""));
    for _ in ["by its facts", "by its plan"] {
        run(&folder, "check runs/latest/history.jsonl").exits(0).logs("session-guarantees");
        let _ = fs::remove_file(folder.path().join("runs/latest/facts.json"));
    }
}

#[test]
fn a_large_file_gets_the_verdict_of_a_small_one() {
    let folder = tempfile::tempdir().unwrap();
    let event = |kind: &str, process: u8, f: &str, value: &str, time: u8| {
        format!(r#"{{"type":"{kind}","process":{process},"f":"{f}","value":{value},"time":{time}}}"#) + "\n"
    };
    let operation = |process, f: &str, [argument, result]: [&str; 2], time| {
        event("invoke", process, f, argument, time) + &event("ok", process, f, result, time)
    };
    let start = operation(0, "write", ["1", "1"], 5) + &operation(0, "read", ["null", "1"], 5);
    let reads = operation(0, "txn", [r#"[["r",1,null]]"#; 2], 5);
    // Each history has a start, then enough blank space to be streamed, and an end.
    let histories = [
        // The read is too early by its time.
        (start.clone(), operation(0, "write", ["2", "2"], 9) + &operation(1, "read", ["null", "2"], 7), 2),
        (start.clone(), operation(0, "read", ["null", "2"], 9).replace("\"value\":2", "\"result\":2"), 2),
        // Only the end shows that values are pairs with a key.
        (operation(0, "write", ["[1,1]"; 2], 5), operation(0, "read", ["[1,null]", "[1,1]"], 9), 0),
        // A transaction has no invocation.
        (reads, event("ok", 0, "txn", r#"[["r",1,[7]]]"#, 9), 1),
    ];
    let space = (" ".repeat(1 << 12) + "\n").repeat(1 << 11);
    for (start, end, code) in &histories {
        for space in ["", &space] {
            write(&folder.path().join("h.json"), [start.as_str(), space, end].concat());
            run(&folder, "check h.json").exits(*code);
        }
    }
    write(&folder.path().join("h.json"), [histories[0].0.as_str(), &space, &histories[0].1].concat());
    run(&folder, "check h.json --budget-memory 4KB").exits(2);
    run(&folder, "check h.json --order lines").exits(0);
    let garbage = operation(0, "read", ["null", "2"], 9);
    write(&folder.path().join("h.json"), utf16(&[start.as_str(), &space, &garbage].concat()));
    run(&folder, "check h.json").exits(1).prints("garbage-read");
}

#[test]
fn times_since_1970_get_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let event = |kind: &str| format!("{{:process 0 :type :{kind} :f :write :value 1 :time 1767000000000}}\n");
    feed(&folder, "check -", &(event("invoke") + &event("ok"))).logs("times were read as nanoseconds");
}

#[apply(live_test!)]
fn plans_and_scripts_may_have_a_byte_order_mark() {
    let folder = tempfile::tempdir().unwrap();
    let plan = r#"{"version": 1, "system": "echo", "time-limit": "1s", "rate": 50, "seed": 1}"#;
    for bytes in [format!("\u{feff}{plan}").into_bytes(), utf16(plan)] {
        write(&folder.path().join("plan.json"), bytes);
        run(&folder, "sim --plan plan.json --nemesis none").exits(0);
    }
    feed(&folder, "shell raft --nodes 1", "\u{feff}write x 1 until ok\rread x\r\n")
        .exits(0)
        .prints("> read x");
}

#[apply(live_test!)]
fn a_refusal_names_its_cause() {
    let folder = tempfile::tempdir().unwrap();
    write(&folder.path().join("latin.toml"), b"version = 1\n# M\xfcller\n");
    write(&folder.path().join("cut.toml"), b"\xff\xfe\0");
    write(&folder.path().join("cut.edn"), b"\xff\xfe\0");
    write(&folder.path().join("quoted.toml"), "nodes = \"3\"\n");
    write(&folder.path().join("shop.toml.txt"), "name = \"shop\"\n");
    for (arguments, cause) in [
        ("sim raft --plan latin.toml", "line 2: this is not text"),
        ("test latin.toml", "line 2: this is not text"),
        ("test cut.toml", "line 1: the file ends within a character"),
        ("check cut.edn", "cut.edn:1: the file ends within a character"),
        ("sim raft --plan /dev/zero", "more than 67108864 bytes"),
        ("sim raft --plan quoted.toml", "a whole number from 0 to 65535, without quotes"),
        ("test shop.toml.txt", "the name of a system file ends in .toml"),
        ("sim raft --time-limit 1,5s", "a point, not a comma"),
    ] {
        run(&folder, arguments).exits(254).logs(cause);
    }
}

#[test]
fn a_history_beyond_the_memory_budget_is_checked_in_parts_or_is_unknown() {
    let folder = tempfile::tempdir().unwrap();
    let budget = "--budget-memory 3MB";
    for kind in ["set", "counter", "bank"] {
        run(&folder, &format!("generate {kind} --ops 20000 --out {kind}.jsonl")).exits(0);
        run(&folder, &format!("check {kind}.jsonl --model {kind} {budget}")).exits(0);
    }
    run(&folder, "generate set --ops 20000 --violation garbage --out wrong.jsonl").exits(0);
    run(&folder, &format!("check wrong.jsonl --model set {budget} --report wrong.html")).exits(1);

    run(&folder, "generate register --ops 20000 --out register.jsonl").exits(0);
    run(&folder, "generate rw-register --ops 20000 --out rw.jsonl").exits(0);
    run(&folder, "convert rw.jsonl --to plume --out rw.txt").exits(0);
    write(&folder.path().join("register.txt"), VALID.repeat(10_000));
    for file in ["register.jsonl --model sequential", "register.txt", "rw.txt"] {
        run(&folder, &format!("check {file}")).exits(0);
        let checked = run(&folder, &format!("check {file} {budget}"));
        checked.exits(2).prints("memory budget exhausted").prints("`--budget-memory 12MB`");
    }
}
