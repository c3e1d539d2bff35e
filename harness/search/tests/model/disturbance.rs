//! What the machine or the user does to a test.

use std::time::Duration;

use rashomon_core::{Stall, Time};

/// Times count from the start of the command, across all its clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// The nodes and the harness stand still.
    Freeze { at: Duration, length: Duration },
    /// Everything takes `factor` times as long.
    Busy { at: Duration, length: Duration, factor: u32 },
    /// The harness needs this long for each injection and each healing, while the nodes go on.
    SlowFaults(Duration),
    /// The user presses Ctrl-C.
    Interrupt { at: Duration },
    /// The command is `explore`, with a budget that is too short for it.
    ShortBudget(Duration),
}

impl Disturbance {
    /// The stall that remains for a cluster which starts at this time, on the clock of that cluster.
    pub(crate) fn stall(self, start: Time) -> Option<Stall> {
        let span =
            |at, length| Time::from(at).since(start).into()..Time::from(at + length).since(start).into();
        match self {
            Disturbance::Freeze { at, length } => Some(Stall::total(span(at, length))),
            Disturbance::Busy { at, length, factor } => {
                let span: std::ops::Range<Time> = span(at, length);
                let lost = span.end.since(span.start) * (factor - 1) / factor;
                Some(Stall::new(span, lost))
            }
            Disturbance::SlowFaults(_) | Disturbance::Interrupt { .. } | Disturbance::ShortBudget(_) => None,
        }
    }
}
