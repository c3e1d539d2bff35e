//! The options of faults that a nemesis chooses by itself.

use std::time::Duration;

use rashomon_core::FaultKind;
use serde::{Deserialize, Serialize};

use super::{JsonSchema, Learned};

/// The default faults. A short run uses only the first of them.
pub const DEFAULT_KINDS: [FaultKind; 4] =
    [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause, FaultKind::PowerOff];
/// Minimum delay at which a message counts as late rather than slow.
pub const LEAST_LATE: Duration = Duration::from_millis(100);

/// Random faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Random {
    /// The kinds of fault to choose from. An empty list means no faults.
    pub kinds: Vec<FaultKind>,
    /// The kinds that the user has named. Each gets a trial before any kind gets its second, and a test that
    /// has no time for one is not valid.
    pub named: Vec<FaultKind>,
    /// When the faults begin and end.
    pub pacing: Pacing,
    /// How many nodes the faults may make unavailable at once.
    pub max_down: MaxDown,
    /// Whether message faults, such as delay and loss, affect client traffic half of the time. Otherwise they
    /// affect only traffic between nodes.
    pub clients: bool,
    /// How late a message may arrive because of a fault. The default is three times the longest timeout of
    /// the system.
    pub late: Option<Duration>,
    /// Whether `power-off` comes without the `slow-disk` that usually precedes it.
    pub no_slow_disk: bool,
    /// Whether a search also tries `pause` at message points. This follows from the system, and is not
    /// stored.
    pub pauses_at_messages: bool,
    /// What earlier runs have observed.
    pub learned: Learned,
}

/// What decides the times of random faults.
#[derive(Clone, Debug, PartialEq)]
pub enum Pacing {
    /// Faults follow a timer.
    Timed(Timed),
    /// Faults wait for the system to react and to recover.
    Adaptive(AdaptiveOptions),
}

impl Default for Pacing {
    fn default() -> Pacing {
        Pacing::Timed(Timed::default())
    }
}

/// The options of faults that follow a timer.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Timed {
    /// The mean time from the start of one fault to the start of the next. The default depends on the time
    /// limit.
    pub interval: Option<Duration>,
    /// Whether events trigger faults. A fault may then come right after a probe, hit the node that emitted
    /// it, or hit the same nodes as the previous fault. Rare probes and syncs also cause extra faults.
    pub triggered: bool,
    /// The maximum number of active faults; by default 2.
    pub at_once: Option<u8>,
    /// Whether `duplicate` and `reorder` make a few messages late all the time, instead of many for a while.
    /// With `clock`, each node then has its own clock rate all the time.
    pub delayed_messages: bool,
    /// Whether a kind of fault that has not taken effect is injected again early. A sweep does not need this,
    /// because its other seeds cover that kind.
    pub retries: bool,
}

impl Timed {
    /// Faults with this mean interval, and no other option.
    pub fn every(interval: Duration) -> Timed {
        Timed { interval: Some(interval), ..Timed::default() }
    }
}

/// The options of the adaptive nemesis.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AdaptiveOptions {
    /// The run ends when each service has had its trials, but not before this time. By default it ends at the
    /// time limit.
    pub at_least: Option<Duration>,
    /// Whether the run is part of a search. It then also has long outages, rare states and episodes.
    pub search: bool,
    /// Whether the run also searches the crash points of a program, with `kill` and `power-off`.
    pub crash_points: bool,
    /// The names of the only trials to run. Empty means all.
    pub only: Vec<String>,
}

/// How many nodes random faults may make unavailable at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MaxDown {
    /// Any number.
    #[default]
    All,
    /// Fewer than half of all nodes, and fewer than half of each role. One node is always allowed.
    Minority,
}

impl Random {
    /// Faults of these kinds that follow a timer.
    pub fn timed(kinds: Vec<FaultKind>, timed: Timed) -> Random {
        Random { kinds, pacing: Pacing::Timed(timed), ..Random::default() }
    }

    /// Faults of these kinds with the adaptive nemesis.
    pub fn new_adaptive(kinds: Vec<FaultKind>, options: AdaptiveOptions) -> Random {
        Random { kinds, pacing: Pacing::Adaptive(options), ..Random::default() }
    }

    /// The options of the adaptive nemesis, if there is one.
    pub fn adaptive(&self) -> Option<&AdaptiveOptions> {
        if let Pacing::Adaptive(options) = &self.pacing { Some(options) } else { None }
    }

    /// Whether the plan leaves open how the faults are timed and aimed.
    pub fn names_only_kinds(&self) -> bool {
        let Random {
            kinds: _,
            named: _,
            no_slow_disk: _,
            pauses_at_messages: _,
            max_down: _,
            pacing,
            clients,
            late,
            learned,
        } = self;
        *pacing == Pacing::default() && !clients && late.is_none() && *learned == Learned::default()
    }

    /// The [named](Self::named) kinds that the plan still has.
    pub fn named_kinds(&self) -> Vec<FaultKind> {
        // A custom fault may have replaced the built-in one of its name.
        let is_named = |kind: &FaultKind| self.named.iter().any(|named| named.name() == kind.name());
        self.kinds.iter().copied().filter(is_named).collect()
    }

    /// See [`Timed::interval`]. The adaptive nemesis has none.
    pub fn interval(&self) -> Option<Duration> {
        if let Pacing::Timed(timed) = &self.pacing { timed.interval } else { None }
    }
}
