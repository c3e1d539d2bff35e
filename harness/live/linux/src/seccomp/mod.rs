//! Filters of system calls: one that observes a program, and one that confines a container.
//!
//! A filter belongs to a thread and to everything that the thread starts later.

mod program;

mod observer;
mod container;

pub use container::confine;
pub use observer::{Observation, Observer, PendingCall};
pub use program::{Condition, Rule};
