//! Checks that a distributed file system keeps the data that was written to it.

pub mod append_only;
pub mod regions;
