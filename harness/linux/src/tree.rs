//! Lists and signals the descendants of a process.
//!
//! The root must be a child subreaper or the first process of its PID namespace. Then orphans stay its
//! descendants, even daemons that have left their process group and session.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

/// How long a signal may take to reach every process.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before the processes are listed again.
const PAUSE: Duration = Duration::from_micros(200);

/// A process as `/proc` lists it.
#[derive(Clone, Copy, Debug)]
struct Entry {
    parent: i32,
    /// `R`, `S`, `D`, `T`, `Z`, ...
    state: char,
    has_stopped_child: bool,
}

impl Entry {
    /// Parses only two fields, since a slow node reads the entries of all processes every few milliseconds.
    fn read(pid: i32) -> Option<Entry> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name before the state may contain brackets and spaces.
        let mut words = stat.rsplit_once(") ")?.1.split(' ');
        let (state, parent) = (words.next()?.chars().next()?, words.next()?.parse().ok()?);
        Some(Entry { parent, state, has_stopped_child: false })
    }

    /// Whether the process has exited and is only waiting to be reaped.
    fn has_ended(self) -> bool {
        matches!(self.state, 'Z' | 'X')
    }

    /// After `vfork`, a parent waits in the kernel until its child has started a program. It cannot stop
    /// while that child is stopped, and does not run either.
    fn is_stopped(self) -> bool {
        matches!(self.state, 'T' | 't') || self.has_ended() || self.state == 'D' && self.has_stopped_child
    }
}

/// The letter for the state of a process, if it exists.
pub fn state(pid: i32) -> Option<char> {
    Entry::read(pid).map(|entry| entry.state)
}

/// The processes below `root` that have not ended, parents before their children.
pub fn descendants(root: i32) -> io::Result<Vec<i32>> {
    Ok(below(&[root])?.into_iter().map(|(pid, _)| pid).collect())
}

/// A process and its ancestors below `root`, parents before their children. Returns an error if it has ended.
pub fn lineage(root: i32, mut pid: i32) -> io::Result<Vec<i32>> {
    let mut lineage = Vec::new();
    while pid != root {
        lineage.insert(0, pid);
        pid = Entry::read(pid).ok_or(Errno::SRCH)?.parent;
    }
    Ok(lineage)
}

/// These processes and their descendants.
pub fn with_descendants(roots: &[i32]) -> io::Result<Vec<i32>> {
    Ok(below(roots)?.into_iter().map(|(pid, _)| pid).chain(roots.iter().copied()).collect())
}

fn below(roots: &[i32]) -> io::Result<Vec<(i32, Entry)>> {
    let mut children: BTreeMap<i32, Vec<(i32, Entry)>> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse().ok()) else { continue };
        // A process may have ended since it was listed.
        if let Some(entry) = Entry::read(pid) {
            children.entry(entry.parent).or_default().push((pid, entry));
        }
    }
    let (mut found, mut parents) = (Vec::new(), VecDeque::from(roots.to_vec()));
    while let Some(parent) = parents.pop_front() {
        for (pid, mut entry) in children.remove(&parent).unwrap_or_default() {
            entry.has_stopped_child =
                children.get(&pid).into_iter().flatten().any(|(_, child)| child.state == 'T');
            parents.push_back(pid);
            if !entry.has_ended() {
                found.push((pid, entry));
            }
        }
    }
    Ok(found)
}

/// Kills all descendants of `root` and waits until they have exited.
///
/// Parents die first, so none of them can react to the death of a child.
pub fn kill(root: i32) -> io::Result<()> {
    until_all(root, Signal::KILL, Entry::has_ended)
}

/// Kills one process below `root`, and returns its name. The first child of `root` is spared unless it is
/// alone.
///
/// The chance of each process is its share of the resident memory. `draw` returns a number below its
/// argument.
pub fn kill_one(root: i32, draw: impl FnOnce(u64) -> u64) -> io::Result<Option<String>> {
    let read =
        |pid: i32, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (all, mut total, mut shares) = (below(&[root])?, 0, Vec::new());
    for (pid, entry) in &all[usize::from(all.len() > 1)..] {
        total += read(*pid, "statm").split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0) + 1;
        shares.push((total, *pid, entry.parent));
    }
    let drawn = draw(total.max(1));
    let Some((_, pid, parent)) = shares.into_iter().find(|(end, ..)| drawn < *end) else { return Ok(None) };
    let name = read(pid, "comm").trim().to_owned();
    send(pid, parent, Signal::KILL).map(|()| Some(name))
}

/// Ends a supervisor and everything that it has started.
pub fn kill_with_supervisor(supervisor: &mut Child) -> io::Result<ExitStatus> {
    if supervisor.try_wait()?.is_none() {
        // A stopped supervisor cannot start anything after the others were killed.
        kill_process(Pid::from_child(supervisor), Signal::STOP)?;
        kill(supervisor.id().cast_signed())?;
        supervisor.kill()?;
    }
    supervisor.wait()
}

/// Sends a signal to everything below `root`, and does not wait for its effect.
pub fn signal(root: i32, signal: Signal) -> io::Result<()> {
    below(&[root])?.into_iter().try_for_each(|(pid, entry)| send(pid, entry.parent, signal))
}

/// Stops all descendants of `root` and waits until they have stopped.
pub fn stop(root: i32) -> io::Result<()> {
    until_all(root, Signal::STOP, Entry::is_stopped)
}

/// Continues everything below `root` after a stop.
pub fn resume(root: i32) -> io::Result<()> {
    until_all(root, Signal::CONT, |entry| !matches!(entry.state, 'T'))
}

/// Sends a signal to every process below `root` until all satisfy `done`. Processes that are started in the
/// meantime are found as well.
fn until_all(root: i32, signal: Signal, done: impl Fn(Entry) -> bool) -> io::Result<()> {
    let start = Instant::now();
    let mut is_first = true;
    loop {
        let mut open = below(&[root])?;
        // Each process gets the signal once in any case: the supervisor may have stopped it for a moment.
        open.retain(|(_, entry)| is_first || !done(*entry));
        is_first = false;
        if open.is_empty() {
            return Ok(());
        }
        if start.elapsed() > TIMEOUT {
            let pids: Vec<String> = open.iter().map(|(pid, _)| pid.to_string()).collect();
            let reason = format!("processes {} do not react to signal {}", pids.join(", "), signal.as_raw());
            return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
        }
        if signal == Signal::CONT {
            // Children continue first. A parent with job control, such as `su`, would react to a stopped
            // child.
            open.reverse();
        }
        for (pid, entry) in open {
            send(pid, entry.parent, signal)?;
        }
        std::thread::sleep(PAUSE);
    }
}

/// Sends a signal to a process, unless its PID has been reused.
fn send(pid: i32, parent: i32, signal: Signal) -> io::Result<()> {
    let Some(number) = Pid::from_raw(pid) else { return Ok(()) };
    let sent = pidfd_open(number, PidfdFlags::empty()).and_then(|process| {
        // The descriptor now identifies one process, which is the listed process if the parent still matches.
        // A process whose parent has just ended is found again in the next round.
        match Entry::read(pid) {
            Some(entry) if entry.parent == parent => pidfd_send_signal(&process, signal),
            Some(_) | None => Ok(()),
        }
    });
    match sent {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
