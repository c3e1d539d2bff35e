//! Sleeps, and the calls that read a clock without the vDSO.

use std::time::Duration;

use rashomon_linux::guest::REQUEST;
use rashomon_linux::vdso::virtual_clock::PAGE_REQUEST;

use super::call::TimeFormat::{Timespec, Timeval};
use super::descriptors::without_waiting;
use super::{Begun, Call, returns};
use crate::Scheduler;
use crate::clock::Deadline;
use crate::threads::{Answer, Awaited, Interruption, Rest, Thread, Wait};

/// The ticks that `times` counts in a second.
const TICKS: u128 = 100;
/// In a guest, a sleep below this is *tiny*. It becomes a *doze* of [`DOZE`], unless a thread of its process
/// waits for the disk. Go's runtime sleeps like that to find such threads, which took a third of all turns of
/// etcd.
const TINY: Duration = Duration::from_micros(50);
const DOZE: Duration = Duration::from_millis(5);

pub(super) fn sched_yield(scheduler: &mut Scheduler, _: Call) -> Begun {
    // The vDSO makes this call at the end of a quantum. That is no sign of polling.
    if scheduler.clock.is_quantum_over() {
        return returns(0);
    }
    Ok(Wait { at_deadline: Answer::Return(0), ..without_waiting(Awaited::Signal(0)) })
}

pub(super) fn nanosleep(scheduler: &mut Scheduler, call: Call) -> Begun {
    let time = call.read_time(call.argument(0), Timespec)?;
    let wait = sleep(scheduler.clock.after(time), call.pointer(1));
    let uses_disk =
        || scheduler.threads_of(call.process).filter_map(Thread::wait).any(|wait| wait.is_for_disk);
    if scheduler.network.is_none() || time >= TINY || uses_disk() {
        return Ok(wait);
    }
    Ok(Wait { doze: wait.deadline, deadline: Some(scheduler.clock.after(DOZE)), ..wait })
}

impl Scheduler {
    /// Lets the tiny sleeps of a process end on time, since another of its threads waits for the disk.
    pub(super) fn end_dozes(&mut self, process: u32) {
        let threads = self.threads.iter_mut().filter(|thread| thread.process == process);
        for wait in threads.filter_map(Thread::wait_mut) {
            wait.deadline = wait.doze.take().or(wait.deadline);
        }
    }
}

pub(super) fn clock_nanosleep(scheduler: &mut Scheduler, call: Call) -> Begun {
    let time = call.read_time(call.argument(2), Timespec)?;
    Ok(if call.int(1) & libc::TIMER_ABSTIME == 0 {
        sleep(scheduler.clock.after(time), call.pointer(3))
    } else {
        sleep(scheduler.clock.deadline(call.int(0), time), None)
    })
}

fn sleep(deadline: Deadline, rest: Option<u64>) -> Wait {
    Wait {
        rest: rest.map(Rest::OfSleep),
        ..Wait::new(Awaited::Signal(0), Some(deadline), Interruption::Fails)
    }
}

pub(super) fn clock_gettime(scheduler: &mut Scheduler, call: Call) -> Begun {
    if call.int(0) == REQUEST.cast_signed() {
        return super::guest::request(scheduler, call);
    }
    if call.int(0) == PAGE_REQUEST.cast_signed() {
        return returns(
            scheduler.observer.add_descriptor(call.pending, scheduler.clock.page(), true)?.into(),
        );
    }
    call.write_time(call.argument(1), Timespec, scheduler.clock.reading(call.int(0)))?;
    returns(0)
}

pub(super) fn gettimeofday(scheduler: &mut Scheduler, call: Call) -> Begun {
    if let Some(address) = call.pointer(0) {
        call.write_time(address, Timeval, scheduler.clock.reading(libc::CLOCK_REALTIME))?;
    }
    if let Some(zone) = call.pointer(1) {
        call.write(zone, &[0; 8])?;
    }
    returns(0)
}

pub(super) fn time(scheduler: &mut Scheduler, call: Call) -> Begun {
    let seconds = scheduler.clock.reading(libc::CLOCK_REALTIME).as_secs().cast_signed();
    if let Some(address) = call.pointer(0) {
        call.write(address, &seconds.to_ne_bytes())?;
    }
    returns(seconds)
}

/// Computing takes no time.
pub(super) fn times(scheduler: &mut Scheduler, call: Call) -> Begun {
    if let Some(address) = call.pointer(0) {
        call.write(address, &[0; size_of::<libc::tms>()])?;
    }
    returns((scheduler.clock.now().as_millis() * TICKS / 1000) as i64)
}

pub(super) fn getrusage(_: &mut Scheduler, call: Call) -> Begun {
    call.write(call.argument(1), &[0; size_of::<libc::rusage>()])?;
    returns(0)
}
