//! The histories that the command line names: opening and reading them.

use std::cell::Cell;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use rashomon_checkers::formats::{self, CobraLog, Format, HistorySource, Preview, Reading, Start};
use rashomon_checkers::{
    Budget, CheckError, Checker, KeyByKey, Question, StreamedVerdict, check_stream, checker_for,
    doubt_about_nil, suggest_initial,
};
use rashomon_core::{Cause, HistoryError, Origin, Validity, text};
use rashomon_verdict::check::is_by_key;
use serde_json::{Value, json};

use super::compressed::{decompressed, is_compressed};
use super::stores::has_extension;
use crate::exit::{CommandError, Exit};

/// Where a history comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    StandardInput,
    File(PathBuf),
    /// A folder with the logs of one history of Cobra.
    CobraLogs(PathBuf),
    /// The folder of a run of Rashomon.
    Run(PathBuf),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::StandardInput => f.pad("-"),
            Source::File(path) | Source::CobraLogs(path) | Source::Run(path) => {
                f.pad(&path.display().to_string())
            }
        }
    }
}

/// Why a history has no verdict, or why output was not written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InputFailure {
    /// How the program ends.
    pub(crate) exit: Exit,
    /// The line of the history that is at fault.
    pub(crate) line: Option<usize>,
    pub(crate) reason: String,
}

impl InputFailure {
    /// The arguments or the history are wrong.
    pub(crate) fn input(reason: impl fmt::Display) -> InputFailure {
        InputFailure { exit: Exit::Usage, line: None, reason: reason.to_string() }
    }

    /// A file could not be written.
    pub(crate) fn output(path: impl fmt::Display, error: &io::Error) -> InputFailure {
        InputFailure { exit: Exit::Harness, line: None, reason: format!("cannot write {path}: {error}") }
    }

    /// Formats the error as `file:line: reason`, or without the line if it is unknown.
    pub(crate) fn message(&self, source: &Source) -> String {
        match self.line {
            Some(line) => format!("{source}:{line}: {}", self.reason),
            None => format!("{source}: {}", self.reason),
        }
    }

    /// The error that ends a command with this one source.
    pub(crate) fn of(&self, source: &Source) -> CommandError {
        CommandError { exit: self.exit, message: self.message(source) }
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"line": self.line, "reason": self.reason})
    }
}

impl From<HistoryError> for InputFailure {
    fn from(error: HistoryError) -> InputFailure {
        match error {
            HistoryError::Malformed { line, reason } => {
                InputFailure { line: Some(line), ..InputFailure::input(reason) }
            }
            HistoryError::Io { line, source } => {
                InputFailure { line: text::NotText::of(&source).map(|_| line), ..InputFailure::input(source) }
            }
            other => InputFailure::input(other),
        }
    }
}

impl From<CheckError> for InputFailure {
    fn from(error: CheckError) -> InputFailure {
        InputFailure::input(error)
    }
}

impl From<io::Error> for InputFailure {
    fn from(error: io::Error) -> InputFailure {
        InputFailure::input(error)
    }
}

/// The size in bytes from which a file is checked while it is read, instead of being loaded into memory
/// first. The format and the checker must support that.
const LARGE: u64 = 8 << 20;

/// The same if that loses something: only a history in memory gets charts, and statistics of all its keys.
const VERY_LARGE: u64 = 64 << 20;

/// Why a file may have to be checked while it is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Streaming {
    /// That is faster.
    IfLarge,
    /// The same, but a report needs the history.
    IfLargeForReport,
    /// It does not fit into memory.
    Needed,
}

/// How many bytes at the start of a file are read first, to detect its format and choose a checker.
const PREVIEW: usize = 1 << 17;

/// The content of a history, which can be read more than once.
pub(crate) enum Content {
    /// A small input that cannot be read again where it is.
    Memory(Vec<u8>),
    File {
        path: PathBuf,
        size: u64,
        /// Keeps the temporary copy of a large input open. The file is unlinked, so it disappears when
        /// closed.
        _temporary: Option<File>,
    },
    CobraLogs(PathBuf),
}

impl Content {
    /// Opens a history. Reads all of a standard input, a pipe, or a file that must be decompressed or
    /// decoded; `bar` shows the progress.
    pub(crate) fn open(source: &Source, bar: &ProgressBar) -> Result<Content, InputFailure> {
        match source {
            Source::StandardInput => Content::spool(bar.wrap_read(io::stdin().lock())),
            Source::File(path) => {
                let file = File::open(path)?;
                let (about, mut start) = (file.metadata()?, Vec::new());
                (&file).take(4).read_to_end(&mut start)?;
                // A pipe can be read only once.
                if is_compressed(&start) || !text::is_verbatim(&start) || !about.is_file() {
                    return Content::spool(bar.wrap_read(Cursor::new(start).chain(file)));
                }
                Ok(Content::File { path: path.clone(), size: about.len(), _temporary: None })
            }
            Source::Run(folder) => Content::open(&Source::File(folder.join("history.jsonl")), bar),
            Source::CobraLogs(folder) => Ok(Content::CobraLogs(folder.clone())),
        }
    }

    /// What the history says about the run that has recorded it.
    pub(crate) fn origin(&self) -> Result<Origin, InputFailure> {
        let start = match self {
            Content::Memory(bytes) => text::prefix(&bytes[..bytes.len().min(PREVIEW)]),
            Content::File { path, .. } => text::prefix(&read_start(path, PREVIEW)?),
            Content::CobraLogs(_) => String::new(),
        };
        Ok(formats::origin(&start)?)
    }

    /// Keeps a small text in memory, and copies a large one to a temporary file, in UTF-8.
    fn spool(input: impl Read) -> Result<Content, InputFailure> {
        let mut input = decompressed(BufReader::with_capacity(1 << 16, input))?;
        let mut part = Vec::new();
        if input.by_ref().take(LARGE).read_to_end(&mut part)? < LARGE as usize {
            return Ok(Content::Memory(part));
        }
        let folder = std::env::temp_dir();
        let failed = |error| InputFailure::output(format!("the history to {}", folder.display()), &error);
        let (mut file, mut size) = (nameless_file(&folder).map_err(failed)?, 0);
        let bytes = BufReader::with_capacity(PREVIEW, part.as_slice().chain(input));
        let mut input: Box<dyn BufRead> =
            if text::is_verbatim(&part) { Box::new(bytes) } else { Box::new(text::Reader::new(bytes)) };
        while let next @ [_, ..] = input.fill_buf()? {
            file.write_all(next).map_err(failed)?;
            let length = next.len();
            size += length as u64;
            input.consume(length);
        }
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        Ok(Content::File { path, size, _temporary: Some(file) })
    }
}

/// A new file without a name, which the system removes when it is closed.
fn nameless_file(folder: &Path) -> io::Result<File> {
    let path = folder.join(format!("rashomon-input-{}", std::process::id()));
    let file = File::options().read(true).write(true).create_new(true).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

/// Reads a history into at most about so many `bytes` of memory; `bar` shows the progress.
pub(crate) fn read(
    content: &Content,
    format: Option<Format>,
    bytes: usize,
    bar: &ProgressBar,
) -> Result<Reading, InputFailure> {
    let text: Box<dyn Read + '_> = match content {
        Content::Memory(bytes) => Box::new(Cursor::new(bytes)),
        Content::File { path, size, .. } => {
            bar.reset();
            bar.set_length(*size);
            Box::new(File::open(path)?)
        }
        Content::CobraLogs(folder) if format.is_none_or(|format| format == Format::Cobra) => {
            return read_cobra_logs(folder, bytes);
        }
        Content::CobraLogs(_) => {
            return Err(InputFailure::input("this folder contains logs of Cobra, in the format cobra"));
        }
    };
    let reader = BufReader::with_capacity(1 << 18, bar.wrap_read(text));
    Ok(formats::read_within(reader, format, bytes)?)
}

fn read_cobra_logs(folder: &Path, bytes: usize) -> Result<Reading, InputFailure> {
    let (mut logs, mut skipped, mut size) = (Vec::new(), 0, 0);
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        skipped += usize::from(has_extension(&path, &["debug", "error"]));
        if path.is_file() && has_extension(&path, &["log"]) {
            size += path.metadata()?.len();
            if !formats::cobra_fits(size, bytes) {
                return Ok(Reading::TooLarge(Format::Cobra));
            }
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            logs.push((name, std::fs::read(&path)?));
        }
    }
    logs.sort_unstable();
    let logs: Vec<CobraLog<'_>> = logs.iter().map(|(name, bytes)| CobraLog { name, bytes }).collect();
    let mut recording = formats::read_cobra(&logs).map_err(|error| match error {
        // A binary log has no lines; the reason names the byte.
        HistoryError::Malformed { reason, .. } => InputFailure::input(reason),
        other => other.into(),
    })?;
    if skipped > 0 {
        recording.notes.push(format!("{skipped} files beside the logs were skipped: .debug and .error"));
    }
    Ok(Reading::Whole(Box::new(recording), bytes))
}

/// A file that advances a progress bar as it is read.
struct FileSource<'a> {
    path: &'a Path,
    size: u64,
    name: String,
    bar: &'a ProgressBar,
    started: Instant,
    /// How long it took to read all events.
    reading: Cell<Duration>,
}

impl HistorySource for FileSource<'_> {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        self.open_at(0)
    }

    fn open_at(&self, offset: u64) -> io::Result<Box<dyn BufRead + Send + '_>> {
        let mut file = File::open(self.path)?;
        file.seek(SeekFrom::Start(offset))?;
        self.bar.reset();
        self.bar.set_length(self.size);
        self.bar.set_position(offset);
        Ok(Box::new(BufReader::with_capacity(PREVIEW, self.bar.wrap_read(file))))
    }

    fn size(&self) -> Option<u64> {
        Some(self.size)
    }

    fn finished_reading(&self) {
        self.reading.set(self.started.elapsed());
        crate::output::progress::describe(self.bar, &format!("{}: checking", self.name));
    }
}

fn read_start(path: &Path, size: usize) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path)?.take(size as u64).read_to_end(&mut start)?;
    Ok(start)
}

/// Reads the start of a file to decide whether and how to check it as a stream. Reads further if the first
/// operations leave that open, as when all are reads.
fn preview(
    path: &Path,
    format: Option<Format>,
    is_checker_known: bool,
) -> Result<Option<Preview>, InputFailure> {
    for size in [PREVIEW, PREVIEW << 3, PREVIEW << 6] {
        let start = read_start(path, size)?;
        let format = format.map_or_else(|| Format::of_start(&start), Ok)?;
        match formats::preview(format, &text::prefix(&start), is_checker_known) {
            Start::Streamable(preview) => return Ok(Some(preview)),
            Start::NotStreamable => break,
            Start::TooShort => {}
        }
    }
    Ok(None)
}

/// Checks a large file while it is read, and returns how long the reading took; `None` if it must be read as
/// a whole.
pub(crate) fn check_large(
    source: &Source,
    content: &Content,
    format: Option<Format>,
    question: &Question,
    streaming: Streaming,
    budget: &Budget<'_>,
    bar: &ProgressBar,
) -> Result<Option<(StreamedVerdict, Duration)>, InputFailure> {
    let Content::File { path, size, .. } = content else { return Ok(None) };
    let is_very_large = *size >= VERY_LARGE || streaming == Streaming::Needed;
    if !is_very_large && (*size < LARGE || streaming == Streaming::IfLargeForReport) {
        return Ok(None);
    }
    let Some(preview) = preview(path, format, question.checker.is_some())? else { return Ok(None) };
    let format = preview.format;
    let checker = checker_for(preview, question)?;
    if streaming == Streaming::IfLargeForReport && !["list-append", "rw-register"].contains(&checker.name()) {
        return Ok(None);
    }
    let (started, reading) = (Instant::now(), Cell::default());
    let file = FileSource { path, size: *size, name: source.to_string(), bar, started, reading };
    let check = |checker: &dyn Checker| {
        if is_very_large && checker.streaming().is_none() && is_by_key(checker.name()) {
            return check_stream(&file, format, &KeyByKey(checker), budget);
        }
        check_stream(&file, format, checker, budget)
    };
    let streamed = match check(checker.as_ref()) {
        // The reader of a whole file of Jepsen's infers what its events lack, such as invocations.
        Err(HistoryError::Malformed { .. }) if format != Format::Jsonl => None,
        streamed => streamed?,
    };
    // The first operations may suggest a checker that later ones do not fit. Then nothing was checked.
    let has_wrong_checker = |streamed: &StreamedVerdict| {
        question.checker.is_none()
            && streamed.verdict.valid == Validity::Unknown
            && streamed.verdict.stats.is_empty()
            && !(budget.expired)()
            && streamed.verdict.cause != Some(Cause::Budget)
    };
    let reading = file.reading.get();
    let Some(mut streamed) = streamed.filter(|streamed| !has_wrong_checker(streamed)) else {
        return Ok(None);
    };
    let again = |question: &Question| {
        let checker = checker_for(preview, question).ok()?;
        Some(check(checker.as_ref()).ok()??.verdict)
    };
    let doubt =
        doubt_about_nil(&streamed.verdict, question, format, || streamed.counts.has_null_reads, again);
    streamed.verdict =
        doubt.unwrap_or_else(|| suggest_initial(streamed.verdict, question, &streamed.excerpt, again));
    Ok(Some((streamed, reading)))
}
