//! The binary as its users meet it: one test for each exit code, and for each promise about processes.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Child;

use macro_rules_attribute::apply;
use rashomon_core::History;
use serde_json::Value;
use tempfile::TempDir;

use crate::cases::cases;
use crate::live_test;
use crate::support::arguments::{Arguments, words};
use crate::support::{command, interrupt, run, wait};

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
        if parent_pid == Some(parent)
            && state != Some("Z")
            && String::from_utf8_lossy(&command).contains("\0node\0")
        {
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
        // A busy loop would take a core from other tests.
        std::thread::sleep(std::time::Duration::from_millis(10));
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
    let arguments = "test raft --time-limit 1h --nemesis none --rate 200";
    command(folder, arguments).spawn().unwrap()
}

#[apply(live_test!)]
fn a_valid_run_exits_0_and_leaves_all_its_files() {
    let folder = folder();
    let stdout = run(&folder, "test raft --time-limit 1s --rate 50 --nemesis none --seed 5").exits(0).stdout;
    assert!(stdout.starts_with("VALID"), "{stdout}");
    let latest = folder.path().join("runs/latest");
    let files = [
        "plan.json",
        "history.jsonl",
        "schedule.jsonl",
        "network.json",
        "trace.jsonl",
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
    let verdict: Value =
        run(&folder, "test --plan runs/latest/plan.json --time-limit 1s --json").exits(0).json();
    assert!(verdict["totals"]["ok"].as_u64().unwrap() > 0);
    run(&folder, "check runs/latest").exits(0);
    run(&folder, "report runs/latest").exits(0);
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
    let stdout = run(&folder, "check stale.jsonl --report stale.html").exits(1).stdout;
    assert!(stdout.starts_with("INVALID") && stdout.contains("because"), "{stdout}");
    assert!(folder.path().join("stale.html").exists());
}

#[apply(live_test!)]
fn a_run_without_the_requested_faults_exits_2() {
    let folder = folder();
    let plan = r#"{"version":1,"system":"raft","time-limit":"1s",
                   "nemesis":{"script":[{"at":"1h","do":{"fault":"kill"}}]}}"#;
    written(&folder, "late.json", plan);
    let stdout = run(&folder, "test --plan late.json").exits(2).stdout;
    assert!(
        stdout.starts_with("UNKNOWN") && stdout.contains("kill was planned and never injected"),
        "{stdout}"
    );
}

#[test]
fn a_history_without_ops_exits_2() {
    let folder = folder();
    written(&folder, "empty.jsonl", "{\"rashomon\":\"history\",\"version\":1}\n");
    run(&folder, "check empty.jsonl --model register").exits(2);
}

#[apply(live_test!)]
fn bad_input_exits_254_and_names_file_line_and_reason() {
    let folder = folder();
    written(&folder, "plan.json", "{\"version\":1,\n\"system\":\"raft\",\n\"workload\":\"registr\"}");
    written(&folder, "torn.jsonl", "{\"rashomon\":\"history\",\"version\":1}\n{\"index\":0}\n");
    std::fs::write(folder.path().join("binary"), [0x89, 0xfe, 0x00]).unwrap();
    let cases: [(&str, &str); 18] = [
        ("test rafft", "unknown system `rafft`; did you mean `raft`?"),
        ("test raft --bug local-raed", "did you mean `local-read`?"),
        ("test raft --nemesis partitoin", "--nemesis: unknown fault `partitoin`; did you mean `partition`?"),
        ("test raft --workload sett", "did you mean `set`?"),
        ("test raft --nodes 0", "0 nodes"),
        ("test raft --time-limit soon", "soon"),
        ("test raft --set snapshot-every", "is not NAME=VALUE"),
        ("test --plan plan.json", "plan.json:3: unknown workload `registr` of raft"),
        ("test --plan nowhere.json", "nowhere.json"),
        ("check torn.jsonl", "torn.jsonl:2: missing field"),
        ("check binary", "binary:1: this is not text"),
        ("sim raft --fabric tun", "`sim` cannot use --fabric"),
        ("chekc", "check"),
        ("test raft --rate -1", "invalid value '-1' for '--rate <RATE>'"),
        ("sim raft --seeds -1", "invalid value '-1' for '--seeds <N>'"),
        ("sim raft --seeds 4 --shard 5/4", "`5/4` is not a shard such as 2/4"),
        ("test raft --shard 1/4", "--seeds"),
        ("merge nowhere", "nowhere: reading: No such file"),
    ];
    for (arguments, expected) in cases {
        run(&folder, arguments).exits(254).logs(expected);
    }
}

#[apply(live_test!)]
fn a_harness_that_cannot_work_exits_255_and_says_why() {
    let folder = folder();
    run(&folder, "test raft --out /proc/runs --junit junit.xml").exits(255).logs("/proc/runs");
    assert!(std::fs::read_to_string(folder.path().join("junit.xml")).unwrap().contains("/proc/runs"));
}

#[apply(live_test!)]
fn help_and_version_exit_0() {
    let folder = folder();
    for arguments in ["--help", "--version", "test --help", "check --help"] {
        run(&folder, arguments).exits(0);
    }
    let help = run(&folder, "test --help").stdout;
    for flag in
        ["--nodes", "--workload", "--nemesis", "--time-limit", "--rate", "--seed", "--bug", "--plan", "--out"]
    {
        assert!(help.contains(flag), "{flag} is not in the help");
    }
}

#[apply(live_test!)]
fn every_flag_of_test_has_a_heading() {
    let help = run(folder(), "test --help").stdout;
    let others = help.split_once("\nOptions:\n").unwrap().1.split_once(":\n").unwrap().0;
    assert_eq!(others.matches(" --").count(), 3, "only the global flags belong here:\n{others}");
}

#[test]
fn completions_have_commands_and_flags() {
    for shell in ["bash", "zsh", "fish"] {
        let script = run(folder(), &format!("completions {shell}")).stdout;
        assert!(script.contains("explore") && script.contains("nemesis-interval"), "{shell}");
    }
}

#[apply(live_test!)]
fn help_texts_name_pages_that_the_binary_has() {
    let folder = folder();
    // The completions of zsh contain the short help of every command and flag.
    let commands = ["completions zsh", "test --help", "check --help", "shell --help", "shrink --help"];
    let help = commands.map(|command| run(&folder, command).stdout).concat();
    assert!(!help.contains("docs/"), "a help text needs a clone");
    let pattern = regex_lite::Regex::new(r"`rashomon\s+docs\s+([\w/-]+)").unwrap();
    let pages: Vec<&str> = pattern.captures_iter(&help).map(|found| found.get(1).unwrap().as_str()).collect();
    assert!(pages.contains(&"plans"), "{pages:?}");
    for page in pages.into_iter().chain(["../reference/plans.md#faults"]) {
        assert!(run(&folder, &format!("docs {page}")).stdout.starts_with("# "), "{page}");
    }
    run(&folder, "docs lans").exits(254);
}

#[test]
fn a_system_has_one_line_and_details_by_name() {
    let folder = folder();
    let all: Vec<Value> = run(&folder, "list systems --json").json();
    let shown = run(&folder, "list systems").stdout;
    assert_eq!(shown.lines().filter(|line| line.starts_with("  ")).count(), all.len());
    assert!(shown.starts_with("consensus\n  raft "), "{shown}");
    let raft = run(&folder, "list systems raft").stdout;
    assert!(["Ongaro", "snapshot-every", "local-read"].iter().all(|word| raft.contains(word)), "{raft}");
    for wrong in ["list systems rafft", "list faults kill"] {
        run(&folder, wrong).exits(254);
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
        "behaviours",
        "invariants",
        "roles",
        "probes",
        "checkers",
        "formats",
        "generators",
    ];
    for what in listed {
        let shown = run(&folder, &format!("list {what}")).stdout;
        assert!(!shown.is_empty());
        for line in shown.lines() {
            assert!(line.chars().count() <= 80, "{what}: {line}");
        }
        let rows: Vec<Value> = run(&folder, &format!("list {what} --json")).json();
        assert!(!rows.is_empty(), "{what}");
        if what == "bugs" {
            for row in rows {
                assert!(["system", "bug", "anomaly"].iter().all(|field| row[field].is_string()), "{row}");
                assert!(row["found_in"] == "live" || row["found_in"] == "sim", "{row}");
            }
        }
    }
    let doctor: Vec<Value> = run(&folder, "doctor --json").json();
    assert!(doctor.iter().any(|row| row["check"] == "loopback network"));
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
            (!String::from_utf8_lossy(&command).contains("\0node\0")).then_some(())
        });
    }
    run(&folder, "check runs/latest").exits(2).prints("did not finish");
    run(&folder, "check runs/latest/history.jsonl").exits(0);
    run(&folder, "report runs/latest").exits(0);
}

#[test]
fn an_interrupted_run_ends_in_order_and_is_at_best_unknown() {
    let folder = folder();
    let child = endless(&folder);
    wait_for(|| (ok_ops(&folder) > 0).then_some(()));
    let stdout = interrupt(child).exits(2).stdout;
    assert!(stdout.contains("interrupted"), "{stdout}");
    assert!(folder.path().join("runs/latest/report.html").exists());
}

#[test]
fn an_interrupted_comparison_starts_no_further_system() {
    let folder = folder();
    let arguments = "compare raft paxos --time-limit 1h --nemesis none --rate 200";
    let child = command(&folder, arguments).spawn().unwrap();
    let history = || std::fs::read_to_string(folder.path().join("runs/latest/latest/history.jsonl")).ok();
    wait_for(|| history().filter(|history| history.contains(r#""type":"ok""#)));
    let output = interrupt(child).exits(2);
    let (stdout, stderr) = (output.stdout, output.stderr);
    assert!(stderr.contains("interrupted after 1 of 2 runs"), "{stderr}");
    assert!(stdout.contains("raft") && !stdout.contains("paxos"), "{stdout}");
    assert!(folder.path().join("runs/latest/comparison.csv").exists());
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
    run(&folder, "check history.edn --model cas-register --initial 0").exits(1);
}

#[test]
fn a_simulated_run_is_repeated_bit_for_bit() {
    let histories = [folder(), folder()].map(|folder| {
        let ended = run(&folder, "sim raft --seed 7 --time-limit 5s");
        assert!(matches!(ended.code, Some(0 | 2)), "{}{}", ended.stdout, ended.stderr);
        let latest = folder.path().join("runs/latest");
        ["history.jsonl", "schedule.jsonl"].map(|file| std::fs::read(latest.join(file)).unwrap())
    });
    assert!(histories[0][0].len() > 10_000, "something happened");
    assert_eq!(histories[0], histories[1]);
}

#[test]
fn a_seeded_bug_is_found_in_simulation_and_its_seed_replays() {
    let folder = folder();
    let report: Value =
        run(&folder, "sim raft --seeds 500 --bug leader-counts-twice --no-shrink --json").exits(1).json();
    let invalid = report["cases"].as_array().unwrap().iter().find(|case| case["valid"] == "invalid").unwrap();
    run(&folder, Arguments::of_stored(invalid["command"].as_str().unwrap()).words("--no-shrink")).exits(1);
    assert!(folder.path().join("runs/latest/report.html").exists());
    run(&folder, &format!("sim raft --seeds {}", cases(2))).exits(0);
}

/// A sweep of which one of the first seeds fails, whatever profile each would draw.
const FAILING: &str = "sim raft --seeds 200 --bug leader-counts-twice --time-limit 3s --nodes 5 \
                       --rate 300 --nemesis partition --nemesis-interval=400ms";

#[apply(live_test!)]
fn a_failing_seed_is_shrunk_and_its_schedule_repeats_the_run() {
    let folder = folder();
    let stdout = run(&folder, FAILING).exits(1).stdout;
    assert!(stdout.contains("shrunk  faults") && stdout.contains("--plan"), "{stdout}");
    let latest = std::fs::canonicalize(folder.path().join("runs/latest")).unwrap();
    for file in
        ["shrunk.json", "trace.jsonl", "report.html", "original/history.jsonl", "original/report.html"]
    {
        assert!(latest.join(file).exists(), "{file} is missing");
    }
    let schedule = latest.join("shrunk.json");
    let history = std::fs::read(latest.join("history.jsonl")).unwrap();
    for _ in 0..2 {
        run(&folder, words("sim raft --plan").path(&schedule)).exits(1);
        let latest = folder.path().join("runs/latest");
        assert_eq!(std::fs::read(latest.join("history.jsonl")).unwrap(), history);
        assert_eq!(std::fs::read(latest.join("shrunk.json")).unwrap(), std::fs::read(&schedule).unwrap());
    }
    // Against processes its faults are injected at their times, and a message names what cannot be repeated.
    let live = run(&folder, words("test --times 2 --plan").path(&schedule));
    assert!(matches!(live.code, Some(0..=2)), "{}{}", live.stdout, live.stderr);
    assert!(live.stderr.contains("only virtual time can"), "{}", live.stderr);
    assert!(live.stdout.contains("2 cases: "), "{}", live.stdout);
}

#[apply(live_test!)]
fn a_budget_runs_seeds_until_it_ends() {
    let suite: Value = run(folder(), "sim echo --time-limit 1s --rate 20 --budget 3s --jobs 1 --json").json();
    assert!(suite["cases"].as_array().unwrap().len() > 1);
    let ended = run(folder(), "test echo --nemesis none --time-limit 1s --budget 10m --seeds 2");
    ended.prints("2 cases");
}

#[test]
fn a_budget_does_not_change_a_simulation() {
    let ended = run(folder(), &format!("{FAILING} --budget 3s --no-shrink"));
    assert!(!ended.stdout.contains("not deterministic"), "{}", ended.stdout);
}

#[apply(live_test!)]
fn a_budget_that_is_too_short_is_refused_with_the_time_that_is_needed() {
    for (command, needed) in [
        ("sim raft --budget 1s", "a sweep with its report needs at least 2s"),
        ("test raft --budget 5s", "one fault, with its start and its checks, needs at least 8s"),
        ("test raft --budget 10s -t 10s", "of 10s, with its start and its checks, needs at least 15s"),
        ("explore raft --black-box --budget 10s", "needs at least 16s"),
        ("explore raft --budget 10s", "needs at least 16s"),
        ("explore raft -t 20m", "--time-limit of 1200s"),
    ] {
        run(folder(), command).exits(254).logs(needed);
    }
}

#[test]
fn only_a_sweep_varies_a_plan_file_and_its_commands_repeat_their_cases() {
    let folder = folder();
    written(&folder, "short.toml", "version = 1\nsystem = 'raft'\ntime-limit = '2s'\nrate = 20");
    let ended = run(&folder, "sim --plan short.toml --seed 4");
    ended.logs("5 nodes, 20/s from 10 clients");
    let stored = std::fs::read(folder.path().join("runs/latest/plan.json")).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&stored).unwrap()["options"], Value::Null);

    let without_times = |mut case: Value| {
        case.as_object_mut().unwrap().retain(|name, _| !["started", "seconds"].contains(&name.as_str()));
        case
    };
    let suite: Value = run(&folder, "sim --plan short.toml --seeds 3 --json").json();
    for case in suite["cases"].as_array().unwrap() {
        let command = Arguments::of_stored(case["command"].as_str().unwrap());
        let again: Value = run(&folder, command.words("--json")).json();
        assert_eq!(without_times(again["cases"][0].clone()), without_times(case.clone()));
    }
}

#[test]
fn a_failing_seed_is_not_shrunk_with_no_shrink() {
    let folder = folder();
    let swept = run(&folder, &format!("{FAILING} --no-shrink --json"));
    let report: Value = swept.json();
    let cases = report["cases"].as_array().unwrap();
    let kept = cases.iter().find(|case| case["run"].is_string()).unwrap();
    assert_eq!((swept.code, &kept["details"]["shrunk"]), (Some(1), &Value::Null), "{report}");
    let run = folder.path().join(kept["run"].as_str().unwrap());
    assert!(run.join("trace.jsonl").exists() && !run.join("shrunk.json").exists());
}

#[apply(live_test!)]
fn a_bad_schedule_exits_254_and_names_file_line_and_reason() {
    let folder = folder();
    let plan = r#""plan":{"version":1,"system":"raft"}"#;
    written(&folder, "ops.json", &format!("{{\"version\":1,\n{plan},\n\"ops\":[\n{{\"at\":\"1s\"}}]}}"));
    written(&folder, "version.json", "{\n\"version\": 9,\n\"plan\": {}, \"stanzas\": []}");
    written(&folder, "good.json", &format!("{{\"version\":1,{plan}}}"));
    let cases: [(&str, &str); 6] = [
        ("sim --plan ops.json", "ops.json:4: missing field `process`"),
        ("test --plan version.json", "version.json:2: version 9 of the schedule format"),
        ("sim --plan nowhere.json", "nowhere.json"),
        ("sim paxos --plan good.json", "good.json is a schedule for raft"),
        ("sim --plan good.json --nodes 3", "--nodes cannot be used with the schedule"),
        ("sim --plan good.json --seeds 3", "--seeds"),
    ];
    for (arguments, expected) in cases {
        run(&folder, arguments).exits(254).logs(expected);
    }
}

#[test]
fn a_sweep_lists_each_finding_once_and_keeps_its_simplest_run() {
    let folder = folder();
    let few = FAILING.replace("200", "10");
    let report: Value = run(&folder, &format!("{few} --no-shrink --no-trace --json --keep-going")).json();
    let cases = report["cases"].as_array().unwrap();
    let invalid: Vec<&Value> =
        cases.iter().filter(|case| case["findings"][0]["signature"].is_string()).collect();
    let findings: std::collections::BTreeSet<&str> =
        invalid.iter().filter_map(|case| case["findings"][0]["signature"].as_str()).collect();
    let kept: Vec<&&Value> = invalid.iter().filter(|case| case["run"].is_string()).collect();
    assert!(invalid.len() > findings.len(), "no finding has several runs: {report}");
    assert!(!kept.is_empty() && kept.len() == findings.len().min(5), "{report}");
    for run in kept {
        let same =
            invalid.iter().filter(|case| case["findings"][0]["signature"] == run["findings"][0]["signature"]);
        assert_eq!(
            same.filter_map(|case| case["findings"][0]["events"].as_u64()).min(),
            run["findings"][0]["events"].as_u64()
        );
    }
}

#[test]
fn the_zoo_reports_what_was_found_and_missed() {
    let folder = folder();
    let suite: Value = run(&folder, "zoo echo --seeds 3 --json").exits(0).json();
    assert_eq!(
        (&suite["valid"], &suite["cases"][0]["details"]["outcome"]),
        (&"valid".into(), &"expected".into())
    );
    // One seed is not enough for the rarer bugs.
    run(&folder, "zoo raft --seeds 1").exits(1).prints("MISSED");
}

#[test]
fn allowed_behaviour_is_shown_and_not_reported() {
    let folder = folder();
    run(&folder, "sim primary_backup --behaviour replaced-and-unaware --seed 1")
        .exits(0)
        .prints("allowed by the design:\n  - replaced-and-unaware, seen");
    run(&folder, "sim primary_backup --behaviour replaced-and-aware --seed 1")
        .exits(254)
        .logs("did you mean `replaced-and-unaware`?");
}

#[apply(live_test!)]
fn a_run_is_replayed_with_the_faults_that_were_injected() {
    let folder = folder();
    // With this seed the last kill is well before the end: one at the very end is outrun by it the second
    // time.
    let kills = "test raft --time-limit 3s --rate 50 --nemesis kill --nemesis-interval 600ms --seed 11";
    run(&folder, kills).exits(0);
    // The number of nodes that each kill has hit.
    let struck = |run: &Path| -> Vec<usize> {
        let schedule = std::fs::read_to_string(run.join("schedule.jsonl")).unwrap();
        let entries = schedule.lines().skip(1).map(|line| serde_json::from_str::<Value>(line).unwrap());
        entries.filter_map(|entry| entry["disruption"]["nodes"].as_array().map(Vec::len)).collect()
    };
    let original = std::fs::canonicalize(folder.path().join("runs/latest")).unwrap();
    run(&folder, words("test --times 2 --replay").path(&original)).exits(0).prints("2 cases: 2 valid");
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
    let stdout = run(&folder, "check skew.edn --model list-append --levels").exits(1).stdout;
    let row = |name: &str| stdout.lines().find(|line| line.starts_with(name)).unwrap_or_default().to_owned();
    assert_eq!(row("snapshot-isolation").split_whitespace().nth(3), Some("holds"), "{stdout}");
    assert_eq!(row("serializable").split_whitespace().nth(1), Some("violated"), "{stdout}");
    let isolation = "check skew.edn --isolation strong-snapshot-isolation";
    run(&folder, isolation).exits(0);
    run(&folder, "check skew.edn --isolation serialisable").exits(254).logs("is not an isolation level");
}

#[test]
fn a_closed_pipe_is_no_failure_and_a_full_disk_is_one() {
    let folder = folder();
    for words in ["list bugs", "list bugs --json"] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let ended = wait(command(&folder, words).stdout(writer).spawn().unwrap());
        assert_eq!((ended.code, ended.stderr), (Some(0), String::new()));
        let full = std::fs::File::create("/dev/full").unwrap();
        let ended = wait(command(&folder, words).stdout(full).spawn().unwrap()).exits(255);
        assert!(ended.stderr.starts_with("error: standard output: No space left"), "{ended:?}");
    }
    // Standard error may be full, too.
    let full = std::fs::File::create("/dev/full").unwrap();
    let ended = wait(command(&folder, "sim echo --seed 1 -t 1s").stderr(full).spawn().unwrap());
    assert!(matches!(ended.code, Some(0 | 2)), "{ended:?}");
}
