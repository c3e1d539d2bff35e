//! Checks which kinds of disk this host supports, and acquires the privileges for them.

use std::io;
use std::sync::OnceLock;

use rashomon_core::DiskKind;
use rashomon_disk::Rules;
use rashomon_linux::namespace::own_mounts;
use rashomon_process::{Unsupported, privileges};
use rustix::thread::{CapabilitySet, capabilities};

use super::ext4::Ext4;
use crate::supervisor::check_slow_disks;

/// The default kind of disk, or ext4 if only ext4 works on this host. See [`check_disk`].
pub fn best_disk() -> DiskKind {
    [DiskKind::Default, DiskKind::Ext4].into_iter().find(|kind| check_disk(*kind).is_ok()).unwrap_or_default()
}

/// Checks that disks of this kind will work after [`acquire_disk`]. Without privileges, the first call must
/// be made while this process has a single thread.
pub fn check_disk(kind: DiskKind) -> Result<(), Unsupported> {
    if kind == DiskKind::Ext4 { Ext4::check().map_err(Unsupported::Disks) } else { check_fuse() }
}

/// Enters a user namespace if this process needs one to mount disks of this kind. This process must have a
/// single thread.
pub fn acquire_disk(kind: DiskKind) -> io::Result<()> {
    if kind != DiskKind::Ext4 && !may_mount() && check_fuse().is_ok() {
        privileges::acquire()?;
    }
    Ok(())
}

pub(super) fn rules(kind: DiskKind) -> Option<Rules> {
    match kind {
        DiskKind::Default => Some(Rules::Default),
        DiskKind::Strict => Some(Rules::Strict),
        DiskKind::Ext4 => None,
    }
}

/// Checks that the disks that use FUSE work here. See [`check_disk`].
pub fn check_fuse() -> Result<(), Unsupported> {
    static RESULT: OnceLock<Result<(), Unsupported>> = OnceLock::new();
    let check = || {
        try_fuse().map_err(|error| Unsupported::Disks(format!("the disk of a node needs FUSE: {error}")))?;
        // The kernel does not pass `sync` and `syncfs` to a FUSE disk, so the harness needs seccomp to see
        // these calls.
        check_slow_disks()
    };
    RESULT.get_or_init(check).clone()
}

fn try_fuse() -> io::Result<()> {
    rashomon_disk::open_device().map_err(|error| {
        io::Error::other(format!(
            "{error}; give this user access to the device, in a container with `--device /dev/fuse`"
        ))
    })?;
    // This test mount needs no cleanup, because it disappears with its private mount namespace.
    let mount = || {
        let mounted = own_mounts().and_then(|()| rashomon_disk::mount("/proc".as_ref()));
        mounted.map(drop).map_err(|error| io::Error::other(format!("mounting is not allowed: {error}")))
    };
    if may_mount() {
        std::thread::spawn(mount).join().unwrap_or_else(|_| Err(io::Error::other("a thread has panicked")))
    } else if rustix::process::geteuid().is_root() {
        // In a user namespace, root could not switch to the `user` of a program.
        Err(io::Error::other("root may not mount; grant it SYS_ADMIN, or run as an ordinary user"))
    } else {
        rashomon_linux::try_in_child(move || privileges::acquire().and_then(|_| mount()))
    }
}

fn may_mount() -> bool {
    capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::SYS_ADMIN))
}
