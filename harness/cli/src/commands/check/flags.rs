//! The flags of `rashomon check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use rashomon_checkers::formats::Format;
use rashomon_checkers::isolation::Level;
use rashomon_checkers::registry;
use rashomon_plan::registry::unknown;

use crate::output::flags::FileArguments;

/// What a read of null means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Nil {
    /// The value null.
    Value,
    /// Any value: it was not recorded.
    Wildcard,
}

/// How the order of the events in a history file is determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum EventOrder {
    /// Their order in the file.
    Lines,
    /// Their times.
    Times,
}

/// Check runs again, or histories that Jepsen or another tool has recorded.
///
/// The folder of a run gets the whole verdict, with its crashes, recoveries and known findings. Nothing in
/// the folder is changed or executed.
///
/// With several files, each gets one line of output, and the worst result decides the exit code. An
/// unreadable file is the worst result, followed by invalid and unknown.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon check runs/latest
  rashomon check runs/latest --system kv.toml
  rashomon check store/latest/history.edn --model linearizable-register --initial 0
  rashomon check history.edn --model list-append --levels --isolation snapshot-isolation
  rashomon check etcd_*.log
  zcat history.edn.gz | rashomon check - --json")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct CheckArguments {
    /// The folders of runs, or history files; `-` is standard input. For any other folder, every file in it
    /// and every run below it is checked.
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// For a run: apply the `[[known]]` entries of this system file, instead of those that the run had.
    #[arg(long, value_name = "FILE")]
    pub(crate) system: Option<String>,
    /// For a run: execute the `check` and `model` commands of --system, instead of using their stored
    /// results.
    #[arg(long, requires = "system")]
    pub(crate) run_commands: bool,
    /// With --run-commands: repeat a setting of the run, which may then change those commands.
    #[arg(long, value_name = "NAME=VALUE", requires = "run_commands")]
    pub(crate) set: Vec<String>,
    /// The checker, such as linearizable-register, set or list-append; see `rashomon list checkers` [default:
    /// those of the run that recorded the history, or else the one that fits the operations].
    #[arg(long, short = 'm', value_name = "CHECKER", value_parser = checker)]
    pub(crate) model: Option<String>,
    /// Check linearizability against a model of yours: a command that answers JSON lines; see
    /// `rashomon docs your-rules`.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["model", "initial", "nil", "isolation", "levels"])]
    pub(crate) model_command: Option<String>,
    /// The value before the first write, as JSON [default: that of the format; null in `jsonl`].
    #[arg(long, value_name = "VALUE")]
    pub(crate) initial: Option<String>,
    /// What it means that a read of a register answered null: the `value` null, or a `wildcard` for a value
    /// that was not recorded [default: in Jepsen's formats both are tried, and different verdicts are
    /// `unknown`; `value` in all others].
    #[arg(long, value_name = "MEANING")]
    pub(crate) nil: Option<Nil>,
    /// Whether events are ordered by their lines or by their times, if the two disagree [default: both are
    /// tried, and different verdicts are `unknown`].
    #[arg(long)]
    pub(crate) order: Option<EventOrder>,
    /// The isolation level that the database promises, such as serializable,
    /// strong-session-snapshot-isolation or read-committed [default: strict-serializable].
    #[arg(long, value_name = "LEVEL")]
    pub(crate) isolation: Option<Level>,
    /// Print which isolation levels hold, are violated, or are unknown.
    #[arg(long)]
    pub(crate) levels: bool,
    /// Check linearizability only with the general search, without the faster algorithms for registers,
    /// queues, stacks and sets. Use this to compare the algorithms with each other, or with another tool.
    #[arg(long)]
    pub(crate) by_search: bool,
    /// The format of the files; see `rashomon list formats` [default: detected from their content].
    #[arg(long, short = 'f')]
    pub(crate) format: Option<Format>,
    /// The longest time for checking one file and drawing its report; after it the verdict is `unknown`. When
    /// little time is left, the report shows only the operations around anomalies.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = rashomon_plan::parse_time)]
    pub(crate) budget: Duration,
    /// The memory limit for reading and checking, such as `512MB` or `4GB`; beyond it the verdict is
    /// `unknown`. A number without a unit means megabytes.
    #[arg(long, value_name = "SIZE", default_value = "2GB", value_parser = size)]
    pub(crate) budget_memory: usize,
    /// Write a report, with a drawing of the violation, to this HTML file. For several histories: a page
    /// each, into this folder.
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Write the cycles among the anomalies to this file, as graphs in Graphviz's DOT. For several histories:
    /// a file each, into this folder.
    #[arg(long, value_name = "FILE")]
    pub(crate) dot: Option<PathBuf>,
    /// Print one JSON object for each file, on a line of its own.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) results: FileArguments,
}

impl CheckArguments {
    /// Whether a flag chooses the checker or the meaning of the history. Only the history of a run is checked
    /// then.
    pub(super) fn is_about_history(&self) -> bool {
        self.model.is_some()
            || self.model_command.is_some()
            || self.initial.is_some()
            || self.nil.is_some()
            || self.order.is_some()
            || self.format.is_some()
            || self.by_search
    }
}

/// Parses a size such as `512MB` into bytes. A number without a unit means megabytes.
fn size(text: &str) -> Result<usize, String> {
    let digits = text.trim_end_matches(|next: char| next.is_ascii_alphabetic());
    let unit = text[digits.len()..].to_ascii_uppercase();
    let shift = match unit.strip_suffix("IB").or(unit.strip_suffix('B')).unwrap_or(&unit) {
        "K" => 10,
        "M" => 20,
        "" if unit.is_empty() => 20,
        "G" => 30,
        "" => 0,
        _ => return Err(format!("`{unit}` is not a unit of memory; the units are KB, MB and GB")),
    };
    let number: usize = digits.trim().parse().map_err(|_| format!("`{text}` is not a size such as 512MB"))?;
    number.checked_mul(1 << shift).ok_or_else(|| format!("`{text}` is more memory than there can be"))
}

/// Parses the value of `--model`, which must name a registered checker.
fn checker(name: &str) -> Result<String, String> {
    match registry::find(name) {
        Some(entry) => Ok(entry.name.to_owned()),
        None => Err(unknown("checker", name, registry::checkers().map(|entry| entry.name))),
    }
}
