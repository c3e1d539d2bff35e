//! The flags of comparisons.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use rashomon_plan::{Environment, PlanError};

use crate::input::flags::PlanArguments;
use crate::output::flags::FileArguments;

const MAX_SEEDS: u64 = 100_000;

/// Compare the correctness, outages and speed of systems under the same faults.
///
/// Each kind of fault in --nemesis gets a run on a new cluster: steady state, fault, heal, recovery. The
/// default kinds are kill, partition and pause. A run ends when the system has recovered, or at
/// --time-limit. With --nemesis-interval, or the nemesis of a plan file, a run has many faults. Each
/// comparison gets a folder in --out, with `comparison.html`, `.json`, `.csv`, `.md`, plots, and its runs.
///
/// Each column is then searched for bugs, as by `sim` or `explore`, and is invalid if it has one.
///
/// `--set SYSTEM.NAME=VALUE` changes an option or a setting of only one system.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon compare raft paxos zab --sim --seeds 20
  rashomon compare raft paxos --budget 10m
  rashomon compare raft dynamo --sim --nemesis partition --rate 100
  rashomon compare raft etcd --nodes 3 --nemesis kill --target leader,follower --seeds 5
  rashomon compare raft --sim --nemesis loss --vary fault.percent=10,30,50 --seeds 20
  rashomon compare raft --sim --nemesis kill --seeds 5 --baseline yesterday --max-outage +20%
  rashomon compare old.toml new.toml --max-outage 2s")]
pub(crate) struct CompareArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// The other systems.
    pub(crate) others: Vec<String>,
    /// The targets of faults, such as leader,follower or 'one of datanode'; see `rashomon docs plans`.
    ///
    /// Each target gets separate runs. If the systems have different names for a role, list them all.
    /// Default: `leader` in systems that have one, or else `one`. A partition cuts off a `minority` unless
    /// all have a leader, and a wipe hits the first node of the role that stores data.
    #[arg(long, value_name = "TARGETS", value_delimiter = ',')]
    pub(crate) target: Vec<String>,
    /// How long the steady state lasts [default: 2s, or a fifth of a short time limit; without a fault, the
    /// time limit].
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time)]
    pub(crate) steady_time: Option<Duration>,
    /// How long a fault lasts [default: 5s, or two fifths of a short time limit].
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time)]
    pub(crate) fault_time: Option<Duration>,
    /// Repeat the runs for each of these values of an option, a setting, `nodes`, `rate`, `concurrency`,
    /// `fault-time`, `bug`, or a parameter such as `fault.percent`. With several lists, the first values are
    /// used together, then the second values, and so on.
    #[arg(long, value_name = "NAME=A,B,C", value_parser = variable)]
    pub(crate) vary: Vec<(String, Vec<String>)>,
    /// Run reference systems or programs for Maelstrom in virtual time, where computing takes no time.
    #[arg(long, conflicts_with = "fabric")]
    pub(crate) sim: bool,
    /// Repeat every run with this many seeds, starting at --seed or 0. At least five are needed to tell a
    /// difference from noise [default: as many as fit into --budget, or else 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_SEEDS))]
    pub(crate) seeds: Option<u64>,
    /// Repeat every run with one seed after another for this long.
    ///
    /// No run is cut short, and all columns get the same seeds. So a seed begins only if it is likely to fit,
    /// and the first one always ends.
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time)]
    pub(crate) budget: Option<Duration>,
    /// Search each column for bugs for this long, after the measurements and their --budget; 0s turns that
    /// off [default: 200 seeds with --sim, or else 1m].
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time)]
    pub(crate) search: Option<Duration>,
    /// The folder in which the comparison gets its folder.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Say what has changed since the comparison in this folder, such as an earlier --out. Limits can then be
    /// relative to it: `--max-outage +20%`.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) baseline: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) files: FileArguments,
}

fn variable(text: &str) -> Result<(String, Vec<String>), &'static str> {
    let (name, values) = text.split_once('=').ok_or("it takes a name and values, such as nodes=3,5,7")?;
    Ok((name.to_owned(), values.split(',').map(str::to_owned).collect()))
}

impl CompareArguments {
    /// The systems, as the command line names them.
    pub(super) fn systems(&self) -> Vec<&String> {
        self.plan.fields.system.iter().chain(&self.others).collect()
    }

    /// The most seeds that each run gets.
    pub(super) fn seed_count(&self) -> u64 {
        self.seeds.unwrap_or(if self.budget.is_some() { MAX_SEEDS } else { 1 })
    }

    /// Blames the flag of the comparison from which it has derived a flag of a run.
    pub(super) fn locate(&self, error: PlanError) -> PlanError {
        let name = error.origin.strip_prefix("--set ").or_else(|| error.origin.strip_prefix("--"));
        let origin = match name {
            Some("time-limit") if self.plan.fields.time_limit.is_none() => {
                let times = [("--steady-time", self.steady_time), ("--fault-time", self.fault_time)];
                let given = times.into_iter().filter_map(|(flag, time)| time.map(|_| flag));
                let flags: Vec<&str> =
                    given.chain(self.varies("fault-time").then_some("--vary fault-time")).collect();
                if flags.is_empty() { error.origin } else { flags.join(" or ") }
            }
            // Other bugs may come from `--bug`.
            Some(name) if name != "bug" && self.varies(name) => format!("--vary {name}"),
            _ => error.origin,
        };
        PlanError { origin, ..error }
    }

    /// Whether `--vary` has a list of this name.
    pub(super) fn varies(&self, name: &str) -> bool {
        self.vary.iter().any(|(other, _)| other == name)
    }

    pub(super) fn environment(&self) -> Environment {
        if self.sim { Environment::Simulation } else { Environment::Processes }
    }
}
