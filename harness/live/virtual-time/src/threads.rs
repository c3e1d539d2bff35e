//! The threads of a program, and what each waits for.
//!
//! All ids are those of the harness's PID namespace. They differ between runs, so nothing may depend on their
//! order.

use rustix::io::Errno;

use crate::calls::Call;
use crate::calls::descriptors::Watch;
use crate::calls::futex::Futex;
use crate::calls::processes::Children;
use crate::calls::sockets::tcp::Completion;
use crate::clock::{Clock, Deadline};

#[derive(Debug)]
pub(crate) struct Thread {
    pub(crate) id: u32,
    pub(crate) process: u32,
    pub(crate) state: State,
    /// How many very short waits it has made since its last long one.
    pub(crate) restlessness: u32,
    /// Whether its last call was a `vfork`.
    pub(crate) is_in_vfork: bool,
    /// Whether `SIGSTOP` keeps it from getting turns. The kernel does not know that.
    pub(crate) is_stopped: bool,
}

#[derive(Debug)]
pub(crate) enum State {
    /// It may be executing.
    Running,
    /// It sleeps in a real call that only another thread can end: `vfork`, or a write to a full pipe.
    InKernel,
    /// It has made a call, which has had no effect yet.
    Arrived(Call),
    Waiting(Call, Wait),
}

impl Thread {
    pub(crate) fn wait(&self) -> Option<&Wait> {
        if let State::Waiting(_, wait) = &self.state { Some(wait) } else { None }
    }

    /// Its wait, unless the thread is stopped.
    pub(crate) fn active_wait(&self) -> Option<&Wait> {
        self.wait().filter(|_| !self.is_stopped)
    }

    pub(crate) fn wait_mut(&mut self) -> Option<&mut Wait> {
        if let State::Waiting(_, wait) = &mut self.state { Some(wait) } else { None }
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.state, State::Running)
    }
}

/// How a parked call ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Return(i64),
    Fail(Errno),
    /// The kernel executes the call, which will not wait.
    Execute,
    /// Like `Execute`, but the call takes no time, and no other thread gets a turn. So a run does not depend
    /// on how a program is loaded, or on whether its caches exist.
    Pass,
    /// Like `Pass`, but the scheduler has carried out the call, which returns 0.
    PassWithZero,
    /// The kernel executes a call that starts a thread or a process, with these flags of `clone`.
    Clone(u64),
    /// The call sends a signal.
    Signal,
    /// The state of an emulated socket decides.
    Complete(Completion),
    /// The kernel ends the thread.
    Exit,
    /// The kernel ends the process.
    ExitProcess,
}

impl Answer {
    /// The same answer for a call that takes a turn, if this one takes none.
    pub(crate) fn instead_of_pass(self) -> Option<Answer> {
        match self {
            Answer::Pass => Some(Answer::Execute),
            Answer::PassWithZero => Some(Answer::Return(0)),
            _ => None,
        }
    }
}

/// The event that ends a wait before its deadline.
#[derive(Debug)]
pub(crate) enum Awaited {
    /// None. The call is done, and its thread only needs a turn.
    Turn,
    Futex(Futex),
    /// One of these descriptors is ready.
    Descriptors(Vec<Watch>),
    /// One of these children has ended.
    Child(Children),
    /// One of the signals in this set is pending. The set of a sleep is empty.
    Signal(u64),
}

/// What a signal with a handler does to a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// Nothing, since the real call would not wait.
    Never,
    /// The call fails with `EINTR`.
    Fails,
    /// The call begins again if the handler has `SA_RESTART`, and otherwise fails.
    Restarts,
    /// The call replaces the blocked signals by this set.
    Masked(u64),
}

/// Where a call reports the rest of its timeout.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rest {
    /// In the `timespec` at this address, if a signal interrupts it.
    OfSleep(u64),
    Timespec(u64),
    Timeval(u64),
}

#[derive(Debug)]
pub(crate) struct Wait {
    pub(crate) awaited: Awaited,
    pub(crate) deadline: Option<Deadline>,
    pub(crate) at_deadline: Answer,
    /// The answer once a descriptor is ready, or a child has ended.
    pub(crate) when_ready: Answer,
    pub(crate) interruption: Interruption,
    pub(crate) rest: Option<Rest>,
    /// Whether the awaited event may have happened. Another thread can undo it before this one gets its turn.
    pub(crate) is_woken: bool,
    pub(crate) may_have_signal: bool,
    /// Whether it stands for the time of a write or a sync.
    pub(crate) is_for_disk: bool,
    /// The deadline that the thread has asked for, if it dozes beyond that.
    pub(crate) doze: Option<Deadline>,
}

impl Wait {
    /// A wait that returns 0 at its deadline. Its first turn shows whether the event has happened already.
    pub(crate) fn new(awaited: Awaited, deadline: Option<Deadline>, interruption: Interruption) -> Wait {
        // Only these calls can see a signal that was blocked until now.
        let may_have_signal =
            matches!(interruption, Interruption::Masked(_)) || matches!(awaited, Awaited::Signal(1..));
        let is_woken = may_have_signal || matches!(awaited, Awaited::Descriptors(_) | Awaited::Child(_));
        Wait {
            awaited,
            deadline,
            at_deadline: Answer::Return(0),
            when_ready: Answer::Execute,
            interruption,
            rest: None,
            is_woken,
            may_have_signal,
            is_for_disk: false,
            doze: None,
        }
    }

    /// A call that gets its answer at a deadline, whatever happens until then.
    pub(crate) fn delayed(answer: Answer, deadline: Deadline) -> Wait {
        Wait { at_deadline: answer, ..Wait::new(Awaited::Turn, Some(deadline), Interruption::Never) }
    }

    /// Whether a signal may interrupt the wait, and its answer is wrong if another thread gets that signal.
    /// So the others have their turns first.
    pub(crate) fn needs_certainty(&self) -> bool {
        self.may_have_signal
            && self.interruption == Interruption::Restarts
            && !matches!(self.awaited, Awaited::Futex(_))
    }

    pub(crate) fn is_due(&self, clock: &Clock) -> bool {
        self.is_woken || self.has_expired(clock)
    }

    pub(crate) fn has_expired(&self, clock: &Clock) -> bool {
        self.deadline.is_some_and(|deadline| clock.has_passed(deadline))
    }
}

/// A call that gets this answer at the next turn of its thread.
impl From<Answer> for Wait {
    fn from(answer: Answer) -> Wait {
        Wait::delayed(answer, Deadline::PAST)
    }
}
