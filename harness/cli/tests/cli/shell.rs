//! `rashomon shell` with scripts. `.ci/run systems::try-it` runs one for each reference system.

use std::fs;
use std::io::{BufRead, BufReader, Write};

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::{Ended, command, feed, interrupt, store};

/// The old leader resigns only after the long election timeout, so the read has seconds to reach it.
const RAFT: &str = "shell raft --set election-max=5000";
const STALE_READ: &str =
    "write x 1 until ok\npartition leader\nwrite x 2 @follower until ok\nread x @target\nstatus\nheal\n";

fn shell(arguments: &str, script: &str) -> Ended {
    feed(tempfile::tempdir().unwrap(), arguments, script)
}

#[apply(live_test!)]
fn a_script_shows_a_stale_read_and_the_report_says_what_the_bug_is() {
    let folder = tempfile::tempdir().unwrap();
    // The new leader may be elected just when the old one resigns.
    store::run_until_found(&mut command(&folder, &format!("{RAFT} --bug local-read")), STALE_READ)
        .ended
        .exits(1)
        .prints("> read x @target\nok 1 (n")
        .prints("running, leader")
        .prints("stale-read on key x")
        .prints("the mistake: a leader answers reads")
        .prints("docs/systems/raft.md");

    let file = |name: &str| fs::read_to_string(folder.path().join("runs/latest").join(name)).unwrap();
    assert_eq!(file("script.txt"), STALE_READ);
    assert!(file("plan.json").contains("\"partition\""));
    let report = file("report.html");
    assert!(report.contains("a leader answers reads") && report.contains("rashomon docs systems/raft"));
    assert!(!report.contains("raft.md"), "the report names no path of this machine");
}

#[apply(live_test!)]
fn the_same_script_is_valid_without_the_bug() {
    shell(RAFT, STALE_READ).exits(0).prints("> read x @target\nfail: ");
}

#[apply(live_test!)]
fn a_script_with_errors_exits_254_and_is_not_valid() {
    let script = "ecoh 1\necho\necho 1 @n2\necho \"\nkill n7\nwipe\nsleep 1\nheal 4\nrestart bogus=1\nhelp\necho 5 until 5\n";
    let mut ended = shell("shell echo", script).exits(254).prints("UNKNOWN");
    for text in [
        "error: line 1: unknown command `ecoh`; did you mean `echo`?",
        "error: line 2: ECHO is missing; usage: echo ECHO",
        "error: line 5: there is no n7",
        "error: line 9: unknown field `bogus`",
        "ok echo=5 (n1, ",
        "skip 9 lines",
    ] {
        ended = ended.prints(text);
    }
}

#[apply(live_test!)]
fn a_shell_without_a_request_proves_nothing() {
    shell("shell echo", "status\nquit\necho 1\n").exits(2).prints("no request of the shell succeeded");
    shell("shell echo --rate 5", "").exits(254).logs("`shell` cannot use --rate");
}

#[apply(live_test!)]
fn ctrl_c_ends_a_script_with_a_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = command(&folder, "shell echo").spawn().unwrap();
    child.stdin.as_mut().unwrap().write_all(b"sleep 1h\n").unwrap();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    interrupt(child).exits(2).prints("interrupted");
}

#[apply(live_test!)]
fn a_program_starts_empty_and_the_final_reads_cover_the_typed_keys() {
    let folder = store::folder("nodes = 1", "");
    let script = "read 7 until null\nwrite 7 3 until ok\nrestart n1\nread 7 until 3\n";
    let verdict: Value = feed(&folder, "shell store.toml --json", script).exits(0).json();
    assert_eq!(verdict["ended"], "shell");
    let history = fs::read_to_string(folder.path().join("runs/latest/history.jsonl")).unwrap();
    let events: Vec<Value> = history.lines().skip(1).map(|line| line.parse().unwrap()).collect();
    assert!(events.iter().all(|event| event["key"] == "7" || event["process"] == "nemesis"), "{history}");
    assert_ne!(events.last().unwrap()["process"], events[0]["process"], "a final read");
}
