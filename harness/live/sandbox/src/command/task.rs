//! Commands that run beside the nodes: setups, checks and faults. Each has a supervisor, so none outlives the
//! harness.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use rashomon_core::{TestFailure, excerpt};
use rashomon_linux::privileges::drop_capabilities;
use rashomon_linux::{namespace, tree};
use rashomon_process::job::pause;
use rashomon_process::logging::OrLog;
use rashomon_process::stalls::Stopwatch;
use rashomon_process::subprocess::Subprocess;
use rashomon_system_file::{CommandTemplate, PlainPaths, Program, describe};
use rashomon_user_text::{beginning, secrets, split_command};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FallocateFlags, MemfdFlags, fallocate, memfd_create};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use rustix::thread::gettid;

use crate::line::{CommandLine, PROGRAM_VARIABLE};
use crate::messages::PipedProgram;

/// Maximum size of a command's output in bytes.
const MAX_OUTPUT: u64 = 64 << 20;
/// Number of trailing output lines shown in an error.
const LAST_LINES: usize = 12;
/// How often a running command is checked for cancellation, its timeout and too much output. Its exit is
/// noticed at once.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// The pause before a failed command is run again.
const RETRY: Duration = Duration::from_millis(300);
/// How long a test may take to clean up after SIGINT.
const CLEAN_UP: Duration = Duration::from_secs(5);
/// How many of the last bytes of a test's output are kept.
const TEST_OUTPUT: u64 = 65_000;
/// How many bytes before the shown output are searched too, since a secret may begin there.
const CONTEXT: u64 = 64 << 10;

/// Which processes a command sees.
#[derive(Clone, Debug)]
pub enum Processes {
    /// The processes of the harness's machine.
    Harness,
    /// Like `Harness`, but background processes outlive the command. This is for commands that operate a
    /// cluster on external hosts.
    External,
    /// Only the command's own processes.
    Isolated,
    /// The processes of one node, which is identified by the pidfd of its supervisor. Background processes of
    /// the command end with the node.
    Node(Arc<OwnedFd>),
}

/// Why a command gave no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TaskError {
    /// The command or its input could not be prepared.
    #[error("{0}")]
    Input(String),
    /// The command could not start, failed or timed out. The text includes its last output.
    #[error("{0}")]
    Failed(String),
}

/// A command of a system file that is ready to run.
#[derive(Clone, Debug)]
pub struct Task {
    /// Where the command is defined; the prefix of its error messages.
    pub place: String,
    /// The command.
    pub line: CommandLine,
    /// What happens to the processes that the command starts.
    pub processes: Processes,
    /// The FUSE disks that are synced when the command calls `sync` or `syncfs`.
    pub disks: Vec<PathBuf>,
    /// The harness executable, which supervises the command.
    executable: PathBuf,
}

impl Task {
    /// A task whose supervisor is run by `executable`.
    pub fn new(line: CommandLine, place: &str, executable: &Path) -> Task {
        Task {
            place: place.to_owned(),
            line,
            processes: Processes::Harness,
            disks: Vec::new(),
            executable: executable.to_owned(),
        }
    }

    /// Parses a command given as a command-line flag.
    pub fn of_flag(flag: &str, text: &str, executable: &Path) -> Result<Task, TaskError> {
        let words = split_command(text).map_err(|reason| TaskError::Input(format!("{flag}: {reason}")))?;
        Ok(Task::new(CommandLine::new(words, ".".into()), flag, executable))
    }

    /// Runs the command to completion and returns its output. An error has the command's place, how it ended
    /// and its last output.
    pub fn run(&self, timeout: Duration, cancelled: &AtomicBool) -> Result<String, TaskError> {
        // Each run gets a new thread, because a thread can enter only one PID namespace.
        let result = std::thread::scope(|scope| {
            scope.spawn(rashomon_process::logging::inherit(|| self.run_here(timeout, cancelled))).join()
        });
        let result = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        result.map_err(|error| TaskError::Failed(format!("{} {error}", self.place)))
    }

    /// Like [`Task::run`], but replaces `path` in the arguments with an in-memory file, so `text` may contain
    /// secrets.
    pub fn run_with_file(&self, path: &Path, text: &str, timeout: Duration) -> Result<String, TaskError> {
        let failed =
            |error: io::Error| TaskError::Input(format!("{} cannot get its input: {error}", self.place));
        let Capture(file) = Capture::new().map_err(failed)?;
        file.write_all_at(text.as_bytes(), 0).map_err(failed)?;
        // A command may open the descriptors only of a thread that has no more capabilities than it has. In a
        // user namespace, the harness has all of them, and the command has none.
        let (id_sender, id) = channel();
        std::thread::scope(|scope| {
            // The thread ends when this sender is dropped.
            let (_sender, ended) = channel::<()>();
            scope.spawn(move || {
                drop(id_sender.send(drop_capabilities().map(|()| gettid().as_raw_pid())));
                ended.recv()
            });
            let thread = id.recv().expect("the thread sends its id").map_err(failed)?;
            let replacement = format!("/proc/{}/task/{thread}/fd/{}", std::process::id(), file.as_raw_fd());
            let mut task = self.clone();
            for word in &mut task.line.words {
                *word = word.replace(&*path.to_string_lossy(), &replacement);
            }
            task.run(timeout, &AtomicBool::new(false))
        })
    }

    /// Retries the command until it succeeds or `timeout` expires.
    pub fn repeat(&self, timeout: Duration, cancelled: &AtomicBool) -> Result<String, TaskError> {
        let start = Stopwatch::start();
        let mut earlier = None;
        loop {
            let result = self.run(timeout.saturating_sub(start.elapsed()), cancelled);
            if result.is_ok() || start.elapsed() + RETRY >= timeout || cancelled.load(Ordering::Relaxed) {
                // Prefer the error of the previous attempt, because the timeout may have cut the last attempt
                // short.
                return result.map_err(|error| earlier.unwrap_or(error));
            }
            result.as_ref().or_log("retrying a command");
            earlier = result.err();
            pause(RETRY, cancelled);
        }
    }

    fn run_here(&self, timeout: Duration, cancelled: &AtomicBool) -> io::Result<String> {
        let start = Stopwatch::start();
        let stdout = Capture::new()?;
        let mut process = self.spawn(Stdio::null(), stdout.0.try_clone()?.into())?;
        let end = loop {
            match process.child.try_wait()? {
                _ if stdout.is_full() || process.stderr.is_full() => break printed_too_much(),
                Some(status) if status.success() => return Ok(stdout.end(MAX_OUTPUT)),
                Some(status) => break describe(status),
                None if cancelled.load(Ordering::Relaxed) => break "was interrupted".to_owned(),
                None if start.elapsed() >= timeout => {
                    break format!("did not end within {:.0} s", timeout.as_secs_f64());
                }
                None => process.await_exit(CHECK_INTERVAL)?,
            }
        };
        Err(io::Error::other(
            end + &stdout.excerpt("its output") + &process.stderr.excerpt("its standard error"),
        ))
    }

    /// Runs a command of `[tests]`, and returns its last output or how it failed. Unlike other commands, it
    /// may print any amount, and gets SIGINT before it is killed.
    ///
    /// The calling thread may enter a PID namespace, so it must not run another command.
    pub fn run_test(
        &self,
        timeout: Duration,
        cancelled: &AtomicBool,
    ) -> io::Result<Result<String, TestFailure>> {
        let start = Stopwatch::start();
        let output = Capture::new()?;
        let mut process = self.spawn_with(Stdio::null(), output.0.try_clone()?.into(), output)?;
        let mut interrupted: Option<(Stopwatch, String)> = None;
        let (status, ending) = loop {
            let is_late = start.elapsed() >= timeout;
            match (process.child.try_wait()?, &interrupted) {
                (Some(status), None) => break (status.code(), describe(status)),
                (status, Some((at, end))) if status.is_some() || at.elapsed() >= CLEAN_UP => {
                    break (None, end.clone());
                }
                (None, None) if is_late || cancelled.load(Ordering::Relaxed) => {
                    tree::signal(process.child.id().cast_signed(), rustix::process::Signal::INT)?;
                    let ending = if is_late {
                        format!("did not end within {timeout:?} (`timeout`)")
                    } else {
                        "was interrupted".to_owned()
                    };
                    interrupted = Some((Stopwatch::start(), ending));
                }
                _ => process.await_exit(CHECK_INTERVAL)?,
            }
            // Free the memory of the output that is too old to be shown.
            let old = process.stderr.length().saturating_sub(TEST_OUTPUT + CONTEXT);
            if old > 0 {
                fallocate(&process.stderr.0, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, 0, old)?;
            }
        };
        let output = process.stderr.end(TEST_OUTPUT);
        Ok(if status == Some(0) { Ok(output) } else { Err(TestFailure { status, ending, output }) })
    }

    /// Starts the command under a supervisor, and captures its standard error.
    pub fn spawn(&self, stdin: Stdio, stdout: Stdio) -> io::Result<TaskProcess> {
        self.spawn_with(stdin, stdout, Capture::new()?)
    }

    fn spawn_with(&self, stdin: Stdio, stdout: Stdio, stderr: Capture) -> io::Result<TaskProcess> {
        let harness = std::process::id().cast_signed();
        let mut command = Command::new(&self.executable);
        let (parent, detaches) = match &self.processes {
            Processes::Harness => (harness, false),
            Processes::External => (harness, true),
            Processes::Node(supervisor) if namespace::join_processes(supervisor, &mut command).is_ok() => {
                (0, true)
            }
            // If the node's process has ended, its namespace cannot be joined, and the command gets a new
            // namespace.
            Processes::Node(_) | Processes::Isolated => {
                namespace::isolate_processes(&mut command).map(|()| (0, false))?
            }
        };
        self.line.prepare_supervisor(&mut command);
        let program =
            PipedProgram { parent, command: self.line.clone(), detaches, disks: self.disks.clone() };
        let program = serde_json::to_string(&program)?;
        command.args(Subprocess::Pipes.arguments()).env(PROGRAM_VARIABLE, program).process_group(0);
        let child = command.stdin(stdin).stdout(stdout).stderr(stderr.0.try_clone()?).spawn();
        Ok(TaskProcess {
            child: child.map_err(|error| io::Error::other(format!("cannot be run: {error}")))?,
            stderr,
        })
    }
}

/// Why a command was ended whose output is full.
pub(super) fn printed_too_much() -> String {
    format!("printed more than {} MiB", MAX_OUTPUT >> 20)
}

/// The supervisor of a task. Dropping it kills the supervisor and its descendants.
#[derive(Debug)]
pub struct TaskProcess {
    /// The process of the supervisor.
    pub child: Child,
    /// The standard error of the command.
    pub stderr: Capture,
}

impl TaskProcess {
    /// Waits until the supervisor exits, at most for `timeout`. The supervisor must not have been reaped.
    fn await_exit(&self, timeout: Duration) -> io::Result<()> {
        let process = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty())?;
        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&timeout)) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl Drop for TaskProcess {
    fn drop(&mut self) {
        // A process that cannot be killed ends with the harness.
        tree::kill_with_supervisor(&mut self.child).or_log("killing a command");
    }
}

/// An in-memory file that collects the output of a command. Unlike a pipe, it never blocks the command, so no
/// thread has to read it.
#[derive(Debug)]
pub struct Capture(File);

impl Capture {
    fn new() -> io::Result<Capture> {
        let file = memfd_create("output", MemfdFlags::CLOEXEC)?;
        rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::APPEND)?;
        Ok(Capture(file.into()))
    }

    fn length(&self) -> u64 {
        self.0.metadata().map_or(0, |file| file.len())
    }

    pub(crate) fn is_full(&self) -> bool {
        self.length() > MAX_OUTPUT
    }

    /// The last bytes of the output, with secrets redacted.
    fn end(&self, most: u64) -> String {
        let length = self.length();
        let mut bytes = vec![0; length.min(most + CONTEXT) as usize];
        let count = self.0.read_at(&mut bytes, length.saturating_sub(most + CONTEXT)).unwrap_or(0);
        let shown = count.saturating_sub(most as usize)..count;
        String::from_utf8_lossy(&secrets::redact_part(&bytes[..count], shown)).into_owned()
    }

    /// The last lines of the output, below a heading.
    pub fn excerpt(&self, heading: &str) -> String {
        let mut lines: Vec<String> = self
            .end(64 << 10)
            .lines()
            .rev()
            .take(LAST_LINES)
            .map(|line| beginning(line.as_bytes()))
            .collect();
        lines.reverse();
        excerpt(heading, &lines)
    }
}

impl Task {
    /// A command of a custom workload, in the run with this absolute folder.
    pub fn of_workload(
        program: &Program,
        command: &CommandTemplate,
        run: &Path,
        plain: &PlainPaths,
        executable: &Path,
    ) -> Task {
        let history = plain.of(run).join("history.jsonl");
        let words = command.words.iter().map(|word| word.expand(|_| history.to_string_lossy())).collect();
        Task::new(CommandLine::in_run(program, run, plain, words), &command.place, executable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_output_has_no_rest_of_a_secret() {
        secrets::hide("CAPTURED", "Zq7-captured-secret");
        let capture = Capture::new().unwrap();
        capture.0.write_all_at(b"using Zq7-captured-secret now", 0).unwrap();
        assert_eq!(capture.end(12), "{env.CAPTURED} now");
    }
}
