//! Results of several runs: shards, the files for a CI system, and the index.

use std::path::Path;
use std::process::Stdio;

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::{Ended, command, interrupt, run};

/// Runs a command that must end with this exit code.
fn expect(folder: &Path, code: i32, arguments: &str) -> String {
    run(folder, arguments).exits(code).stdout
}

fn read(folder: &Path, file: &str) -> String {
    std::fs::read_to_string(folder.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[apply(live_test!)]
fn shards_run_each_seed_once_and_are_merged() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for shard in 1..=3 {
        let sim = "sim echo --seeds 7 --seed 10 --time-limit 1s --nemesis none";
        expect(folder, 0, &format!("{sim} --shard {shard}/3 --out shards/{shard}"));
        let test = "test echo --seeds 2 --time-limit 200ms --nemesis none --jobs 2";
        expect(folder, 0, &format!("{test} --shard {shard}/3 --out shards/{shard}"));
    }
    let stdout = expect(folder, 0, "merge shards/1 shards/2 shards/3");
    assert!(stdout.starts_with("VALID") && stdout.contains("9 cases: 9 valid"), "{stdout}");
    let suite: Value = serde_json::from_str(&read(folder, "merged/suite.json")).unwrap();
    let cases = suite["cases"].as_array().unwrap();
    let seeds: Vec<_> = cases.iter().filter_map(|case| case["seed"].as_u64()).collect();
    assert_eq!(seeds, [0, 1, 10, 11, 12, 13, 14, 15, 16]);
    // The runs against processes came along, and the page links to them.
    let run = cases[0]["run"].as_str().unwrap();
    assert!(folder.join(run).join("report.html").exists(), "{run}");
    assert!(read(folder, "merged/index.html").contains(run.strip_prefix("merged/").unwrap()));
    assert!(read(folder, "merged/junit.xml").contains("tests=\"9\""));
    assert!(read(folder, "merged/summary.md").starts_with("## VALID"));

    let stdout = expect(folder, 2, "merge shards/1 shards/3 --out incomplete");
    assert!(
        stdout.starts_with("UNKNOWN") && stdout.contains("shard 2/3 is missing: rashomon sim echo"),
        "{stdout}"
    );
    expect(folder, 254, "merge shards/1 --out incomplete");
}

#[apply(live_test!)]
fn each_command_writes_junit_and_summary_also_when_all_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let read_and_write = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
         {:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 1}";
    std::fs::write(folder.join("history.edn"), read_and_write).unwrap();
    for (arguments, repeat) in [
        ("test echo --seed 4 --time-limit 200ms", "rashomon test echo --time-limit 200ms --seed 4"),
        ("sim echo --seeds 2 --time-limit 1s", "rashomon sim echo --time-limit 1s --seed 1"),
        ("zoo echo --seeds 2", "rashomon sim echo --seeds 2"),
        ("check history.edn", "rashomon check history.edn"),
    ] {
        expect(folder, 0, &format!("{arguments} --junit junit.xml --summary summary.md"));
        let (junit, summary) = (read(folder, "junit.xml"), read(folder, "summary.md"));
        assert!(junit.contains(&format!("repeat it with: {repeat}")), "{junit}");
        assert!(summary.contains(&format!("`{repeat}`")), "{summary}");
    }
    // The page of a CI job has the results of all its commands.
    assert_eq!(read(folder, "summary.md").matches("## VALID").count(), 4);
    run(folder, "check history.edn --junit history.edn/junit.xml").exits(254).logs("history.edn/junit.xml: ");
}

#[test]
fn the_index_lists_the_runs_of_several_commands_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let command = |seed: u64| format!("sim echo --seed {seed} --time-limit 1s --system-version v{seed}");
    let start = |seed| {
        let mut command = crate::support::command(folder, &command(seed));
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    let children: Vec<_> = (70..76).map(start).collect();
    for mut child in children {
        child.wait().unwrap();
    }
    let index = read(folder, "runs/index.html");
    for seed in 70..76 {
        assert!(index.contains(&format!("data-version=\"v{seed}\"")), "seed {seed} is missing");
    }
}

#[apply(live_test!)]
fn the_command_for_a_replay_names_the_run_that_was_replayed() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    expect(folder, 0, "test echo --time-limit 200ms --seed 1");
    let run = std::fs::read_link(folder.join("runs/latest")).unwrap();
    let replayed = format!("test echo --seed 1 --replay runs/{}", run.display());
    assert!(expect(folder, 0, "test --replay runs/latest").contains(&replayed));
    // `latest` is another run now.
    assert!(expect(folder, 0, &replayed).contains(&replayed));
}

#[test]
fn an_interrupted_zoo_names_what_was_not_run() {
    let folder = tempfile::tempdir().unwrap();
    let stdout = interrupt_zoo(folder.path(), "echo").exits(2).stdout;
    assert!(stdout.contains("interrupted") && !stdout.contains("MISSED"), "{stdout}");

    let Ended { stdout, stderr, .. } = interrupt_zoo(folder.path(), "raft");
    let mut lines = stderr.lines();
    if env!("OPT_LEVEL") == "0" {
        assert!(lines.next().unwrap().contains("cargo run --release"), "{stderr}");
    }
    assert_eq!(lines.next(), Some("raft correct: interrupted"));
    assert!(stdout.contains("not run: raft ") && !stdout.contains("MISSED"), "{stdout}");
}

/// Sends Ctrl-C once the program searches: besides the main thread, one waits for signals, one goes through
/// the bugs, and one runs seeds.
fn interrupt_zoo(folder: &Path, system: &str) -> Ended {
    let child = command(folder, &format!("zoo {system} --seeds 100000000 --jobs 1")).spawn().unwrap();
    let threads = format!("/proc/{}/task", child.id());
    while std::fs::read_dir(&threads).unwrap().count() < 4 {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    interrupt(child)
}
