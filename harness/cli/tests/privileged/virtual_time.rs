//! Programs for Maelstrom in virtual time. The programs are those of `examples/maelstrom/rust`, behind shell
//! scripts.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{self, example};

/// A folder with the script `node`, in which `$EXAMPLE` is the executable of the examples.
fn folder_with(script: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("node");
    fs::write(&file, format!("#!/bin/sh\nEXAMPLE='{}'\n{script}\n", example("maelstrom").display())).unwrap();
    fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();
    folder
}

fn read(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join(file)).unwrap()
}

pub(crate) fn each_workload_is_valid_and_shows_its_bug() {
    let folder = folder_with(r#"exec "$EXAMPLE" "$@""#);
    for (workload, program, bug) in [
        ("echo", "echo", "late"),
        ("unique-ids", "unique-ids", "count"),
        ("broadcast", "broadcast", "once"),
        ("g-set", "g-set", "replace"),
        ("pn-counter", "counter", "one-sum"),
        ("lin-kv", "lin-kv", "cache"),
        ("txn-list-append", "txn", "split"),
        ("kafka", "kafka", "alone"),
    ] {
        let flags = "--nemesis partition --nemesis-interval 1s -t 3s --rate 100 --set settle=2s --no-shrink";
        for (arguments, code) in [(program.to_owned(), 0), (format!("{program} {bug}"), 1)] {
            let mut command =
                support::command(&folder, &format!("sim ./node --seed 1 -w {workload} {flags}"));
            let ended =
                support::feed_command(command.arg(format!("--set=arguments={arguments}")), "").exits(code);
            assert!(!ended.stdout.contains("not deterministic"), "{}", ended.stdout);
        }
    }
}

pub(crate) fn a_seed_repeats_its_history_and_its_logs() {
    let script =
        r#"echo "process $$ at $(date +%s.%N) has $(od -An -N4 -tx /dev/urandom)" >&2; "$EXAMPLE" echo"#;
    let folder = folder_with(script);
    let files = |seed: u64| {
        let flags = "-w echo --nemesis kill,pause,clock --nemesis-interval 500ms -t 4s";
        support::run(&folder, &format!("sim ./node --seed {seed} {flags}"))
            .exits(0)
            .prints("Only real time has");
        ["history.jsonl", "trace.jsonl", "nodes/n1/stderr.log"]
            .map(|file| read(&folder, &format!("runs/latest/{file}")))
    };
    let [first, again, other] = [1, 1, 2].map(files);
    assert_eq!(first, again);
    assert!(first.iter().zip(&other).all(|(one, other)| one != other));
    assert!(first[2].contains("] process "), "{}", first[2]);
}

pub(crate) fn a_search_finds_a_bug_in_virtual_time_and_shrinks_it_there() {
    let folder = folder_with(r#"exec "$EXAMPLE" lin-kv cache"#);
    let search = "explore ./node --budget 30m --seed 1 --jobs 1 -t 3s --nemesis none --rate 50 --json";
    let suite: Value = support::run(&folder, search).exits(1).json();
    assert_eq!(suite["cases"][0]["name"], "seed 1 in virtual time", "{suite:#}");
    let result: Value = support::run(&folder, "shrink --json").exits(0).json();
    assert!(result["shrunk"]["after"]["ops"].as_u64().unwrap() <= 10, "{result:#}");
    let mut repeat = support::command(&folder, "sim --plan");
    support::feed_command(repeat.arg(result["plan"].as_str().unwrap()), "").exits(1);
}

pub(crate) fn a_shrunk_failure_to_converge_passes_once_it_is_fixed() {
    let folder = folder_with(r#"exec "$EXAMPLE" g-set $(cat "$(dirname "$0")/bug")"#);
    fs::write(folder.path().join("bug"), "replace").unwrap();
    support::run(&folder, "sim ./node --seed 1 -w g-set -t 2s --rate 20 --nemesis none --set settle=2s")
        .exits(1);
    fs::rename(folder.path().join("runs/latest/shrunk.json"), folder.path().join("shrunk.json")).unwrap();
    assert!(read(&folder, "shrunk.json").contains(r#""generated": true"#));
    support::run(&folder, "sim --plan shrunk.json").exits(1);
    fs::write(folder.path().join("bug"), "").unwrap();
    support::run(&folder, "sim --plan shrunk.json").exits(0);
}

pub(crate) fn a_program_that_exits_is_invalid_and_one_that_cannot_be_simulated_is_unknown() {
    for (action, code, text) in [
        ("echo 'the end' >&2; exit 3", 1, "exited with status 3"),
        ("flock lock flock lock true", 2, "cannot be simulated: a thread waits in real time"),
        ("yes >&2", 2, "lines without a pause"),
    ] {
        let script = format!("exec 3<&0; \"$EXAMPLE\" lin-kv <&3 & sleep 2; {action}");
        let folder = folder_with(&script);
        let ended = support::run(&folder, "sim ./node --seed 1 -t 5s --nemesis none --no-shrink").exits(code);
        let words: Vec<String> = ended.screen().split_whitespace().map(str::to_owned).collect();
        assert!(words.join(" ").contains(text), "{}", ended.screen());
    }
}

pub(crate) fn what_only_real_time_has_is_refused_with_its_cause() {
    let folder = folder_with("echo 'SyntaxError: no' >&2; exit 1");
    let file = "name = 'a'\nworkloads = ['register']\nclient.maelstrom = {}\nnode.command = './node'\n";
    fs::write(folder.path().join("a.toml"), format!("{file}node.init = ['true']")).unwrap();
    for (arguments, text) in [
        ("./node", "status 1: SyntaxError: no"),
        ("./node --nemesis power-off", "power-off cannot be injected: only real time has it"),
        ("a.toml", "only real time has the `init` of its system file"),
    ] {
        support::run(&folder, &format!("sim {arguments}")).exits(254).logs(text);
    }
}

pub(crate) fn a_search_goes_on_in_real_time_with_the_reason() {
    // In real time, this waits for 2 s and goes on.
    let script = r#"flock lock timeout 2 flock lock true; exec "$EXAMPLE" lin-kv cache"#;
    let folder = folder_with(script);
    let search = "explore ./node --budget 30m --seed 1 --jobs 1 -t 3s --nemesis none --rate 100 --json";
    let suite: Value = support::run(&folder, search).exits(1).json();
    assert_eq!(suite["cases"][0]["name"], "seed 1", "{suite:#}");
    let note = suite["notes"][0]["text"].as_str().unwrap();
    assert!(
        note.starts_with("the search went on in real time") && note.contains("cannot be simulated"),
        "{note}"
    );
}

pub(crate) fn no_process_outlives_a_killed_harness() {
    let folder = folder_with(r#"setsid sh -c 'sleep 100000; :' "$0" & exec "$EXAMPLE" lin-kv"#);
    let name = folder.path().file_name().unwrap().to_str().unwrap();
    let runs = || {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let mut lines = processes.filter_map(|entry| fs::read_to_string(entry.path().join("cmdline")).ok());
        lines.any(|line| line.contains("sleep 100000") && line.contains(name))
    };
    let await_that = |wanted: bool| {
        let begun = Instant::now();
        while runs() != wanted {
            assert!(begun.elapsed() < Duration::from_mins(1), "it should run: {wanted}");
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    let mut command = support::command(&folder, "sim ./node --seed 1 -t 1h --nemesis none");
    let mut harness = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    await_that(true);
    harness.kill().unwrap();
    harness.wait().unwrap();
    await_that(false);
}
