//! Reads from the stored runs how much work a command has done.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::feature::Counted;

/// The work of a command that has run for a fixed time.
#[derive(Clone, Copy)]
pub(super) struct Throughput {
    counted: Counted,
    pub(super) count: u64,
    seconds: f64,
}

impl Throughput {
    /// Counts in the folder `runs` of a command that took the time `wall`.
    pub(super) fn read(counted: Counted, runs: &Path, wall: Duration) -> Result<Throughput> {
        let (count, seconds) = match counted {
            Counted::Operations => {
                let verdict = verdict(&runs.join("latest"))?;
                let total =
                    |name| verdict["totals"][name].as_u64().with_context(|| format!("no total `{name}`"));
                // The baseline of the step `cost` stores only the duration of the whole run.
                let nanos = total("tested_ns").or_else(|_| total("duration_ns"))?;
                (total("ok")?, nanos as f64 / 1e9)
            }
            // A search also spends its time on starts, checks and reports.
            Counted::Crashes => (crashes(runs)?, wall.as_secs_f64()),
        };
        ensure!(count > 0, "the command has done no work");
        Ok(Throughput { counted, count, seconds })
    }

    pub(super) fn per_second(self) -> f64 {
        self.count as f64 / self.seconds
    }
}

impl fmt::Display for Throughput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.counted {
            Counted::Operations => write!(f, "{:.0} ops/s", self.per_second()),
            Counted::Crashes => write!(f, "{:.0} crashes/min", 60.0 * self.per_second()),
        }
    }
}

fn verdict(run: &Path) -> Result<Value> {
    let text = std::fs::read(run.join("verdict.json")).context("the run has no verdict")?;
    Ok(serde_json::from_slice(&text)?)
}

fn crashes(runs: &Path) -> Result<u64> {
    let mut crashes = 0;
    for entry in runs.read_dir()? {
        let run = entry?.path();
        if run.is_symlink() || !run.join("verdict.json").exists() {
            continue;
        }
        for fault in verdict(&run)?["coverage"].as_array().into_iter().flatten() {
            if fault["kind"] == "kill" || fault["kind"] == "power-off" {
                crashes += fault["injected"].as_u64().unwrap_or(0);
            }
        }
    }
    Ok(crashes)
}
