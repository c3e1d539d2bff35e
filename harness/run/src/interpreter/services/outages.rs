//! Records the outages of a program that are worth a mention in the results of its trials.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{SmallMap, Time};
use rashomon_results::measurement::{Outage, OutageTracker};

use crate::interpreter::Completed;
use crate::interpreter::clients::pool::Open;

/// Shorter outages are not recorded.
const MIN_OUTAGE: Duration = Duration::from_millis(50);
/// A shorter outage without a failed request may be the usual latency, and is not recorded either.
const BLOCKED: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// Whether each operation has outages of its own. Otherwise the reads have, and the writes.
    is_by_operation: bool,
    trackers: SmallMap<(bool, String), OutageTracker>,
    pub(crate) ended: Vec<Range<Time>>,
}

impl Outages {
    pub(crate) fn new(is_by_operation: bool) -> Outages {
        Outages { is_by_operation, ..Outages::default() }
    }

    fn tracker(&mut self, open: &Open) -> &mut OutageTracker {
        let name = if self.is_by_operation { open.invocation.f.to_string() } else { String::new() };
        self.trackers.entry((open.is_write, name)).or_default()
    }

    pub(crate) fn sent(&mut self, open: &Open) {
        self.tracker(open).sent(open.invoked);
    }

    pub(crate) fn observe(&mut self, Completed { open, op, answered, .. }: &Completed, is_ignored: bool) {
        let tracker = self.tracker(open);
        if is_ignored {
            tracker.forget(open.invoked);
        } else if answered.is_some() {
            let outage = tracker.succeeded(open.invoked, op.time);
            self.ended.extend(outage.and_then(notable));
        } else {
            tracker.failed(open.invoked);
        }
    }

    /// All outages of a run that ends `now`.
    pub(crate) fn finish(mut self, now: Time) -> Vec<Range<Time>> {
        self.ended.extend(self.trackers.values().filter_map(|tracker| notable(tracker.current(now)?)));
        self.ended
    }
}

fn notable(Outage { span, has_failure }: Outage) -> Option<Range<Time>> {
    (span.end.since(span.start) >= if has_failure { MIN_OUTAGE } else { BLOCKED }).then_some(span)
}
