//! `fork` without `exec`. That is safe only in a process with a single thread, or if the child makes only
//! system calls.

use std::fs;
use std::io::{self, Read, Write};
use std::panic::{AssertUnwindSafe, UnwindSafe};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

use crate::namespace;

/// Waits briefly until this process has a single thread, and fails otherwise. The wait is needed because the
/// kernel still lists a thread for a moment after it was joined.
pub(crate) fn await_single_thread() -> io::Result<()> {
    let until = Instant::now() + Duration::from_secs(1);
    while fs::read_dir("/proc/self/task")?.count() > 1 {
        if Instant::now() > until {
            return Err(io::Error::other("a process with several threads cannot enter a user namespace"));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// Runs `attempt` in a child process. This lets the caller try out a user namespace, which a process can
/// never leave again.
#[expect(unsafe_code, reason = "the standard library cannot fork without executing a program")]
pub fn try_in_child(attempt: impl FnOnce() -> io::Result<()> + UnwindSafe) -> io::Result<()> {
    await_single_thread()?;
    let (reader, mut writer) = io::pipe()?;
    // SAFETY: This process has one thread, so the child inherits no lock that another thread holds.
    let child = match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {
            let result = std::panic::catch_unwind(|| attempt().map_err(|error| error.to_string()));
            if let Ok(Err(reason)) = &result {
                // The exit status reports the failure in any case.
                let _ = writer.write_all(reason.as_bytes());
            }
            // SAFETY: It ends the child without running the parent's destructors.
            unsafe { libc::_exit(i32::from(!matches!(result, Ok(Ok(()))))) }
        }
        child => Pid::from_raw(child),
    };
    drop(writer);
    let reason = io::read_to_string(reader);
    match waitpid(child, WaitOptions::empty())? {
        Some((_, status)) if status.exit_status() == Some(0) => Ok(()),
        _ => Err(io::Error::other(reason?)),
    }
}

/// Starts a copy of this process, which exits with the status that `work` returns. The caller must wait for
/// it.
#[expect(unsafe_code, reason = "the standard library cannot fork without executing a program")]
pub fn run_in_child(work: impl FnOnce() -> i32) -> io::Result<Pid> {
    await_single_thread()?;
    // SAFETY: This process has one thread, so the child inherits no lock that another thread holds.
    let child = unsafe { libc::fork() };
    if child == 0 {
        let status = std::panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or(1);
        // SAFETY: It ends the child without running the parent's destructors.
        unsafe { libc::_exit(status) }
    }
    Some(child).filter(|pid| *pid > 0).and_then(Pid::from_raw).ok_or_else(io::Error::last_os_error)
}

/// Enters a new user namespace with this `uid_map` and `gid_map`. A child writes the maps, since only a
/// process outside the namespace may do so.
#[expect(unsafe_code, reason = "the standard library cannot fork without executing a program")]
pub fn enter_mapped_user_namespace(maps: &[String; 2]) -> io::Result<()> {
    await_single_thread()?;
    let (own, (mut reader, mut writer)) = (std::process::id(), io::pipe()?);
    // SAFETY: This process has one thread, so the child inherits no lock that another thread holds.
    let child = unsafe { libc::fork() };
    if child == 0 {
        drop(writer);
        let write = |(file, map)| fs::write(format!("/proc/{own}/{file}"), map);
        let written = reader
            .read_exact(&mut [0])
            .and_then(|()| ["uid_map", "gid_map"].into_iter().zip(maps).try_for_each(write));
        // SAFETY: It ends the child without running the parent's destructors.
        unsafe { libc::_exit(written.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0)) }
    }
    let child =
        Some(child).filter(|pid| *pid > 0).and_then(Pid::from_raw).ok_or_else(io::Error::last_os_error)?;
    namespace::new_user_namespace()?;
    writer.write_all(&[0])?;
    match waitpid(Some(child), WaitOptions::empty())?.and_then(|(_, status)| status.exit_status()) {
        Some(0) => Ok(()),
        status => Err(io::Error::from_raw_os_error(status.unwrap_or(libc::EINTR))),
    }
}

/// A stopped copy of this process, on which a change can be tried out. Dropping it kills the copy.
pub(crate) struct StoppedChild(Pid);

impl StoppedChild {
    #[expect(unsafe_code, reason = "the standard library cannot fork without executing a program")]
    pub(crate) fn fork() -> io::Result<StoppedChild> {
        let parent = std::process::id().cast_signed();
        // SAFETY: The child makes only system calls, so it needs no lock that another thread may hold.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: These calls take only numbers, and the last ends the child without destructors.
            unsafe {
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::c_ulong::from(libc::SIGKILL.cast_unsigned()));
                // A program that was executed is dumpable, even if this process is not.
                libc::prctl(libc::PR_SET_DUMPABLE, libc::c_ulong::from(1_u8));
                while libc::getppid() == parent {
                    libc::kill(libc::getpid(), libc::SIGSTOP);
                }
                libc::_exit(0)
            }
        }
        let child = Some(child).filter(|pid| *pid > 0).and_then(Pid::from_raw);
        let child = child.ok_or_else(io::Error::last_os_error)?;
        match rustix::io::retry_on_intr(|| waitpid(Some(child), WaitOptions::UNTRACED))? {
            Some((_, status)) if status.stopped() => Ok(StoppedChild(child)),
            _ => Err(io::Error::other("a child process has ended at once")),
        }
    }

    pub(crate) fn pid(&self) -> i32 {
        self.0.as_raw_pid()
    }
}

impl Drop for StoppedChild {
    fn drop(&mut self) {
        // Both calls fail only if the child is gone.
        let _ = kill_process(self.0, Signal::KILL);
        let _ = rustix::io::retry_on_intr(|| waitpid(Some(self.0), WaitOptions::empty()));
    }
}
