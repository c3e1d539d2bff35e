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
mod error;
mod peers;
mod server;
mod wal;

use std::path::Path;

use rashomon_core::AnySystem;
use rashomon_process::config::NodeConfig;
use rashomon_process::subprocess::SubprocessError;

use error::doing;

pub use error::NodeError;
pub use wal::{WalError, lose_unsynced};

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
