//! The live world: every node is a process of its own on this machine.
//!
//! [`LiveWorld`] is the harness's side. It starts the nodes, forwards their messages through one
//! [`Switch`](rashomon_core::switch::Switch), runs the clients, and carries out the faults that the nemesis
//! injects. [`reference_node::run`] is the side of a node process. It drives one state machine with a
//! write-ahead log, UDP to the other nodes and TCP to clients. [`Subprocess`] lists the other processes.
//!
//! # Invariants
//!
//! - No process outlives the harness, even when the harness is killed.
//! - No effect that follows a record is visible before the record is durable.
//! - Messages that the kernel dropped, or whose checksum was wrong, are counted. They are never reported as
//!   received.

#![forbid(unsafe_code)]

mod config;
mod world;
pub mod maelstrom;

mod clients;
mod net;
mod process;

mod subprocess;
pub mod reference_node;
#[macro_use]
mod supervisor;
pub mod command;
pub mod container;
mod disk;

mod clock;
mod error;
pub mod logging;

#[cfg(test)]
mod lines;

pub use config::Config;
pub use disk::{acquire_disk, best_disk, check_disk, check_fuse};
pub use error::Unsupported;
pub use net::connections::fuzz_packets;
pub use net::fabric::JournalSummary;
pub use net::tun::{Access, MachineCounters, acquire as acquire_tun, check as check_tun, try_out as try_tun};
pub use process::control::NodeCounters;
pub use process::log_watch::{LogFindings, LogMatches};
pub use process::sdk::{FalseAssertion, SdkFindings};
pub use subprocess::Subprocess;
pub use supervisor::{FILTER_THREAD, Traps, check_clocks, check_slow_disks};
pub use world::{LiveWorld, Network};
