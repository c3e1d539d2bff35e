//! Counts the work of the main phase, which lasts from the end of the warm-up to the time limit.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{ActiveClock, Time};
use rashomon_plan::Plan;
use rashomon_results::measurement::min_outage;
use rashomon_results::{MixSpan, Overlap};
use rashomon_verdict::{Record, Work};

#[derive(Default)]
pub(crate) struct MainPhase {
    clock: ActiveClock,
    /// The longest time between two successes that is no outage.
    max_gap: Duration,
    start: Time,
    /// `None` until the phase has ended.
    length: Option<Duration>,
    /// The time in which the system has served clients.
    served: Duration,
    last_served: Time,
    operations: Work,
    writes: Work,
    /// The names of the operations that were writes.
    write_operations: Vec<String>,
    /// `None` if the run does not count how much its requests race.
    pub(super) overlap: Option<Overlap>,
    mixes: Vec<MixSpan>,
}

impl MainPhase {
    pub(super) fn new(plan: &Plan, clock: ActiveClock) -> MainPhase {
        MainPhase { clock, max_gap: min_outage(plan.rate), ..MainPhase::default() }
    }

    pub(super) fn begin(&mut self, now: Time, counts_overlap: bool) {
        self.start = now;
        self.overlap = counts_overlap.then(Overlap::default);
    }

    /// Ends the tested time. The operations of the recovery check that follows are still counted.
    pub(super) fn end(&mut self, now: Time, mixes: Vec<MixSpan>) {
        self.length = Some(now.since(self.start));
        self.mixes = mixes;
        if self.write_operations.is_empty() {
            self.overlap = None;
        }
    }

    /// When the phase began. It is zero until then.
    pub(super) fn start(&self) -> Time {
        self.start
    }

    /// How long the phase has lasted. It is zero until the phase has ended.
    pub(super) fn length(&self) -> Duration {
        self.length.unwrap_or_default()
    }

    pub(super) fn operations(&self) -> Work {
        self.operations
    }

    /// The writes among the operations.
    pub(super) fn writes(&self) -> Work {
        self.writes
    }

    /// Counts an operation that has ended.
    pub(super) fn count_operation(&mut self, is_write: bool, is_answered: bool) {
        self.operations.count(is_answered);
        if is_write {
            self.writes.count(is_answered);
        }
    }

    pub(super) fn add_write_operation(&mut self, name: &str) {
        if self.write_operations.iter().all(|other| other != name) {
            self.write_operations.push(name.to_owned());
        }
    }

    /// Counts the time since the last success as service, unless it was an outage. It is none if the clients
    /// `were_held`.
    pub(super) fn count_success(&mut self, now: Time, were_held: bool) {
        let last = self.last_served.max(self.start);
        let was_serving = were_held || self.clock.active(last..now) <= self.max_gap;
        self.count_service(if was_serving { last..now } else { now..now });
    }

    pub(super) fn count_service(&mut self, span: Range<Time>) {
        if self.length.is_none() {
            self.served += span.end.since(span.start);
            self.last_served = span.end;
        }
    }

    pub(super) fn finish(self, record: &mut Record) {
        record.totals.start = self.start;
        record.totals.tested = self.length().into();
        record.totals.served = self.served.into();
        record.totals.overlap = self.overlap;
        record.operations = self.operations;
        record.writes = self.writes;
        record.write_operations = self.write_operations;
        record.mixes = self.mixes;
    }
}
