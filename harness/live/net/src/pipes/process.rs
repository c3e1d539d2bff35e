//! The harness's ends of the pipes of one process. Neither reading nor writing ever waits for the program.

use std::collections::VecDeque;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::OwnedFd;

use mio::Interest;
use rashomon_process::output::LineSplitter;
use rashomon_process::poller::Poller;
use rustix::io::ioctl_fionbio;

/// Maximum message size in bytes.
pub(super) const MAX_MESSAGE: usize = 64 * 1024 * 1024;
/// Maximum size of a program's queued input in bytes.
pub(super) const MAX_WAITING: usize = 64 * 1024 * 1024;

/// How far a process has come in its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It has got `init`.
    Init,
    /// It has answered that, and gets `topology` when all other nodes have too.
    Waiting,
    /// It has got `topology`.
    Topology,
    Ready,
}

#[derive(Debug)]
pub(super) struct Process {
    /// Which start of its node this is, counted from 1.
    pub(super) incarnation: u32,
    pub(super) stage: Stage,
    /// How many bytes were written and read.
    pub(super) bytes_moved: u64,
    /// `None` after the program has closed it.
    stdin: Option<PipeWriter>,
    /// The input that is not in the pipe yet.
    waiting: VecDeque<u8>,
    /// The input that is held back until the program has answered `init`.
    held: Vec<u8>,
    stdout: PipeReader,
    splitter: LineSplitter,
    lines: VecDeque<Vec<u8>>,
}

/// What a program has written next.
pub(super) enum Output {
    Line(Vec<u8>),
    /// A line that is longer than [`MAX_MESSAGE`].
    TooLong,
    Nothing,
    /// The process has ended. An unterminated last line is no message, since a kill may have cut it.
    End,
}

impl Process {
    /// Also returns the standard input and output for the program.
    pub(super) fn new(incarnation: u32) -> io::Result<(Process, [OwnedFd; 2])> {
        let ((input, stdin), (stdout, output)) = (io::pipe()?, io::pipe()?);
        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        let process = Process {
            incarnation,
            stage: Stage::Init,
            bytes_moved: 0,
            stdin: Some(stdin),
            waiting: VecDeque::new(),
            held: Vec::new(),
            stdout,
            splitter: LineSplitter::new(MAX_MESSAGE + 1),
            lines: VecDeque::new(),
        };
        Ok((process, [input.into(), output.into()]))
    }

    /// Lets the poller report this token when there is output, or room for more input.
    pub(super) fn register(&self, poller: &Poller, token: u64) -> io::Result<()> {
        self.stdin.iter().try_for_each(|stdin| poller.add(stdin, token, Interest::WRITABLE))?;
        poller.add(&self.stdout, token, Interest::READABLE)
    }

    /// Queues a line, and holds it back until [`Process::release`] if it `is_early`. Returns false if the
    /// queue is full.
    pub(super) fn queue(&mut self, line: &[u8], is_early: bool) -> bool {
        if self.waiting.len() + self.held.len() + line.len() > MAX_WAITING {
            return false;
        }
        if is_early {
            self.held.extend(line);
        } else {
            self.waiting.extend(line);
        }
        true
    }

    /// Queues the held lines.
    pub(super) fn release(&mut self) {
        self.waiting.extend(std::mem::take(&mut self.held));
    }

    /// Writes as much queued input as the pipe accepts.
    pub(super) fn flush(&mut self) {
        while !self.waiting.is_empty() {
            let Some(stdin) = &mut self.stdin else { return self.waiting.clear() };
            match stdin.write(self.waiting.as_slices().0) {
                Ok(count) => {
                    self.waiting.drain(..count);
                    self.bytes_moved += count as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // The program has closed its input, or has ended.
                Err(_) => self.stdin = None,
            }
        }
    }

    /// Takes the next line of output. `chunk` is a buffer for reading.
    pub(super) fn read(&mut self, chunk: &mut [u8]) -> Output {
        loop {
            if let Some(line) = self.lines.pop_front() {
                return if line.len() > MAX_MESSAGE { Output::TooLong } else { Output::Line(line) };
            }
            match self.stdout.read(chunk) {
                Ok(count @ 1..) => {
                    self.bytes_moved += count as u64;
                    let lines = &mut self.lines;
                    self.splitter
                        .feed(&chunk[..count], |new| lines.extend(new.iter().map(|line| line.to_vec())));
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Output::Nothing,
                Ok(0) | Err(_) => return Output::End,
            }
        }
    }
}
