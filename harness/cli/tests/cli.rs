//! The binary as its users meet it: one test for each exit code, and for each promise about processes.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use rashomon_core::History;
use serde_json::Value;
use tempfile::TempDir;

fn rashomon(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    command.args(arguments).current_dir(folder).stdin(Stdio::null());
    command
}

fn output(folder: &TempDir, arguments: &[&str]) -> Output {
    rashomon(folder.path(), arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn folder() -> TempDir {
    tempfile::tempdir().unwrap()
}

fn written(folder: &TempDir, name: &str, content: &str) -> PathBuf {
    let path = folder.path().join(name);
    std::fs::write(&path, content).unwrap();
    path
}

/// The processes whose parent is `parent` and that are nodes.
fn nodes_of(parent: u32) -> BTreeSet<u32> {
    let mut nodes = BTreeSet::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        let stat = std::fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
        let after_name = stat.rsplit(')').next().unwrap_or_default().to_owned();
        let mut fields = after_name.split_whitespace();
        let (state, parent_pid) = (fields.next(), fields.next().and_then(|ppid| ppid.parse::<u32>().ok()));
        let command = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if parent_pid == Some(parent) && state != Some("Z") && text(&command).contains("\0node\0") {
            nodes.insert(pid);
        }
    }
    nodes
}

/// Asks again and again until there is an answer: the caller's deadline is the test runner's.
fn wait_for<T>(mut ask: impl FnMut() -> Option<T>) -> T {
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        std::thread::yield_now();
    }
}

fn history(folder: &TempDir) -> Option<History> {
    let file = std::fs::File::open(folder.path().join("runs/latest/history.jsonl")).ok()?;
    History::read(std::io::BufReader::new(file)).ok()
}

fn ok_ops(folder: &TempDir) -> usize {
    let is_ok = |op: &&rashomon_core::Op| op.kind == rashomon_core::Kind::Ok;
    history(folder).map_or(0, |history| history.ops().iter().filter(is_ok).count())
}

/// A run that goes on until it is interrupted.
fn endless(folder: &TempDir) -> Child {
    let arguments = ["test", "raft", "--time-limit", "1h", "--nemesis", "none", "--rate", "200"];
    rashomon(folder.path(), &arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

#[test]
fn a_valid_run_exits_0_and_leaves_all_its_files() {
    let folder = folder();
    let run = output(&folder, &["test", "raft", "--time-limit", "2s", "--nemesis", "none", "--seed", "5"]);
    let stdout = text(&run.stdout);
    assert_eq!(run.status.code(), Some(0), "{stdout}{}", text(&run.stderr));
    assert!(stdout.starts_with("VALID"), "{stdout}");
    let latest = folder.path().join("runs/latest");
    let files = [
        "plan.json",
        "history.jsonl",
        "schedule.jsonl",
        "network.json",
        "messages.jsonl.gz",
        "verdict.json",
        "junit.xml",
        "report.html",
        "nodes/n5/stdout.log",
    ];
    for file in files {
        assert!(latest.join(file).exists(), "{file} is missing");
    }
    let verdict: Value =
        serde_json::from_slice(&std::fs::read(latest.join("verdict.json")).unwrap()).unwrap();
    assert_eq!(verdict["valid"], "valid");
    // The plan of a run is a plan file, and its history can be checked again.
    let again = output(&folder, &["test", "--plan", "runs/latest/plan.json", "--time-limit", "1s", "--json"]);
    assert_eq!(again.status.code(), Some(0), "{}", text(&again.stderr));
    let verdict: Value = serde_json::from_slice(&again.stdout).unwrap();
    assert!(verdict["totals"]["ok"].as_u64().unwrap() > 0);
    let check = output(&folder, &["check", "runs/latest"]);
    assert_eq!(check.status.code(), Some(0), "{}", text(&check.stderr));
    let report = output(&folder, &["report", "runs/latest"]);
    assert_eq!(report.status.code(), Some(0), "{}", text(&report.stderr));
}

#[test]
fn an_invalid_history_exits_1_and_says_because() {
    let folder = folder();
    let lines = [
        r#"{"rashomon":"history","version":1}"#,
        r#"{"index":0,"time":0,"type":"invoke","process":0,"f":"write","value":1,"key":"x"}"#,
        r#"{"index":1,"time":1,"type":"ok","process":0,"f":"write","value":1,"key":"x"}"#,
        r#"{"index":2,"time":2,"type":"invoke","process":1,"f":"read","value":null,"key":"x"}"#,
        r#"{"index":3,"time":3,"type":"ok","process":1,"f":"read","value":null,"key":"x"}"#,
        "",
    ];
    written(&folder, "stale.jsonl", &lines.join("\n"));
    let check = output(&folder, &["check", "stale.jsonl", "--report", "stale.html"]);
    let stdout = text(&check.stdout);
    assert_eq!(check.status.code(), Some(1), "{stdout}{}", text(&check.stderr));
    assert!(stdout.starts_with("INVALID") && stdout.contains("because"), "{stdout}");
    assert!(folder.path().join("stale.html").exists());
}

#[test]
fn a_run_without_the_requested_faults_exits_2() {
    let folder = folder();
    let plan = r#"{"version":1,"system":"raft","time-limit":"1s",
                   "nemesis":{"script":[{"at":"1h","do":{"fault":"kill"}}]}}"#;
    written(&folder, "late.json", plan);
    let run = output(&folder, &["test", "--plan", "late.json"]);
    let stdout = text(&run.stdout);
    assert_eq!(run.status.code(), Some(2), "{stdout}{}", text(&run.stderr));
    assert!(
        stdout.starts_with("UNKNOWN") && stdout.contains("kill was requested and never injected"),
        "{stdout}"
    );
}

#[test]
fn a_history_without_ops_exits_2() {
    let folder = folder();
    written(&folder, "empty.jsonl", "{\"rashomon\":\"history\",\"version\":1}\n");
    let check = output(&folder, &["check", "empty.jsonl", "--model", "register"]);
    assert_eq!(check.status.code(), Some(2), "{}", text(&check.stderr));
}

#[test]
fn bad_input_exits_254_and_names_file_line_and_reason() {
    let folder = folder();
    written(&folder, "plan.json", "{\"version\":1,\n\"system\":\"raft\",\n\"workload\":\"registr\"}");
    written(&folder, "torn.jsonl", "{\"rashomon\":\"history\",\"version\":1}\n{\"index\":0}\n");
    std::fs::write(folder.path().join("binary"), [0xff, 0xfe, 0x00]).unwrap();
    let cases: [(&[&str], &str); 17] = [
        (&["test", "rafft"], "unknown system `rafft`; did you mean `raft`?"),
        (&["test", "raft", "--bug", "local-raed"], "did you mean `local-read`?"),
        (
            &["test", "raft", "--nemesis", "partitoin"],
            "--nemesis: unknown fault `partitoin`; did you mean `partition`?",
        ),
        (&["test", "raft", "--workload", "sett"], "did you mean `set`?"),
        (&["test", "raft", "--nodes", "0"], "0 nodes"),
        (&["test", "raft", "--time-limit", "soon"], "soon"),
        (&["test", "raft", "--option", "snapshot-every"], "is not NAME=VALUE"),
        (&["test", "--plan", "plan.json"], "plan.json:3: unknown workload `registr` of raft"),
        (&["test", "--plan", "nowhere.json"], "nowhere.json"),
        (&["check", "torn.jsonl"], "torn.jsonl:2: missing field"),
        (&["check", "binary"], "binary:1: this is not a history in a known format"),
        (&["chekc"], "check"),
        (&["test", "raft", "--rate", "-1"], "invalid value '-1' for '--rate <RATE>'"),
        (&["sim", "raft", "--seeds", "-1"], "invalid value '-1' for '--seeds <N>'"),
        (&["sim", "raft", "--seeds", "4", "--shard", "5/4"], "`5/4` is not a shard such as 2/4"),
        (&["test", "raft", "--shard", "1/4"], "--seeds"),
        (&["merge", "nowhere"], "nowhere: reading: No such file"),
    ];
    for (arguments, expected) in cases {
        let output = output(&folder, arguments);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(254), "{arguments:?}: {stderr}");
        assert!(stderr.contains(expected), "{arguments:?} says: {stderr}");
    }
}

#[test]
fn a_harness_that_cannot_work_exits_255_and_says_why() {
    let folder = folder();
    written(&folder, "file", "");
    let run = output(&folder, &["test", "raft", "--out", "file/below"]);
    assert_eq!(run.status.code(), Some(255), "{}", text(&run.stdout));
    assert!(text(&run.stderr).contains("file/below"), "{}", text(&run.stderr));
}

#[test]
fn help_and_version_exit_0() {
    let folder = folder();
    for arguments in [&["--help"][..], &["--version"], &["test", "--help"], &["check", "--help"]] {
        assert_eq!(output(&folder, arguments).status.code(), Some(0), "{arguments:?}");
    }
    let help = text(&output(&folder, &["test", "--help"]).stdout);
    for flag in
        ["--nodes", "--workload", "--nemesis", "--time-limit", "--rate", "--seed", "--bug", "--plan", "--out"]
    {
        assert!(help.contains(flag), "{flag} is not in the help");
    }
}

#[test]
fn every_flag_of_test_has_a_heading() {
    let help = text(&output(&folder(), &["test", "-h"]).stdout);
    let others = help.split("\n\n").find(|section| section.starts_with("Options:")).unwrap();
    assert_eq!(others.matches(" --").count(), 2, "only --help and --version belong here:\n{others}");
}

#[test]
fn completions_have_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let script = text(&output(&folder(), &["completions", shell]).stdout);
        assert!(script.contains("bisect") && script.contains("nemesis-interval"), "{shell}");
    }
}

#[test]
fn a_system_has_one_line_and_details_by_name() {
    let folder = folder();
    let all: Vec<Value> =
        serde_json::from_slice(&output(&folder, &["list", "systems", "--json"]).stdout).unwrap();
    let shown = text(&output(&folder, &["list", "systems"]).stdout);
    assert_eq!(shown.lines().filter(|line| line.starts_with("  ")).count(), all.len());
    assert!(shown.starts_with("consensus\n  raft "), "{shown}");
    let raft = text(&output(&folder, &["list", "systems", "raft"]).stdout);
    assert!(["Ongaro", "snapshot-every", "local-read"].iter().all(|word| raft.contains(word)), "{raft}");
    for wrong in [["list", "systems", "rafft"], ["list", "faults", "kill"]] {
        assert_eq!(output(&folder, &wrong).status.code(), Some(254), "{wrong:?}");
    }
}

#[test]
fn lists_are_there_for_people_and_for_programs() {
    let folder = folder();
    let listed = [
        "systems",
        "workloads",
        "faults",
        "bugs",
        "controls",
        "invariants",
        "roles",
        "probes",
        "checkers",
        "formats",
        "generators",
    ];
    for what in listed {
        let shown = text(&output(&folder, &["list", what]).stdout);
        assert!(!shown.is_empty());
        for line in shown.lines() {
            assert!(line.chars().count() <= 80, "{what}: {line}");
        }
        let json = output(&folder, &["list", what, "--json"]);
        let rows: Vec<Value> = serde_json::from_slice(&json.stdout).unwrap();
        assert!(!rows.is_empty(), "{what}");
        if what == "bugs" {
            for row in rows {
                assert!(["system", "bug", "anomaly"].iter().all(|field| row[field].is_string()), "{row}");
                assert!(row["found_in"] == "live" || row["found_in"] == "sim", "{row}");
            }
        }
    }
    let doctor: Vec<Value> = serde_json::from_slice(&output(&folder, &["doctor", "--json"]).stdout).unwrap();
    assert!(doctor.iter().any(|row| row["check"] == "loopback fabric"));
}

#[test]
fn five_nodes_are_five_processes_while_ops_succeed() {
    let folder = folder();
    let mut child = endless(&folder);
    let nodes = wait_for(|| Some(nodes_of(child.id())).filter(|nodes| nodes.len() == 5));
    let before = wait_for(|| Some(ok_ops(&folder)).filter(|ok| *ok > 0));
    wait_for(|| (ok_ops(&folder) > before).then_some(()));
    assert_eq!(nodes_of(child.id()), nodes, "the same five all the while");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_harness_that_is_killed_leaves_no_process_and_a_readable_history() {
    let folder = folder();
    let mut child = endless(&folder);
    let nodes = wait_for(|| Some(nodes_of(child.id())).filter(|nodes| nodes.len() == 5));
    wait_for(|| (ok_ops(&folder) > 0).then_some(()));
    child.kill().unwrap();
    child.wait().unwrap();
    for pid in nodes {
        wait_for(|| {
            let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            (!text(&command).contains("\0node\0")).then_some(())
        });
    }
    let check = output(&folder, &["check", "runs/latest"]);
    assert_eq!(check.status.code(), Some(0), "{}", text(&check.stderr));
    let report = output(&folder, &["report", "runs/latest"]);
    assert_eq!(report.status.code(), Some(0), "what is there is rendered: {}", text(&report.stderr));
}

#[test]
fn an_interrupted_run_ends_in_order_and_is_at_best_unknown() {
    let folder = folder();
    let child = endless(&folder);
    wait_for(|| (ok_ops(&folder) > 0).then_some(()));
    let interrupted = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(interrupted.success());
    let output = child.wait_with_output().unwrap();
    let stdout = text(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{stdout}{}", text(&output.stderr));
    assert!(stdout.contains("interrupted"), "{stdout}");
    assert!(folder.path().join("runs/latest/report.html").exists());
}

#[test]
fn an_interrupted_comparison_starts_no_further_system() {
    let folder = folder();
    let arguments = ["compare", "raft", "paxos", "--time-limit", "1h", "--nemesis", "none", "--rate", "200"];
    let command = &mut rashomon(folder.path(), &arguments);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    wait_for(|| (ok_ops(&folder) > 0).then_some(()));
    let interrupted = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(interrupted.success());
    let output = child.wait_with_output().unwrap();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(2), "{stdout}{stderr}");
    assert!(stderr.contains("interrupted after 1 of 2 trials"), "{stderr}");
    assert!(stdout.contains("raft") && !stdout.contains("paxos"), "{stdout}");
    assert!(folder.path().join("runs/comparison.csv").exists());
}

#[test]
fn a_history_of_another_tool_is_checked() {
    let folder = folder();
    let mut file = std::fs::File::create(folder.path().join("history.edn")).unwrap();
    writeln!(file, "[{{:process 0, :type :invoke, :f :write, :value 2}}").unwrap();
    writeln!(file, " {{:process 0, :type :ok, :f :write, :value 2}}").unwrap();
    writeln!(file, " {{:process 1, :type :invoke, :f :read, :value nil}}").unwrap();
    writeln!(file, " {{:process 1, :type :ok, :f :read, :value 3}}]").unwrap();
    drop(file);
    let check = output(&folder, &["check", "history.edn", "--model", "cas-register", "--initial", "0"]);
    assert_eq!(check.status.code(), Some(1), "{}", text(&check.stderr));
}

#[test]
fn a_simulated_run_is_repeated_bit_for_bit() {
    let histories = [folder(), folder()].map(|folder| {
        let run = output(&folder, &["sim", "raft", "--seed", "7", "--time-limit", "5s"]);
        assert!(matches!(run.status.code(), Some(0 | 2)), "{}{}", text(&run.stdout), text(&run.stderr));
        let latest = folder.path().join("runs/latest");
        ["history.jsonl", "schedule.jsonl"].map(|file| std::fs::read(latest.join(file)).unwrap())
    });
    assert!(histories[0][0].len() > 10_000, "something happened");
    assert_eq!(histories[0], histories[1]);
}

#[test]
fn a_seeded_bug_is_found_in_simulation_and_its_seed_replays() {
    let folder = folder();
    let swept = output(
        &folder,
        &["sim", "raft", "--seeds", "500", "--bug", "leader-counts-twice", "--no-shrink", "--json"],
    );
    let report: Value = serde_json::from_slice(&swept.stdout).unwrap();
    assert_eq!(swept.status.code(), Some(1), "{report}{}", text(&swept.stderr));
    let cases = report["cases"].as_array().unwrap();
    let invalid = cases.iter().find(|case| case["valid"] == "invalid").unwrap();
    let again = invalid["command"].as_str().unwrap().to_owned();
    let words: Vec<&str> = again.split_whitespace().skip(1).chain(["--no-shrink"]).collect();
    let replayed = output(&folder, &words);
    assert_eq!(replayed.status.code(), Some(1), "{again}: {}", text(&replayed.stdout));
    assert!(folder.path().join("runs/latest/report.html").exists());
    let clean = output(&folder, &["sim", "raft", "--seeds", "20"]);
    assert_eq!(clean.status.code(), Some(0), "{}", text(&clean.stdout));
}

/// A sweep of which one of the first seeds fails, whatever profile each would draw.
const FAILING: [&str; 15] = [
    "sim",
    "raft",
    "--seeds",
    "200",
    "--bug",
    "leader-counts-twice",
    "--time-limit",
    "3s",
    "--nodes",
    "5",
    "--rate",
    "300",
    "--nemesis",
    "partition",
    "--nemesis-interval=400ms",
];

#[test]
fn a_failing_seed_is_shrunk_and_its_schedule_repeats_the_run() {
    let folder = folder();
    let swept = output(&folder, &FAILING);
    let stdout = text(&swept.stdout);
    assert_eq!(swept.status.code(), Some(1), "{stdout}{}", text(&swept.stderr));
    assert!(stdout.contains("shrunk  faults") && stdout.contains("--schedule"), "{stdout}");
    let latest = std::fs::canonicalize(folder.path().join("runs/latest")).unwrap();
    for file in ["shrunk.json", "trace.json", "report.html", "original/history.jsonl", "original/report.html"]
    {
        assert!(latest.join(file).exists(), "{file} is missing");
    }
    let schedule = latest.join("shrunk.json");
    let history = std::fs::read(latest.join("history.jsonl")).unwrap();
    for _ in 0..2 {
        let again = output(&folder, &["sim", "raft", "--schedule", schedule.to_str().unwrap()]);
        assert_eq!(again.status.code(), Some(1), "{}{}", text(&again.stdout), text(&again.stderr));
        let latest = folder.path().join("runs/latest");
        assert_eq!(std::fs::read(latest.join("history.jsonl")).unwrap(), history);
        assert_eq!(std::fs::read(latest.join("shrunk.json")).unwrap(), std::fs::read(&schedule).unwrap());
    }
    // Against processes its faults are injected at their times, and a message names what cannot be repeated.
    let live = output(&folder, &["test", "--schedule", schedule.to_str().unwrap(), "--times", "2"]);
    assert!(matches!(live.status.code(), Some(0..=2)), "{}{}", text(&live.stdout), text(&live.stderr));
    assert!(text(&live.stderr).contains("only virtual time can"), "{}", text(&live.stderr));
    assert!(text(&live.stdout).contains("2 cases: "), "{}", text(&live.stdout));
}

#[test]
fn a_failing_seed_is_not_shrunk_with_no_shrink() {
    let folder = folder();
    let swept = output(&folder, &[&FAILING[..], &["--no-shrink", "--json"]].concat());
    let report: Value = serde_json::from_slice(&swept.stdout).unwrap();
    let cases = report["cases"].as_array().unwrap();
    let kept = cases.iter().find(|case| case["run"].is_string()).unwrap();
    assert_eq!((swept.status.code(), &kept["details"]["shrunk"]), (Some(1), &Value::Null), "{report}");
    let run = folder.path().join(kept["run"].as_str().unwrap());
    assert!(run.join("trace.json").exists() && !run.join("shrunk.json").exists());
}

#[test]
fn a_bad_schedule_exits_254_and_names_file_line_and_reason() {
    let folder = folder();
    let plan = r#""plan":{"version":1,"system":"raft"}"#;
    written(&folder, "ops.json", &format!("{{\"version\":1,\n{plan},\n\"ops\":[\n{{\"at\":\"1s\"}}]}}"));
    written(&folder, "version.json", "{\n\"version\": 9,\n\"stanzas\": []}");
    written(&folder, "good.json", &format!("{{\"version\":1,{plan}}}"));
    let cases: [(&[&str], &str); 6] = [
        (&["sim", "--schedule", "ops.json"], "ops.json:4: missing field `process`"),
        (&["test", "--schedule", "version.json"], "version.json:2: version 9 of the schedule format"),
        (&["sim", "--schedule", "nowhere.json"], "nowhere.json"),
        (&["sim", "paxos", "--schedule", "good.json"], "good.json is a schedule for raft"),
        (&["sim", "--schedule", "good.json", "--nodes", "3"], "--nodes cannot be used with --schedule"),
        (&["sim", "--schedule", "good.json", "--seeds", "3"], "--seeds"),
    ];
    for (arguments, expected) in cases {
        let output = output(&folder, arguments);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(254), "{arguments:?}: {stderr}");
        assert!(stderr.contains(expected), "{arguments:?} says: {stderr}");
    }
}

#[test]
fn a_sweep_lists_each_finding_once_and_keeps_its_simplest_run() {
    let folder = folder();
    let few = FAILING.map(|word| if word == "200" { "30" } else { word });
    let swept = output(&folder, &[&few[..], &["--no-shrink", "--json", "--keep-going"]].concat());
    let report: Value = serde_json::from_slice(&swept.stdout).unwrap();
    let cases = report["cases"].as_array().unwrap();
    let invalid: Vec<&Value> = cases.iter().filter(|case| case["finding"].is_string()).collect();
    let findings: std::collections::BTreeSet<&str> =
        invalid.iter().filter_map(|case| case["finding"].as_str()).collect();
    let kept: Vec<&&Value> = invalid.iter().filter(|case| case["run"].is_string()).collect();
    assert!(!kept.is_empty() && kept.len() == findings.len().min(5), "{report}");
    for run in kept {
        let same = invalid.iter().filter(|case| case["finding"] == run["finding"]);
        assert_eq!(same.filter_map(|case| case["events"].as_u64()).min(), run["events"].as_u64());
    }
}

#[test]
fn a_search_for_a_bug_that_shows_in_some_runs_needs_failures_and_commits() {
    let folder = folder();
    let cases: [(&[&str], &str); 4] = [
        (&["test", "raft", "--until-sure", "99%"], "--failed <K/N>"),
        (&["test", "raft", "--until-sure", "99%", "--failed", "0/9"], "cannot be seen to be gone"),
        (&["test", "raft", "--until-sure", "99%", "--failed", "9/3"], "such as 3/40"),
        (&["bisect", "good", "raft", "--", "true"], "`good` is not GOOD..BAD"),
    ];
    for (arguments, expected) in cases {
        let output = output(&folder, arguments);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(254), "{arguments:?}: {stderr}");
        assert!(stderr.contains(expected), "{arguments:?} says: {stderr}");
    }
}

#[test]
fn the_zoo_reports_what_was_found_and_missed() {
    let folder = folder();
    let zoo = output(&folder, &["zoo", "echo", "--seeds", "3", "--json"]);
    assert_eq!(zoo.status.code(), Some(0), "{}", text(&zoo.stderr));
    let suite: Value = serde_json::from_slice(&zoo.stdout).unwrap();
    assert_eq!(
        (&suite["valid"], &suite["cases"][0]["details"]["outcome"]),
        (&"valid".into(), &"expected".into())
    );
    // One seed is not enough for the rarer bugs.
    let hasty = output(&folder, &["zoo", "raft", "--seeds", "1"]);
    assert_eq!(hasty.status.code(), Some(1), "{}", text(&hasty.stdout));
    assert!(text(&hasty.stdout).contains("MISSED"));
}

#[test]
fn allowed_behaviour_is_shown_and_not_reported() {
    let folder = folder();
    let run = output(&folder, &["sim", "primary_backup", "--control", "replaced-and-unaware", "--seed", "1"]);
    assert_eq!(run.status.code(), Some(0), "{}", text(&run.stdout));
    assert!(text(&run.stdout).contains("allowed: replaced-and-unaware, seen"), "{}", text(&run.stdout));
    let unknown =
        output(&folder, &["sim", "primary_backup", "--control", "replaced-and-aware", "--seed", "1"]);
    assert_eq!(unknown.status.code(), Some(254));
    assert!(text(&unknown.stderr).contains("did you mean `replaced-and-unaware`?"));
}

#[test]
fn a_run_is_replayed_with_the_faults_that_were_injected() {
    let folder = folder();
    // With this seed the last kill is well before the end: one at the very end is outrun by it the second time.
    let kills = ["test", "raft", "--time-limit", "3s", "--nemesis", "kill", "--nemesis-interval", "600ms"];
    let kills = [&kills[..], &["--seed", "11"]].concat();
    let first = output(&folder, &kills);
    assert!(first.status.success(), "{}{}", text(&first.stdout), text(&first.stderr));
    let struck = |run: &Path| -> Vec<Value> {
        let schedule = std::fs::read_to_string(run.join("schedule.jsonl")).unwrap();
        let entries = schedule.lines().skip(1).map(|line| serde_json::from_str::<Value>(line).unwrap());
        entries.filter(|entry| entry["event"] == "intent").map(|entry| entry["disruption"].clone()).collect()
    };
    let original = std::fs::canonicalize(folder.path().join("runs/latest")).unwrap();
    let again = output(&folder, &["test", "--replay", original.to_str().unwrap(), "--times", "2"]);
    assert!(again.status.success(), "{}{}", text(&again.stdout), text(&again.stderr));
    assert!(text(&again.stdout).contains("2 cases: 2 valid"), "{}", text(&again.stdout));
    let replayed = folder.path().join("runs/latest");
    assert_eq!(struck(&original), struck(&replayed));
    assert!(!struck(&original).is_empty());
}

#[test]
fn isolation_levels_are_printed() {
    let folder = folder();
    let skew = "{:index 0 :type :invoke :process 0 :f :txn :value [[:r 8 nil] [:append 9 1]]}\n\
                {:index 1 :type :invoke :process 1 :f :txn :value [[:r 9 nil] [:append 8 1]]}\n\
                {:index 2 :type :ok :process 0 :f :txn :value [[:r 8 []] [:append 9 1]]}\n\
                {:index 3 :type :ok :process 1 :f :txn :value [[:r 9 []] [:append 8 1]]}\n";
    written(&folder, "skew.edn", skew);
    let check = output(&folder, &["check", "skew.edn", "--model", "list-append", "--levels"]);
    assert_eq!(check.status.code(), Some(1), "{}", text(&check.stderr));
    let stdout = text(&check.stdout);
    let row = |name: &str| stdout.lines().find(|line| line.starts_with(name)).unwrap_or_default().to_owned();
    assert_eq!(row("snapshot-isolation").split_whitespace().nth(3), Some("holds"), "{stdout}");
    assert_eq!(row("serializable").split_whitespace().nth(1), Some("violated"), "{stdout}");
    let isolation = ["check", "skew.edn", "--isolation", "strong-snapshot-isolation"];
    assert_eq!(output(&folder, &isolation).status.code(), Some(0));
    let wrong = output(&folder, &["check", "skew.edn", "--isolation", "serialisable"]);
    assert_eq!(wrong.status.code(), Some(254));
    assert!(text(&wrong.stderr).contains("is not an isolation level"), "{}", text(&wrong.stderr));
}

#[test]
fn a_closed_pipe_is_no_failure_and_a_full_disk_is_one() {
    let folder = folder();
    for words in [&["list", "bugs"][..], &["list", "bugs", "--json"]] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let ended = rashomon(folder.path(), words).stdout(writer).output().unwrap();
        assert_eq!((ended.status.code(), text(&ended.stderr)), (Some(0), String::new()));
        let full = std::fs::File::create("/dev/full").unwrap();
        let ended = rashomon(folder.path(), words).stdout(full).output().unwrap();
        assert_eq!(ended.status.code(), Some(255));
        assert!(text(&ended.stderr).starts_with("error: standard output: No space left"), "{ended:?}");
    }
    // Standard error may be full, too.
    let full = std::fs::File::create("/dev/full").unwrap();
    let ended =
        rashomon(folder.path(), &["sim", "raft", "--seed", "1", "-t", "1s"]).stderr(full).output().unwrap();
    assert!(matches!(ended.status.code(), Some(0 | 2)), "{ended:?}");
}
