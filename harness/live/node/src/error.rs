//! The errors that end a node.

use std::io;

use rashomon_core::BootError;
use rashomon_process::subprocess::SubprocessError;
use thiserror::Error;

use crate::wal::WalError;

/// Why a node process ended by itself.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The configuration is invalid, the harness has ended, or a system call failed.
    #[error(transparent)]
    Process(#[from] SubprocessError),
    /// The state machine did not start.
    #[error("boot: {0}")]
    Boot(#[from] BootError),
    /// The log cannot be used.
    #[error(transparent)]
    Log(#[from] WalError),
    /// A record of the log has a valid checksum but is not a record of this system.
    #[error("record {number} of the log cannot be read: {reason}")]
    Record {
        /// Its position, from 0.
        number: usize,
        /// What is wrong.
        reason: String,
    },
    /// The state machine made an invalid reply.
    #[error("{0}")]
    Reply(String),
    /// A message or a record cannot be written as JSON.
    #[error("{what} cannot be written as JSON: {reason}")]
    Encode {
        /// The kind of value.
        what: &'static str,
        /// The encoder's error message.
        reason: String,
    },
    /// A message does not fit into a frame.
    #[error(
        "a message of {bytes} bytes to {to} is too large for a frame of 8 KiB, and needs `Links::Tcp`: \
         it begins {beginning}"
    )]
    TooLarge {
        /// The size of its JSON.
        bytes: usize,
        /// The receiver.
        to: rashomon_core::NodeId,
        /// Its first bytes.
        beginning: String,
    },
}

/// Adds context to an I/O error.
pub(crate) fn doing(context: &'static str) -> impl FnOnce(io::Error) -> NodeError {
    move |source| SubprocessError::Io { context, source }.into()
}
