//! How far the reads of a system may lag behind its writes.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::Time;

/// The promise that reads catch up within `settle`, unless a fault delays them.
#[derive(Clone, Debug, Default)]
pub struct Lag {
    /// The longest lag without a fault. Zero if reads never lag.
    pub settle: Duration,
    /// When each fault was active.
    pub faults: Vec<Range<Time>>,
}

impl Lag {
    /// Whether a read that begins at `read` must show what the system had at `since`.
    pub(crate) fn is_due(&self, since: Time, read: Time) -> bool {
        let earlier = self.faults.iter().filter(|fault| fault.start <= read);
        read.since(earlier.map(|fault| fault.end).fold(since, Time::max)) > self.settle
    }
}
