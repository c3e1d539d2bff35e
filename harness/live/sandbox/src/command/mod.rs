//! The commands of a system file, and how they run on this machine.

mod recipe;

mod task;
mod line_protocol;

pub mod exec;
pub mod ledger;

pub use line_protocol::LineProtocol;
pub use recipe::Recipe;
pub use task::{Capture, Processes, Task, TaskError, TaskProcess};
