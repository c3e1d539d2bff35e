//! Compares the CPU time of two binaries on the same work.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::Args;

use crate::check::cpu_time;
use crate::runs;

const SIMULATION: &str = "sim raft --nodes 5 --time-limit 30s --nemesis none --workload register --rate 200 \
                          --concurrency 10 --seed 1";
const LIVE_RUN: &str = "test raft --time-limit 8s --nemesis none --rate 0 --concurrency 64 --seed 1";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The binary to compare with, such as a build of an older commit.
    baseline: PathBuf,
    /// The binary to measure.
    binary: PathBuf,
    /// Runs of each binary; the median counts.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let sweep = format!("{SIMULATION} --seeds 30 --jobs 1");
    println!("| CPU time of | baseline | binary | ratio |\n|---|---|---|---|");
    for (name, command, is_per_operation) in [
        ("one simulated run", SIMULATION, false),
        ("a sweep of 30 seeds", &sweep, false),
        ("one operation of a live run", LIVE_RUN, true),
    ] {
        let mut times = [Vec::new(), Vec::new()];
        // The binaries take turns, so that other load on the machine affects both.
        for _ in 0..arguments.runs {
            for (times, binary) in times.iter_mut().zip([&arguments.baseline, &arguments.binary]) {
                let (seconds, run) = measure(binary, command)?;
                times.push(if is_per_operation { seconds / run.total("ok") as f64 } else { seconds });
            }
        }
        let [baseline, binary] = times.map(|times| runs::median(times).expect("there is at least one run"));
        let (scale, unit) = if is_per_operation { (1e3, "ms") } else { (1.0, "s") };
        let ratio = binary / baseline;
        println!("| {name} | {:.2} {unit} | {:.2} {unit} | {ratio:.2} |", baseline * scale, binary * scale);
    }
    Ok(())
}

/// Runs a command, which must be valid. Returns its CPU time in seconds, which includes that of the nodes.
fn measure(binary: &Path, command: &str) -> Result<(f64, runs::Run)> {
    let out = tempfile::tempdir()?;
    let words: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
    let before = cpu_time();
    let run = runs::command(binary, &words[0], &words[1..], out.path())?;
    ensure!(run.exit == 0, "`{} {command}` exited with {}: {}", binary.display(), run.exit, run.log);
    Ok((cpu_time() - before, run))
}
