//! What a user asks for, before it is checked.

pub(crate) mod resolve;

mod demands;
mod drawn;
mod faults;
mod own_plans;
mod subject;
mod workloads;
mod world;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use crate::layers::{Layer, LayerKind, Layers, Place};
use crate::{Environment, KindList, Machine, Nemesis, Plan, PlanError, PlanFile, System};
pub use demands::Demands;
#[cfg(test)]
pub(crate) use subject::add_defaults;

/// What decides the values that a request leaves open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// They have their defaults.
    #[default]
    Test,
    /// The seed of a simulation draws them. For a black box, that is a search.
    Sweep,
    /// The seed draws them for a few long runs, which have the adaptive nemesis.
    Search,
    /// The user types the operations and the faults.
    Shell,
}

/// Flags and a plan file, for the runs of one system.
#[derive(Clone, Debug)]
pub struct Request {
    layers: Layers,
    mode: Mode,
    environment: Environment,
    machine: Machine,
    /// The system, if the caller has it already. The file of a program is read once for all seeds.
    system: Option<Arc<System>>,
    /// The workload to use where the seed would draw one.
    preferred_workload: Option<String>,
    /// Whether a seed also draws the `[settings]` of a system file, which is then read again.
    draws_settings: bool,
}

impl Request {
    /// A test in a simulation, with values that code has chosen.
    pub fn new(fields: PlanFile) -> Request {
        let mut layers = Layers::default();
        layers.add(Layer::new(LayerKind::Flags, Place::Nowhere, fields));
        Request {
            layers,
            mode: Mode::default(),
            environment: Environment::default(),
            machine: Machine::default(),
            system: None,
            preferred_workload: None,
            draws_settings: true,
        }
    }

    /// Like [`Request::new`], with values from the command line.
    pub fn of_flags(flags: PlanFile) -> Request {
        let mut request = Request::new(flags);
        request.layers.top().origin.place = Place::Flags;
        request
    }

    /// Adds `--nemesis` and `--nemesis-interval`.
    pub fn with_faults(mut self, kinds: Option<KindList>, interval: Option<Duration>) -> Request {
        let flags = self.layers.top();
        (flags.kinds, flags.interval) = (kinds, interval);
        self
    }

    /// Adds a plan file with its name and its text.
    pub fn with_file(mut self, fields: PlanFile, name: &str, text: &str) -> Request {
        let place = Place::Text { name: name.to_owned(), text: text.to_owned() };
        self.layers.add(Layer::new(LayerKind::File, place, fields));
        self
    }

    /// Uses this system instead of looking up the one that is named.
    pub fn with_system(self, system: Option<Arc<System>>) -> Request {
        Request { system, ..self }
    }

    /// Sets the mode.
    pub fn in_mode(self, mode: Mode) -> Request {
        Request { mode, ..self }
    }

    /// Sets where the runs happen.
    pub fn on(self, environment: Environment, machine: Machine) -> Request {
        Request { environment, machine, ..self }
    }

    /// Replaces the faults of all layers.
    pub fn under(self, nemesis: Nemesis) -> Request {
        let mut request = self.with_faults(None, None);
        request.layers.top().fields.nemesis = Some(nemesis);
        request
    }

    /// Uses this workload where the seed would draw one.
    pub fn preferring(self, workload: &str) -> Request {
        Request { preferred_workload: Some(workload.to_owned()), ..self }
    }

    /// Lets no seed draw the `[settings]` of a system file, so that its plans are cheap to make.
    pub fn with_fixed_settings(self) -> Request {
        Request { draws_settings: false, ..self }
    }

    /// The system that [`Request::with_system`] has set.
    pub fn system(&self) -> Option<&System> {
        self.system.as_deref()
    }

    /// The seed that the user has set.
    pub fn seed(&self) -> Option<u64> {
        let defaults = self.system.iter().flat_map(|system| &system.declared.defaults.layers);
        self.layers.iter().chain(defaults.map(Arc::as_ref)).find_map(|layer| layer.fields.seed)
    }

    /// The time limit that the flags or the plan file set.
    pub fn time_limit(&self) -> Option<Duration> {
        self.layers.get(|fields| fields.time_limit).value
    }

    /// Whether the flags or the plan file say when faults happen.
    pub fn times_faults(&self) -> bool {
        let layers = &self.layers;
        layers.interval().value.is_some()
            || layers.nemesis().value.is_some() && layers.kinds().value.is_none()
    }

    /// The plan of the seed that the user has set, or else of this one.
    pub fn resolve_or(&self, seed: u64) -> Result<Plan, PlanError> {
        self.resolve(self.seed().unwrap_or(seed))
    }
}
