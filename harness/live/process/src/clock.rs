//! The run's clock.

use rashomon_core::Time;
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The time since the start of the run, by `CLOCK_MONOTONIC`.
///
/// All processes on a host share that clock. So each node needs only the start of the run, which is in its
/// configuration, to agree with the harness on the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Clock {
    epoch: u64,
}

impl Clock {
    /// A clock that starts now.
    pub fn starting_now() -> Clock {
        Clock { epoch: monotonic() }
    }

    /// The time since the start of the run.
    pub fn now(self) -> Time {
        self.time_of(monotonic())
    }

    /// Converts a reading of `CLOCK_MONOTONIC`.
    pub fn time_of(self, nanoseconds: u64) -> Time {
        Time(nanoseconds.saturating_sub(self.epoch))
    }
}

/// `CLOCK_MONOTONIC`, in nanoseconds.
pub fn monotonic() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}
