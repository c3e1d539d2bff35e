//! The settings of a simulated run.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::{DurationRange, Link, Map, Seed, Time, Value};
use serde::{Deserialize, Serialize};

/// A simulated run.
#[derive(Clone, Debug)]
pub struct Config {
    /// How many nodes.
    pub nodes: u16,
    /// All random draws of the world descend from it.
    pub seed: Seed,
    /// The seeded bugs that the nodes make.
    pub bugs: Vec<String>,
    /// The options of the system that the plan sets.
    pub options: Map<String, Value>,
    /// The time limits and retries of clients.
    pub policy: Policy,
    /// How fast machines and network are.
    pub timing: Timing,
    /// Whether messages and records are encoded as JSON and decoded again, as on a real network and disk.
    ///
    /// This costs more than everything else together. It changes nothing unless a type does not survive its own encoding
    /// or a message is too large for a packet. It exists to find exactly these.
    pub through_json: bool,
    /// Whether the [limits](rashomon_core::Context::limit) of the nodes are small.
    pub small_limits: bool,
    /// Whether a duplicate between nodes is the copy of an older message of the same kind. It arrives in place of the new
    /// message, which becomes the late one.
    pub stale_duplicates: bool,
    /// The fates of single messages, whatever the seed and the rules of the links say. The key is the link and the number of
    /// messages that it carried before. Shrinking a run and replaying a shrunk run need it.
    pub overrides: BTreeMap<(Link, u64), Override>,
    /// The largest number of events that the trace keeps. With 0 there is no trace, and it costs nothing.
    pub trace: usize,
    /// The trace keeps nothing before this instant.
    pub trace_from: Time,
}

/// The fate of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Override {
    /// It is lost.
    Drop,
    /// It arrives once, undamaged, as soon as if no rule were active.
    Pass,
    /// It arrives once, undamaged, after this time.
    Deliver(#[serde(with = "humantime_serde")] Duration),
}

impl Config {
    /// A run with this many nodes and defaults for the rest.
    pub fn new(nodes: u16, seed: Seed) -> Config {
        Config {
            nodes,
            seed,
            bugs: Vec::new(),
            options: Map::new(),
            policy: Policy::default(),
            timing: Timing::default(),
            through_json: false,
            small_limits: false,
            stale_duplicates: false,
            overrides: BTreeMap::new(),
            trace: 0,
            trace_from: Time::ZERO,
        }
    }
}

/// How long things take in the simulation while no fault is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Timing {
    /// A message from node to node, one way.
    pub message: DurationRange,
    /// A request or reply between a client and a node, one way.
    pub client: DurationRange,
    /// A sync of the disk.
    pub sync: DurationRange,
    /// From the start of a process until it serves.
    pub boot: DurationRange,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing {
            message: DurationRange::micros(50, 1_000),
            client: DurationRange::micros(50, 500),
            sync: DurationRange::micros(100, 300),
            boot: DurationRange::micros(2_000, 10_000),
        }
    }
}

/// Why a [`Timing`] is invalid. The first field names the activity, such as "a sync".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The minimum is above the maximum.
    #[error("{0} takes at least {1:?} and at most {2:?}")]
    Reversed(&'static str, Duration, Duration),
    /// The minimum is zero.
    #[error("{0} takes no time")]
    Zero(&'static str),
    /// The maximum is too large.
    #[error("{0} takes longer than an hour")]
    TooLong(&'static str),
}

impl Timing {
    /// Returns an error that says which time cannot be used, and why.
    pub fn validate(&self) -> Result<(), TimingError> {
        let times = [
            ("a message", self.message),
            ("a request", self.client),
            ("a sync", self.sync),
            ("a boot", self.boot),
        ];
        times.into_iter().try_for_each(|(what, DurationRange { at_least, at_most })| {
            if at_least > at_most {
                Err(TimingError::Reversed(what, at_least, at_most))
            } else if at_least.is_zero() {
                // A loop of things that take no time would never let time pass.
                Err(TimingError::Zero(what))
            } else if at_most > Duration::from_hours(1) {
                Err(TimingError::TooLong(what))
            } else {
                Ok(())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_that_cannot_be_simulated_are_refused() {
        assert_eq!(Timing::default().validate(), Ok(()));
        let instant = Timing { message: DurationRange::micros(0, 5), ..Timing::default() };
        assert_eq!(instant.validate().unwrap_err().to_string(), "a message takes no time");
        let backwards = Timing { sync: DurationRange::micros(7, 5), ..Timing::default() };
        assert_eq!(
            backwards.validate().unwrap_err().to_string(),
            "a sync takes at least 7µs and at most 5µs"
        );
    }
}
