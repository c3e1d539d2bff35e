//! The clients of the system under test.
//!
//! Each open call is a task that runs on the world's thread while the world waits for events, and on another
//! thread while it injects or heals a fault. The task reports the result of each attempt to the core's
//! [`Attempts`](rashomon_core::client::Attempts), which decides the outcome.
//!
//! The network protocols are implemented in [`rashomon_adapters`]. This crate adds only the clients that are
//! separate programs, because they need process management.
//!
//! Clients use tokio, so that protocols can use existing libraries. Nodes and the relay handle very many
//! small messages, for which their own epoll loops are cheaper.

#![forbid(unsafe_code)]

mod clients;
mod pool;

mod attempt;
mod command;
mod exchanges;
mod ports;
mod trace;

mod diversion;

#[cfg(test)]
mod tests;

pub use clients::{ClientThread, Clients, Settings};
pub use pool::ClientPool;
