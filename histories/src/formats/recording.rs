//! Reading a whole history from a file.

use std::collections::BTreeMap;
use std::io::{BufRead, Read};

use rashomon_core::{History, HistoryError, Op, Process};

use super::cobra::{self, CobraLog};
use super::detect::detect_checker;
use super::format::Format;
use super::{dbcop, jepsen, plume, sessions};

/// How much of a file is read to detect its format.
const START_SIZE: u64 = 64 << 10;

/// A history from a file, with what its format and content say about how to check it.
#[derive(Clone, Debug, PartialEq)]
pub struct Recording {
    /// The history.
    pub history: History,
    /// The format of the file.
    pub format: Format,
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
        Recording { history, format, has_times, checker, notes, left_out }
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
        Ok(Some(History::new(ops)?))
    }
}

/// Reads a history from a stream, in the given format or in the one that its start suggests.
pub fn read_from(mut source: impl BufRead, format: Option<Format>) -> Result<Recording, HistoryError> {
    if let Some(format) = format {
        return read_format(&mut source, format);
    }
    let mut start = Vec::new();
    let io = |source| HistoryError::Io { line: 1, source };
    source.by_ref().take(START_SIZE).read_to_end(&mut start).map_err(io)?;
    read_format(&mut start.as_slice().chain(source), Format::of_start(&start)?)
}

/// Reads a history in this format.
pub fn read(format: Format, text: &str) -> Result<Recording, HistoryError> {
    read_format(&mut text.as_bytes(), format)
}

fn read_format(source: &mut dyn BufRead, format: Format) -> Result<Recording, HistoryError> {
    let plain = |history| Recording::new(history, format, Vec::new(), Vec::new());
    match format {
        Format::Jsonl => {
            let history = History::read(source)?;
            let torn = history.torn().then(|| "the last line was torn and was left out".to_owned());
            Ok(Recording::new(history, format, torn.into_iter().collect(), Vec::new()))
        }
        Format::JepsenEdn
        | Format::JepsenJson
        | Format::JepsenText
        | Format::JepsenLog
        | Format::PorcupineEtcd
        | Format::PorcupineKv => jepsen::read(source, format),
        Format::Plume => sessions::history(&plume::read(source)?).map(plain),
        Format::Dbcop => sessions::history(&dbcop::read(source)?).map(plain),
        Format::Cobra => {
            let mut bytes = Vec::new();
            source.read_to_end(&mut bytes).map_err(|source| HistoryError::Io { line: 1, source })?;
            read_cobra(&[CobraLog { name: "the log", bytes: &bytes }])
        }
    }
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
}

/// Guesses the checker from `start`, the beginning of a file. Returns `None` if the file cannot be streamed
/// and must be read as a whole.
pub fn preview(format: Format, start: &str) -> Option<Preview> {
    let lines = match format {
        Format::Jsonl | Format::JepsenJson | Format::JepsenEdn => &start[..=start.rfind('\n')?],
        _ => return None,
    };
    let is_sequence = lines.trim_start().starts_with(['[', '(']);
    let closed = [lines.to_owned(), format!("{}]", lines.trim_end().trim_end_matches(','))];
    let recording = closed[usize::from(is_sequence)..].iter().find_map(|text| read(format, text).ok())?;
    // Only the whole file shows whether values are pairs with a key, or the processes of ops that do not name
    // them.
    let is_keyed = recording.history.ops().iter().any(|op| op.key.is_some());
    let is_clear = recording.notes.is_empty() && (format == Format::Jsonl || !is_keyed);
    is_clear.then_some(Preview { format, checker: recording.checker })
}
