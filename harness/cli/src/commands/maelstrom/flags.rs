//! The flags of Maelstrom, and a few of our own.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use rashomon_checkers::isolation::Level;
use rashomon_plan::{Availability, Measure};

use rashomon_system_file::{Distribution, Topology};

use crate::output::flags::OutputArguments;

/// Test a program that speaks Maelstrom's protocol; see `rashomon docs maelstrom`.
#[derive(Debug, Args)]
pub(crate) struct MaelstromArguments {
    #[command(subcommand)]
    pub(crate) command: MaelstromCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MaelstromCommand {
    Test(MaelstromTestArguments),
}

/// Run a program as the nodes of a cluster, and check what its clients saw.
///
/// The program reads messages from its standard input and writes messages to its standard output, one JSON
/// object per line. The flags are those of Maelstrom, and are translated for `rashomon test`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon maelstrom test -w echo --bin ./echo.py --node-count 1 --time-limit 10
  rashomon maelstrom test -w lin-kv --bin ./raft.py --concurrency 4n --nemesis partition,kill
  rashomon maelstrom test -w broadcast --bin ./gossip --node-count 25 --rate 100 --latency 100 --topology tree4
  rashomon maelstrom test -w txn-list-append --bin ./db --consistency-models read-committed -- --in-memory")]
pub(crate) struct MaelstromTestArguments {
    /// What clients request: broadcast, echo, g-counter, g-set, kafka, lin-kv, pn-counter, txn-list-append,
    /// txn-rw-register or unique-ids.
    #[arg(long, short = 'w', default_value = "lin-kv")]
    pub(crate) workload: String,
    /// The program. It runs once for each node.
    #[arg(long, value_name = "FILE")]
    pub(crate) bin: PathBuf,
    /// Arguments for the program.
    #[arg(last = true, value_name = "ARGUMENT")]
    pub(crate) arguments: Vec<String>,
    /// Run this many nodes, which are called n0, n1, ...
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=32))]
    pub(crate) node_count: u16,
    /// Operations per second over all clients.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: u32,
    /// How long clients send requests, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    pub(crate) time_limit: Duration,
    /// The number of concurrent clients, or a multiple of the number of nodes such as `4n`.
    #[arg(long, default_value = "1n", value_parser = Concurrency::parse)]
    pub(crate) concurrency: Concurrency,
    /// The mean latency of messages between nodes, in milliseconds.
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 0)]
    pub(crate) latency: u32,
    /// How latencies are distributed.
    #[arg(long, value_name = "TYPE", default_value = "constant", value_parser = Distribution::NAMES.map(|(name, _)| name))]
    pub(crate) latency_dist: String,
    /// The faults to choose from, separated by commas: partition, kill, pause, restart, delay, jitter, loss,
    /// duplicate, reorder, corrupt; or `packet` for all faults of single messages.
    #[arg(long, value_name = "FAULTS", default_value = "none", hide_default_value = true)]
    pub(crate) nemesis: String,
    /// The mean time between faults, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub(crate) nemesis_interval: Duration,
    /// The neighbours that nodes get in the workload broadcast [default: grid].
    #[arg(long, value_name = "SHAPE", value_parser = Topology::NAMES.map(|(name, _)| name))]
    pub(crate) topology: Option<String>,
    /// The fraction of operations that must succeed, from 0 to 1, or `total` for all of them.
    #[arg(long, value_name = "FRACTION")]
    pub(crate) availability: Option<Availability>,
    /// The isolation level that transactions must have [default: strict-serializable].
    #[arg(long, value_name = "LEVEL")]
    pub(crate) consistency_models: Option<Level>,
    /// How many keys transactions use at a time [default: 5].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) key_count: Option<u64>,
    /// The most operations of one transaction [default: 4].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) max_txn_length: Option<u64>,
    /// How often transactions write a key, on average, before another one replaces it [default: 50].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) max_writes_per_key: Option<u64>,
    /// How long an eventually consistent program has to converge after all faults are healed, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub(crate) settle: Duration,
    /// Print what nodes write to their standard error.
    #[arg(long)]
    pub(crate) log_stderr: bool,
    /// Print each message that a node sends.
    #[arg(long)]
    pub(crate) log_net_send: bool,
    /// Print each message that a node receives.
    #[arg(long)]
    pub(crate) log_net_recv: bool,
    /// The number that all random choices are derived from [default: a new one, which is printed].
    #[arg(long, short = 's')]
    pub(crate) seed: Option<u64>,
    /// Run this many different seeds, from --seed on, or else from 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Say which findings are new, still there or gone since the results in this folder.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) baseline: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) limits: Option<Measure>,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// How many clients there are at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Concurrency {
    number: usize,
    per_node: bool,
}

impl Concurrency {
    fn parse(text: &str) -> Result<Concurrency, String> {
        let (digits, per_node) = text.strip_suffix('n').map_or((text, false), |digits| (digits, true));
        match digits.parse() {
            Ok(number) if (1..=1000).contains(&number) => Ok(Concurrency { number, per_node }),
            _ => Err("it must be a number from 1 to 1000, or one per node such as 4n".to_owned()),
        }
    }

    /// The total number of clients for a cluster of `nodes` nodes.
    pub(crate) fn clients(self, nodes: usize) -> usize {
        if self.per_node { self.number * nodes } else { self.number }
    }
}

/// Parses a positive time of up to one day. A number without a unit counts seconds, as in Maelstrom.
fn seconds(text: &str) -> Result<Duration, String> {
    let seconds: f64 = text
        .parse()
        .or_else(|_| humantime::parse_duration(text).map(|time| time.as_secs_f64()))
        .map_err(|_| "it must be a number of seconds, or a time such as 500ms".to_owned())?;
    match Duration::try_from_secs_f64(seconds) {
        Ok(time) if !time.is_zero() && time <= Duration::from_hours(24) => Ok(time),
        _ => Err("it must be above zero and at most a day".to_owned()),
    }
}
