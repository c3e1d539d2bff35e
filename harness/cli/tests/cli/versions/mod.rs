//! Opens the stored results of every version of the format, with every command that reads them.
//!
//! Each folder in `tests/versions` has the results of one version, and its name begins with that version.
//! `CONTRIBUTING.md` says what to do when a format changes.

mod record;
mod shape;

use std::path::{Path, PathBuf};
use std::{env, fs};

use macro_rules_attribute::apply;
use rashomon_core::format::VERSION;
use rashomon_results::RunFolder;
use serde_json::{Value, json};
use tempfile::TempDir;
use walkdir::WalkDir;

use crate::live_test;
use crate::support::{Ended, command, example, feed_command, run};

/// The command of the stored suite, whose failed run is shrunk.
const SWEEP: &str = "sim load_balancer --bug sent-call-retried --nemesis kill --nemesis-interval 300ms \
                     --scenario none -t 2s -r 50 -c 3 --seeds 100 --jobs 1 --no-trace";
/// The command of the stored comparison. Its limit gives it a finding.
const COMPARISON: &str =
    "compare raft --sim --nodes 3 --nemesis kill --max-outage 1ms --rate 10 --steady-time 1s --fault-time 1s";

fn versions_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/versions")
}

/// The files below a folder, relative to it.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = WalkDir::new(folder).sort_by_file_name().into_iter().map(Result::unwrap);
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.map(|file| file.path().strip_prefix(folder).unwrap().to_owned()).collect()
}

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// Runs a command that needs the program `test-store`.
fn run_program(folder: &Path, arguments: &str) -> Ended {
    let programs = example("test-store").with_file_name("");
    let path = format!("{}:{}", programs.display(), env::var("PATH").unwrap());
    feed_command(command(folder, arguments).env("PATH", path), "")
}

/// A copy of the results of one version.
struct Results(TempDir);

impl Results {
    fn of(name: &str) -> Results {
        record::update_on_request();
        eprintln!("the results in tests/versions/{name}");
        let (stored, copy) = (versions_folder().join(name), tempfile::tempdir().unwrap());
        for file in files(&stored) {
            write(&copy.path().join(&file), &fs::read_to_string(stored.join(&file)).unwrap());
        }
        Results(copy)
    }

    fn all() -> impl Iterator<Item = Results> {
        record::update_on_request();
        let entries = fs::read_dir(versions_folder()).unwrap();
        let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        for version in 1..=VERSION {
            assert!(
                names.contains(&version.to_string()),
                "version {version} has no results in tests/versions"
            );
        }
        names.into_iter().map(|name| Results::of(&name))
    }

    fn run(&self, arguments: &str) -> Ended {
        run_program(self.0.path(), arguments)
    }

    /// The path of the only run in a folder of runs.
    fn run_in(&self, out: &str) -> String {
        let runs = RunFolder::all(&self.0.path().join(out)).unwrap();
        assert_eq!(runs.len(), 1, "{out}");
        format!("{out}/{}", runs[0].id())
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    fn json(&self, file: &str) -> Value {
        self.text(file).parse().unwrap()
    }
}

/// The value of a field in each item of a list.
fn each<'a>(list: &'a Value, pointer: &str) -> Vec<&'a Value> {
    list.as_array().unwrap().iter().map(|item| item.pointer(pointer).unwrap()).collect()
}

#[test]
fn runs_are_checked_reported_and_merged() {
    for results in Results::all() {
        for (out, code) in [("valid", 0), ("suite", 1), ("program", 1)] {
            let run = results.run_in(out);
            results.run(&format!("check {run}")).exits(code);
            results.run(&format!("merge {out} --out merged-{out}")).exits(code);
            results.run(&format!("report {run}")).exits(0);
            // A report names each file that it could not read, with the line.
            let report = results.text(&format!("{run}/report.html"));
            let unread = regex_lite::Regex::new(r"\.jsonl?:\d+: [^<]*").unwrap().find(&report);
            assert_eq!(unread.map(|note| note.as_str()), None, "{run}");
        }
    }
}

#[test]
fn plans_and_schedules_run_again() {
    for results in Results::all() {
        results.run(&format!("sim --plan {}/plan.json --out again", results.run_in("valid"))).exits(0);
        let plan = results.json("again/latest/plan.json");
        assert_eq!(plan["workload-options"], json!({"key-lifetime": 5000, "key-length": 3}));
        let faults = each(&plan["nemesis"]["script"], "/do");
        let targets = [&faults[0]["target"], &faults[1]["shape"], &faults[2]["target"]];
        assert_eq!(targets, ["n2", "n1 | n2 n3", "node"]);

        // Only its own version repeats a simulation exactly, so the verdict may be another.
        let shrunk = format!("{}/shrunk.json", results.run_in("suite"));
        let verdict: Value = results.run(&format!("sim --plan {shrunk} --out again --json")).json();
        assert_eq!(verdict["totals"]["ops"], results.json(&shrunk)["ops"].as_array().unwrap().len());
    }
}

#[test]
fn a_suite_and_a_comparison_are_baselines() {
    for results in Results::all() {
        let sweep = results.run(&format!("{SWEEP} --no-shrink --baseline suite --json")).exits(1);
        assert_eq!(each(&sweep.json::<Value>()["baseline"]["findings"], "/change"), ["still-there"]);

        let again = format!("{COMPARISON} --search 0s --baseline comparison --json");
        let comparison: Value = results.run(&again).json();
        assert!(each(&comparison["changes"], "/key").contains(&&json!("outage_ms")), "{comparison}");
        assert!(comparison["answer"].to_string().contains("Still there: raft, max-outage"), "{comparison}");
    }
}

/// The copy of the system file is all that is left of the program's test. A busy machine may change the
/// verdict of a new run, so only its plan counts.
#[apply(live_test!)]
fn the_run_of_a_program_is_replayed_and_shrunk() {
    for results in Results::all() {
        let run = results.run_in("program");
        let replay = results.run(&format!("test --replay {run} --out again")).logs("its copy");
        assert!(matches!(replay.code, Some(0..=2)), "{}", replay.screen());
        let plan = results.json("again/latest/plan.json");
        assert_eq!(plan["workload-options"], json!({"key-lifetime": 5000}));
        assert_eq!(each(&plan["nemesis"]["recorded"], "/fault"), [&json!({"fault": "kill", "target": "n1"})]);

        let shrunk: Value = results.run(&format!("shrink {run} --budget 1s --times 1 --json")).json();
        assert_eq!(shrunk["before"]["faults"], 1);
    }
}

#[apply(live_test!)]
fn the_results_of_a_later_version_are_refused() {
    let results = Results::of(&VERSION.to_string());
    let (valid, shrunk) = (results.run_in("valid"), results.run_in("suite"));
    let version = regex_lite::Regex::new(r#""version": ?\d+"#).unwrap();
    for file in files(results.0.path()).into_iter().map(|file| results.0.path().join(file)) {
        write(&file, &version.replace(&fs::read_to_string(&file).unwrap(), r#""version": 99"#));
    }
    for (arguments, format) in [
        (format!("check {valid}"), "facts"),
        (format!("check {valid}/history.jsonl"), "history"),
        (format!("shrink {shrunk}"), "verdict"),
        (format!("test --replay {valid}"), "plan"),
        (format!("sim --plan {shrunk}/shrunk.json"), "schedule"),
        ("merge suite".to_owned(), "suite"),
        (format!("{COMPARISON} --baseline comparison"), "comparison"),
    ] {
        results.run(&arguments).exits(254).logs(&format!("version 99 of the {format} format"));
    }
}

#[apply(live_test!)]
fn a_handwritten_file_with_an_old_spelling_gets_the_new_one() {
    let folder = tempfile::tempdir().unwrap();
    let store = include_str!("../../programs/store/store.toml");
    let table = "nemesis.script = [{ at = '1s', do = { fault = 'kill', target = { role = 'node' } } }]";
    write(&folder.path().join("store.toml"), &format!("defaults.keys = {{ ops = 5 }}\n{store}"));
    write(&folder.path().join("keys.toml"), "version = 1\nkeys = { ops = 5 }");
    write(&folder.path().join("table.toml"), &format!("version = 1\n{table}"));
    run_program(folder.path(), "test store.toml").exits(254).logs("store.toml:1: ").logs("key-lifetime");
    run(&folder, "sim raft --plan keys.toml").exits(254).logs("keys.toml:2: ").logs("key-lifetime");
    run(&folder, "sim raft --plan table.toml").exits(254).logs("table.toml:2: ").logs("\"all of db\"");
}

#[test]
fn the_formats_have_not_changed_since_their_version_was_recorded() {
    let recorded = Results::of(&VERSION.to_string()).text(record::SHAPE);
    let current = shape::current();
    let only_in = |one: &str, other: &str| -> String {
        let lines = one.lines().filter(|line| other.lines().all(|other| other != *line));
        lines.flat_map(|line| ["  ", line, "\n"]).collect()
    };
    assert!(
        recorded == current,
        "A stored format has changed; see \"Change a stored format\" in CONTRIBUTING.md.\n\n\
         New:\n{}\nGone:\n{}",
        only_in(&current, &recorded),
        only_in(&recorded, &current),
    );
}
