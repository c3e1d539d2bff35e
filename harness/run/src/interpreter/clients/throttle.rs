//! Keeps the harness's own requests from overloading a program.
//!
//! Checks read as fast as a program answers, since the plan's rate would make them as long as the run. A
//! program that has carried the workload may be too slow for that. Its queue then fills with requests whose
//! clients have given up, and immediate retries would keep it full forever.

use std::time::Duration;

use rashomon_core::{ReasonKind, Time};
use rashomon_plan::Plan;

use super::{Completed, mean_interval};

/// The longest pause is the recovery timeout divided by this number, which leaves time for several attempts.
const PAUSES_PER_TIMEOUT: u32 = 8;

/// The pace of a check. An error halves the number of open requests, and begins a pause, which grows with
/// each error in a row. Fast answers raise the number again, but not to one that has overloaded the program.
#[derive(Debug)]
pub(crate) struct Throttle {
    max_open: usize,
    /// The most that `max_open` may grow to. `None` until the first answer, since errors before that belong
    /// to an outage.
    ceiling: Option<usize>,
    /// The number of fast answers since `max_open` last changed.
    fast_answers: usize,
    /// The least time from the beginning of a request to that of the next.
    interval: Duration,
    /// The length of the latest pause. Zero after an answer.
    pause: Duration,
    paused_at: Time,
    paused_until: Time,
}

impl Default for Throttle {
    /// A throttle for a single client.
    fn default() -> Throttle {
        Throttle::new(1)
    }
}

impl Throttle {
    /// A throttle that lets this many clients begin at once.
    pub(crate) fn new(clients: usize) -> Throttle {
        Throttle {
            max_open: clients,
            ceiling: None,
            fast_answers: 0,
            interval: Duration::ZERO,
            pause: Duration::ZERO,
            paused_at: Time::ZERO,
            paused_until: Time::ZERO,
        }
    }

    /// A throttle for one of so many `nodes`, which together get no more than the plan's rate.
    pub(crate) fn even(plan: &Plan, nodes: usize) -> Throttle {
        Throttle { ceiling: Some(1), interval: mean_interval(plan) * nodes as u32, ..Throttle::new(1) }
    }

    /// When another request may begin beside `open` others. [`Time::MAX`] if one of those must end first.
    pub(crate) fn next_start(&self, open: usize) -> Time {
        if open < self.max_open { self.paused_until } else { Time::MAX }
    }

    /// Lets the next request begin at once.
    pub(crate) fn end_pause(&mut self) {
        self.paused_until = Time::ZERO;
    }

    /// Adapts the pace to the result of a request.
    pub(crate) fn observe(&mut self, completed: &Completed, plan: &Plan, recovery_timeout: Duration) {
        let timeout = completed.timeout;
        let is_fast = completed.is_fast();
        if completed.answered.is_some() {
            self.pause = Duration::ZERO;
            self.paused_until = self.paused_until.max(completed.open.invoked + self.interval);
            self.fast_answers += usize::from(is_fast);
            let ceiling = *self.ceiling.get_or_insert(plan.usual_concurrency());
            if self.fast_answers >= self.max_open && self.max_open < ceiling {
                self.max_open += 1;
                self.fast_answers = 0;
            }
            return;
        }
        self.max_open = self.max_open.div_ceil(2);
        self.fast_answers = 0;
        // Requests that were open together lengthen the pause only once.
        if completed.open.invoked < self.paused_at {
            return;
        }
        if self.pause.is_zero() && completed.may_be_overload() {
            self.ceiling = self.ceiling.map(|_| self.max_open);
        }
        let pause = if is_fast && completed.failure != Some(ReasonKind::Throttled) {
            // The program may be shedding load, but has no queue that must drain.
            (self.pause * 2).max(mean_interval(plan)).min(timeout / 2)
        } else {
            (self.pause * 2).max(timeout)
        };
        self.pause = pause.min(recovery_timeout / PAUSES_PER_TIMEOUT);
        self.paused_at = completed.op.time;
        self.paused_until = self.paused_at + self.pause;
    }
}
