//! What the harness and the processes of a live run share: time, logs, machines and messages.
//!
//! # Terms
//!
//! - A *machine* is the environment of one node or of the clients: a thread whose namespaces and mounts their
//!   processes inherit.
//! - An *incarnation* is one process of a node. Each restart begins the next incarnation.
//! - An *order* is a control message from the harness to a node's process, and a *report* goes the other way.
//! - A *notice* is a message from a client or a background thread to the world.
//!
//! # Invariants
//!
//! - This crate names the [subprocesses](subprocess) and defines the messages of nodes, but has the code of
//!   neither.

#![forbid(unsafe_code)]

pub mod clock;
pub mod logging;
pub mod stalls;
pub mod trace;
mod error;

pub mod job;
pub mod machine;
pub mod open_files;
pub mod poller;
pub mod privileges;
pub mod activity;
pub mod sockets;

pub mod config;
pub mod control;
pub mod frame;
pub mod guest;
pub mod subprocess;

pub mod lifecycle;
pub mod notice;
pub mod output;

pub use error::{Unsupported, doing};
