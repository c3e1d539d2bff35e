//! The kinds of disk, and what each needs of this machine.

use std::str::FromStr;
use std::sync::OnceLock;
use std::{fmt, io};

use rashomon_disk::Rules;
use rashomon_linux::namespace::own_mounts;
use rustix::thread::{CapabilitySet, capabilities};
use serde::{Deserialize, Serialize};

use super::ext4::Ext4;
use crate::error::Unsupported;
use crate::net::tun;
use crate::supervisor::check_slow_disks;

/// The file system of a program's data folder, if a fault needs one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskKind {
    /// FUSE. A power failure does what it may do on ext4 or XFS.
    #[default]
    Default,
    /// FUSE. A power failure does what POSIX allows.
    Strict,
    /// The real ext4 on a loop device.
    Ext4,
}

impl DiskKind {
    /// The default, or ext4 if only that works here. See [`DiskKind::check`].
    pub fn best() -> DiskKind {
        [DiskKind::Default, DiskKind::Ext4].into_iter().find(|kind| kind.check().is_ok()).unwrap_or_default()
    }

    /// Checks that such disks work after [`DiskKind::acquire`]. Without privileges, the first call must be
    /// made while this process has a single thread.
    pub fn check(self) -> Result<(), Unsupported> {
        if self == DiskKind::Ext4 { Ext4::check().map_err(Unsupported::Disks) } else { check_fuse() }
    }

    /// Enters a user namespace if that enables such disks. This process must have a single thread.
    pub fn acquire(self) -> io::Result<()> {
        if self != DiskKind::Ext4 && !may_mount() && check_fuse().is_ok() {
            tun::acquire()?;
        }
        Ok(())
    }

    pub(super) fn rules(self) -> Option<Rules> {
        match self {
            DiskKind::Default => Some(Rules::Default),
            DiskKind::Strict => Some(Rules::Strict),
            DiskKind::Ext4 => None,
        }
    }
}

impl fmt::Display for DiskKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DiskKind::Default => "default",
            DiskKind::Strict => "strict",
            DiskKind::Ext4 => "ext4",
        })
    }
}

impl FromStr for DiskKind {
    type Err = String;

    fn from_str(text: &str) -> Result<DiskKind, String> {
        let all = [DiskKind::Default, DiskKind::Strict, DiskKind::Ext4];
        let known = all.into_iter().find(|kind| kind.to_string() == text);
        known.ok_or_else(|| format!("unknown disk `{text}`; there are default, strict and ext4"))
    }
}

/// Checks that the disks that use FUSE work here. See [`DiskKind::check`].
pub fn check_fuse() -> Result<(), Unsupported> {
    static RESULT: OnceLock<Result<(), Unsupported>> = OnceLock::new();
    let check = || {
        try_fuse().map_err(|error| Unsupported::Disks(format!("the disk of a node needs FUSE: {error}")))?;
        // Only seccomp reveals the calls of `sync` and `syncfs`.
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
    // The mount ends with the namespace.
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
        rashomon_linux::try_in_child(move || tun::acquire().and_then(|_| mount()))
    }
}

fn may_mount() -> bool {
    capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::SYS_ADMIN))
}
