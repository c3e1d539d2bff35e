//! The command line as clap reads it; `commands` turns it into validated types.

mod headings;
mod history;
mod maelstrom;
mod programs;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use rashomon_checkers::isolation::Level;
use rashomon_results::Shard;
use rashomon_run::FabricKind;
use rashomon_run::regression::FailureRate;

use history::per_mille;
pub(crate) use history::{CheckArguments, ConvertArguments, EventOrder, GenerateArguments, Nil};
pub(crate) use maelstrom::{
    Distribution, MaelstromArguments, MaelstromCommand, MaelstromTestArguments, Shape,
};
pub(crate) use programs::{
    AfterArguments, ExecArguments, ExploreArguments, HealArguments, NewArguments, NodeArguments,
};

/// Published binaries name their commit as well: see `cargo xtask dist`.
const VERSION: &str = match option_env!("RASHOMON_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// Test distributed systems: run them under faults, and check every answer that clients got.
///
/// `rashomon test raft` starts five Raft nodes as processes, injects faults for 15 seconds, and says whether one order of
/// events explains all that the clients saw.
///
/// Exit codes: 0 valid, 1 invalid, 2 unknown, 254 usage, 255 the harness itself failed.
#[derive(Debug, Parser)]
#[command(version = VERSION, max_term_width = 100, propagate_version = true, disable_help_subcommand = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Arguments {
    /// Parses the command line.
    pub(crate) fn read() -> Result<Arguments, clap::Error> {
        // So `--rate -1` is a wrong number and not an unknown flag `-1`.
        let command = Arguments::command().mut_subcommands(|command| {
            headings::group(command).mut_args(|argument| {
                let takes_values = argument.get_action().takes_values();
                argument.allow_negative_numbers(takes_values)
            })
        });
        Arguments::from_arg_matches(&command.try_get_matches()?)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Test(TestArguments),
    Explore(ExploreArguments),
    New(NewArguments),
    /// Print the JSON Schema of system files, with which an editor completes their keys.
    Schema,
    Exec(ExecArguments),
    Heal(HealArguments),
    Compare(CompareArguments),
    Bisect(BisectArguments),
    Sim(SimArguments),
    Zoo(ZooArguments),
    Maelstrom(MaelstromArguments),
    Merge(MergeArguments),
    Check(CheckArguments),
    Convert(ConvertArguments),
    Generate(GenerateArguments),
    List(ListArguments),
    Doctor(DoctorArguments),
    Report(ReportArguments),
    Completions(CompletionsArguments),
    #[command(hide = true)]
    Node(NodeArguments),
}

/// Run a system as real processes under faults, and check what its clients saw.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon test raft
  rashomon test raft --bug local-read
  rashomon test raft --nemesis partition,kill --time-limit 30s --seed 7
  rashomon test raft --fabric tun
  rashomon test raft --seeds 20 --jobs 2
  rashomon test raft --seeds 20 --shard 1/4 --junit junit.xml
  rashomon test --plan runs/latest/plan.json
  rashomon test --replay runs/latest --times 5
  rashomon test --schedule runs/latest/shrunk.json --times 10
  rashomon test kv.toml --until-sure 99% --failed 3/40")]
pub(crate) struct TestArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// How the nodes are connected: `loopback` needs no privileges; `tun` gives each node a network of its own, as root or
    /// where users may create namespaces (see `rashomon doctor`) [default: loopback; for
    /// programs of yours, `tun` as root].
    #[arg(long, value_name = "FABRIC")]
    pub(crate) fabric: Option<FabricKind>,
    /// Write every packet to `packets.pcapng` in the run's folder, with its fate as a comment, for Wireshark. Needs
    /// `--fabric tun`.
    #[arg(long)]
    pub(crate) pcap: bool,
    #[command(flatten)]
    pub(crate) after: AfterArguments,
    /// Repeat this run: its plan, with the faults that were really injected. Flags override it.
    #[arg(long, value_name = "RUN", conflicts_with = "plan")]
    pub(crate) replay: Option<PathBuf>,
    /// Inject the faults of a shrunk run at their times. The fates of single messages and the exact operations of such a
    /// run exist in virtual time only: here the clients send requests at the rate of the run that was shrunk.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["plan", "replay", "seeds"])]
    pub(crate) schedule: Option<PathBuf>,
    /// Run this many different seeds, from --seed on, or else from 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Run the one seed this many times.
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "seeds", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) times: u64,
    /// Go on until the time limit, also after a violation.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Run different seeds until it is this sure, such as `99%`, that a bug is fixed, or until it shows.
    #[arg(long, value_name = "SURE", requires = "failed", conflicts_with_all = ["seeds", "times", "schedule"], value_parser = sureness)]
    pub(crate) until_sure: Option<f64>,
    /// How often the bug showed before, such as `3/40` for 3 of 40 runs.
    #[arg(long, value_name = "K/N", requires = "until_sure", value_parser = failures)]
    pub(crate) failed: Option<FailureRate>,
    /// Runs at a time. Each has processes of its own, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// A share below 1 from which a result counts as sure.
fn sureness(text: &str) -> Result<f64, String> {
    let share = per_mille(text)? as f64 / 1000.0;
    if (0.5..1.0).contains(&share) {
        Ok(share)
    } else {
        Err(format!("`{text}` is not between 50% and 99.9%"))
    }
}

/// How many of how many runs failed.
fn failures(text: &str) -> Result<FailureRate, String> {
    let counts =
        text.split_once('/').and_then(|(failed, runs)| Some((failed.parse().ok()?, runs.parse().ok()?)));
    match counts {
        Some((failed @ 1.., runs)) if failed <= runs => Ok(FailureRate::observed(failed, runs)),
        Some((0, _)) => Err("a bug that never showed cannot be seen to be gone".to_owned()),
        _ => Err(format!("`{text}` is not a number of failures and of runs, such as 3/40")),
    }
}

/// Find the commit that introduced a bug, even if the bug shows in only some runs.
///
/// For each commit that it tries, this builds the program in a work tree of its own and tests it with other seeds. Each
/// run is of the commit that says most about where the bug began. The search ends with the likeliest commit and its
/// probability. The system file, the plan and the flags are the same for all commits.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon bisect v1.2..HEAD kv.toml -- cargo build --release
  rashomon bisect good..bad kv.toml --nemesis partition --time-limit 10s --anomaly stale-read -- make")]
pub(crate) struct BisectArguments {
    /// A commit without the bug and a later one that has it, in the repository of the current folder.
    #[arg(value_name = "GOOD..BAD")]
    pub(crate) range: String,
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// The anomaly that counts as the bug, such as `stale-read` [default: any].
    #[arg(long, value_name = "NAME")]
    pub(crate) anomaly: Option<String>,
    /// The probability from which the answer counts as sure.
    #[arg(long, value_name = "SURE", default_value = "99%", value_parser = sureness)]
    pub(crate) until_sure: f64,
    /// The most runs.
    #[arg(long, value_name = "N", default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) runs: u64,
    /// The folder for the runs and the work tree.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub(crate) out: PathBuf,
    /// The command that builds the program, run in the top folder of each commit.
    #[arg(last = true, required = true, value_name = "BUILD")]
    pub(crate) build: Vec<String>,
}

/// Run several systems one after the other under the same load and faults, and compare them.
///
/// The first system's faults are drawn from the seed; the others get the same ones, at the same times and nodes.
/// `comparison.html`, `.json` and `.csv` in the folder of the runs have verdicts, latencies before, during and after each kind
/// of fault, outages, and times to recover. Two versions or configurations of a program are two system files.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon compare raft paxos primary_backup
  rashomon compare raft etcd --workload register --nodes 3 --nemesis kill,partition --seed 1
  rashomon compare old.toml new.toml")]
pub(crate) struct CompareArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// The other systems.
    pub(crate) others: Vec<String>,
    /// How the nodes are connected [default: as `rashomon test` does it; if that differs, `tun` for all].
    #[arg(long, value_name = "FABRIC")]
    pub(crate) fabric: Option<FabricKind>,
    /// The folder for the runs and the comparison.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Run a system in virtual time: many seeds, or one that is repeated bit for bit.
///
/// Each seed draws its own mix of faults, rates, sizes and latencies, and flags fix what they name. The first invalid
/// run is shrunk to the fewest faults, operations and lost messages that fail in the same way, and drawn in its report.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon sim raft --seeds 1000
  rashomon sim raft --seeds 1000 --shard 1/4 --junit junit.xml
  rashomon sim raft --seeds 2000 --bug vote-not-persisted
  rashomon sim raft --seed 42
  rashomon sim --schedule runs/latest/shrunk.json")]
pub(crate) struct SimArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// Run this many different seeds, from --seed on, or else from 0 [default: the one seed of --seed, with all its files].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Seeds at a time [default: one per core].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    /// Go on after the first failure.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Repeat a shrunk run bit for bit.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["plan", "seeds"])]
    pub(crate) schedule: Option<PathBuf>,
    /// The longest time for shrinking the first failure.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = humantime::parse_duration)]
    pub(crate) shrink_time: Duration,
    /// Do not shrink the first failure.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Search for every seeded bug, and for violations where none should be reported.
///
/// Exits 1 when a bug is missed, or when a violation is reported of a correct system or of allowed behaviour. Exits 2 when
/// the search was interrupted or could not be completed.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon zoo
  rashomon zoo raft --searches 5 --seeds 2000
  rashomon zoo raft --live 5 --jobs 2
  rashomon zoo --shard 1/4 --junit junit.xml")]
pub(crate) struct ZooArguments {
    /// One system [default: all].
    pub(crate) system: Option<String>,
    /// The most seeds of a search in virtual time.
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: u64,
    /// The seeds of each correct system, and of allowed behaviour [default: as many as --seeds].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) correct_seeds: Option<u64>,
    /// Searches for each bug, in virtual time and against real processes, each from another first seed.
    #[arg(long, alias = "hunts", value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) searches: u64,
    /// The most runs of a search against real processes; the first find ends it. 0: no such searches.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) live: u64,
    /// Seeds, or runs against real processes, at a time [default: one seed per core, and one run].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Do one of N equal parts of the bugs, such as 2/4.
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
    /// Search as `explore` does in a foreign program: without probes, invariants and the plans of bugs.
    #[arg(long, conflicts_with = "markdown")]
    pub(crate) black_box: bool,
    /// Print a page in Markdown.
    #[arg(long, conflicts_with = "json")]
    pub(crate) markdown: bool,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Join the results of shards: one folder with all runs, one verdict, and one file for each kind of reader.
///
/// The folder gets the runs, `suite.json`, `junit.xml`, `summary.md` and `index.html`. The verdict is the worst of all; it
/// is unknown at best when a shard is missing.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon merge shard-1/runs shard-2/runs
  rashomon merge artifacts/* --out merged --summary \"$GITHUB_STEP_SUMMARY\"")]
pub(crate) struct MergeArguments {
    /// Folders of runs, as each shard leaves one, or folders of single runs.
    #[arg(required = true, value_name = "RUN")]
    pub(crate) runs: Vec<PathBuf>,
    /// The folder to make.
    #[arg(long, value_name = "DIR", default_value = "merged")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) files: FileArguments,
}

/// Which of the seeds to run.
#[derive(Debug, Args)]
pub(crate) struct ShardArguments {
    /// Run one of N equal parts of the seeds, such as 2/4.
    #[arg(long, value_name = "I/N", requires = "seeds", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
}

/// Where results go.
#[derive(Debug, Args)]
pub(crate) struct OutputArguments {
    /// The folder for the runs, with a link `latest` to the last one and an index of all.
    #[arg(long, value_name = "DIR", default_value = "runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON; see docs/reference/formats.md.
    #[arg(long)]
    pub(crate) json: bool,
    /// The version of the system under test, such as a commit, for results and index [default: what the program itself
    /// says, or that of Rashomon].
    #[arg(long, value_name = "TEXT")]
    pub(crate) system_version: Option<String>,
    #[command(flatten)]
    pub(crate) files: FileArguments,
}

impl OutputArguments {
    /// The version for results: that of the flag, of an external program, or of Rashomon.
    pub(crate) fn version(&self, program: Option<String>) -> String {
        let given = self.system_version.clone().or(program);
        given.unwrap_or_else(|| env!("CARGO_PKG_VERSION").to_owned())
    }
}

/// Files for a CI system.
#[derive(Debug, Args)]
pub(crate) struct FileArguments {
    /// Write the results to this file as JUnit XML: a case for each seed, with the command that repeats it.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append the results to this file in Markdown, for the page of a CI job.
    #[arg(long, value_name = "FILE")]
    pub(crate) summary: Option<PathBuf>,
}

/// What a run does.
#[derive(Clone, Debug, Args)]
pub(crate) struct PlanArguments {
    /// The system under test; see `rashomon list systems`. A plan may name it instead.
    pub(crate) system: Option<String>,
    /// How many nodes [default: the system's own number; in sim, drawn for each seed].
    #[arg(long, short = 'n')]
    pub(crate) nodes: Option<u16>,
    /// What clients request; see `rashomon list workloads` [default: the system's first].
    #[arg(long, short = 'w')]
    pub(crate) workload: Option<String>,
    /// A text for the workload word-count, which this selects. The result is counts.txt in the folder of the run.
    #[arg(long, value_name = "FILE")]
    pub(crate) input: Option<String>,
    /// The isolation level that the system promises for transactions, such as snapshot-isolation or strong-snapshot-isolation
    /// [default: the level that the system declares, or else strict-serializable].
    #[arg(long, alias = "promised", value_name = "LEVEL")]
    pub(crate) isolation: Option<Level>,
    /// The faults to draw from, separated by commas; see `rashomon list faults`. Also `none`, `default`, `packet` (all
    /// faults of single messages) and `all` [default: those of partition,kill,pause,power-off that fit into the time
    /// limit; in sim, drawn for each seed].
    #[arg(long, value_name = "KINDS")]
    pub(crate) nemesis: Option<String>,
    /// The mean time between faults, such as `500ms` [default: an eighth of the time limit, at most 1500ms; in sim, drawn
    /// for each seed; for programs, faults wait until the system has reacted and recovered].
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) nemesis_interval: Option<Duration>,
    /// How long clients send requests, such as `30s` [default: 15s; for programs, until each kind of fault has had its cycle].
    #[arg(long, short = 't', value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) time_limit: Option<Duration>,
    /// Operations a second over all clients; 0: as many as possible [default: 500; in sim, drawn for each seed].
    #[arg(long, short = 'r')]
    pub(crate) rate: Option<u32>,
    /// Clients at a time [default: two per node; in sim, drawn for each seed].
    #[arg(long, short = 'c')]
    pub(crate) concurrency: Option<usize>,
    /// A scenario to run after the faults; may be given more than once. See `rashomon list scenarios`.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) scenario: Vec<String>,
    /// Run all scenarios of the system in which no node must be replaced [default: false; in sim, drawn for each seed].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) liveness: Option<bool>,
    /// Run the scenario `failover`; with --liveness, run all scenarios [default: false; in sim, drawn for each seed].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) failover: Option<bool>,
    /// The number that all random choices are derived from [default: a new one, which is printed].
    #[arg(long, short = 's')]
    pub(crate) seed: Option<u64>,
    /// A seeded bug for the nodes to have; may be given more than once. See `rashomon list bugs`.
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Vec<String>,
    /// Test a reference system like a foreign program: without probes, invariants and the plans of bugs.
    #[arg(long, conflicts_with = "control")]
    pub(crate) black_box: bool,
    /// Use the plan that provokes allowed behaviour which looks like a bug. See `rashomon list controls`.
    #[arg(long, value_name = "NAME")]
    pub(crate) control: Option<String>,
    /// An option of the system, such as `snapshot-every=50`; see `rashomon list systems NAME`.
    #[arg(long = "option", short = 'o', value_name = "NAME=VALUE")]
    pub(crate) options: Vec<String>,
    /// Another value for one of the `[settings]` of a system file; may be given more than once.
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,
    /// A plan file; see docs/reference/plans.md. Flags override it.
    #[arg(long, value_name = "FILE")]
    pub(crate) plan: Option<PathBuf>,
}

/// List systems, bugs, faults, checkers and whatever else has a name.
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// What to list.
    pub(crate) what: Listed,
    /// With `systems`: show the details of this one.
    pub(crate) name: Option<String>,
    /// Print an array of JSON objects.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Listed {
    /// The systems that can be tested.
    Systems,
    /// What clients can request.
    Workloads,
    /// The faults that can be injected.
    Faults,
    /// The seeded bugs of each system.
    Bugs,
    /// The allowed behaviour of each system that looks like a bug and must not be reported.
    Controls,
    /// What each system promises of its nodes, checked with their probes.
    Invariants,
    /// What each system must do after the faults of a run, for --scenario.
    Scenarios,
    /// The roles that the nodes of each system play.
    Roles,
    /// What the nodes of each system report about themselves: the names for scripted faults.
    Probes,
    /// The checkers: the names for `check --model`.
    Checkers,
    /// The formats of histories, for `check`, `convert` and `generate`.
    Formats,
    /// The kinds of histories that can be generated, and the violations that each can have.
    Generators,
}

/// Show which features this machine supports, and how to enable the others.
#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// Print an array of JSON objects.
    #[arg(long)]
    pub(crate) json: bool,
}

/// Write the report of a run again, from its files.
#[derive(Debug, Args)]
pub(crate) struct ReportArguments {
    /// The run's folder.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
}

/// Print a script with which a shell completes commands and flags.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  source <(rashomon completions bash)
  rashomon completions fish | source")]
pub(crate) struct CompletionsArguments {
    /// The shell.
    pub(crate) shell: clap_complete::Shell,
}
