//! Waits in real time until no thread of a program runs any more.
//!
//! Usually the one running thread soon makes its next parked call. If it does not, `/proc` shows whether it
//! has ended, sleeps in the kernel, or computes. How long that takes never affects the virtual time.

use std::time::Duration;

use rashomon_linux::seccomp::{Observation, PendingCall};
use rashomon_linux::tree;

use crate::calls::{Call, FORKS, WRITES};
use crate::processes::has_memory;
use crate::scheduler::MAX_REAL_TIME;
use crate::threads::{State, Thread};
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
        while self.birth.is_some() || !self.signals.is_empty() || self.threads.iter().any(Thread::is_running)
        {
            self.has_had_turn = true;
            self.await_threads(streams)?;
            self.end_lingering()?;
            self.notice_signals()?;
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
        let process = match birth {
            Birth::First => self.add_process(id, None).map(|()| id)?,
            Birth::Thread(call) => call.process,
            Birth::Process(call) => self.add_process(id, Some(call)).map(|()| id)?,
        };
        let state = State::Running;
        self.threads.push(Thread {
            id,
            process,
            state,
            restlessness: 0,
            is_in_vfork: false,
            is_stopped: false,
        });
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
        while let Some(ended) = self.processes.iter().find(|process| process.has_ended(Duration::ZERO)) {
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
                    self.is_debugged |= inspect::is_in_debugger(thread.id);
                    if !self.is_harness(thread.process) {
                        looks.check_cpu_time(thread.id)?;
                    }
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
            // The checkers of a guest have a time limit, and no program is left that could notice the jump.
            if looks.waited > MAX_TURN && self.processes.iter().all(|process| process.is_harness) {
                self.clock.advance(std::mem::take(&mut looks.waited));
            }
            let is_slow = looks.waited > MAX_REAL_TIME && !self.is_debugged;
            return if is_slow { Err(Obstacle::Slow(MAX_REAL_TIME)) } else { Ok(false) };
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
        let is_new = |id: &u32| self.threads.iter().all(|thread| thread.id != *id) && has_memory(*id);
        if let Some(id) = candidates.into_iter().find(is_new) {
            return self.adopt(id);
        }
        if !self.threads.iter().any(|thread| thread.id == call.thread && thread.is_running()) {
            self.birth = None;
        }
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
