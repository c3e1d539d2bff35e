//! Measures how many crashes a search injects, and how fast programs run on Rashomon's file system.

use anyhow::{Result, ensure};
use clap::Args;
use serde_json::{Value, json};

use crate::runs;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The programs whose speed is measured.
    #[arg(default_values = ["etcd", "postgres:locking"])]
    programs: Vec<String>,
    /// Pairs of runs of each program.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
}

/// The length of a measurement in seconds.
const SECONDS: u64 = 8;

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    println!("SQLite: {:.0} crashes a minute\n", crashes_per_minute()?);
    println!("| program | real disk, ok/s | FUSE, ok/s | ratio, median | range |\n|---|---|---|---|---|");
    for program in &arguments.programs {
        let pair = |seed| Ok([speed(program, seed, false)?, speed(program, seed, true)?]);
        let mut pairs = (1..=arguments.runs).map(pair).collect::<Result<Vec<_>>>()?;
        let ratio = |[real, fuse]: [f64; 2]| fuse / real;
        pairs.sort_by(|one, other| ratio(*one).total_cmp(&ratio(*other)));
        let [real, fuse] = pairs[pairs.len() / 2];
        let (least, most) = (ratio(pairs[0]), ratio(pairs[pairs.len() - 1]));
        println!("| `{program}` | {real:.0} | {fuse:.0} | {:.2} | {least:.2} to {most:.2} |", fuse / real);
    }
    Ok(())
}

/// Measures how many crashes a search of `SQLite` injects per minute. The time includes starts, checks and
/// reports.
fn crashes_per_minute() -> Result<f64> {
    let out = tempfile::tempdir()?;
    let words = ["sqlite", "--nemesis=kill,power-off", "--budget=1m", "--seed=1"].map(str::to_owned);
    let search = runs::command(&runs::binary()?, "explore", &words, out.path())?;
    ensure!(search.exit == 0, "the search was not valid:\n{}", search.log);
    let folders =
        out.path().read_dir()?.flatten().map(|entry| entry.path()).filter(|path| !path.is_symlink());
    let mut crashes = 0;
    for text in folders.filter_map(|run| std::fs::read_to_string(run.join("verdict.json")).ok()) {
        for fault in text.parse::<Value>()?["coverage"].as_array().into_iter().flatten() {
            if fault["kind"] == "kill" || fault["kind"] == "power-off" {
                crashes += fault["injected"].as_u64().unwrap_or(0);
            }
        }
    }
    Ok(crashes as f64 * 60.0 / search.wall.as_secs_f64())
}

/// Successful operations a second, without a limit on the rate.
fn speed(program: &str, seed: u64, is_fuse: bool) -> Result<f64> {
    let out = tempfile::tempdir_in(runs::binary()?.with_file_name(""))?;
    // A program gets its own disk only for a fault that needs one. The fault comes after the measurement.
    let fault = json!({"fault": if is_fuse { "power-off" } else { "pause" }, "target": "all"});
    let plan = json!({
        "version": 1, "system": program, "seed": seed, "rate": 0, "concurrency": 8, "disk": "default",
        "time-limit": format!("{}s", SECONDS + 2),
        "nemesis": {"script": [{"at": format!("{}s", SECONDS + 1), "do": fault, "for": "200ms"}]},
    });
    let file = out.path().join("speed.json");
    std::fs::write(&file, plan.to_string())?;
    let words = [format!("--plan={}", file.display()), "--full-length".to_owned()];
    let run = runs::test(&runs::binary()?, &words, out.path())?;
    ensure!(run.exit == 0, "{program} was not valid: {}\n{}", run.verdict["summary"], run.log);
    let history = std::fs::read_to_string(out.path().join("latest/history.jsonl"))?;
    let ops = history.lines().map(str::parse).collect::<Result<Vec<Value>, _>>()?;
    let end =
        ops.iter().find(|op| op["process"] == "nemesis").and_then(|op| op["time"].as_u64()).unwrap_or(0);
    let window = end.saturating_sub(SECONDS * 1_000_000_000)..end;
    let times = ops.iter().filter(|op| op["type"] == "ok").filter_map(|op| op["time"].as_u64());
    Ok(times.filter(|time| window.contains(time)).count() as f64 / SECONDS as f64)
}
