//! The command line as clap reads it; `commands` turns it into validated types.

mod compare;
mod help;
mod history;
mod maelstrom;
mod plan;
mod programs;

use std::path::PathBuf;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use rashomon_results::Shard;

pub(crate) use compare::CompareArguments;
pub(crate) use history::{CheckArguments, ConvertArguments, EventOrder, GenerateArguments, Nil};
pub(crate) use maelstrom::{
    Distribution, MaelstromArguments, MaelstromCommand, MaelstromTestArguments, Shape,
};
pub(crate) use plan::PlanArguments;
pub(crate) use programs::{
    ExecArguments, ExploreArguments, HealArguments, NewArguments, NodeArguments, ShellArguments,
    ShrinkArguments,
};

/// Published binaries name their commit as well: see `cargo xtask dist`.
const VERSION: &str = match option_env!("RASHOMON_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// Test distributed systems: run them under faults, and check every answer that clients got.
///
/// `rashomon test raft` starts five Raft nodes as processes, injects faults for 15 seconds, and says whether
/// one order of events explains all that the clients saw.
///
/// Exit codes: 0 valid, 1 invalid, 2 unknown, 254 usage, 255 the harness itself failed.
#[derive(Debug, Parser)]
#[command(version = VERSION, max_term_width = 100, propagate_version = true, disable_help_subcommand = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Print the harness log of each live run to standard error.
    #[arg(long, short = 'v', global = true, hide_short_help = true)]
    pub(crate) verbose: bool,
}

/// Whether a command cannot use one of the fields of a plan. It then hides and refuses the flag.
fn is_unusable(command: &str, flag: &clap::Arg) -> bool {
    const OF_SHELL: [&str; 14] = [
        "nodes",
        "workload",
        "isolation",
        "black-box",
        "seed",
        "fabric",
        "disk",
        "bug",
        "set",
        "out",
        "json",
        "system-version",
        "junit",
        "summary",
    ];
    match (command, flag.get_long()) {
        ("sim", Some("fabric" | "disk")) => true,
        ("shell", Some(name)) => !OF_SHELL.contains(&name) && !["help", "version", "verbose"].contains(&name),
        _ => false,
    }
}

impl Arguments {
    /// All commands and flags, with the short or the long form of the help.
    pub(crate) fn definition(is_short: bool) -> clap::Command {
        help::group_commands(Arguments::command()).mut_subcommands(|command| {
            let name = command.get_name().to_owned();
            help::group_flags(command, is_short).mut_args(|flag| {
                let is_hidden = flag.is_hide_set() || is_unusable(&name, &flag);
                // So `--rate -1` is a wrong number and not an unknown flag `-1`.
                let takes_values = flag.get_action().takes_values();
                flag.allow_negative_numbers(takes_values).hide(is_hidden)
            })
        })
    }

    /// Parses the command line.
    pub(crate) fn read() -> Result<Arguments, clap::Error> {
        let mut program = Arguments::definition(std::env::args_os().any(|word| word == "-h"));
        let matches = program.try_get_matches_from_mut(std::env::args_os())?;
        if let Some((name, given)) = matches.subcommand() {
            for flag in program.find_subcommand(name).into_iter().flat_map(clap::Command::get_arguments) {
                if is_unusable(name, flag)
                    && given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
                {
                    let message = format!("`{name}` cannot use {flag}\n");
                    return Err(clap::Error::raw(ErrorKind::UnknownArgument, message));
                }
            }
        }
        Arguments::from_arg_matches(&matches)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Test(TestArguments),
    Shell(ShellArguments),
    Explore(ExploreArguments),
    Shrink(ShrinkArguments),
    New(NewArguments),
    /// Print the JSON Schema of system files, with which an editor completes their keys.
    Schema,
    Exec(ExecArguments),
    Heal(HealArguments),
    Compare(CompareArguments),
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
  rashomon test --plan runs/latest/shrunk.json --times 10")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct TestArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// Write every packet to `packets.pcapng` in the run's folder, with its fate as a comment, for Wireshark.
    /// Needs `--fabric tun`.
    #[arg(long)]
    pub(crate) pcap: bool,
    /// Keep the data of the nodes, also after a valid run.
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Repeat this run: its plan, with the faults that were really injected. Flags override it.
    #[arg(long, value_name = "RUN", conflicts_with = "plan")]
    pub(crate) replay: Option<PathBuf>,
    /// Run this many different seeds, from --seed on, or else from 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Run the one seed this many times.
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with_all = ["seeds", "shard"], value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) times: u64,
    /// Continue each run until its time limit, also after a violation.
    #[arg(long)]
    pub(crate) full_length: bool,
    /// Ignore the `[[known]]` entries of the system file.
    #[arg(long)]
    pub(crate) no_known: bool,
    /// Runs at a time. Each has processes of its own, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Run a system in virtual time: many seeds, or one that is repeated bit for bit.
///
/// Each seed draws its own mix of faults, rates, sizes and latencies, and flags fix what they name. The first
/// invalid run is shrunk to the fewest faults, operations and lost messages that fail in the same way, and
/// drawn in its report.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon sim raft --seeds 1000
  rashomon sim raft --seeds 1000 --shard 1/4 --junit junit.xml
  rashomon sim raft --seeds 2000 --bug vote-not-persisted
  rashomon sim raft --seed 42
  rashomon sim --plan runs/latest/shrunk.json")]
pub(crate) struct SimArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    /// Run this many different seeds, from --seed on, or else from 0 [default: the one seed of --seed, with
    /// all its files].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Seeds at a time [default: one per core].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    /// Go on with other seeds after a failure.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// The real time for running seeds and shrinking [default: all seeds, and 60s to shrink each failure].
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) budget: Option<Duration>,
    /// Do not shrink the first failure.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
}

/// Search for every seeded bug, and for violations where none should be reported.
///
/// Exits 1 when a bug is missed, or when a violation is reported of a correct system or of allowed behaviour.
/// Exits 2 when the search was interrupted or could not be completed.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon zoo
  rashomon zoo raft --times 5 --seeds 2000
  rashomon zoo raft --live-seeds 5 --jobs 2
  rashomon zoo --shard 1/4 --junit junit.xml")]
pub(crate) struct ZooArguments {
    /// One system [default: all].
    pub(crate) system: Option<String>,
    /// The maximum number of seeds of a search in virtual time.
    #[arg(long, value_name = "N", default_value_t = 400, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: u64,
    /// The seeds of each correct system, and of allowed behaviour [default: as many as --seeds].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) correct_seeds: Option<u64>,
    /// Repeat the search for each bug this many times, each from another first seed.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) times: u64,
    /// The maximum number of seeds of a search against real processes; 0 disables these searches.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) live_seeds: u64,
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

/// Join the results of shards into one folder with one verdict.
///
/// The folder gets the runs, `suite.json`, `junit.xml`, `summary.md` and `index.html`. The verdict is the
/// worst of all; it is unknown at best when a shard is missing.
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
    /// The version of the system under test, such as a commit, for results and index [default: what the
    /// program itself says, or that of Rashomon].
    #[arg(long, value_name = "TEXT")]
    pub(crate) system_version: Option<String>,
    #[command(flatten)]
    pub(crate) files: FileArguments,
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
    /// First delete the exported images that no running test uses. The images of Docker and Podman stay.
    #[arg(long)]
    pub(crate) clear_images: bool,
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
