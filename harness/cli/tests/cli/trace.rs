//! The trace of a run, and faults at a kind of message.

use std::fs;
use std::time::Duration;

use macro_rules_attribute::apply;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::live_test;
use crate::support::{command, feed, run, store};

/// The complete lines of the latest trace.
fn events(folder: &TempDir) -> Vec<Value> {
    let text = fs::read(folder.path().join("runs/latest/trace.jsonl")).unwrap_or_default();
    let lines = text.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    lines.skip(1).map(|line| serde_json::from_slice(line).unwrap()).collect()
}

#[track_caller]
fn assert_has(events: &[Value], names: &str) {
    for name in names.split(' ') {
        assert!(events.iter().any(|event| event["what"] == name), "no {name}");
    }
}

/// A folder with a plan that kills the coordinator at this point.
fn with_plan(point: &Value) -> TempDir {
    let kill = json!({"fault": "kill", "target": "coordinator"});
    let plan = json!({
        "version": 1, "system": "two_phase_commit", "time-limit": "2s", "rate": 30, "seed": 1, "scenarios": [],
        "nemesis": {"script": [{"at": "0s", "point": point, "do": kill, "for": "500ms"}]},
    });
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.json"), plan.to_string()).unwrap();
    folder
}

#[apply(live_test!)]
fn exactly_one_commit_gets_out_in_both_worlds() {
    for verb in ["sim", "test"] {
        let folder = with_plan(&json!({"request": "commit", "skip": 1}));
        store::run(&mut command(&folder, &format!("{verb} --plan plan.json"))).ended.exits(0);
        let events = events(&folder);
        assert_has(&events, "request answer timer durable probe state log boot end fault healed intercepted");
        let restart = events.iter().position(|event| event["incarnation"] == 2).unwrap();
        let commits = events[..restart].iter().filter(|event| {
            event["what"] == "message" && event["kind"] == "commit" && event["link"]["from"] == "n1"
        });
        let arrive: Vec<bool> = commits.map(|commit| commit["arrivals"] != json!([])).collect();
        assert!(arrive.starts_with(&[true, false]) && !arrive[1..].contains(&true), "{verb}: {arrive:?}");
        let state = events[restart..].iter().find(|event| event["what"] == "state" && event["node"] == "n1");
        assert_eq!(state.unwrap()["full"], true);
    }
}

#[test]
fn a_wrong_point_is_explained() {
    let sim = |point: Value| run(with_plan(&point), "sim --plan plan.json");
    sim(json!({"request": "comit"})).exits(2).prints("never fired").prints("prepare");
    sim(json!({"reply-to": "commit"})).exits(254).logs("is a `request`");
}

#[apply(live_test!)]
fn the_shell_shows_a_participant_that_waits_with_its_lock() {
    let guide = include_str!("../../../../docs/guide/shell.md");
    let script = guide.split("`blocked.txt`\n\n```text\n").nth(1).unwrap().split("```").next().unwrap();
    // A filter that matches nothing loses no message.
    let script = &script.replace("messages commit", "messages comit\nmessages commit");
    let ended = feed(tempfile::tempdir().unwrap(), "shell two_phase_commit --set give-up=1600", script)
        .exits(0)
        .prints("no such messages");
    let count = |text: &str| ended.stdout.matches(text).count();
    assert_eq!(count("Decide (") - count("[cut] Decide ("), 1, "{}", ended.stdout);
    assert_eq!(count("exclusive:"), 1, "{}", ended.stdout);
}

#[apply(live_test!)]
fn a_killed_harness_leaves_a_trace_for_the_report() {
    let folder = tempfile::tempdir().unwrap();
    let mut harness =
        command(&folder, "test raft --nodes 3 --rate 20 --nemesis none --time-limit 60s").spawn().unwrap();
    while !events(&folder).iter().any(|event| event["kind"] == "append") {
        assert!(harness.try_wait().unwrap().is_none(), "the run has ended without such a message");
        std::thread::sleep(Duration::from_millis(100));
    }
    harness.kill().unwrap();
    harness.wait().unwrap();
    let latest = folder.path().join("runs/latest");
    let report = || {
        run(&folder, "report").exits(0);
        fs::read_to_string(latest.join("report.html")).unwrap()
    };
    let page = report();
    assert!(page.contains(r#"id="panes""#) && !page.contains("messages and states are not shown"));
    // The page has its events in compressed form.
    fs::remove_file(latest.join("trace.jsonl")).unwrap();
    assert!(page.len() > report().len() + 500);
}

#[apply(live_test!)]
fn the_trace_of_a_program_has_no_payloads() {
    let folder = store::folder("nodes = 1", "");
    feed(&folder, "shell store.toml", "write payload 3 until ok\nrestart n1\nread payload until 3\n")
        .exits(0);
    let events = events(&folder);
    assert_has(&events, "request answer log boot end fault probe");
    assert!(!json!(events).to_string().contains("payload"));
}
