//! Runs a plan, from the first process to the verdict.
//!
//! [`plan`] turns flags and files into a validated [`Plan`]. [`registry`] finds systems, workloads and
//! checkers by name. [`nemesis`] decides which faults to inject and when. [`interpreter`] runs clients and
//! nemesis in a world and records the history. [`verdict`] runs the checkers on it and decides. [`live`] does
//! all of this against real processes, and [`simulated`] in virtual time; both are in `execute`. [`search`]
//! makes many runs, and [`shrink`] reduces a failing run to a small [`Schedule`] that can be repeated.
//! [`testing`] offers all this to `cargo test`.
//!
//! Everything that starts a process or reads a system file is behind the feature `live`. The interpreter and
//! the nemesis are the same without it.

#![cfg_attr(
    not(feature = "live"),
    expect(dead_code, reason = "only real processes use some parts of plans and of the interpreter")
)]

pub mod plan;
mod budget;
pub mod registry;
#[cfg(feature = "live")]
pub mod custom;
pub mod nemesis;
pub mod interpreter;
pub mod verdict;
mod execute;
pub mod progress;
pub mod search;
pub mod schedule;
pub mod shrink;
pub mod testing;
mod secrets;

#[cfg(test)]
#[path = "../../../checkers/tests/checkers/cases.rs"]
mod cases;

pub use budget::TimeBudget;
pub use execute::{
    Finished, FinishedRun, RunError, RunWorld, Settings, Threads, in_memory, info, scheduled, scheduled_in,
    side_by_side, simulated,
};
#[cfg(feature = "live")]
pub use execute::{MaelstromTest, live, maelstrom, shell};
pub use plan::replay::replay;
pub use plan::system::{System, SystemKind};
pub use plan::{Nemesis, Plan, PlanError};
#[cfg(feature = "live")]
pub use rashomon_live::{Access, acquire_tun, check_tun, try_tun};
pub use schedule::Schedule;
