//! Rashomon's own format: a header, and then one event a line.
//!
//! `jq .` spreads each event over several lines, and `jq -s` puts all into one array. Such a file is first
//! laid out in lines again.

use std::io::BufRead;

use rashomon_core::json::{self, LongNumbers};
use rashomon_core::{History, HistoryError, Map, Op, Origin, Value};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::format::Format;
use super::jepsen::time_of;
use super::merges::Merges;
use super::recording::Recording;
use super::source::read_text;
use super::unknown_fields::{Candidates, CandidatesByIndex, FieldCounts, doubt};
use crate::memory::{Allowance, event_bytes};
use crate::scan::{self, Notation};

/// The fields of an [`Op`].
const FIELDS: [&str; 9] = ["index", "time", "type", "process", "f", "value", "key", "error", "node"];

/// The note on a file whose writer was killed.
pub(super) const TORN: &str = "the last line was torn and was left out";

/// The header at the start of a text, however it is laid out.
fn header(start: &str) -> Option<Value> {
    let start = start.trim_start();
    let first: Value =
        Deserializer::from_str(start.strip_prefix('[').unwrap_or(start)).into_iter().next()?.ok()?;
    first.get("rashomon").is_some().then_some(first)
}

/// Whether a file that starts with this text has this format, or is another file of Rashomon's.
pub(super) fn is_format_of(start: &str) -> bool {
    header(start).is_some() || start.trim_start().starts_with("{\"rashomon\"")
}

/// Whether this line has the whole header and nothing else.
pub(super) fn is_header(line: &str) -> bool {
    serde_json::from_str::<Map<String, Value>>(line).is_ok()
}

/// What the start of a file says about the run that has recorded it. Other formats say nothing.
pub fn origin(start: &str) -> Result<Origin, HistoryError> {
    let origin = header(start).map(serde_json::from_value).transpose();
    origin.map(Option::unwrap_or_default).map_err(|error| HistoryError::at(1, format!("the header: {error}")))
}

/// Reads a history. `start` is the beginning of the text in `source`.
pub(super) fn read(
    source: &mut dyn BufRead,
    start: &str,
    allowance: &Allowance,
) -> Result<Recording, HistoryError> {
    let (mut numbers, mut counts) = (LongNumbers::default(), FieldCounts::default());
    let (mut candidates, mut merges) = (CandidatesByIndex::new(), Merges::default());
    let mut parse = |line: &[u8]| {
        let mut op = Op::blank();
        if scan::op(line, Notation::Json, &mut op) == Some((true, true)) {
            numbers.add_strings(&op.value)?;
        } else {
            let unknown;
            (op, unknown) = parse_event(line, &mut numbers, &mut counts)?;
            candidates.extend(unknown.map(|unknown| (op.index, unknown)));
        }
        merges.add_json_value(&op.value)?;
        allowance.spend(event_bytes(&op)).map(|()| op)
    };
    let history = if header(start).is_none() || start.trim_start().lines().next().is_some_and(is_header) {
        History::read_with(source, &mut parse)?
    } else {
        let lines = in_lines(&read_text(allowance.charge(source, 1))?)?;
        History::read_with(&mut lines.as_bytes(), &mut parse)?
    };
    let notes = history.torn().then(|| TORN.to_owned()).into_iter().collect();
    let recording = Recording::new(history, Format::Jsonl, notes, counts.left_out().into_iter().collect());
    let doubt = doubt(&recording.history, &candidates, "");
    Ok(Recording { origin: origin(start)?, doubt, ..recording }.with_long_numbers(&numbers))
}

/// The slow path, for an event in any spelling.
pub(super) fn parse_event(
    text: &[u8],
    numbers: &mut LongNumbers,
    counts: &mut FieldCounts,
) -> Result<(Op, Option<Box<Candidates>>), String> {
    let Value::Object(fields) = numbers.parse(text).map_err(|error| json::reason(&error))? else {
        return Err("an event is an object".to_owned());
    };
    let (known, unknown): (Map<_, _>, Map<_, _>) =
        fields.into_iter().partition(|(name, _)| FIELDS.contains(&name.as_str()));
    known.get("time").map(|time| time_of(time, "")).transpose()?;
    let has_value = known.contains_key("value");
    let op: Op = serde_json::from_value(known.into()).map_err(|error| error.to_string())?;
    counts.add(&unknown);
    let candidates = Candidates::new(op.kind, unknown, has_value);
    Ok((op, candidates))
}

/// Puts each value of a text, or of its one array, on a line of its own. A value stays on the line where it
/// begins, unless another one is there already.
fn in_lines(text: &str) -> Result<String, HistoryError> {
    let values: Result<Vec<&RawValue>, _> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text)
    } else {
        Deserializer::from_str(text).into_iter().collect()
    };
    let values = values.map_err(|error| HistoryError::at(error.line(), json::reason(&error)))?;
    let (mut lines, mut line_ends, mut written, mut counted) = (String::new(), 0_usize, 0, 0);
    for value in values {
        let at = value.get().as_ptr().addr() - text.as_ptr().addr();
        line_ends += text[counted..at].matches('\n').count();
        counted = at;
        lines += &"\n".repeat(line_ends.saturating_sub(written));
        // A string of JSON contains no line end.
        lines.extend(value.get().lines().map(str::trim_start).chain(["\n"]));
        written = written.max(line_ends) + 1;
    }
    Ok(lines)
}
