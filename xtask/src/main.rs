//! Benchmarks that print tables for `docs/development/benchmarks.md`, and a test of documentation pages.
//!
//! A benchmark measures and prints. It never asserts a time, since that depends on the machine.

mod check;
mod evidence;
mod experiments;
mod findings;
mod follow;
mod kills;
mod memory;
mod network;
mod runs;
mod search;
mod speed;
mod usage;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, Subcommand};

#[derive(Debug, Parser)]
#[command(about = "Benchmarks and tests of documentation; benchmarks need `cargo build --release` first")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Measure how often tests find what external programs are known to get wrong, for
    /// `docs/systems/findings.md`.
    Findings(findings::Arguments),
    /// Run the experiments of `docs/experiments`, and check their results against the expected ones.
    Experiments(experiments::Arguments),
    /// Measure how many bugs the search finds and how soon, beside random faults and another binary.
    Search(search::Arguments),
    /// Measure CPU time, memory and their growth for systems, checkers, formats, clients, commands and the
    /// Rust API.
    Speed(speed::Arguments),
    /// Write the file `history`, as an input for `speed`.
    #[command(hide = true)]
    Input(speed::input::Arguments),
    /// One of the calls of the Rust API that `speed` measures.
    #[command(hide = true, subcommand)]
    Api(speed::api::Call),
    /// Measure time and memory for checking histories, also of other checkers.
    Check(check::Arguments),
    /// Measure operations a second and the memory of the harness over a long run.
    Memory(memory::Arguments),
    /// Compare the peak memory for a correct program with that for its mutants; needs Python.
    Evidence(evidence::Arguments),
    /// Kill a running harness at many moments, and look for what is left of it.
    Kills(kills::Arguments),
    /// Measure TCP on the `tun` network, and on a pair of virtual Ethernet devices; as root, with `ip` of
    /// iproute2.
    Network(network::Arguments),
    /// One of the programs that `network` measures.
    #[command(hide = true)]
    Peer(network::PeerArguments),
    /// Follow a documentation page literally: write its files, run its commands, and compare the output.
    Follow(follow::Arguments),
    /// Run the `rashomon shell` scripts on the page of a reference system, in the current folder.
    TryIt { page: PathBuf },
}

fn main() -> Result<()> {
    match Arguments::parse().command {
        Command::Findings(arguments) => findings::run(&arguments),
        Command::Experiments(arguments) => experiments::run(&arguments),
        Command::Search(arguments) => search::run(&arguments),
        Command::Speed(arguments) => speed::run(&arguments),
        Command::Input(arguments) => speed::input::write(&arguments),
        Command::Api(call) => speed::api::call(&call),
        Command::Check(arguments) => check::run(&arguments),
        Command::Memory(arguments) => memory::run(&arguments),
        Command::Evidence(arguments) => evidence::run(&arguments),
        Command::Kills(arguments) => kills::run(&arguments),
        Command::Network(arguments) => network::run(&arguments),
        Command::Peer(arguments) => network::peer(&arguments),
        Command::Follow(arguments) => follow::follow(&arguments),
        Command::TryIt { page } => follow::try_it(&page),
    }
}
