//! The error returned by checks of this machine's capabilities.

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
