//! The clocks of a program.
//!
//! Calls and readings take a little time, so a program can get ahead of its caller. It stops when it leads by
//! a [`QUANTUM`].

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rashomon_linux::vdso::virtual_clock::{ClockPage, WALL_CLOCKS};

/// How far a program may get ahead. It is less than a simulated message takes by default, so no message
/// arrives before the time at which its sender believes to have sent it.
const QUANTUM: Duration = Duration::from_micros(40);

/// What the clocks of a machine show.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    /// The time since the machine has started. It must never decrease.
    pub monotonic: Duration,
    /// The time since 1970. It must be greater than `monotonic`.
    pub wall: Duration,
}

/// A time on one of the two clocks. A jump of the wall clock moves only the deadlines on that clock.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Deadline {
    Monotonic(Duration),
    Wall(Duration),
}

impl Deadline {
    /// A deadline that has always passed.
    pub(crate) const PAST: Deadline = Deadline::Monotonic(Duration::ZERO);

    /// When the clock with this id shows `reading`.
    pub(crate) fn on(clock: i32, reading: Duration) -> Deadline {
        if is_wall_clock(clock) { Deadline::Wall(reading) } else { Deadline::Monotonic(reading) }
    }

    pub(crate) fn later_by(self, time: Duration) -> Deadline {
        match self {
            Deadline::Monotonic(at) => Deadline::Monotonic(at.saturating_add(time)),
            Deadline::Wall(at) => Deadline::Wall(at.saturating_add(time)),
        }
    }
}

fn is_wall_clock(id: i32) -> bool {
    WALL_CLOCKS.checked_shr(id.cast_unsigned()).is_some_and(|bits| bits & 1 == 1)
}

#[derive(Debug)]
pub(crate) struct Clock {
    page: ClockPage,
}

impl Clock {
    pub(crate) fn new() -> io::Result<Clock> {
        Ok(Clock { page: ClockPage::new()? })
    }

    /// Catches up with the caller, and begins a quantum.
    pub(crate) fn set(&self, Clocks { monotonic, wall }: Clocks) {
        let readings = self.page.readings();
        readings.now.fetch_max(monotonic.as_nanos() as u64, Relaxed);
        readings.limit.store((monotonic + QUANTUM).as_nanos() as u64, Relaxed);
        readings.wall_offset.store(wall.saturating_sub(monotonic).as_nanos() as u64, Relaxed);
    }

    pub(crate) fn advance(&self, time: Duration) {
        self.page.readings().now.fetch_add(time.as_nanos() as u64, Relaxed);
    }

    /// The monotonic time.
    pub(crate) fn now(&self) -> Duration {
        Duration::from_nanos(self.page.readings().now.load(Relaxed))
    }

    /// What the clock with this id shows.
    pub(crate) fn reading(&self, id: i32) -> Duration {
        if is_wall_clock(id) { self.now() + self.wall_offset() } else { self.now() }
    }

    pub(crate) fn is_quantum_over(&self) -> bool {
        let readings = self.page.readings();
        readings.now.load(Relaxed) > readings.limit.load(Relaxed)
    }

    pub(crate) fn after(&self, time: Duration) -> Deadline {
        Deadline::Monotonic(self.now()).later_by(time)
    }

    /// The monotonic time of a deadline, unless the wall clock jumps before it.
    pub(crate) fn time_of(&self, deadline: Deadline) -> Duration {
        match deadline {
            Deadline::Monotonic(at) => at,
            Deadline::Wall(at) => at.saturating_sub(self.wall_offset()),
        }
    }

    /// The time until a deadline; zero if it has passed.
    pub(crate) fn until(&self, deadline: Deadline) -> Duration {
        self.time_of(deadline).saturating_sub(self.now())
    }

    pub(crate) fn has_passed(&self, deadline: Deadline) -> bool {
        self.time_of(deadline) <= self.now()
    }

    /// The page from which programs read the time.
    pub(crate) fn page(&self) -> BorrowedFd<'_> {
        self.page.as_fd()
    }

    fn wall_offset(&self) -> Duration {
        Duration::from_nanos(self.page.readings().wall_offset.load(Relaxed))
    }
}
