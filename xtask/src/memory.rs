//! Measures the memory of the harness over a long run.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;

use crate::runs;
use crate::usage::megabytes;

/// The number of measurements until the time limit.
const ROWS: u32 = 15;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The system.
    #[arg(default_value = "raft")]
    system: String,
    /// How long clients send requests.
    #[arg(long, default_value = "60s", value_parser = humantime::parse_duration)]
    time_limit: Duration,
    /// Operations a second; 0: as many as possible.
    #[arg(long, default_value_t = 0)]
    rate: u32,
    /// The number of concurrent clients.
    #[arg(long, default_value_t = 64)]
    concurrency: u32,
    /// More arguments for `rashomon test`.
    #[arg(last = true)]
    more: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let out = tempfile::tempdir()?;
    let limit = humantime::format_duration(arguments.time_limit).to_string();
    let begun = Instant::now();
    let mut child = Command::new(runs::binary()?)
        .args(["test", &arguments.system, "--rate", &arguments.rate.to_string()])
        .args(["--time-limit", &limit, "--concurrency", &arguments.concurrency.to_string()])
        .args(&arguments.more)
        .arg("--out")
        .arg(out.path())
        .stdin(Stdio::null())
        .spawn()?;
    let (mut curve, mut peak) = (Vec::new(), 0.0);
    while child.try_wait()?.is_none() {
        // A process that has just ended has no memory.
        peak = megabytes(child.id(), "VmHWM:").unwrap_or(peak);
        let due = arguments.time_limit / ROWS * (curve.len() as u32 + 1);
        if due <= begun.elapsed().min(arguments.time_limit) {
            curve.extend(megabytes(child.id(), "VmRSS:").map(|resident| (due, resident)));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    let verdict = std::fs::read(out.path().join("latest/verdict.json")).context("the run has no verdict")?;
    let verdict: serde_json::Value = serde_json::from_slice(&verdict)?;
    let total = |name: &str| verdict["totals"][name].as_f64().context("the verdict has no totals");
    let history = out.path().join("latest/history.jsonl").metadata()?.len() >> 20;
    println!("\n| after | resident memory |\n|---|---|");
    for (at, resident) in curve {
        println!("| {} | {resident:.1} MB |", runs::seconds(at));
    }
    println!(
        "\n| ok ops | ops/s | history | verdict after | peak memory, with checking |\n|---|---|---|---|---|"
    );
    println!(
        "| {} | {:.0} | {history} MB | {} | {peak:.1} MB |",
        total("ok")?,
        total("ok")? / total("duration_ns")? * 1e9,
        runs::seconds(begun.elapsed()),
    );
    Ok(())
}
