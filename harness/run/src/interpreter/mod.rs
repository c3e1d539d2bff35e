//! Drives a world: invokes the workload's operations, injects the nemesis's faults, and records everything.
//!
//! Only the interpreter assigns an index and a time. It records an invocation before it sends the request,
//! and a completion after it has parsed the reply. It keeps open operations only, so its memory does not grow
//! with the length of a run.
//!
//! `engine` has the `Interpreter`, and its fields are private to that module. It owns the world, the clients
//! and the history, and its loop passes events and commands between them and the other modules:
//!
//! - *Parts* own their state, and do not know the interpreter. `baseline`, `recovery`, `pacing` and
//!   `services` get observations and the time, and see no world. `user_tests` sees the run through a narrow
//!   trait.
//! - *Procedures* are functions over `engine/interface.rs`: they invoke, inject, heal and wait. These are
//!   `rehearsal`, `health`, [`scenarios`] and [`shell`].
//!
//! `recovery` explains how a trial's recovery is decided.

mod engine;
mod policy;
mod capabilities;

mod clients;
mod main_phase;
mod faults;
mod baseline;
mod recovery;
mod user_tests;
mod pacing;
mod services;
mod observation;
mod measure;
mod record;

mod rehearsal;
mod health;
pub mod scenarios;
pub mod shell;

#[cfg(test)]
#[cfg(feature = "live")]
mod fixtures;

use std::time::Duration;

use rashomon_core::{NodeId, WorldError};
use rashomon_results::StoreError;
use thiserror::Error;

use clients::router::serving;
use clients::{Completed, Load};
use engine::interface::{Meanwhile, Watcher, until};
pub(crate) use engine::{Interpreter, Options};
pub use measure::STEADY_MARGIN;
use record::failure::{Halt, Step};
use record::reporter::Report;
pub use record::state::StateRecorder;
pub use record::{Files, Sink};
pub(crate) use shell::Shell;

/// The interval at which the interpreter flushes the history and checks for an interruption.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// Why a run could not go on.
#[derive(Debug, Error)]
pub enum InterpreterError {
    /// The world returned an error.
    #[error(transparent)]
    World(#[from] WorldError),
    /// The record could not be written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// No request succeeded before the first fault, or the system file does not fit the replies. The text has
    /// a request and its result.
    #[error("{0}")]
    NoService(String),
    /// The system cannot be tested as it is set up, as when it has old data. The text has a request and
    /// advice.
    #[error("{0}")]
    Refused(String),
    /// A reply or a message exceeds a limit of the harness. The history up to there is still checked.
    #[error("{0}")]
    BeyondLimit(String),
}

/// The result of an action whose error ends the run without being a violation of the system.
type Fallible<T = ()> = Result<T, InterpreterError>;

/// The ids of nodes, separated by spaces.
pub fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}
