//! Follows up on *stale* answers: those that lack a write which a read has shown more than `settle` ago,
//! although no fault is active.
//!
//! Reads of the backlog and final reads are repeated until they find their write. That would hide a replica
//! or a worker that has stopped following, behind a node that uses several. So the recovery check reads the
//! keys of stale answers again, and every answer is a sample. A replica that always lags catches up with
//! those keys, so the check then follows one new write too.

use std::collections::VecDeque;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{ActiveClock, Deadline, Kind, Time, Value};
use rashomon_plan::Plan;
use rashomon_plan::secrets::redact;
use rashomon_verdict::recovery::SampleResult;
use rashomon_verdict::thresholds::{MIN_LAG, START_TIME};

use super::POLL;
use crate::interpreter::Completed;
use crate::interpreter::clients::mean_interval;
use crate::interpreter::clients::throttle::Throttle;

/// How many of the latest stale reads a check repeats.
const MAX_READS: usize = 8;

/// The reads with a stale answer since the latest fault.
#[derive(Debug)]
pub(super) struct StaleReads {
    /// For how long a replica may lack a write.
    pub(super) max_lag: Duration,
    copying: Copying,
    reads: VecDeque<StaleRead>,
    throttle: Throttle,
    clock: ActiveClock,
}

/// Which writes a replica may still be copying.
#[derive(Debug)]
enum Copying {
    /// Any write, but only until this time.
    Start(Deadline),
    /// Any write.
    AfterFault,
    /// Those from before this time, when the repeated reads had become fresh.
    CaughtUp(Time),
}

#[derive(Clone, Debug)]
pub(super) struct StaleRead {
    /// The read, with the node that answered it.
    pub(super) read: Invocation,
    /// Whether that node has shown the write since. If it never does, the write is lost, which is for the
    /// workload's checker to report.
    has_reappeared: bool,
}

impl StaleReads {
    pub(super) fn new(settle: Duration, start: Time, clock: ActiveClock) -> StaleReads {
        StaleReads {
            max_lag: settle.max(MIN_LAG),
            copying: Copying::Start(clock.deadline(start, START_TIME)),
            reads: VecDeque::new(),
            throttle: Throttle::default(),
            clock,
        }
    }

    pub(super) fn observe_injection(&mut self) {
        self.copying = Copying::AfterFault;
        self.reads.clear();
        self.throttle = Throttle::default();
    }

    /// Remembers a read if its answer is stale, unless the list `is_fixed`. `missed` is when the oldest write
    /// that it lacks was first shown. Returns whether it is fresh, or `None` if its node may be catching up.
    pub(super) fn observe(
        &mut self,
        completed: &Completed,
        missed: Option<Time>,
        is_fixed: bool,
    ) -> Option<SampleResult> {
        let is_stale = self.is_stale(completed, missed);
        let read =
            Invocation { node: completed.answered, value: Value::Null, ..completed.open.invocation.clone() };
        if let Some(known) = self.reads.iter_mut().find(|known| known.read == read) {
            known.has_reappeared |= !is_stale;
        } else if is_stale && !is_fixed {
            self.reads.push_front(StaleRead { read, has_reappeared: false });
            self.reads.truncate(MAX_READS);
        }
        let may_be_catching_up = match self.copying {
            Copying::Start(ref end) => !end.has_passed(completed.op.time),
            Copying::AfterFault => true,
            Copying::CaughtUp(time) => missed.is_some_and(|shown| shown < time),
        };
        (!may_be_catching_up).then_some(SampleResult::of(!is_stale))
    }

    fn is_stale(&self, completed: &Completed, missed: Option<Time>) -> bool {
        missed.is_some_and(|shown| self.clock.active(shown..completed.open.invoked) > self.max_lag)
    }

    /// The read to repeat next.
    pub(super) fn next(&self) -> Option<&StaleRead> {
        self.reads.front()
    }

    /// Returns the sample for a repeated read. A stale answer becomes the error of its operation.
    pub(super) fn observe_repetition(
        &mut self,
        repeated: &StaleRead,
        completed: &mut Completed,
        missed: Option<Time>,
    ) -> SampleResult {
        self.reads.rotate_left(1);
        // A read without an answer is not stale. Other signals cover failed requests.
        let is_stale =
            repeated.has_reappeared && completed.op.kind == Kind::Ok && self.is_stale(completed, missed);
        completed.op.error =
            is_stale.then(|| format!("stale answer: {:.200}", redact(&completed.op.value.to_string())));
        SampleResult::of(!is_stale)
    }

    /// Whether a node has caught up with its stale reads, but no new write has been followed since.
    pub(super) fn needs_new_write(&self) -> bool {
        !matches!(self.copying, Copying::CaughtUp(_)) && self.reads.iter().any(|read| read.has_reappeared)
    }

    pub(super) fn observe_catch_up(&mut self, now: Time) {
        self.copying = Copying::CaughtUp(now);
    }

    /// The pause that keeps repeated reads to the plan's rate, and slows them down after errors.
    pub(super) fn pause_after(&mut self, completed: &Completed, plan: &Plan, timeout: Duration) -> Duration {
        self.throttle.observe(completed, plan, timeout);
        let at_rate = completed.open.invoked + mean_interval(plan).max(POLL);
        self.throttle.next_start(0).max(at_rate).since(completed.op.time)
    }
}
