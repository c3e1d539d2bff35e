//! The timing of random faults, and how many fault kinds fit into a run.

use std::time::Duration;

use rashomon_core::FaultKind;

/// Upper and lower bounds of the default interval between faults.
const LONGEST: Duration = Duration::from_millis(1500);
const SHORTEST: Duration = Duration::from_millis(300);
/// Upper and lower bounds of the time before the first fault.
const LONGEST_START: Duration = Duration::from_secs(1);
const SHORTEST_START: Duration = Duration::from_millis(200);
/// How long disks are slowed before a power failure, so that there are unsynced records to lose.
pub const SLOW_BEFORE_POWER_OFF: Duration = Duration::from_millis(400);
/// Minimum time between the start of a fault and the end of the run. A later fault may affect no operation.
const TIME_TO_TAKE_EFFECT: Duration = Duration::from_millis(300);

/// The timing of random faults for a given time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timetable {
    time_limit: Duration,
    /// The delay before the first fault, so that a leader can be elected and operations succeed.
    pub quiet_start: Duration,
    /// The mean time from the beginning of one fault to that of the next.
    pub interval: Duration,
}

impl Timetable {
    /// The timetable of a run. The default `interval` depends on the time limit.
    pub fn new(time_limit: Duration, interval: Option<Duration>) -> Timetable {
        Timetable {
            time_limit,
            quiet_start: (time_limit / 5).clamp(SHORTEST_START, LONGEST_START),
            interval: interval.unwrap_or_else(|| (time_limit / 8).clamp(SHORTEST, LONGEST)),
        }
    }

    /// The longest prefix of `kinds` that is certain to fit within the time limit.
    pub fn fitting(&self, mut kinds: Vec<FaultKind>) -> Vec<FaultKind> {
        while !kinds.is_empty() && self.latest(&kinds) + TIME_TO_TAKE_EFFECT > self.time_limit {
            kinds.pop();
        }
        kinds
    }

    /// The latest time at which the last of these kinds begins for the first time.
    fn latest(&self, kinds: &[FaultKind]) -> Duration {
        let slow = if kinds.contains(&FaultKind::PowerOff) { SLOW_BEFORE_POWER_OFF } else { Duration::ZERO };
        // Gaps are at most 1.5 times the interval.
        self.quiet_start + self.interval * (kinds.len() as u32 - 1) * 3 / 2 + slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::DEFAULT_KINDS;

    #[test]
    fn a_short_run_asks_for_fewer_kinds_at_a_higher_pace() {
        let fitting = |millis: u64, interval: Option<u64>| {
            let time_limit = Duration::from_millis(millis);
            let timetable = Timetable::new(time_limit, interval.map(Duration::from_millis));
            (timetable.interval.as_millis(), timetable.fitting(DEFAULT_KINDS.to_vec()).len())
        };
        assert_eq!([15_000, 5_000, 3_000].map(|time| fitting(time, None)), [(1500, 4), (625, 4), (375, 4)]);
        assert_eq!([2_000, 1_000, 100].map(|time| fitting(time, None)), [(300, 3), (300, 2), (300, 0)]);
        assert_eq!(fitting(15_000, Some(5_000)), (5000, 2));
    }
}
