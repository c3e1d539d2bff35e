//! The clocks of a program.
//!
//! Calls and readings take a little time, so a program can get ahead of its caller. It stops when it leads by
//! a [`QUANTUM`].

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rashomon_core::{SmallMap, WallClock};
use rashomon_linux::vdso::virtual_clock::{ClockPage, WALL_CLOCKS};

use crate::processes::Process;

/// How far a program may get ahead. It is less than a simulated message takes by default, so no message
/// arrives before the time at which its sender believes to have sent it.
const QUANTUM: Duration = Duration::from_micros(40);

/// How far each reading moves the clock, so that a loop that waits for a time comes to an end. A real reading
/// takes about as long.
const READING: Duration = Duration::from_nanos(50);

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

/// The wall clock that a supervisor of a guest has set for its programs.
#[derive(Debug)]
pub(crate) struct Skew {
    pub(crate) wall: WallClock,
    pub(crate) run: rashomon_process::clock::Clock,
}

#[derive(Debug)]
pub(crate) struct Clock {
    page: ClockPage,
    /// What a correct wall clock adds to the monotonic time.
    wall_offset: Duration,
    /// By the process of the supervisor, with how often its programs have read a wrong time.
    skews: SmallMap<u32, (Skew, u64)>,
    /// The supervisor whose wrong clock the page shows, and the error in nanoseconds.
    shown: Option<(u32, i64)>,
}

impl Clock {
    pub(crate) fn new() -> io::Result<Clock> {
        Ok(Clock {
            page: ClockPage::new()?,
            wall_offset: Duration::ZERO,
            skews: SmallMap::new(),
            shown: None,
        })
    }

    /// Catches up with the caller, and begins a quantum.
    pub(crate) fn set(&mut self, Clocks { monotonic, wall }: Clocks) {
        let readings = self.page.readings();
        readings.now.fetch_max(monotonic.as_nanos() as u64, Relaxed);
        readings.limit.store((monotonic + QUANTUM).as_nanos() as u64, Relaxed);
        self.wall_offset = wall.saturating_sub(monotonic);
    }

    /// Shows the clocks of this process.
    ///
    /// The readings of the harness take no time. Their number depends on its allocator, and so on paths and
    /// on what `/proc` says.
    pub(crate) fn show(&mut self, process: &Process) {
        let (readings, now) = (self.page.readings(), self.now().as_nanos() as u64);
        let count = readings.wall_readings.swap(0, Relaxed);
        if let Some((_, total)) = self.shown.and_then(|(supervisor, _)| self.skews.get_mut(&supervisor)) {
            *total += count;
        }
        self.shown = process.supervisor.filter(|_| !process.is_harness).and_then(|supervisor| {
            let (Skew { wall, run }, _) = self.skews.get(&supervisor)?;
            (!wall.is_correct()).then(|| (supervisor, wall.error(run.time_of(now))))
        });
        let offset = (self.wall_offset.as_nanos() as u64).saturating_add_signed(self.error());
        readings.wall_offset.store(offset, Relaxed);
        readings.step.store(if process.is_harness { 0 } else { READING.subsec_nanos().into() }, Relaxed);
    }

    fn error(&self) -> i64 {
        self.shown.map_or(0, |(_, error)| error)
    }

    pub(crate) fn set_skew(&mut self, supervisor: u32, skew: Skew) {
        let readings = self.wrong_readings(supervisor);
        self.skews.insert(supervisor, (skew, readings));
    }

    /// How often the programs of a supervisor have read a wrong time.
    pub(crate) fn wrong_readings(&self, supervisor: u32) -> u64 {
        self.skews.get(&supervisor).map_or(0, |(_, count)| *count)
    }

    pub(crate) fn remove_skew(&mut self, supervisor: u32) {
        self.skews.remove(&supervisor);
    }

    /// When the clock with this id shows `reading`.
    pub(crate) fn deadline(&self, id: i32, reading: Duration) -> Deadline {
        if !is_wall_clock(id) {
            return Deadline::Monotonic(reading);
        }
        let error = Duration::from_nanos(self.error().unsigned_abs());
        Deadline::Wall(if self.error() < 0 {
            reading.saturating_add(error)
        } else {
            reading.saturating_sub(error)
        })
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
        if !is_wall_clock(id) {
            return self.now();
        }
        self.page.readings().wall_readings.fetch_add(1, Relaxed);
        self.wall_time()
    }

    /// What the wall clock shows. This does not count as a reading of a program.
    pub(crate) fn wall_time(&self) -> Duration {
        self.now() + Duration::from_nanos(self.page.readings().wall_offset.load(Relaxed))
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
            Deadline::Wall(at) => at.saturating_sub(self.wall_offset),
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
}
