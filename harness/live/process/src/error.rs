//! The errors of worlds, and of the checks of this machine's capabilities.

use std::io;

use rashomon_core::WorldError;

/// A feature that this machine or user lacks, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsupported {
    /// The `tun` network.
    #[error("{0}")]
    Tun(String),
    /// A separate file system for each node.
    #[error("{0}")]
    Disks(String),
    /// Filters for the system calls of programs.
    #[error("{0}")]
    Seccomp(String),
    /// Changes of the clocks of programs.
    #[error("{0}")]
    Clocks(String),
    /// Holding the threads of programs.
    #[error("{0}")]
    Threads(String),
}

/// Adds context to an I/O error.
pub fn doing(context: impl Into<String>) -> impl FnOnce(io::Error) -> WorldError {
    move |source| WorldError::Io { context: context.into(), source }
}
