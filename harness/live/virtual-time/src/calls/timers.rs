//! Timers that send a signal or make a descriptor readable. The kernel's own timers are never armed.

use std::fs;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Duration;

use rashomon_linux::timers::{send_signal, set_expirations};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, Result};
use rustix::process::{Signal, pidfd_send_signal};
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec};

use super::call::TimeFormat;
use super::signals::Sent;
use super::{Begun, Call, descriptors, returns};
use crate::clock::{Clock, Deadline};
use crate::{Obstacle, Scheduler, inspect};

/// The timers of all processes of a program.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    all: Vec<Timer>,
    last_id: i32,
}

#[derive(Debug)]
struct Timer {
    /// Unique in the program.
    id: i32,
    process: u32,
    kind: Kind,
    clock: i32,
    /// `None` while the timer is not armed.
    deadline: Option<Deadline>,
    interval: Duration,
    /// How many expirations the last signal stood for, besides its own.
    overrun: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The timer of `alarm` and `setitimer`.
    Alarm,
    /// A timer of `timer_create`, with its signal unless it sends none.
    Posix(Option<Notification>),
    /// A `timerfd` with this number. The real timer has the id in place of its interval, since descriptors of
    /// this kind share one inode.
    Descriptor(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Notification {
    signal: i32,
    thread: Option<u32>,
    value: u64,
}

impl Timers {
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = Deadline> {
        self.all.iter().filter_map(|timer| timer.deadline)
    }

    pub(crate) fn remove_process(&mut self, process: u32) {
        self.all.retain(|timer| timer.process != process);
    }

    /// Removes the timers that do not survive `exec`.
    pub(super) fn remove_posix_timers(&mut self, process: u32) {
        self.all.retain(|timer| timer.process != process || !matches!(timer.kind, Kind::Posix(_)));
    }

    fn add(&mut self, process: u32, kind: Kind, clock: i32) -> &mut Timer {
        self.last_id += 1;
        let interval = Duration::ZERO;
        self.all.push_mut(Timer {
            id: self.last_id,
            process,
            kind,
            clock,
            deadline: None,
            interval,
            overrun: 0,
        })
    }

    fn alarm(&mut self, process: u32) -> &mut Timer {
        match self.all.iter().position(|timer| timer.process == process && timer.kind == Kind::Alarm) {
            Some(position) => &mut self.all[position],
            None => self.add(process, Kind::Alarm, libc::CLOCK_MONOTONIC),
        }
    }

    /// The timer of `timer_create` that the first argument names.
    fn posix(&mut self, call: Call) -> Result<&mut Timer> {
        let is_meant = |timer: &&mut Timer| timer.id == call.int(0) && timer.process == call.process;
        self.all
            .iter_mut()
            .find(is_meant)
            .filter(|timer| matches!(timer.kind, Kind::Posix(_)))
            .ok_or(Errno::INVAL)
    }

    /// The timer of `file`, which is a copy of the descriptor in the first argument.
    fn of_descriptor(&mut self, call: Call, file: &OwnedFd) -> Result<&mut Timer> {
        let id = id_of(file)?;
        if let Some(position) = self.all.iter().position(|timer| timer.id == id) {
            return Ok(&mut self.all[position]);
        }
        let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())).unwrap_or_default();
        let clock = info.lines().find_map(|line| line.strip_prefix("clockid:")?.trim().parse().ok());
        // An earlier descriptor with this number was closed. Its timer stays only if it is armed.
        let kind = Kind::Descriptor(call.int(0));
        self.all
            .retain(|timer| timer.process != call.process || timer.kind != kind || timer.deadline.is_some());
        let timer = self.add(call.process, kind, clock.ok_or(Errno::NOTSUP)?);
        reset(file, timer.id).map(|()| timer)
    }
}

impl Timer {
    /// The time until it expires. It is zero only if the timer is not armed.
    fn rest(&self, clock: &Clock) -> Duration {
        self.deadline.map_or_default(|deadline| clock.until(deadline).max(Duration::from_micros(1)))
    }

    /// Writes the interval and the rest to an address, unless that is null.
    fn report(&self, clock: &Clock, call: Call, address: Option<u64>, format: TimeFormat) -> Result<()> {
        let Some(address) = address else { return Ok(()) };
        call.write_time(address, format, self.interval)?;
        call.write_time(address + TimeFormat::SIZE, format, self.rest(clock))
    }

    fn set(&mut self, clock: &Clock, [interval, time]: [Duration; 2], is_absolute: bool) {
        let deadline = if is_absolute { clock.deadline(self.clock, time) } else { clock.after(time) };
        (self.deadline, self.interval, self.overrun) = ((!time.is_zero()).then_some(deadline), interval, 0);
    }

    /// Returns how often it has expired, and moves its deadline past them.
    fn expire(&mut self, clock: &Clock) -> u64 {
        let Some(deadline) = self.deadline.filter(|deadline| clock.has_passed(*deadline)) else { return 0 };
        let late = clock.now().saturating_sub(clock.time_of(deadline));
        let missed = late.as_nanos().checked_div(self.interval.as_nanos());
        self.deadline = missed.map(|missed| {
            deadline.later_by(Duration::from_nanos_u128((missed + 1) * self.interval.as_nanos()))
        });
        self.overrun = missed.unwrap_or(0) as u64;
        self.overrun + 1
    }
}

impl Scheduler {
    /// Lets the timers expire whose time has come.
    pub(crate) fn fire_timers(&mut self) -> std::result::Result<(), Obstacle> {
        for position in 0..self.timers.all.len() {
            let count = self.timers.all[position].expire(&self.clock);
            let Timer { id, process, kind, .. } = self.timers.all[position];
            match kind {
                _ if count == 0 => {}
                Kind::Alarm => {
                    pidfd_send_signal(&self.process(process).ok_or(Errno::SRCH)?.pidfd, Signal::ALARM)?;
                    self.signals.push(Sent::new(process, libc::SIGALRM));
                }
                Kind::Posix(None) => {}
                Kind::Posix(Some(Notification { signal, thread, value })) => {
                    // The thread may have ended.
                    if send_signal(process, thread, signal, id, value).is_ok() {
                        self.signals
                            .push(Sent { is_for_thread: thread.is_some(), ..Sent::new(process, signal) });
                    }
                }
                Kind::Descriptor(number) => match self.find_descriptor(process, number, id) {
                    Some(file) => {
                        set_expirations(file.as_fd(), unread_expirations(&file)? + count)?;
                        descriptors::wake_ready(&mut self.threads)?;
                    }
                    None => self.timers.all[position].deadline = None,
                },
            }
        }
        Ok(())
    }

    /// A copy of the `timerfd` with this id, unless the process has closed it. Keeping a copy would keep the
    /// timer alive.
    fn find_descriptor(&self, process: u32, number: i32, id: i32) -> Option<OwnedFd> {
        let with_id = |number| self.descriptor(process, number).ok().filter(|file| id_of(file) == Ok(id));
        with_id(number).or_else(|| {
            let entries = fs::read_dir(format!("/proc/{process}/fd")).ok()?.flatten();
            entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find_map(with_id)
        })
    }
}

fn id_of(file: &OwnedFd) -> Result<i32> {
    Ok(rustix::time::timerfd_gettime(file)?.it_interval.tv_sec as i32)
}

/// Gives a `timerfd` an id, and discards its expirations.
fn reset(file: &OwnedFd, id: i32) -> Result<()> {
    let setting =
        Itimerspec { it_interval: Timespec { tv_sec: id.into(), tv_nsec: 0 }, it_value: Timespec::default() };
    rustix::time::timerfd_settime(file, TimerfdTimerFlags::empty(), &setting).map(drop)
}

fn unread_expirations(file: &OwnedFd) -> Result<u64> {
    let mut count = [0; 8];
    if poll(&mut [PollFd::new(file, PollFlags::IN)], Some(&Timespec::default()))? > 0 {
        rustix::io::read(file, &mut count)?;
    }
    Ok(u64::from_ne_bytes(count))
}

/// Reads the interval and the first time of a timer.
fn setting(call: Call, address: u64, format: TimeFormat) -> Result<[Duration; 2]> {
    Ok([call.read_time(address, format)?, call.read_time(address + TimeFormat::SIZE, format)?])
}

pub(super) fn alarm(Scheduler { timers, clock, .. }: &mut Scheduler, call: Call) -> Begun {
    let timer = timers.alarm(call.process);
    let rest = timer.rest(clock);
    timer.set(clock, [Duration::ZERO, Duration::from_secs(call.int(0).cast_unsigned().into())], false);
    // The kernel rounds to the nearest second, but not to 0.
    returns((rest + Duration::from_millis(500)).as_secs().max((!rest.is_zero()).into()) as i64)
}

pub(super) fn getitimer(scheduler: &mut Scheduler, call: Call) -> Begun {
    if call.int(0) != libc::ITIMER_REAL {
        return super::take_turn(scheduler, call);
    }
    scheduler.timers.alarm(call.process).report(
        &scheduler.clock,
        call,
        call.pointer(1),
        TimeFormat::Timeval,
    )?;
    returns(0)
}

pub(super) fn setitimer(scheduler: &mut Scheduler, call: Call) -> Begun {
    let new = call.pointer(1).map(|address| setting(call, address, TimeFormat::Timeval));
    let new = new.transpose()?.unwrap_or_default();
    // Computing takes no time, so a timer of CPU time never expires.
    if call.int(0) != libc::ITIMER_REAL {
        call.pointer(2).map(|old| call.write(old, &[0; size_of::<libc::itimerval>()])).transpose()?;
        return returns(0);
    }
    let timer = scheduler.timers.alarm(call.process);
    timer.report(&scheduler.clock, call, call.pointer(2), TimeFormat::Timeval)?;
    timer.set(&scheduler.clock, new, false);
    returns(0)
}

pub(super) fn timer_create(scheduler: &mut Scheduler, call: Call) -> Begun {
    let counts_cpu_time =
        matches!(call.int(0), ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID);
    let id = scheduler.timers.last_id + 1;
    let notification = match call.pointer(1) {
        _ if counts_cpu_time => None,
        Some(event) => notification(scheduler, call, event)?,
        None => Some(Notification { signal: libc::SIGALRM, thread: None, value: id as u64 }),
    };
    call.write(call.argument(2), &id.to_ne_bytes())?;
    scheduler.timers.add(call.process, Kind::Posix(notification), call.int(0));
    returns(0)
}

/// Reads the `sigevent` at an address.
fn notification(scheduler: &Scheduler, call: Call, address: u64) -> Result<Option<Notification>> {
    let [value, signal_and_way, inner_id] = call.read_words(address)?;
    let thread = match (signal_and_way >> 32) as i32 {
        libc::SIGEV_NONE => return Ok(None),
        libc::SIGEV_THREAD_ID => {
            let id_of = |thread| inspect::inner_id(inspect::status(thread)?.nspid.as_ref());
            let mut threads = scheduler.threads_of(call.process).map(|thread| thread.id);
            Some(threads.find(|thread| id_of(*thread) == Some(inner_id as i32)).ok_or(Errno::INVAL)?)
        }
        _ => None,
    };
    Ok(Some(Notification { signal: signal_and_way as i32, thread, value }))
}

pub(super) fn timer_settime(Scheduler { timers, clock, .. }: &mut Scheduler, call: Call) -> Begun {
    let (new, timer) = (setting(call, call.argument(2), TimeFormat::Timespec)?, timers.posix(call)?);
    timer.report(clock, call, call.pointer(3), TimeFormat::Timespec)?;
    timer.set(clock, new, call.int(1) & libc::TIMER_ABSTIME != 0);
    returns(0)
}

pub(super) fn timer_gettime(Scheduler { timers, clock, .. }: &mut Scheduler, call: Call) -> Begun {
    timers.posix(call)?.report(clock, call, call.pointer(1), TimeFormat::Timespec)?;
    returns(0)
}

pub(super) fn timer_getoverrun(scheduler: &mut Scheduler, call: Call) -> Begun {
    returns(scheduler.timers.posix(call)?.overrun.min(i32::MAX as u64) as i64)
}

pub(super) fn timer_delete(scheduler: &mut Scheduler, call: Call) -> Begun {
    let id = scheduler.timers.posix(call)?.id;
    scheduler.timers.all.retain(|timer| timer.id != id);
    returns(0)
}

pub(super) fn timerfd_settime(scheduler: &mut Scheduler, call: Call) -> Begun {
    let new = setting(call, call.argument(2), TimeFormat::Timespec)?;
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let timer = scheduler.timers.of_descriptor(call, &file)?;
    timer.report(&scheduler.clock, call, call.pointer(3), TimeFormat::Timespec)?;
    timer.set(&scheduler.clock, new, call.int(1) & libc::TFD_TIMER_ABSTIME != 0);
    (timer.process, timer.kind) = (call.process, Kind::Descriptor(call.int(0)));
    reset(&file, timer.id)?;
    returns(0)
}

pub(super) fn timerfd_gettime(scheduler: &mut Scheduler, call: Call) -> Begun {
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let timer = scheduler.timers.of_descriptor(call, &file)?;
    timer.report(&scheduler.clock, call, call.pointer(1), TimeFormat::Timespec)?;
    returns(0)
}
