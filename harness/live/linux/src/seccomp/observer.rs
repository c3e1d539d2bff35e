//! Observes some system calls of a program, without privilege: a seccomp filter blocks each observed call
//! until this process lets it continue. All other system calls pass as usual.

#![expect(unsafe_code, reason = "no safe wrapper of seccomp exists among the dependencies")]

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::time::Duration;

use libc::{
    SECCOMP_FILTER_FLAG_NEW_LISTENER, SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, SECCOMP_IOCTL_NOTIF_ADDFD,
    SECCOMP_IOCTL_NOTIF_RECV, SECCOMP_IOCTL_NOTIF_SEND, SECCOMP_IOCTL_NOTIF_SET_FLAGS, SECCOMP_RET_ALLOW,
    SECCOMP_RET_USER_NOTIF, SECCOMP_USER_NOTIF_FLAG_CONTINUE, seccomp_notif, seccomp_notif_addfd,
    seccomp_notif_resp,
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::program::{Program, Rule};

/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP` of `linux/seccomp.h`.
const SYNC_WAKE_UP: libc::c_ulong = 1;

/// A system call that waits for permission to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingCall {
    id: u64,
    /// The calling thread, in the PID namespace of this process.
    pub thread: u32,
    /// The number of the system call.
    pub call: libc::c_long,
    /// Its arguments. Those that the call does not take have any values.
    pub arguments: [u64; 6],
}

/// What [`Observer::next`] found.
#[derive(Debug, PartialEq, Eq)]
pub enum Observation {
    /// A system call waits.
    Call(PendingCall),
    /// No system call arrived in time.
    Timeout,
    /// Every observed thread has ended.
    End,
}

/// Receives the system calls of all threads with the filter.
#[derive(Debug)]
pub struct Observer {
    listener: OwnedFd,
}

impl Observer {
    /// Installs a filter in this thread. The thread must not make an observed call itself, unless another
    /// thread answers.
    pub fn install(rules: &[Rule]) -> io::Result<Observer> {
        // The calls of 32-bit programs are not observed.
        let mut program = Program::new(SECCOMP_RET_ALLOW);
        for rule in rules {
            program.add(*rule, SECCOMP_RET_USER_NOTIF);
        }
        let flags = SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // With `WAIT_KILLABLE_RECV`, ordinary signals cannot interrupt a system call once the observer has
        // received it. Linux before 5.19 lacks the flag.
        let install = || match program.install(flags | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => program.install(flags),
            result => result,
        };
        let listener = match install() {
            // An unprivileged thread must set `no_new_privs` first.
            Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
                rustix::thread::set_no_new_privs(true)?;
                install()?
            }
            result => result?,
        };
        // SAFETY: the kernel has just created this descriptor for the caller.
        let listener = unsafe { OwnedFd::from_raw_fd(listener) };
        // The thread that waits for a call wakes on the same core, which is faster. Linux before 6.6 does not
        // know this flag.
        // SAFETY: this request takes a number and no address.
        let _ = unsafe { libc::ioctl(listener.as_raw_fd(), SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
        Ok(Observer { listener })
    }

    /// Waits for the next system call, at most for `timeout`.
    pub fn next(&self, timeout: Option<Duration>) -> io::Result<Observation> {
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        let mut ready = [PollFd::new(&self.listener, PollFlags::IN)];
        match poll(&mut ready, timeout.as_ref()) {
            Ok(0) | Err(Errno::INTR) => return Ok(Observation::Timeout),
            Ok(_) if !ready[0].revents().contains(PollFlags::IN) => return Ok(Observation::End),
            Ok(_) => {}
            Err(error) => return Err(error.into()),
        }
        // SAFETY: all fields are numbers, for which zero is valid.
        let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the kernel writes a `seccomp_notif` to the given address during the call.
        let result =
            unsafe { libc::ioctl(self.listener.as_raw_fd(), SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) };
        if result < 0 {
            let error = io::Error::last_os_error();
            return match error.raw_os_error() {
                // A signal has interrupted the system call.
                Some(libc::ENOENT | libc::EINTR) => Ok(Observation::Timeout),
                _ => Err(error),
            };
        }
        Ok(Observation::Call(PendingCall {
            id: call.id,
            thread: call.pid,
            call: call.data.nr.into(),
            arguments: call.data.args,
        }))
    }

    /// Lets a system call continue. Does nothing if a signal has interrupted it.
    pub fn proceed(&self, call: PendingCall) -> io::Result<()> {
        self.answer(seccomp_notif_resp {
            id: call.id,
            val: 0,
            error: 0,
            flags: SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
        })
    }

    /// Fails a system call with `errno`, without executing the call.
    pub fn fail(&self, call: PendingCall, errno: i32) -> io::Result<()> {
        self.answer(seccomp_notif_resp { id: call.id, val: 0, error: -errno, flags: 0 })
    }

    /// Lets a system call return `value`, without executing the call.
    pub fn succeed(&self, call: PendingCall, value: i64) -> io::Result<()> {
        self.answer(seccomp_notif_resp { id: call.id, val: value, error: 0, flags: 0 })
    }

    /// Gives the process of a call a descriptor for `file`, and returns its number. The call keeps waiting.
    pub fn add_descriptor(
        &self,
        call: PendingCall,
        file: BorrowedFd<'_>,
        closes_on_exec: bool,
    ) -> rustix::io::Result<i32> {
        self.set_descriptor(call, file, None, closes_on_exec)
    }

    /// Like [`Observer::add_descriptor`], but replaces the descriptor with this number, if there is one.
    pub fn set_descriptor(
        &self,
        call: PendingCall,
        file: BorrowedFd<'_>,
        number: Option<i32>,
        closes_on_exec: bool,
    ) -> rustix::io::Result<i32> {
        let request = seccomp_notif_addfd {
            id: call.id,
            flags: number.map_or(0, |_| libc::SECCOMP_ADDFD_FLAG_SETFD as u32),
            srcfd: file.as_raw_fd().cast_unsigned(),
            newfd: number.map_or(0, i32::cast_unsigned),
            newfd_flags: if closes_on_exec { libc::O_CLOEXEC.cast_unsigned() } else { 0 },
        };
        rustix::io::retry_on_intr(|| {
            // SAFETY: the kernel reads a `seccomp_notif_addfd` from the given address during the call.
            let number = unsafe {
                libc::ioctl(self.listener.as_raw_fd(), SECCOMP_IOCTL_NOTIF_ADDFD, &raw const request)
            };
            if number < 0 { Err(crate::last_errno()) } else { Ok(number) }
        })
    }

    fn answer(&self, mut answer: seccomp_notif_resp) -> io::Result<()> {
        // SAFETY: the kernel reads a `seccomp_notif_resp` from the given address during the call.
        let result =
            unsafe { libc::ioctl(self.listener.as_raw_fd(), SECCOMP_IOCTL_NOTIF_SEND, &raw mut answer) };
        let error = io::Error::last_os_error();
        if result < 0 && error.raw_os_error() != Some(libc::ENOENT) { Err(error) } else { Ok(()) }
    }
}

impl AsFd for Observer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.listener.as_fd()
    }
}

/// An observer that another process has installed, and whose descriptor it has passed on.
impl From<OwnedFd> for Observer {
    fn from(listener: OwnedFd) -> Observer {
        Observer { listener }
    }
}
