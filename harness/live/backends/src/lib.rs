//! The nodes of a live run, and the ways to run them.
//!
//! A [`Node`] has what all nodes share: a machine, a life cycle and the settings that faults have changed.
//! Whatever else differs between kinds of nodes is behind [`NodeBackend`]. [`Backends`] chooses the backend
//! of each node once, from its role:
//!
//! | backend | its nodes | its own state |
//! |---|---|---|
//! | `ReferenceNodes` | processes that run a state machine | the losses of their write-ahead logs |
//! | [`Programs`] | commands and containers, each under a supervisor | disks, mounts, slowed and held threads |
//! | `Hosts` | processes on other machines | agents and partitions |
//! | `Pods` | pods of Kubernetes | watches, logs, evictions, agents and partitions |
//!
//! A backend does not see the world or another backend. It returns what has happened, for example as a
//! [`Change`], and the world passes that on.

#![forbid(unsafe_code)]

mod config;
mod node;
mod impacts;
mod backend;

mod local;
mod reference;
mod programs;
mod remote;

mod choice;

#[cfg(test)]
mod testing;

pub use backend::{Change, Exit, Kill, NodeBackend, POLL, RESTART_DELAY, Situation, StartRule, Turns};
pub use choice::Backends;
pub use config::Config;
pub use impacts::Impacts;
pub use node::{LateStop, Node, Nodes};
pub use programs::{Disks, Programs};
pub use remote::check_fault;
