//! The network of a live run: its addresses and names, and the fabrics that carry its messages.
//!
//! A *fabric* is the network backend: a relay on the loopback interface, a TUN device for each node, or the
//! pipes of programs for Maelstrom. All forward messages through one
//! [`Switch`](rashomon_core::switch::Switch).
//!
//! # Invariants
//!
//! - Messages that the kernel dropped, or whose checksum was wrong, are counted. They are never reported as
//!   received.
//! - This crate does not know how nodes are started, or what they run.

#![forbid(unsafe_code)]

mod network;

pub mod address;
pub mod names;
pub mod presence;
mod localhost;
mod published;

pub mod fabric;
mod ports;
pub mod pipes;
mod relay;
pub mod tun;

pub mod connections;
mod packet;
mod pcap;

pub use network::{Machines, Network};
