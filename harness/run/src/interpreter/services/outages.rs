//! Records the outages of a program that are worth a mention in the results of its trials.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::Time;
use rashomon_results::measurement::{Outage, OutageTracker};

use crate::interpreter::Completed;

/// Shorter outages are not recorded.
const MIN_OUTAGE: Duration = Duration::from_millis(50);
/// A shorter outage without a failed request may be the usual latency, and is not recorded either.
const BLOCKED: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The reads, then the writes.
    trackers: [OutageTracker; 2],
    pub(crate) ended: Vec<Range<Time>>,
}

impl Outages {
    pub(crate) fn sent(&mut self, now: Time, is_write: bool) {
        self.trackers[usize::from(is_write)].sent(now);
    }

    pub(crate) fn observe(&mut self, Completed { open, op, answered, .. }: &Completed, is_ignored: bool) {
        let tracker = &mut self.trackers[usize::from(open.is_write)];
        if is_ignored {
            tracker.forget(open.invoked);
        } else if answered.is_some() {
            self.ended.extend(tracker.succeeded(open.invoked, op.time).and_then(notable));
        } else {
            tracker.failed(open.invoked);
        }
    }

    /// All outages of a run that ends `now`.
    pub(crate) fn finish(mut self, now: Time) -> Vec<Range<Time>> {
        self.ended.extend(self.trackers.iter().filter_map(|tracker| notable(tracker.current(now)?)));
        self.ended
    }
}

fn notable(Outage { span, has_failure }: Outage) -> Option<Range<Time>> {
    (span.end.since(span.start) >= if has_failure { MIN_OUTAGE } else { BLOCKED }).then_some(span)
}
