//! The system call by which a harness in virtual time talks to its scheduler.
//!
//! It is a `clock_gettime` for a clock that no kernel has, with the address and the length of a request.

#![expect(unsafe_code, reason = "no library has this call")]

use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;
use std::sync::LazyLock;

/// The id of that clock.
pub const REQUEST: u32 = crate::vdso::MARK + 1;

/// Whether this process belongs to a harness in virtual time.
pub fn is_active() -> bool {
    static IS_ACTIVE: LazyLock<bool> = LazyLock::new(|| ask(&[]).is_ok());
    *IS_ACTIVE
}

/// Sends a request whose answer is a number.
pub fn ask(request: &[u8]) -> io::Result<u64> {
    // SAFETY: The scheduler only reads the request. The kernel refuses the id, and writes nothing.
    let answer = unsafe { libc::syscall(libc::SYS_clock_gettime, REQUEST, request.as_ptr(), request.len()) };
    u64::try_from(answer).map_err(|_| io::Error::last_os_error())
}

/// Sends a request whose answer is a new descriptor.
pub fn ask_for_file(request: &[u8]) -> io::Result<File> {
    // SAFETY: The scheduler has just added this descriptor for the caller.
    ask(request).map(|number| unsafe { File::from_raw_fd(number as i32) })
}
