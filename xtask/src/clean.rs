//! Runs a correct system many times, and counts the verdicts.

use anyhow::Result;
use clap::Args;
use std::path::PathBuf;

use crate::runs;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The system.
    #[arg(default_value = "raft")]
    system: String,
    /// The number of runs.
    #[arg(long, default_value_t = 50)]
    runs: u64,
    /// How many runs execute at once.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// The first seed.
    #[arg(long, default_value_t = 1000)]
    seed: u64,
    /// The folder for runs that are not valid.
    #[arg(long, default_value = "runs/clean")]
    keep: PathBuf,
    /// More arguments for `rashomon test`.
    #[arg(last = true)]
    more: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let seeds: Vec<u64> = (arguments.seed..arguments.seed + arguments.runs).collect();
    let results = runs::in_parallel(seeds, arguments.jobs, |seed| {
        let out = arguments.keep.join(seed.to_string());
        let mut words = vec![arguments.system.clone(), "--seed".into(), seed.to_string()];
        words.extend(arguments.more.iter().cloned());
        let run = runs::test(&binary, &words, &out)?;
        let is_conclusive =
            run.exit == 0 && run.total("ok") >= 1000 && run.verdict["totals"]["leader_changes"] != 0;
        eprintln!(
            "seed {seed}: exit {}, {} ok, {} leader changes, {}{}",
            run.exit,
            run.total("ok"),
            run.total("leader_changes"),
            runs::seconds(run.wall),
            if is_conclusive {
                String::new()
            } else {
                format!("  not conclusive: {}", run.verdict["summary"])
            }
        );
        if run.exit == 0 {
            std::fs::remove_dir_all(&out)?;
        }
        Ok((run, is_conclusive))
    })?;
    let exits = |code: i32| results.iter().filter(|(run, _)| run.exit == code).count();
    let ok: u64 = results.iter().map(|(run, _)| run.total("ok")).sum();
    println!("| system | runs | conclusive | valid | invalid | unknown | failed | ok ops | leader changes |");
    println!("|---|---|---|---|---|---|---|---|---|");
    println!(
        "| {} | {} | {} | {} | {} | {} | {} | {ok} | {} |",
        arguments.system,
        results.len(),
        results.iter().filter(|(_, is_conclusive)| *is_conclusive).count(),
        exits(0),
        exits(1),
        exits(2),
        results.iter().filter(|(run, _)| !(0..=2).contains(&run.exit)).count(),
        results.iter().map(|(run, _)| run.total("leader_changes")).sum::<u64>(),
    );
    Ok(())
}
