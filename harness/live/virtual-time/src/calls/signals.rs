//! Signals. The kernel sends them, but they stay pending while a thread is parked. So a wait that a signal
//! would interrupt must get that answer from here.

use procfs_core::process::Status;
use rustix::io::Errno;
use rustix::process::{Signal, pidfd_send_signal};

use super::{Begun, Call, unsupported};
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

pub(super) fn send(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Signal.into())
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

/// A copy of such a descriptor would show the signals of the harness.
pub(super) fn signalfd(_: &mut Scheduler, _: Call) -> Begun {
    unsupported("`signalfd`")
}

impl Scheduler {
    /// Waits for the processes that a signal ends, and wakes the threads that one may interrupt.
    pub(crate) fn notice_signals(&mut self) -> Result<(), Obstacle> {
        let is_ending = |thread: &&Thread| inspect::status(thread.id).is_none_or(|status| is_ending(&status));
        while let Some(id) = self.threads.iter().find(is_ending).map(|thread| thread.process) {
            // The kernel leaves the end to a thread if all of them have another signal pending. The call
            // fails if the process is gone, and does not change the status of one that is ending.
            let _ = self.process(id).map(|process| pidfd_send_signal(&process.pidfd, Signal::KILL));
            self.await_end(id)?;
        }
        for wait in self.threads.iter_mut().filter_map(Thread::wait_mut) {
            if wait.interruption != Interruption::Never {
                (wait.is_woken, wait.may_have_signal) = (true, true);
            }
        }
        Ok(())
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
