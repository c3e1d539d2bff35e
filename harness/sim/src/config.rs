//! The settings of a simulated run.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::{DurationRange, Link, Map, Seed, Value};
use serde::{Deserialize, Serialize};

/// The configuration of a simulated run.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own")]
pub struct Config {
    /// Number of nodes.
    pub nodes: u16,
    /// The seed from which all random choices of the world are derived.
    pub seed: Seed,
    /// The seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The options of the system that the plan sets.
    pub options: Map<String, Value>,
    /// The time limits and retries of clients.
    pub policy: Policy,
    /// Whether a call may have more than one attempt.
    pub retries: bool,
    /// How long the process of a program may take to get ready while no fault is active.
    pub start_timeout: Duration,
    /// The latencies of machines and the network.
    pub timing: Timing,
    /// Whether messages and records are encoded as JSON and decoded again, as on a real network and disk.
    ///
    /// Encoding costs more than the rest of the simulation. Its only purpose is to find types that do not
    /// round-trip and messages that are too large for a packet.
    pub through_json: bool,
    /// Whether the nodes use small values for their [limits](rashomon_core::Context::limit), so that a short
    /// run reaches them.
    pub small_limits: bool,
    /// Whether a fault that duplicates a message between nodes delivers an older message of the same kind as
    /// the extra copy. The old message arrives first, and the new message is delayed.
    pub stale_duplicates: bool,
    /// Fixes whether and when individual messages arrive, overriding the seed and the faults of links. The
    /// key is the link and the message's sequence number on that link. Used to shrink runs and to replay
    /// shrunk runs.
    pub overrides: BTreeMap<(Link, u64), Override>,
    /// Maximum number of events that the trace keeps in memory. 0 disables tracing.
    pub trace: usize,
    /// Whether to keep what nodes write through `tracing` and `log`, and to trace their states.
    pub logs: bool,
}

/// Whether and when one message arrives, regardless of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Override {
    /// The message is lost.
    Drop,
    /// The message arrives once, intact, with its normal latency.
    Pass,
    /// The message arrives once, intact, after this delay.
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
            retries: true,
            start_timeout: Duration::from_secs(10),
            timing: Timing::default(),
            through_json: false,
            small_limits: false,
            stale_duplicates: false,
            overrides: BTreeMap::new(),
            trace: 0,
            logs: false,
        }
    }
}

/// Simulated latencies while no fault is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Timing {
    /// The one-way latency of a message between nodes.
    pub message: DurationRange,
    /// The one-way latency between a client and a node.
    pub client: DurationRange,
    /// The duration of a disk sync.
    pub sync: DurationRange,
    /// The time from the start of a process until it serves.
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
    /// Checks the latencies. The error names the invalid latency and the reason.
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
                // With zero latency, a loop of events would keep time from advancing.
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
