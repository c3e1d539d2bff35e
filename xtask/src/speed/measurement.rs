//! Measures a feature with an input of one size.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::feature::{Feature, Peer, Step};
use super::process::{self, Cost};
use super::throughput::Throughput;
use super::{browser, redis};

#[derive(Clone, Copy)]
pub(super) struct Measurement {
    pub(super) cost: Cost,
    /// Only for a feature that runs for a fixed time.
    pub(super) throughput: Option<Throughput>,
}

impl Measurement {
    /// The CPU time, relative to that of `other`. In a fixed time, a faster program does more work and uses
    /// no less CPU time. So there, the result is that for `scale` times the work of `other`.
    pub(super) fn relative_to(self, other: Measurement, scale: u64) -> f64 {
        let ratio = self.cost.seconds / other.cost.seconds;
        match self.throughput.zip(other.throughput) {
            Some((own, other)) => ratio * (scale * other.count) as f64 / own.count as f64,
            None => ratio,
        }
    }
}

/// Prepares the input of a feature in a new folder, and measures its last step.
pub(super) fn measure(binary: &Path, feature: &Feature) -> Result<Measurement> {
    let folder = tempfile::tempdir()?;
    let mut cost = None;
    for step in &feature.steps {
        cost = execute(binary, step, folder.path())?;
    }
    let cost = cost.context("a feature must end with a command")?;
    let read = |counted| Throughput::read(counted, &folder.path().join("runs"), cost.wall);
    Ok(Measurement { cost, throughput: feature.counted.map(read).transpose()? })
}

/// Measures a peer, and returns the rate of `own` relative to its rate.
pub(super) fn relative_to_peer(binary: &Path, own: Measurement, peer: &Peer) -> Result<f64> {
    let own = own.throughput.context("a feature with a peer must count its work")?;
    let rate = match peer {
        Peer::Feature(peer) => {
            measure(binary, peer)?.throughput.context("a peer must count its work")?.per_second()
        }
        Peer::RedisBenchmark => redis::benchmark(own.count)?,
    };
    Ok(own.per_second() / rate)
}

/// Returns the cost of a step that starts a process.
fn execute(binary: &Path, step: &Step, folder: &Path) -> Result<Option<Cost>> {
    let run = |program: &Path, arguments: &str, exit| {
        process::run(
            Command::new(program).args(arguments.split_whitespace()),
            folder,
            exit,
            process::own_peak,
        )
    };
    Ok(match step {
        Step::File { name, text } => {
            std::fs::write(folder.join(name), text)?;
            None
        }
        Step::Rashomon { arguments, exit } => Some(run(binary, arguments, *exit)?),
        // Unlike its path, this link survives a new build of the program.
        Step::Xtask(arguments) => Some(run("/proc/self/exe".as_ref(), arguments, 0)?),
        Step::Browser(page) => Some(browser::open(page, folder)?),
    })
}
