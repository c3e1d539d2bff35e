//! The simulated world: the same nodes that run as processes, in virtual time.
//!
//! [`SimWorld`] is a queue of events in the order of virtual time. It starts each node from the records on
//! its simulated disk, routes messages through the core's [`Switch`](rashomon_core::switch::Switch), runs the
//! clients by the core's outcome rules, and carries out the faults that the nemesis injects. Effects, kills
//! and power failures follow the same rules as in the live world.
//!
//! The nodes are state machines in Rust, or the processes of a [`Program`].
//!
//! # Invariants
//!
//! - The same configuration and the same calls give the same events at the same times on any machine. Nothing
//!   here reads a clock, depends on addresses or on the order of a hash map, or computes with floats.
//! - Every random choice has its own seed, derived from its purpose, such as the nth message of a link or the
//!   nth sync of a node. So a change in one place of a run does not shift the random choices elsewhere.
//! - A node that panics, breaks the protocol or loops forever is a crashed node. It never crashes the
//!   harness.

mod config;
mod program;

mod disk;
mod queue;
mod stale_duplicates;

mod logs;
mod machine;
pub mod panics;
mod trace;
mod world;

pub use config::{Config, Override, Timing, TimingError};
pub use logs::with_node_log;
pub use machine::NodeCounters;
pub use program::{NodeClocks, Program, ProgramEffect};
pub use world::{Network, SimWorld};
