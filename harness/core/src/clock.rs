//! The clocks of a node's machine, and how they can be wrong.
//!
//! A machine has two clocks. The *wall clock* shows the time of day. It can be set, so it can jump in both
//! directions. The *monotonic clock* shows how much time has passed. It cannot be set, but it may run fast or
//! slow, and then the wall clock does too. Timers follow the monotonic clock. So a jump fires no timer, and a
//! drift affects every timer.
//!
//! Both are functions of the run's time, which every world knows. Nothing here reads a clock.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Time;

/// One way in which the clocks of a machine are wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Skew {
    /// The wall clock is set forward by this much, and back when healed.
    Ahead(#[serde(with = "humantime_serde")] Duration),
    /// The wall clock is set back by this much, and forward when healed.
    Behind(#[serde(with = "humantime_serde")] Duration),
    /// The wall clock jumps forward and back repeatedly.
    Strobe {
        /// The size of the jump.
        #[serde(with = "humantime_serde")]
        by: Duration,
        /// The time between two jumps.
        #[serde(with = "humantime_serde")]
        every: Duration,
    },
    /// Both clocks run fast by this percentage. Healing corrects the wall clock.
    Fast(u8),
    /// Both clocks run slow by this percentage. Healing corrects the wall clock.
    Slow(u8),
}

/// Why a [`Skew`] is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SkewError {
    /// The jump is zero or too large.
    #[error("a clock jump must be greater than zero and at most an hour")]
    Jump,
    /// The period of a strobe is too short.
    #[error("a clock can strobe every 1ms at most")]
    Strobe,
    /// The drift is zero or too large.
    #[error("{0} percent; a clock can gain or lose 1 to {max}", max = Skew::MAX_DRIFT)]
    Drift(u8),
}

impl Skew {
    /// Maximum size of a jump. The limit keeps clock readings from becoming negative.
    pub const MAX_JUMP: Duration = Duration::from_hours(1);
    /// The largest percentage by which a clock can run fast or slow.
    pub const MAX_DRIFT: u8 = 90;

    /// Returns an error if the skew is out of range.
    pub fn validate(self) -> Result<(), SkewError> {
        let jump = |by: Duration| {
            if by.is_zero() || by > Skew::MAX_JUMP {
                return Err(SkewError::Jump);
            }
            Ok(())
        };
        match self {
            Skew::Strobe { every, .. } if every < Duration::from_millis(1) => Err(SkewError::Strobe),
            Skew::Ahead(by) | Skew::Behind(by) | Skew::Strobe { by, .. } => jump(by),
            Skew::Fast(percent) | Skew::Slow(percent) if !(1..=Skew::MAX_DRIFT).contains(&percent) => {
                Err(SkewError::Drift(percent))
            }
            Skew::Fast(_) | Skew::Slow(_) => Ok(()),
        }
    }

    /// The offset of the wall clock in nanoseconds, without drift.
    fn jump(self, now: Time) -> i64 {
        match self {
            Skew::Ahead(by) => nanoseconds(by),
            Skew::Behind(by) => -nanoseconds(by),
            Skew::Strobe { by, every } => {
                let phase = u128::from(now.0) / every.as_nanos().max(1);
                if phase.is_multiple_of(2) { nanoseconds(by) } else { 0 }
            }
            Skew::Fast(_) | Skew::Slow(_) => 0,
        }
    }

    /// The drift in parts per million.
    fn drift(self) -> i64 {
        match self {
            Skew::Ahead(_) | Skew::Behind(_) | Skew::Strobe { .. } => 0,
            Skew::Fast(percent) => i64::from(percent) * 10_000,
            Skew::Slow(percent) => -i64::from(percent) * 10_000,
        }
    }
}

/// Written for the terminal and the report: `2s ahead`, `5% fast`.
impl fmt::Display for Skew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = humantime_serde::re::humantime::format_duration;
        match self {
            Skew::Ahead(by) => write!(f, "{} ahead", time(*by)),
            Skew::Behind(by) => write!(f, "{} behind", time(*by)),
            Skew::Strobe { by, every } => write!(f, "{} ahead and back every {}", time(*by), time(*every)),
            Skew::Fast(percent) => write!(f, "{percent}% fast"),
            Skew::Slow(percent) => write!(f, "{percent}% slow"),
        }
    }
}

fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// The rate of a correct clock, in parts per million.
pub const TRUE_RATE: u32 = 1_000_000;

/// The clock that shows the time of day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WallClock {
    /// The active skews.
    skews: Vec<Skew>,
    /// When the skews were set.
    since: Time,
    /// The offset accumulated by earlier drifts, in nanoseconds.
    gained: i64,
}

impl WallClock {
    /// The reading of a correct clock when a run begins. No clock is ever set back this far.
    pub const EPOCH: Duration = Duration::from_hours(24);

    /// The reading at run time `now`.
    pub fn reading(&self, now: Time) -> Time {
        let correct = now + WallClock::EPOCH;
        if self.skews.is_empty() {
            return correct;
        }
        Time(correct.0.saturating_add_signed(self.error(now)))
    }

    /// The offset from the correct time, in nanoseconds. Positive means ahead.
    pub fn error(&self, now: Time) -> i64 {
        let jumps = self.skews.iter().fold(0, |sum: i64, skew| sum.saturating_add(skew.jump(now)));
        let passed = i128::from(now.0.saturating_sub(self.since.0));
        let drifted = passed * (i128::from(self.rate()) - i128::from(TRUE_RATE)) / i128::from(TRUE_RATE);
        let drifted = i64::try_from(drifted).unwrap_or(if drifted < 0 { i64::MIN } else { i64::MAX });
        jumps.saturating_add(self.gained).saturating_add(drifted)
    }

    /// The rate of the wall clock and the monotonic clock, in parts per million.
    pub fn rate(&self) -> u32 {
        let drift: i64 = self.skews.iter().map(|skew| skew.drift()).sum();
        // Combined drifts must not stop the clock.
        let slowest = i64::from(TRUE_RATE) / 100;
        u32::try_from((i64::from(TRUE_RATE) + drift).max(slowest)).unwrap_or(u32::MAX)
    }

    /// Replaces the active skews. The accumulated drift is kept as long as any skew drifts.
    pub fn set(&mut self, now: Time, skews: Vec<Skew>) {
        let jumps = self.skews.iter().fold(0, |sum: i64, skew| sum.saturating_add(skew.jump(now)));
        let drifts = skews.iter().any(|skew| skew.drift() != 0);
        self.gained = if drifts { self.error(now).saturating_sub(jumps) } else { 0 };
        self.since = now;
        self.skews = skews;
    }

    /// Whether no skew is active.
    pub fn is_correct(&self) -> bool {
        self.skews.is_empty()
    }

    /// The active skews.
    pub fn skews(&self) -> &[Skew] {
        &self.skews
    }

    /// When the skews were set, and the drift accumulated by then in nanoseconds.
    pub fn since(&self) -> (Time, i64) {
        (self.since, self.gained)
    }
}

/// The clock that shows how much time has passed.
#[derive(Clone, Copy, Debug)]
pub struct MonotonicClock {
    /// The time of the run at which the rate last changed.
    since: Time,
    /// What the clock showed at the time `since`.
    reading: Time,
    /// The rate in parts per million.
    rate: u32,
}

impl MonotonicClock {
    /// A clock that shows the run's time until `now`, and then runs at `rate` parts per million.
    pub fn new(now: Time, rate: u32) -> MonotonicClock {
        MonotonicClock { since: now, reading: now, rate: rate.max(1) }
    }

    /// The reading at run time `now`.
    pub fn reading(&self, now: Time) -> Time {
        let passed = now.0.saturating_sub(self.since.0);
        let counted = if self.rate == TRUE_RATE {
            passed
        } else {
            scale(passed, u64::from(self.rate), u64::from(TRUE_RATE))
        };
        Time(self.reading.0.saturating_add(counted))
    }

    /// The earliest run time at which the clock reaches `reading`.
    pub fn instant(&self, reading: Time) -> Time {
        let missing = reading.0.saturating_sub(self.reading.0);
        let passes = if self.rate == TRUE_RATE {
            missing
        } else {
            // This is rounded up, so that no timer is woken too early.
            scale(missing, u64::from(TRUE_RATE), u64::from(self.rate)).saturating_add(1)
        };
        Time(self.since.0.saturating_add(passes))
    }

    /// Sets the rate in parts per million. The clock continues from its current reading.
    pub fn set_rate(&mut self, now: Time, rate: u32) {
        self.reading = self.reading(now);
        self.since = now;
        self.rate = rate.max(1);
    }

    /// The rate in parts per million.
    pub fn rate(&self) -> u32 {
        self.rate
    }
}

fn scale(duration: u64, by: u64, of: u64) -> u64 {
    u64::try_from(u128::from(duration) * u128::from(by) / u128::from(of)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn clock(now: Time, skews: &[Skew]) -> WallClock {
        let mut clock = WallClock::default();
        clock.set(now, skews.to_vec());
        clock
    }

    #[test]
    fn a_correct_clock_shows_the_time() {
        let clock = WallClock::default();
        assert_eq!(clock.reading(at(3)), at(3) + WallClock::EPOCH);
        assert_eq!((clock.error(at(3)), clock.rate(), clock.is_correct()), (0, TRUE_RATE, true));
    }

    #[test]
    fn a_clock_jumps_and_jumps_back() {
        let five = Duration::from_secs(5);
        let mut clock = clock(at(1), &[Skew::Ahead(five)]);
        assert_eq!(clock.reading(at(1)), at(6) + WallClock::EPOCH);
        assert_eq!((clock.error(at(9)), clock.rate()), (5 * SECOND, TRUE_RATE));
        clock.set(at(9), vec![Skew::Behind(five), Skew::Ahead(Duration::from_secs(1))]);
        assert_eq!((clock.error(at(9)), clock.is_correct()), (-4 * SECOND, false));
        assert_eq!(clock.reading(Time::ZERO), Time::ZERO + WallClock::EPOCH - Duration::from_secs(4));
        clock.set(at(10), Vec::new());
        assert_eq!((clock.error(at(10)), clock.is_correct()), (0, true));
    }

    #[test]
    fn a_strobing_clock_is_correct_half_of_the_time() {
        let strobe = Skew::Strobe { by: Duration::from_secs(2), every: Duration::from_secs(3) };
        let clock = clock(at(0), &[strobe]);
        let errors: Vec<i64> = (0..8).map(|second| clock.error(at(second)) / SECOND).collect();
        assert_eq!(errors, [2, 2, 2, 0, 0, 0, 2, 2]);
    }

    #[test]
    fn a_drift_accumulates_until_the_last_drift_is_healed() {
        let mut clock = clock(at(10), &[Skew::Fast(10)]);
        assert_eq!((clock.error(at(10)), clock.error(at(20)), clock.rate()), (0, SECOND, 1_100_000));
        clock.set(at(20), vec![Skew::Fast(10), Skew::Slow(60)]);
        assert_eq!((clock.error(at(20)), clock.error(at(22)), clock.rate()), (SECOND, 0, 500_000));
        clock.set(at(22), vec![Skew::Slow(60), Skew::Slow(90)]);
        assert_eq!(clock.rate(), 10_000, "it never stops");
        clock.set(at(22), vec![Skew::Ahead(Duration::from_secs(7))]);
        assert_eq!(clock.error(at(30)), 7 * SECOND);
    }

    #[test]
    fn a_rate_applies_from_the_moment_it_is_set() {
        let mut clock = MonotonicClock::new(at(0), TRUE_RATE);
        clock.set_rate(at(1), 2 * TRUE_RATE);
        assert_eq!((clock.reading(at(1)), clock.reading(at(2))), (at(1), at(3)));
        clock.set_rate(at(2), TRUE_RATE / 2);
        assert_eq!(clock.reading(at(4)), at(4));
        clock.set_rate(at(4), TRUE_RATE);
        assert_eq!(clock.reading(at(5)), at(5));
    }

    #[test]
    fn the_instant_of_a_reading_is_the_first_that_shows_it() {
        for rate in [1, 333_333, 999_999, TRUE_RATE, 1_000_001, 1_700_000] {
            let mut clock = MonotonicClock::new(Time::ZERO, TRUE_RATE);
            clock.set_rate(Time(17), rate);
            for reading in [17, 18, 1_000, 123_456_789] {
                let instant = clock.instant(Time(reading));
                assert!(clock.reading(instant) >= Time(reading), "{rate}: {reading}");
                assert!(
                    instant.0 <= 18 || clock.reading(Time(instant.0 - 2)) < Time(reading),
                    "{rate}: {reading}"
                );
            }
        }
    }

    #[test]
    fn a_skew_can_be_parsed_and_has_limits() {
        let skew = |text| serde_json::from_str::<Skew>(text).unwrap();
        assert_eq!(skew(r#"{"ahead":"2s"}"#).to_string(), "2s ahead");
        assert_eq!(skew(r#"{"slow":5}"#).to_string(), "5% slow");
        let strobe = skew(r#"{"strobe":{"by":"200ms","every":"10ms"}}"#);
        assert_eq!(strobe.to_string(), "200ms ahead and back every 10ms");
        assert_eq!(strobe.validate(), Ok(()));
        for text in [
            r#"{"ahead":"0s"}"#,
            r#"{"behind":"61m"}"#,
            r#"{"fast":0}"#,
            r#"{"slow":91}"#,
            r#"{"strobe":{"by":"1s","every":"1us"}}"#,
        ] {
            assert!(skew(text).validate().is_err(), "{text}");
        }
    }
}
