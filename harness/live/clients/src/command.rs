//! Client programs, which read one request per line and write one reply per line.
//!
//! A running program is a *copy*. It may keep a session, a lock or a receipt, so it belongs to the client
//! that it has served, until that client ends. Only then does it pass to another client, which saves a start.
//! A copy that has only refused requests belongs to no client, so the followers of a leader need few copies.

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, mem};

use rashomon_adapters::json_lines::{self, Input};
use rashomon_adapters::{SharedState, StreamError, TimeLeft, within};
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, Meaning, RpcError};
use rashomon_core::{SmallMap, Time, Value};
use rashomon_linux::tree;
use rashomon_net::pipes::Pipes;
use rashomon_process::activity::Activity;
use rashomon_process::clock::Clock;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_process::output::{PipeReader, piped, pipes};
use rashomon_process::stalls::Stopwatch;
use rashomon_process::subprocess::Subprocess;
use rashomon_sandbox::line::{CommandLine, PROGRAM_VARIABLE};
use rashomon_sandbox::messages::PipedProgram;
use rashomon_system_file::describe;
use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::attempt::{Tried, unsent};

/// Maximum number of client processes per node whose reply is overdue. Beyond that, the oldest is killed. No
/// request waits for such a process, since that would look like an outage of the node.
const MAX_LATE: usize = 4;
/// Maximum number of copies per node that start at once. More could take so much CPU time that the requests
/// of other copies time out, which would start further copies.
const MAX_STARTING: usize = 2;
/// How long a process may take to start, or to send an overdue reply, before it is killed.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a probe waits for an idle process to read its request. It may first wait for its server.
const IDLE_START: Duration = Duration::from_secs(3);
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
    /// The way to the nodes, if they are programs for Maelstrom.
    pub(crate) pipes: Option<&'a Pipes>,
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
    /// Has a permit for each copy that may start now.
    starts: Semaphore,
}

/// The client processes that no call is using: they are idle, or their request has timed out.
#[derive(Debug, Default)]
struct Processes {
    /// The copy of each client, by its `session`.
    owned: SmallMap<u64, Process>,
    /// The copies that belong to no client.
    idle: Vec<Process>,
    /// Processes that did not reply in time, the oldest first. Each has its request's id, and the time since
    /// its deadline.
    late: Vec<(u64, Stopwatch, Process)>,
    /// The last lines of standard error of the latest process that failed.
    last_lines: Vec<String>,
    /// The number of requests that wait for a copy to start, and when the latest wait ended.
    waiting: usize,
    last_start: Time,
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
        let words = [executable.into()].into_iter().chain(Subprocess::Pipes.arguments());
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
        let (processes, starts) = (Mutex::default(), Semaphore::new(MAX_STARTING));
        CommandClient { command, program: String::new(), machine, log, clock, processes, starts }
    }

    /// Passes a request to the copy of its client, or else to a free or a new one, and waits for the reply.
    pub(super) async fn request(&self, request: &Body, time_left: TimeLeft<'_>) -> Tried {
        let own = self.processes().owned.remove(&session(request));
        let had_copy = own.is_some();
        let Some(process) = own.or_else(|| self.take_idle()) else {
            return self.request_after_start(request, time_left).await;
        };
        let attempt = match self.send(process, request, time_left).await {
            Ok(process) => self.await_reply(process, had_copy, request, time_left).await,
            Err(attempt) => attempt,
        };
        let has_lost_copy = had_copy && !self.processes().owned.contains_key(&session(request));
        Tried { has_lost_copy, ..attempt.into() }
    }

    /// Whether a new copy serves this request. A client may wait long for its server, so this gives up as
    /// soon as the copy has read the request and is idle. Errors are expected, and are not logged.
    pub(super) async fn probe(self, request: &Body) -> bool {
        let Ok(mut process) = (CommandClient { log: "/dev/null".into(), ..self }).spawn() else {
            return false;
        };
        let mut activity = Activity::below(vec![process.child.id().cast_signed()]);
        if json_lines::send(&mut process.stdin, request).await.is_err() {
            return false;
        }
        let watch = Stopwatch::start();
        while process.is_starting()
            && watch.elapsed() < IDLE_START
            && matches!(process.child.try_wait(), Ok(None))
        {
            sleep(PAUSE).await;
        }
        let number = json_lines::number(request);
        let mut attempt = pin!(json_lines::receive(&mut process.stdout, &mut process.input, number));
        loop {
            match timeout(Activity::INTERVAL, &mut attempt).await {
                Ok(Ok(attempt)) => return matches!(attempt.or_missing_key(request), Attempt::Reply(_)),
                Err(_) if activity.is_starting() => {}
                Ok(Err(_)) | Err(_) => return false,
            }
        }
    }

    /// Like [`Self::request`] if no copy is free. The timeout begins when a copy has taken the request.
    async fn request_after_start(&self, request: &Body, time_left: TimeLeft<'_>) -> Tried {
        let (allowed, watch) = (time_left(), Stopwatch::start());
        self.processes().waiting += 1;
        let started = self.start(request).await;
        self.processes().waiting -= 1;
        self.processes().last_start = self.clock.now();
        let process = match started {
            Ok(process) => process,
            Err(attempt) => return attempt.into(),
        };
        let start_time = watch.elapsed();
        let time_left = &|| (start_time + allowed).saturating_sub(watch.elapsed());
        Tried { start_time, ..self.await_reply(process, false, request, time_left).await.into() }
    }

    /// Sends a request to a new copy, or to one that becomes free before a new one may start.
    async fn start(&self, request: &Body) -> Result<Process, Attempt> {
        let mut turn = pin!(self.starts.acquire());
        let (free, _permit) = loop {
            let permit = timeout(PAUSE, &mut turn).await.ok();
            let free = self.take_idle();
            if free.is_some() || permit.is_some() {
                break (free, permit);
            }
        };
        let process = free
            .map_or_else(|| self.spawn(), Ok)
            .map_err(|error| unsent(&format!("no client program could start: {error}")))?;
        let watch = Stopwatch::start();
        let time_left = &|| TIMEOUT.saturating_sub(watch.elapsed());
        let mut process = self.send(process, request, time_left).await?;
        // A process has started when it reads its first request.
        while process.is_starting() {
            if matches!(process.child.try_wait(), Ok(Some(_))) && process.is_starting() {
                // The process exited without reading the request, so the request had no effect. A retry is
                // pointless, because a new process would exit in the same way.
                let text = self.end(process, "the client did not start").to_string();
                return Err(Attempt::Error(RpcError::new(ErrorCode::Abort, text)));
            }
            if time_left().is_zero() {
                return Err(self.end(process, "the client did not start in time"));
            }
            sleep(PAUSE).await;
        }
        Ok(process)
    }

    async fn send(
        &self,
        mut process: Process,
        request: &Body,
        time_left: TimeLeft<'_>,
    ) -> Result<Process, Attempt> {
        match within(time_left, json_lines::send(&mut process.stdin, request)).await {
            Some(Ok(())) => Ok(process),
            Some(Err(error)) => Err(self.end(process, &error.to_string())),
            None => Err(self.end(process, "timed out")),
        }
    }

    /// `is_owned` says whether the copy belongs to the client of the request already.
    async fn await_reply(
        &self,
        mut process: Process,
        is_owned: bool,
        request: &Body,
        time_left: TimeLeft<'_>,
    ) -> Attempt {
        let msg_id = json_lines::number(request);
        match within(time_left, json_lines::receive(&mut process.stdout, &mut process.input, msg_id)).await {
            Some(Ok(attempt)) => {
                let is_refusal = matches!(&attempt, Attempt::Error(error) if matches!(error.code.meaning(), Meaning::NotStarted));
                if is_refusal && !is_owned {
                    self.processes().idle.push(process);
                } else {
                    self.processes().owned.insert(session(request), process);
                }
                attempt.or_missing_key(request)
            }
            Some(Err(StreamError::Broken(reason))) => self.end(process, &reason),
            Some(Err(StreamError::BeyondLimit(limit))) => {
                self.end(process, &limit.to_string());
                limit.into()
            }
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
        let Processes { owned, idle, late, last_lines, .. } = &*self.processes();
        let running = idle.last().or(owned.values().last()).or(late.last().map(|(_, _, process)| process));
        running.map_or_else(|| last_lines.clone(), |process| process.stderr.last_lines(Duration::ZERO))
    }

    /// When a request last waited for a copy to start.
    pub(super) fn last_start(&self) -> Time {
        let processes = self.processes();
        if processes.waiting > 0 { self.clock.now() } else { processes.last_start }
    }

    /// Frees the copy of a client that sends no further request.
    pub(super) fn end_session(&self, session: u64) {
        let Processes { owned, idle, .. } = &mut *self.processes();
        idle.extend(owned.remove(&session));
    }

    /// Ends the processes that no call is using.
    pub(super) fn end_processes(&self) {
        let mut processes = self.processes();
        processes.owned.clear();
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
        let mut command = piped(&self.command[0]);
        command.args(&self.command[1..]).env(PROGRAM_VARIABLE, &self.program);
        let mut child = self.machine.spawn(command, || {})?.child;
        let (stdin, stdout, stderr) = pipes(&mut child);
        Ok(Process {
            child,
            stdin: Sender::from_owned_fd(stdin.into())?,
            stdout: Receiver::from_owned_fd(stdout.into())?,
            input: Input::default(),
            stderr: PipeReader::stderr(stderr, &self.log, self.clock)?,
        })
    }
}

/// The client that sends a request.
fn session(request: &Body) -> u64 {
    request.get("session").and_then(Value::as_u64).expect("every request has a session")
}

/// A client process.
#[derive(Debug)]
struct Process {
    child: Child,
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
