//! Kills a running harness at many moments, and looks for what is left of it: processes, namespaces, mounts
//! and loop devices.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use clap::Args;

use crate::runs;

/// After this time, what still exists counts as left behind.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The environment variable that identifies the processes of a run. They all inherit it, even daemons.
const MARK: &str = "RASHOMON_KILL_TEST";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// How often to start and kill the harness.
    #[arg(long, default_value_t = 50)]
    kills: u32,
    /// The latest moment of a kill after the start.
    #[arg(long, default_value = "3s", value_parser = humantime::parse_duration)]
    within: Duration,
    /// The arguments of `rashomon test`.
    #[arg(trailing_var_arg = true, default_values = ["raft", "--fabric", "tun", "--nemesis-interval", "300ms"])]
    test: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let own = namespaces(Path::new("/proc/self"));
    let (mut processes, mut spaces, mut longest, mut left) = (0, 0, Duration::ZERO, Vec::new());
    for kill in 0..arguments.kills {
        let out = tempfile::tempdir()?;
        let mark = format!("{MARK}={}-{kill}", std::process::id());
        let mut harness = Command::new(&binary)
            .arg("test")
            .args(&arguments.test)
            .arg("--out")
            .arg(out.path())
            .env(MARK, &mark[MARK.len() + 1..])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        // Multiples of the golden ratio cover the time evenly, and no two moments are the same.
        std::thread::sleep(arguments.within.mul_f64((f64::from(kill + 1) * 0.618_034).fract()));
        if harness.try_wait()?.is_some() {
            bail!("`rashomon test {}` ended before it was killed", arguments.test.join(" "));
        }
        let seen = marked(&mark);
        let inside: BTreeSet<PathBuf> = seen
            .iter()
            .flat_map(|process| namespaces(process))
            .filter(|space| !own.contains(space))
            .collect();
        processes += seen.len();
        spaces += inside.len();
        let before: Vec<PathBuf> = self::processes().collect();
        harness.kill()?;
        harness.wait()?;
        let killed = Instant::now();
        loop {
            let rest = leftovers(&mark, &before, &inside, out.path());
            if rest.is_empty() {
                longest = longest.max(killed.elapsed());
                break;
            }
            if killed.elapsed() > TIMEOUT {
                left.extend(rest);
                break;
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
    println!("| command | kills | processes | namespaces | left behind | all gone after, at most |");
    println!("|---|---|---|---|---|---|");
    let command = arguments.test.join(" ");
    println!(
        "| `test {command}` | {} | {processes} | {spaces} | {} | {} |",
        arguments.kills,
        left.len(),
        runs::seconds(longest)
    );
    if left.is_empty() { Ok(()) } else { bail!("left behind:\n{}", left.join("\n")) }
}

/// The folders in `/proc` of the processes that carry the mark and have not ended.
fn marked(mark: &str) -> Vec<PathBuf> {
    let has_mark = |process: &PathBuf| {
        let environment = fs::read(process.join("environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes())
    };
    processes().filter(has_mark).collect()
}

fn processes() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| {
        path.file_name().is_some_and(|name| name.as_encoded_bytes().iter().all(u8::is_ascii_digit))
    })
}

/// The namespaces in which a process or one of its threads is.
fn namespaces(process: &Path) -> BTreeSet<PathBuf> {
    let threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten();
    threads
        .flat_map(|thread| fs::read_dir(thread.path().join("ns")).into_iter().flatten().flatten())
        .filter_map(|space| fs::read_link(space.path()).ok())
        .collect()
}

/// What still exists of a run whose files were in `out`. `before` are all processes that existed just before
/// the kill, and `inside` are the namespaces of the run.
fn leftovers(mark: &str, before: &[PathBuf], inside: &BTreeSet<PathBuf>, out: &Path) -> Vec<String> {
    let mut left: Vec<String> =
        marked(mark).iter().map(|process| format!("process {}", process.display())).collect();
    // A process cannot change its PID namespace. The other kinds may have numbers that the kernel has used
    // again.
    let is_inside =
        |process: &&PathBuf| fs::read_link(process.join("ns/pid")).is_ok_and(|space| inside.contains(&space));
    left.extend(before.iter().filter(is_inside).map(|process| format!("process {}", process.display())));
    left.extend(xtask::leftovers::disks(out));
    left
}
