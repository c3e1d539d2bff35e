//! Which system calls can be held, and what an interruption does to a call.

use libc::c_long;
use rashomon_linux::ptrace::SystemCall;

/// The argument that says which file a call acts on.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject {
    None,
    /// The first argument is a file descriptor.
    Descriptor,
    /// The argument with this index points to a path.
    Path(usize),
}

/// A system call through which threads or processes can affect each other.
#[derive(Debug)]
pub(super) struct Holdable {
    number: c_long,
    constant: &'static str,
    pub(super) subject: Subject,
}

macro_rules! holdable {
    ($($subject:expr => $($call:ident)*;)*) => {
        &[$($(
            #[cfg(target_arch = "x86_64")]
            Holdable { number: libc::$call, constant: stringify!($call), subject: $subject },
        )*)*]
    };
}

const HOLDABLE: &[Holdable] = holdable! {
    Subject::Path(0) => SYS_open SYS_creat SYS_stat SYS_lstat SYS_access SYS_readlink SYS_truncate SYS_rename
        SYS_link SYS_symlink SYS_symlinkat SYS_unlink SYS_mkdir SYS_rmdir SYS_execve;
    Subject::Path(1) => SYS_openat SYS_openat2 SYS_newfstatat SYS_statx SYS_faccessat SYS_faccessat2
        SYS_readlinkat SYS_renameat SYS_renameat2 SYS_linkat SYS_unlinkat SYS_mkdirat;
    Subject::Descriptor => SYS_read SYS_readv SYS_pread64 SYS_preadv SYS_preadv2 SYS_write SYS_writev
        SYS_pwrite64 SYS_pwritev SYS_pwritev2 SYS_sendfile SYS_copy_file_range SYS_lseek SYS_fstat
        SYS_getdents64 SYS_ftruncate SYS_fallocate SYS_fsync SYS_fdatasync SYS_sync_file_range SYS_flock
        SYS_fcntl SYS_close;
    Subject::None => SYS_connect SYS_accept SYS_accept4 SYS_shutdown SYS_sendto SYS_sendmsg SYS_sendmmsg
        SYS_recvfrom SYS_recvmsg SYS_recvmmsg SYS_epoll_ctl SYS_io_submit SYS_io_uring_enter SYS_mmap
        SYS_munmap SYS_mremap SYS_msync SYS_futex SYS_semop SYS_semtimedop SYS_sched_yield SYS_nanosleep
        SYS_clock_nanosleep SYS_clone SYS_clone3 SYS_fork SYS_vfork SYS_kill SYS_wait4;
};

impl Holdable {
    pub(super) fn of(call: &SystemCall) -> Option<&'static Holdable> {
        HOLDABLE.iter().find(|holdable| holdable.number == call.number)
    }

    pub(super) fn name(&self) -> &'static str {
        &self.constant["SYS_".len()..]
    }
}

/// The names of the system calls before which `preempt` can hold a thread.
pub fn holdable_calls() -> Vec<&'static str> {
    HOLDABLE.iter().map(Holdable::name).collect()
}

/// What happens if a call is woken although no signal handler runs. See signal(7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The kernel continues the call.
    Harmless,
    /// The call may fail with `EINTR`. Calls on sockets do so if the socket has a timeout.
    Fails,
    /// The call fails, and repeating it would start its timeout again.
    LosesTimeout,
    /// The call may fail, or return after a part of its data.
    CutsShort,
}

impl Interruption {
    pub(super) fn of(&SystemCall { number, arguments, .. }: &SystemCall) -> Interruption {
        let wait = |has_timeout| if has_timeout { Interruption::LosesTimeout } else { Interruption::Fails };
        let waits_for_all = |flags: u64| flags as i32 & libc::MSG_WAITALL != 0;
        match number {
            #[cfg(target_arch = "x86_64")]
            libc::SYS_epoll_wait => wait(arguments[3] as i32 > 0),
            libc::SYS_epoll_pwait => wait(arguments[3] as i32 > 0),
            libc::SYS_epoll_pwait2 | libc::SYS_semtimedop => wait(arguments[3] != 0),
            libc::SYS_rt_sigtimedwait => wait(arguments[2] != 0),
            libc::SYS_recvfrom if waits_for_all(arguments[3]) => Interruption::CutsShort,
            libc::SYS_recvmsg if waits_for_all(arguments[2]) => Interruption::CutsShort,
            libc::SYS_io_getevents | libc::SYS_io_uring_enter => wait(arguments[4] != 0),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_sendfile => Interruption::CutsShort,
            libc::SYS_write
            | libc::SYS_writev
            | libc::SYS_pwritev2
            | libc::SYS_sendto
            | libc::SYS_sendmsg
            | libc::SYS_sendmmsg
            | libc::SYS_splice
            | libc::SYS_copy_file_range
            | libc::SYS_getrandom => Interruption::CutsShort,
            libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_preadv2
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg
            | libc::SYS_recvmmsg
            | libc::SYS_accept
            | libc::SYS_accept4
            | libc::SYS_connect
            | libc::SYS_semop => Interruption::Fails,
            _ => Interruption::Harmless,
        }
    }
}

/// Whether a call that an interruption can harm may replace the signal mask while it waits.
pub(super) fn sets_signal_mask(call: &SystemCall) -> bool {
    matches!(call.number, libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 | libc::SYS_io_uring_enter)
        && call.arguments[4] != 0
}
