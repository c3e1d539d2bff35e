//! A program, which reads messages from its standard input and writes them to its standard output.
//!
//! The program runs as the child of a supervisor. The supervisor ends all processes that the program has
//! started, even when the harness is killed.

use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, ExitStatus};
use std::time::Duration;

use rashomon_core::{NodeId, excerpt};
use rashomon_linux::tree;
use rashomon_process::clock::Clock;
use rashomon_process::output::{LineSplitter, PipeReader, piped, pipes};
use rashomon_process::subprocess::Subprocess;
use rashomon_sandbox::line::{CommandLine, PROGRAM_VARIABLE};
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_sandbox::messages::PipedProgram;
use rashomon_user_text::secrets;
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::MaelstromConfig;

/// Maximum message size in bytes.
const MAX_MESSAGE: usize = 64 * 1024 * 1024;
/// Maximum size of a program's queued input in bytes.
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
    /// Queued input. The bytes from `written` on are not in the pipe yet.
    waiting: Vec<u8>,
    written: usize,
    /// Input held back until the program is ready.
    held: Vec<u8>,
    /// `None` after the program has closed it.
    stdout: Option<ChildStdout>,
    lines: LineSplitter,
    /// The read buffer.
    chunk: Vec<u8>,
    stderr: PipeReader,
}

impl Process {
    /// The id of the process that supervises the program.
    pub(super) fn supervisor(&self) -> i32 {
        self.host.id().cast_signed()
    }

    /// Starts the program of a node in its folder `data`. Its standard error goes to `stderr.log` next to
    /// that folder.
    pub(super) fn start(
        config: &MaelstromConfig,
        node: NodeId,
        dir: &Path,
        watch: LogWatch,
        clock: Clock,
    ) -> io::Result<Process> {
        let program = PipedProgram {
            parent: std::process::id().cast_signed(),
            command: CommandLine::new(config.command.clone(), std::path::absolute(dir.join("data"))?),
            detaches: false,
            disks: Vec::new(),
        };
        let mut command = piped(&config.executable);
        command.args(Subprocess::Pipes.arguments()).env(PROGRAM_VARIABLE, serde_json::to_string(&program)?);
        let mut host = command.spawn()?;
        let (stdin, stdout, stderr) = pipes(&mut host);
        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        let pid = Pid::from_child(&host);
        let tracer = config.tracer.clone();
        let is_shown = config.shows.stderr;
        let watch = move |line: &str| {
            tracer.log(clock.now(), node, line);
            watch.observe(clock.now(), line);
            if is_shown {
                eprintln!("{node}: {}", rashomon_core::inert(&secrets::redact(line), false));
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
            stderr: PipeReader::watched(stderr, &dir.join("stderr.log"), Some(clock), watch)?,
        })
    }

    /// The program's standard input, unless the program has closed it.
    pub(super) fn stdin(&self) -> Option<&ChildStdin> {
        self.stdin.as_ref()
    }

    /// The program's standard output, unless the program has closed it.
    pub(super) fn stdout(&self) -> Option<&ChildStdout> {
        self.stdout.as_ref()
    }

    /// A descriptor that is readable once the program has ended.
    pub(super) fn end(&self) -> &OwnedFd {
        &self.pidfd
    }

    /// Queues a message for the program. Returns false if the queue is full.
    pub(super) fn send(&mut self, line: &[u8]) -> bool {
        let fits = self.waiting.len() - self.written + line.len() <= MAX_WAITING;
        if fits {
            self.waiting.extend_from_slice(line);
        }
        fits
    }

    /// Keeps a message until [`release`](Process::release). Returns false if the buffer is full.
    pub(super) fn hold(&mut self, line: &[u8]) -> bool {
        let fits = self.held.len() + line.len() <= MAX_WAITING;
        if fits {
            self.held.extend_from_slice(line);
        }
        fits
    }

    /// Moves the held messages to the input queue.
    pub(super) fn release(&mut self) {
        self.waiting.append(&mut self.held);
    }

    /// Writes as much queued input as the pipe accepts. Returns whether input remains.
    pub(super) fn flush(&mut self) -> bool {
        while let Some(stdin) = &mut self.stdin
            && self.written < self.waiting.len()
        {
            match stdin.write(&self.waiting[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Remove the written bytes only when they are more than half of the buffer, so that a
                    // long queue is not copied again and again.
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

    /// Reads a chunk of output and passes the complete lines to `take`. Returns whether any output was read.
    pub(super) fn read(&mut self, take: impl FnMut(&[&[u8]])) -> bool {
        let Some(stdout) = &mut self.stdout else { return false };
        match stdout.read(&mut self.chunk) {
            Ok(0) => {
                // An unterminated last line is not a message: a kill may have truncated it.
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

    /// Kills the program and waits for it to exit. The status shows whether it had already exited by itself.
    pub(super) fn kill(&mut self) -> io::Result<ExitStatus> {
        tree::kill_with_supervisor(&mut self.host)
    }

    /// Pauses the program.
    pub(super) fn stop(&self) -> io::Result<()> {
        tree::stop(self.pid)
    }

    /// Resumes the paused program.
    pub(super) fn resume(&self) -> io::Result<()> {
        tree::resume(self.pid)
    }

    /// The exit status, if the program has exited.
    pub(super) fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.host.try_wait()
    }

    /// The last lines of standard error, as a suffix for an error message. Waits at most `timeout` for them.
    pub(super) fn last_lines(&self, timeout: Duration) -> String {
        match &self.stderr.last_lines(timeout)[..] {
            [] => "; it wrote nothing to its standard error".to_owned(),
            lines => excerpt("the end of its standard error", lines),
        }
    }
}
