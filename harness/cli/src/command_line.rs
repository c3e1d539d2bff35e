//! The command line as a whole. Each command declares its own flags.

use std::path::Path;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::explore::ExploreArguments;
use crate::commands::maelstrom::flags::{MaelstromArguments, MaelstromCommand};
use crate::commands::sim::SimArguments;
use crate::commands::test::TestArguments;
use crate::commands::{
    check, compare, completions, convert, docs, doctor, exec, generate, heal, list, merge, new, node, report,
    shell, shrink, zoo,
};
use crate::input::words;
use crate::kubernetes::shard::ShardCommand;
use crate::output::flags::FileArguments;
use crate::output::help;

/// The text of `--version`. For published binaries, `deploy/dist.sh` sets a version that includes the commit.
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
    /// Print all evidence, notes and statistics of a verdict, and the harness log of real processes.
    #[arg(long, short = 'v', global = true, hide_short_help = true)]
    pub(crate) verbose: bool,
}

/// Whether `flag`, one of the flags that all commands with a plan share, has no meaning for `command`. Such a
/// flag is hidden in the help of that command, and using it is an error.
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
                // Report `--rate -1` as an invalid number, and not as an unknown flag `-1`.
                let takes_values = flag.get_action().takes_values();
                flag.allow_negative_numbers(takes_values).hide(is_hidden)
            })
        })
    }

    /// Parses the command line.
    pub(crate) fn read() -> Result<Arguments, clap::Error> {
        let mut program = Arguments::definition(words::all().iter().any(|word| word == "-h"));
        let matches = program.try_get_matches_from_mut(words::all())?;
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
    Shell(shell::ShellArguments),
    Explore(ExploreArguments),
    Shrink(shrink::ShrinkArguments),
    New(new::NewArguments),
    /// Print the JSON Schema of system files, with which an editor completes their keys.
    Schema {
        /// Print the schema of plan files instead.
        #[arg(long)]
        plans: bool,
    },
    Exec(exec::ExecArguments),
    Heal(heal::HealArguments),
    Compare(compare::flags::CompareArguments),
    Sim(SimArguments),
    Zoo(zoo::ZooArguments),
    Maelstrom(MaelstromArguments),
    Merge(merge::MergeArguments),
    Check(check::flags::CheckArguments),
    Convert(convert::ConvertArguments),
    Generate(generate::GenerateArguments),
    List(list::ListArguments),
    Docs(docs::DocsArguments),
    Doctor(doctor::DoctorArguments),
    Report(report::ReportArguments),
    Completions(completions::CompletionsArguments),
    #[command(hide = true)]
    Node(node::NodeArguments),
    #[command(hide = true, subcommand)]
    Shard(ShardCommand),
}

impl Command {
    /// The files for a CI system, if the command has results, and the folder whose index lists its runs.
    pub(crate) fn outputs(&self) -> Option<(&FileArguments, Option<&Path>)> {
        let output = match self {
            Command::Test(TestArguments { output, kubernetes, .. })
            | Command::Explore(ExploreArguments { output, kubernetes, .. })
            | Command::Sim(SimArguments { output, kubernetes, .. }) => {
                (!kubernetes.print_manifests).then_some(output)?
            }
            Command::Shell(shell) => &shell.output,
            Command::Zoo(zoo) => &zoo.output,
            Command::Maelstrom(MaelstromArguments { command: MaelstromCommand::Test(test) }) => &test.output,
            Command::Compare(compare) => return Some((&compare.files, None)),
            Command::Merge(merge) => return Some((&merge.files, None)),
            Command::Check(check) => return Some((&check.results, None)),
            _ => return None,
        };
        Some((&output.files, Some(&output.out)))
    }
}
