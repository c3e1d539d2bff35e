//! Namespaces: what a thread and its processes see of the machine.

use std::ffi::CStr;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{Signal, set_parent_process_death_signal};
use rustix::thread::{ThreadNameSpaceType, UnshareFlags, move_into_thread_name_spaces, unshare_unsafe};

use crate::fork::await_single_thread;
use crate::{Ids, doing};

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
pub fn enter_machine() -> io::Result<()> {
    unshare(UnshareFlags::NEWNET | UnshareFlags::NEWNS | UnshareFlags::NEWIPC)?;
    keep_mounts_private()
}

/// Gives the calling thread a network without any connection to the outside.
pub fn own_network() -> io::Result<()> {
    unshare(UnshareFlags::NEWNET)
}

/// Gives the calling thread a private mount namespace.
pub fn own_mounts() -> io::Result<()> {
    unshare(UnshareFlags::NEWNS)?;
    keep_mounts_private()
}

/// Hides later mounts of this namespace from all others.
fn keep_mounts_private() -> io::Result<()> {
    Ok(mount_change(c"/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

/// Prepares `command` to run as process 1 of a new PID namespace, with its own `/proc`. It must be the next
/// process that this thread spawns.
///
/// A thread can do this only once. When the thread ends, the kernel kills that process, and with it all other
/// processes in the namespace.
pub fn isolate_processes(command: &mut Command) -> io::Result<()> {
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
pub fn join_processes(other: &OwnedFd, command: &mut Command) -> io::Result<()> {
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
pub fn isolate_shared_memory() -> io::Result<()> {
    unshare(UnshareFlags::NEWIPC)
}

/// Makes the next child of this process the first process of a new PID namespace.
pub fn own_process_ids() -> io::Result<()> {
    unshare(UnshareFlags::NEWPID)
}

/// Mounts the `/proc` of this process's PID namespace.
pub fn mount_proc() -> io::Result<()> {
    const PROC: &CStr = c"proc";
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    Ok(mount(PROC, c"/proc", PROC, flags, None)?)
}

/// Moves this process into a user namespace in which it has the privileges that it lacks outside.
///
/// The user keeps its id, since some programs refuse to run as root. This works only while the process has
/// one thread.
pub fn enter_user_namespace(ids: Ids) -> io::Result<()> {
    await_single_thread()?;
    ids.map_own(new_user_namespace)
}

/// Moves this process into a user namespace that maps no id yet.
pub(crate) fn new_user_namespace() -> io::Result<()> {
    unshare(UnshareFlags::NEWUSER)
}

/// Gives the calling thread and its later children a host name of their own.
pub fn set_host_name(name: &str) -> io::Result<()> {
    unshare(UnshareFlags::NEWUTS)?;
    Ok(rustix::system::sethostname(name.as_bytes())?)
}

/// Gives the programs that this process and its children execute the same addresses in every run. It also
/// keeps `select` and `ppoll` from subtracting real time from their timeouts.
#[expect(unsafe_code, reason = "rustix has no `personality`")]
pub fn fix_addresses_and_timeouts() -> io::Result<()> {
    let persona = (libc::ADDR_NO_RANDOMIZE | libc::STICKY_TIMEOUTS) as libc::c_ulong;
    // SAFETY: The call takes only a number.
    if unsafe { libc::personality(persona) } < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
