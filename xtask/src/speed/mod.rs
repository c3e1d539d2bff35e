//! Times the features of a binary, on a usual input and on one that is ten times as large.

mod features;
mod measurement;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Result, ensure};
use clap::Args;

use crate::runs;
use features::{Catalogue, Feature};
use measurement::{Cost, measure};

/// The large input is this many times the usual one.
const SCALE: u64 = 10;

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
    let pairs = catalogue.features(seed, 1).into_iter().zip(catalogue.features(seed, SCALE));
    let pairs: Vec<(Feature, Feature)> = pairs.filter(is_wanted).collect();
    ensure!(!pairs.is_empty(), "no feature has such a name");

    println!("{}, seed {seed}\n", runs::machine());
    println!("| feature | CPU time | memory | at {SCALE} times the size | memory | growth | against |");
    println!("|---|---|---|---|---|---|---|");
    let mut failures = Vec::new();
    for (usual, large) in &pairs {
        if let Some(reason) = &usual.skipped {
            println!("| {} | SKIPPED: {reason} | | | | | |", usual.name);
            continue;
        }
        match cells(&binary, other.as_deref(), usual, large) {
            Ok(cells) => println!("| {} | {cells} |", usual.name),
            Err(error) => {
                println!("| {} | FAILED | | | | | |", usual.name);
                failures.push(format!("{}: {error:#}", usual.name));
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// The cells of a feature's row. The last is the CPU time on the large input, relative to the `other` binary.
fn cells(binary: &Path, other: Option<&Path>, usual: &Feature, large: &Feature) -> Result<String> {
    let (usual_cost, large_cost) = (measure(binary, usual)?, measure(binary, large)?);
    let against = match other.map(|other| measure(other, large)) {
        Some(Ok(cost)) => format!("{:.2}", large_cost.seconds / cost.seconds),
        Some(Err(_)) => "it fails".to_owned(),
        None => String::new(),
    };
    let show = |Cost { seconds, megabytes }| format!("{seconds:.2} s | {megabytes:.0} MB");
    let growth = large_cost.seconds / usual_cost.seconds;
    Ok(format!("{} | {} | {growth:.1} | {against}", show(usual_cost), show(large_cost)))
}
