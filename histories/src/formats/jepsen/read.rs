//! Reads a whole history of Jepsen's.

use std::io::BufRead;

use rashomon_core::json::LongNumbers;
use rashomon_core::{History, HistoryError};

use super::{Entry, OpParser, OpReader, invocations, text, values};
use crate::formats::source::read_text;
use crate::formats::unknown_fields::doubt;
use crate::formats::{Format, Recording};
use crate::scan::Notation;

/// Reads a history in one of the formats of Jepsen, which Porcupine's test data also has.
pub(in crate::formats) fn read(source: impl BufRead, format: Format) -> Result<Recording, HistoryError> {
    let notation = if format == Format::JepsenJson { Notation::Json } else { Notation::Edn };
    let (mut parser, mut notes) = (OpParser::new(notation), Vec::new());
    let (mut entries, numbers) = match format {
        Format::JepsenText | Format::JepsenLog | Format::PorcupineEtcd => {
            text::read(source, format, &mut notes)?
        }
        _ => read_maps(&read_text(source)?, notation, &mut parser)?,
    };
    if !entries.iter().filter_map(|entry| entry.index).is_sorted_by(|one, next| one < next) {
        notes.push("the indices of the ops do not grow, and were ignored".to_owned());
    }
    let has_times = entries.iter().all(|entry| entry.has_time || !entry.is_client());
    invocations::complete(&mut entries, notation, &mut notes)?;
    values::interpret(&mut entries, format, &mut notes);
    let lines: Vec<usize> = entries.iter().map(|entry| entry.line).collect();
    let candidates =
        (0..).zip(&mut entries).filter_map(|(index, entry)| Some((index, entry.unknown.take()?)));
    let candidates = candidates.collect();
    let history = History::with_lines(entries.into_iter().map(|entry| entry.op).collect(), &lines)?;
    let mut recording =
        Recording::new(history, format, notes, parser.unknown_fields.left_out().into_iter().collect());
    recording.has_times &= has_times;
    recording.doubt = doubt(&recording.history, &candidates, notation.prefix());
    Ok(recording.with_long_numbers(&numbers))
}

/// Reads a sequence of maps, or maps one after another.
fn read_maps(
    text: &str,
    notation: Notation,
    parser: &mut OpParser,
) -> Result<(Vec<Entry>, LongNumbers), HistoryError> {
    let mut reader = OpReader::new(text, notation);
    let mut entries = Vec::new();
    while let Some((line, fields)) = reader.next_op()? {
        entries.push(parser.entry(fields, line, entries.len())?);
    }
    Ok((entries, reader.numbers))
}
