//! What a run showed: its verdict, faults and measurements, and the same for several runs together.

pub mod anomalies;
pub mod assertions;
pub(crate) mod blame;
pub(crate) mod command;
pub mod comparison;
pub(crate) mod points;
pub mod faults;
pub(crate) mod findings;
pub mod logs;
pub mod losses;
pub mod measurement;
pub mod plan;
pub(crate) mod suite;
mod repeats;
pub mod systems;
pub(crate) mod baseline;
mod earlier;
pub(crate) mod shard;
pub mod services;
pub mod trails;
pub mod trials;
pub mod untested;
pub mod verdict;
