//! Pauses and kills processes with ptrace.
//!
//! Signals would not do: the first process of a container ignores SIGSTOP and SIGKILL from its own namespace,
//! and a SIGSTOP would outlive the agent.

use std::collections::BTreeSet;
use std::io;
use std::sync::mpsc::{Sender, channel};
use std::thread::{Builder, sleep};
use std::time::{Duration, Instant};

use rashomon_linux::ptrace::Tracee;
use rashomon_linux::{doing, tree};

/// How long a thread may take to stop, or to leave its former tracer.
const TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(1);

/// Stopped processes. Dropping it ends the thread that traces them, and the kernel resumes or kills them.
pub(super) struct Hold {
    _release: Sender<()>,
}

impl Hold {
    /// Stops all threads of these processes and of their descendants.
    pub(super) fn begin(roots: Vec<i32>, is_fatal: bool) -> io::Result<Hold> {
        let (release, released) = channel();
        let (sender, result) = channel();
        Builder::new().spawn(move || {
            let _ = sender.send(stop(&roots, if is_fatal { Tracee::KILL_ON_EXIT } else { 0 }));
            released.recv()
        })?;
        result.recv().map_err(io::Error::other)?.map(|()| Hold { _release: release })
    }
}

/// Checks that these processes may be traced. Opening their memory needs the same permission, and does not
/// disturb them.
pub(super) fn check(processes: &[i32]) -> io::Result<()> {
    let is_denied = |pid: &&i32| {
        let opened = std::fs::File::open(format!("/proc/{pid}/mem"));
        opened.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) && is_alive(**pid)
    };
    let Some(pid) = processes.iter().find(is_denied) else { return Ok(()) };
    Err(io::Error::other(format!("`kill` and `pause` need the capability SYS_PTRACE for process {pid}")))
}

pub(super) fn is_alive(pid: i32) -> bool {
    tree::state(pid).is_some_and(|state| !matches!(state, 'Z' | 'X'))
}

fn stop(roots: &[i32], options: i32) -> io::Result<()> {
    let begun = Instant::now();
    let mut seized = BTreeSet::new();
    let mut was_stopped = false;
    loop {
        let is_late = begun.elapsed() > TIMEOUT;
        let processes = tree::with_descendants(roots)?;
        let mut new: BTreeSet<i32> = processes.iter().flat_map(|pid| tree::threads(*pid)).collect();
        new.retain(|thread| !seized.contains(thread));
        // A thread that is blocked in the kernel stops before its next instruction.
        if new.is_empty() && (was_stopped || is_late) {
            return Ok(());
        }
        for thread in new {
            match Tracee::seize(thread, options).and_then(Tracee::interrupt) {
                Ok(()) => drop(seized.insert(thread)),
                Err(error) if is_late && is_alive(thread) => return Err(doing("tracing a thread")(error)),
                Err(_) => {}
            }
        }
        sleep(POLL);
        // This polls, because `wait` would consume a signal that a thread was about to receive.
        was_stopped = processes.into_iter().all(tree::is_stopped);
    }
}
