//! `rashomon convert`: writes a recorded history in another format.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_checkers::formats::{Format, convert};
use rashomon_results::RunFolder;
use rashomon_results::operations::{self, RunContext};
use rashomon_verdict::{Facts, Record};

use crate::exit::{CommandError, Exit};
use crate::input::history::{self, Content, InputFailure, Source};
use crate::input::stores;
use crate::output::file::OutputFile;
use crate::output::progress;

/// Write a recorded history in another format.
///
/// The operations keep their meaning. Anything that the new format cannot express is reported on standard
/// error.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon convert runs/latest --to jepsen-edn --out history.edn
  rashomon convert store/latest/history.edn --to jsonl --out history.jsonl
  rashomon convert runs/latest --to csv --out operations.csv
  rashomon convert history.json --to jepsen-edn | less")]
pub(crate) struct ConvertArguments {
    /// The history; `-` is standard input. The folder of a run means its history.
    pub(crate) file: PathBuf,
    /// The format to write: jsonl, jepsen-edn, plume for transactions over registers, or csv for a table
    /// with one row for each operation.
    #[arg(long, value_name = "FORMAT", value_parser = written_format)]
    to: Target,
    /// The file to write [default: standard output].
    #[arg(long, short = 'o', value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// The format of the file [default: detected from its content].
    #[arg(long, short = 'f', value_name = "FORMAT")]
    pub(crate) format: Option<Format>,
}

/// What a history becomes.
#[derive(Clone, Copy, Debug)]
enum Target {
    History(Format),
    /// A table, which Rashomon does not read again.
    Csv,
}

/// Parses the value of `--to`, and rejects formats that Rashomon can only read.
fn written_format(name: &str) -> Result<Target, String> {
    let histories = Format::ALL.into_iter().filter(|format| format.can_write());
    let targets: Vec<(&str, Target)> = histories
        .map(|format| (format.name(), Target::History(format)))
        .chain([("csv", Target::Csv)])
        .collect();
    targets.iter().find(|(other, _)| *other == name).map(|(_, target)| *target).ok_or_else(|| {
        let names: Vec<&str> = targets.iter().map(|(name, _)| *name).collect();
        format!("`{name}` is not a format that can be written; these are {}", names.join(", "))
    })
}

/// What the run in this folder has observed. `None` if it has not stored that.
fn record_of(run: &Path) -> Result<Option<Record>, CommandError> {
    let facts = RunFolder::open(run).and_then(|folder| folder.facts::<Facts>());
    Ok(facts.map_err(|error| CommandError::usage(&error))?.map(|facts| facts.record))
}

pub(crate) fn run(arguments: &ConvertArguments) -> Result<Exit, CommandError> {
    let path = Source::File(arguments.file.clone());
    let sources = stores::find(&arguments.file).map_err(|failure| failure.of(&path))?;
    let [source] = sources.as_slice() else {
        return Err(CommandError::usage(&format!("{path}: this folder contains several files; name one")));
    };
    let input = match source {
        Source::File(file) => Some(file.clone()),
        Source::Run(run) => Some(run.join("history.jsonl")),
        Source::StandardInput | Source::CobraLogs(_) => None,
    };
    let mut output = OutputFile::create(arguments.out.as_deref(), input.as_deref())?;
    let bar = progress::spinner("{spinner} {wide_msg} {bytes} {elapsed}");
    progress::describe(&bar, &format!("{source}: reading"));
    let reading = Content::open(source, &bar)
        .and_then(|content| history::read(&content, arguments.format, usize::MAX, &bar));
    bar.finish_and_clear();
    let recording = reading.map_err(|failure| failure.of(source))?.unlimited();
    let written = match arguments.to {
        Target::History(format) => convert(&recording, format, &mut output).map(|(_, notes)| notes),
        Target::Csv => {
            let record = if let Source::Run(run) = source { record_of(run)? } else { None };
            let context = record.as_ref().map(|record| RunContext {
                due: &record.due,
                final_reads: &record.final_reads,
                measurement: record.measurement.as_deref(),
            });
            let has_times = recording.has_times;
            let note = (!has_times).then(|| "the file lacks times, so their columns are empty".to_owned());
            operations::write(&recording.history, has_times, context, &mut output)
                .map(|()| Vec::from_iter(note))
        }
    };
    match written {
        Ok(notes) => {
            output.finish(Ok(()))?;
            for note in recording.notes.iter().chain(&notes) {
                errln!("note: {note}");
            }
        }
        // An op that the format cannot express.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(InputFailure::input(error).of(source));
        }
        Err(error) => output.finish(Err(error))?,
    }
    Ok(Exit::Valid)
}
