//! Programs that speak Maelstrom's protocol: JSON lines on standard input and standard output.
//!
//! [`MaelstromWorld`] starts one process per node and is the network between them. It reads each message from
//! the standard output of its sender, asks the same [`Switch`](rashomon_core::switch::Switch) as every other
//! world what becomes of it, and writes it to the standard input of its receiver. So every fault of links
//! works without privileges. Clients are part of the harness, and their messages pass the switch as well.
//! Messages of the services do not: no fault affects them.
//!
//! One thread does all of this, in [`World::poll`](rashomon_core::World::poll). All pipes are non-blocking,
//! so a slow program cannot hold up that thread.

mod clients;
mod faults;
mod message;
mod network;
mod process;
mod services;
mod topology;
mod world;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use rashomon_core::{NodeId, Seed};

pub use network::{Latency, LatencyDistribution};
pub use topology::Topology;
pub use world::MaelstromWorld;

/// What a run prints on standard error while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The standard error of the nodes.
    pub stderr: bool,
    /// Each message when it is sent.
    pub sent: bool,
    /// Each message when it is received.
    pub received: bool,
}

/// The configuration of a run of a Maelstrom program.
#[derive(Clone, Debug)]
pub struct MaelstromConfig {
    /// The program that runs a node, and its arguments.
    pub command: Vec<String>,
    /// The harness executable, which supervises the node program.
    pub executable: PathBuf,
    /// The nodes, in order.
    pub nodes: Vec<NodeId>,
    /// The neighbours of each node, which a broadcast system gets in a message `topology`.
    pub topology: Option<BTreeMap<NodeId, Vec<NodeId>>>,
    /// How long messages between nodes take.
    pub latency: Latency,
    /// What to print on standard error.
    pub shows: Shown,
    /// How long a client waits for a reply.
    pub timeout: Duration,
    /// How long a node may take to start.
    pub ready_timeout: Duration,
    /// The seed for all random choices of the world.
    pub seed: Seed,
    /// The run's folder. The world writes `nodes/<id>/` there.
    pub dir: PathBuf,
    /// Collects the trace.
    pub tracer: rashomon_process::trace::Tracer,
}
