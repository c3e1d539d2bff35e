//! Parses events from whole lines of a file, into a sink.
//!
//! A sink receives an op, or the text itself if the sink can parse that faster. In both cases the parser
//! checks that indices grow, and counts operations.

use memchr::memchr_iter;
use rashomon_core::history::is_torn;
use rashomon_core::json::LongNumbers;
use rashomon_core::text::NotText;
use rashomon_core::{ErrorTally, History, HistoryError, Kind, Labels, Op, Process, Time, Value};

use super::format::Format;
use super::jepsen::{OpParser, OpReader};
use super::jsonl;
use super::merges::TypesSeen;
use super::unknown_fields::FieldCounts;
use crate::scan::{self, Notation};
use crate::stream::EventSink;

/// A position between two lines, from which a file can be read without the lines before. The default is its
/// start.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// The number of bytes before it.
    pub(super) offset: u64,
    /// The number of lines before it.
    pub(super) lines: usize,
    /// The index of the next event.
    pub(super) next_index: u64,
    /// The last explicit index of an event before this position. In Jepsen's formats, indices grow but may
    /// have gaps.
    pub(super) last_index: Option<u64>,
    /// Whether the file wraps all its events in one pair of brackets.
    pub(super) is_in_sequence: bool,
}

/// Why a line cannot be parsed into an event.
#[derive(Debug)]
pub(super) enum LineError {
    /// The file is malformed or cannot be read.
    Wrong(HistoryError),
    /// The meaning of this line depends on other lines. So the file must be read as a whole.
    NotAlone(usize),
}

impl From<HistoryError> for LineError {
    fn from(error: HistoryError) -> LineError {
        LineError::Wrong(error)
    }
}

impl From<LineError> for HistoryError {
    fn from(error: LineError) -> HistoryError {
        match error {
            LineError::Wrong(error) => error,
            LineError::NotAlone(line) => HistoryError::at(line, "the line is not a whole event"),
        }
    }
}

/// Parses the lines of a file.
pub(super) struct LineParser {
    format: Format,
    /// The position after the last line.
    pub(super) position: Position,
    /// The first index that an event names, in formats whose indices may have gaps.
    pub(super) first_index: Option<u64>,
    pub(super) counts: EventCounts,
    op: Op,
}

impl LineParser {
    pub(super) fn new(format: Format, position: Position) -> LineParser {
        LineParser { format, position, first_index: None, counts: EventCounts::default(), op: Op::blank() }
    }

    /// Parses the next lines into a sink, up to the first error.
    pub(super) fn parse(&mut self, text: &[u8], sink: &mut dyn EventSink) -> Result<(), LineError> {
        let mut start = 0;
        for end in memchr_iter(b'\n', text) {
            self.parse_line(&text[start..end], sink)?;
            start = end + 1;
        }
        let rest = &text[start..];
        if self.format == Format::Jsonl && self.position.lines > 0 && !rest.is_empty() && is_torn(rest) {
            self.counts.notes.push(jsonl::TORN.to_owned());
            return Ok(());
        }
        if rest.is_empty() { Ok(()) } else { self.parse_line(rest, sink) }
    }

    fn parse_line(&mut self, line: &[u8], sink: &mut dyn EventSink) -> Result<(), LineError> {
        self.position.offset += line.len() as u64 + 1;
        self.position.lines += 1;
        let (is_ours, number) = (self.format == Format::Jsonl, self.position.lines);
        if is_ours && number == 1 {
            // `History` checks the header.
            History::read([line, b"\n"].concat().as_slice())?;
            return Ok(());
        }
        let text = if is_ours { line.trim_ascii() } else { trim(line) };
        if text.is_empty() {
            return Ok(());
        }
        let (notation, next_index) = (self.notation(), self.position.next_index);
        let index = (!is_ours).then_some(next_index);
        let (kind, time) = if let Some(event) = sink.push_text(number, text, index, notation) {
            self.check_index(event.index)?;
            self.counts.types.add_micro_op_keys(event.keys);
            // A sink that parses the text itself ignores the `error` field, so parse that here for the
            // statistics.
            if matches!(event.kind, Kind::Fail | Kind::Info)
                && memchr::memmem::find(text, b"error").is_some()
                && (scan::op(text, notation, &mut self.op).is_some() || self.parse_unusual(text).is_ok())
            {
                self.counts.errors.add(&self.op);
            }
            (Some(event.kind), event.time.map(Time))
        } else {
            let parse = if sink.reads_collections() { scan::op } else { scan::op_without_collections };
            let (index, has_time) = match parse(text, notation, &mut self.op) {
                Some((has_index, has_time)) if !is_ours || (has_index && has_time) => {
                    if !has_time {
                        self.op.time = Time(next_index);
                    }
                    self.counts.types.add_plain(&self.op, notation);
                    (has_index.then_some(self.op.index), has_time)
                }
                _ => self.parse_unusual(text)?,
            };
            self.check_index(index)?;
            self.op.index = next_index;
            let counted = (
                (self.op.process != Process::Nemesis).then_some(self.op.kind),
                has_time.then_some(self.op.time),
            );
            self.counts.errors.add(&self.op);
            self.counts.has_null_reads |= reads_null(&self.op);
            sink.push(number, &mut self.op);
            counted
        };
        if let Some(kind) = kind {
            self.counts.has_times |= time.is_some_and(|time| time != Time(next_index));
            self.counts.lacks_times |= time.is_none();
            self.counts.add_event(kind, time.unwrap_or(Time(next_index)));
        }
        self.position.next_index += 1;
        Ok(())
    }

    fn notation(&self) -> Notation {
        if self.format == Format::JepsenEdn { Notation::Edn } else { Notation::Json }
    }

    /// The slow path for an event that the fast parser does not handle. Parses it into `self.op`, and returns
    /// its explicit index, if any, and whether it has a time.
    fn parse_unusual(&mut self, text: &[u8]) -> Result<(Option<u64>, bool), LineError> {
        let (line, notation) = (self.position.lines, self.notation());
        let not_text = |_| HistoryError::at(line, NotText { is_cut_off: false }.to_string());
        let text = std::str::from_utf8(text).map_err(not_text)?;
        if self.format == Format::Jsonl {
            let mut numbers = LongNumbers::default();
            let (op, unknown) =
                jsonl::parse_event(text.as_bytes(), &mut numbers, &mut FieldCounts::default())
                    .map_err(|reason| HistoryError::at(line, reason))?;
            if numbers.count() > 0 || unknown.is_some_and(|unknown| unknown.may_matter(&op)) {
                return Err(LineError::NotAlone(line));
            }
            self.counts.types.add_plain(&op, notation);
            self.op = op;
            return Ok((Some(self.op.index), true));
        }
        let alone = OpReader::of_line(text, line, notation);
        let (fields, types) = alone.ok_or(LineError::NotAlone(line))?;
        self.counts.types.append(types);
        let entry = OpParser::new(notation).entry(fields, line, self.position.next_index as usize)?;
        if !entry.is_self_contained() {
            return Err(LineError::NotAlone(line));
        }
        self.op = entry.op;
        Ok((entry.index, entry.has_time))
    }

    /// Checks that the explicit index of an event, if it has one, can follow the previous index.
    fn check_index(&mut self, index: Option<u64>) -> Result<(), LineError> {
        let Some(index) = index else { return Ok(()) };
        let Position { lines, next_index, last_index, .. } = &mut self.position;
        if self.format == Format::Jsonl {
            let reason = || format!("index {index} where {next_index} was due: indices are dense from 0");
            return if index == *next_index {
                Ok(())
            } else {
                Err(HistoryError::at(*lines, reason()).into())
            };
        }
        if last_index.is_some_and(|last| index <= last) {
            return Err(LineError::NotAlone(*lines));
        }
        *last_index = Some(index);
        self.first_index.get_or_insert(index);
        self.counts.labels.push(*next_index, index);
        Ok(())
    }
}

/// Whether this is a successful read of null, or a transaction with one.
pub fn reads_null(op: &Op) -> bool {
    let is_null_read =
        |micro_op: &Value| (micro_op[0] == "r" || micro_op[0] == "read") && micro_op[2].is_null();
    op.kind == Kind::Ok
        && op
            .value
            .as_array()
            .map_or(op.f == "read" && op.value.is_null(), |list| list.iter().any(is_null_read))
}

/// A line without the spaces and commas around its event.
fn trim(line: &[u8]) -> &[u8] {
    let is_space = |byte: &u8| byte.is_ascii_whitespace() || *byte == b',';
    let start = line.iter().position(|byte| !is_space(byte)).unwrap_or(line.len());
    let end = line.iter().rposition(|byte| !is_space(byte)).map_or(start, |last| last + 1);
    &line[start..end]
}

/// Statistics of a history, collected while its events are read.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct EventCounts {
    /// The number of operations.
    pub ops: u64,
    /// The number of operations that ended `ok`.
    pub ok: u64,
    /// The number of operations that ended `fail`.
    pub fail: u64,
    /// The errors of operations.
    pub errors: ErrorTally,
    /// Whether events have times other than their positions.
    pub has_times: bool,
    /// Whether an event of a client has no time.
    pub lacks_times: bool,
    /// Whether an event has an earlier time than one before it.
    pub times_go_back: bool,
    /// Whether a read of a register [has returned null](reads_null).
    pub has_null_reads: bool,
    pub(super) types: TypesSeen,
    /// The time of the first event.
    first: Option<Time>,
    /// The time of the last event.
    pub last: Time,
    /// The time when the first operation ended `ok`.
    pub first_ok: Option<Time>,
    /// What a reader of the verdict should know about how the file was interpreted.
    pub notes: Vec<String>,
    /// The indices that the file gives its events.
    #[doc(hidden)]
    pub labels: Labels,
}

impl EventCounts {
    fn add_event(&mut self, kind: Kind, time: Time) {
        self.first.get_or_insert(time);
        self.times_go_back |= time < self.last;
        self.last = self.last.max(time);
        match kind {
            Kind::Invoke => self.ops += 1,
            Kind::Ok => {
                self.ok += 1;
                self.first_ok.get_or_insert(time);
            }
            Kind::Fail => self.fail += 1,
            Kind::Info => {}
        }
    }

    /// Adds the statistics of the next part of the same file.
    pub(super) fn append(&mut self, next: EventCounts) {
        self.ops += next.ops;
        self.ok += next.ok;
        self.fail += next.fail;
        self.errors.append(next.errors);
        self.has_times |= next.has_times;
        self.lacks_times |= next.lacks_times;
        self.has_null_reads |= next.has_null_reads;
        self.types.append(next.types);
        self.times_go_back |= next.times_go_back || next.first.is_some_and(|first| first < self.last);
        self.last = self.last.max(next.last);
        self.first_ok = self.first_ok.or(next.first_ok);
        self.notes.extend(next.notes);
        self.labels.append(next.labels);
    }
}
