//! A node of a reference system as a process: the driver of one state machine.
//!
//! One thread owns the state machine, its timers and its sockets. A second thread writes the log. When the
//! state machine persists a record, its later messages, replies and probes wait in a
//! [`Gate`](rashomon_core::Gate) until that record is durable. This rule is called persist before send.
//!
//! The driver does not trust its input. Datagrams and lines of clients have a maximum size, and invalid ones
//! are dropped or answered with an error. A problem of its own, such as a full disk, a damaged log or a
//! message that is too large for a frame, ends the process with an error. A node that cannot keep its
//! promises must not continue.
//!
//! A node shares only messages with the harness: its configuration file, orders, reports and frames. While a
//! node is down, the harness may also simulate a power failure of its log, with [`lose_unsynced`].

#![forbid(unsafe_code)]

mod console;
mod disk;
mod driver;
mod peers;
mod server;
mod wal;

use std::io;
use std::path::Path;

use rashomon_core::{AnySystem, BootError};
use rashomon_process::config::NodeConfig;
use rashomon_process::subprocess::SubprocessError;
use thiserror::Error;

pub use wal::{WalError, lose_unsynced};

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
pub fn doing(context: &'static str) -> impl FnOnce(io::Error) -> NodeError {
    move |source| SubprocessError::Io { context, source }.into()
}

/// Runs a node of a system until its standard input ends. This is everything that a node process does.
///
/// Call it first of all and from the main thread. It asks the kernel to kill the process when the harness
/// ends.
pub fn run(system: &AnySystem, config: &Path) -> Result<(), NodeError> {
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(|error| doing("asking for a signal when the harness ends")(error.into()))?;
    let config = NodeConfig::read(config)?;
    // If the harness ended before the request above, the signal never comes.
    let parent = rustix::process::getppid().map_or(0, rustix::process::Pid::as_raw_pid);
    if parent != config.parent {
        return Err(SubprocessError::Orphan(config.parent).into());
    }
    driver::Driver::start(system, config)?.run()
}
