//! Gives the threads of one program their turns.
//!
//! A *turn* begins with the answer to a parked call, and ends with the next parked call of that thread.

use std::io;
use std::time::{Duration, Instant};

use rand::RngExt;
use rashomon_core::{Rng, Seed};
use rashomon_linux::seccomp::Observer;
use rustix::process::{Signal, pidfd_send_signal};

use crate::arrivals::Birth;
use crate::calls::files::Changes;
use crate::calls::signals::Sent;
use crate::calls::sockets::SocketFile;
use crate::calls::timers::Timers;
use crate::calls::{self, Call, descriptors};
use crate::clock::{Clock, Clocks};
use crate::host::Data;
use crate::network::Network;
use crate::processes::Process;
use crate::threads::{Answer, Awaited, State, Thread, Wait};
use crate::{Obstacle, inspect};

/// The virtual time that a call takes.
const CALL: Duration = Duration::from_micros(1);
/// A wait below this is *short*. Each further one of a thread lasts twice as long as the last, up to this
/// length. Otherwise a loop that polls would need a million turns for each virtual second.
const SHORT: Duration = Duration::from_millis(1);
/// After so many quanta without a rest, each further one is followed by a pause of [`SHORT`].
const MAX_BUSY_QUANTA: u32 = 500;
/// After so many calls that [pass](Answer::Pass) in a row, a thread yields, since it may be polling a file.
const MAX_PASSES: u32 = 4096;
/// A thread that can go on must compete with the others after one in this many turns. More changes would make
/// threads queue for locks, such as that of Python's interpreter, which needs twice as many turns.
const TURNS_PER_CHANGE: u32 = 8;
/// The most real time that a virtual second may take during the start, which may include a compiler.
pub(crate) const MAX_REAL_TIME: Duration = Duration::from_mins(1);
/// The same after the start.
const MAX_LATER_REAL_TIME: Duration = Duration::from_secs(15);

/// The caller's ends of the pipes of a program.
pub trait Streams {
    /// Reads the output of the program, and writes the input that fits. Returns whether any bytes have moved.
    fn transfer(&mut self) -> Result<bool, Obstacle>;
}

/// Why [`Scheduler::run`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The program must run again at this monotonic time, or when it has input.
    WaitsUntil(Duration),
    /// Only input can wake the program.
    WaitsForInput,
    /// The first process has ended.
    Ended,
}

/// A program with all its threads and child processes. Dropping it kills them.
#[derive(Debug)]
pub struct Scheduler {
    pub(crate) observer: Observer,
    /// The id of the first process in its own namespace.
    pub(crate) inner_id: i32,
    pub(crate) data: Data,
    pub(crate) changes: Changes,
    pub(crate) clock: Clock,
    /// In the order of their starts.
    pub(crate) threads: Vec<Thread>,
    pub(crate) processes: Vec<Process>,
    pub(crate) timers: Timers,
    /// The thread that is being started, until its first call.
    pub(crate) birth: Option<Birth>,
    /// The signals that may have been sent since the threads were last looked at.
    pub(crate) signals: Vec<Sent>,
    /// The processes that have ended in a PID namespace to which their parent does not belong, and may not
    /// have been waited for. Each comes after its namespace.
    pub(crate) ended_visitors: Vec<(u64, u32)>,
    /// Only a guest has one.
    pub(crate) network: Option<Network>,
    /// The Unix sockets that its processes have created.
    pub(crate) socket_files: Vec<SocketFile>,
    /// Chooses threads and delays.
    pub(crate) choices: Rng,
    /// What the program gets when it asks for random bytes.
    pub(crate) entropy: Rng,
    /// How many futex waits have begun.
    pub(crate) futex_waits: u64,
    pub(crate) syncs: u64,
    pub(crate) refused: Option<&'static str>,
    /// The thread that had the last turn.
    last_thread: Option<u32>,
    /// Whether any thread may have changed a descriptor since they were last polled.
    pub(crate) has_had_turn: bool,
    has_started: bool,
    /// Whether a debugger has ever stopped a thread. The program may then take any real time.
    pub(crate) is_debugged: bool,
    passes: u32,
    busy_quanta: u32,
    /// The current virtual second, and the real time that it has taken.
    cost: (u64, Duration),
}

impl Scheduler {
    /// A scheduler for a process that is about to make its first call.
    pub(crate) fn new(
        observer: Observer,
        inner_id: i32,
        data: Data,
        network: Option<Network>,
        seed: Seed,
    ) -> io::Result<Scheduler> {
        Ok(Scheduler {
            observer,
            inner_id,
            data,
            clock: Clock::new()?,
            threads: Vec::new(),
            processes: Vec::new(),
            timers: Timers::default(),
            birth: Some(Birth::First),
            signals: Vec::new(),
            ended_visitors: Vec::new(),
            network,
            socket_files: Vec::new(),
            choices: seed.split("choices").rng(),
            entropy: seed.split("entropy").rng(),
            changes: Changes::new(),
            futex_waits: 0,
            syncs: 0,
            refused: None,
            last_thread: None,
            has_had_turn: true,
            has_started: false,
            is_debugged: false,
            passes: 0,
            busy_quanta: 0,
            cost: (0, Duration::ZERO),
        })
    }

    /// Runs the program at this time, until every thread waits or a few microseconds have passed. After an
    /// obstacle it must not run again.
    pub fn run(&mut self, clocks: Clocks, streams: &mut dyn Streams) -> Result<Progress, Obstacle> {
        self.clock.set(clocks);
        if self.clock.is_quantum_over() {
            return Ok(Progress::WaitsUntil(self.clock.now()));
        }
        let begun = Instant::now();
        let progress = self.run_quantum(streams)?;
        let second = clocks.monotonic.as_secs();
        let earlier = if self.cost.0 == second { self.cost.1 } else { Duration::ZERO };
        let limit = if self.has_started { MAX_LATER_REAL_TIME } else { MAX_REAL_TIME };
        // A single long quantum is a harness that was suspended. `arrivals` finds a thread that is stuck.
        self.cost = (second, earlier + begun.elapsed().min(limit / 5));
        if self.cost.1 > limit && !self.is_debugged { Err(Obstacle::Slow(limit)) } else { Ok(progress) }
    }

    /// Says that the program has finished its start, which lowers the real time that it may take.
    pub fn end_start(&mut self) {
        (self.has_started, self.cost.1) = (true, Duration::ZERO);
    }

    /// How many syncs the program has begun since the last call.
    pub fn take_syncs(&mut self) -> u64 {
        std::mem::take(&mut self.syncs)
    }

    /// The feature that the program has asked for in vain since the last call, if any. Most programs then do
    /// without it.
    pub fn take_refused(&mut self) -> Option<&'static str> {
        self.refused.take()
    }

    /// The name of the program whose thread has had the last turn.
    pub fn last_program(&self) -> Option<String> {
        Some(
            inspect::status(self.threads.iter().find(|thread| Some(thread.id) == self.last_thread)?.process)?
                .name,
        )
    }

    fn run_quantum(&mut self, streams: &mut dyn Streams) -> Result<Progress, Obstacle> {
        self.wake_at_start()?;
        loop {
            self.fire_timers()?;
            self.settle(streams)?;
            if self.processes.first().is_none_or(|first| first.parent.is_some()) {
                streams.transfer()?;
                return Ok(Progress::Ended);
            }
            self.begin_calls()?;
            if self.clock.is_quantum_over() {
                streams.transfer()?;
                return Ok(self.end_busy_quantum());
            }
            if let Some(position) = self.choose() {
                self.give_turn(position)?;
            } else {
                streams.transfer()?;
                if !self.wake_after_turns()? {
                    return Ok(self.come_to_rest());
                }
            }
        }
    }

    /// Wakes the threads for which something has happened since the last quantum.
    fn wake_at_start(&mut self) -> Result<(), Obstacle> {
        let now = self.clock.now();
        match &mut self.network {
            Some(_) if self.has_had_turn => return self.wake_after_turns().map(drop),
            Some(network) if network.deadline().is_some_and(|deadline| deadline <= now) => {
                network.catch_up(now)?;
            }
            // Nothing else reaches a guest, except for its interruption, which may be noticed later.
            Some(_) => return Ok(()),
            None => {}
        }
        Ok(descriptors::wake_ready(&mut self.threads).map(drop)?)
    }

    /// Wakes the threads for which the turns so far have made a descriptor ready. Returns whether there are
    /// any.
    fn wake_after_turns(&mut self) -> Result<bool, Obstacle> {
        if !std::mem::take(&mut self.has_had_turn) && self.network.is_some() {
            return Ok(false);
        }
        self.update_network()?;
        Ok(descriptors::wake_ready(&mut self.threads)?)
    }

    /// Lets the calls that have just arrived take effect.
    fn begin_calls(&mut self) -> Result<(), Obstacle> {
        // A call can remove other threads.
        while let Some(call) = self.threads.iter().find_map(arrived_call) {
            self.has_had_turn = true;
            self.show_clocks(call.process);
            let mut wait = calls::begin(self, call)?;
            let with_turn = wait.at_deadline.instead_of_pass();
            self.passes = if with_turn.is_some() { self.passes + 1 } else { 0 };
            if let Some(answer) = with_turn.filter(|_| self.passes > MAX_PASSES) {
                self.passes = 0;
                wait = Wait::delayed(answer, self.clock.after(SHORT));
            }
            if self.passes == 0 {
                self.clock.advance(CALL);
            }
            let thread = self.threads.iter_mut().find(|thread| thread.id == call.thread);
            let thread = thread.expect("a call does not remove its own thread");
            let time = wait.deadline.map(|deadline| self.clock.until(deadline));
            if let Some(time) = time.filter(|time| *time < SHORT && !matches!(wait.awaited, Awaited::Turn)) {
                let least = CALL.saturating_mul(2_u32.saturating_pow(thread.restlessness)).min(SHORT);
                wait.deadline = Some(self.clock.after(time.max(least)));
                thread.restlessness = thread.restlessness.saturating_add(1);
            }
            thread.state = State::Waiting(call, wait);
        }
        Ok(())
    }

    /// The position of the thread that gets the next turn.
    fn choose(&mut self) -> Option<usize> {
        let waits =
            || self.threads.iter().enumerate().filter_map(|(at, thread)| Some((at, thread.active_wait()?)));
        if let Some((position, _)) = waits().find(|(_, wait)| wait.at_deadline.instead_of_pass().is_some()) {
            return Some(position);
        }
        let all_due = || waits().filter(|(_, wait)| wait.is_due(&self.clock));
        let is_any_certain = all_due().any(|(_, wait)| !wait.needs_certainty());
        let due = || {
            let due = all_due().filter(move |(_, wait)| !(is_any_certain && wait.needs_certainty()));
            due.map(|(position, _)| position)
        };
        let last = due().find(|position| Some(self.threads[*position].id) == self.last_thread);
        match due().count() {
            0 | 1 => due().next(),
            _ if last.is_some() && !self.choices.random_ratio(1, TURNS_PER_CHANGE) => last,
            count => due().nth(self.choices.random_range(0..count)),
        }
    }

    /// Answers the call of a thread, unless it turns out that its wait goes on.
    fn give_turn(&mut self, position: usize) -> Result<(), Obstacle> {
        let State::Waiting(call, wait) = &self.threads[position].state else {
            unreachable!("only a thread that waits is chosen")
        };
        let call = *call;
        if let Some(answer) = calls::finish(self, call, wait)? {
            self.threads[position].state = State::Running;
            self.last_thread = Some(call.thread);
            return self.answer(position, call, answer);
        }
        if let Some(wait) = self.threads[position].wait_mut() {
            (wait.is_woken, wait.may_have_signal) = (false, false);
        }
        Ok(())
    }

    fn answer(&mut self, position: usize, call: Call, answer: Answer) -> Result<(), Obstacle> {
        self.show_clocks(call.process);
        let answer = calls::decide(self, call, answer)?;
        match answer {
            Answer::Return(value) => self.observer.succeed(call.pending, value)?,
            Answer::PassWithZero => self.observer.succeed(call.pending, 0)?,
            Answer::Fail(errno) => self.observer.fail(call.pending, errno.raw_os_error())?,
            _ => self.observer.proceed(call.pending)?,
        }
        match answer {
            Answer::Return(_) | Answer::Fail(_) | Answer::Execute | Answer::Pass | Answer::PassWithZero => {}
            Answer::Clone(flags) => {
                self.threads[position].is_in_vfork = flags & libc::CLONE_VFORK as u64 != 0;
                let is_thread = flags & libc::CLONE_THREAD as u64 != 0;
                self.birth = Some(if is_thread { Birth::Thread(call) } else { Birth::Process(call) });
            }
            Answer::Signal | Answer::Complete(_) => unreachable!("the answer was decided"),
            Answer::Exit if self.threads_of(call.process).count() > 1 => self.await_exit(call)?,
            Answer::Exit | Answer::ExitProcess => self.await_end(call.process)?,
        }
        Ok(())
    }

    fn end_busy_quantum(&mut self) -> Progress {
        self.busy_quanta = self.busy_quanta.saturating_add(1);
        if self.busy_quanta > MAX_BUSY_QUANTA {
            self.clock.advance(SHORT);
        }
        Progress::WaitsUntil(self.clock.now())
    }

    fn come_to_rest(&mut self) -> Progress {
        (self.busy_quanta, self.last_thread) = (0, None);
        for thread in &mut self.threads {
            let deadline = thread.wait().and_then(|wait| wait.deadline);
            if deadline.is_none_or(|deadline| self.clock.until(deadline) > SHORT) {
                thread.restlessness = 0;
            }
        }
        let deadlines = self.threads.iter().filter_map(|thread| thread.active_wait()?.deadline);
        let times = deadlines.chain(self.timers.deadlines()).map(|deadline| self.clock.time_of(deadline));
        // A packet stays due while its device is full.
        let packet =
            self.network.as_ref().and_then(Network::deadline).map(|at| at.max(self.clock.now() + CALL));
        times.chain(packet).min().map_or(Progress::WaitsForInput, Progress::WaitsUntil)
    }

    pub(crate) fn threads_of(&self, process: u32) -> impl Iterator<Item = &Thread> {
        self.threads.iter().filter(move |thread| thread.process == process)
    }

    fn show_clocks(&mut self, id: u32) {
        if let Some(process) = self.processes.iter().find(|process| process.id == id) {
            self.clock.show(process);
        }
    }

    /// Kills all processes, and waits until they have released their files.
    pub(crate) fn kill(&mut self) {
        // These calls fail only if a process has ended already, or if the kernel cannot end it.
        for process in &self.processes {
            let _ = pidfd_send_signal(&process.pidfd, Signal::KILL);
        }
        for id in self.processes.iter().map(|process| process.id).collect::<Vec<_>>() {
            let _ = self.await_end(id);
        }
    }
}

fn arrived_call(thread: &Thread) -> Option<Call> {
    if let State::Arrived(call) = thread.state { Some(call) } else { None }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.kill();
    }
}
