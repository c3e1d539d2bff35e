//! Writes the histories that `rashomon generate` and `rashomon convert` cannot.

mod lines;
mod rounds;
mod sessions;
mod settled;

use std::borrow::Borrow;
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use rashomon_core::{Op, Seed, Value};
use rashomon_histories::formats::{EventFormat, EventWriter, Format};
use rashomon_histories::generate::{HistoryConfig, HistoryKind, Model, Outages};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    seed: u64,
    /// The number of operations.
    #[arg(long)]
    ops: u64,
    #[command(subcommand)]
    input: Input,
}

#[derive(Debug, Subcommand)]
enum Input {
    /// A history with outages.
    Outages { model: Model },
    /// A history that ends with final reads.
    Settled { object: settled::Object },
    /// A history that repeats a few operations.
    Rounds { checker: rounds::Checker },
    /// Appends and reads of short lists. With outages, there is one list, and its file grows quadratically.
    Lists,
    /// One register whose changes are deletes in one of four cases, and 1% of whose operations never return.
    Deletes,
    /// A history in a format that Rashomon only reads.
    Format { format: Format },
}

/// Writes a valid history to `history` in the current folder.
pub(crate) fn write(arguments: &Arguments) -> Result<()> {
    let (path, operations, seed) = (Path::new("history"), arguments.ops, Seed(arguments.seed));
    let config = HistoryConfig { operations, clients: 5, open_per_mille: 0, seed };
    match arguments.input {
        Input::Outages { model } => {
            let history = Outages { model, operations, has_rollback: false, seed }.history();
            // The checkers of ephemeral locks need the node that replied.
            write_jsonl(history.ops().iter().map(|op| Op { node: Some("n1".to_owned()), ..op.clone() }), path)
        }
        Input::Settled { object } => write_jsonl(settled::events(object, config), path),
        Input::Rounds { checker } => write_jsonl(rounds::events(checker, operations), path),
        Input::Lists => {
            // A generated set lists its elements in the order in which they were added.
            let as_append = |op: Op| if op.f == "add" { Op { f: "append".to_owned(), ..op } } else { op };
            write_jsonl(HistoryKind::Set.generate(config, None).map(as_append), path)
        }
        Input::Deletes => {
            let config = HistoryConfig { open_per_mille: 10, ..config };
            write_jsonl(HistoryKind::Register.generate(config, None).map(with_deletes), path)
        }
        Input::Format { format } => write_format(format, config, path),
    }
}

/// Turns the write of every fourth value into a delete, and the reads of that value into reads of `null`.
fn with_deletes(op: Op) -> Op {
    if !op.value.as_u64().is_some_and(|value| value.is_multiple_of(4)) {
        return op;
    }
    let f = if op.f == "write" { "delete".to_owned() } else { op.f };
    Op { f, value: Value::Null, ..op }
}

/// Writes a history in Rashomon's own format.
pub(crate) fn write_jsonl(events: impl IntoIterator<Item = impl Borrow<Op>>, path: &Path) -> Result<()> {
    let mut writer = EventWriter::new(BufWriter::new(File::create(path)?), EventFormat::Jsonl)?;
    for op in events {
        writer.write(op.borrow())?;
    }
    writer.finish()?;
    Ok(())
}

/// Writes transactions over registers, or the operations of one register if the format has no transactions.
fn write_format(format: Format, config: HistoryConfig, path: &Path) -> Result<()> {
    let [transactions, register] =
        [HistoryKind::RwRegister, HistoryKind::Register].map(|kind| kind.generate(config, None));
    match format {
        Format::JepsenJson => lines::write(transactions, lines::jepsen_json, path),
        Format::JepsenText => lines::write(transactions, lines::jepsen_text, path),
        Format::JepsenLog => lines::write(transactions, lines::jepsen_log, path),
        Format::PorcupineEtcd => lines::write(register, lines::porcupine_etcd, path),
        Format::PorcupineKv => lines::write(register, lines::porcupine_kv, path),
        Format::Dbcop => sessions::write_dbcop(&sessions::of(transactions)?, path),
        Format::Cobra => sessions::write_cobra(&sessions::of(transactions)?, path),
        Format::Jsonl | Format::JepsenEdn | Format::Plume => bail!("`rashomon convert` writes {format}"),
    }
}
