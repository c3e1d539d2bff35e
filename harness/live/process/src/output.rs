//! Reads the standard output and standard error of the nodes, and keeps both in log files.
//!
//! Each line of text begins with the run's time at which it arrived: `[   4.123456] text`. Logs of JSON lines
//! are kept as they are.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use rashomon_core::{NodeId, TraceEvent, is_backtrace};
use rashomon_user_text::secrets;

use crate::clock::Clock;
use crate::control::MAX_LINE;
use crate::notice::{Notice, Notices, OutputLine, beginning};
use crate::trace::Tracer;

/// The prefix that distinguishes a supervisor's log lines from its program's output.
pub const SUPERVISOR_PREFIX: &str = rashomon_core::HARNESS_LOG_PREFIX;

/// Maximum size of a log file in bytes.
const MAX_LOG: u64 = 64 * 1024 * 1024;
/// How many of the last lines of standard error are reported when a node ends.
const LAST_LINES: usize = 24;
/// Maximum number of lines kept of a backtrace, so that a long one does not push out its message.
const BACKTRACE: usize = 12;
/// How many invalid lines of one process are reported. The log file has them all.
const MAX_INVALID: usize = 100;

/// A thread that reads one pipe to its end.
#[derive(Debug)]
pub struct PipeReader {
    thread: JoinHandle<()>,
    ended: Receiver<()>,
    last_lines: Arc<Mutex<LastLines>>,
}

impl PipeReader {
    /// Reads standard output. Events go to the trace. Every other line is kept in `log` and sent to the
    /// world.
    ///
    /// A last line without a line end is only in the log: the process was killed while it wrote the line.
    pub fn stdout(
        pipe: impl Read + Send + 'static,
        log: &Path,
        node: NodeId,
        incarnation: u32,
        notices: Notices,
        tracer: Tracer,
    ) -> io::Result<PipeReader> {
        let mut invalid = 0;
        PipeReader::start(pipe, LogFile::append(log, None)?, true, move |lines, _| {
            for line in lines {
                if is_event(line)
                    && let Ok(event) = TraceEvent::parse(line)
                {
                    tracer.record(event);
                    continue;
                }
                let line = OutputLine::parse(line);
                if matches!(line, OutputLine::Invalid(_)) {
                    invalid += 1;
                    if invalid > MAX_INVALID {
                        continue;
                    }
                }
                // If the world has ended, the line is still in the log.
                let _ = notices.blocking_send(Notice::Output { node, incarnation, line });
            }
        })
    }

    /// Reads standard error. Every line is kept in `log`, and the last ones in memory.
    pub fn stderr(pipe: impl Read + Send + 'static, log: &Path, clock: Clock) -> io::Result<PipeReader> {
        PipeReader::watched(pipe, log, Some(clock), |_| {})
    }

    /// Like `stderr`, but also passes each line to `watch`. Without a clock, lines get no time.
    pub fn watched(
        pipe: impl Read + Send + 'static,
        log: &Path,
        clock: Option<Clock>,
        watch: impl Fn(&str) + Send + 'static,
    ) -> io::Result<PipeReader> {
        PipeReader::start(pipe, LogFile::append(log, clock)?, false, move |lines, last| {
            for line in lines {
                let text = String::from_utf8_lossy(line);
                watch(&text);
                last.lock().unwrap_or_else(PoisonError::into_inner).push(&text);
            }
        })
    }

    fn start(
        mut pipe: impl Read + Send + 'static,
        mut file: LogFile,
        is_stdout: bool,
        mut take: impl FnMut(&[&[u8]], &Mutex<LastLines>) + Send + 'static,
    ) -> io::Result<PipeReader> {
        let last_lines = Arc::<Mutex<LastLines>>::default();
        let shared = Arc::clone(&last_lines);
        let (ending, ended) = channel();
        let thread = std::thread::Builder::new().name("output".to_owned()).spawn(crate::logging::inherit(
            move || {
                // Dropped when the thread ends. `last_lines` waits for that.
                let _ending = ending;
                let mut chunk = vec![0; 64 * 1024];
                let mut lines = LineSplitter::new(MAX_LINE);
                let mut stream = secrets::Stream::default();
                loop {
                    let count = match pipe.read(&mut chunk) {
                        Ok(0) => break,
                        Ok(count) => count,
                        Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                        Err(_) => break,
                    };
                    if !is_stdout {
                        file.write(&stream.push(&chunk[..count]));
                    }
                    lines.feed(&chunk[..count], |complete| {
                        if is_stdout {
                            let mut logged = complete.to_vec();
                            logged.retain(|line| !is_event(line));
                            if !logged.is_empty() {
                                file.write_redacted(&logged);
                            }
                        }
                        take(complete, &shared);
                    });
                }
                file.write(&stream.end());
                if is_stdout && !lines.partial.is_empty() {
                    file.write_redacted(&[&lines.partial]);
                }
                // End an unfinished line, because the node's next process appends to the same file.
                if file.is_in_line {
                    file.write(b"\n");
                }
                if !is_stdout {
                    lines.end(|rest| take(rest, &shared));
                }
            },
        ))?;
        Ok(PipeReader { thread, ended, last_lines })
    }

    /// The last lines. Waits for the end of the pipe, but no longer than `timeout`.
    pub fn last_lines(&self, timeout: Duration) -> Vec<String> {
        // Nothing is ever sent. The channel only closes.
        let (Ok(()) | Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected)) =
            self.ended.recv_timeout(timeout);
        self.last_lines.lock().unwrap_or_else(PoisonError::into_inner).to_vec()
    }

    /// The thread, which ends with the pipe.
    pub fn into_thread(self) -> JoinHandle<()> {
        self.thread
    }
}

/// The end of a log.
#[derive(Debug, Default)]
pub struct LastLines {
    lines: VecDeque<String>,
    /// How many lines of a backtrace have come in a row.
    frames: usize,
}

impl LastLines {
    /// Adds a line.
    pub fn push(&mut self, line: &str) {
        self.frames = if is_backtrace(line) { self.frames + 1 } else { 0 };
        if self.frames > BACKTRACE {
            // Drop lines from the middle of the backtrace, because some languages print the innermost call
            // first and others print it last.
            let middle = self.lines.len() - BACKTRACE / 2;
            self.lines.remove(middle);
            "  ...".clone_into(&mut self.lines[middle]);
        } else if self.lines.len() == LAST_LINES {
            self.lines.pop_front();
        }
        self.lines.push_back(beginning(line.as_bytes()));
    }

    /// The lines, without secrets.
    pub fn to_vec(&self) -> Vec<String> {
        // A program may have printed a token before a login made it known.
        self.lines.iter().map(|line| secrets::redact_known(line)).collect()
    }
}

/// Whether a line of a node's standard output is an event for the trace.
fn is_event(line: &[u8]) -> bool {
    line.starts_with(br#"{"what":"#)
}

/// Splits a stream into lines. Only the beginning of a line that is too long is kept.
#[derive(Debug)]
pub struct LineSplitter {
    /// The beginning of a line that is not complete.
    partial: Vec<u8>,
    /// How many bytes of a line are kept.
    limit: usize,
}

impl LineSplitter {
    /// A splitter that keeps this many bytes of each line.
    pub fn new(limit: usize) -> LineSplitter {
        LineSplitter { partial: Vec::new(), limit }
    }

    /// Passes the lines that `bytes` complete to `take`, without line ends and empty lines.
    pub fn feed(&mut self, bytes: &[u8], mut take: impl FnMut(&[&[u8]])) {
        let Some(last) = memchr::memrchr(b'\n', bytes) else {
            return self.append(bytes);
        };
        let rest = &bytes[last + 1..];
        let mut start = 0;
        let mut lines =
            memchr::memchr_iter(b'\n', bytes).map(|end| &bytes[std::mem::replace(&mut start, end + 1)..end]);
        let first = lines.next().unwrap_or_default();
        self.append(first);
        let partial = std::mem::take(&mut self.partial);
        let all: Vec<&[u8]> =
            std::iter::once(&partial[..]).chain(lines).filter(|line| !line.is_empty()).collect();
        take(&all);
        self.append(rest);
    }

    /// Passes a last line without a line end to `take`.
    pub fn end(&mut self, mut take: impl FnMut(&[&[u8]])) {
        if !self.partial.is_empty() {
            take(&[&std::mem::take(&mut self.partial)]);
        }
    }

    fn append(&mut self, bytes: &[u8]) {
        let room = self.limit.saturating_sub(self.partial.len());
        self.partial.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }
}

/// Appends a line of the harness to the log of a node.
pub fn append_note(log: &Path, clock: Clock, note: &str) -> io::Result<()> {
    LogFile::append(log, Some(clock))
        .map(|mut file| file.write(format!("{SUPERVISOR_PREFIX}{note}\n").as_bytes()))
}

/// A line of a log file without its time.
pub fn without_time(line: &str) -> &str {
    let is_time = |stamp: &str| stamp.trim_start().parse::<f64>().is_ok();
    let parts = line.strip_prefix('[').and_then(|rest| rest.split_once("] "));
    parts.filter(|(stamp, _)| is_time(stamp)).map_or(line, |(_, text)| text)
}

/// A log file with a maximum size.
#[derive(Debug)]
pub struct LogFile {
    file: File,
    room: u64,
    full: bool,
    clock: Option<Clock>,
    /// Whether the file ends in the middle of a line, so that the next bytes get no timestamp.
    is_in_line: bool,
}

impl LogFile {
    pub(crate) fn append(path: &Path, clock: Option<Clock>) -> io::Result<LogFile> {
        let file = File::options().append(true).create(true).open(path)?;
        let room = MAX_LOG.saturating_sub(file.metadata()?.len());
        Ok(LogFile { file, room, full: false, clock, is_in_line: false })
    }

    fn write_redacted(&mut self, lines: &[&[u8]]) {
        self.write((secrets::redact(&String::from_utf8_lossy(&lines.join(&b'\n'))) + "\n").as_bytes());
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        if self.full {
            return;
        }
        let Some(clock) = self.clock else { return self.write_raw(bytes) };
        let stamp = format!("[{:11.6}] ", clock.now().as_secs_f64());
        let mut stamped = Vec::new();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            if !self.is_in_line {
                stamped.extend_from_slice(stamp.as_bytes());
            }
            stamped.extend_from_slice(line);
            self.is_in_line = !line.ends_with(b"\n");
        }
        self.write_raw(&stamped);
    }

    fn write_raw(&mut self, bytes: &[u8]) {
        if self.full {
            return;
        }
        let fits = bytes.len().min(usize::try_from(self.room).unwrap_or(usize::MAX));
        self.room -= fits as u64;
        let mut written = self.file.write_all(&bytes[..fits]);
        if fits < bytes.len() {
            self.full = true;
            written =
                written.and_then(|()| writeln!(self.file, "\n[cut here: the log has its maximum size]"));
        }
        // A full disk must not stop the run. The harness still receives every line.
        if let Err(error) = written {
            tracing::warn!("writing the output of a process: {error}");
            self.full = true;
        }
    }
}

/// A command with three pipes. It has a process group of its own, so Ctrl-C at the terminal reaches only the
/// harness.
pub fn piped(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Takes the pipes of a child process.
pub fn pipes(child: &mut Child) -> (ChildStdin, ChildStdout, ChildStderr) {
    let mut take = || Some((child.stdin.take()?, child.stdout.take()?, child.stderr.take()?));
    take().expect("the command has three pipes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(chunks: &[&[u8]]) -> Vec<String> {
        let mut found = Vec::new();
        let mut lines = LineSplitter::new(MAX_LINE);
        let mut take = |some: &[&[u8]]| {
            found.extend(some.iter().map(|line| String::from_utf8_lossy(line).into_owned()));
        };
        for chunk in chunks {
            lines.feed(chunk, &mut take);
        }
        lines.end(&mut take);
        found
    }

    #[test]
    fn lines_do_not_depend_on_the_chunks() {
        assert_eq!(split(&[b"one\ntwo\n", b"thr", b"ee\n\nfo", b"ur"]), ["one", "two", "three", "four"]);
        assert_eq!(split(&[b"\n", b"a", b"\n"]), ["a"]);
        let long = vec![b'x'; MAX_LINE];
        let found = split(&[&long, &long, b"\nnext\n"]);
        assert_eq!((found[0].len(), found[1].as_str()), (MAX_LINE, "next"));
    }

    #[test]
    fn a_line_that_a_kill_cut_off_is_not_invalid_output() {
        let dir = tempfile::tempdir().unwrap();
        let (notices, mut received) = tokio::sync::mpsc::channel(4);
        let pipe = io::Cursor::new("hello\n{\"at\":51");
        let reader =
            PipeReader::stdout(pipe, &dir.path().join("stdout.log"), NodeId(1), 1, notices, Tracer::off())
                .unwrap();
        reader.into_thread().join().unwrap();
        let first = received.try_recv().unwrap();
        assert!(matches!(first, Notice::Output { line: OutputLine::Invalid(line), .. } if line == "hello"));
        assert!(received.try_recv().is_err());
    }

    #[test]
    fn the_last_lines_are_complete_when_the_pipe_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("stderr.log");
        let lines: Vec<String> = (0..30).map(|number| format!("line {number}")).collect();
        let text = lines.join("\n");
        let chunks = io::Cursor::new(text[..10].to_owned()).chain(io::Cursor::new(text[10..].to_owned()));
        let reader = PipeReader::stderr(chunks, &log, Clock::starting_now()).unwrap();
        let last = reader.last_lines(Duration::from_mins(1));
        assert_eq!((last.len(), last[LAST_LINES - 1].as_str()), (LAST_LINES, "line 29"));
        reader.into_thread().join().unwrap();
        let logged = std::fs::read_to_string(&log).unwrap();
        assert!(logged.ends_with('\n') && logged.lines().all(|line| line.starts_with('[')), "{logged}");
        assert_eq!(logged.lines().map(without_time).collect::<Vec<_>>(), lines);
    }
}
