//! External programs, run as nodes without any change to them.
//!
//! A TOML file describes a program: how to start a node, when it is ready, and how clients express their
//! requests. `docs/reference/system-files.md` documents it for users. [`Program::read`] checks everything
//! that can be checked before a run, so the rest of the harness never meets an unknown placeholder or a
//! request that the client cannot express.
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

pub(crate) mod file;
mod compose;
pub mod image;

pub(crate) mod command_line;
mod definition;
mod description;
mod installation;
mod recipe;
mod sources;

pub mod redactor;
pub(crate) mod context;
pub(crate) mod templates;
mod user;

mod line_protocol;
pub mod exec;
pub mod ledger;
pub(crate) mod task;

pub mod supervisor;
pub(crate) mod ready;
mod stdio;
pub(crate) mod tree;

mod faults;

pub(crate) mod damage;
pub(crate) mod disk;

mod sync_delay;

mod clock;
mod seccomp;
mod vdso;

pub use compose::{Project, Service};
pub use definition::{Durable, PlanDefault, Program, WorkloadRequests};
pub use disk::{DISK_SERVER, DiskKind, check_fuse, serve_disk};
pub use faults::{check_clocks, check_slow_disks};
pub use file::commands::CommandTemplate;
pub use file::known::KnownEntry;
pub use file::launch::BackendCapabilities;
pub use file::workload::{CustomOperation, CustomWorkload, Domain};
pub use file::{Folder, Selection};
pub use line_protocol::LineProtocol;
pub use rashomon_adapters::ValueSize;
pub use rashomon_adapters::fields::ProgramError;
pub use rashomon_adapters::{plain, secrets};
pub use recipe::Recipe;
pub use sources::Sources;
pub use task::{Task, TaskError};

/// The JSON Schema of system files.
pub const SCHEMA: &str = include_str!("file/schema.json");

/// The prefix that distinguishes a supervisor's log lines from its program's output.
pub(crate) const SUPERVISOR_PREFIX: &str = "[rashomon] ";

#[cfg(test)]
pub(crate) mod tests;
