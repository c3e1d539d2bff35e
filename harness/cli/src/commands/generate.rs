//! `rashomon generate`: generates histories.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::Args;
use rashomon_checkers::formats::{EventFormat, EventWriter};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_core::Seed;

use crate::exit::{CommandError, Exit};
use crate::output::file::OutputFile;
use crate::output::progress;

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
    /// The number of concurrent clients.
    #[arg(long, short = 'c', value_name = "C", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub(crate) concurrency: u64,
    /// The share of operations that never return, such as `1%` or `0.01`, in steps of 0.1%. In some objects,
    /// such as a stack, removals always return, because the check of the history might be slow otherwise.
    #[arg(long, value_name = "RATE", default_value = "0", value_parser = per_mille)]
    pub(crate) info: u64,
    /// The number that all random choices are derived from.
    #[arg(long, short = 's', default_value_t = 1)]
    pub(crate) seed: u64,
    /// Insert this violation into one operation, at 95% of the history; see `rashomon list generators`.
    #[arg(long, value_name = "VIOLATION")]
    pub(crate) violation: Option<Violation>,
    /// How many violations to insert, spread over the history. More than one is possible only for stale
    /// reads.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "violation", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) violations: u64,
    /// The file to write [default: standard output].
    #[arg(long, short = 'o', value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The format to write: jsonl or jepsen-edn.
    #[arg(long, short = 'f', default_value_t = EventFormat::Jsonl)]
    pub(crate) format: EventFormat,
}

/// Parses a share such as `1%` or `0.01` into tenths of a percent.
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

/// The number of events between two updates of the progress bar.
const STRIDE: u64 = 1 << 16;

pub(crate) fn run(arguments: &GenerateArguments) -> Result<Exit, CommandError> {
    check(arguments).map_err(|reason| CommandError::usage(&reason))?;
    let mut output = OutputFile::create(arguments.out.as_deref(), None)?;
    match (write(arguments, &mut output), arguments.violation) {
        (Ok(false), Some(violation)) => Err(CommandError::usage(&format!(
            "no operation of this history can show {violation}; try more --ops, or another --seed"
        ))),
        (written, _) => output.finish(written.map(drop)).map(|()| Exit::Valid),
    }
}

/// Refuses combinations of arguments that no history can satisfy.
fn check(arguments: &GenerateArguments) -> Result<(), String> {
    let Some(violation) = arguments.violation else { return Ok(()) };
    let possible = arguments.kind.violations();
    if !possible.contains(&violation) {
        let names: Vec<_> = possible.iter().map(|violation| violation.name()).collect();
        return Err(format!(
            "a {} cannot show {violation}; it can show {}",
            arguments.kind,
            names.join(", ")
        ));
    }
    if arguments.violations > 1 && violation != Violation::StaleRead {
        return Err(format!("{violation} occurs once; only stale-read can be combined with --violations"));
    }
    if violation.needs_complete_operations() && arguments.info > 0 {
        return Err(format!("open operations could explain {violation}: it cannot be combined with --info"));
    }
    Ok(())
}

/// Writes the history. Returns whether it contains the violation.
fn write(arguments: &GenerateArguments, sink: impl Write) -> io::Result<bool> {
    let config = HistoryConfig {
        operations: arguments.ops,
        clients: arguments.concurrency,
        open_per_mille: arguments.info,

        seed: Seed(arguments.seed),
    };
    let bar =
        progress::counter(arguments.ops * 2, "{wide_bar} {human_pos} of about {human_len} events {eta}");
    let mut writer = EventWriter::new(sink, arguments.format)?;
    let mut ops = arguments.kind.generate(config, arguments.violation).with_violations(arguments.violations);
    for op in &mut ops {
        if op.index.is_multiple_of(STRIDE) {
            bar.set_position(op.index);
        }
        writer.write(&op)?;
    }
    writer.finish()?;
    bar.finish_and_clear();
    Ok(ops.has_violation())
}
