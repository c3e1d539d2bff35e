//! Commands with several systems, and `--baseline`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::{command, interrupt, run, store};

/// Flags for short simulations.
const SHORT: &str = "--time-limit 2s --rate 50";
/// A sweep in which a seeded bug shows.
const BUGGY: &str = "sim raft --bug leader-counts-twice --seeds 200 --time-limit 3s --no-shrink --no-trace";

fn read(folder: impl AsRef<Path>, file: &str) -> String {
    fs::read_to_string(folder.as_ref().join(file)).unwrap()
}

fn first_lines(text: &str) -> String {
    text.lines().take(5).flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

fn names(suite: &Value) -> Vec<&str> {
    store::list(&suite["cases"]).filter_map(|case| case["name"].as_str()).collect()
}

#[test]
fn a_family_skips_the_systems_without_the_workload_and_expects_redlock_to_fail() {
    let folder = tempfile::tempdir().unwrap();
    let files = "--junit junit.xml --summary summary.md";
    run(&folder, &format!("sim services --workload lock --seeds 3 {SHORT} {files}"))
        .exits(0)
        .prints("KNOWN  sim services: 1 of 2 systems valid; expected failure of redlock; 5 skipped")
        .prints("expected: redlock fails by design")
        .prints("skipped: echo: unknown workload `lock` of echo");
    let junit = read(&folder, "junit.xml");
    assert!(junit.contains("name=\"redlock seed 2\"") && junit.contains("name=\"saga\""), "{junit}");
    assert!(!junit.contains("<failure"), "{junit}");
    assert!(read(&folder, "summary.md").contains("| redlock | expected | 3 |"));

    run(&folder, &format!("sim lock redlock --nemesis none --seeds 1 {SHORT}"))
        .exits(0)
        .prints("redlock fails by design, but none of its anomalies appeared");
}

#[apply(live_test!)]
fn a_named_system_is_never_skipped_and_one_must_be_left() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, error) in [
        ("sim services echo --workload lock", "echo: --workload: unknown workload `lock`"),
        ("test consensus --workload lock", "no system is left"),
        ("explore raft paxso", "did you mean `paxos`?"),
        ("explore --all --budget 20s --jobs 1", "systems in turn"),
        ("sim raft --all", "cannot be used with"),
    ] {
        run(&folder, arguments).exits(254).logs(error);
    }
    assert!(!folder.path().join("runs").exists());
}

#[test]
fn the_first_line_names_every_invalid_system() {
    let folder = tempfile::tempdir().unwrap();
    let sim = format!("sim raft paxos --seeds 3 --nemesis none --max-p99 1us --jobs 1 --no-shrink {SHORT}");
    run(&folder, &sim)
        .exits(1)
        .prints("INVALID  sim raft paxos: violations in raft, paxos;")
        .prints("(raft seed 0)")
        .prints("(paxos seed 0)");
    assert!(read(&folder, "runs/index.html").contains("new</span> paxos: "));
}

#[test]
fn shards_divide_the_systems_and_are_merged() {
    let folder = tempfile::tempdir().unwrap();
    let shard = |index: u32| -> Value {
        let sim = format!("sim echo lock queue --seed 1 --nemesis none {SHORT} --json");
        run(&folder, &format!("{sim} --shard {index}/2 --out {index}")).exits(0).json()
    };
    assert_eq!(names(&shard(1)), ["echo seed 1", "queue seed 1"]);
    assert_eq!(names(&shard(2)), ["lock seed 1"]);
    run(&folder, "merge 1 2").exits(0).prints("VALID  sim echo lock queue: 3 of 3 systems valid");
    run(&folder, "merge 1 --out half").exits(2).prints("no verdict on lock").prints("shard 2/2 is missing");
}

#[test]
fn a_system_that_cannot_start_does_not_stop_the_others() {
    let folder = store::folder("node.command = 'false'", "");
    for (verb, length) in
        [("test", "--time-limit 300ms"), ("explore", "--seeds 1 --time-limit 1s --budget 5m")]
    {
        let arguments =
            format!("{verb} store.toml echo --nemesis none --seed 1 {length} --json --out {verb}");
        let suite: Value = run(&folder, &arguments).exits(2).json();
        assert_eq!(names(&suite), ["store seed 1", "echo seed 1"]);
        assert!(suite["cases"][0]["summary"].as_str().unwrap().contains("did not start"), "{suite}");
        let report = Path::new(suite["cases"][1]["run"].as_str().unwrap()).join("report.html");
        assert!(folder.path().join(report).exists());
    }
}

#[apply(live_test!)]
fn ctrl_c_keeps_the_finished_runs() {
    let folder = tempfile::tempdir().unwrap();
    let test = "test echo lock --seeds 1000 --nemesis none --time-limit 300ms --jobs 1 --json";
    let mut child = command(&folder, test).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("echo seed 0: ")));
    let ended = interrupt(child);
    let suite: Value = ended.json();
    assert_eq!((&suite["status"], names(&suite)[0]), (&"unknown".into(), "echo seed 0"));
    assert!(read(&folder, "runs/index.html").contains("cases did not run"));
}

#[apply(live_test!)]
fn ctrl_c_before_the_end_of_a_budget_gives_no_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let test = "test echo --budget 1m --nemesis none --time-limit 300ms --jobs 1 --seed 0 --json";
    let mut child = command(&folder, test).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("seed 0: ")));
    assert_eq!(interrupt(child).exits(2).json::<Value>()["status"], "unknown");
}

#[test]
fn the_index_counts_all_combinations_that_a_system_supports() {
    let folder = tempfile::tempdir().unwrap();
    let suite: Value =
        run(&folder, &format!("sim raft --seeds 1 --nemesis kill {SHORT} --json")).exits(0).json();
    let count = |field| store::list(&suite["systems"][0][field]).count();
    assert!(count("faults") > 10 && count("workloads") > 1, "{suite}");
    let index = read(&folder, "runs/index.html");
    assert!(index.contains(&format!("raft: 1 of {} combinations", count("faults") * count("workloads"))));
}

#[test]
fn findings_are_compared_with_a_baseline_which_changes_no_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let correct = format!("sim raft echo --seeds 1 --nemesis none {SHORT}");
    run(&folder, &format!("{correct} --out monday")).exits(0);
    let tuesday =
        first_lines(&run(&folder, &format!("{BUGGY} --baseline monday --out tuesday")).exits(1).stdout);
    assert!(tuesday.contains("since monday: 1 new finding (raft: "), "{tuesday}");
    assert!(tuesday.contains("with --bug leader-counts-twice"), "{tuesday}");
    assert!(read(&folder, "tuesday/index.html").contains("since monday: 1 new finding"));
    run(&folder, &format!("{BUGGY} --baseline tuesday"))
        .exits(1)
        .prints("no new finding")
        .prints("still there: ");
    // Other cases have passed, which does not show that the bug is gone.
    let other =
        run(&folder, &format!("{correct} --baseline tuesday")).exits(0).prints("not seen again: raft: ");
    assert!(!other.prints("no earlier results of echo").stdout.contains("fixed"));
    run(&folder, &format!("sim raft --seed 1 --nemesis none {SHORT} --baseline tuesday"))
        .exits(0)
        .prints("not seen again: raft: ");
}

#[test]
fn a_finding_is_fixed_if_its_case_passes() {
    let folder = tempfile::tempdir().unwrap();
    let write_plan = |options: &str| {
        let plan = format!(r#"{{"version": 1, "system": "redlock", "time-limit": "3s", {options}}}"#);
        fs::write(folder.path().join("plan.json"), plan).unwrap();
    };
    let sim = "sim --plan plan.json --seed 1 --no-shrink";
    write_plan(r#""options": {"lease": 200}"#);
    run(&folder, &format!("{sim} --out monday")).exits(1);
    write_plan(r#""options": {"lease": 2000}"#);
    run(&folder, &format!("{sim} --baseline monday"))
        .exits(0)
        .prints("1 fixed")
        .prints("1 case was repeated");
}

#[test]
fn a_case_with_another_plan_fixes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let write_plan = |fields: &str| {
        let plan = format!(r#"{{"version": 1, "system": "redlock", {fields}}}"#);
        fs::write(folder.path().join("plan.json"), plan).unwrap();
    };
    let sim = "sim --plan plan.json --seed 1 --no-shrink";
    write_plan(r#""time-limit": "3s", "options": {"lease": 200}"#);
    run(&folder, &format!("{sim} --out monday")).exits(1);
    write_plan(r#""time-limit": "3100ms", "options": {"lease": 2000}"#);
    run(&folder, &format!("{sim} --baseline monday")).exits(0).prints("1 not seen again");
}

#[test]
fn an_expected_failure_is_the_same_finding_as_that_of_the_system_alone() {
    let folder = tempfile::tempdir().unwrap();
    let flags = "--seeds 2 --time-limit 3s --no-shrink --no-trace";
    run(&folder, &format!("sim redlock {flags} --out alone")).exits(1);
    let both = run(&folder, &format!("sim redlock echo {flags} --baseline alone --out both"));
    assert!(!both.exits(0).prints("no new finding, 1 still there").stdout.contains("not seen again"));
    run(&folder, &format!("sim redlock {flags} --baseline both"))
        .exits(1)
        .prints("no new finding")
        .prints("still there: ");
}

#[apply(live_test!)]
fn a_system_keeps_its_baseline_if_another_file_has_its_name() {
    let folder = store::folder("", "");
    fs::write(folder.path().join("twin.toml"), read(&folder, "store.toml")).unwrap();
    let flags = "--nemesis none --time-limit 300ms --json";
    let missing = |arguments: &str| {
        let suite: Value = run(&folder, &format!("test {arguments} {flags}")).json();
        suite["baseline"]["missing"].to_string()
    };
    run(&folder, &format!("test store.toml {flags} --out one"));
    assert_eq!(missing("store.toml twin.toml --baseline one --out two"), r#"["twin.toml"]"#);
    assert_eq!(missing("twin.toml --baseline two"), "[]");
}

#[apply(live_test!)]
fn a_program_that_is_not_installed_does_not_stop_the_others() {
    let folder = store::folder("node.command = 'no-such-program'", "");
    for (verb, length) in
        [("test", "--time-limit 300ms"), ("explore", "--seeds 1 --time-limit 1s --budget 5m")]
    {
        let arguments = format!("{verb} store.toml echo --nemesis none --seed 1 {length} --json");
        let suite: Value = run(&folder, &arguments).exits(2).json();
        assert_eq!(names(&suite), ["echo seed 1", "store did not start"]);
        assert!(suite["cases"][1]["summary"].as_str().unwrap().contains("no-such-program"), "{suite}");
    }
    fs::write(folder.path().join("wrong.toml"), "nodes = 'three'").unwrap();
    run(&folder, "test wrong.toml echo").exits(254);
}

#[apply(live_test!)]
fn a_suite_that_was_killed_never_looks_valid() {
    let folder = tempfile::tempdir().unwrap();
    let test = "test echo lock --seeds 1000 --nemesis none --time-limit 300ms --jobs 1 --junit junit.xml";
    let mut child = command(&folder, test).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("echo seed 0: ")));
    child.kill().unwrap();
    child.wait().unwrap();
    let problem = "`test echo lock` has not finished";
    let index = read(&folder, "runs/index.html");
    assert!(index.contains(">UNKNOWN<") && index.contains(problem), "{index}");
    assert!(read(&folder, "junit.xml").contains(problem));
    run(&folder, "merge runs").exits(2).prints(problem);
    run(&folder, &format!("sim echo --seeds 1 --nemesis none {SHORT} --baseline runs --out later"))
        .exits(0)
        .prints("incomplete earlier results of echo");
    assert!(read(&folder, "later/index.html").contains(">VALID<"));
}

#[test]
fn a_wrong_baseline_is_refused_before_the_first_run() {
    let folder = tempfile::tempdir().unwrap();
    run(&folder, "sim echo --seeds 1 --time-limit 1s --out echo").exits(0);
    for name in ["empty", "damaged"] {
        fs::create_dir(folder.path().join(name)).unwrap();
    }
    fs::write(folder.path().join("damaged/suite.json"), "{\"version\": 1,").unwrap();
    for verb in ["test", "sim", "explore"] {
        for (baseline, error) in [
            ("nowhere", "--baseline: nowhere: no such folder"),
            ("empty", "empty: no results of `test`"),
            ("damaged", "damaged/suite.json:1: "),
            ("echo", "no results of raft, but only of echo"),
        ] {
            run(&folder, &format!("{verb} raft --baseline {baseline}")).exits(254).logs(error);
        }
    }
    assert!(!folder.path().join("runs").exists());
}
