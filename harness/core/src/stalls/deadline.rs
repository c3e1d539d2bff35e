//! Deadlines in active time.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::Stalls;
use crate::Time;

/// Measures the stalls of a run.
pub trait StallSource: Debug + Send + Sync {
    /// The stalls up to now. If everything has just stood still, they must already include that.
    fn stalls(&self) -> Stalls;
}

/// Converts the wall times of a run into active time. Clones share their source, and the default never
/// stalls.
#[derive(Clone, Debug, Default)]
pub struct ActiveClock(Option<Arc<dyn StallSource>>);

impl ActiveClock {
    /// A clock that stops during the stalls of `source`.
    pub fn new(source: Arc<dyn StallSource>) -> ActiveClock {
        ActiveClock(Some(source))
    }

    /// Whether stalls are measured. They are not in a simulation, where a busy machine changes nothing.
    pub fn measures_stalls(&self) -> bool {
        self.0.is_some()
    }

    /// The stalls up to now.
    pub fn stalls(&self) -> Stalls {
        self.0.as_ref().map_or(Stalls::NONE, |source| source.stalls())
    }

    /// The active time within this span.
    pub fn active(&self, span: Range<Time>) -> Duration {
        self.stalls().active(span)
    }

    /// A deadline after `length` of active time from `start`.
    pub fn deadline(&self, start: Time, length: Duration) -> Deadline {
        Deadline { clock: self.clone(), start, length }
    }
}

/// The end of an amount of active time. Each stall moves it to a later wall time.
#[derive(Clone, Debug)]
pub struct Deadline {
    clock: ActiveClock,
    start: Time,
    length: Duration,
}

impl Deadline {
    /// A deadline that never passes.
    pub const NEVER: Deadline =
        Deadline { clock: ActiveClock(None), start: Time::MAX, length: Duration::ZERO };

    /// Whether the deadline has passed at the wall time `now`.
    pub fn has_passed(&self, now: Time) -> bool {
        now >= self.time()
    }

    /// The wall time of the deadline, unless more stalls come. Wait until then, and ask again.
    pub fn time(&self) -> Time {
        self.clock.stalls().after(self.start, self.length)
    }

    /// The active time that remains at the wall time `now`.
    pub fn left(&self, now: Time) -> Duration {
        self.clock.active(now..self.time())
    }
}
