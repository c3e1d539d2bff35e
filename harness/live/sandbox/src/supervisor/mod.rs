//! The supervisor of a program: it stands between the harness and an external program.
//!
//! The harness starts the supervisor like a node of a reference system, with a configuration and the same
//! control protocol. The supervisor starts the program, reports its readiness and carries out orders. It
//! exits with the program's status or signal.
//!
//! The supervisor is a child subreaper, so every process that the program forks stays its descendant. It
//! kills all descendants when the program exits or standard input closes, which happens even if the harness
//! is killed.
//!
//! Commands may contain secrets, so supervisors get them through a pipe or the environment.

mod files;
mod ready;
mod stdio;

mod faults;
mod clock;
mod filter;
mod preempt;

use std::convert::Infallible;
use std::io::{self, BufRead};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use rashomon_core::Seed;
use rashomon_linux::{inheritance, signals, tree};
use rashomon_process::config::NodeConfig;
use rashomon_process::control::{Order, Report, report};
use rashomon_process::subprocess::{Subprocess, SubprocessError, doing};
use rashomon_system_file::tool::{Background, CANNOT_RUN, Tool};
use rashomon_system_file::{RenderedFile, describe};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, getpid, getppid, kill_process,
    pidfd_open, set_child_subreaper, set_parent_process_death_signal, setpgid, wait, waitid,
};

use crate::line::{Account, CommandLine, Entry, PROGRAM_VARIABLE, SDK_VARIABLE};
use crate::messages::{PipedProgram, SupervisedProgram, Traps};
use faults::MachineFaults;
use filter::{Filter, FuseDisks};
use stdio::Bridge;

pub use faults::{check_clocks, check_slow_disks};
pub use preempt::{check_threads, holdable_calls};

/// Advice for an entrypoint that fails in a container with a single user id.
const ONLY_ROOT: &str = "this user has no subordinate ids, so `chown` and changing the user fail in a container. If the \
    program needs them, set the role's `user` to the user that it changes to, or see `rashomon doctor`";

/// Whether the program is a one-off job that has succeeded. The supervisor then keeps running, so that the
/// node still counts as up.
static HAS_COMPLETED: AtomicBool = AtomicBool::new(false);

/// Runs a program with inherited standard streams until the program or the harness ends. The
/// configuration comes from the environment.
pub fn run_piped() -> Result<Infallible, SubprocessError> {
    let text = std::env::var(PROGRAM_VARIABLE).unwrap_or_default();
    let PipedProgram { parent, command, detaches, disks } =
        serde_json::from_str(&text).map_err(|error| SubprocessError::Config(error.to_string()))?;
    supervise(parent, command.command(), detaches, disks)
}

/// Like [`run_piped`], for the tool that the arguments of this process describe.
pub fn run_tool() -> Result<Infallible, SubprocessError> {
    let tool = Tool::parse(std::env::args_os().skip(1 + Subprocess::Tool.arguments().len()));
    let Tool { parent, background, command } =
        tool.ok_or_else(|| SubprocessError::Config("the arguments describe no tool".to_owned()))?;
    supervise(parent, command, background == Background::Stays, Vec::new())
}

/// Runs a program until it or the harness ends. [`PipedProgram`] describes the arguments.
fn supervise(
    parent: i32,
    mut program: Command,
    detaches: bool,
    disks: Vec<PathBuf>,
) -> Result<Infallible, SubprocessError> {
    let harness = if parent == 0 { None } else { Some(open_parent(parent)?) };
    set_child_subreaper(Some(getpid())).map_err(|error| doing("becoming a child subreaper")(error.into()))?;
    let traps = Traps { syncs: !disks.is_empty(), clocks: false };
    let filter = Filter::new(traps, FuseDisks { roots: disks, has_layers: false });
    // A tool may be in the harness's process group, where it can ask for a password at the terminal. The
    // supervisor leaves that group first, since it must survive a signal to the group that the tool ignores.
    program.process_group(tree::own_group());
    setpgid(None, None).map_err(|error| doing("leaving the process group")(error.into()))?;
    // The filter's events are ignored. If the filter breaks, the command notices that because its syncs fail.
    let child = filter.spawn(&mut program, Seed(0), drop);
    let child = Pid::from_child(&started(child, &program));
    // In its own PID namespace, the supervisor cannot see the harness, and need not watch it. The kernel
    // kills the supervisor when the harness ends, and with it all processes in the namespace.
    if let Some(harness) = harness {
        thread("harness", move || {
            // The descriptor is readable when the harness has ended. A signal may interrupt the wait.
            while poll(&mut [PollFd::new(&harness, PollFlags::IN)], None) == Err(Errno::INTR) {}
            end_tree()
        })?;
    }
    // A program that ends because of a signal has not detached its children, so `watch` must end them too.
    // Many programs report that as status 128 + N.
    if detaches
        && let Ok(Some(exit)) = waitid(WaitId::Pid(child), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)
        && let Some(status @ ..128) = exit.exit_status()
    {
        std::process::exit(status);
    }
    end_like(watch(child))
}

/// Opens a pidfd for the parent process, the harness.
fn open_parent(parent: i32) -> Result<OwnedFd, SubprocessError> {
    let orphan = || SubprocessError::Orphan(parent);
    let harness = Pid::from_raw(parent).ok_or_else(orphan)?;
    let harness = pidfd_open(harness, PidfdFlags::empty()).map_err(|_| orphan())?;
    // The descriptor refers to the harness only if the harness is still the parent.
    if getppid().map(Pid::as_raw_pid) == Some(parent) { Ok(harness) } else { Err(orphan()) }
}

/// Runs the program of a node until it ends or standard input ends. This is everything that a supervisor
/// does.
pub fn run(config: &Path) -> Result<Infallible, SubprocessError> {
    let output = config.with_file_name("stderr.log");
    let config = NodeConfig::read(config)?;
    let mut first = String::new();
    io::stdin().read_line(&mut first).map_err(doing("reading the program"))?;
    let program: SupervisedProgram =
        serde_json::from_str(&first).map_err(|error| SubprocessError::Config(error.to_string()))?;
    set_child_subreaper(Some(getpid())).map_err(|error| doing("becoming a child subreaper")(error.into()))?;
    if getpid() == Pid::INIT {
        // Killing the first process of a PID namespace kills all its other processes.
        set_parent_process_death_signal(Some(Signal::KILL))
            .map_err(|error| doing("asking for a signal when the harness ends")(error.into()))?;
    }
    // Isolate shared memory, so that it disappears when the program is killed. Without privileges this fails,
    // and the shared memory stays.
    let _ = rashomon_linux::namespace::isolate_shared_memory();
    let streams = program.pipes.map(|pipes| pipes.map(inheritance::inherited));
    let (sender, orders) = channel();
    thread("orders", move || {
        for line in io::stdin().lock().lines().map_while(Result::ok) {
            match serde_json::from_str::<Order>(&line) {
                Ok(order) => drop(sender.send(order)),
                Err(error) => log!("an invalid order is ignored: {error}"),
            }
        }
        end_tree()
    })?;
    if let Err(error) = program.prepare() {
        log!("{error}");
        if let Err(error) = tree::kill(own_pid()) {
            log!("{error}");
        }
        std::process::exit(1);
    }
    report(&Report::Prepared);
    let start = format!("{} starts, incarnation {}", config.me, config.incarnation);
    log!("{start}: {}", shown(&program.command));
    let mut command = logged(&program.command).map_err(doing("preparing its output"))?;
    if program.command.env.iter().all(|(name, _)| name != SDK_VARIABLE) {
        let folder = program.named_dir.with_file_name("");
        command.env(SDK_VARIABLE, program.command.sdk_path(&folder, config.incarnation));
    }
    if program.stdio.is_some() {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
    }
    if let Some([stdin, stdout]) = streams {
        command.stdin(stdin.map_err(doing("taking its input"))?);
        command.stdout(stdout.map_err(doing("taking its output"))?);
    }
    let has_layers = program.command.container.is_some();
    let roots = if program.is_fuse { program.disks } else { Vec::new() };
    let filter = Filter::new(program.traps, FuseDisks { roots, has_layers });
    let (mut child, mut machine) =
        started(MachineFaults::start(&mut command, &config, filter, own_pid(), report), &command);
    let pipes = program.stdio.zip(child.stdin.take().zip(child.stdout.take()));
    let bridge = pipes.map(|(address, (stdin, stdout))| Bridge::start(address, stdin, stdout));
    let bridge = bridge.transpose().map_err(doing("starting a thread"))?;
    let child = Pid::from_child(&child);
    thread("ready", move || {
        if let Some(ready) = &program.ready {
            ready.wait(&output, &start);
        }
        if let Some(Err(error)) = bridge.map(Bridge::listen) {
            log!("the program is ended, since its clients cannot connect: {error}");
            report(&Report::LostControl);
            end_tree();
        }
        if program.ready.is_some() {
            report(&Report::Ready);
        }
    })?;
    let runs_once = program.runs_once;
    let entry = program.command.container;
    thread("watcher", move || {
        let status = watch(child);
        if runs_once && status.exit_status() == Some(0) {
            return complete(entry.as_ref());
        }
        let has_failed = status.exit_status().is_some_and(|status| status != 0);
        if has_failed && config.incarnation == 1 && entry.is_some_and(|entry| entry.is_only_root()) {
            log!("{ONLY_ROOT}");
        }
        end_like(status)
    })?;
    for order in orders {
        if let Order::Signal { signal, .. } = order {
            exit_if_completed();
            // The program may have ended by itself.
            let _ = signals::of_number(signal).map(|signal| kill_process(child, signal));
        }
        report(&machine.carry_out(order));
    }
    end_tree()
}

impl SupervisedProgram {
    /// Runs `init` and writes the files. Many programs initialise only an empty folder, so only the files
    /// that `init` names are written before `init` runs.
    fn prepare(&self) -> Result<(), String> {
        let owner = self.command.owner();
        let of_dir = |error: io::Error| format!("{}: {error}", self.dir.display());
        if let Some((uid, gid)) = self.command.account.as_ref().and_then(Account::owner) {
            std::os::unix::fs::lchown(&self.dir, Some(uid), Some(gid)).map_err(of_dir)?;
        }
        let write = |file: &RenderedFile| {
            files::write(file, &self.dir, owner)
                .map_err(|error| format!("writing {}: {error}", file.path.display()))
        };
        for (place, init) in &self.init {
            let strings = init.words.iter().chain(init.env.iter().map(|(_, value)| value));
            let is_named = |file: &&RenderedFile| {
                strings.clone().any(|text| text.contains(&*self.named_dir.join(&file.path).to_string_lossy()))
            };
            self.files.iter().filter(is_named).try_for_each(write)?;
            log!("{place}: {}", shown(init));
            let status = logged(init)
                .and_then(|mut init| init.status())
                .map_err(|error| format!("{place} cannot be run: {error}"))?;
            if !status.success() {
                return Err(format!("{place} {}", describe(status)));
            }
        }
        self.files.iter().try_for_each(write)?;
        for disk in &self.disks {
            // Only `init` can have written to `{shared}`, where a sync also protects the data of other nodes.
            if self.syncs && (self.dir.starts_with(disk) || !self.init.is_empty()) {
                crate::sync::sync(disk, self.is_fuse).map_err(of_dir)?;
            }
            if self.is_fuse {
                rashomon_disk::announce_start(disk).map_err(of_dir)?;
            }
        }
        Ok(())
    }
}

/// A command as one line of the log, which Bash would run with the same arguments.
fn shown(line: &CommandLine) -> String {
    rashomon_core::shell::join_command(&line.words).replace('\n', r"'$'\n''")
}

/// A command whose output goes to the standard error of this process, which the harness reads.
fn logged(line: &CommandLine) -> io::Result<Command> {
    if line.container.is_none() && !line.folder.is_dir() {
        return Err(io::Error::other(format!("its `workdir` {} does not exist", line.folder.display())));
    }
    let output = || io::stderr().as_fd().try_clone_to_owned();
    let mut command = line.command();
    command.stdin(Stdio::null()).stdout(output()?).stderr(output()?);
    if line.owner().is_some() {
        // Make the pipe writable for all, or a program that runs as another user could not open
        // `/dev/stderr`.
        let _ = rustix::fs::fchmod(io::stderr(), rustix::fs::Mode::from_raw_mode(0o622));
    }
    Ok(command)
}

/// Returns the started program, or logs the error and exits.
fn started<T>(result: io::Result<T>, command: &Command) -> T {
    result.unwrap_or_else(|error| {
        log!("`{}` cannot be run: {error}", command.get_program().display());
        std::process::exit(CANNOT_RUN);
    })
}

/// Kills all descendants of this process, because the harness has ended. The watcher then ends this process.
fn end_tree() -> ! {
    loop {
        exit_if_completed();
        if let Err(error) = tree::kill(own_pid()) {
            log!("{error}");
        }
        std::thread::park_timeout(Duration::from_millis(10));
    }
}

/// Reports that a program which runs once has succeeded.
fn complete(container: Option<&Entry>) {
    // The container may have a volume on the disk of another node, which a power failure must unmount.
    if let Some(Err(error)) = container.map(|entry| unmount(entry.stage(), UnmountFlags::DETACH)) {
        log!("its container cannot be unmounted: {error}");
    }
    log!("the program has completed");
    HAS_COMPLETED.store(true, Ordering::Relaxed);
    report(&Report::Ready);
}

/// Exits if the program was a job that has completed. The watcher thread, which normally ends this process,
/// is gone by then.
fn exit_if_completed() {
    if HAS_COMPLETED.load(Ordering::Relaxed) {
        std::process::exit(0);
    }
}

fn thread(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), SubprocessError> {
    let spawned = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned.map(drop).map_err(doing("starting a thread"))
}

/// The PID of this process in `/proc`, which may differ from the PID in its own namespace.
fn own_pid() -> i32 {
    let link = std::fs::read_link("/proc/self").ok();
    link.and_then(|link| link.to_str()?.parse().ok()).unwrap_or_else(|| getpid().as_raw_nonzero().get())
}

/// Waits for the program to exit and kills its remaining descendants. Also reaps orphans.
fn watch(program: Pid) -> WaitStatus {
    let mut ended = None;
    loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid == program && !status.stopped() => {
                ended = Some(status);
                let left = tree::descendants(own_pid()).map_or(0, |left| left.len());
                if left > 0 && status.exit_status() == Some(0) {
                    log!(
                        "the program ended and left {left} processes in the background, which are ended too; a program \
                         under test must stay in the foreground"
                    );
                }
                thread("killer", || drop(tree::kill(own_pid()))).ok();
            }
            Ok(Some((pid, status))) => preempt::notify(pid, status),
            Ok(None) | Err(Errno::INTR) => {}
            // There are no more children.
            Err(_) => return ended.unwrap_or_else(|| std::process::exit(1)),
        }
    }
}

/// Exits with the program's status or signal.
fn end_like(status: WaitStatus) -> ! {
    if let Some(signal) = status.terminating_signal().and_then(signals::of_number) {
        // Send the signal several times. Rust's standard library catches the first SIGSEGV or SIGBUS, and
        // only then restores the default action.
        for _ in 0..10 {
            // The signal killed the program, so it is a fatal signal.
            let _ = kill_process(getpid(), signal);
            std::thread::park_timeout(Duration::from_millis(1));
        }
        // The first process of a PID namespace cannot end itself by a signal. Exit with 128 plus the signal's
        // number instead, as shells do.
        log!("the program was ended by signal {}", signal.as_raw());
        std::process::exit(128 + signal.as_raw());
    }
    std::process::exit(status.exit_status().unwrap_or(1));
}
