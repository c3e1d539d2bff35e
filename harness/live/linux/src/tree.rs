//! Lists and signals the descendants of a process.
//!
//! The root must be a child subreaper or the first process of its PID namespace. Then orphans stay its
//! descendants, even daemons that have left their process group and session.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use crate::guest;

/// How long a signal may take to reach every process.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before the processes are listed again.
const PAUSE: Duration = Duration::from_micros(200);
/// Maximum number of times that one search lists `/proc`. The list may never settle, since other programs
/// keep forking.
const MAX_LISTINGS: usize = 20;

/// A process or thread as `/proc` lists it.
#[derive(Clone, Copy, Debug)]
struct Entry {
    parent: i32,
    /// `R`, `S`, `D`, `T`, `Z`, ...
    state: char,
    has_stopped_child: bool,
}

impl Entry {
    /// Reads the state of a process. If its main thread has ended, another thread's state is used, since a
    /// process lives until its last thread ends.
    fn read(pid: i32) -> Option<Entry> {
        let main = Entry::parse(format!("/proc/{pid}/stat").as_ref())?;
        if !main.has_ended() {
            return Some(main);
        }
        Some(Entry::threads(pid).next().map_or(main, |(_, thread)| thread))
    }

    /// The threads that have not ended, each with its folder.
    fn threads(pid: i32) -> impl Iterator<Item = (PathBuf, Entry)> {
        let folders = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        folders
            .filter_map(|folder| Some((folder.path(), Entry::parse(&folder.path().join("stat"))?)))
            .filter(|(_, thread)| !thread.has_ended())
    }

    /// Parses only the state and the parent. This must be fast: the fault `slow-node` reads the entries of
    /// all processes every few milliseconds.
    fn parse(stat: &Path) -> Option<Entry> {
        let stat = std::fs::read(stat).ok()?;
        // The name may be invalid UTF-8, since the kernel cuts it after 15 bytes.
        let stat = String::from_utf8_lossy(&stat);
        // The name before the state may contain brackets and spaces.
        let mut words = stat.rsplit_once(") ")?.1.split(' ');
        let (state, parent) = (words.next()?.chars().next()?, words.next()?.parse().ok()?);
        Some(Entry { parent, state, has_stopped_child: false })
    }

    /// Whether the process has exited and is only waiting to be reaped.
    fn has_ended(self) -> bool {
        matches!(self.state, 'Z' | 'X')
    }

    /// Whether the process cannot run. This includes a parent that waits in `vfork` for a stopped child: that
    /// parent never reaches the stopped state, but does not run either.
    ///
    /// In virtual time, a stop takes effect at once, and the kernel does not learn of it.
    fn is_stopped(self) -> bool {
        matches!(self.state, 'T' | 't')
            || self.has_ended()
            || self.state == 'D' && self.has_stopped_child
            || guest::is_active()
    }
}

/// The letter for the state of a process, if it exists.
pub fn state(pid: i32) -> Option<char> {
    Entry::read(pid).map(|entry| entry.state)
}

/// The parent of a process, if that process exists.
pub fn parent(pid: i32) -> Option<i32> {
    Entry::read(pid).map(|entry| entry.parent)
}

/// The process group of this process, or 0 if its leader is outside of this PID namespace.
#[expect(unsafe_code, reason = "the wrapper of rustix does not allow the result 0")]
pub fn own_group() -> i32 {
    // SAFETY: The call has no arguments, and cannot fail.
    unsafe { libc::getpgrp() }
}

/// The ids of all processes, in no particular order.
pub fn processes() -> io::Result<impl Iterator<Item = i32>> {
    Ok(std::fs::read_dir("/proc")?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

/// Whether each thread of a process has stopped or ended.
pub fn is_stopped(pid: i32) -> bool {
    Entry::threads(pid).all(|(_, thread)| thread.is_stopped())
}

/// The `/proc` folders of a process's live threads. The folder of an ended thread gives no access to the
/// process's memory.
pub fn thread_folders(pid: i32) -> impl Iterator<Item = PathBuf> {
    Entry::threads(pid).map(|(folder, _)| folder)
}

/// The ids of a process's live threads.
pub fn threads(pid: i32) -> impl Iterator<Item = i32> {
    thread_folders(pid).filter_map(|folder| folder.file_name()?.to_str()?.parse().ok())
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

/// All processes, by the PID of their parent.
fn by_parent() -> io::Result<BTreeMap<i32, Vec<(i32, Entry)>>> {
    let (mut children, mut seen) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    for _ in 0..MAX_LISTINGS {
        let mut is_complete = true;
        for entry in std::fs::read_dir("/proc")? {
            let pid = entry?.file_name().to_str().and_then(|name| name.parse().ok());
            let Some(pid) = pid.filter(|pid| seen.insert(*pid)) else { continue };
            let entry = Entry::read(pid);
            // A process that has ended since the listing may have forked first, as a daemon does. List again
            // to find its child.
            is_complete &= entry.is_some_and(|entry| !entry.has_ended());
            if let Some(entry) = entry {
                children.entry(entry.parent).or_default().push((pid, entry));
            }
        }
        if is_complete {
            break;
        }
    }
    Ok(children)
}

fn below(roots: &[i32]) -> io::Result<Vec<(i32, Entry)>> {
    let mut children = by_parent()?;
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

/// Kills one random process below `root`, and returns its name. The first child of `root` is chosen only if
/// there is no other process.
///
/// The probability of each process is its share of the resident memory. In virtual time all are equally
/// likely, since that memory differs between runs. `draw` returns a random number below its argument.
pub fn kill_one(root: i32, draw: impl FnOnce(u64) -> u64) -> io::Result<Option<String>> {
    let read =
        |pid: i32, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (all, mut total, mut shares) = (below(&[root])?, 0, Vec::new());
    for (pid, entry) in &all[usize::from(all.len() > 1)..] {
        let pages = read(*pid, "statm").split(' ').nth(1).and_then(|pages| pages.parse().ok());
        total += pages.filter(|_| !guest::is_active()).unwrap_or(0) + 1;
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
        let (pid, start) = (supervisor.id().cast_signed(), Instant::now());
        // If the supervisor died first, its descendants could not be found any more.
        kill_process(Pid::from_child(supervisor), Signal::STOP)?;
        loop {
            // The supervisor may start another process until all its threads have stopped. But a thread in
            // `vfork` may stop only after its child was killed. So the kill is repeated until the supervisor
            // has stopped.
            let has_stopped = is_stopped(pid);
            kill(pid)?;
            // The wait is limited, since a thread that is blocked on a disk may take longer to stop.
            if has_stopped || start.elapsed() > TIMEOUT {
                break;
            }
            std::thread::sleep(PAUSE);
        }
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

/// Stops these processes and their descendants before a kill, so that they run no further instruction.
///
/// Unlike [`stop`], this does not wait for a thread that is blocked in the kernel, for example on a disk.
/// Each thread gets its own signal, since a blocked thread would not pass the stop on to the other threads.
pub fn freeze(roots: &[i32]) -> io::Result<()> {
    let start = Instant::now();
    let mut signalled = BTreeSet::new();
    loop {
        let mut is_frozen = true;
        let descendants = below(roots)?.into_iter().map(|(pid, _)| pid);
        for pid in roots.iter().copied().chain(descendants) {
            for (folder, thread) in Entry::threads(pid) {
                let Some(id) = folder.file_name().and_then(|name| name.to_str()?.parse().ok()) else {
                    continue;
                };
                stop_thread(pid, id)?;
                let is_new = signalled.insert(id);
                is_frozen &= !is_new && !matches!(thread.state, 'R' | 'S');
            }
        }
        if is_frozen || guest::is_active() {
            return Ok(());
        }
        if start.elapsed() > TIMEOUT {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "some threads do not stop"));
        }
        std::thread::sleep(PAUSE);
    }
}

#[expect(unsafe_code, reason = "no safe wrapper of `tgkill` exists among the dependencies")]
fn stop_thread(pid: i32, thread: i32) -> io::Result<()> {
    // SAFETY: all arguments of this system call are numbers.
    if unsafe { libc::syscall(libc::SYS_tgkill, pid, thread, libc::SIGSTOP) } == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    if error.raw_os_error() == Some(libc::ESRCH) { Ok(()) } else { Err(error) }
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
        // The first round signals every process, even one that looks done: the supervisor may have stopped it
        // only for a moment.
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

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    use super::*;

    /// Set in the copy of a test that plays the program.
    const IS_PROGRAM: &str = "RASHOMON_TEST_PROGRAM";

    /// Runs a test again in another process, and waits for a line on its standard error.
    fn start(script: &str, test: &str) -> Child {
        let mut command = Command::new("sh");
        command.args(["-c", script, "sh"]).arg(std::env::current_exe().unwrap());
        command.args([test, "--nocapture"]).env(IS_PROGRAM, "1");
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(child.stderr.as_mut().unwrap()).lines().next();
        assert_eq!(line.unwrap().unwrap(), "ready");
        child
    }

    /// Kills the supervisor and checks that its pipe closes. A surviving process would keep the pipe open.
    fn assert_none_survives(mut supervisor: Child) {
        kill_with_supervisor(&mut supervisor).unwrap();
        let (pipe, timeout) = (supervisor.stderr.unwrap(), Timespec { tv_sec: 10, tv_nsec: 0 });
        assert_eq!(poll(&mut [PollFd::new(&pipe, PollFlags::HUP)], Some(&timeout)), Ok(1));
    }

    #[test]
    fn a_program_that_is_just_starting_is_killed() {
        if std::env::var_os(IS_PROGRAM).is_none() {
            for round in 0..60 {
                let supervisor = start(r#"exec "$@""#, "just_starting");
                std::thread::sleep(Duration::from_micros(20 * round));
                assert_none_survives(supervisor);
            }
            return;
        }
        // A stop signal does not interrupt `fork`. Setting the user makes `Command` use `fork`, and the
        // allocation makes that call slow.
        let _memory = std::hint::black_box(vec![1_u8; 64 << 20]);
        eprintln!("ready");
        Command::new("sleep").arg("20").uid(rustix::process::getuid().as_raw()).status().unwrap();
    }

    #[test]
    #[expect(unsafe_code, reason = "the standard library cannot end only the main thread")]
    fn a_program_without_its_main_thread_is_killed() {
        extern "C" fn end_thread(_: i32) {
            // SAFETY: The stack of the main thread stays mapped.
            unsafe { libc::syscall(libc::SYS_exit, 0) };
        }
        if std::env::var_os(IS_PROGRAM).is_none() {
            return assert_none_survives(start(r#""$@"; true"#, "without_its_main_thread"));
        }
        let program = std::thread::spawn(|| {
            #[cfg(target_arch = "x86_64")]
            let vdso = crate::vdso::Vdso::read().unwrap();
            // SAFETY: The handler only makes a system call.
            unsafe {
                libc::signal(libc::SIGUSR1, end_thread as *const () as libc::sighandler_t);
                libc::syscall(libc::SYS_tgkill, libc::getpid(), libc::getpid(), libc::SIGUSR1);
            }
            while !std::fs::read_to_string("/proc/self/stat").unwrap().contains(") Z") {
                std::thread::sleep(PAUSE);
            }
            // The supervisor reads the clock of each process that is listed.
            #[cfg(target_arch = "x86_64")]
            assert!(vdso.shows(std::process::id().cast_signed(), None).unwrap());
            eprintln!("ready");
            std::thread::sleep(Duration::from_secs(20));
        });
        program.join().unwrap();
    }

    #[test]
    fn a_program_that_forks_and_exits_is_killed() {
        if std::env::var_os(IS_PROGRAM).is_none() {
            return (0..50).for_each(|_| assert_none_survives(start(r#"exec "$@""#, "forks_and_exits")));
        }
        rustix::process::set_child_subreaper(Some(rustix::process::getpid())).unwrap();
        let script = r#"[ $1 = 0 ] && exec sleep 20; sh -c "$0" "$0" $(($1 - 1)) &"#;
        Command::new("sh").args(["-c", script, script, "100"]).status().unwrap();
        eprintln!("ready");
        std::thread::sleep(Duration::from_secs(20));
    }

    #[test]
    fn a_program_with_an_invalid_name_is_killed() {
        if std::env::var_os(IS_PROGRAM).is_none() {
            return assert_none_survives(start(r#""$@"; true"#, "an_invalid_name"));
        }
        std::fs::write("/proc/self/comm", b"caf\xc3").unwrap();
        eprintln!("ready");
        std::thread::sleep(Duration::from_secs(20));
    }
}
