//! Reading a whole history from a file.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

use rashomon_core::json::LongNumbers;
use rashomon_core::{History, HistoryError, Kind, Op, Origin, Process, text};

use super::cobra::{self, CobraLog};
use super::detect::detect_checker;
use super::format::{Format, counted};
use super::source::{CrToLf, has_cr_line_ends, read_text};
use super::verbs::observes;
use super::{dbcop, jepsen, jsonl, plume, sessions};
use crate::memory::Allowance;

/// How much of a file is read to detect its format.
const START_SIZE: u64 = 64 << 10;

/// A history from a file, with what its format and content say about how to check it.
#[derive(Clone, Debug, PartialEq)]
pub struct Recording {
    /// The history.
    pub history: History,
    /// The format of the file.
    pub format: Format,
    /// What the file says about the run that has recorded it.
    pub origin: Origin,
    /// Why the history may not be the one that the file means. No verdict on it is then valid or invalid.
    pub doubt: Option<String>,
    /// Whether the file has the times of its events. If not, their positions replace them.
    pub has_times: bool,
    /// The name of the checker that fits the operations.
    pub checker: Option<&'static str>,
    /// What a reader of the verdict should know about how the file was interpreted.
    pub notes: Vec<String>,
    /// Descriptions of the data in the file that a history cannot store, such as unknown fields of events.
    pub left_out: Vec<String>,
}

/// Why the events of a history cannot be ordered by their times.
#[derive(Debug, thiserror::Error)]
pub enum TimeOrderError {
    /// Some events have no time.
    #[error("the history does not have the times of all its events")]
    MissingTimes,
    /// The time of this process decreases at the event with this index.
    #[error("the time of process {0} goes back at op {1}")]
    Backwards(Process, u64),
    /// The sorted events are not a valid history.
    #[error(transparent)]
    History(#[from] HistoryError),
}

impl Recording {
    pub(super) fn new(
        history: History,
        format: Format,
        mut notes: Vec<String>,
        mut left_out: Vec<String>,
    ) -> Recording {
        if !format.is_timed() {
            notes.push(sessions::NO_REAL_TIME.to_owned());
            left_out.push(sessions::LOST_ORDER.to_owned());
        }
        // The other formats contain only transactions over registers.
        let checker = if format.is_timed() { detect_checker(&history) } else { Some("rw-register") };
        let has_times =
            format.is_timed() && history.ops().iter().any(|op| ![0, op.index].contains(&op.time.0));
        Recording {
            history,
            format,
            origin: Origin::default(),
            doubt: None,
            has_times,
            checker,
            notes,
            left_out,
        }
    }

    /// Adds a note if the file has long numbers.
    pub(super) fn with_long_numbers(mut self, numbers: &LongNumbers) -> Recording {
        let what = "numbers fit into no integer or float, and were kept as strings";
        self.notes.extend(counted(numbers.count() as u64, what));
        self
    }

    /// Sorts the events by time. Returns `None` if they are already in that order, and an error if their
    /// times give no valid history.
    pub fn in_time_order(&self) -> Result<Option<History>, TimeOrderError> {
        let clients = || self.history.ops().iter().filter(|op| op.process != Process::Nemesis);
        if !self.has_times {
            return Err(TimeOrderError::MissingTimes);
        }
        if clients().is_sorted_by_key(|op| op.time) {
            return Ok(None);
        }
        let mut last = BTreeMap::new();
        if let Some(op) = clients().find(|op| last.insert(op.process, op.time) > Some(op.time)) {
            return Err(TimeOrderError::Backwards(op.process, op.index));
        }
        let mut ops: Vec<Op> = self.history.ops().to_vec();
        ops.sort_by_key(|op| op.time);
        let labels = ops.iter().map(|op| self.history.labels().of(op.index)).collect();
        Ok(Some(History::new(ops)?.with_labels(labels)))
    }
}

/// The memory that a byte of a file with sessions takes. Such a file has nothing but small transactions.
const SESSION_BYTES: usize = 25;

/// The result of reading a history with limited memory.
#[derive(Debug)]
pub enum Reading {
    /// The history, and the bytes that are left.
    Whole(Box<Recording>, usize),
    /// A history in this format needs more memory.
    TooLarge(Format),
}

impl Reading {
    /// The history of a reading whose limit was `usize::MAX`.
    pub fn unlimited(self) -> Recording {
        match self {
            Reading::Whole(recording, _) => *recording,
            Reading::TooLarge(_) => unreachable!("no history exceeds the address space"),
        }
    }
}

/// Reads a history from a stream, in the given format or in the one that its start suggests.
pub fn read_from(source: impl BufRead, format: Option<Format>) -> Result<Recording, HistoryError> {
    read_within(source, format, usize::MAX).map(Reading::unlimited)
}

/// Like [`read_from`], but gives up once the history takes more than about so many `bytes` of memory.
pub fn read_within(
    mut source: impl BufRead,
    format: Option<Format>,
    bytes: usize,
) -> Result<Reading, HistoryError> {
    let mut start = Vec::new();
    let io = |source| HistoryError::Io { line: 1, source };
    source.by_ref().take(START_SIZE).read_to_end(&mut start).map_err(io)?;
    let format = format.map_or_else(|| Format::of_start(&start), Ok)?;
    let allowance = Allowance::new(bytes);
    let recording = read_as(&mut start.as_slice().chain(source), &start, format, &allowance);
    let Some(left) = allowance.left() else { return Ok(Reading::TooLarge(format)) };
    Ok(Reading::Whole(Box::new(recording?), left))
}

/// Reads a source that begins with `start`.
fn read_as(
    source: &mut dyn BufRead,
    start: &[u8],
    format: Format,
    allowance: &Allowance,
) -> Result<Recording, HistoryError> {
    let source = match format {
        Format::Jsonl => {
            return jsonl::read(
                &mut decoded(source, start),
                &text::prefix(start).replace('\r', "\n"),
                allowance,
            );
        }
        Format::JepsenEdn
        | Format::JepsenJson
        | Format::JepsenText
        | Format::JepsenLog
        | Format::PorcupineEtcd
        | Format::PorcupineKv => return jepsen::read(decoded(source, start), format, allowance),
        Format::Plume | Format::Dbcop | Format::Cobra => {
            &mut BufReader::new(allowance.charge(source, SESSION_BYTES))
        }
    };
    let sessions = match format {
        Format::Cobra => return read_cobra(&[CobraLog { name: "the log", bytes: &read_bytes(source)? }]),
        Format::Plume => plume::read(decoded(source, start))?,
        _ if dbcop::is_binary(start) => dbcop::read_binary(&read_bytes(source)?)?,
        _ => dbcop::read_json(&read_text(decoded(source, start))?)?,
    };
    Ok(Recording::new(sessions::history(&sessions)?, format, Vec::new(), Vec::new()))
}

/// Reads a history in this format.
pub fn read(format: Format, text: &str) -> Result<Recording, HistoryError> {
    read_from(text.as_bytes(), Some(format))
}

/// The text of a source that begins with `start`, in UTF-8 and with LF at the end of each line.
fn decoded<'s>(source: &'s mut dyn BufRead, start: &[u8]) -> Box<dyn BufRead + 's> {
    let text = text::Reader::new(source);
    if has_cr_line_ends(&text::prefix(start)) {
        Box::new(BufReader::new(CrToLf(text)))
    } else {
        Box::new(text)
    }
}

fn read_bytes(source: &mut dyn BufRead) -> Result<Vec<u8>, HistoryError> {
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes).map_err(|source| HistoryError::Io { line: 1, source })?;
    Ok(bytes)
}

/// Whether logs of Cobra with this total `size` fit into so many `bytes` of memory.
pub fn cobra_fits(size: u64, bytes: usize) -> bool {
    size <= (bytes / SESSION_BYTES) as u64
}

/// Reads a history from Cobra's logs, one for each session.
///
/// Errors name the log, the byte at which a record begins, and the reason.
pub fn read_cobra(logs: &[CobraLog<'_>]) -> Result<Recording, HistoryError> {
    let history = sessions::history(&cobra::read(logs)?)?;
    let left_out = vec!["the values; only the numbers of their writes were kept".to_owned()];
    Ok(Recording::new(history, Format::Cobra, Vec::new(), left_out))
}

/// What the start of a file says about how to check it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preview {
    /// The format of the file.
    pub format: Format,
    /// The checker that fits its first operations.
    pub checker: Option<&'static str>,
    /// Whether these have [ids](has_transfer_ids).
    pub has_transfer_ids: bool,
}

impl Preview {
    /// The preview of a file whose first operations have no ids.
    pub fn new(format: Format, checker: Option<&'static str>) -> Preview {
        Preview { format, checker, has_transfer_ids: false }
    }
}

/// Whether operations have an `id`, as the transfers of Rashomon's own bank do.
pub fn has_transfer_ids(history: &History) -> bool {
    history.pairs().any(|pair| pair.invoke.value.get("id").is_some())
}

/// Whether a file can be checked while it is read, as far as its start shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// It can.
    Streamable(Preview),
    /// Later events may still change the checker, or the meaning of the values.
    TooShort,
    /// It must be read as a whole.
    NotStreamable,
}

/// Examines `start`, the beginning of a file. The result allows streaming only if that gives the same verdict
/// as reading the whole file.
pub fn preview(format: Format, start: &str, is_checker_known: bool) -> Start {
    let Some(recording) = read_start(format, start) else { return Start::NotStreamable };
    let ops = recording.history.ops();
    // Only the whole file shows whether values are pairs with a key, or the processes of ops that do not name
    // them.
    let is_keyed = format != Format::Jsonl && ops.iter().any(|op| op.key.is_some());
    if is_keyed || !recording.notes.is_empty() {
        return Start::NotStreamable;
    }
    // Updates alone fit several checkers, and do not show whether their values are such pairs.
    let has_result = ops.iter().any(|op| op.kind == Kind::Ok && observes(&op.f));
    let is_settled = if is_checker_known {
        has_result || format == Format::Jsonl
    } else {
        has_result && recording.checker.is_some()
    };
    if is_settled {
        Start::Streamable(Preview {
            format,
            checker: recording.checker,
            has_transfer_ids: has_transfer_ids(&recording.history),
        })
    } else {
        Start::TooShort
    }
}

/// Reads the whole lines in `start`, if the file may have one event a line.
fn read_start(format: Format, start: &str) -> Option<Recording> {
    let has_lines = match format {
        Format::Jsonl => jsonl::is_header(start.lines().next()?),
        Format::JepsenJson | Format::JepsenEdn => true,
        _ => false,
    };
    let lines = &start[..=start.rfind('\n').filter(|_| has_lines && !has_cr_line_ends(start))?];
    let is_sequence = lines.trim_start().starts_with(['[', '(']);
    let closed = [lines.to_owned(), format!("{}]", lines.trim_end().trim_end_matches(','))];
    closed[usize::from(is_sequence)..].iter().find_map(|text| read(format, text).ok())
}
