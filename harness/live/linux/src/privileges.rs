//! What a process may do: its user, its capabilities and its resource limits.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{Mode, OFlags, open};
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{
    self, CapabilitiesSecureBits, CapabilitySet, CapabilitySets, capabilities,
    configure_capability_in_ambient_set, set_capabilities,
};

/// Whether this process may create namespaces and network devices.
pub fn is_privileged() -> bool {
    let needed = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN;
    capabilities(None).is_ok_and(|sets| sets.effective.contains(needed))
}

/// Takes all capabilities from the calling thread, for good. Other threads keep theirs.
pub fn drop_capabilities() -> io::Result<()> {
    let none = CapabilitySet::empty();
    Ok(set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none })?)
}

/// Lets a command keep the capabilities of this process. Without root, executing a program drops them.
pub fn keep_capabilities(command: &mut Command) {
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

/// Makes a command run as this user and group. With `reads_all`, it may still read every file.
pub fn change_user(command: &mut Command, uid: u32, gid: u32, reads_all: bool) {
    let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
    let change = move || {
        let mut sets = capabilities(None)?;
        // A container may lack the capability. Then the program reports the folder that it cannot open.
        if reads_all && sets.permitted.contains(CapabilitySet::DAC_READ_SEARCH | CapabilitySet::SETPCAP) {
            // Executing the program drops all capabilities but the ambient one.
            thread::set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
            sets.inheritable = CapabilitySet::DAC_READ_SEARCH;
            set_capabilities(None, sets)?;
            configure_capability_in_ambient_set(CapabilitySet::DAC_READ_SEARCH, true)?;
        }
        thread::set_thread_groups(&[])?;
        thread::set_thread_res_gid(gid, gid, gid)?;
        Ok(thread::set_thread_res_uid(uid, uid, uid)?)
    };
    #[expect(unsafe_code, reason = "only the new process itself can change its user and keep a capability")]
    // SAFETY: Between fork and exec only system calls are allowed. These functions make one each, and
    // allocate nothing.
    unsafe {
        command.pre_exec(change);
    }
}

/// Makes a command run under these ids in a user namespace, where they stand for those of root. This is for a
/// root that has no other ids.
pub fn pose_as_user(command: &mut Command, uid: u32, gid: u32) {
    let files = [
        (c"/proc/self/setgroups", "deny".to_owned()),
        (c"/proc/self/uid_map", format!("{uid} 0 1")),
        (c"/proc/self/gid_map", format!("{gid} 0 1")),
    ];
    let pose = move || {
        crate::namespace::new_user_namespace()?;
        for (path, text) in &files {
            rustix::io::write(open(*path, OFlags::WRONLY, Mode::empty())?, text.as_bytes())?;
        }
        Ok(())
    };
    #[expect(unsafe_code, reason = "only a process with one thread can enter a user namespace")]
    // SAFETY: Between fork and exec only system calls are allowed. These functions make one each, and
    // allocate nothing.
    unsafe {
        command.pre_exec(pose);
    }
}

/// A resource limit: its number for `setrlimit`, the soft limit and the hard limit.
pub type Limit = (u32, u64, u64);

/// Sets a resource limit. If this process may not raise the hard limit, the current hard limit is used.
#[expect(unsafe_code, reason = "rustix cannot name a resource by its number")]
pub fn set_limit((resource, soft, hard): Limit) -> io::Result<()> {
    let set = |hard: u64| {
        let limit = libc::rlimit { rlim_cur: soft.min(hard), rlim_max: hard };
        // SAFETY: The kernel reads one `rlimit`, which outlives the call.
        unsafe { libc::setrlimit(resource as _, &raw const limit) == 0 }
    };
    let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: The kernel writes one `rlimit`, which outlives the call.
    let is_set = set(hard)
        || unsafe { libc::getrlimit(resource as _, &raw mut old) } == 0 && set(old.rlim_max.min(hard));
    if is_set { Ok(()) } else { Err(io::Error::last_os_error()) }
}
