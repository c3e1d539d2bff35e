//! The process of a node, on the side of the harness.

pub(crate) mod machine;
pub(crate) mod control;
pub(crate) mod lifecycle;
pub(crate) mod notice;

pub(crate) mod output;
pub(crate) mod log_watch;
pub(crate) mod caught_signal;
pub(crate) mod sdk;

use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rashomon_core::{NodeId, Time, excerpt};
use rashomon_disk::Control;
use rashomon_linux::tree;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, pidfd_send_signal};

use crate::Tracer;
use crate::clock::Clock;
use crate::command::line::PROGRAM_VARIABLE;
use crate::logging::OrLog;
use crate::subprocess::Subprocess;
use crate::supervisor::{SUPERVISOR_PREFIX, SupervisedProgram};
use caught_signal::{CaughtSignal, FatalSignal};
use control::Order;
use log_watch::LogWatch;
use machine::{Machine, Spawned};
use notice::{Notice, Notices};
use output::PipeReader;

/// How long it may take until a stopped process is shown as stopped in `/proc`.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The parameters for starting a node.
#[derive(Debug)]
pub(crate) struct StartRequest<'a> {
    /// The harness executable, which runs the node or its supervisor.
    pub(crate) executable: &'a Path,
    /// The system's name.
    pub(crate) system: &'a str,
    /// The node.
    pub(crate) node: NodeId,
    /// How often the node was started, this start included.
    pub(crate) incarnation: u32,
    /// The node's folder, which contains its `config.json`.
    pub(crate) dir: &'a Path,
    /// The external program that the process supervises, if any.
    pub(crate) program: Option<&'a SupervisedProgram>,
    /// The control of the node's FUSE disk, which may be holding a file operation when the process is killed.
    pub(crate) disk: Option<&'a Control>,
    /// The same for `{shared}`.
    pub(crate) shared: Option<&'a Control>,
    /// Watches the node's output.
    pub(crate) watch: &'a LogWatch,
    /// Receives the node's log and events.
    pub(crate) tracer: &'a Tracer,
    /// The clock of the run.
    pub(crate) clock: Clock,
}

/// A node process that has not been reaped yet.
#[derive(Debug)]
pub(crate) struct NodeProcess {
    child: Child,
    pid: Pid,
    /// Whether faults target the process's descendants instead of the process itself.
    is_supervisor: bool,
    /// The disks that still count the process as running.
    disks: Vec<Control>,
    shared: Option<Control>,
    pub(crate) pidfd: Arc<OwnedFd>,
    stdin: ChildStdin,
    stdout: PipeReader,
    stderr: PipeReader,
    caught_signal: CaughtSignal,
    sdk: Option<(JoinHandle<()>, Sender<()>)>,
    /// Waits for the end of the process.
    watcher: JoinHandle<()>,
}

impl NodeProcess {
    /// Spawns a node on its machine. Its output and its end are reported to `notices`.
    pub(crate) fn launch(
        machine: &Machine,
        launch: &StartRequest<'_>,
        notices: Notices,
    ) -> io::Result<NodeProcess> {
        let StartRequest { executable, system, node, incarnation, dir, program, watch, clock, .. } = *launch;
        let sdk = sdk::Output { node, dir, incarnation, watch: launch.watch, clock: launch.clock };
        let sdk =
            program.map(|program| sdk.follow(machine, &program.command, notices.clone())).transpose()?;
        let caught_signal = CaughtSignal::default();
        let (signals, tracer) = (caught_signal.clone(), launch.tracer.clone());
        let watch = watch_lines(node, incarnation, watch.clone(), signals, tracer, clock, notices.clone());
        let mut command = piped(executable);
        let config = dir.join("config.json");
        if let Some(SupervisedProgram { command: line, .. }) = program {
            command.args(Subprocess::Supervisor(config).arguments());
            command.env(PROGRAM_VARIABLE, serde_json::to_string(line)?);
            line.prepare_supervisor(&mut command);
        } else {
            command.args(["node", system, "--config"]).arg(config);
        }
        let exit = notices.clone();
        // Sending fails only if the run has ended, and then the notice is not needed.
        let on_exit = move || drop(exit.blocking_send(Notice::Exit(node)));
        let Spawned { mut child, pidfd, watcher } = machine.spawn(command, on_exit)?;
        let (mut stdin, stdout, stderr) = pipes(&mut child);
        std::fs::write(dir.join("pid"), child.id().to_string())?;
        launch.shared.map(|disk| disk.set_root(child.id())).transpose()?;
        if let Some(program) = program {
            // If the process has ended already, that is reported with its log.
            writeln!(stdin, "{}", serde_json::to_string(program)?)
                .or_log("sending the program to its supervisor");
        }
        Ok(NodeProcess {
            is_supervisor: program.is_some(),
            disks: launch.disk.into_iter().chain(launch.shared).cloned().collect(),
            shared: launch.shared.cloned(),
            pid: Pid::from_child(&child),
            pidfd: Arc::new(pidfd),
            caught_signal,
            sdk,
            watcher,
            stdin,
            stdout: PipeReader::stdout(
                stdout,
                &dir.join("stdout.log"),
                node,
                incarnation,
                notices,
                launch.tracer.clone(),
            )?,
            stderr: PipeReader::watched(stderr, &dir.join("stderr.log"), Some(clock), watch)?,
            child,
        })
    }

    /// Its process id.
    pub(crate) fn pid(&self) -> i32 {
        self.pid.as_raw_nonzero().get()
    }

    /// Sends an order. Returns an error if the process is about to end.
    pub(crate) fn order(&mut self, order: &Order) -> io::Result<()> {
        let mut line = serde_json::to_vec(order)?;
        line.push(b'\n');
        self.stdin.write_all(&line)
    }

    /// Sends a signal through the descriptor, because the process id may belong to another process by now.
    fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        pidfd_send_signal(&self.pidfd, signal)
    }

    /// Stops the process and waits until it has stopped.
    pub(crate) fn stop(&self) -> io::Result<()> {
        if self.is_supervisor {
            return tree::stop(self.pid());
        }
        self.signal(Signal::STOP)?;
        let start = Instant::now();
        // Poll `/proc` instead of calling `wait`, which would also reap the process if it has exited.
        while start.elapsed() < STOP_TIMEOUT {
            match tree::state(self.pid()) {
                Some('T' | 't') => return Ok(()),
                _ => std::thread::sleep(Duration::from_micros(100)),
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, "the process did not stop"))
    }

    /// Resumes the stopped process.
    pub(crate) fn resume(&self) -> io::Result<()> {
        if self.is_supervisor {
            return tree::resume(self.pid());
        }
        Ok(self.signal(Signal::CONT)?)
    }

    /// The exit status, if the process has exited.
    pub(crate) fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Kills the process and waits for it. Returns the exit status if it had already exited by itself.
    pub(crate) fn kill(&mut self) -> io::Result<Option<ExitStatus>> {
        if self.is_supervisor {
            // Check before the kill: the supervisor exits with the program, so a later status cannot
            // distinguish a crash from this kill.
            if let Some(status) = self.child.try_wait()? {
                return Ok(Some(status));
            }
            if let Some(shared) = self.shared.take() {
                return self.kill_user_of(&shared).map(|()| None);
            }
            // Stop the supervisor first, so that it cannot react when the program's file operations are
            // interrupted.
            self.signal(Signal::STOP).or_log("stopping a supervisor");
            self.interrupt_held_request().or_log("interrupting a request to a disk");
            return tree::kill_with_supervisor(&mut self.child).map(|_| None);
        }
        match self.signal(Signal::KILL) {
            // The process has already ended.
            Ok(()) | Err(Errno::SRCH) => {}
            Err(error) => return Err(error.into()),
        }
        let status = self.child.wait()?;
        Ok((status.signal() != Some(Signal::KILL.as_raw())).then_some(status))
    }

    /// Kills a program whose disk other programs keep using. Its requests must end first: SIGKILL would
    /// withdraw a write that the others can already see in the kernel's cache.
    fn kill_user_of(&mut self, shared: &Control) -> io::Result<()> {
        // A fault with several targets has done this already.
        if !self.disks.is_empty() {
            tree::freeze(&[self.pid()]).or_log("stopping a program");
            self.stop_disk().or_log("interrupting a request to a disk");
        }
        // The program may be waiting behind the crash point of another user.
        shared.without_points(|| {
            let processes = tree::descendants(self.pid())?;
            let start = Instant::now();
            while !processes.iter().copied().all(tree::is_stopped) && start.elapsed() < STOP_TIMEOUT {
                std::thread::sleep(Duration::from_micros(200));
            }
            tree::kill_with_supervisor(&mut self.child).map(drop)
        })
    }

    /// Fails the file operations that the FUSE disk holds or delays, so that the process can be killed. The
    /// process must be [frozen](tree::freeze), so that it never sees the error.
    pub(crate) fn stop_disk(&mut self) -> io::Result<()> {
        for disk in self.disks.drain(..) {
            if disk.mark_down()? {
                disk.interrupt()?;
            }
        }
        Ok(())
    }

    /// Fails the file operations that the FUSE disk holds or delays. A process cannot exit while it waits for
    /// such an operation.
    fn interrupt_held_request(&self) -> io::Result<()> {
        let Some(disk) = self.disks.first() else { return Ok(()) };
        if !disk.mark_down()? {
            return Ok(());
        }
        // Send SIGKILL first, so that no process sees the error. Send it twice, because the first round
        // misses processes whose parent has just ended.
        let killed = (0..2).try_for_each(|_| tree::signal(self.pid(), Signal::KILL));
        disk.interrupt().and(killed)
    }

    /// The threads that read its output and wait for its end. They end soon after the process.
    pub(crate) fn into_threads(self) -> impl Iterator<Item = JoinHandle<()>> {
        let sdk = self.sdk.map(|(thread, _)| thread);
        [self.stdout.into_thread(), self.stderr.into_thread(), self.watcher].into_iter().chain(sdk)
    }

    /// Describes how the process ended, with its last log lines.
    pub(crate) fn exit_report(&self, end: &str) -> String {
        let lines = self.stderr.last_lines(Duration::from_secs(1));
        if lines.is_empty() {
            return format!("{end}; its log is empty");
        }
        end.to_owned() + &excerpt("the end of its log", &lines)
    }

    /// Waits until the last reports and log lines of a supervisor that has ended are read.
    pub(crate) fn await_reports(&self) {
        if self.is_supervisor {
            self.stdout.last_lines(Duration::from_secs(1));
            self.stderr.last_lines(Duration::from_secs(1));
        }
    }

    /// The fatal signal that the program's language runtime has reported in its log shortly before `now`.
    pub(crate) fn caught_signal(&self, now: Time) -> Option<FatalSignal> {
        self.caught_signal.recent(now)
    }

    /// The last lines of its log so far.
    pub(crate) fn last_lines(&self) -> Vec<String> {
        self.stderr.last_lines(Duration::ZERO)
    }
}

/// Returns a function that examines each line of a node's log.
pub(crate) fn watch_lines(
    node: NodeId,
    incarnation: u32,
    watch: LogWatch,
    signals: CaughtSignal,
    tracer: Tracer,
    clock: Clock,
    notices: Notices,
) -> impl Fn(&str) + Send {
    // Skip the supervisor's own lines. They show the program's command, which may contain a pattern that is
    // watched for.
    move |line| {
        if !line.starts_with(SUPERVISOR_PREFIX) {
            tracer.log(clock.now(), node, line);
            watch.observe(clock.now(), line);
            signals.observe(clock.now(), line);
            for notice in watch.notices(node, incarnation, line) {
                let _ = notices.blocking_send(notice);
            }
        }
    }
}

/// A command with three pipes. It has a process group of its own, so Ctrl-C at the terminal reaches only the
/// harness.
pub(crate) fn piped(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Takes the pipes of a child process.
pub(crate) fn pipes(child: &mut Child) -> (ChildStdin, ChildStdout, ChildStderr) {
    let mut take = || Some((child.stdin.take()?, child.stdout.take()?, child.stderr.take()?));
    take().expect("the command has three pipes")
}
