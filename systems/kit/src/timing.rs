//! The timing of heartbeats and elections, in systems with a leader.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{BootError, OptionInfo, Rng, RuledOut, Setup, Unit};

/// The option for [`Timing::heartbeat`].
pub const HEARTBEAT: OptionInfo = OptionInfo {
    name: "heartbeat",
    summary: "milliseconds between two heartbeats of a leader",
    unit: Unit::Milliseconds,
    default: 50,
    range: (20, 60),
};
/// The option for [`Timing::election_min`].
pub const ELECTION_MIN: OptionInfo = OptionInfo {
    name: "election-min",
    summary: "shortest election timeout, in milliseconds",
    unit: Unit::Milliseconds,
    default: 300,
    range: (150, 400),
};
/// The option for [`Timing::election_max`].
pub const ELECTION_MAX: OptionInfo = OptionInfo {
    name: "election-max",
    summary: "longest election timeout, in milliseconds",
    unit: Unit::Milliseconds,
    default: 600,
    // Sweeps keep some spread: with equal timeouts, candidates split the vote again and again (Ongaro and
    // Ousterhout, 9.3).
    range: (500, 1600),
};

/// The time between heartbeats, and the range of election timeouts.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The time between two heartbeats of a leader.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election_min: Duration,
    /// The longest election timeout.
    pub election_max: Duration,
}

impl Timing {
    /// The timing that the options give.
    pub fn new(setup: &Setup) -> Result<Timing, BootError> {
        // Allow times far below the usual range, because section 9.3 of the Raft paper measures elections
        // with such times.
        let time = |option: &OptionInfo, least| {
            setup.milliseconds_in(option, least..=option.range.1 * OptionInfo::MAX_FACTOR)
        };
        let timing = Timing {
            heartbeat: time(&HEARTBEAT, 5)?,
            election_min: time(&ELECTION_MIN, 10)?,
            election_max: time(&ELECTION_MAX, 10)?,
        };
        if timing.election_min < 2 * timing.heartbeat {
            let text = "option `election-min` must be at least twice `heartbeat`, or followers would replace a leader that is up";
            return Err(BootError(text.to_owned()));
        }
        if timing.election_min > timing.election_max {
            return Err(BootError("option `election-min` is above `election-max`".to_owned()));
        }
        Ok(timing)
    }

    /// Rules out progress if the election timeouts are too similar to end split votes.
    pub fn rules_out(setup: &Setup) -> Result<Vec<(RuledOut, &'static str)>, BootError> {
        let Timing { election_min, election_max, .. } = Timing::new(setup)?;
        let is_narrow = election_max < election_min + election_min / 10;
        let reason = "if its election timeouts differ by less than a tenth";
        Ok(Vec::from_iter(is_narrow.then_some((RuledOut::Progress, reason))))
    }

    /// A random election timeout, so that nodes rarely start elections at the same time. `factor` stretches
    /// the range.
    pub fn election_timeout(&self, factor: u64, rng: &mut Rng) -> Duration {
        let shortest = self.election_min.as_nanos() as u64;
        let longest = (self.election_max.as_nanos() as u64).saturating_mul(factor);
        Duration::from_nanos(rng.random_range(shortest..=longest))
    }
}
