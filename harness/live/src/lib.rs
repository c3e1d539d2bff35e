//! The live world: every node is a real process, on this machine, on a host or in a pod.
//!
//! [`LiveWorld`] is the harness's side. It starts the nodes, forwards their messages through one
//! [`Switch`](rashomon_core::switch::Switch), runs the clients, and carries out the faults that the nemesis
//! injects. [`reference_node::run`] is the side of a node process. It drives one state machine with a
//! write-ahead log, UDP to the other nodes and TCP to clients. [`Subprocess`] lists the other processes.
//!
//! # Terms
//!
//! - A *program* is an external system under test, as opposed to a built-in reference system.
//! - A *supervisor* is the process of the harness that starts, observes and ends a program.
//! - A *machine* is the environment of one node or of the clients: a thread whose namespaces and mounts their
//!   processes inherit.
//! - An *incarnation* is one process of a node. Each restart begins the next incarnation.
//! - An *order* is a control message from the harness to a node's process, and a *report* goes the other way.
//! - A *notice* is a message from a client or a background thread to the world.
//! - The *fabric* is the network backend: a relay on the loopback interface, or a TUN device for each node.
//!
//! # Invariants
//!
//! - No process outlives the harness, even when the harness is killed.
//! - When a node persists a record, its later messages and replies wait until the record is durable.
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
pub mod kubectl;
mod disk;

mod agent;
mod pods;

mod trace;
mod clock;
mod stalls;
mod error;
pub mod logging;

#[cfg(test)]
mod lines;

pub use config::Config;
pub use disk::{acquire_disk, best_disk, check_disk, check_fuse};
pub use error::Unsupported;
pub use net::connections::fuzz_packets;
pub use net::tun::{Access, MachineCounters, acquire as acquire_tun, check as check_tun, try_out as try_tun};
pub use pods::{PodLease, set_agent_image, survey_pods};
pub use process::control::NodeCounters;
pub use process::log_watch::{LogFindings, LogMatches};
pub use process::sdk::{FalseAssertion, SdkFindings};
pub use subprocess::Subprocess;
pub use supervisor::{Traps, check_clocks, check_slow_disks, check_threads, holdable_calls};
pub use trace::Tracer;
pub use world::{LiveWorld, Network};
