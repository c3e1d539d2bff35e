//! Refuses the system calls that Docker's default profile refuses.
//!
//! Docker lists the allowed calls. This filter lists the refused calls, and also refuses every call that is
//! newer than its list. So a new kernel gives a container nothing that was not reviewed.

use std::io;

use libc::{SECCOMP_RET_ALLOW, SECCOMP_RET_ERRNO, SECCOMP_RET_KILL_PROCESS, c_long};

use super::program::Condition::{AnyBit, Equals};
use super::program::{Program, Rule};

const FORBIDDEN: u32 = SECCOMP_RET_ERRNO | libc::EPERM as u32;
/// After this error, libraries fall back to an older call.
const NOT_IMPLEMENTED: u32 = SECCOMP_RET_ERRNO | libc::ENOSYS as u32;

/// The newest call that was reviewed: `removexattrat` of Linux 6.13. The calls of the x32 ABI are above it.
const LAST_REVIEWED: u32 = 466;

// The crate `libc` lacks these numbers on some targets.
const KEXEC_FILE_LOAD: c_long = if cfg!(target_arch = "x86_64") { 320 } else { 294 };
const LSM_GET_SELF_ATTR: c_long = 459;
const LSM_SET_SELF_ATTR: c_long = 460;
const LSM_LIST_MODULES: c_long = 461;

const REFUSED: &[c_long] = &[
    // Namespaces and mounts. In a new user namespace, a process would have all capabilities.
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_open_tree,
    libc::SYS_move_mount,
    libc::SYS_mount_setattr,
    libc::SYS_fsopen,
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fspick,
    libc::SYS_open_by_handle_at,
    libc::SYS_sethostname,
    libc::SYS_setdomainname,
    // Keyrings, which a container would share with the user of the machine.
    libc::SYS_add_key,
    libc::SYS_keyctl,
    libc::SYS_request_key,
    // Interfaces that exploits of the kernel often use.
    libc::SYS_bpf,
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    libc::SYS_perf_event_open,
    libc::SYS_userfaultfd,
    // Other processes, and the placement of memory.
    libc::SYS_kcmp,
    libc::SYS_pidfd_getfd,
    libc::SYS_process_madvise,
    libc::SYS_get_mempolicy,
    libc::SYS_set_mempolicy,
    libc::SYS_set_mempolicy_home_node,
    libc::SYS_mbind,
    libc::SYS_migrate_pages,
    libc::SYS_move_pages,
    // The administration of the machine.
    libc::SYS_acct,
    libc::SYS_clock_settime,
    libc::SYS_settimeofday,
    libc::SYS_init_module,
    libc::SYS_finit_module,
    libc::SYS_delete_module,
    libc::SYS_kexec_load,
    KEXEC_FILE_LOAD,
    libc::SYS_reboot,
    libc::SYS_swapon,
    libc::SYS_swapoff,
    libc::SYS_syslog,
    libc::SYS_quotactl,
    libc::SYS_quotactl_fd,
    libc::SYS_fanotify_init,
    libc::SYS_lookup_dcookie,
    libc::SYS_vhangup,
    LSM_GET_SELF_ATTR,
    LSM_SET_SELF_ATTR,
    LSM_LIST_MODULES,
];

/// Access to hardware ports, and obsolete calls.
#[cfg(target_arch = "x86_64")]
const REFUSED_ON_ARCHITECTURE: &[c_long] =
    &[libc::SYS_ioperm, libc::SYS_iopl, libc::SYS_sysfs, libc::SYS_uselib, libc::SYS_ustat];
#[cfg(not(target_arch = "x86_64"))]
const REFUSED_ON_ARCHITECTURE: &[c_long] = &[];

const NEW_NAMESPACES: i32 = libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWUTS;
/// `PER_LINUX32` and `UNAME26`, which only change the result of `uname`.
const HARMLESS_PERSONALITIES: u32 = 0x8 | 0x2_0000;
/// With this argument, `personality` only returns the current value.
const QUERY_PERSONALITY: u32 = u32::MAX;
/// The process id that stands for the caller.
const OWN_PROCESS: u32 = 0;

/// Installs the filter in this thread, which also can no longer gain privileges by executing a program.
pub fn confine() -> io::Result<()> {
    // The calls of 32-bit programs have other numbers, so they would bypass the rules.
    let mut program = Program::new(SECCOMP_RET_KILL_PROCESS);
    program.add_calls_above(LAST_REVIEWED, NOT_IMPLEMENTED);
    // The flags of `clone3` are in memory, which a filter cannot read.
    program.add(Rule { call: libc::SYS_clone3, argument: None }, NOT_IMPLEMENTED);
    for &call in REFUSED.iter().chain(REFUSED_ON_ARCHITECTURE) {
        program.add(Rule { call, argument: None }, FORBIDDEN);
    }
    for (call, position, condition, action) in [
        (libc::SYS_clone, 0, AnyBit(NEW_NAMESPACES as u32), FORBIDDEN),
        (libc::SYS_personality, 0, Equals(QUERY_PERSONALITY), SECCOMP_RET_ALLOW),
        (libc::SYS_personality, 0, AnyBit(!HARMLESS_PERSONALITIES), FORBIDDEN),
        // These sockets reach the hypervisor and the kernel's ciphers from any network namespace.
        (libc::SYS_socket, 0, Equals(libc::AF_VSOCK as u32), FORBIDDEN),
        (libc::SYS_socket, 0, Equals(libc::AF_ALG as u32), FORBIDDEN),
        // A container sees its supervisors. It must not make them write a core dump to the host.
        (libc::SYS_prlimit64, 0, Equals(OWN_PROCESS), SECCOMP_RET_ALLOW),
        (libc::SYS_prlimit64, 1, Equals(rustix::process::Resource::Core as u32), FORBIDDEN),
        // These requests type into a terminal. Unlike in Docker, a command may have the user's own terminal.
        (libc::SYS_ioctl, 1, Equals(libc::TIOCSTI as u32), FORBIDDEN),
        (libc::SYS_ioctl, 1, Equals(libc::TIOCLINUX as u32), FORBIDDEN),
    ] {
        program.add(Rule { call, argument: Some((position, condition)) }, action);
    }
    rustix::thread::set_no_new_privs(true)?;
    program.install(0).map(drop)
}
