//! Instants of a run, and ranges of durations.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Seed;

/// Nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Time(pub u64);

impl Time {
    /// The start of the run.
    pub const ZERO: Time = Time(0);
    /// Later than any other instant.
    pub const MAX: Time = Time(u64::MAX);

    /// The time since the start, in seconds, for display only.
    pub fn as_secs_f64(self) -> f64 {
        Duration::from_nanos(self.0).as_secs_f64()
    }

    /// The time elapsed since `earlier`, saturating at zero.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl From<Duration> for Time {
    fn from(duration: Duration) -> Time {
        Time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }
}

impl Add<Duration> for Time {
    type Output = Time;
    fn add(self, duration: Duration) -> Time {
        Time(self.0.saturating_add(Time::from(duration).0))
    }
}

impl Sub<Duration> for Time {
    type Output = Time;
    fn sub(self, duration: Duration) -> Time {
        Time(self.0.saturating_sub(Time::from(duration).0))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3} s", self.as_secs_f64())
    }
}

/// An inclusive range of durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct DurationRange {
    /// The minimum.
    #[serde(with = "humantime_serde")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub at_least: Duration,
    /// The maximum.
    #[serde(with = "humantime_serde")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub at_most: Duration,
}

impl DurationRange {
    /// A range in microseconds.
    pub const fn micros(at_least: u64, at_most: u64) -> DurationRange {
        DurationRange { at_least: Duration::from_micros(at_least), at_most: Duration::from_micros(at_most) }
    }

    /// The duration that belongs to `key`: uniform over the range, and always the same for the same key.
    ///
    /// The duration depends on a key and not on a stream of random numbers, so leaving out one message
    /// changes no other duration. The key is already well mixed, and taking a remainder biases the result by
    /// less than one in a billion.
    pub fn draw(self, key: Seed) -> Duration {
        let least = Time::from(self.at_least).0;
        let width = Time::from(self.at_most).0.saturating_sub(least).saturating_add(1);
        Duration::from_nanos(least + key.0 % width)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_stay_in_the_range_and_reach_both_ends() {
        let range = DurationRange { at_least: Duration::from_nanos(3), at_most: Duration::from_nanos(6) };
        let drawn: std::collections::BTreeSet<u128> =
            (0..100).map(|key| range.draw(Seed(1).split_number(key)).as_nanos()).collect();
        assert_eq!(drawn.into_iter().collect::<Vec<_>>(), [3, 4, 5, 6]);
        assert_eq!(range.draw(Seed(5)), range.draw(Seed(5)));
    }
}
