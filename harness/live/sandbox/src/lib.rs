//! Runs programs and commands on this machine: their supervisors, containers, disks and output.
//!
//! # Terms
//!
//! - A *program* is an external system under test, as opposed to a built-in reference system.
//! - A *supervisor* is the process of the harness that starts, observes and ends a program.
//!
//! # Invariants
//!
//! - No process outlives the harness, even when the harness is killed.
//! - The code of a subprocess is private, except for its entry point and the checks of this machine. The
//!   harness starts a supervisor with the types of [`messages`].
//! - This crate does not know the network between the nodes, or what a reference node does.

#![forbid(unsafe_code)]

#[macro_use]
mod log;

pub mod context;
pub mod line;
pub mod links;
pub mod messages;
pub mod probe;
mod sync;

pub mod command;
pub mod container;
pub mod disk;
pub mod redactor;
pub mod supervisor;

pub mod assertions;
pub mod caught_signal;
pub mod log_watch;
pub mod node_process;
pub mod sdk;
