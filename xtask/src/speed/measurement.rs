//! Measures one command.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::features::Feature;
use crate::check::cpu_time;
use crate::memory;

/// The pause between two looks at the memory.
const POLL: Duration = Duration::from_millis(5);

#[derive(Clone, Copy)]
pub(super) struct Cost {
    /// The CPU time of the command and of the processes that it has started, in steps of 10 ms.
    pub(super) seconds: f64,
    /// The peak memory of its own process.
    pub(super) megabytes: f64,
}

/// Prepares the input of a feature in a new folder, and measures its last command.
pub(super) fn measure(binary: &Path, feature: &Feature) -> Result<Cost> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("plan.toml"), format!("version = 1\n{}", feature.plan))?;
    let mut cost = None;
    for command in &feature.commands {
        cost = Some(execute(binary, command, folder.path())?);
    }
    cost.context("a feature needs a command")
}

/// Fails unless the command is valid. Otherwise it may have done less work.
fn execute(binary: &Path, command: &str, folder: &Path) -> Result<Cost> {
    let log = folder.join("output.log");
    let (before, output) = (cpu_time(), File::create(&log)?);
    let mut child = Command::new(binary)
        .args(command.split_whitespace())
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()?;
    let mut megabytes = 0.0;
    while child.try_wait()?.is_none() {
        megabytes = memory::megabytes(child.id(), "VmHWM:").unwrap_or(megabytes);
        std::thread::sleep(POLL);
    }
    let (status, seconds) = (child.wait()?, cpu_time() - before);
    ensure!(
        status.success(),
        "`rashomon {command}` ended with {status}:\n{:.2000}",
        std::fs::read_to_string(log)?
    );
    Ok(Cost { seconds, megabytes })
}
