//! Mounts the file system, and notifies its server of events that FUSE does not forward, such as `sync`.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use rashomon_linux::below::{open_below, walk};
use rustix::fs::OFlags;
use rustix::mount::MountFlags;
use rustix::process::{getegid, geteuid};

use crate::protocol::{IOCTL_START, IOCTL_SYNC, IOCTL_UNSUPPORTED_FALLOCATE};

/// Opens `/dev/fuse`.
pub fn open_device() -> io::Result<File> {
    let device = File::options().read(true).write(true).open("/dev/fuse");
    device.map_err(|error| io::Error::new(error.kind(), format!("/dev/fuse: {error}")))
}

/// Mounts a FUSE file system without a server in the namespace of the calling thread. Returns its device.
pub fn mount(folder: &Path) -> io::Result<File> {
    let device = open_device()?;
    let (fd, user, group) = (device.as_raw_fd(), geteuid().as_raw(), getegid().as_raw());
    let options =
        format!("fd={fd},rootmode=40000,user_id={user},group_id={group},allow_other,default_permissions");
    let flags = MountFlags::NOATIME | MountFlags::NOSUID | MountFlags::NODEV;
    rustix::mount::mount("rashomon", folder, "fuse", flags, Some(CString::new(options)?.as_c_str()))?;
    Ok(device)
}

/// Reports that the program starts now, so later operations are crash points.
pub fn announce_start(root: &Path) -> io::Result<()> {
    ioctl(root, IOCTL_START)
}

/// Reports a mode of `fallocate` that the kernel refuses for FUSE.
pub fn report_unsupported_fallocate(root: &Path) -> io::Result<()> {
    ioctl(root, IOCTL_UNSUPPORTED_FALLOCATE)
}

/// Makes all files durable. This stands in for the system calls `sync` and `syncfs`, which never reach a FUSE
/// server.
pub fn sync(root: &Path) -> io::Result<()> {
    let folder = File::open(root)?;
    // The program may delete files meanwhile.
    for file in walk(&folder).flatten().filter(|found| found.kind.is_file()) {
        // Closing a file sends its dirty mapped pages to the server, and waits for the replies.
        drop(open_below(&folder, &file.path, OFlags::RDONLY));
    }
    ioctl(root, IOCTL_SYNC)
}

#[expect(unsafe_code, reason = "`ioctl` has no safe wrapper")]
fn ioctl(root: &Path, request: u32) -> io::Result<()> {
    let root = File::open(root)?;
    // SAFETY: These requests have no argument.
    let result = unsafe { libc::ioctl(root.as_raw_fd(), request as usize as libc::Ioctl, 0) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
