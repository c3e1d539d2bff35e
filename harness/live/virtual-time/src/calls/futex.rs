//! Futexes, on which locks and conditions wait. The kernel never sees them.

use rustix::io::Errno;

use super::{Begun, Call, returns, unsupported};
use crate::Scheduler;
use crate::clock::Deadline;
use crate::threads::{Answer, Awaited, Interruption, State, Wait};

const PAGE: u64 = 4096;
const ALL_BITS: i32 = -1;

/// A thread's place in the queue of a futex.
#[derive(Debug)]
pub(crate) struct Futex {
    key: Key,
    bits: i32,
    /// Threads are woken in the order of this number.
    position: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    /// A process and an address.
    Private(u32, u64),
    /// The offset in a page, which is the same in each process that maps it. Other futexes can have it too,
    /// so a wake ends every wait with this key. Callers must expect a wake without a cause.
    Shared(u64),
}

impl Key {
    fn of(call: Call, address: u64) -> Key {
        let is_private = call.int(1) & libc::FUTEX_PRIVATE_FLAG != 0;
        if is_private { Key::Private(call.process, address) } else { Key::Shared(address % PAGE) }
    }
}

pub(super) fn futex(scheduler: &mut Scheduler, call: Call) -> Begun {
    match call.int(1) & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if call.int(5) == 0 => Err(Errno::INVAL.into()),
        libc::FUTEX_WAIT => {
            let deadline = call.timeout(3)?.map(|time| scheduler.clock.after(time));
            wait(scheduler, call, ALL_BITS, deadline)
        }
        libc::FUTEX_WAIT_BITSET => {
            let is_wall = call.int(1) & libc::FUTEX_CLOCK_REALTIME != 0;
            let clock = if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
            let deadline = call.timeout(3)?.map(|reading| scheduler.clock.deadline(clock, reading));
            wait(scheduler, call, call.int(5), deadline)
        }
        // The kernel wakes one thread even if the caller asks for none.
        libc::FUTEX_WAKE => wake(scheduler, call, ALL_BITS, call.int(2).max(1), 0),
        libc::FUTEX_WAKE_BITSET => wake(scheduler, call, call.int(5), call.int(2).max(1), 0),
        libc::FUTEX_CMP_REQUEUE if call.read_int(call.argument(0))? != call.int(5) => {
            Ok(Answer::Fail(Errno::AGAIN).into())
        }
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            wake(scheduler, call, ALL_BITS, call.int(2), call.int(3))
        }
        // The C library asks in this way whether the kernel has such locks. It needs no call while no thread
        // waits.
        libc::FUTEX_UNLOCK_PI if call.read_int(call.argument(0))? == 0 => {
            Ok(Answer::Fail(Errno::PERM).into())
        }
        _ => unsupported("a contended lock with priority inheritance, or `FUTEX_WAKE_OP`"),
    }
}

fn wait(scheduler: &mut Scheduler, call: Call, bits: i32, deadline: Option<Deadline>) -> Begun {
    if call.read_int(call.argument(0))? != call.int(2) {
        return Ok(Answer::Fail(Errno::AGAIN).into());
    }
    scheduler.futex_waits += 1;
    let futex = Futex { key: Key::of(call, call.argument(0)), bits, position: scheduler.futex_waits };
    let interruption = if deadline.is_some() { Interruption::Fails } else { Interruption::Restarts };
    let wait = Wait::new(Awaited::Futex(futex), deadline, interruption);
    Ok(Wait { at_deadline: Answer::Fail(Errno::TIMEDOUT), ..wait })
}

/// Wakes the first threads of a queue, and moves the next ones to the futex in the fifth argument.
fn wake(scheduler: &mut Scheduler, call: Call, bits: i32, woken: i32, moved: i32) -> Begun {
    let count = |number: i32| usize::try_from(number).map_err(|_| Errno::INVAL);
    let (woken, moved, key) = (count(woken)?, count(moved)?, Key::of(call, call.argument(0)));
    let mut queue: Vec<(u64, &mut Wait)> = Vec::new();
    for wait in scheduler.threads.iter_mut().filter_map(|thread| thread.wait_mut()) {
        if let Awaited::Futex(futex) = &wait.awaited
            && futex.key == key
            && futex.bits & bits != 0
        {
            queue.push((futex.position, wait));
        }
    }
    queue.sort_unstable_by_key(|(position, _)| *position);
    let affected = queue.len().min(woken + moved);
    for (place, (_, wait)) in queue.into_iter().enumerate() {
        if place < woken || matches!(key, Key::Shared(_)) {
            *wait = Answer::Return(0).into();
        } else if place < affected
            && let Awaited::Futex(futex) = &mut wait.awaited
        {
            futex.key = Key::of(call, call.argument(4));
        }
    }
    returns(affected as i64)
}

impl Scheduler {
    /// Wakes the threads whose futex the kernel has changed at the end of another thread.
    pub(crate) fn wake_changed_futexes(&mut self) {
        for thread in &mut self.threads {
            if let State::Waiting(call, wait) = &mut thread.state
                && matches!(wait.awaited, Awaited::Futex(Futex { key: Key::Shared(_), .. }))
                && call.read_int(call.argument(0)) != Ok(call.int(2))
            {
                *wait = Answer::Return(0).into();
            }
        }
    }
}
