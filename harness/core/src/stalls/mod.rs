//! Stalls, and the active time that remains without them.
//!
//! A *stall* is time that the machine or the harness has taken from the system under test: its threads were
//! waiting for a CPU, or everything stood still. *Active time* is wall time without stalls. Histories, logs
//! and reports have wall times, but every [`Deadline`] counts active time. So a busy machine makes a run
//! longer, and a program that hangs or spins still misses its deadline.

mod deadline;

#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Time;
pub use deadline::{ActiveClock, Deadline, StallSource};

/// A stall is *long* if nothing ran for this time. The timers of a system then fire as after a `pause`.
const LONG_STALL: Duration = Duration::from_secs(1);
/// Adjacent stalls are merged up to this length, if their shares of lost time differ by less than
/// [`SIMILAR_SHARE`]. That keeps the list small on a machine that is busy for hours.
const MAX_MERGED: Duration = Duration::from_secs(1);
const SIMILAR_SHARE: f64 = 0.1;

/// A span of wall time, of which the system has lost a part. The loss counts as spread evenly over the span.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// The start of the span.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// The end of the span.
    #[serde(rename = "until_ns")]
    pub until: Time,
    /// The lost time in nanoseconds. It equals the length of the span if nothing ran.
    pub lost_ns: u64,
}

impl Stall {
    /// A stall that has taken `lost` of this span.
    pub fn new(span: Range<Time>, lost: Duration) -> Stall {
        let lost_ns = Time::from(lost.min(span.end.since(span.start))).0;
        Stall { from: span.start, until: span.end, lost_ns }
    }

    /// A span in which nothing ran.
    pub fn total(span: Range<Time>) -> Stall {
        Stall::new(span, Duration::MAX)
    }

    /// The lost share of the span, from 0 to 1.
    pub fn share(self) -> f64 {
        self.lost_ns as f64 / self.length().max(1) as f64
    }

    /// Whether nothing ran for at least a second.
    pub fn is_long(self) -> bool {
        self.is_total() && self.until.since(self.from) >= LONG_STALL
    }

    fn is_total(self) -> bool {
        self.lost_ns == self.length()
    }

    fn length(self) -> u64 {
        self.until.0.saturating_sub(self.from.0)
    }

    /// The nanoseconds that this stall has taken before `time`.
    fn lost_before(self, time: Time) -> u64 {
        let elapsed = time.min(self.until).0.saturating_sub(self.from.0);
        (u128::from(self.lost_ns) * u128::from(elapsed) / u128::from(self.length().max(1))) as u64
    }

    fn can_merge(self, next: Stall) -> bool {
        let are_similar = if self.is_total() || next.is_total() {
            self.is_total() == next.is_total()
        } else {
            (self.share() - next.share()).abs() < SIMILAR_SHARE && next.until.since(self.from) <= MAX_MERGED
        };
        self.until == next.from && are_similar
    }
}

/// Stalls that do not overlap, in the order of time. Cloning is cheap. In JSON, this is a list of [`Stall`]s.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Stall>", into = "Vec<Stall>")]
pub struct Stalls(Option<Arc<Vec<Entry>>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Entry {
    stall: Stall,
    /// The nanoseconds that all earlier stalls have taken.
    lost_earlier: u64,
}

impl Stalls {
    /// No stalls: active time equals wall time.
    pub const NONE: Stalls = Stalls(None);

    /// Adds the latest stall. The part that overlaps earlier stalls is ignored.
    pub fn add(&mut self, stall: Stall) {
        self.append(stall, Stall::can_merge);
    }

    fn append(&mut self, stall: Stall, should_merge: fn(Stall, Stall) -> bool) {
        let from = self.entries().last().map_or(stall.from, |last| last.stall.until.max(stall.from));
        let lost = Duration::from_nanos(stall.lost_ns.saturating_sub(stall.lost_before(from)));
        let stall = Stall::new(from..stall.until, lost);
        if stall.lost_ns == 0 {
            return;
        }
        let lost_earlier = self.lost_before(from);
        let entries = Arc::make_mut(self.0.get_or_insert_default());
        match entries.last_mut() {
            Some(Entry { stall: previous, .. }) if should_merge(*previous, stall) => {
                previous.until = stall.until;
                previous.lost_ns += stall.lost_ns;
            }
            _ => entries.push(Entry { stall, lost_earlier }),
        }
    }

    /// Whether there are no stalls.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The stalls that overlap this span.
    pub fn within(&self, span: Range<Time>) -> impl Iterator<Item = Stall> {
        let entries = self.entries();
        let later = &entries[entries.partition_point(|entry| entry.stall.until <= span.start)..];
        later.iter().map(|entry| entry.stall).take_while(move |stall| stall.from < span.end)
    }

    /// All stalls.
    pub fn iter(&self) -> impl Iterator<Item = Stall> {
        self.within(Time::ZERO..Time::MAX)
    }

    /// The time that stalls have taken from this span.
    pub fn lost(&self, span: Range<Time>) -> Duration {
        Duration::from_nanos(self.lost_before(span.end).saturating_sub(self.lost_before(span.start)))
    }

    /// The time that all stalls have taken.
    pub fn total(&self) -> Duration {
        self.lost(Time::ZERO..Time::MAX)
    }

    /// The active time within this span. Zero if the span is empty.
    pub fn active(&self, span: Range<Time>) -> Duration {
        self.to_active(span.end).since(self.to_active(span.start))
    }

    /// The wall time by which `length` of active time has passed since `start`, unless more stalls come.
    pub fn after(&self, start: Time, length: Duration) -> Time {
        self.to_wall(self.to_active(start) + length).max(start)
    }

    /// The reading of a clock that stops during stalls.
    pub fn to_active(&self, wall: Time) -> Time {
        Time(wall.0 - self.lost_before(wall))
    }

    /// The wall time at which that clock has reached this reading.
    pub fn to_wall(&self, active: Time) -> Time {
        let entries = self.entries();
        let active_start = |entry: &Entry| entry.stall.from.0 - entry.lost_earlier;
        let begun = entries.partition_point(|entry| active_start(entry) < active.0);
        let Some(entry) = entries[..begun].last() else { return active };
        let stall = entry.stall;
        let needed = active.0 - active_start(entry);
        let available = stall.length() - stall.lost_ns;
        if needed > available {
            return Time(stall.until.0.saturating_add(needed - available));
        }
        // Active time is rounded up, so this is the first nanosecond after `needed - 1` have passed.
        let elapsed = u128::from(needed - 1) * u128::from(stall.length()) / u128::from(available) + 1;
        Time(stall.from.0 + elapsed as u64)
    }

    /// The most time that stalls have taken from any part of `span` with this `length`.
    pub fn worst(&self, span: Range<Time>, length: Duration) -> Duration {
        let edges = self.within(span.clone()).flat_map(|stall| [stall.from, stall.until - length]);
        let starts = edges.map(|start| start.max(span.start));
        starts.map(|start| self.lost(start..span.end.min(start + length))).max().unwrap_or_default()
    }

    fn entries(&self) -> &[Entry] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    fn lost_before(&self, time: Time) -> u64 {
        let entries = self.entries();
        let begun = &entries[..entries.partition_point(|entry| entry.stall.from < time)];
        begun.last().map_or(0, |entry| entry.lost_earlier + entry.stall.lost_before(time))
    }
}

impl FromIterator<Stall> for Stalls {
    fn from_iter<I: IntoIterator<Item = Stall>>(list: I) -> Stalls {
        let mut stalls = Stalls::NONE;
        list.into_iter().for_each(|stall| stalls.add(stall));
        stalls
    }
}

/// Merges no stalls, so that stored stalls give the same times again.
impl From<Vec<Stall>> for Stalls {
    fn from(list: Vec<Stall>) -> Stalls {
        let mut stalls = Stalls::NONE;
        for stall in list {
            stalls.append(stall, |_, _| false);
        }
        stalls
    }
}

impl From<Stalls> for Vec<Stall> {
    fn from(stalls: Stalls) -> Vec<Stall> {
        stalls.iter().collect()
    }
}
