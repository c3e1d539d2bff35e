//! Finds when the lease of a lock may have ended.

use std::time::Duration;

use rashomon_core::{History, Op, Time};

/// The leases of the locks in one history.
pub(super) struct Leases {
    lease: Duration,
    /// The index of each event, after the latest time so far. Unlike the times themselves, those are sorted.
    events: Vec<(Time, u64)>,
}

impl Leases {
    pub(super) fn new(history: &History, lease: Duration) -> Leases {
        let mut latest = Time::ZERO;
        let event = |op: &Op| {
            latest = latest.max(op.time);
            (latest, op.index)
        };
        Leases { lease, events: history.ops().iter().map(event).collect() }
    }

    /// The first event at which the lock of an acquire may have expired. The lease counts from the
    /// invocation, since the service may have granted the lock at any time after that.
    pub(super) fn end(&self, acquire: &Op) -> Option<u64> {
        let position = self.events.partition_point(|(time, _)| time.since(acquire.time) < self.lease);
        self.events.get(position).map(|(_, index)| *index)
    }
}
