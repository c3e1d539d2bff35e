//! Runs a plan, from the first process to the verdict.
//!
//! [`plan`] turns flags and files into a validated [`Plan`]. [`registry`] finds systems, workloads and
//! checkers by name. [`nemesis`] decides which faults to inject and when. [`interpreter`] runs clients and
//! nemesis in a world and records the history. [`check`] runs the checkers on it. [`live`] does all of this
//! against real processes, [`simulated`] in virtual time, and [`mod@sweep`] for many seeds. [`zoo`] searches
//! for every seeded bug. [`regression`] says whether a bug is fixed, and which version introduced it.
//! [`mod@shrink`] reduces a failing run to a small [`Schedule`] that can be repeated. [`mod@shell`] takes
//! operations and faults from a person.

pub mod check;
pub mod custom;
mod follow;
pub mod interpreter;
pub mod nemesis;
pub mod plan;
pub mod progress;
pub mod registry;
pub mod regression;
mod replay;
pub mod portable;
mod run;
pub mod scenarios;
pub mod schedule;
pub mod shell;
pub mod shrink;
mod starvation;
pub mod sweep;
mod system;
mod threads;
mod verdict;
mod world;
pub mod zoo;

pub use plan::{Nemesis, Plan, PlanError};
pub use rashomon_live::{Access, DiskKind, FabricKind, acquire_tun, check_tun, try_tun};
pub use replay::replay;
pub use run::{
    FinishedRun, MaelstromTest, RunError, Settings, in_memory, info, live, maelstrom, scheduled,
    scheduled_in, shell, simulated,
};
pub use schedule::Schedule;
pub use system::{System, SystemKind};
pub use threads::{Threads, side_by_side};
pub use world::{Finished, RunWorld};
