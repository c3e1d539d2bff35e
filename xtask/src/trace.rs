//! Compares the throughput of real processes with and without a trace.

use anyhow::{Result, ensure};
use clap::Args;

use crate::runs;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The systems.
    #[arg(default_values = ["raft", "primary_backup", "echo"])]
    systems: Vec<String>,
    /// Runs with a trace, and runs without.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// How long clients send requests.
    #[arg(long, default_value = "10s")]
    time_limit: String,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    println!("| system | ops/s without a trace, median | with a trace | ratio |\n|---|---|---|---|");
    for system in &arguments.systems {
        let mut rates = [Vec::new(), Vec::new()];
        // The two kinds of run take turns, so that other load on the machine affects both.
        for seed in 0..arguments.runs {
            for (rates, flag) in rates.iter_mut().zip(["--no-trace", ""]) {
                let limit = &arguments.time_limit;
                rates.push(throughput(&format!("{system} --seed {seed} --time-limit {limit} {flag}"))?);
            }
        }
        let [without, with] = rates.map(|rates| runs::median(rates).expect("there is at least one run"));
        println!("| {system} | {without:.0} | {with:.0} | {:.2} |", with / without);
    }
    Ok(())
}

/// The successful operations a second of one run.
fn throughput(flags: &str) -> Result<f64> {
    let out = tempfile::tempdir()?;
    let line = format!("{flags} --rate 0 --concurrency 32 --nemesis none --full-length");
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let run = runs::test(&runs::binary()?, &words, out.path())?;
    ensure!(run.total("ok") > 0, "no operation of `rashomon test {line}` succeeded: {}", run.log);
    Ok(run.total("ok") as f64 / run.total("duration_ns") as f64 * 1e9)
}
