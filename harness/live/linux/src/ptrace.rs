//! Stops and inspects single threads of other processes.
//!
//! Only the thread that has seized a [`Tracee`] can act on it. When that thread ends, its tracees are
//! detached. Most requests need a stopped tracee, and fail with `ESRCH` if it was killed meanwhile.

#![expect(unsafe_code, reason = "no safe wrapper of ptrace exists among the dependencies")]

use std::io;

use libc::c_long;
use rustix::process::{Pid, WaitOptions, WaitStatus, waitpid};

// The requests of `linux/ptrace.h`. Their types in `libc` differ between glibc and musl.
const POKEUSER: c_long = 6;
const CONT: c_long = 7;
const DETACH: c_long = 17;
const SYSCALL: c_long = 24;
const GETEVENTMSG: c_long = 0x4201;
const GETREGSET: c_long = 0x4204;
const SEIZE: c_long = 0x4206;
const INTERRUPT: c_long = 0x4207;
const GETSIGMASK: c_long = 0x420a;
const SETSIGMASK: c_long = 0x420b;

/// `PTRACE_EVENTMSG_SYSCALL_ENTRY`.
const ENTRY: u64 = 1;

// Positions in `user_regs_struct` of x86-64.
const REGISTERS: usize = 27;
const RESULT: usize = 10;
const NUMBER: usize = 15;
const ARGUMENTS: [usize; 6] = [14, 13, 12, 7, 9, 8];

/// A traced thread, by its id in the PID namespace of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tracee(pub i32);

/// Why a tracee has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// A system call is about to begin.
    Entry,
    /// A system call is about to return.
    Exit,
    /// This signal is about to be delivered. It is lost unless the tracer passes it on.
    Signal(i32),
    /// A signal such as SIGSTOP has stopped the whole process.
    Group,
    /// The tracee was interrupted, is new, or its process got SIGCONT.
    Interrupt,
    /// The tracee has started a thread or process, and is still in that call.
    Fork,
    /// The tracee has executed a program, and is still in that call. It now has the id of the main thread.
    Exec,
}

/// The system call at which a tracee has stopped.
#[derive(Clone, Copy, Debug)]
pub struct SystemCall {
    /// The number of the call; negative if the tracee is in none.
    pub number: c_long,
    /// The arguments.
    pub arguments: [u64; 6],
    /// The result or the negated error number, once the call has ended.
    pub result: i64,
}

impl Tracee {
    /// An option that kills the tracee when its tracer ends.
    pub const KILL_ON_EXIT: i32 = libc::PTRACE_O_EXITKILL;
    /// The options that [`Tracee::stop`] needs. They also seize new threads and processes.
    pub const FOLLOW: i32 = libc::PTRACE_O_TRACESYSGOOD
        | libc::PTRACE_O_TRACECLONE
        | libc::PTRACE_O_TRACEFORK
        | libc::PTRACE_O_TRACEVFORK
        | libc::PTRACE_O_TRACEEXEC;

    /// Begins to trace a thread, without stopping it.
    pub fn seize(thread: i32, options: i32) -> io::Result<Tracee> {
        Tracee(thread).request(SEIZE, 0, options as usize).map(|()| Tracee(thread))
    }

    /// Asks the tracee to stop. Like a signal, this wakes it from a system call.
    pub fn interrupt(self) -> io::Result<()> {
        self.request(INTERRUPT, 0, 0)
    }

    /// Waits until the tracee has stopped or ended.
    pub fn wait(self) -> io::Result<()> {
        rustix::io::retry_on_intr(|| waitpid(Pid::from_raw(self.0), WaitOptions::empty()))?;
        Ok(())
    }

    /// Interprets a status that `wait` has returned for the tracee. `None` if the tracee has ended.
    pub fn stop(self, status: WaitStatus) -> io::Result<Option<Stop>> {
        const AT_CALL: i32 = libc::SIGTRAP | 0x80;
        let Some(signal) = status.stopping_signal() else { return Ok(None) };
        Ok(Some(match (status.as_raw() >> 16, signal) {
            (0, AT_CALL) if self.exchange(GETEVENTMSG, 0)? == ENTRY => Stop::Entry,
            (0, AT_CALL) => Stop::Exit,
            (0, _) => Stop::Signal(signal),
            (libc::PTRACE_EVENT_STOP, libc::SIGTRAP) => Stop::Interrupt,
            (libc::PTRACE_EVENT_STOP, _) => Stop::Group,
            (libc::PTRACE_EVENT_EXEC, _) => Stop::Exec,
            _ => Stop::Fork,
        }))
    }

    /// Delivers `signal` unless it is 0, and lets the tracee run until a system call begins or ends.
    pub fn resume(self, signal: i32) -> io::Result<()> {
        self.request(SYSCALL, 0, signal as usize)
    }

    /// Like [`Tracee::resume`], but the tracee does not stop at system calls.
    pub fn run_freely(self, signal: i32) -> io::Result<()> {
        self.request(CONT, 0, signal as usize)
    }

    /// Delivers `signal` unless it is 0, and ends the tracing. At [`Stop::Entry`], this interrupts the call.
    pub fn detach(self, signal: i32) -> io::Result<()> {
        self.request(DETACH, 0, signal as usize)
    }

    /// The current system call. `None` unless the tracee is a program for x86-64.
    pub fn call(self) -> io::Result<Option<SystemCall>> {
        let mut words = [0_u64; REGISTERS];
        let mut buffer = libc::iovec { iov_base: words.as_mut_ptr().cast(), iov_len: size_of_val(&words) };
        let set = c_long::from(libc::NT_PRSTATUS);
        // SAFETY: the kernel writes at most `iov_len` bytes to `words`, and their number to `buffer`.
        check(unsafe { libc::syscall(libc::SYS_ptrace, GETREGSET, self.id(), set, &raw mut buffer) })?;
        Ok((cfg!(target_arch = "x86_64") && buffer.iov_len == size_of_val(&words)).then(|| SystemCall {
            number: words[NUMBER] as c_long,
            arguments: ARGUMENTS.map(|position| words[position]),
            result: words[RESULT] as i64,
        }))
    }

    /// Replaces the result of the call that [`Tracee::call`] has returned.
    pub fn set_result(self, result: i64) -> io::Result<()> {
        self.request(POKEUSER, RESULT * size_of::<u64>(), result as usize)
    }

    /// The signals that the tracee blocks. The lowest bit stands for signal 1.
    pub fn signal_mask(self) -> io::Result<u64> {
        self.exchange(GETSIGMASK, 0)
    }

    /// Replaces the signals that the tracee blocks.
    pub fn set_signal_mask(self, mask: u64) -> io::Result<()> {
        self.exchange(SETSIGMASK, mask).map(drop)
    }

    fn id(self) -> c_long {
        self.0.into()
    }

    /// Makes a request whose arguments are numbers.
    fn request(self, request: c_long, address: usize, data: usize) -> io::Result<()> {
        // SAFETY: these requests access no memory of this process.
        check(unsafe { libc::syscall(libc::SYS_ptrace, request, self.id(), address, data) })
    }

    /// Makes a request that reads or writes one word.
    fn exchange(self, request: c_long, mut word: u64) -> io::Result<u64> {
        // SAFETY: these requests access at most the eight bytes of `word`.
        check(unsafe {
            libc::syscall(libc::SYS_ptrace, request, self.id(), size_of::<u64>(), &raw mut word)
        })?;
        Ok(word)
    }
}

fn check(result: c_long) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
