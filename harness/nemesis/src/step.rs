//! The steps that trials consist of, and the limits of their waits.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Fault, FaultKind, MessageName, Point, Rng, Time};

use super::crashes::Moment;
use super::episodes::Cut;
use super::triggers::Trigger;

/// A part of a trial. When a trial ends, all its faults are healed.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Injects a fault. Its target `source` means the node of the last point or fault.
    Inject(Fault),
    /// Injects a fault that lasts as long as the trial.
    Background(Fault),
    /// Like `Background`, for only the messages with this name.
    Select(MessageName, Fault),
    /// Injects a fault in place of the one that is not in the background.
    Cut(Cut),
    /// Heals the oldest fault that is not in the background.
    Heal,
    HealAll,
    /// Heals the latest fault after this time, while the trial goes on.
    HealAfter(Duration),
    Sleep(Duration),
    /// Sleeps for this percentage of the system's usual time to react.
    Linger(u32),
    /// Sleeps for this percentage of the time that a failover takes.
    Units(u32),
    /// Waits for a node's turn with a message of one of these points.
    Turn(Vec<Point>),
    /// Waits as long as `Turn` for a probe or a sync, whose node then counts as that of the turn.
    Await(Trigger),
    /// Waits until each side of a partition has acknowledged enough writes, if it acknowledges any.
    Meet,
    /// Lets the clients delete all keys, and waits for that. They write nothing until `Refill`.
    Empty,
    Refill,
    /// Sleeps for this percentage of the observed time of a start.
    PartOfStart(u32),
    /// Waits until `count` writes were acknowledged, but at most for `limit`.
    Writes {
        count: u32,
        limit: Duration,
    },
    /// Skips the remaining faults if the trial has lasted this long.
    EndAfter(Duration),
    /// Waits until the system has reacted to the active faults.
    React {
        /// Whether the trial is repeated with a longer timeout if the system does not react.
        may_repeat: bool,
    },
    /// Like `React`, but waits only twice as long as a quick failover takes.
    Failover,
    /// Waits until all nodes are ready and writes succeed.
    Recover,
    /// Waits until all nodes are ready. Like `Recover`, it waits for a write too, but only as long
    /// as a start and a failover usually take.
    Serve,
    /// Waits until the system has passed its recovery check.
    RecoveryCheck,
    /// Lets the system work without faults for a moment.
    Rest,
    /// Restarts the nodes whose disks have failed.
    Repair,
    /// Chooses a crash, and sets breakpoints at the points where it may happen.
    Arm(Moment),
    /// Waits for a breakpoint of `Arm` as long as a restart usually takes. The breakpoints stay set if no
    /// node reaches one.
    Watch,
    /// Waits for a breakpoint of `Arm`, and injects the crash. Removes the breakpoints if the wait times out.
    Point(Moment),
    /// Injects the faults of a round at their message points, and waits until the last has ended.
    Round,
}

impl Step {
    /// The kind of fault that the step injects.
    pub(super) fn kind(&self) -> Option<FaultKind> {
        match self {
            Step::Inject(fault) | Step::Background(fault) | Step::Select(_, fault) => Some(fault.kind()),
            Step::Cut(cut) => Some(cut.kind()),
            _ => None,
        }
    }
}

/// A sleep of up to `millis` milliseconds.
pub(super) fn pause(millis: u64, rng: &mut Rng) -> Step {
    Step::Sleep(Duration::from_millis(rng.random_range(millis / 5..=millis)))
}

/// Limits on the waits of a trial, so that enough time remains for the other trials.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Deadlines {
    /// Waits end at this time, if some kind of fault still needs its first trial.
    pub(super) hurry_at: Option<Time>,
    /// `hurry_at` shortens no wait to less than this.
    pub(super) shortest_wait: Duration,
    /// The latest time to restart the nodes whose disks have failed.
    pub(super) last_repair: Time,
    /// No fault begins after this time, and all waits end.
    pub(super) budget_end: Time,
}

impl Deadlines {
    /// When a wait of this length ends.
    pub(super) fn end(&self, start: Time, length: Duration) -> Time {
        let latest = self.hurry_at.map_or(Time::MAX, |time| time.max(start + self.shortest_wait));
        (start + length).min(latest).min(self.budget_end)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::Seed;

    use super::*;
    use crate::tests::secs;

    #[test]
    fn a_pause_lasts_between_a_fifth_and_all_of_its_limit() {
        let rng = &mut Seed(1).rng();
        let length = |_| if let Step::Sleep(length) = pause(10, rng) { length.as_millis() } else { 0 };
        assert_eq!((0..200).map(length).collect::<BTreeSet<_>>(), (2..=10).collect());
    }

    #[test]
    fn a_hurry_leaves_the_shortest_wait_but_the_end_of_the_budget_does_not() {
        let deadlines = Deadlines {
            hurry_at: Some(secs(10)),
            shortest_wait: Duration::from_secs(2),
            budget_end: secs(20),
            ..Deadlines::default()
        };
        for (start, end) in [(1, 6), (7, 10), (9, 11), (15, 17), (19, 20)] {
            assert_eq!(deadlines.end(secs(start), Duration::from_secs(5)), secs(end));
        }
    }
}
