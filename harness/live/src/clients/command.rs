//! Client programs, which read one request per line and write one reply per line.

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, mem};

use rashomon_adapters::json_lines::{self, Input};
use rashomon_adapters::{SharedState, TimeLeft, within};
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_linux::tree;
use rashomon_system_file::describe;
use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::time::sleep;

use super::unsent;
use crate::clock::Clock;
use crate::command::line::{CommandLine, PROGRAM_VARIABLE};
use crate::logging::OrLog;
use crate::process::machine::Machine;
use crate::process::output::PipeReader;
use crate::process::{piped, pipes};
use crate::stalls::Stopwatch;
use crate::subprocess::Subprocess;
use crate::supervisor::PipedProgram;

/// Maximum number of client processes per node whose reply is overdue. Beyond that, the oldest is killed. No
/// request waits for such a process, since that would look like an outage of the node.
const MAX_LATE: usize = 4;
/// How long a process may take to start, or to send an overdue reply, before it is killed.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The polling interval while a request waits for a client process to start.
const PAUSE: Duration = Duration::from_millis(5);
/// How long the last output of a process that has ended may take to arrive.
const LAST_OUTPUT: Duration = Duration::from_secs(1);

/// Where the client processes of a node run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientEnvironment<'a> {
    /// The machine that spawns the processes.
    pub(crate) machine: &'a Arc<Machine>,
    /// The harness executable, which supervises each client process.
    pub(crate) executable: &'a Path,
    /// The node's folder, which gets the log of the client processes.
    pub(crate) dir: &'a Path,
    /// State that the clients of all nodes share.
    pub(crate) shared: &'a SharedState,
    /// The clock of the run, for the timestamps in the log.
    pub(crate) clock: Clock,
}

/// The client processes of one node. Each has at most one request at a time.
#[derive(Debug)]
pub(crate) struct CommandClient {
    command: Vec<String>,
    /// The configuration of the supervisor as JSON; empty if `command` does not start a supervisor.
    program: String,
    machine: Arc<Machine>,
    log: PathBuf,
    clock: Clock,
    processes: Mutex<Processes>,
}

/// The client processes that no call is using: they are idle, or their request has timed out.
#[derive(Debug, Default)]
struct Processes {
    idle: Vec<Process>,
    /// Processes that did not reply in time, the oldest first. Each has its request's id, and the time since
    /// its deadline.
    late: Vec<(u64, Stopwatch, Process)>,
    /// The last lines of standard error of the latest process that failed.
    last_lines: Vec<String>,
}

impl CommandClient {
    /// Creates clients that run `command`. Each process gets a supervisor, so that it ends with the harness.
    pub(super) fn supervised(
        command: CommandLine,
        environment: ClientEnvironment<'_>,
    ) -> io::Result<CommandClient> {
        let ClientEnvironment { machine, executable, dir, clock, .. } = environment;
        let parent = machine.harness_pid();
        let program =
            serde_json::to_string(&PipedProgram { parent, command, detaches: false, disks: Vec::new() })?;
        let words = [executable.into()].into_iter().chain(Subprocess::Pipes(None).arguments());
        let supervisor = words.map(|word| word.to_string_lossy().into_owned()).collect();
        Ok(CommandClient {
            program,
            ..CommandClient::new(supervisor, Arc::clone(machine), dir.join("client.log"), clock)
        })
    }

    /// Clients that run `command`, a program and its arguments. The `machine` spawns them, and `log` gets
    /// what they write to standard error.
    pub(super) fn new(
        command: Vec<String>,
        machine: Arc<Machine>,
        log: PathBuf,
        clock: Clock,
    ) -> CommandClient {
        CommandClient { command, program: String::new(), machine, log, clock, processes: Mutex::default() }
    }

    /// Passes a request to a process and waits for its reply. Also returns the time that a new process needed
    /// to start, by which the timeout was extended.
    pub(super) async fn request(&self, request: &Body, time_left: TimeLeft<'_>) -> (Attempt, Duration) {
        let allowed = time_left();
        let mut process = match self.take_idle().map_or_else(|| self.spawn(), Ok) {
            Ok(process) => process,
            Err(error) => {
                return (unsent(&format!("no client program could start: {error}")), Duration::ZERO);
            }
        };
        let sent = within(time_left, json_lines::send(&mut process.stdin, request)).await;
        if let Err(reason) =
            sent.map_or_else(|| Err("timed out".to_owned()), |sent| sent.map_err(|error| error.to_string()))
        {
            return (self.end(process, &reason), Duration::ZERO);
        }
        let Some(spawned) = process.spawned.take() else {
            return (self.await_reply(process, request, time_left).await, Duration::ZERO);
        };
        // A process has started when it reads its first request.
        while process.is_starting() {
            if matches!(process.child.try_wait(), Ok(Some(_))) && process.is_starting() {
                // The process exited without reading the request, so the request had no effect. A retry is
                // pointless, because a new process would exit in the same way.
                let text = self.end(process, "the client did not start").to_string();
                return (Attempt::Error(RpcError::new(ErrorCode::Abort, text)), Duration::ZERO);
            }
            if spawned.elapsed() >= TIMEOUT {
                return (self.end(process, "the client did not start in time"), Duration::ZERO);
            }
            sleep(PAUSE).await;
        }
        let start_time = spawned.elapsed();
        let time_left = &|| (start_time + allowed).saturating_sub(spawned.elapsed());
        (self.await_reply(process, request, time_left).await, start_time)
    }

    async fn await_reply(&self, mut process: Process, request: &Body, time_left: TimeLeft<'_>) -> Attempt {
        let msg_id = json_lines::number(request);
        match within(time_left, json_lines::receive(&mut process.stdout, &mut process.input, msg_id)).await {
            Some(Ok(attempt)) => {
                self.processes().idle.push(process);
                attempt.or_missing_key(request)
            }
            Some(Err(reason)) => self.end(process, &reason.to_string()),
            None => {
                // Keep the process: it may be waiting for a paused node.
                let late = &mut self.processes().late;
                late.push((msg_id, Stopwatch::start(), process));
                late.drain(..late.len().saturating_sub(MAX_LATE));
                Attempt::Indeterminate("timed out".to_owned())
            }
        }
    }

    /// Kills a client process, and returns the result of its attempt. The error text consists of `reason`,
    /// the exit status if the process exited by itself, and its last log line.
    fn end(&self, mut process: Process, reason: &str) -> Attempt {
        let killed = Some(Signal::KILL.as_raw());
        let status = process.kill().ok().filter(|status| status.signal() != killed);
        let end = status.map_or(String::new(), |status| format!("; the client {}", describe(status)));
        let lines = process.stderr.last_lines(LAST_OUTPUT);
        let message = lines.iter().rfind(|line| !line.starts_with(char::is_whitespace));
        let line = message.map_or(String::new(), |line| format!(": {line}"));
        self.processes().last_lines = lines;
        format!("{reason}{end}{line}").into()
    }

    /// The last lines of standard error of a process that runs, or else of the latest one that failed.
    pub(super) fn last_lines(&self) -> Vec<String> {
        let Processes { idle, late, last_lines } = &*self.processes();
        let running = idle.last().or(late.last().map(|(_, _, process)| process));
        running.map_or_else(|| last_lines.clone(), |process| process.stderr.last_lines(Duration::ZERO))
    }

    /// Ends the processes that no call is using.
    pub(super) fn end_processes(&self) {
        let mut processes = self.processes();
        processes.idle.clear();
        processes.late.clear();
    }

    fn processes(&self) -> MutexGuard<'_, Processes> {
        // A panic cannot leave a list of processes half-changed.
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self) -> Option<Process> {
        let mut processes = self.processes();
        let Processes { idle, late, .. } = &mut *processes;
        for (msg_id, since, mut process) in mem::take(late) {
            match process.has_replied(msg_id) {
                Ok(true) => idle.push(process),
                Ok(false) if since.elapsed() < TIMEOUT => late.push((msg_id, since, process)),
                // The process hangs, has exited or wrote invalid output.
                Ok(false) | Err(_) => drop(process),
            }
        }
        idle.pop()
    }

    fn spawn(&self) -> io::Result<Process> {
        let spawned = Some(Stopwatch::start());
        let mut command = piped(&self.command[0]);
        command.args(&self.command[1..]).env(PROGRAM_VARIABLE, &self.program);
        let mut child = self.machine.spawn(command, || {})?.child;
        let (stdin, stdout, stderr) = pipes(&mut child);
        Ok(Process {
            child,
            spawned,
            stdin: Sender::from_owned_fd(stdin.into())?,
            stdout: Receiver::from_owned_fd(stdout.into())?,
            input: Input::default(),
            stderr: PipeReader::stderr(stderr, &self.log, self.clock)?,
        })
    }
}

/// A client process.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The spawn time; `None` after the first request.
    spawned: Option<Stopwatch>,
    stdin: Sender,
    stdout: Receiver,
    input: Input,
    stderr: PipeReader,
}

impl Process {
    /// Whether the reply to a request has arrived by now. An error says why it never will.
    fn has_replied(&mut self, msg_id: u64) -> Result<bool, String> {
        loop {
            match self.stdout.try_read_buf(&mut self.input.0) {
                Ok(0) => return Err("end of stream".to_owned()),
                Ok(_) if self.input.reply(msg_id).map_err(|error| error.to_string())?.is_some() => {
                    return Ok(true);
                }
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    /// Whether the process has neither read its request nor written anything.
    fn is_starting(&self) -> bool {
        ioctl_fionread(&self.stdin).is_ok_and(|bytes| bytes > 0) && ioctl_fionread(&self.stdout) == Ok(0)
    }

    /// Kills the process and its descendants.
    fn kill(&mut self) -> io::Result<ExitStatus> {
        tree::kill_with_supervisor(&mut self.child)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // A process that cannot be killed ends with the harness.
        self.kill().or_log("killing a client");
    }
}
