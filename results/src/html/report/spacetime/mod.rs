//! Draws the messages of a failing simulated run, and what the network did to them.
//!
//! A space-time diagram (Lamport, *Time, Clocks, and the Ordering of Events in a Distributed System*, 1978):
//! a lane for each client and node, time running down, messages as arrows between the lanes. The causes of
//! the failure are listed above the diagram.

mod labels;

mod diagram;
mod repeats;

mod events;

mod build;

mod layout;

mod draw;

mod section;

pub(crate) use section::{is_available, section};
