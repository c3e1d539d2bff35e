//! A program, which reads messages from its standard input and writes them to its standard output.
//!
//! It runs below a [supervisor](crate::program::supervisor), which ends everything that the program has started, also when the
//! harness is killed.

use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, ExitStatus};
use std::time::Duration;

use rashomon_core::NodeId;
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::MaelstromConfig;
use crate::log_watch::LogWatch;
use crate::output::{LineSplitter, PipeReader, excerpt};
use crate::process::{piped, pipes};
use crate::program::command_line::CommandLine;
use crate::program::supervisor::{PIPES, PipedProgram};
use crate::program::tree;

/// The longest message.
const MAX_MESSAGE: usize = 64 * 1024 * 1024;
/// The most bytes that may wait for a program to read them.
const MAX_WAITING: usize = 64 * 1024 * 1024;
/// How many bytes are read at a time.
const CHUNK: usize = 64 * 1024;

/// A running program with its pipes. Neither reading nor writing ever waits for it.
#[derive(Debug)]
pub(super) struct Process {
    host: Child,
    pid: i32,
    pidfd: OwnedFd,
    /// `None` after the program has closed it.
    stdin: Option<ChildStdin>,
    /// What it has not read yet, from `written` on.
    waiting: Vec<u8>,
    written: usize,
    /// What it may read only when it is ready.
    held: Vec<u8>,
    /// `None` after the program has closed it.
    stdout: Option<ChildStdout>,
    lines: LineSplitter,
    /// The room for each read.
    chunk: Vec<u8>,
    stderr: PipeReader,
}

impl Process {
    /// Starts the program of a node in its folder `data`. Its standard error goes to `stderr.log` beside that.
    pub(super) fn start(
        config: &MaelstromConfig,
        node: NodeId,
        dir: &Path,
        watch: LogWatch,
    ) -> io::Result<Process> {
        let program = PipedProgram {
            parent: std::process::id().cast_signed(),
            command: CommandLine::new(config.command.clone(), std::path::absolute(dir.join("data"))?),
            detaches: false,
        };
        let path = dir.join("config.json");
        std::fs::write(&path, serde_json::to_vec_pretty(&program)?)?;
        let mut command = piped(&config.executable);
        command.args(["node", PIPES, "--config"]).arg(path);
        let mut host = command.spawn()?;
        let (stdin, stdout, stderr) = pipes(&mut host);
        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        let pid = Pid::from_child(&host);
        let is_shown = config.shows.stderr;
        let watch = move |line: &str| {
            watch.observe(line);
            if is_shown {
                eprintln!("{node}: {line}");
            }
        };
        Ok(Process {
            pid: pid.as_raw_nonzero().get(),
            pidfd: pidfd_open(pid, PidfdFlags::empty())?,
            host,
            stdin: Some(stdin),
            waiting: Vec::new(),
            written: 0,
            held: Vec::new(),
            stdout: Some(stdout),
            lines: LineSplitter::new(MAX_MESSAGE),
            chunk: vec![0; CHUNK],
            stderr: PipeReader::watched(stderr, &dir.join("stderr.log"), watch)?,
        })
    }

    /// Its standard input.
    pub(super) fn stdin(&self) -> Option<&ChildStdin> {
        self.stdin.as_ref()
    }

    /// Its standard output.
    pub(super) fn stdout(&self) -> Option<&ChildStdout> {
        self.stdout.as_ref()
    }

    /// A descriptor that is readable once it has ended.
    pub(super) fn end(&self) -> &OwnedFd {
        &self.pidfd
    }

    /// Adds a message to its input. Returns false if too much waits already.
    pub(super) fn send(&mut self, line: &[u8]) -> bool {
        let fits = self.waiting.len() - self.written + line.len() <= MAX_WAITING;
        if fits {
            self.waiting.extend_from_slice(line);
        }
        fits
    }

    /// Keeps a message until [`release`](Process::release). Returns false if too much waits already.
    pub(super) fn hold(&mut self, line: &[u8]) -> bool {
        let fits = self.held.len() + line.len() <= MAX_WAITING;
        if fits {
            self.held.extend_from_slice(line);
        }
        fits
    }

    /// Adds the messages that were held back to its input.
    pub(super) fn release(&mut self) {
        self.waiting.append(&mut self.held);
    }

    /// Writes as much of its input as the pipe takes. Returns whether some is left.
    pub(super) fn flush(&mut self) -> bool {
        while let Some(stdin) = self.stdin.as_mut().filter(|_| self.written < self.waiting.len()) {
            match stdin.write(&self.waiting[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Most of a long queue is moved only once.
                    if self.written > self.waiting.len() / 2 {
                        self.waiting.drain(..self.written);
                        self.written = 0;
                    }
                    return true;
                }
                // The program has closed its input, or has ended.
                Err(_) => self.stdin = None,
            }
        }
        self.waiting.clear();
        self.written = 0;
        false
    }

    /// Reads a part of its output and passes the complete lines to `take`. Returns whether there was any.
    pub(super) fn read(&mut self, take: impl FnMut(&[&[u8]])) -> bool {
        let Some(stdout) = &mut self.stdout else { return false };
        match stdout.read(&mut self.chunk) {
            Ok(0) => {
                // A last line without a line end is no message: a kill may have cut it short.
                self.stdout = None;
                false
            }
            Ok(count) => {
                self.lines.feed(&self.chunk[..count], take);
                true
            }
            Err(error) => error.kind() == io::ErrorKind::Interrupted,
        }
    }

    /// Kills it and waits for its end. The status shows if it ended otherwise just before.
    pub(super) fn kill(&mut self) -> io::Result<ExitStatus> {
        // If the host died first, the program would no longer be below it.
        tree::kill(self.pid)?;
        // It may have ended already.
        let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
        self.host.wait()
    }

    /// Stops it until it is resumed.
    pub(super) fn stop(&self) -> io::Result<()> {
        tree::stop(self.pid)
    }

    /// Continues it after a stop.
    pub(super) fn resume(&self) -> io::Result<()> {
        tree::resume(self.pid)
    }

    /// How it ended, if it has.
    pub(super) fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.host.try_wait()
    }

    /// The end of a sentence with the last lines that it wrote to its standard error. Waits no longer than `timeout` for
    /// the last of them.
    pub(super) fn last_lines(&self, timeout: Duration) -> String {
        match &self.stderr.last_lines(timeout)[..] {
            [] => "; it wrote nothing to its standard error".to_owned(),
            lines => excerpt("the end of its standard error", lines),
        }
    }
}
