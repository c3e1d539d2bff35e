//! Measures how often and how fast each seeded bug is found in real processes.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;
use serde_json::Value;

use crate::runs;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Runs of each bug.
    #[arg(long, default_value_t = 10)]
    runs: u64,
    /// How many runs execute at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Only these bugs, or those of these systems.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let listed = Command::new(&binary).args(["list", "bugs", "--json"]).output()?;
    let bugs: Vec<Value> = serde_json::from_slice(&listed.stdout).context("list bugs --json")?;
    println!("| system | bug | found | median time to detection | checker | anomaly |");
    println!("|---|---|---|---|---|---|");
    for bug in bugs.iter().filter(|bug| bug["found_in"] == "live") {
        let (system, name) =
            (bug["system"].as_str().unwrap_or_default(), bug["bug"].as_str().unwrap_or_default());
        if !arguments.only.is_empty() && !arguments.only.iter().any(|only| only == name || only == system) {
            continue;
        }
        let seeds: Vec<u64> = (arguments.seed..arguments.seed + arguments.runs).collect();
        let findings = runs::in_parallel(seeds, arguments.jobs, |seed| {
            let out = tempfile::tempdir()?;
            let words = [system, "--bug", name, "--seed", &seed.to_string()].map(str::to_owned);
            let run = runs::test(&binary, &words, out.path())?;
            eprintln!("{system} {name} seed {seed}: exit {}, {}", run.exit, runs::seconds(run.wall));
            if run.exit > 2 {
                eprintln!("{}", run.log);
            }
            Ok(if run.exit == 1 { run.finding() } else { None })
        })?;
        let found: Vec<_> = findings.iter().flatten().collect();
        let median = runs::median(found.iter().map(|(_, _, at)| *at).collect());
        let checkers: BTreeSet<&str> = found.iter().map(|(checker, ..)| checker.as_str()).collect();
        let anomalies: BTreeSet<&str> = found.iter().map(|(_, anomaly, _)| anomaly.as_str()).collect();
        println!(
            "| {system} | `{name}` | {}/{} | {} | {} | {} |",
            found.len(),
            findings.len(),
            median.map_or("-".to_owned(), runs::seconds),
            checkers.into_iter().collect::<Vec<_>>().join(", "),
            anomalies.into_iter().collect::<Vec<_>>().join(", "),
        );
    }
    Ok(())
}
