//! Notices a system that keeps failing a share of its requests after a fault, and failed none before.
//!
//! One copy of a service behind a load balancer may never recover, while the others answer.

use std::time::Duration;

use rashomon_core::Time;

/// The number of requests without a failure that show a system to be reliable, and the longest wait for them.
const BASELINE: (u32, Duration) = (25, Duration::from_secs(6));
/// The successes in a row that show a recovery: at first, more for each failure, and at most.
const STREAK: (u32, u32, u32) = (8, 4, 30);
/// A system has also recovered if fewer than one in five of at least this many requests have failed.
const SAMPLE: u32 = 40;
const MIN_FAILURES: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct ErrorRate {
    /// The requests before the first fault.
    before: Requests,
    /// The requests after the last fault, and when that ended.
    after: Requests,
    since: Time,
    has_recovered: bool,
}

/// The requests from the first success on.
#[derive(Clone, Copy, Debug, Default)]
struct Requests {
    count: u32,
    failures: u32,
    streak: u32,
    first: Time,
    last: Time,
    last_failure: Time,
}

impl Requests {
    fn add(&mut self, at: Time, succeeded: bool) {
        if self.count == 0 {
            self.first = at;
        }
        self.count = self.count.saturating_add((self.count > 0 || succeeded).into());
        (self.last, self.streak) = (at, if succeeded { self.streak.saturating_add(1) } else { 0 });
        if !succeeded && self.count > 0 {
            (self.failures, self.last_failure) = (self.failures.saturating_add(1), at);
        }
    }
}

impl ErrorRate {
    /// Counts a request before the first fault.
    pub(super) fn learn(&mut self, at: Time, succeeded: bool) {
        self.before.add(at, succeeded);
    }

    /// Whether the first fault should wait for more requests.
    pub(super) fn is_learning(&self, now: Time) -> bool {
        let Requests { count, failures, first, .. } = self.before;
        (1..BASELINE.0).contains(&count) && failures == 0 && now < first + BASELINE.1
    }

    fn is_open(&self, since: Time) -> bool {
        self.before.count >= BASELINE.0
            && self.before.failures == 0
            && self.since == since
            && !self.has_recovered
    }

    /// Counts a request that was sent at `at`, after a fault that ended at `since`. Returns the percentage of
    /// failures if this request shows that the recovery is late.
    pub(super) fn observe(
        &mut self,
        since: Time,
        at: Time,
        succeeded: bool,
        timeout: Duration,
    ) -> Option<u64> {
        if self.since != since {
            *self = ErrorRate { before: self.before, since, ..ErrorRate::default() };
        }
        if !self.is_open(since) {
            return None;
        }
        self.after.add(at, succeeded);
        let Requests { count, failures, streak, .. } = self.after;
        let needed = failures.saturating_mul(STREAK.1).saturating_add(STREAK.0).min(STREAK.2);
        self.has_recovered = streak >= needed || count >= SAMPLE && failures < count / 5;
        let is_late = !self.has_recovered && !succeeded && failures >= MIN_FAILURES && at > since + timeout;
        is_late.then(|| u64::from(failures) * 100 / u64::from(count))
    }

    /// Whether a recovery has yet to show. What happened longer ago than `window` does not count.
    pub(super) fn is_failing(&self, now: Time, since: Time, window: Duration) -> bool {
        let Requests { streak, last, last_failure, .. } = self.after;
        self.is_open(since) && now < if streak < STREAK.0 { last } else { last_failure } + window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten requests a second, of which `fails` some. A fault ends before the 100th. Returns whether the
    /// system is failing at the 130th, and the first percentage that is reported.
    fn watch(fails: fn(u32) -> bool) -> (bool, Option<u64>) {
        let (mut rate, time) =
            (ErrorRate::default(), |count| Time::ZERO + Duration::from_millis(100) * count);
        (0..30).for_each(|count| rate.learn(time(count), !fails(count)));
        let mut is_failing = false;
        let late = (100..400).find_map(|count| {
            is_failing |= count == 130 && rate.is_failing(time(count), time(100), Duration::from_secs(2));
            rate.observe(time(100), time(count), !fails(count), Duration::from_secs(10))
        });
        (is_failing, late)
    }

    #[test]
    fn only_a_lasting_and_new_share_of_failures_is_late() {
        assert_eq!(watch(|count| count >= 100 && count % 2 == 1), (true, Some(50)));
        assert_eq!(watch(|count| (100..190).contains(&count) && count % 2 == 1), (true, None));
        assert_eq!(watch(|count| count >= 100 && count % 7 == 0), (true, None));
        assert_eq!(watch(|count| count % 2 == 1), (false, None));
        assert_eq!(watch(|count| (100..110).contains(&count)), (false, None));
    }
}
