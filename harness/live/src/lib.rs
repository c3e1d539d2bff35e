//! The live world: every node is a process of its own, on this machine and without privileges.
//!
//! [`LiveWorld`] is the harness's side. It starts the nodes, forwards their messages through one
//! [`Switch`](rashomon_core::switch::Switch), runs the clients, and carries out the faults that the nemesis
//! injects. [`node::run`] is the side of a node process. It drives one state machine with a write-ahead log,
//! UDP to the other nodes and TCP to clients.
//!
//! # Invariants
//!
//! - No process outlives the harness, even when the harness is killed.
//! - No effect that follows a record is visible before the record is durable.
//! - Messages that the kernel dropped, or whose checksum was wrong, are counted. They are never reported as
//!   received.

#![forbid(unsafe_code)]

mod clock;
mod control;
mod error;
mod frame;
pub mod logging;
mod poller;
mod wal;

pub mod node;

mod address;
mod log_watch;
mod notice;
mod output;
pub mod pcap;
mod presence;
pub mod program;
mod sdk;

mod clients;
mod machine;
mod names;
mod process;

mod fabric;
mod relay;
mod tun;

mod config;
mod world;

pub mod maelstrom;

#[cfg(test)]
mod lines;

pub use config::Config;
pub use control::NodeCounters;
pub use error::Unsupported;
pub use fabric::{FabricKind, JournalSummary};
pub use log_watch::{LogFindings, LogMatches};
pub use program::DiskKind;
pub use sdk::{FalseAssertion, SdkFindings};
pub use tun::{Access, MachineCounters, acquire as acquire_tun, check as check_tun, try_out as try_tun};
pub use world::{LiveWorld, Network};
