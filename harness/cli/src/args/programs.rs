//! The commands and flags that concern real nodes.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use rashomon_core::NodeId;
use rashomon_results::Shard;

use super::{OutputArguments, PlanArguments};

/// Write a file that describes your program or Compose project, to test it as it is.
#[derive(Debug, Args)]
pub(crate) struct NewArguments {
    /// The file, such as `kv.toml`.
    pub(crate) file: PathBuf,
    /// Describe a program, even if the folder has a Compose file.
    #[arg(long)]
    pub(crate) no_compose: bool,
}

/// Send requests and inject faults by hand, and get a verdict on what you saw.
///
/// This starts an empty cluster, and reads commands from the terminal or from standard input. `help` lists
/// the requests and faults of the system. See docs/guide/shell.md.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon shell raft
  rashomon shell raft --bug local-read < script.txt
  rashomon shell kv.toml --workload set")]
pub(crate) struct ShellArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Run a command in the network of a node, during a test or a shell.
///
/// `{ip}` and `{dir}` in the command are those of the node. The exit code is that of the command.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon exec n1 -- redis-cli -h {ip} info replication
  rashomon exec n2 -- bash")]
pub(crate) struct ExecArguments {
    /// The node, such as n1.
    pub(crate) node: NodeId,
    /// The run's folder.
    #[arg(long, value_name = "RUN", default_value = "runs/latest")]
    pub(crate) run: PathBuf,
    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<String>,
}

/// Heal the faults that a killed test has left on other machines.
///
/// This executes the `heal` commands that the run's folder records, so use it only on runs that you trust.
#[derive(Debug, Args)]
pub(crate) struct HealArguments {
    /// The run's folder.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
}

/// Run a node of a system. The harness starts these processes.
#[derive(Debug, Args)]
pub(crate) struct NodeArguments {
    /// The system.
    pub(crate) system: String,
    /// The configuration of the node.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
}

/// Search for bugs in real processes: each seed draws its workload, load and faults.
///
/// Faults target the leader, and last until the system has reacted. Flags, and the `[defaults]` of a system
/// file, fix what they name. `rashomon shrink RUN` then makes a small plan of a failed run.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon explore kv.toml --budget 10m
  rashomon explore kv.toml --budget 1h --keep-going --jobs 2
  rashomon explore kv.toml --shard 1/4 --junit junit.xml
  rashomon explore raft --black-box --bug local-read")]
pub(crate) struct ExploreArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// For how long to search. The last run is shortened to fit, or left out if it would be too short.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    pub(crate) budget: Duration,
    /// Run at most this many seeds in all shards together, from --seed on, or else from a new seed.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Go on with other seeds after a violation.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Ignore the `[[known]]` entries of the system file.
    #[arg(long)]
    pub(crate) no_known: bool,
    /// Runs at a time. Each has processes of its own, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    /// Run one of N equal parts of the seeds, such as 2/4.
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Reduce a failed run of real processes to a small plan that still fails.
///
/// This removes faults, time and clients while the same checker still finds the same kind of anomaly. Ctrl-C
/// keeps the best plan so far. Exits 0 if the plan failed again in fresh runs, and 2 if not, or if the
/// failure did not repeat.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon shrink runs/latest
  rashomon shrink runs/latest --budget 30m --jobs 2 --max-misses 5")]
pub(crate) struct ShrinkArguments {
    /// The folder of an invalid run.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
    /// The time for search and measurement. Runs in progress may end later.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    pub(crate) budget: Duration,
    /// Runs at a time. Each has processes of its own, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    /// Reject a set of faults after this many runs without the failure. A rare failure needs more.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) max_misses: u16,
    /// Measure the result on this many fresh runs.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) times: u16,
    /// The folder for `shrunk-plan.json` and one failed run of it [default: RUN/shrunk].
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Print the result as JSON; see docs/reference/formats.md.
    #[arg(long)]
    pub(crate) json: bool,
}
