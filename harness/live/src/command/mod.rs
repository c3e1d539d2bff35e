//! The commands of a system file, and how they run on this machine.

pub(crate) mod line;
pub(crate) mod context;
mod user;
mod recipe;

pub(crate) mod task;
mod line_protocol;

pub mod exec;
pub mod ledger;

pub use line_protocol::LineProtocol;
pub use recipe::Recipe;
pub use task::{Task, TaskError};
