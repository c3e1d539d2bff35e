//! Verdicts on small stored runs of `programs/store`, which take milliseconds.
//!
//! `UPDATE_RUNS=1 cargo test --test cli stored::` records the runs that are missing from `tests/stored`.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Once;

use rashomon_results::RunFolder;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{run, store};

const KILL: &str = r#"{"at": "1500ms", "do": {"fault": "kill"}, "for": "200ms"}"#;
const FAILS_ONCE: &str = r#"restart = 'always'
node.command = 'sh -c "mkdir tried && exit 1; exec test-store correct {node} {ip} {dir} {first}"'"#;
/// The name of each run, the flaw of its store, more lines of its system file, and its faults.
const RUNS: [(&str, &str, &str, &str); 8] = [
    ("correct", "correct", "", KILL),
    ("in-memory", "in-memory", "", KILL),
    ("in-memory-with-model", "in-memory", "defaults.workload = 'custom'", KILL),
    ("then-unavailable", "then-unavailable", "", KILL),
    ("then-cannot-start", "then-cannot-start", "", KILL),
    ("aborts", "aborts", "", ""),
    ("aborts-with-policy", "aborts", "restart = 'always'", ""),
    ("fails-first-start", "correct", FAILS_ONCE, ""),
];
/// The files from which a run is judged. The log comes last, since only some findings need it.
const FILES: [&str; 6] =
    ["plan.json", "history.jsonl", "schedule.jsonl", "recovery.jsonl", "facts.json", "nodes/n1/stderr.log"];

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(name)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to.join("nodes/n1")).unwrap();
    for file in FILES {
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

fn record_missing_runs() {
    for (name, flaw, more, script) in RUNS.into_iter().filter(|(name, ..)| !path(name).exists()) {
        let file = format!("recovery-timeout = '3s'\nsettings.behaviour = '{flaw}'\n{more}");
        let plan = format!(
            r#"{{"version": 1, "time-limit": "3s", "rate": 20, "seed": 4, "nemesis": {{"script": [{script}]}}}}"#
        );
        let folder = store::folder(&file, &plan);
        run(&folder, "test store.toml --plan plan.json");
        copy(&folder.path().join("runs/latest"), &path(name));
        remove_path(&RunFolder::open(&path(name)).unwrap(), folder.path());
    }
}

/// Removes the path of the temporary folder from the log, and from the files that quote it.
fn remove_path(run: &RunFolder, temporary: &Path) {
    let shorten = |text: String| text.replace(temporary.to_str().unwrap(), ".");
    let facts: Value = run.facts().unwrap().unwrap();
    for file in [FILES[3], FILES[5]].map(|name| run.path().join(name)) {
        fs::write(&file, shorten(fs::read_to_string(&file).unwrap())).unwrap();
    }
    run.write_facts(&shorten(facts.to_string()).parse::<Value>().unwrap()).unwrap();
}

/// A folder with the file of the correct store, and with a copy of a stored run in `run`.
pub(crate) fn stored(name: &str) -> TempDir {
    static RECORDING: Once = Once::new();
    if std::env::var_os("UPDATE_RUNS").is_some() {
        RECORDING.call_once(record_missing_runs);
    }
    let folder = store::folder("", "");
    copy(&path(name), &folder.path().join("run"));
    folder
}

fn edit(folder: &TempDir, file: &str, change: impl FnOnce(String) -> String) {
    let path = folder.path().join(file);
    fs::write(&path, change(fs::read_to_string(&path).unwrap())).unwrap();
}

/// A stored run, beside a system file that has the entries which its verdict suggests.
fn accepted(name: &str) -> TempDir {
    let folder = stored(name);
    let verdict: Value = run(&folder, "check run --json").exits(1).json();
    let entries: String = store::list(&verdict["findings"]).filter_map(|one| one["entry"].as_str()).collect();
    edit(&folder, "store.toml", |text| text + &entries);
    folder
}

#[test]
fn each_run_has_its_verdict() {
    for (name, code, class, text) in [
        ("correct", 0, None, "and a new write"),
        ("in-memory", 1, Some("safety"), "after `kill n1`"),
        ("then-unavailable", 1, Some("liveness"), "slow-recovery"),
        ("then-cannot-start", 1, Some("crash"), "corrupt log"),
        ("aborts", 1, Some("crash"), "(SIGABRT)"),
        ("aborts-with-policy", 1, Some("crash"), "no fault explains that"),
        ("fails-first-start", 0, None, "tolerated as `restart-policy`"),
    ] {
        let verdict: Value = run(stored(name), "check run --json").exits(code).prints(text).json();
        assert_eq!(verdict["class"].as_str(), class, "{name}");
    }
}

#[test]
fn the_samples_of_a_recovery_are_judged_again() {
    for (result, text) in [("throttled", "A rate limit may explain"), ("ok", "its samples do not show")] {
        let folder = stored("then-unavailable");
        let stored_run = RunFolder::open(&folder.path().join("run")).unwrap();
        let facts: Value = stored_run.facts().unwrap().unwrap();
        edit(&folder, "run/recovery.jsonl", |text| text.replace(r#","error","#, &format!(r#","{result}","#)));
        // This updates the checksums.
        stored_run.write_facts(&facts).unwrap();
        run(&folder, "check run --json").exits(2).prints(text);
    }
}

#[test]
fn a_new_entry_applies_without_a_new_run() {
    let folder = accepted("in-memory");
    run(&folder, "check run --system store.toml").exits(0).prints("KNOWN");
    run(&folder, "check run").exits(1);
    edit(&folder, "store.toml", |text| text.replace(r#""kill""#, r#""pause""#));
    run(&folder, "check run --system store.toml").exits(1);
}

#[test]
fn a_known_crash_before_the_final_reads_proves_nothing() {
    run(accepted("then-cannot-start"), "check run --system store.toml --json")
        .exits(2)
        .prints("before its final reads");
}

#[test]
fn a_model_is_executed_only_on_request() {
    let folder = accepted("in-memory-with-model");
    run(&folder, "check run --system store.toml").exits(2).prints("--run-commands");
    run(&folder, "check run --system store.toml --run-commands").exits(0).prints("KNOWN");
}

#[test]
fn a_damaged_folder_is_never_valid() {
    for file in &FILES[..5] {
        let folder = stored("correct");
        // Each file can still be parsed.
        edit(&folder, &format!("run/{file}"), |mut text| {
            let digit = text.rfind(['1', '2', '3', '4', '5']).unwrap();
            text.replace_range(digit..=digit, "6");
            text
        });
        run(&folder, "check run").exits(254).logs(&format!("{file}: this file is damaged"));
        run(&folder, "report run").logs(file);
        assert!(fs::read_to_string(folder.path().join("run/report.html")).unwrap().contains("<h1>UNKNOWN"));

        fs::remove_file(folder.path().join("run").join(file)).unwrap();
        for command in ["check run", "check run --model stats", "merge run"] {
            run(&folder, command).exits(if *file == "facts.json" { 2 } else { 254 });
        }
    }
}

#[test]
fn a_cluster_counts_if_no_other_run_includes_it() {
    let folder = stored("in-memory");
    RunFolder::open(&folder.path().join("run")).unwrap().mark_continued().unwrap();
    copy(&path("correct"), &folder.path().join("runs/correct"));
    fs::rename(folder.path().join("run"), folder.path().join("runs/lost")).unwrap();
    run(&folder, "check runs").exits(1);
    run(&folder, "merge runs").exits(1);
}

#[test]
fn merge_follows_no_link_and_notices_damage_behind_a_suite() {
    let folder = stored("correct");
    std::os::unix::fs::symlink("../store.toml", folder.path().join("run/link")).unwrap();
    run(&folder, "merge run").exits(0);
    assert!(!folder.path().join("merged/run/link").exists());
    edit(&folder, "merged/run/history.jsonl", |_| String::new());
    run(&folder, "merge merged --out again").exits(2);
}
