//! Programs in virtual time.
//!
//! A program for Maelstrom is a set of nodes for the simulated world. Servers need all parts of the live
//! world, so their whole run is a [`Guest`].

mod calendar;
mod guest;
mod maelstrom;

pub use guest::{Guest, GuestError};
pub use maelstrom::SimulatedProgram;
