//! Compares the peak memory of the harness for a correct program with that for its mutants, in which nearly
//! every operation shows an anomaly.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;

use crate::{runs, usage};

/// Each workload with its mutants: a mistake, and the request that has it.
const MUTANTS: [(&str, &[&str]); 3] = [
    ("queue", &["ignores dequeue", "ignores enqueue", "repeats enqueue"]),
    ("set", &["ignores add", "repeats add"]),
    ("counter", &["ignores add", "repeats add"]),
];
const CORRECT: &str = "no mistake";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// How long clients send requests.
    #[arg(long, default_value = "10s")]
    time_limit: String,
    /// Operations a second.
    #[arg(long, default_value_t = 1000)]
    rate: u32,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("server.py"), include_str!("server.py"))?;
    println!(
        "| workload | program | verdict | operations | peak memory | ratio |\n|---|---|---|---|---|---|"
    );
    for (workload, mutants) in MUTANTS {
        let mut correct = None;
        for program in [&CORRECT].into_iter().chain(mutants) {
            let peak = measure(arguments, folder.path(), workload, program)?;
            let ratio = peak / *correct.get_or_insert(peak);
            let verdict = std::fs::read(folder.path().join("runs/latest/verdict.json"));
            let verdict: serde_json::Value =
                serde_json::from_slice(&verdict.context("the run has no verdict")?)?;
            let (status, ops) = (verdict["status"].as_str().unwrap_or_default(), &verdict["totals"]["ops"]);
            println!("| {workload} | {program} | {status} | {ops} | {peak:.0} MB | {ratio:.2} |");
            std::fs::remove_dir_all(folder.path().join("runs"))?;
        }
    }
    Ok(())
}

/// Tests a program without faults, and returns the peak memory of the harness in megabytes.
fn measure(arguments: &Arguments, folder: &Path, workload: &str, program: &str) -> Result<f64> {
    let file = format!(
        "name = 'store'\nnodes = 1\nworkloads = ['{workload}']\nrecovery-timeout = '3s'\nclient.stdio = {{}}\n\
         node = {{ command = 'python3 server.py {program}', ready.log = '^ready' }}\n"
    );
    std::fs::write(folder.join("store.toml"), file)?;
    let mut child = Command::new(runs::binary()?)
        .args("test store.toml --nemesis none --full-length --concurrency 4 --seed 1".split(' '))
        .args(["--time-limit", &arguments.time_limit, "--rate", &arguments.rate.to_string()])
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let mut peak = 0.0;
    while child.try_wait()?.is_none() {
        // A process that has just ended has no memory.
        peak = usage::megabytes(child.id(), "VmHWM:").unwrap_or(peak);
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(peak)
}
