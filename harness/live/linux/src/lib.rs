//! Safe wrappers for the Linux interfaces that are needed to test real processes.
//!
//! This crate holds all unsafe code that the live world needs. It knows nothing about nodes, runs
//! or faults.

pub mod namespace;
mod ids;
pub mod privileges;
pub mod inheritance;
mod fork;

pub mod signals;
pub mod tree;
pub mod usage;

pub mod below;
pub mod mount;
pub mod block;
pub mod nftables;
pub mod refusals;
pub mod tun;

pub mod foreign_memory;
pub mod guest;
pub mod ptrace;
pub mod read_only;
pub mod seccomp;
pub mod timers;
pub mod vdso;

#[cfg(target_arch = "x86_64")]
mod memory;

use std::fmt::Display;
use std::io;

pub use fork::{enter_mapped_user_namespace, run_in_child, try_in_child};
pub use ids::Ids;

/// Adds context to the error of a system call.
pub fn doing<E: Into<io::Error>>(context: impl Display) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("{context}: {error}"))
    }
}

/// The error of the system call that has just failed.
fn last_errno() -> rustix::io::Errno {
    rustix::io::Errno::from_io_error(&io::Error::last_os_error()).expect("the last error has a number")
}
