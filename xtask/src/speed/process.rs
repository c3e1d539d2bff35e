//! Runs one process, and measures it.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::usage;

/// The pause between two looks at the memory.
const POLL: Duration = Duration::from_millis(2);

#[derive(Clone, Copy)]
pub(super) struct Cost {
    /// The CPU time of the process, and of those that it has waited for.
    pub(super) seconds: f64,
    pub(super) megabytes: f64,
    pub(super) wall: Duration,
}

/// The peak memory of a running process, in megabytes.
pub(super) fn own_peak(process: u32) -> f64 {
    usage::megabytes(process, "VmHWM:").unwrap_or_default()
}

/// Runs a command in a folder, and fails unless it ends with this exit code.
///
/// `peak` is polled for the memory. The peak that the kernel reports at the end would be that of the largest
/// descendant, which may be a node and not the harness.
pub(super) fn run(command: &mut Command, folder: &Path, exit: i32, peak: fn(u32) -> f64) -> Result<Cost> {
    let log = folder.join("output.log");
    let output = File::create(&log)?;
    command.current_dir(folder).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    let (before, begun) = (usage::cpu_time(), Instant::now());
    let mut child = command.spawn().with_context(|| format!("starting {command:?}"))?;
    let mut megabytes = 0.0;
    while child.try_wait()?.is_none() {
        megabytes = peak(child.id()).max(megabytes);
        std::thread::sleep(POLL);
    }
    let (status, seconds, wall) = (child.wait()?, usage::cpu_time() - before, begun.elapsed());
    ensure!(
        status.code() == Some(exit),
        "{command:?} ended with {status}, and not with {exit}:\n{:.2000}",
        std::fs::read_to_string(log)?
    );
    Ok(Cost { seconds, megabytes, wall })
}
