//! The process of a node, on the side of the harness.

use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, ChildStdin, ExitStatus};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rashomon_core::{NodeId, Time, excerpt, inert};
use rashomon_disk::Control;
use rashomon_linux::{inheritance, tree};
use rashomon_process::clock::Clock;
use rashomon_process::control::Order;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::{Machine, Spawned};
use rashomon_process::notice::{Notice, Notices};
use rashomon_process::output::{PipeReader, SUPERVISOR_PREFIX, piped, pipes};
use rashomon_process::subprocess::Subprocess;
use rashomon_process::trace::Tracer;
use rashomon_user_text::secrets;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, pidfd_send_signal};

use crate::caught_signal::{CaughtSignal, FatalSignal};
use crate::line::PROGRAM_VARIABLE;
use crate::log_watch::LogWatch;
use crate::messages::SupervisedProgram;
use crate::sdk;

/// How long it may take until a stopped process is shown as stopped in `/proc`.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The parameters for starting a node.
#[derive(Debug)]
pub struct StartRequest<'a> {
    /// The harness executable, which runs the node or its supervisor.
    pub executable: &'a Path,
    /// The system's name.
    pub system: &'a str,
    /// The node.
    pub node: NodeId,
    /// How often the node was started, this start included.
    pub incarnation: u32,
    /// The node's folder, which contains its `config.json`.
    pub dir: &'a Path,
    /// The external program that the process supervises, if any.
    pub program: Option<&'a SupervisedProgram>,
    /// The control of the node's FUSE disk, which may be holding a file operation when the process is killed.
    pub disk: Option<&'a Control>,
    /// The same for `{shared}`.
    pub shared: Option<&'a Control>,
    /// Watches the node's output.
    pub watch: &'a LogWatch,
    /// Whether the node's log is also printed.
    pub prints_log: bool,
    /// Receives the node's log and events.
    pub tracer: &'a Tracer,
    /// The clock of the run.
    pub clock: Clock,
}

/// A node process that has not been reaped yet.
#[derive(Debug)]
pub struct NodeProcess {
    child: Child,
    pid: Pid,
    /// Whether faults target the process's descendants instead of the process itself.
    is_supervisor: bool,
    /// The disks that still count the process as running.
    disks: Vec<Control>,
    shared: Option<Control>,
    /// A descriptor that refers to the process, even after its id is reused.
    pub pidfd: Arc<OwnedFd>,
    stdin: ChildStdin,
    stdout: PipeReader,
    stderr: PipeReader,
    caught_signal: CaughtSignal,
    sdk: Option<(JoinHandle<()>, Sender<()>)>,
    /// Waits for the end of the process.
    watcher: JoinHandle<()>,
}

impl NodeProcess {
    /// Spawns a node on its machine. Its output and its end are reported to `notices`. It inherits the
    /// descriptors that [`SupervisedProgram::pipes`] names.
    pub fn launch(
        machine: &Machine,
        launch: &StartRequest<'_>,
        inherited: Vec<OwnedFd>,
        notices: Notices,
    ) -> io::Result<NodeProcess> {
        let StartRequest { executable, system, node, incarnation, dir, program, watch, clock, .. } = *launch;
        let sdk = sdk::Output { node, dir, incarnation, watch: launch.watch, clock: launch.clock };
        let sdk =
            program.map(|program| sdk.follow(machine, &program.command, notices.clone())).transpose()?;
        let caught_signal = CaughtSignal::default();
        let (signals, tracer) = (caught_signal.clone(), launch.tracer.clone());
        let watch = watch_lines(node, incarnation, watch.clone(), signals, tracer, clock, notices.clone());
        let ready =
            program.and_then(|program| program.ready.as_ref()?.witness(dir.join("stderr.log"), clock));
        let prints_log = launch.prints_log;
        let watch = move |line: &str| {
            watch(line);
            if prints_log && !line.starts_with(SUPERVISOR_PREFIX) {
                eprintln!("{node}: {}", inert(&secrets::redact(line), false));
            }
            if let Some(witness) = &ready {
                witness(line);
            }
        };
        let mut command = piped(executable);
        for descriptor in inherited {
            inheritance::pass_on(&mut command, descriptor);
        }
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
    pub fn pid(&self) -> i32 {
        self.pid.as_raw_nonzero().get()
    }

    /// Sends an order. Returns an error if the process is about to end.
    pub fn order(&mut self, order: &Order) -> io::Result<()> {
        let mut line = serde_json::to_vec(order)?;
        line.push(b'\n');
        self.stdin.write_all(&line)
    }

    /// Sends a signal through the descriptor, because the process id may belong to another process by now.
    fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        pidfd_send_signal(&self.pidfd, signal)
    }

    /// Stops the process and waits until it has stopped.
    pub fn stop(&self) -> io::Result<()> {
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
    pub fn resume(&self) -> io::Result<()> {
        if self.is_supervisor {
            return tree::resume(self.pid());
        }
        Ok(self.signal(Signal::CONT)?)
    }

    /// The exit status, if the process has exited.
    pub fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Kills the process and waits for it. Returns the exit status if it had already exited by itself.
    pub fn kill(&mut self) -> io::Result<Option<ExitStatus>> {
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
    pub fn stop_disk(&mut self) -> io::Result<()> {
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
    pub fn into_threads(self) -> impl Iterator<Item = JoinHandle<()>> {
        let sdk = self.sdk.map(|(thread, _)| thread);
        [self.stdout.into_thread(), self.stderr.into_thread(), self.watcher].into_iter().chain(sdk)
    }

    /// Describes how the process ended, with its last log lines.
    pub fn exit_report(&self, end: &str) -> String {
        let lines = self.stderr.last_lines(Duration::from_secs(1));
        if lines.is_empty() {
            return format!("{end}; its log is empty");
        }
        end.to_owned() + &excerpt("the end of its log", &lines)
    }

    /// Waits until the last reports and log lines of a supervisor that has ended are read.
    pub fn await_reports(&self) {
        if self.is_supervisor {
            self.stdout.last_lines(Duration::from_secs(1));
            self.stderr.last_lines(Duration::from_secs(1));
        }
    }

    /// The fatal signal that the program's language runtime has reported in its log shortly before `now`.
    pub fn caught_signal(&self, now: Time) -> Option<FatalSignal> {
        self.caught_signal.recent(now)
    }

    /// The last lines of its log so far.
    pub fn last_lines(&self) -> Vec<String> {
        self.stderr.last_lines(Duration::ZERO)
    }
}

/// Returns a function that examines each line of a node's log.
pub fn watch_lines(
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
