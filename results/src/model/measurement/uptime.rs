//! The outages of a whole run: of its reads and of its writes.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{OrderBy, Time};

use super::{OutageTracker, Reading, Request, min_outage};

/// The availability of reads and of writes. Where both have an outage, the longer one is reported.
#[derive(Debug)]
pub struct Uptime {
    /// The reads, then the writes.
    pub(super) services: [Service; 2],
}

impl Uptime {
    /// The whole length of the longest outage that overlaps this period.
    pub fn outage(&self, from: Time, to: Time) -> Option<Reading> {
        Reading::ranked(self.services.iter().filter_map(|service| service.outage(from, to))).pop()
    }

    /// The longest outage that begins and ends in this period.
    pub fn outage_within(&self, from: Time, to: Time) -> Option<Reading> {
        let is_within = |span: &Range<Time>| from <= span.start && span.end <= to;
        Reading::ranked(self.services.iter().filter_map(|service| service.longest(from, to, is_within))).pop()
    }
}

/// The outages of one kind of request.
#[derive(Debug)]
pub(super) struct Service {
    /// The outage before each success, in order.
    ended: Vec<Range<Time>>,
    /// The outage that was going on when the clients stopped.
    open: Option<Range<Time>>,
    min_outage: Duration,
}

impl Service {
    /// Finds the outages of these requests up to `end`. A request waits from when it is due, even if all
    /// clients are then blocked in requests of the other kind.
    pub(super) fn new<'r>(requests: impl Iterator<Item = &'r Request>, end: Time, rate: u32) -> Service {
        let mut events = Vec::new();
        for request in requests {
            events.push((request.due, None));
            events.extend(request.ended.filter(|ended| *ended <= end).map(|ended| (ended, Some(request))));
        }
        events.order_by_key(|(at, _)| *at);
        let mut tracker = OutageTracker::default();
        let mut ended = Vec::new();
        for (at, completed) in events {
            match completed {
                None => tracker.sent(at),
                Some(request) if request.is_mismatch => tracker.forget(request.due),
                Some(request) if request.is_ok => {
                    ended.extend(tracker.succeeded(request.due, at).map(|outage| outage.span));
                }
                Some(request) => tracker.failed(request.due),
            }
        }
        Service { ended, open: tracker.current(end).map(|outage| outage.span), min_outage: min_outage(rate) }
    }

    /// The whole length of the longest outage that overlaps this period.
    pub(super) fn outage(&self, from: Time, to: Time) -> Option<Reading> {
        self.longest(from, to, |_| true)
    }

    /// The first success after `time`.
    pub(super) fn next_success(&self, time: Time) -> Option<Time> {
        self.ended_after(time).first().map(|span| span.end)
    }

    fn ended_after(&self, time: Time) -> &[Range<Time>] {
        &self.ended[self.ended.partition_point(|span| span.end <= time)..]
    }

    fn longest(&self, from: Time, to: Time, counts: impl Fn(&Range<Time>) -> bool) -> Option<Reading> {
        let length = |span: &Range<Time>| span.end.since(span.start);
        let ended = self.ended_after(from).iter().take_while(|span| span.start < to);
        let longest = ended.filter(|span| counts(span)).map(length).max();
        let open = self.open.as_ref().filter(|span| span.start < to && from < span.end && counts(span));
        let open = open.map(length);
        // Every run ends with some requests that have only just begun.
        let lower_bound = open > longest || open > Some(self.min_outage);
        longest.max(open).map(|length| Reading { lower_bound, ..Reading::time(length) })
    }
}
