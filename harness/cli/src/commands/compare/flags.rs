//! The flags of comparisons.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::input::flags::PlanArguments;

/// Compare outages, latencies and costs of systems under the same load and faults.
///
/// Each kind of fault in --nemesis gets a run on a new cluster: steady state, fault, heal, recovery. The
/// default kinds are kill, partition and pause. A run ends when the system has recovered, or at
/// --time-limit. With --nemesis-interval, or the nemesis of a plan file, a run has many faults. The results
/// are `comparison.html`, `.json`, `.csv` and `.md` in the folder of the runs.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon compare raft paxos zab --sim --seeds 20
  rashomon compare raft etcd --nodes 3 --nemesis kill --target leader,follower --seeds 5
  rashomon compare raft --sim --nemesis loss --vary fault.percent=10,30,50 --seeds 20
  rashomon compare old.toml new.toml --max-outage 2s")]
pub(crate) struct CompareArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// The other systems.
    pub(crate) others: Vec<String>,
    /// The targets of faults; each gets separate runs [default: `leader` if every system reports its leader,
    /// or else `one`].
    #[arg(long, value_name = "TARGETS", value_delimiter = ',', value_parser = ["leader", "follower", "one", "minority", "majority", "all"])]
    pub(crate) target: Vec<String>,
    /// How long the steady state before a fault lasts [default: 2s, or a fifth of a short time limit].
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) steady_time: Option<Duration>,
    /// How long a fault lasts [default: 5s, or two fifths of a short time limit].
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) fault_time: Option<Duration>,
    /// Repeat the runs for each of these values of an option, a setting, `nodes`, `rate`, `concurrency`,
    /// `fault-time`, or a parameter such as `fault.percent`. With several lists, their first values are used
    /// together, then their second values, and so on.
    #[arg(long, value_name = "NAME=A,B,C", value_parser = variable)]
    pub(crate) vary: Vec<(String, Vec<String>)>,
    /// Run reference systems in virtual time.
    #[arg(long, conflicts_with = "fabric")]
    pub(crate) sim: bool,
    /// Repeat every run with this many seeds, starting at --seed or 0. At least five are needed to tell a
    /// difference from noise.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) seeds: u64,
    /// The folder for the runs and the comparison.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

fn variable(text: &str) -> Result<(String, Vec<String>), &'static str> {
    let (name, values) = text.split_once('=').ok_or("it takes a name and values, such as nodes=3,5,7")?;
    Ok((name.to_owned(), values.split(',').map(str::to_owned).collect()))
}
