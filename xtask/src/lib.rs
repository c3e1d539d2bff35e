//! The runner of the cases in `.ci/cases`, and the code that it shares with the commands of `xtask`.
//!
//! This library uses no other crate of the workspace. It tests a finished binary, as a user would run it.

pub mod cases;
pub mod leftovers;
pub mod retry;
