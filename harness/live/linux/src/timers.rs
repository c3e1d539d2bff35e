//! Lets the timers of another process expire.

#![expect(unsafe_code, reason = "rustix has neither of these calls")]

use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::io::Result;

use crate::last_errno;

/// The request of `linux/timerfd.h`. It needs a kernel with `CONFIG_CHECKPOINT_RESTORE`.
const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;

/// Makes a `timerfd` readable, with this number of expirations.
pub fn set_expirations(timer: BorrowedFd<'_>, count: u64) -> Result<()> {
    // SAFETY: The kernel reads one `u64`, which outlives the call.
    let result = unsafe { libc::ioctl(timer.as_raw_fd(), TFD_IOC_SET_TICKS, &raw const count) };
    if result < 0 { Err(last_errno()) } else { Ok(()) }
}

/// The `siginfo_t` of the signal of a POSIX timer, on a 64-bit machine.
#[repr(C)]
struct TimerSignal {
    number: i32,
    errno: i32,
    code: i32,
    padding: i32,
    timer: i32,
    overrun: i32,
    value: u64,
    rest: [u64; 12],
}

/// Sends the signal of a POSIX timer to a process, or to one of its threads.
pub fn send_signal(process: u32, thread: Option<u32>, number: i32, timer: i32, value: u64) -> Result<()> {
    let signal = TimerSignal {
        number,
        errno: 0,
        code: libc::SI_TIMER,
        padding: 0,
        timer,
        overrun: 0,
        value,
        rest: [0; 12],
    };
    // SAFETY: The kernel reads the 128 bytes of a `siginfo_t`, which outlive the call.
    let result = unsafe {
        match thread {
            Some(thread) => {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, number, &raw const signal)
            }
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, number, &raw const signal),
        }
    };
    if result < 0 { Err(last_errno()) } else { Ok(()) }
}
