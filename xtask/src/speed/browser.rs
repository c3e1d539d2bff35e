//! Measures how a page opens in headless Chromium, with the driver that the cases of CI use.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use rustix::io::Errno;
use rustix::process::{WaitOptions, getpid, set_child_subreaper, wait};

use super::process::{self, Cost};
use crate::usage;

const DRIVER: &str = include_str!("../../../.ci/scripts/chromium.py");
const SCRIPT: &str = "import chromium, sys\nwith chromium.Browser() as tab: tab.open(sys.argv[1])";

/// How long the processes of the browser may outlive it.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The CPU time of all processes of the browser, with its start, and the memory of the largest one.
pub(super) fn open(page: &str, folder: &Path) -> Result<Cost> {
    std::fs::write(folder.join("chromium.py"), DRIVER)?;
    // Chromium does not wait for all its processes. Their CPU time counts only if this one adopts them.
    set_child_subreaper(Some(getpid()))?;
    let before = usage::cpu_time();
    let cost = process::run(Command::new("python3").args(["-c", SCRIPT, page]), folder, 0, largest_peak);
    let waited = wait_for_orphans();
    set_child_subreaper(None)?;
    let cost = Cost { seconds: usage::cpu_time() - before, ..cost? };
    waited.map(|()| cost)
}

fn largest_peak(process: u32) -> f64 {
    usage::children(process).into_iter().map(largest_peak).fold(process::own_peak(process), f64::max)
}

fn wait_for_orphans() -> Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < TIMEOUT {
        match wait(WaitOptions::NOHANG) {
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
            Ok(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
    bail!("processes of the browser are still running")
}
