//! Plans: what a run does.
//!
//! A [`Request`] has what the user asks for, in [layers](LAYERS): flags, a plan file, and defaults.
//! [`Request::resolve`] checks it, and makes the [`Plan`] of a seed. A run stores its plan as a [`PlanFile`],
//! so the `plan.json` of any run is a plan file.

mod file;
mod layers;
mod request;
mod plan;

mod system;
mod external;
pub mod registry;
#[cfg(feature = "cli")]
pub mod system_files;

mod machine;
mod capabilities;
mod support;
mod check;

mod availability;
mod clocks;
mod conventions;
mod derives;
pub mod draw;
mod experiment;
mod input;
mod kinds;
mod known;
pub mod maelstrom;
mod measure;
mod mixes;
mod points;
mod programs;
pub mod replay;
pub mod scenarios;
pub mod schedule;
pub mod secrets;
mod selection;
mod shell;

pub use availability::Availability;
pub use capabilities::Environment;
pub use check::exists;
pub use clocks::Clocks;
pub use conventions::Conventions;
pub use external::{CustomWorkloadInfo, ExternalProgram, ProgramInfo, ValueCodec};
#[cfg(feature = "cli")]
pub use file::system_argument;
pub use file::{
    PlanError, PlanFile, Simulation, parse, parse_time, plain, read, read_with_names, resolve_names,
};
pub use input::Input;
pub use kinds::{KindList, KindListError, parse_kinds};
pub use known::{KnownEntry, stored_pattern};
pub use layers::{LAYERS, LayerKind};
pub use machine::Machine;
pub use measure::Measure;
pub use mixes::{Mixes, RecordedMix};
pub use plan::{Plan, Values, Variation};
pub use rashomon_nemesis::config::*;
pub use request::{Demands, Mode, Request};
pub use schedule::Schedule;
pub use selection::{can_select, select_trials};
pub use system::{System, SystemKind};

#[cfg(test)]
mod tests;
