//! Namespaces: what a thread and its processes see of the machine.

use std::ffi::CStr;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{Signal, geteuid, set_parent_process_death_signal};
use rustix::thread::{
    CapabilitySet, CapabilitySets, ThreadNameSpaceType, UnshareFlags, capabilities,
    configure_capability_in_ambient_set, move_into_thread_name_spaces, set_capabilities, unshare_unsafe,
};

use super::{Ids, doing};

/// Moves the calling thread into new namespaces. Its later children inherit them.
fn unshare(flags: UnshareFlags) -> io::Result<()> {
    assert!(!flags.contains(UnshareFlags::FILES), "threads share their file descriptors");
    #[expect(unsafe_code, reason = "only a separate table of file descriptors would be dangerous")]
    // SAFETY: The flags do not contain FILES.
    unsafe {
        Ok(unshare_unsafe(flags)?)
    }
}

/// Gives the calling thread a network, mounts and shared memory of its own.
pub(super) fn enter_machine() -> io::Result<()> {
    unshare(UnshareFlags::NEWNET | UnshareFlags::NEWNS | UnshareFlags::NEWIPC)?;
    keep_mounts_private()
}

/// Gives the calling thread a private mount namespace.
pub(crate) fn own_mounts() -> io::Result<()> {
    unshare(UnshareFlags::NEWNS)?;
    keep_mounts_private()
}

/// Hides later mounts of this namespace from all others.
fn keep_mounts_private() -> io::Result<()> {
    Ok(mount_change(c"/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

/// Makes the next process that this thread spawns from `command` the first of a new PID namespace, with its
/// own `/proc`.
///
/// A thread can do this only once. The end of the thread kills the process, and with it all others in its
/// namespace.
pub(crate) fn isolate_processes(command: &mut Command) -> io::Result<()> {
    unshare(UnshareFlags::NEWPID).map_err(doing("creating a PID namespace"))?;
    #[expect(unsafe_code, reason = "only the new process itself can mount its `/proc`")]
    // SAFETY: Between fork and exec only system calls are allowed. These functions make one each, and
    // allocate nothing.
    unsafe {
        command.pre_exec(|| {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            unshare_unsafe(UnshareFlags::NEWNS)?;
            mount_proc()
        });
    }
    Ok(())
}

/// Makes the process that this thread spawns from `command` see the same processes and mounts as the process
/// `other`.
pub(crate) fn join_processes(other: &OwnedFd, command: &mut Command) -> io::Result<()> {
    let other = other.try_clone()?;
    move_into_thread_name_spaces(other.as_fd(), ThreadNameSpaceType::PROCESS_ID)?;
    #[expect(unsafe_code, reason = "this thread still needs its own `/proc`")]
    // SAFETY: The function makes one system call, and allocates nothing.
    unsafe {
        command
            .pre_exec(move || Ok(move_into_thread_name_spaces(other.as_fd(), ThreadNameSpaceType::MOUNT)?));
    }
    Ok(())
}

/// Gives this thread's later children their own IPC namespace, so their shared memory ends with them.
pub(crate) fn isolate_shared_memory() -> io::Result<()> {
    unshare(UnshareFlags::NEWIPC)
}

fn mount_proc() -> io::Result<()> {
    const PROC: &CStr = c"proc";
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    Ok(mount(PROC, c"/proc", PROC, flags, None)?)
}

/// Whether this process may create namespaces and network devices.
pub(crate) fn is_privileged() -> bool {
    let needed = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN;
    capabilities(None).is_ok_and(|sets| sets.effective.contains(needed))
}

/// Returns an error unless this process has one thread. The kernel still counts a joined thread for a moment.
pub(super) fn await_single_thread() -> io::Result<()> {
    let until = Instant::now() + Duration::from_secs(1);
    while std::fs::read_dir("/proc/self/task")?.count() > 1 {
        if Instant::now() > until {
            return Err(io::Error::other("a process with several threads cannot enter a user namespace"));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// Moves this process into a user namespace in which it has the privileges that it lacks outside.
///
/// The user keeps its id, since some programs refuse to run as root. This works only while the process has
/// one thread.
pub(crate) fn enter_user_namespace(ids: Ids) -> io::Result<()> {
    await_single_thread()?;
    ids.map_own(new_user_namespace)
}

/// Moves this process into a user namespace that maps no id yet.
pub(crate) fn new_user_namespace() -> io::Result<()> {
    unshare(UnshareFlags::NEWUSER)
}

/// Gives the calling thread and its later children a host name of their own.
pub(crate) fn set_host_name(name: &str) -> io::Result<()> {
    unshare(UnshareFlags::NEWUTS)?;
    Ok(rustix::system::sethostname(name.as_bytes())?)
}

/// Lets a command keep the capabilities of this process. Without root, executing a program drops them.
pub(crate) fn keep_capabilities(command: &mut Command) {
    if geteuid().is_root() {
        return;
    }
    let keep = || {
        let sets = capabilities(None)?;
        set_capabilities(None, CapabilitySets { inheritable: sets.permitted, ..sets })?;
        let all = (0..u64::BITS).map(|bit| CapabilitySet::from_bits_retain(1 << bit));
        all.filter(|one| sets.permitted.contains(*one))
            .try_for_each(|one| Ok(configure_capability_in_ambient_set(one, true)?))
    };
    #[expect(unsafe_code, reason = "other children of this thread must not get the capabilities")]
    // SAFETY: Between fork and exec only system calls are allowed. These functions make one each, and
    // allocate nothing.
    unsafe {
        command.pre_exec(keep);
    }
}
