//! Measures Rashomon and Porcupine on the histories that Porcupine has recorded.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::measurement::{self, Measurement};
use super::rival::Outcome;
use super::{Bench, seconds};

const TITLE: &str = "Recorded histories";

/// Some or all files of a folder.
struct Set {
    name: &'static str,
    folder: &'static str,
    model: &'static str,
    kind: &'static str,
    contains: fn(&Measurement) -> bool,
}

fn is_named(file: &Measurement, name: &str) -> bool {
    Path::new(&file.name).file_name().is_some_and(|own| own == name)
}

const ETCD: Set = Set {
    name: "etcd, all files",
    folder: "porcupine/etcd",
    model: "cas-register",
    kind: "porcupine-etcd",
    contains: |_| true,
};
const KV: Set = Set { folder: "porcupine/kv", model: "kv", kind: "porcupine-kv", ..ETCD };

/// The sets of histories to measure. For an invalid history, Rashomon does more work than Porcupine: it also
/// finds the few operations that prove the violation.
const SETS: [Set; 6] = [
    ETCD,
    Set { name: "etcd, valid files", contains: |file| file.verdict == "valid", ..ETCD },
    Set {
        name: "etcd, invalid files, with minimal cores",
        contains: |file| file.verdict == "invalid",
        ..ETCD
    },
    Set { name: "kv, all files", ..KV },
    Set { name: "kv, c50-ok", contains: |file| is_named(file, "c50-ok.txt"), ..KV },
    Set { name: "kv, c50-bad, with a minimal core", contains: |file| is_named(file, "c50-bad.txt"), ..KV },
];

/// The measurements of one file.
struct File {
    rashomon: Measurement,
    /// How long Porcupine read and checked it, in seconds.
    porcupine: Option<(f64, f64)>,
}

pub(super) fn measure(bench: &mut Bench<'_>, histories: &Path) -> Result<()> {
    if !bench.is_wanted(TITLE) {
        return Ok(());
    }
    println!("\n{TITLE}\n");
    println!(
        "| files | number | reading, sum | checking, sum | slowest | porcupine: checking, sum | slowest | \
         smallest ratio of a file | median ratio |"
    );
    println!("|---|---|---|---|---|---|---|---|---|");
    for folder in [ETCD.folder, KV.folder] {
        let sets: Vec<&Set> = SETS.iter().filter(|set| set.folder == folder).collect();
        let files = measure_folder(bench, &histories.join(folder), sets[0])?;
        for set in sets {
            println!("{}", row(set, &files)?);
        }
    }
    Ok(())
}

/// Measures every file of a folder; the median of several runs counts.
fn measure_folder(bench: &mut Bench<'_>, folder: &Path, set: &Set) -> Result<Vec<File>> {
    ensure!(folder.is_dir(), "{} is not a folder", folder.display());
    let mut runs: Vec<Vec<Measurement>> = Vec::new();
    for _ in 0..bench.arguments.runs.max(1) {
        let output = Command::new(bench.binary)
            .args(["check", "--json", "--model", set.model])
            .arg(folder)
            .output()?;
        let lines = output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        runs.push(lines.map(measurement::parse).collect::<Result<_>>()?);
    }
    let porcupine = bench.arguments.rivals.iter().find(|rival| rival.takes(set.kind));
    let mut files = Vec::new();
    let count = runs[0].len();
    for position in 0..count {
        let mut all: Vec<Measurement> = Vec::new();
        for run in &mut runs {
            ensure!(run.len() == count - position, "two runs checked different files");
            all.push(run.remove(0));
        }
        all.sort_by(|one, other| one.checking.total_cmp(&other.checking));
        let rashomon = all.swap_remove(all.len() / 2);
        let mut times = None;
        if let Some(porcupine) = porcupine {
            let result = porcupine.check(set.kind, &PathBuf::from(&rashomon.name), &bench.limits)?;
            let contradiction = result.contradiction(&rashomon.verdict);
            let error = |text| format!("{}: {} {text}", rashomon.name, porcupine.name());
            bench.errors.extend(contradiction.map(error));
            match result.outcome {
                Outcome::Checked { reading, checking, .. } => times = Some((reading, checking)),
                Outcome::TimedOut(_) | Outcome::OutOfMemory(_) | Outcome::Failed(_) => {
                    println!("{}: {} {}", rashomon.name, porcupine.name(), result.describe([1.0; 2]));
                }
            }
        }
        files.push(File { rashomon, porcupine: times });
    }
    Ok(files)
}

fn row(set: &Set, files: &[File]) -> Result<String> {
    let files: Vec<&File> = files.iter().filter(|file| (set.contains)(&file.rashomon)).collect();
    ensure!(!files.is_empty(), "{}: there is no such file", set.name);
    let sum = |of: fn(&Measurement) -> f64| seconds(files.iter().map(|file| of(&file.rashomon)).sum());
    let slowest = files.iter().map(|file| file.rashomon.checking).fold(0.0, f64::max);
    let checks: Vec<f64> =
        files.iter().filter_map(|file| file.porcupine).map(|(_, checking)| checking).collect();
    let porcupine = if checks.is_empty() {
        " | | |".to_owned()
    } else {
        let pairs = files.iter().filter_map(|file| Some(file.porcupine?.1 / file.rashomon.checking));
        let mut ratios: Vec<f64> = pairs.collect();
        ratios.sort_by(f64::total_cmp);
        let at = |percent| rashomon_core::percentile(&ratios, percent).context("there is no ratio");
        let (smallest, median) = (at(0)?, at(50)?);
        format!(
            "{} | {} | {smallest:.1} | {median:.1}",
            seconds(checks.iter().sum()),
            seconds(checks.iter().copied().fold(0.0, f64::max))
        )
    };
    Ok(format!(
        "| {} | {} | {} | {} | {} | {porcupine} |",
        set.name,
        files.len(),
        sum(|file| file.reading),
        sum(|file| file.checking),
        seconds(slowest),
    ))
}
