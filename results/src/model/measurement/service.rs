//! Outages, from the times at which operations succeeded.

use std::time::Duration;

use rashomon_core::Time;

use super::Reading;

/// The shortest time without a success that counts as an outage, at `rate` requests per second.
pub fn min_outage(rate: u32) -> Duration {
    Duration::from_secs(4).checked_div(rate).unwrap_or_default().max(Duration::from_millis(500))
}

/// When operations succeeded, during the time in which clients ran.
#[derive(Debug)]
pub struct Service {
    /// The start time, the completion time of each successful operation, and the end time.
    times: Vec<Time>,
    min_outage: Duration,
}

impl Service {
    pub(crate) fn new(successes: impl Iterator<Item = Time>, start: Time, end: Time, rate: u32) -> Service {
        let mut times: Vec<Time> =
            successes.filter(|time| (start..=end).contains(time)).chain([start, end]).collect();
        times.sort_unstable();
        Service { times, min_outage: min_outage(rate) }
    }

    /// The gaps between consecutive successes that end after `time`, as start, end and a flag. The flag marks
    /// the last gap, which ends because the clients stopped and not because an operation succeeded.
    fn gaps(&self, time: Time) -> impl Iterator<Item = (Time, Time, bool)> {
        let first = self.times.partition_point(|other| *other <= time).max(1);
        (first..self.times.len())
            .map(|next| (self.times[next - 1], self.times[next], next + 1 == self.times.len()))
    }

    /// The whole length of the longest outage that overlaps this period.
    pub(crate) fn outage(&self, from: Time, to: Time) -> Option<Reading> {
        self.longest(self.gaps(from).take_while(|(begin, ..)| *begin < to))
    }

    /// The longest outage that begins and ends in this period.
    pub(crate) fn outage_within(&self, from: Time, to: Time) -> Option<Reading> {
        self.longest(
            self.gaps(from).skip_while(|(begin, ..)| *begin < from).take_while(|(_, end, _)| *end <= to),
        )
    }

    fn longest(&self, gaps: impl Iterator<Item = (Time, Time, bool)>) -> Option<Reading> {
        let (mut longest, mut lower_bound) = (None, false);
        for (begin, end, is_open) in gaps {
            let length = end.since(begin);
            lower_bound = is_open && (length > self.min_outage || Some(length) > longest);
            longest = longest.max(Some(length));
        }
        longest.map(|length| Reading { lower_bound, ..Reading::time(length) })
    }

    /// The first success after `time`.
    pub(crate) fn next_success(&self, time: Time) -> Option<Time> {
        self.gaps(time).next().and_then(|(_, end, is_open)| (!is_open).then_some(end))
    }
}
