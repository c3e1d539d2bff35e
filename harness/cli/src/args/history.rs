//! The commands that read and write histories.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use rashomon_checkers::formats::{EventFormat, Format};
use rashomon_checkers::generate::{HistoryKind, Violation};
use rashomon_checkers::isolation::Level;
use rashomon_checkers::registry;
use rashomon_run::registry::unknown;

use super::FileArguments;

/// What a read of null means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Nil {
    /// The value null.
    Value,
    /// Any value: it was not recorded.
    Wildcard,
}

/// What gives the order of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum EventOrder {
    /// Their order in the file.
    Lines,
    /// Their times.
    Times,
}

/// Check histories that Rashomon, Jepsen or another tool has recorded.
///
/// Several files have a line each, and the worst decides the exit code: a file that cannot be read, then
/// invalid, then unknown.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon check runs/latest
  rashomon check store/latest/history.edn --model linearizable-register --initial 0
  rashomon check history.edn --model list-append --levels --isolation snapshot-isolation
  rashomon check etcd_*.log
  zcat history.edn.gz | rashomon check - --json")]
pub(crate) struct CheckArguments {
    /// The histories; `-` is standard input. The folder of a run means its history, any other folder every
    /// file in it and every run below it.
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// The checker, such as linearizable-register, set or list-append; see `rashomon list checkers` [default:
    /// the one that fits the operations].
    #[arg(long, short = 'm', value_name = "CHECKER", value_parser = checker)]
    pub(crate) model: Option<String>,
    /// Check linearizability against a model of yours: a command that answers JSON lines; see
    /// docs/guide/your-rules.md.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["model", "initial", "nil", "isolation", "levels"])]
    pub(crate) model_command: Option<String>,
    /// The value before the first write, as JSON [default: that of the format; null in `jsonl`].
    #[arg(long, value_name = "VALUE")]
    pub(crate) initial: Option<String>,
    /// What it means that a read answered null: the `value` null, or a `wildcard` for a value that was not
    /// recorded [default: `wildcard` in Jepsen's formats, `value` in all others].
    #[arg(long, value_name = "MEANING")]
    pub(crate) nil: Option<Nil>,
    /// What gives the order of events if lines and times disagree [default: both are tried, and different
    /// verdicts are `unknown`].
    #[arg(long)]
    pub(crate) order: Option<EventOrder>,
    /// The isolation level that the database promises, such as serializable,
    /// strong-session-snapshot-isolation or read-committed [default: strict-serializable].
    #[arg(long, alias = "promised", value_name = "LEVEL")]
    pub(crate) isolation: Option<Level>,
    /// Print which isolation levels hold, are violated, or are unknown.
    #[arg(long)]
    pub(crate) levels: bool,
    /// Check linearizability by search alone, without the monitors of registers, queues, stacks and sets.
    /// This is for comparing the two, or either with another checker.
    #[arg(long)]
    pub(crate) by_search: bool,
    /// The format of the files; see `rashomon list formats` [default: detected from their content].
    #[arg(long, short = 'f')]
    pub(crate) format: Option<Format>,
    /// The longest time for checking one file and drawing its report; after it the verdict is `unknown`. When
    /// little time is left, the report shows only the operations around anomalies.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = humantime::parse_duration)]
    pub(crate) budget: Duration,
    /// The most memory for checking, such as `512MB` or `4GB`; beyond it the verdict is `unknown`. A bare
    /// number counts megabytes.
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

/// A size in bytes.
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

/// The name of a checker.
fn checker(name: &str) -> Result<String, String> {
    match registry::find(name) {
        Some(entry) => Ok(entry.name.to_owned()),
        None => Err(unknown("checker", name, registry::checkers().map(|entry| entry.name))),
    }
}

/// A format that can be written.
fn written_format(name: &str) -> Result<Format, String> {
    let written = || Format::ALL.into_iter().filter(|format| format.can_write());
    written().find(|format| format.name() == name).ok_or_else(|| {
        let names: Vec<_> = written().map(Format::name).collect();
        format!("`{name}` is not a format that can be written; these are {}", names.join(", "))
    })
}

/// Write a recorded history in another format.
///
/// The operations keep their meaning. What the other format cannot express is named on standard error.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon convert runs/latest --to jepsen-edn --out history.edn
  rashomon convert store/latest/history.edn --to jsonl --out history.jsonl
  rashomon convert history.json --to jepsen-edn | less")]
pub(crate) struct ConvertArguments {
    /// The history; `-` is standard input. The folder of a run means its history.
    pub(crate) file: PathBuf,
    /// The format to write: jsonl, jepsen-edn, or plume for transactions over registers.
    #[arg(long, value_name = "FORMAT", value_parser = written_format)]
    pub(crate) to: Format,
    /// The file to write [default: standard output].
    #[arg(long, short = 'o', value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The format of the file [default: detected from its content].
    #[arg(long, short = 'f', value_name = "FORMAT")]
    pub(crate) format: Option<Format>,
}

/// Generate a history of clients that are always busy, with a violation on request.
///
/// Values are unique, and half of the operations are reads. The history is written while it is generated, so
/// its length costs no memory.
#[derive(Debug, Args)]
#[command(after_help = "\
Kinds and the violations of each: rashomon list generators

Examples:
  rashomon generate register --ops 1000 --violation stale-read --info 1% | rashomon check -
  rashomon generate list-append --ops 1000000 --concurrency 20 --format jepsen-edn --out history.edn")]
pub(crate) struct GenerateArguments {
    /// The object that clients use: register, cas-register, queue, stack, priority-queue, set, counter, bank,
    /// list-append or rw-register.
    pub(crate) kind: HistoryKind,
    /// The number of operations, or of transactions.
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub(crate) ops: u64,
    /// Clients at a time.
    #[arg(long, short = 'c', value_name = "C", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) concurrency: u64,
    /// The share of operations that never return, such as `1%` or `0.01`, in steps of 0.1%. Removals always
    /// return where no fast algorithm could check an open one, as in a stack.
    #[arg(long, value_name = "RATE", default_value = "0", value_parser = per_mille)]
    pub(crate) info: u64,
    /// The number that all random choices are derived from.
    #[arg(long, short = 's', default_value_t = 1)]
    pub(crate) seed: u64,
    /// The violation that one operation, at 95% of the length, shows; see `rashomon list generators`.
    #[arg(long, value_name = "VIOLATION")]
    pub(crate) violation: Option<Violation>,
    /// How many operations show the violation, spread over the length. Only stale reads can be more than one.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "violation", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) violations: u64,
    /// The file to write [default: standard output].
    #[arg(long, short = 'o', value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The format to write: jsonl or jepsen-edn.
    #[arg(long, short = 'f', default_value_t = EventFormat::Jsonl)]
    pub(crate) format: EventFormat,
}

/// A share in tenths of a percent.
fn per_mille(text: &str) -> Result<u64, String> {
    let (number, whole) = match text.strip_suffix('%') {
        Some(percent) => (percent, 10.0),
        None => (text, 1000.0),
    };
    let share = number.trim().parse::<f64>().map(|number| number * whole).ok();
    match share.filter(|share| (0.0..=1000.0).contains(share) && (share - share.round()).abs() < 1e-9) {
        Some(share) => Ok(share.round() as u64),
        None => Err(format!("`{text}` is not a share such as 1% or 0.005, in steps of 0.1%")),
    }
}
