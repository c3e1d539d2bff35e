//! Records the results and the shape of the current version, if `UPDATE_FORMAT` is set.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Once;
use std::{env, fs};

use rashomon_core::format::VERSION;
use rashomon_results::RunFolder;
use serde_json::Value;

use super::{COMPARISON, SWEEP, files, run_program, shape, versions_folder, write};

/// The file with the [shape](shape::current) of a version.
pub(super) const SHAPE: &str = "shape.txt";
/// The file with the release of Rashomon that has introduced a version.
const RELEASE: &str = "release.txt";
/// How many events of each kind are kept of a trace.
const EVENTS_OF_KIND: usize = 5;

const PLAN: &str = r#"version = 1
system = "raft"
nodes = 3
time-limit = "1s"
rate = 20
concurrency = 2
seed = 1
workload-options = { key-lifetime = 5000, key-length = 3 }
nemesis.script = [
  { at = "300ms", for = "100ms", do = { fault = "pause", target = "n2" } },
  { at = "500ms", for = "100ms", do = { fault = "partition", shape = "n1 | n2 n3" } },
  { at = "700ms", for = "100ms", do = { fault = "delay", target = "all of node" } },
]
"#;

/// A store that loses its data when it is killed. Its plan needs no privileges.
const PROGRAM: &str = r#"name = "store"
nodes = 1
workloads = ["read-write"]

[defaults]
time-limit = "1500ms"
rate = 30
concurrency = 2
seed = 4
fabric = "loopback"
workload-options = { key-lifetime = 5000 }
nemesis.script = [{ at = "1s", for = "100ms", do = { fault = "kill", target = "n1" } }]

[node]
command = "test-store in-memory {node} {ip} {dir} {first}"
peer = "{ip}"
ready = "tcp://{ip}:8000"

[client.http]
base = "http://{ip}:8000"
read = { get = "/{key}", value = "/value" }
write = { put = "/{key}/{value}", expect = { "/done" = true } }
"#;

pub(super) fn update_on_request() {
    static UPDATE: Once = Once::new();
    if env::var_os("UPDATE_FORMAT").is_some() {
        UPDATE.call_once(update);
    }
}

/// Replaces the folder of the current version, unless a release has that version.
fn update() {
    let target = versions_folder().join(VERSION.to_string());
    let release = fs::read_to_string(target.join(RELEASE)).unwrap_or(env!("CARGO_PKG_VERSION").to_owned());
    let changelog = fs::read_to_string(shape::workspace().join("CHANGELOG.md")).unwrap();
    assert!(
        changelog.contains(&format!("\n## {release} (unreleased)\n")),
        "Rashomon {release} is released, so a change of the format {VERSION} needs a new version of both"
    );
    let scratch = tempfile::tempdir().unwrap();
    let folder = scratch.path().canonicalize().unwrap();
    record(&folder);
    if target.exists() {
        fs::remove_dir_all(&target).unwrap();
    }
    for file in files(&folder).iter().filter(|file| is_read_again(file)) {
        let text = without_paths(&fs::read_to_string(folder.join(file)).unwrap(), &folder);
        write(&target.join(file), &if file.ends_with("trace.jsonl") { excerpt(&text) } else { text });
    }
    for out in ["valid", "suite", "program"] {
        for run in RunFolder::all(&target.join(out)).unwrap() {
            // This updates the checksums, since the paths have changed.
            let facts: Value = fs::read_to_string(run.facts_file()).unwrap().parse().unwrap();
            run.write_facts(&facts["facts"]).unwrap();
        }
    }
    write(&target.join(RELEASE), &release);
    write(&target.join(SHAPE), &shape::current());
}

fn record(folder: &Path) {
    write(&folder.join("plan.toml"), PLAN);
    write(&folder.join("store.toml"), PROGRAM);
    run_program(folder, "sim --plan plan.toml --out valid").exits(0);
    run_program(folder, &format!("{SWEEP} --out suite")).exits(1);
    run_program(folder, "test store.toml --out program").exits(1);
    run_program(folder, &format!("{COMPARISON} --out comparison")).exits(1);
}

/// Whether a test needs this file of the results.
fn is_read_again(file: &Path) -> bool {
    if file.starts_with("comparison") {
        return file.ends_with("comparison.json") || file.ends_with("verdict.json");
    }
    let is_within = |name: &str| file.iter().any(|part| part == name);
    let is_data = file.extension().is_some_and(|extension| extension == "json" || extension == "jsonl");
    is_within("system") || is_data && !is_within("original") && !file.ends_with("config.json")
}

fn without_paths(text: &str, scratch: &Path) -> String {
    text.replace(scratch.to_str().unwrap(), "/project")
        .replace(shape::workspace().to_str().unwrap(), "/rashomon")
}

/// The header of a trace, and its first events of each kind.
fn excerpt(trace: &str) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    let is_kept = |line: &&str| {
        let count = counts.entry(line.parse::<Value>().unwrap()["what"].to_string()).or_default();
        *count += 1;
        *count <= EVENTS_OF_KIND
    };
    trace.split_inclusive('\n').filter(is_kept).collect()
}
