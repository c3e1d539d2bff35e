//! The figures of comparisons, against a second computation from the stored histories.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::run;

fn json(folder: &Path, arguments: &str) -> Value {
    let output = run(folder, &format!("{arguments} --json"));
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{arguments}: {output:?}"))
}

fn compare(folder: &Path, arguments: &str) -> Vec<Value> {
    json(folder, &format!("compare {arguments} --sim --search 0s --rate 50"))["runs"]
        .as_array()
        .unwrap()
        .clone()
}

fn figure(run: &Value, key: &str) -> Option<f64> {
    run["measurement"][key]["value"].as_f64()
}

fn folder_of(run: &Value) -> PathBuf {
    Path::new("runs/latest").join(run["report"].as_str().unwrap()).parent().unwrap().to_owned()
}

/// A successful operation. Times are in milliseconds.
struct Success {
    began: f64,
    ended: f64,
    reply: Value,
}

fn successes(run: &Path) -> Vec<Success> {
    let mut invoked = BTreeMap::new();
    let mut successes = Vec::new();
    for line in std::fs::read_to_string(run.join("history.jsonl")).unwrap().lines().skip(1) {
        let event: Value = serde_json::from_str(line).unwrap();
        let time = event["time"].as_f64().unwrap() / 1e6;
        let before = invoked.insert(event["process"].to_string(), time);
        if event["type"] == "ok" {
            successes.push(Success { began: before.unwrap(), ended: time, reply: event });
        }
    }
    successes
}

/// When the fault of a run began, and when it had been healed, in milliseconds.
fn fault_span(run: &Path) -> Range<f64> {
    let history = std::fs::read_to_string(run.join("history.jsonl")).unwrap();
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let times: Vec<f64> = events
        .filter(|event| event["process"] == "nemesis")
        .map(|event| event["time"].as_f64().unwrap() / 1e6)
        .collect();
    times[0]..times[times.len() - 1]
}

/// Compares every read during the fault with every write of its key, and returns the number of stale reads.
fn check_staleness(folder: &Path, run: &Value) -> usize {
    let all = successes(&folder.join(folder_of(run)));
    let (mut reads, writes): (Vec<_>, Vec<_>) = all.iter().partition(|op| op.reply["f"] == "read");
    let fault = fault_span(&folder.join(folder_of(run)));
    reads.retain(|read| fault.contains(&read.began));
    let served = all.iter().filter(|op| fault.contains(&op.ended)).count() as f64;
    let age = |read: &&Success| {
        let own = || writes.iter().filter(|write| write.reply["key"] == read.reply["key"]);
        let lacks = |write: &Success| match &read.reply["value"] {
            Value::Null => true,
            Value::Array(elements) => !elements.contains(&write.reply["value"]),
            value => own().any(|seen| seen.reply["value"] == *value && seen.ended < write.began),
        };
        let lacking = own().filter(|write| write.ended < read.began && lacks(write));
        lacking.map(|write| read.began - write.ended).reduce(f64::max)
    };
    let ages: Vec<f64> = reads.iter().filter_map(age).collect();
    for (key, expected) in [
        ("during_ok_per_second", Some(1e3 * served / (fault.end - fault.start))),
        ("during_share_of_stale_reads_percent", Some(100.0 * ages.len() as f64 / reads.len() as f64)),
        ("during_age_of_stale_reads_ms", ages.iter().copied().reduce(f64::max)),
    ] {
        let error = figure(run, key).unwrap_or(-1.0) - expected.unwrap_or(-1.0);
        assert!(error.abs() < 0.001, "{key} is not {expected:?}: {run}");
    }
    ages.len()
}

#[test]
fn a_partition_costs_raft_its_minority_and_dynamo_fresh_reads() {
    let folder = tempfile::tempdir().unwrap();
    let runs = compare(folder.path(), "raft dynamo --nemesis partition");
    let [raft, dynamo] = &runs[..] else { panic!("{runs:?}") };
    for run in &runs {
        assert_eq!((run["workload"].as_str(), figure(run, "lost_writes")), (Some("set"), Some(0.0)));
        assert_eq!(figure(run, "during_majority_writes_served_percent"), Some(100.0), "{run}");
    }
    assert_eq!(figure(raft, "during_minority_writes_served_percent"), Some(0.0));
    // Dynamo refuses a write if its key has no replica on that side.
    assert!(figure(dynamo, "during_minority_writes_served_percent") > Some(50.0), "{dynamo}");
    assert!(figure(raft, "errors") > figure(dynamo, "errors"), "{runs:?}");
    assert_eq!(check_staleness(folder.path(), raft), 0);
    assert!(check_staleness(folder.path(), dynamo) > 0);
}

#[test]
fn an_invalid_run_of_registers_has_figures_too() {
    let folder = tempfile::tempdir().unwrap();
    let runs = compare(
        folder.path(),
        "raft -w read-write --nemesis partition --target minority --concurrency 40 --vary bug=none,local-read",
    );
    let results =
        runs.iter().map(|run| (run["valid"].as_str().unwrap(), check_staleness(folder.path(), run) > 0));
    assert_eq!(results.collect::<Vec<_>>(), [("valid", false), ("invalid", true)]);
    assert_eq!(figure(&runs[1], "duplicated_writes"), None, "a register cannot show that");
}

#[test]
fn figures_are_the_same_in_memory_in_a_folder_and_when_checked_again() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = "chord --nemesis none --steady-time 2s";
    let in_memory = &compare(folder.path(), &format!("{arguments} --seeds 2"))[1];
    let stored = &compare(folder.path(), &format!("{arguments} --seed 1"))[0];
    assert!(in_memory["report"].is_null() && figure(stored, "steady_hops_per_lookup").is_some(), "{stored}");
    assert_eq!(in_memory["measurement"], stored["measurement"]);
    let verdict = std::fs::read(folder.path().join(folder_of(stored)).join("verdict.json")).unwrap();
    let again = json(folder.path(), &format!("check {}", folder_of(stored).display()));
    assert_eq!(again["measurement"], serde_json::from_slice::<Value>(&verdict).unwrap()["measurement"]);
}

#[test]
fn a_target_may_have_another_name_in_each_system() {
    let folder = tempfile::tempdir().unwrap();
    let runs = compare(folder.path(), "gfs hdfs --nemesis kill --target chunkserver-1,datanode-1 -t 3s");
    assert_eq!(runs.len(), 2);
    for (run, workload) in runs.iter().zip(["files", "append-only"]) {
        assert!(run["workload"] == workload && run["fault"] == "kill chunkserver-1/datanode-1", "{run}");
        let history =
            std::fs::read_to_string(folder.path().join(folder_of(run)).join("history.jsonl")).unwrap();
        assert!(history.contains(r#""f":"start-kill","value":"n4""#), "{workload}");
    }
}
