//! External programs, run as nodes without any change to them.
//!
//! For each node the world starts a *supervisor*, which speaks the control protocol of reference nodes. It
//! starts the program and ends everything that the program forks, also when the harness is killed. Commands
//! may contain secrets, so supervisors get them through a pipe or the environment.

/// Like `eprintln!`, but does not panic if standard error is closed. A supervisor must still kill its program
/// after the harness has ended.
macro_rules! log {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = std::io::stderr().write_all(format!("{}{}\n", $crate::program::SUPERVISOR_PREFIX, format_args!($($text)*)).as_bytes());
    }};
}

pub mod image;

pub(crate) mod command_line;
mod recipe;

pub mod redactor;
pub(crate) mod context;
mod files;
mod user;

mod line_protocol;
pub mod exec;
pub mod ledger;
pub(crate) mod task;

pub mod supervisor;
pub(crate) mod ready;
pub(crate) mod stdio;

mod faults;

pub(crate) mod damage;
pub(crate) mod disk;

mod sync_delay;

mod clock;

pub use disk::{DISK_SERVER, DiskKind, check_fuse, serve_disk};
pub use faults::{check_clocks, check_slow_disks};
pub use line_protocol::LineProtocol;
pub use recipe::Recipe;
pub use task::{Task, TaskError};

/// The prefix that distinguishes a supervisor's log lines from its program's output.
pub(crate) const SUPERVISOR_PREFIX: &str = "[rashomon] ";

#[cfg(test)]
mod tests;
