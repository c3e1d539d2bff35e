//! Runs the binary, and reads its results.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;

/// The binary `rashomon` in the folder of this program.
pub(crate) fn binary() -> Result<PathBuf> {
    let path = std::env::current_exe()?.with_file_name("rashomon");
    if !path.exists() {
        bail!("{} does not exist: build it with `cargo build --release`", path.display());
    }
    Ok(path)
}

/// One finished run.
pub(crate) struct Run {
    /// The exit code: 0 valid, 1 invalid, 2 unknown. Any other code means that the harness failed.
    pub(crate) exit: i32,
    /// The output of `--json`; null without a verdict.
    pub(crate) verdict: Value,
    /// The time from start to end of the process.
    pub(crate) wall: Duration,
    /// The text on standard error.
    pub(crate) log: String,
    /// The folder that contains the run's own folder.
    out: PathBuf,
}

impl Run {
    /// A number of the run's totals.
    pub(crate) fn total(&self, name: &str) -> u64 {
        self.verdict["totals"][name].as_u64().unwrap_or(0)
    }

    /// The first anomaly whose name `is_wanted` accepts: its checker, its name, and when it ended.
    pub(crate) fn finding_of(&self, is_wanted: impl Fn(&str) -> bool) -> Option<(String, String, Duration)> {
        let checkers = self.verdict["checkers"].as_array()?;
        checkers
            .iter()
            .flat_map(|checker| {
                let name = checker["checker"].as_str().unwrap_or_default().to_owned();
                let anomalies = checker["anomalies"].as_array().cloned().unwrap_or_default();
                anomalies.into_iter().map(move |anomaly| (name.clone(), anomaly))
            })
            .filter(|(_, anomaly)| is_wanted(anomaly["name"].as_str().unwrap_or_default()))
            .map(|(checker, anomaly)| {
                let at = self.time_of(&anomaly);
                (checker, anomaly["name"].as_str().unwrap_or_default().to_owned(), at)
            })
            .min_by_key(|(_, _, at)| *at)
    }

    /// The time of the last event that an anomaly needs. An invariant reports the time of its probe.
    fn time_of(&self, anomaly: &Value) -> Duration {
        if let Some(time) = anomaly["details"]["time"].as_u64() {
            return Duration::from_nanos(time);
        }
        let last =
            anomaly["events"].as_array().and_then(|events| events.iter().filter_map(Value::as_u64).max());
        let history = std::fs::read_to_string(self.out.join("latest/history.jsonl")).unwrap_or_default();
        let time = last
            .and_then(|index| history.lines().nth(index as usize + 1))
            .and_then(|line| serde_json::from_str::<Value>(line).ok())
            .and_then(|op| op["time"].as_u64());
        Duration::from_nanos(time.unwrap_or(0))
    }
}

/// Runs `rashomon test` with these arguments, in a folder of its own.
pub(crate) fn test(binary: &Path, arguments: &[String], out: &Path) -> Result<Run> {
    command(binary, "test", arguments, out)
}

/// Runs `rashomon VERB` with these arguments, and with `out` as the folder for its runs.
pub(crate) fn command(binary: &Path, verb: &str, arguments: &[String], out: &Path) -> Result<Run> {
    let begun = Instant::now();
    let output = Command::new(binary)
        .arg(verb)
        .args(arguments)
        .arg("--json")
        .arg("--out")
        .arg(out)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("starting {}", binary.display()))?;
    Ok(Run {
        exit: output.status.code().unwrap_or(-1),
        verdict: serde_json::from_slice(&output.stdout).unwrap_or_default(),
        wall: begun.elapsed(),
        log: String::from_utf8_lossy(&output.stderr).into_owned(),
        out: out.to_owned(),
    })
}

/// Does `at_a_time` jobs at a time, and returns the results in order.
pub(crate) fn in_parallel<J: Send, R: Send>(
    jobs: Vec<J>,
    at_a_time: usize,
    work: impl Fn(J) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let count = jobs.len();
    let queue: Mutex<VecDeque<(usize, J)>> = Mutex::new(jobs.into_iter().enumerate().collect());
    let results: Mutex<Vec<Option<Result<R>>>> = Mutex::new((0..count).map(|_| None).collect());
    std::thread::scope(|scope| {
        for _ in 0..at_a_time.max(1) {
            scope.spawn(|| {
                loop {
                    let next = queue.lock().expect("no job panics").pop_front();
                    let Some((position, job)) = next else { break };
                    let result = work(job);
                    results.lock().expect("no job panics")[position] = Some(result);
                }
            });
        }
    });
    let results = results.into_inner().expect("no job panicked");
    results.into_iter().map(|result| result.expect("every job was done")).collect()
}

/// Seconds with two decimal places.
pub(crate) fn seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}

/// The cores and the load of the machine, on which all benchmarks depend.
pub(crate) fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = load.split_whitespace().next().unwrap_or("unknown").to_owned();
    format!("{cores} cores, load average {load} at the start")
}
