//! Which times of a plan run on the wall clock, and which count active time.
//!
//! The timers of a program run on the wall clock, so a partition of 2 s that lasts 8 s is another experiment.
//! What the user schedules therefore runs on the wall clock too. Lengths that Rashomon chooses *stretch*:
//! they count active time, so that a busy machine tests as much as a calm one.

use crate::layers::{Layers, Sourced};
use crate::{Environment, Nemesis, Plan};

/// What decides the clock of each time in a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    /// Whether all times count active time, also those that the user has set.
    pub stretch: bool,
    /// Whether the user has set the time limit.
    pub is_time_limit_set: bool,
    /// Whether the user has set the interval of random faults.
    pub is_interval_set: bool,
}

impl Clocks {
    pub(crate) fn of(layers: &Layers, environment: Environment) -> Clocks {
        let Sourced { value: nemesis, origin } = layers.nemesis();
        let has_own_interval =
            origin.is_user() && nemesis.and_then(|nemesis| nemesis.random()?.interval()).is_some();
        let is_time_limit_set = layers.get(|fields| fields.time_limit).origin.is_user();
        // Rashomon has chosen all times of such a plan. A simulation has no stalls.
        let has_built_in_script = matches!(nemesis, Some(Nemesis::Script(_)))
            && layers.kinds().origin.is_built_into_system()
            && !is_time_limit_set
            && environment == Environment::Processes;
        Clocks {
            stretch: has_built_in_script || layers.iter().any(|layer| layer.fields.stretch),
            is_time_limit_set,
            is_interval_set: layers.interval().value.is_some()
                || has_own_interval && layers.kinds().value.is_none(),
        }
    }
}

impl Plan {
    /// Whether the time limit counts active time.
    pub fn stretches_time_limit(&self) -> bool {
        self.clocks.stretch || !self.clocks.is_time_limit_set
    }

    /// Whether the times of faults count active time.
    pub fn stretches_faults(&self) -> bool {
        match &self.nemesis {
            Nemesis::Script(_) | Nemesis::Recorded(_) => self.clocks.stretch,
            Nemesis::Random(random) if random.adaptive().is_some() => true,
            Nemesis::Random(_) if self.clocks.is_interval_set => self.clocks.stretch,
            // The default interval lets each kind of fault fit into the time limit, so it needs the same
            // clock.
            Nemesis::Random(_) => self.stretches_time_limit(),
        }
    }
}
