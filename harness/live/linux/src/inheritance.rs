//! Decides which files a process passes on to a program: its executable and its open descriptors.
//!
//! Changing the root folder hides neither from an untrusted program. It finds them in `/proc`, and can change
//! their owner, their permissions and their contents there.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::{MemfdFlags, SealFlags, StatVfsMountFlags};
use rustix::io::{Errno, FdFlags, fcntl_setfd};

use crate::mount::{READ_ONLY, clone_tree, is_same_file, path_of};

const EXECUTABLE: &str = "/proc/self/exe";
const SEALS: SealFlags =
    SealFlags::WRITE.union(SealFlags::GROW).union(SealFlags::SHRINK).union(SealFlags::SEAL);

/// Returns `Ok` only if the executable cannot be changed through `/proc/self/exe` (see CVE-2019-5736).
/// Otherwise this process starts again with the same arguments, from a read-only mount or a sealed copy.
pub fn protect_executable() -> io::Result<()> {
    let own = File::open(EXECUTABLE)?;
    let is_read_only = rustix::fs::fstatvfs(&own)?.f_flag.contains(StatVfsMountFlags::RDONLY);
    if is_read_only || rustix::fs::fcntl_get_seals(&own).is_ok_and(|seals| seals.contains(SEALS)) {
        return Ok(());
    }
    // A mount is much faster than a copy, but needs a path. A new build may have replaced the file there.
    let protected = match fs::read_link(EXECUTABLE).and_then(|path| read_only_view(&path)) {
        Ok(view) if is_same_file(&view, &own)? => view,
        _ => sealed_copy(&own)?,
    };
    let mut arguments = std::env::args_os();
    Err(Command::new(path_of(&protected)).arg0(arguments.next().unwrap_or_default()).args(arguments).exec())
}

fn read_only_view(path: &Path) -> io::Result<File> {
    clone_tree(path, READ_ONLY).map(File::from)
}

fn sealed_copy(mut file: &File) -> io::Result<File> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    let mut copy = File::from(match rustix::fs::memfd_create("executable", flags | MemfdFlags::EXEC) {
        // Linux before 6.3 lacks the flag, and makes all such files executable.
        Err(Errno::INVAL) => rustix::fs::memfd_create("executable", flags)?,
        result => result?,
    });
    io::copy(&mut file, &mut copy)?;
    rustix::fs::fcntl_add_seals(&copy, SEALS)?;
    Ok(copy)
}

/// Moves the standard streams that are `/dev/null` to a read-only mount. They still accept writes, but
/// `fchmod` no longer changes the device of the machine.
#[expect(unsafe_code, reason = "the standard library cannot replace a standard stream")]
pub fn protect_null_streams() -> io::Result<()> {
    let view = read_only_view(Path::new("/dev/null"))?;
    let null = File::options().read(true).write(true).open(path_of(&view))?;
    for stream in [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()] {
        let file = File::from(stream.try_clone_to_owned()?).metadata()?;
        let is_null = file.file_type().is_char_device() && file.rdev() == null.metadata()?.rdev();
        // SAFETY: Both descriptors are open, and stay open.
        if is_null && unsafe { libc::dup2(null.as_raw_fd(), stream.as_raw_fd()) } < 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Closes all descriptors but the standard streams, and executes a command. If that fails, it calls `report`
/// and exits with status 127. The process must have a single thread.
///
/// `O_CLOEXEC` would not be enough: the kernel resolves a program such as `/proc/self/fd/7/bin/sh` before it
/// closes such descriptors (see CVE-2024-21626).
#[expect(unsafe_code, reason = "descriptors that this process has inherited have no owner to close them")]
pub fn execute_with_standard_streams(command: &mut Command, report: impl FnOnce(io::Error)) -> ! {
    // SAFETY: This function does not return, so no owner of a descriptor uses or drops it again.
    let result = unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, 0) };
    report(if result < 0 { io::Error::last_os_error() } else { command.exec() });
    std::process::exit(127)
}

/// Lets the process of `command` inherit a descriptor, under the same number. No other child gets it.
#[expect(unsafe_code, reason = "only code between `fork` and `exec` can change the descriptors of one child")]
pub fn pass_on(command: &mut Command, descriptor: OwnedFd) {
    // SAFETY: The closure makes one system call, which neither allocates nor takes a lock.
    unsafe { command.pre_exec(move || Ok(fcntl_setfd(&descriptor, FdFlags::empty())?)) };
}

/// A copy of a descriptor that was [passed on](pass_on) to this process. Its children inherit neither.
#[expect(unsafe_code, reason = "descriptors that this process has inherited have no owner")]
pub fn inherited(number: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: These calls close nothing and touch no memory. They fail if the number is no descriptor.
    let copy = unsafe {
        libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC);
        libc::fcntl(number, libc::F_DUPFD_CLOEXEC, 0)
    };
    if copy < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: The descriptor is new, so it has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(copy) })
}
