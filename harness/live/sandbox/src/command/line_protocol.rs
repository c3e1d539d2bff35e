//! Talks to a user's command that answers each input line with one output line. Custom workloads use such
//! commands as models and generators.

use std::io::{self, ErrorKind, Read, Write};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::time::Duration;

use rashomon_process::stalls::Stopwatch;
use rashomon_system_file::describe;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionbio;

use super::task::{Task, TaskError, TaskProcess, printed_too_much};

const MAX_ANSWER: usize = 16 << 20;
/// How often the timeout and the output limit are checked while the command does not answer.
const POLL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// A running command, which is killed on drop.
#[derive(Debug)]
pub struct LineProtocol {
    process: TaskProcess,
    stdin: ChildStdin,
    stdout: ChildStdout,
    timeout: Duration,
}

impl LineProtocol {
    /// Starts a command that has `timeout` for each answer.
    pub fn start(task: &Task, timeout: Duration) -> io::Result<LineProtocol> {
        let mut process = task.spawn(Stdio::piped(), Stdio::piped())?;
        let pipes = process.child.stdin.take().zip(process.child.stdout.take());
        let (stdin, stdout) = pipes.ok_or_else(|| io::Error::other("a spawned process has no pipe"))?;
        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        Ok(LineProtocol { process, stdin, stdout, timeout })
    }

    /// Sends a line and returns the answer. An error says what the command did instead, with its standard
    /// error.
    pub fn ask(&mut self, question: &str) -> Result<String, TaskError> {
        self.exchange(format!("{question}\n").as_bytes())
            .map_err(|reason| reason + &self.process.stderr.excerpt("its standard error"))
            .map_err(TaskError::Failed)
    }

    fn exchange(&mut self, mut unsent: &[u8]) -> Result<String, String> {
        let start = Stopwatch::start();
        let mut answer = Vec::new();
        let mut chunk = [0; 4096];
        loop {
            if !unsent.is_empty() {
                match self.stdin.write(unsent) {
                    Ok(count) => unsent = &unsent[count..],
                    // The command's exit is detected and reported below.
                    Err(error) if error.kind() == ErrorKind::BrokenPipe => unsent = &[],
                    Err(_) => {}
                }
            }
            let mut pipes =
                [PollFd::new(&self.stdout, PollFlags::IN), PollFd::new(&self.stdin, PollFlags::OUT)];
            let _ = poll(&mut pipes[..if unsent.is_empty() { 1 } else { 2 }], Some(&POLL));
            let count = match self.stdout.read(&mut chunk) {
                // The supervisor also holds the pipe, so end of file means that the supervisor has exited.
                Ok(0) => {
                    return Err(self.process.child.wait().map_or_else(|error| error.to_string(), describe)
                        + " without an answer");
                }
                read => read.unwrap_or(0),
            };
            answer.extend(&chunk[..count]);
            // If the command printed several lines, return them all, so that the caller rejects the answer.
            // Otherwise an extra line would be taken for the answer to the next question.
            if chunk[..count].contains(&b'\n') {
                return Ok(String::from_utf8_lossy(answer.trim_ascii_end()).into_owned());
            }
            if answer.len() > MAX_ANSWER {
                return Err(format!("printed a line of more than {} MiB", MAX_ANSWER >> 20));
            }
            if self.process.stderr.is_full() {
                return Err(printed_too_much());
            }
            if start.elapsed() >= self.timeout {
                return Err(format!(
                    "did not answer within {:.0} s; it must flush its output after each line",
                    self.timeout.as_secs_f64()
                ));
            }
        }
    }
}
