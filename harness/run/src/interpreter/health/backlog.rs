//! Decides how long to wait for acknowledged work that is not visible yet, such as the jobs in a queue.
//!
//! The wait goes on while there is progress. During its last part, at least for `settle`, clients send no new
//! work.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Time, Value};
use rashomon_workloads::Backlog;

/// A backlog may shrink for this multiple of the time for which it may stand still.
const MAX_LIMITS: u32 = 2;
/// The shortest and the longest pause between two reads of a key.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// After a checkpoint, the next fault waits for so many open writes, but no longer than this.
const REFILL: (usize, Duration) = (3, Duration::from_millis(600));

/// The state of a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// It is empty, or may still shrink.
    OnTime,
    /// Nothing has become visible for this long, not even work that is newer than the last fault.
    Stuck(Duration),
    /// Some work does not appear, but nothing shows that the system has stopped. Checkers decide that.
    Missing,
    /// It still shrinks after this time.
    TooSlow(Duration),
}

#[derive(Debug, Default)]
pub(crate) struct BacklogWatch {
    /// Whether a checkpoint waits until the backlog is empty.
    pub(crate) is_awaited: bool,
    /// Whether the run has given up on the backlog. Final reads would then call it lost.
    pub(crate) has_failed: bool,
    /// When the current checkpoint was passed.
    pub(crate) passed: Option<Time>,
    /// The thread that reads.
    pub(crate) reader: Option<usize>,
    /// Since when clients send no new work.
    held: Option<Time>,
    /// When the reader last sent a read, and its key.
    last_sent: (Time, Option<String>),
    /// Whether some work was found missing. The run then waits less for more of it.
    pub(crate) has_missed: bool,
}

impl BacklogWatch {
    /// Whether clients must send no new work.
    pub(crate) fn holds_clients(&self) -> bool {
        self.is_awaited || self.held.is_some()
    }

    /// Lets clients go on.
    pub(crate) fn release(&mut self) {
        (self.is_awaited, self.held) = (false, None);
    }

    /// Whether a checkpoint that was passed still waits for new work.
    pub(crate) fn is_refilling(&mut self, now: Time, backlog: &Backlog) -> bool {
        let passed = self.passed.unwrap_or(now);
        self.passed = (backlog.len() < REFILL.0 && now < passed + REFILL.1).then_some(passed);
        self.passed.is_some()
    }

    /// The read that is due, if any. Each key is read less often as `calm`, the end of the last fault, gets
    /// older.
    pub(crate) fn next_read(
        &mut self,
        now: Time,
        calm: Time,
        backlog: &Backlog,
        f: &'static str,
    ) -> Option<Invocation> {
        let pause = (now.since(self.held.unwrap_or(calm)) / 8).clamp(PAUSES.0, PAUSES.1);
        let (last_read, key) = backlog.next_read()?;
        // A key whose read has failed is still the next one.
        let is_too_soon = key == self.last_sent.1.as_ref() && now < self.last_sent.0 + PAUSES.0 / 5;
        (now >= last_read + pause && !is_too_soon).then(|| {
            self.last_sent = (now, key.cloned());
            Invocation { f: f.into(), key: key.cloned(), value: Value::Null, node: None }
        })
    }

    /// Judges the backlog. `calm` is `None` during a fault.
    pub(crate) fn judge(
        &mut self,
        now: Time,
        backlog: &Backlog,
        calm: Option<Time>,
        [timeout, settle]: [Duration; 2],
    ) -> Work {
        let since = backlog.oldest().zip(calm).map(|(oldest, calm)| oldest.max(calm).max(backlog.progress()));
        let Some(since) = since.filter(|since| self.is_awaited || now >= *since + timeout) else {
            self.held = None;
            return Work::OnTime;
        };
        let held = *self.held.get_or_insert(now);
        let has_new_work = calm.is_some_and(|calm| backlog.has_only_waiting_since(calm));
        let end =
            held.max(since + if self.has_missed && !has_new_work { timeout / 4 } else { timeout }) + settle;
        let is_overdue = backlog.next_read().is_some_and(|(last_read, _)| last_read > end);
        if backlog.progress() > held + (timeout + settle) * MAX_LIMITS {
            Work::TooSlow(now.since(held))
        } else if is_overdue && has_new_work {
            Work::Stuck(now.since(since))
        } else if is_overdue || now > end + timeout {
            self.has_missed = true;
            Work::Missing
        } else {
            Work::OnTime
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A fault ends at 10 s. Job N was acknowledged at `jobs[N].0` s, and is done at `jobs[N].1` s. Returns
    /// the first result, and when clients were first held.
    fn watch(is_awaited: bool, jobs: &[(u32, u32)]) -> (Option<(u32, Work)>, Option<u32>) {
        let (mut watch, mut backlog) =
            (BacklogWatch { is_awaited, ..Default::default() }, Backlog::default());
        let (time, mut held) = (|seconds| Time::ZERO + SECOND * seconds, None);
        let op = |at, value: Value| {
            let op = serde_json::json!({"index": 0, "time": time(at).0, "type": "ok", "process": 0, "f": "", "value": value});
            serde_json::from_value(op).unwrap()
        };
        (0..).zip(jobs).for_each(|(job, (at, _))| backlog.observe_set(&op(*at, job.into())));
        let result = (12..200).find_map(|now| {
            let done = (0..).zip(jobs).filter(|(_, (_, at))| *at <= now).map(|(job, _)| job);
            backlog.observe_set(&op(now, done.collect()));
            let work = watch.judge(time(now), &backlog, Some(time(10)), [SECOND * 10, SECOND * 5]);
            held = held.or(watch.holds_clients().then_some(now));
            (work != Work::OnTime).then_some((now, work))
        });
        (result, held)
    }

    #[test]
    fn each_checkpoint_waits_a_moment_for_new_work() {
        let mut watch = BacklogWatch::default();
        let waits = [5, 5, 6, 9].map(|at| watch.is_refilling(Time::ZERO + SECOND * at, &Backlog::default()));
        assert_eq!(waits, [true, true, false, true]);
    }

    #[test]
    fn progress_extends_the_wait_but_not_forever() {
        let slow = |count: u32| (1..=count).map(|job| (11, 11 + 9 * job)).collect::<Vec<_>>();
        assert_eq!(watch(false, &slow(15)), (None, None));
        assert_eq!(watch(true, &slow(3)).0, None);
        assert_eq!(watch(true, &slow(15)).0, Some((47, Work::TooSlow(SECOND * 35))));
    }

    #[test]
    fn only_new_work_that_stands_still_shows_a_stuck_system() {
        assert_eq!(watch(false, &[(5, 999), (11, 999)]), (Some((26, Work::Stuck(SECOND * 16))), Some(20)));
        assert_eq!(watch(false, &[(5, 25), (11, 25)]).0, None);
        assert_eq!(watch(true, &[(5, 999), (11, 12)]).0, Some((28, Work::Missing)));
        assert_eq!(watch(true, &[(11, 12), (11, 999)]).0, Some((28, Work::Missing)));
        assert_eq!(watch(true, &[(5, 999)]).0, Some((26, Work::Missing)));
    }
}
