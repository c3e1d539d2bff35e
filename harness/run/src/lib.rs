//! Runs a plan, from the first process to the verdict.
//!
//! [`plan`] turns flags and files into a validated [`Plan`]. [`registry`] finds systems, workloads and
//! checkers by name. [`nemesis`] decides which faults to inject and when. [`interpreter`] runs clients and
//! nemesis in a world and records the history. [`verdict`] runs the checkers on it and decides. [`live`] does
//! all of this against real processes, and [`simulated`] in virtual time; both are in `execute`. [`search`]
//! makes many runs, and [`shrink`] reduces a failing run to a small [`Schedule`] that can be repeated.

pub mod plan;
mod budget;
pub mod registry;
pub mod custom;
pub mod nemesis;
pub mod interpreter;
pub mod verdict;
mod execute;
pub mod progress;
pub mod search;
pub mod schedule;
pub mod shrink;

#[cfg(test)]
#[path = "../../../checkers/tests/checkers/cases.rs"]
mod cases;

pub use budget::TimeBudget;
pub use execute::{
    Finished, FinishedRun, MaelstromTest, RunError, RunWorld, Settings, Threads, in_memory, info, live,
    maelstrom, scheduled, scheduled_in, shell, side_by_side, simulated,
};
pub use plan::replay::replay;
pub use plan::system::{System, SystemKind};
pub use plan::{Nemesis, Plan, PlanError};
pub use rashomon_live::{Access, DiskKind, FabricKind, acquire_tun, check_tun, try_tun};
pub use schedule::Schedule;
