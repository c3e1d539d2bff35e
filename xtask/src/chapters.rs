//! Measures what each chapter adds to a release build.
//!
//! `cargo build --timings` only knows whole crates. So each chapter is compiled as a crate of its own, with the simulator and
//! the node process that the registry makes for it.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// A folder of `systems/src`, and the types of its systems.
type Chapter = (&'static str, &'static [&'static str]);

/// Older chapters, for comparison.
const AGREEMENT: [Chapter; 2] = [("raft", &["Raft"]), ("two_phase_commit", &["TwoPhaseCommit"])];
const DATA: [Chapter; 7] = [
    ("consistent_hashing", &["ConsistentHashing", "Dynamo"]),
    ("chord", &["Chord"]),
    ("sharding", &["Sharding"]),
    ("gfs", &["Gfs"]),
    ("hdfs", &["Hdfs"]),
    ("zab", &["Zab"]),
    ("queue", &["Queue"]),
];

pub(crate) fn run() -> Result<()> {
    let libraries = libraries()?;
    let shared = compile(&[], &libraries)?;
    println!("| chapter | lines | processor time | for 1,000 lines |\n|---|---|---|---|");
    let each = AGREEMENT.chunks(1).chain(DATA.chunks(1)).map(|one| (format!("`{}`", one[0].0), one));
    for (name, chapters) in each.chain([("the last seven together".to_owned(), &DATA[..])]) {
        let mut lines = 0;
        for (folder, _) in chapters {
            for file in fs::read_dir(Path::new("systems/src").join(folder))? {
                let path = file?.path();
                lines += if path.is_file() { fs::read_to_string(path)?.lines().count() } else { 0 };
            }
        }
        let seconds = compile(chapters, &libraries)? - shared;
        println!("| {name} | {lines} | {seconds:.0} s | {:.1} s |", 1000.0 * seconds / lines as f64);
    }
    Ok(())
}

/// The flags that give `rustc` the libraries of a release build.
fn libraries() -> Result<Vec<String>> {
    let built = Command::new("cargo")
        .args(["build", "--release", "--message-format", "json"])
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(built.status.success(), "the release build failed");
    let mut flags = vec!["-Ltarget/release/deps".to_owned()];
    for message in serde_json::Deserializer::from_slice(&built.stdout).into_iter::<Value>() {
        let message = message?;
        if let (Some(name), Some(file)) =
            (message["target"]["name"].as_str(), message["filenames"][0].as_str())
            && ["rashomon_core", "rashomon_run", "rand", "serde", "serde_json", "thiserror"].contains(&name)
        {
            flags.push(format!("--extern={name}={file}"));
        }
    }
    Ok(flags)
}

/// The seconds of processor time for compiling these chapters, with what they use of others.
fn compile(chapters: &[Chapter], libraries: &[String]) -> Result<f64> {
    let mut modules = vec!["chapter", "kv"];
    let mut entries = String::new();
    for (folder, systems) in chapters {
        modules.push(folder);
        modules.extend((*folder == "sharding").then_some("raft"));
        for system in *systems {
            write!(entries, "entry::<{folder}::{system}>(),")?;
        }
    }
    let mut text =
        format!("use rashomon_run::registry::*; pub fn all() -> Vec<SystemEntry> {{ vec![{entries}] }}");
    for module in modules {
        let file = fs::canonicalize(format!("systems/src/{module}/mod.rs"))?;
        write!(text, "#[path = \"{}\"] pub mod {module};", file.display())?;
    }
    let out = tempfile::tempdir()?;
    let source = out.path().join("chapters.rs");
    fs::write(&source, text)?;
    let before = time_of_children()?;
    let status = Command::new("rustc")
        .args([
            "--edition=2024",
            "--crate-type=lib",
            "-Copt-level=3",
            "-Ccodegen-units=1",
            "-Awarnings",
            "--out-dir",
        ])
        .args([out.path(), &source])
        .args(libraries)
        .status()?;
    ensure!(status.success(), "a chapter does not compile alone");
    Ok(time_of_children()? - before)
}

/// The seconds of processor time of all child processes that have ended.
fn time_of_children() -> Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(')').context("the status of a process has its name")?;
    // `cutime` and `cstime`, in hundredths of a second.
    fields.split_whitespace().skip(13).take(2).map(|ticks| Ok(ticks.parse::<f64>()? / 100.0)).sum()
}
