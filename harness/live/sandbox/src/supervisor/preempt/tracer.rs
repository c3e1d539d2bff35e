//! Traces the threads of a program without changing the results of their calls.
//!
//! ptrace wakes a sleeping thread to attach or detach, and for each signal that the program ignores. Some
//! calls then fail or end early: see [`Interruption`]. Four rules hide that:
//!
//! - A call that has failed with `EINTR` is repeated, unless a signal handler runs.
//! - Ignored signals are blocked during such calls. A thread with large transfers also blocks those that are
//!   ignored by default between its calls: a signal that comes just as a call begins would cut it short, even
//!   if it is blocked by then.
//! - Attaching and detaching wait for the end of a call that could be cut short, or whose timeout would start
//!   again (see `waking`).
//! - The main thread is attached last and detached first. While it is traced, an ignored signal for its
//!   process can wake any other thread.
//!
//! Stopping at every call is slow, and the other threads must get far while one is held. So they *run freely*
//! during each rest (see `choice`), and are then interrupted again. Threads that have recently needed the
//! rules for signals or writes do not.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use rashomon_core::{FaultKind, HeldCall, Time};
use rashomon_linux::ptrace::{Stop, SystemCall, Tracee};
use rashomon_linux::tree;
use rashomon_process::clock::Clock;
use rashomon_process::control::{Preemption, Report, report};
use rustix::process::WaitStatus;

use super::Message;
use super::calls::{Holdable, Interruption, sets_signal_mask};
use super::choice::Choice;
use super::task::{Task, ignored_by_default};
use super::waking::Look;
use crate::supervisor::faults::report_not_injected;

const EINTR: i64 = -(libc::EINTR as i64);
/// The kernel turns this result into `EINTR` if a signal handler runs, and otherwise repeats the call.
const ERESTARTNOHAND: i64 = -514;
/// All results with which the kernel may repeat a call.
const RESTARTS: RangeInclusive<i64> = -516..=-512;
/// The time between two attempts to attach or detach the remaining threads.
const RETRY: Duration = Duration::from_millis(50);
/// How long a main thread is not attached because another thread is in a call with a timeout.
const MAX_ATTACH_DELAY: Duration = Duration::from_millis(500);
/// How long all calls are traced at the start of a fault, to see which threads can run freely.
const FIRST_WATCH: Duration = Duration::from_secs(1);
/// How long no thread runs freely after an ignored signal.
const SIGNAL_WATCH: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Thread {
    /// What an interruption would do to the current call. `None` between calls.
    call: Option<Interruption>,
    /// The signal mask to restore at the next stop.
    own_mask: Option<u64>,
    /// The signals that the thread ignores, if they are known.
    ignored: Option<u64>,
    /// The last look at the thread, if it runs freely.
    free_run: Option<Look>,
    /// Whether a call has moved so much data that an interruption could have cut it short.
    has_large_transfers: bool,
}

impl Thread {
    fn ignored_signals(&mut self, tracee: Tracee) -> u64 {
        *self.ignored.get_or_insert_with(|| Task::of(tracee).map_or(0, |task| task.ignored_signals()))
    }

    /// Blocks the ignored signals in the mask `among` until the next stop.
    fn block_ignored_signals(&mut self, tracee: Tracee, among: u64) -> io::Result<()> {
        let own = *self.own_mask.insert(tracee.signal_mask()?);
        tracee.set_signal_mask(own | (self.ignored_signals(tracee) & among))
    }

    /// Whether an interruption now would go unnoticed. Also true if the thread has ended.
    fn can_wake(&mut self, tracee: Tracee, now: Time) -> bool {
        let Some(task) = Task::of(tracee) else { return true };
        match (&mut self.free_run, self.call) {
            (Some(look), _) => look.update(now, task.sleeps(), task.interruption()),
            (None, Some(Interruption::Harmless)) => true,
            (None, Some(Interruption::Fails)) => task.interruption() != Some(Interruption::LosesTimeout),
            (None, Some(Interruption::LosesTimeout | Interruption::CutsShort) | None) => false,
        }
    }
}

pub(super) struct Tracer {
    root: i32,
    clock: Clock,
    /// `None` without a fault.
    choice: Option<Choice>,
    threads: BTreeMap<Tracee, Thread>,
    /// When each held thread continues.
    held: BTreeMap<Tracee, Time>,
    /// The threads that are not attached yet, each with the time of the first look at it, and the last look.
    skipped: BTreeMap<i32, (Time, Look)>,
    /// When to attach or detach the remaining threads.
    retry_at: Option<Time>,
    /// When to interrupt the threads that run freely.
    watch_at: Option<Time>,
    /// No thread may run freely before this time.
    watch_until: Time,
}

impl Tracer {
    pub(super) fn new(root: i32, clock: Clock) -> Tracer {
        Tracer {
            root,
            clock,
            choice: None,
            threads: BTreeMap::new(),
            held: BTreeMap::new(),
            skipped: BTreeMap::new(),
            retry_at: None,
            watch_at: None,
            watch_until: Time::ZERO,
        }
    }

    /// Returns only after an error.
    pub(super) fn run(mut self, messages: &Receiver<Message>) -> io::Result<()> {
        loop {
            let due = self.held.values().chain(&self.retry_at).chain(&self.watch_at).min();
            match messages.recv_timeout(due.map_or(Duration::MAX, |due| due.since(self.clock.now()))) {
                Ok(Message::Set(preemption)) => {
                    self.choice = preemption.map(|preemption| Choice::new(preemption, self.clock.now()));
                    self.retry_at = Some(Time::ZERO);
                    self.skipped.clear();
                    self.watch_for(FIRST_WATCH);
                }
                Ok(Message::Status(tracee, status)) => unless_killed(self.handle(tracee, status))?,
                Err(_) => {}
            }
            let now = self.clock.now();
            for (tracee, _) in self.held.extract_if(.., |_, until| *until <= now) {
                unless_killed(tracee.resume(0))?;
            }
            if self.watch_at.is_some_and(|at| at <= now) {
                self.watch_at = (!self.end_free_runs()).then(|| now + RETRY);
            }
            if self.retry_at.is_some_and(|at| at <= now) {
                let is_done = if self.choice.is_some() { self.attach()? } else { self.wake_to_detach() };
                self.retry_at = (!is_done).then(|| self.clock.now() + RETRY);
            }
        }
    }

    /// Seizes the threads that can be interrupted now. Returns true if none was left to seize. From then on,
    /// the kernel seizes all new threads.
    fn attach(&mut self) -> io::Result<bool> {
        let skipped = std::mem::take(&mut self.skipped);
        let mut is_done = true;
        let mut refusal = None;
        for process in tree::descendants(self.root)? {
            let tasks: Vec<Task> = Task::of_process(process).filter(|task| !task.is_our_tracee()).collect();
            let mut has_skipped = false;
            for task in tasks.iter().rev() {
                let id = task.id();
                let (call, now) = (task.interruption(), self.clock.now());
                let (since, mut look) = skipped.get(&id).copied().unwrap_or((now, Look::NEVER));
                let can_wake = look.update(now, task.sleeps(), call);
                self.skipped.insert(id, (since, look));
                // Such a call can last for minutes, so its thread is seized without being woken.
                let delays_main = id != process
                    && call == Some(Interruption::LosesTimeout)
                    && now.since(since) >= MAX_ATTACH_DELAY;
                if !(can_wake || delays_main) || task.is_stopped() || id == process && has_skipped {
                    has_skipped = true;
                } else if let Err(error) = self.seize(id, (!can_wake).then_some(look)) {
                    refusal = unless_killed(Err(error)).err().or(refusal);
                } else {
                    // The thread may have started another since the listing.
                    is_done = false;
                }
            }
            is_done &= !has_skipped;
        }
        if is_done && let Some(error) = refusal {
            let mut tasks = tree::descendants(self.root)?.into_iter().flat_map(Task::of_process);
            if tasks.any(|task| task.is_our_tracee()) {
                log!("some threads cannot be held, since ptrace fails: {error}");
            } else {
                report_not_injected(
                    FaultKind::Preempt,
                    &format!("no thread can be held, since ptrace fails: {error}"),
                );
            }
        }
        Ok(is_done)
    }

    /// Seizes a thread, and interrupts it unless it is to run freely.
    fn seize(&mut self, id: i32, free_run: Option<Look>) -> io::Result<()> {
        let tracee = Tracee::seize(id, Tracee::FOLLOW)?;
        if free_run.is_none() {
            return tracee.interrupt();
        }
        self.threads.insert(tracee, Thread { free_run, ..Thread::default() });
        self.watch_at.get_or_insert(Time::ZERO);
        Ok(())
    }

    fn watch_for(&mut self, time: Duration) {
        self.watch_at = Some(Time::ZERO);
        self.watch_until = self.watch_until.max(self.clock.now() + time);
    }

    /// Interrupts the threads that run freely. Returns false if some must finish a call first.
    fn end_free_runs(&mut self) -> bool {
        let mut is_done = true;
        for (tracee, thread) in self.threads.iter_mut().filter(|(_, thread)| thread.free_run.is_some()) {
            if thread.can_wake(*tracee, self.clock.now()) {
                // This fails only if the thread has ended.
                let _ = tracee.interrupt();
            } else {
                is_done = false;
            }
        }
        is_done
    }

    /// Wakes the threads whose calls can be repeated. Each thread is detached when its call returns. Returns
    /// true if none is left.
    fn wake_to_detach(&mut self) -> bool {
        self.threads.retain(|tracee, thread| {
            let can_wake = !self.held.contains_key(tracee)
                && traced_main_thread(*tracee).is_none()
                && thread.can_wake(*tracee, self.clock.now());
            // The id of a thread disappears without notice if the thread executes a program.
            !can_wake || tracee.interrupt().is_ok()
        });
        self.threads.is_empty()
    }

    fn handle(&mut self, tracee: Tracee, status: WaitStatus) -> io::Result<()> {
        self.held.remove(&tracee);
        let mut thread = self.threads.remove(&tracee).unwrap_or_default();
        let Some(stop) = tracee.stop(status)? else { return Ok(()) };
        let signal = if let Stop::Signal(signal) = stop { signal } else { 0 };
        if let Some(mask) = thread.own_mask.take() {
            tracee.set_signal_mask(mask)?;
        }
        let Some(call) = tracee.call()? else { return tracee.detach(signal) };
        let interruption = Interruption::of(&call);
        let can_fail = interruption != Interruption::Harmless;
        // A thread that runs freely may have changed any handler.
        if thread.free_run.is_some() || call.number == libc::SYS_rt_sigaction {
            self.threads.values_mut().chain([&mut thread]).for_each(|thread| thread.ignored = None);
        }
        if signal != 0 && (thread.ignored_signals(tracee) >> (signal - 1)) & 1 == 1 {
            self.watch_for(SIGNAL_WATCH);
        }
        match stop {
            Stop::Entry => {
                thread.call = Some(interruption);
                if can_fail && !sets_signal_mask(&call) {
                    thread.block_ignored_signals(tracee, u64::MAX)?;
                }
                self.consider(tracee, &call);
            }
            Stop::Exit | Stop::Interrupt | Stop::Signal(_) => {
                thread.call = None;
                thread.has_large_transfers |=
                    interruption == Interruption::CutsShort && call.result > libc::PIPE_BUF as i64;
                if can_fail && call.result == EINTR {
                    tracee.set_result(ERESTARTNOHAND)?;
                    // The kernel looks at this result only if it has a signal or an interrupt to handle.
                    tracee.interrupt()?;
                }
                if self.choice.is_none() && traced_main_thread(tracee).is_none() {
                    return tracee.detach(signal);
                }
                // After an interrupted call, the kernel may still need the mask that the call has set.
                let is_complete =
                    stop == Stop::Exit && call.result != EINTR && !RESTARTS.contains(&call.result);
                if thread.has_large_transfers && is_complete && !sets_signal_mask(&call) {
                    // Any other signal would stay pending, and kill a program that restores its default
                    // action.
                    thread.block_ignored_signals(tracee, ignored_by_default())?;
                }
            }
            // A paused program behaves as it does without a tracer. It is seized again when it continues.
            Stop::Group => {
                if can_fail && call.result == ERESTARTNOHAND {
                    tracee.set_result(EINTR)?;
                }
                self.retry_at = Some(self.clock.now() + RETRY);
                return tracee.detach(0);
            }
            Stop::Exec => thread = Thread::default(),
            Stop::Fork => {}
        }
        if self.choice.is_none() {
            // The first stop of a new thread may arrive after all others were detached.
            self.retry_at.get_or_insert(Time::ZERO);
        }
        let now = self.clock.now();
        let is_repeated = can_fail && matches!(call.result, EINTR | ERESTARTNOHAND);
        // After the fault, a thread may have to wait long until its main thread is detached.
        let runs_freely = self.choice.as_ref().is_none_or(|choice| choice.rest.contains(&now))
            && now >= self.watch_until
            && !(thread.call.is_some() || thread.has_large_transfers || is_repeated);
        thread.free_run = runs_freely.then(|| Look::between_calls(now));
        self.threads.insert(tracee, thread);
        if runs_freely {
            self.watch_at = self.choice.as_ref().map(|choice| choice.rest.end);
            return tracee.run_freely(signal);
        }
        if self.held.contains_key(&tracee) { Ok(()) } else { tracee.resume(signal) }
    }

    /// Decides whether to hold a thread before this call, and reports a hold.
    fn consider(&mut self, tracee: Tracee, call: &SystemCall) {
        let (Some(choice), Some(holdable)) = (&mut self.choice, Holdable::of(call)) else { return };
        let from = self.clock.now();
        let Some(length) = choice.hold(holdable.name(), from) else {
            return;
        };
        let Preemption { fault, node, .. } = choice.preemption;
        let until = from + length;
        self.held.insert(tracee, until);
        let file = Task::of(tracee).and_then(|task| task.file_name(call, holdable.subject));
        let held = HeldCall { node, thread: tracee.0, call: holdable.name().to_owned(), file, from, until };
        report(&Report::Held { fault, held });
    }
}

fn traced_main_thread(tracee: Tracee) -> Option<Tracee> {
    Task::of(tracee)?.traced_main_thread()
}

/// Ignores the error of a request for a thread that was killed meanwhile.
fn unless_killed(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.raw_os_error() == Some(libc::ESRCH) { Ok(()) } else { Err(error) })
}
