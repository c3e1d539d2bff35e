//! Times the features of a binary, on a usual input and on one that is ten times as large.

mod feature;
mod catalogue;
mod features;

pub(crate) mod api;
pub(crate) mod input;

mod process;
mod browser;
mod redis;
mod throughput;
mod measurement;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Result, ensure};
use clap::Args;

use crate::runs;
use catalogue::Catalogue;
use feature::{Feature, Size};
use measurement::{Measurement, measure, relative_to_peer};

/// The large input is this many times the usual one.
const SCALE: u64 = 10;

/// The heads of the columns after the name of the feature.
const COLUMNS: [&str; 8] =
    ["CPU time", "memory", "large: CPU time", "large: memory", "growth", "rate", "peer", "against"];

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only the features whose name contains one of these texts, such as `sim` or `raft`.
    only: Vec<String>,
    /// The binary to measure [default: that of `cargo build --release`].
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Another binary to measure in turn, such as a build of an older commit.
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
    /// The seed of all inputs [default: a new one].
    #[arg(long)]
    seed: Option<u64>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = arguments.binary.clone().map_or_else(runs::binary, Ok)?.canonicalize()?;
    let other = arguments.against.as_deref().map(Path::canonicalize).transpose()?;
    let seed = match arguments.seed {
        Some(seed) => seed,
        None => SystemTime::UNIX_EPOCH.elapsed()?.as_secs(),
    };
    let catalogue = Catalogue::of(&binary)?;
    let is_wanted = |(feature, _): &(Feature, Feature)| {
        arguments.only.is_empty() || arguments.only.iter().any(|text| feature.name.contains(text))
    };
    let [usual, large] = [1, SCALE].map(|scale| features::all(&catalogue, Size { seed, scale }));
    let pairs: Vec<(Feature, Feature)> = usual.into_iter().zip(large).filter(is_wanted).collect();
    ensure!(!pairs.is_empty(), "no feature has such a name");

    println!("{}, seed {seed}", runs::machine());
    if pairs.iter().any(|(feature, _)| !feature.uses_binary()) {
        println!("The rows `api` measure the library in {}.", std::env::current_exe()?.display());
    }
    println!("\n| feature | {} |\n|---|{}", COLUMNS.join(" | "), "---|".repeat(COLUMNS.len()));
    let empty_cells = " |".repeat(COLUMNS.len() - 1);
    let mut failures = Vec::new();
    for (usual, large) in &pairs {
        if let Some(reason) = &usual.skipped {
            // A reason may quote a pipe of the shell, which would end the cell.
            println!("| {} | SKIPPED: {} |{empty_cells}", usual.name, reason.replace('|', "\\|"));
            continue;
        }
        match cells(&binary, other.as_deref(), usual, large) {
            Ok(cells) => println!("| {} | {cells} |", usual.name),
            Err(error) => {
                println!("| {} | FAILED |{empty_cells}", usual.name);
                failures.push(format!("{}: {error:#}", usual.name));
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// The cells of a feature's row. The last three are those of the large input.
fn cells(binary: &Path, other: Option<&Path>, usual: &Feature, large: &Feature) -> Result<String> {
    let (on_usual, on_large) = (measure(binary, usual)?, measure(binary, large)?);
    let rate = on_large.throughput.map_or_default(|throughput| throughput.to_string());
    let peer = match &large.peer {
        Some(peer) => format!("{:.2} of {}", relative_to_peer(binary, on_large, peer)?, peer.name()),
        None => String::new(),
    };
    let against = match other.filter(|_| large.uses_binary()).map(|other| measure(other, large)) {
        Some(Ok(of_other)) => format!("{:.2}", on_large.relative_to(of_other, 1)),
        Some(Err(_)) => "it fails".to_owned(),
        None => String::new(),
    };
    let show = |Measurement { cost, .. }| format!("{:.3} s | {:.0} MB", cost.seconds, cost.megabytes);
    let growth = on_large.relative_to(on_usual, SCALE);
    Ok(format!("{} | {} | {growth:.1} | {rate} | {peer} | {against}", show(on_usual), show(on_large)))
}
