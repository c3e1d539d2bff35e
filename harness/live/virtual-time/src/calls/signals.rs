//! Signals. The kernel sends them, but they stay pending while a thread is parked. So a wait that a signal
//! would interrupt must get that answer from here.

use std::fs;
use std::io::{self, PipeWriter, Write};
use std::os::fd::{AsFd, AsRawFd};

use procfs_core::process::Status;
use rustix::fs::fstat;
use rustix::io::{Errno, ioctl_fionbio};
use rustix::process::{Signal, pidfd_send_signal};

use super::{Begun, Call, returns};
use crate::processes::Process;
use crate::threads::{Answer, Awaited, Interruption, Thread, Wait};
use crate::{Obstacle, Scheduler, inspect};

/// The kernel's `ERESTARTSYS`. A thread that has a signal turns it into `EINTR`, or makes its call again.
const RESTART: Errno = Errno::from_raw_os_error(512);

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The signals without a handler that do not end a process at once. Some stop it or are ignored, and the
/// others need a thread to write a core dump.
const NOT_FATAL: u64 = bit(libc::SIGCHLD)
    | bit(libc::SIGCONT)
    | bit(libc::SIGURG)
    | bit(libc::SIGWINCH)
    | bit(libc::SIGSTOP)
    | bit(libc::SIGTSTP)
    | bit(libc::SIGTTIN)
    | bit(libc::SIGTTOU)
    | bit(libc::SIGABRT)
    | bit(libc::SIGBUS)
    | bit(libc::SIGFPE)
    | bit(libc::SIGILL)
    | bit(libc::SIGQUIT)
    | bit(libc::SIGSEGV)
    | bit(libc::SIGSYS)
    | bit(libc::SIGTRAP)
    | bit(libc::SIGXCPU)
    | bit(libc::SIGXFSZ);

/// A signal that a process may have got.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    pub(crate) process: u32,
    /// Its number, or 0 if that is not known.
    pub(crate) signal: i32,
    /// The id by which the process knows the sender.
    pub(crate) sender: i32,
    pub(crate) is_for_thread: bool,
}

impl Sent {
    pub(crate) fn new(process: u32, signal: i32) -> Sent {
        Sent { process, signal, sender: 0, is_for_thread: false }
    }
}

/// The pipe that stands for a `signalfd`. A copy of a real one would show the signals of the harness.
#[derive(Debug)]
pub(crate) struct SignalPipe {
    writer: PipeWriter,
    signals: u64,
}

pub(super) fn send(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Signal.into())
}

/// Notes the signal of a call that is about to be answered.
pub(super) fn deliver(scheduler: &mut Scheduler, call: Call) -> Answer {
    const TKILL: i64 = 200;
    const TGKILL: i64 = 234;
    const RT_TGSIGQUEUEINFO: i64 = 297;
    const PIDFD_SEND_SIGNAL: i64 = 424;
    let Some(own) = scheduler.process(call.process) else { return Answer::Execute };
    let (number, id) = (call.pending.call, call.int(0));
    let signal = call.int(if matches!(number, TGKILL | RT_TGSIGQUEUEINFO) { 2 } else { 1 });
    let of_pidfd = (number == PIDFD_SEND_SIGNAL).then(|| process_of_pidfd(scheduler, call)).flatten();
    let is_target = |other: &&Process| match (number, id) {
        (PIDFD_SEND_SIGNAL, _) => Some(other.id) == of_pidfd,
        (TKILL, _) => other.id == own.id,
        (_, 1..) => own.id_of(other) == Some(id),
        (_, 0) => own.id_of(other).is_some() && own.group_of(other) == own.group_of(own),
        (_, -1) => other.id != own.id && own.id_of(other).is_some_and(|id| id > 1),
        _ => own.group_of(other) == id.checked_neg(),
    };
    let is_for_thread = matches!(number, TKILL | TGKILL | RT_TGSIGQUEUEINFO);
    let to = |target: &Process| Sent {
        process: target.id,
        signal,
        sender: target.id_of(own).unwrap_or(0),
        is_for_thread,
    };
    let all: Vec<Sent> = scheduler.processes.iter().filter(is_target).map(to).collect();
    if matches!(signal, libc::SIGSTOP | libc::SIGCONT) {
        for thread in scheduler
            .threads
            .iter_mut()
            .filter(|thread| all.iter().any(|sent| sent.process == thread.process))
        {
            thread.is_stopped = signal == libc::SIGSTOP;
        }
    }
    if signal == libc::SIGSTOP && !all.is_empty() {
        return Answer::Return(0);
    }
    if signal != 0 {
        scheduler.signals.extend(all);
    }
    Answer::Execute
}

/// The process that the descriptor in the first argument stands for.
fn process_of_pidfd(scheduler: &Scheduler, call: Call) -> Option<u32> {
    let pidfd = scheduler.descriptor(call.process, call.int(0)).ok()?;
    let info = fs::read_to_string(format!("/proc/thread-self/fdinfo/{}", pidfd.as_raw_fd())).ok()?;
    info.lines().find_map(|line| line.strip_prefix("Pid:")?.trim().parse().ok())
}

pub(super) fn pause(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Wait::new(Awaited::Signal(0), None, Interruption::Fails))
}

pub(super) fn rt_sigsuspend(_: &mut Scheduler, call: Call) -> Begun {
    let [mask] = call.read_words(call.argument(0))?;
    Ok(Wait::new(Awaited::Signal(0), None, Interruption::Masked(mask)))
}

pub(super) fn rt_sigtimedwait(scheduler: &mut Scheduler, call: Call) -> Begun {
    let [set] = call.read_words(call.argument(0))?;
    if inspect::status(call.thread).is_some_and(|status| pending(&status) & set != 0) {
        return Ok(Answer::Execute.into());
    }
    let deadline = call.timeout(2)?.map(|time| scheduler.clock.after(time));
    let wait = Wait::new(Awaited::Signal(set), deadline, Interruption::Fails);
    Ok(Wait { at_deadline: Answer::Fail(Errno::AGAIN), ..wait })
}

/// `signalfd` and `signalfd4`.
pub(super) fn signalfd(scheduler: &mut Scheduler, call: Call) -> Begun {
    const SIGNALFD4: i64 = 289;
    let [signals] = call.read_words(call.argument(1))?;
    let number = if call.int(0) == -1 {
        let flags = if call.pending.call == SIGNALFD4 { call.int(3) } else { 0 };
        let (reader, writer) = io::pipe().map_err(Obstacle::Io)?;
        ioctl_fionbio(&reader, flags & libc::SFD_NONBLOCK != 0)?;
        ioctl_fionbio(&writer, true)?;
        scheduler
            .process_mut(call.process)
            .ok_or(Errno::SRCH)?
            .signal_pipes
            .push(SignalPipe { writer, signals });
        scheduler.observer.add_descriptor(call.pending, reader.as_fd(), flags & libc::SFD_CLOEXEC != 0)?
    } else {
        let inode = fstat(scheduler.descriptor(call.process, call.int(0))?)?.st_ino;
        let mut pipes = scheduler.process_mut(call.process).ok_or(Errno::SRCH)?.signal_pipes.iter_mut();
        let pipe = pipes.find(|pipe| fstat(&pipe.writer).is_ok_and(|status| status.st_ino == inode));
        pipe.ok_or(Errno::INVAL)?.signals = signals;
        call.int(0)
    };
    let waiting = inspect::status(call.thread).map_or(0, |status| pending(&status) & signals);
    scheduler.signals.extend(
        (1..=64).filter(|signal| waiting & bit(*signal) != 0).map(|signal| Sent::new(call.process, signal)),
    );
    returns(number.into())
}

impl Scheduler {
    /// Waits for the processes that a signal ends, and wakes the threads that one may interrupt.
    pub(crate) fn notice_signals(&mut self) -> Result<(), Obstacle> {
        for sent in std::mem::take(&mut self.signals) {
            // Each thread shows the signals of its whole process.
            let threads = self.threads_of(sent.process).take(if sent.is_for_thread { usize::MAX } else { 1 });
            let statuses: Vec<Option<Status>> = threads.map(|thread| inspect::status(thread.id)).collect();
            if statuses.iter().any(|status| status.as_ref().is_none_or(is_ending)) {
                // The kernel leaves the end to a thread if all of them have another signal pending. The call
                // fails if the process is gone, and does not change the status of one that is ending.
                let _ =
                    self.process(sent.process).map(|process| pidfd_send_signal(&process.pidfd, Signal::KILL));
                self.await_end(sent.process)?;
                continue;
            }
            let all = |signals: fn(&Status) -> u64| {
                statuses.iter().flatten().map(signals).fold(0, |all, set| all | set)
            };
            self.write_to_signal_pipe(sent, all(|status| pending(status) & status.sigblk));
            let threads = self.threads.iter_mut().filter(|thread| thread.process == sent.process);
            for wait in threads.filter_map(Thread::wait_mut) {
                if wait.interruption != Interruption::Never && all(pending) != 0 {
                    (wait.is_woken, wait.may_have_signal) = (true, true);
                }
                wait.is_woken |= matches!(wait.awaited, Awaited::Child(_));
            }
        }
        Ok(())
    }

    /// Reports a signal to the `signalfd` that wants it, if it is among the `blocked` ones. It stays pending.
    fn write_to_signal_pipe(&mut self, Sent { process, signal, sender, .. }: Sent, blocked: u64) {
        let Some(process) = self.process_mut(process).filter(|_| (1..=64).contains(&signal)) else { return };
        // A `signalfd_siginfo` begins with the signal, an error, a code and the sender.
        let code = if signal == libc::SIGCHLD { libc::CLD_EXITED } else { libc::SI_USER };
        let mut record = [signal, 0, code, sender].map(i32::to_ne_bytes).concat();
        record.resize(size_of::<libc::signalfd_siginfo>(), 0);
        // A full pipe loses nothing that matters, since equal signals merge.
        process.signal_pipes.retain_mut(|pipe| {
            pipe.signals & blocked & bit(signal) == 0
                || !pipe.writer.write(&record).is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
        });
    }
}

fn pending(status: &Status) -> u64 {
    status.sigpnd | status.shdpnd
}

fn is_ending(status: &Status) -> bool {
    let harmless = status.sigblk | status.sigign | status.sigcgt | NOT_FATAL;
    status.state.starts_with(['Z', 'X']) || pending(status) & !harmless != 0
}

/// The answer to a call that a pending signal ends, if there is such a signal.
pub(super) fn interruption(
    scheduler: &Scheduler,
    call: Call,
    wait: &Wait,
) -> Result<Option<Answer>, Obstacle> {
    let Some(status) = wait.may_have_signal.then(|| inspect::status(call.thread)).flatten() else {
        return Ok(None);
    };
    if matches!(wait.awaited, Awaited::Signal(set) if pending(&status) & set != 0) {
        return Ok(Some(Answer::Execute));
    }
    if let Interruption::Masked(mask) = wait.interruption {
        // The real call replaces the mask, and then returns at once.
        return Ok((pending(&status) & !mask != 0).then_some(Answer::Execute));
    }
    let receivers = if status.sigpnd & !status.sigblk == 0 {
        receivers(scheduler, call.process, status.shdpnd & !status.sigblk)
    } else {
        vec![call.thread]
    };
    Ok(match wait.interruption {
        _ if !receivers.contains(&call.thread) => None,
        Interruption::Restarts if receivers.len() == 1 => Some(Answer::Fail(RESTART)),
        // Another thread may have the signal, and every caller of a futex expects this error.
        Interruption::Restarts if wait.needs_certainty() => {
            return Err(Obstacle::Unsupported(
                "a signal that its main thread blocks, and several others accept",
            ));
        }
        _ => Some(Answer::Fail(Errno::INTR)),
    })
}

/// The threads that the kernel may have chosen for these signals of a whole process.
fn receivers(scheduler: &Scheduler, process: u32, signals: u64) -> Vec<u32> {
    if signals == 0 {
        return Vec::new();
    }
    let threads = || scheduler.threads_of(process).map(|thread| thread.id);
    let accepts = |thread: &u32| inspect::status(*thread).is_some_and(|status| signals & !status.sigblk != 0);
    let parent = scheduler.process(process).map(|process| process.bereaved);
    let parent = parent.filter(|parent| signals == bit(libc::SIGCHLD) && threads().any(|id| id == *parent));
    let preferred = parent.unwrap_or(process);
    if accepts(&preferred) {
        return vec![preferred];
    }
    // A thread that has had a turn since then would have taken the signal.
    let has_waited = |thread: &&Thread| {
        thread.wait().is_none_or(|wait| wait.may_have_signal || wait.interruption == Interruption::Never)
    };
    scheduler.threads_of(process).filter(has_waited).map(|thread| thread.id).filter(accepts).collect()
}
