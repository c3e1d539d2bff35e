//! Waits in real time until no thread of a program runs any more.
//!
//! Usually the one running thread soon makes its next parked call. If it does not, `/proc` shows whether it
//! has ended, sleeps in the kernel, or computes. How long that takes never affects the virtual time.

use std::time::{Duration, Instant};

use rashomon_linux::seccomp::{Observation, PendingCall};
use rashomon_linux::{foreign_memory, tree};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, PidfdFlags, getpriority_pgrp, pidfd_open};

use crate::calls::{Call, FORKS, WRITES};
use crate::scheduler::MAX_REAL_TIME;
use crate::threads::{Process, State, Thread};
use crate::{Obstacle, Scheduler, Streams, inspect};

/// The time between two looks at a thread that makes no call. A timeout before the next tick of the kernel
/// would make every turn slower.
const LOOK: Duration = Duration::from_millis(5);
/// The same if a thread is likely to sleep in the kernel.
const QUICK_LOOK: Duration = Duration::from_micros(50);
/// The most CPU time of one turn.
const MAX_TURN: Duration = Duration::from_secs(3);
/// How long a thread may sleep in a call that is not parked.
const MAX_SLEEP: Duration = Duration::from_secs(1);
const MAX_THREADS: usize = 4096;

/// A thread that is being started.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Birth {
    /// That of the first process.
    First,
    /// Another thread in the process of this call.
    Thread(Call),
    /// That of a child of the thread of this call.
    Process(Call),
}

/// What the looks at one turn have found. Times are sums of timeouts, so a suspended harness adds none.
#[derive(Default)]
struct Looks {
    waited: Duration,
    /// For how long a thread has slept in a call that is not parked.
    slept: Duration,
    /// Each thread that was seen computing, with its CPU time at the first look.
    computing: Vec<(u32, Duration)>,
}

impl Scheduler {
    /// Waits until every thread is parked or sleeps in the kernel, and lets new signals take effect.
    pub(crate) fn settle(&mut self, streams: &mut dyn Streams) -> Result<(), Obstacle> {
        while self.birth.is_some() || self.has_new_signals || self.threads.iter().any(Thread::is_running) {
            self.await_threads(streams)?;
            if std::mem::take(&mut self.has_new_signals) {
                self.notice_signals()?;
            }
        }
        Ok(())
    }

    fn await_threads(&mut self, streams: &mut dyn Streams) -> Result<(), Obstacle> {
        let mut timeout = LOOK;
        for thread in &mut self.threads {
            // Any turn may end a sleep in the kernel.
            if thread.is_in_vfork || matches!(thread.state, State::InKernel) {
                thread.state = State::Running;
                timeout = QUICK_LOOK;
            }
        }
        let mut looks = Looks::default();
        while self.birth.is_some() || self.threads.iter().any(Thread::is_running) {
            match self.observer.next(Some(timeout))? {
                Observation::Call(call) => self.arrive(call)?,
                Observation::End if self.processes.is_empty() => {
                    return Err(std::io::Error::other("it has ended before its first call").into());
                }
                Observation::End => self.await_end(self.processes[0].id)?,
                Observation::Timeout => {
                    looks.waited += timeout;
                    let has_moved = self.look(&mut looks, timeout, streams)?;
                    timeout = if has_moved { QUICK_LOOK } else { LOOK.min(timeout * 2) };
                }
            }
        }
        Ok(())
    }

    fn arrive(&mut self, pending: PendingCall) -> Result<(), Obstacle> {
        let id = pending.thread;
        if self.threads.iter().all(|thread| thread.id != id) {
            self.adopt(id)?;
        }
        let thread = self.threads.iter_mut().find(|thread| thread.id == id).expect("the thread is known");
        let process = thread.process;
        // A thread that calls `exec` takes the id of the main thread, and ends all others.
        let has_replaced_main =
            id == process && matches!(thread.state, State::Arrived(_) | State::Waiting(..));
        thread.state = State::Arrived(Call::new(pending, process));
        thread.is_in_vfork = false;
        if has_replaced_main {
            self.threads.retain(|thread| thread.process != process || thread.id == id);
        }
        Ok(())
    }

    /// Adds the thread that is being started.
    fn adopt(&mut self, id: u32) -> Result<(), Obstacle> {
        let birth = self.birth.take().ok_or(Obstacle::Unsupported("a thread whose start was not seen"))?;
        let (process, parent) = match birth {
            Birth::First => (id, None),
            Birth::Thread(call) => (call.process, None),
            Birth::Process(call) => (id, Some((call.process, call.thread))),
        };
        if process == id {
            let pidfd = pidfd_open(Pid::from_raw(id.cast_signed()).ok_or(Errno::SRCH)?, PidfdFlags::empty())?;
            self.processes.push(Process { id, pidfd, parent, bereaved: id });
        }
        self.threads.push(Thread { id, process, state: State::Running, restlessness: 0, is_in_vfork: false });
        if self.threads.len() > MAX_THREADS {
            return Err(Obstacle::Limit(format!("it has more than {MAX_THREADS} threads")));
        }
        Ok(())
    }

    /// Finds out why no call has arrived within `timeout`. Returns whether a thread has waited for the
    /// streams.
    fn look(
        &mut self,
        looks: &mut Looks,
        timeout: Duration,
        streams: &mut dyn Streams,
    ) -> Result<bool, Obstacle> {
        while let Some(ended) = self.processes.iter().find(|process| has_ended(process, Duration::ZERO)) {
            self.await_end(ended.id)?;
        }
        self.look_for_birth()?;
        let mut are_all_in_kernel = self.birth.is_none();
        let mut hidden_call = None;
        for thread in self.threads.iter().filter(|thread| thread.is_running()) {
            match inspect::sleeping_call(thread.id) {
                Some(call) if thread.is_in_vfork && FORKS.contains(&call) => {}
                Some(call) if inspect::awaits_event(thread.id) => {
                    hidden_call = hidden_call.or((!WRITES.contains(&call)).then_some(call));
                }
                _ => {
                    are_all_in_kernel = false;
                    looks.check_cpu_time(thread.id)?;
                }
            }
        }
        // A thread also sleeps in a parked call that has arrived since the timeout.
        if let Observation::Call(call) = self.observer.next(Some(Duration::ZERO))? {
            return self.arrive(call).map(|()| false);
        }
        if let Some(call) = hidden_call {
            looks.slept += timeout;
            return if looks.slept > MAX_SLEEP { Err(Obstacle::Blocks(call)) } else { Ok(false) };
        }
        if !are_all_in_kernel {
            return if looks.waited > MAX_REAL_TIME { Err(Obstacle::Slow(MAX_REAL_TIME)) } else { Ok(false) };
        }
        let has_moved = streams.transfer()?;
        for thread in self.threads.iter_mut().filter(|thread| thread.is_running() && !has_moved) {
            thread.state = State::InKernel;
        }
        Ok(has_moved)
    }

    /// Finds a new thread that has made no call yet, or gives up on one whose start has failed.
    fn look_for_birth(&mut self) -> Result<(), Obstacle> {
        let (call, candidates): (Call, Vec<u32>) = match self.birth {
            Some(Birth::Thread(call)) => {
                (call, tree::threads(call.process.cast_signed()).map(i32::cast_unsigned).collect())
            }
            Some(Birth::Process(call)) => (call, inspect::children(call.thread)),
            Some(Birth::First) | None => return Ok(()),
        };
        // A thread that has ended has no memory, although it may still be listed.
        let is_new = |id: &u32| self.threads.iter().all(|thread| thread.id != *id) && has_memory(*id);
        if let Some(id) = candidates.into_iter().find(is_new) {
            return self.adopt(id);
        }
        if !self.threads.iter().any(|thread| thread.id == call.thread && thread.is_running()) {
            self.birth = None;
        }
        Ok(())
    }

    /// Waits until the thread of a call has ended, while others of its process go on.
    pub(crate) fn await_exit(&mut self, call: Call) -> Result<(), Obstacle> {
        const YIELDS: u32 = 100;
        let begun = Instant::now();
        // The kernel clears the word on which `pthread_join` waits before the thread loses its memory.
        for attempt in (0..).take_while(|_| has_memory(call.thread)) {
            if attempt < YIELDS {
                std::thread::yield_now();
            } else if begun.elapsed() < MAX_REAL_TIME {
                std::thread::sleep(QUICK_LOOK);
            } else {
                return Err(Obstacle::Slow(MAX_REAL_TIME));
            }
        }
        self.threads.retain(|thread| thread.id != call.thread);
        self.wake_changed_futexes();
        Ok(())
    }

    /// Waits until a process has ended, and forgets it.
    pub(crate) fn await_end(&mut self, id: u32) -> Result<(), Obstacle> {
        let Some(process) = self.processes.extract_if(.., |process| process.id == id).next() else {
            return Ok(());
        };
        self.threads.retain(|thread| thread.process != id);
        self.timers.remove_process(id);
        if !has_ended(&process, MAX_REAL_TIME) {
            return Err(Obstacle::Slow(MAX_REAL_TIME));
        }
        // The kernel reports the end just before it sends `SIGCHLD`, under a lock that this call needs too.
        getpriority_pgrp(None)?;
        if let Some((parent, thread)) = process.parent
            && let Some(parent) = self.processes.iter_mut().find(|process| process.id == parent)
        {
            parent.bereaved = thread;
        }
        self.has_new_signals = true;
        Ok(())
    }
}

impl Looks {
    fn check_cpu_time(&mut self, thread: u32) -> Result<(), Obstacle> {
        let Some(time) = inspect::cpu_time(thread) else { return Ok(()) };
        match self.computing.iter().find(|(id, _)| *id == thread) {
            Some((_, first)) if time.saturating_sub(*first) > MAX_TURN => {
                return Err(Obstacle::Spins(MAX_TURN));
            }
            Some(_) => {}
            None => self.computing.push((thread, time)),
        }
        Ok(())
    }
}

fn has_memory(thread: u32) -> bool {
    foreign_memory::read(thread, 0, &mut [0]) != Err(Errno::SRCH)
}

/// Whether a process ends within `time`.
fn has_ended(process: &Process, time: Duration) -> bool {
    let timeout = Timespec::try_from(time).ok();
    retry_on_intr(|| poll(&mut [PollFd::new(&process.pidfd, PollFlags::IN)], timeout.as_ref())) == Ok(1)
}
