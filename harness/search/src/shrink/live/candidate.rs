//! A candidate is a smaller version of the failed run: its faults, their times, its clients and their mix.

use std::time::Duration;

use rashomon_core::generator::Mix;
use rashomon_core::{Fault, MessageName, NodeId, Point};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Candidate {
    /// In order of their start.
    pub(super) faults: Vec<TimedFault>,
    pub(super) end: Duration,
    pub(super) clients: usize,
    /// The one mix of the whole run. `None` repeats the mixes of the original run.
    pub(super) mix: Option<Mix>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct TimedFault {
    pub(super) at: Duration,
    pub(super) until: Duration,
    /// The fault, with the nodes of the original run.
    pub(super) fault: Fault,
    /// The point that the fault waits for. `at` and `until` do not include that wait.
    pub(super) point: Option<Point>,
    /// The only kind of message that the fault affects.
    pub(super) message: Option<MessageName>,
    /// The id of the fault in the original run.
    pub(super) id: Option<u32>,
    /// The leader of the original run when the fault began.
    pub(super) leader: Option<NodeId>,
    /// The position of the fault when all faults are sorted by their distance in time from the anomaly; 0 is
    /// the nearest.
    pub(super) rank: usize,
}

impl TimedFault {
    pub(super) fn is_at_message(&self) -> bool {
        matches!(self.point, Some(Point::Message(_)))
    }
}

/// An interval in which no fault begins or ends. It is idle if no fault is active.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    end: Duration,
    pub(super) length: Duration,
    pub(super) is_idle: bool,
}

impl Candidate {
    /// A copy with only the faults whose rank satisfies `keeps`.
    pub(super) fn keeping(&self, keeps: impl Fn(usize) -> bool) -> Candidate {
        Candidate { faults: self.faults.iter().filter(|fault| keeps(fault.rank)).cloned().collect(), ..*self }
    }

    /// Targets the same nodes as the original run, regardless of which node leads.
    pub(super) fn without_leaders(mut self) -> Candidate {
        self.faults.iter_mut().for_each(|fault| fault.leader = None);
        self
    }

    /// Splits the run at each start and end of a fault, and returns the periods in order.
    pub(super) fn periods(&self) -> Vec<Period> {
        let mut times = vec![Duration::ZERO, self.end];
        times.extend(self.faults.iter().flat_map(|fault| [fault.at, fault.until]));
        times.sort_unstable();
        times.dedup();
        let period = |pair: &[Duration]| Period {
            end: pair[1],
            length: pair[1].saturating_sub(pair[0]),
            is_idle: !self.faults.iter().any(|fault| (fault.at..fault.until).contains(&pair[0])),
        };
        times.windows(2).map(period).collect()
    }

    /// Shortens a period to at most `length`. All later times move forward equally, so faults overlap as
    /// before.
    pub(super) fn shortened(mut self, period: Period, length: Duration) -> Candidate {
        let times = self.faults.iter_mut().flat_map(|fault| [&mut fault.at, &mut fault.until]);
        for time in times.chain([&mut self.end]).filter(|time| **time >= period.end) {
            *time = time.saturating_sub(period.length.saturating_sub(length));
        }
        self
    }

    /// Cuts each period without a fault to at most `length`.
    pub(super) fn idle_at_most(self, length: Duration) -> Candidate {
        let idle = self.periods().into_iter().rev().filter(|period| period.is_idle);
        idle.fold(self, |candidate, period| candidate.shortened(period, length))
    }
}
