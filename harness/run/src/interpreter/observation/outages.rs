//! Records the times in which all reads, or all writes, have failed or were blocked.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::Time;

use crate::interpreter::Completed;

/// A request that takes this long was blocked.
const BLOCKED: Duration = Duration::from_millis(500);
/// Shorter outages are not recorded.
const MIN_OUTAGE: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(crate) struct Outages {
    reads: Requests,
    writes: Requests,
    pub(crate) ended: Vec<Range<Time>>,
}

#[derive(Debug, Default)]
struct Requests {
    last_ok: Time,
    /// When the earliest request that has failed since `last_ok` was sent.
    failing_since: Option<Time>,
}

impl Outages {
    pub(crate) fn observe(&mut self, Completed { open, op, is_write, answered, .. }: &Completed) {
        let requests = if *is_write { &mut self.writes } else { &mut self.reads };
        if answered.is_none() || op.time.since(open.invoked) >= BLOCKED {
            let start = open.invoked.max(requests.last_ok);
            requests.failing_since = Some(requests.failing_since.map_or(start, |earlier| earlier.min(start)));
        }
        if answered.is_some() {
            let start = requests.failing_since.take().filter(|start| op.time.since(*start) >= MIN_OUTAGE);
            self.ended.extend(start.map(|start| start..op.time));
            requests.last_ok = op.time;
        }
    }

    /// All outages of a run that ends `now`.
    pub(crate) fn finish(mut self, now: Time) -> Vec<Range<Time>> {
        let open = [self.reads.failing_since, self.writes.failing_since];
        self.ended.extend(open.into_iter().flatten().map(|start| start..now));
        self.ended
    }
}
