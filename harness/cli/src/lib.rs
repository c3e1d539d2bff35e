//! Runs a distributed system under faults, and checks what its clients saw.
//!
//! In a test, [`simulate`] runs a [`System`](core::System) in virtual time, and [`drive`] runs a workload
//! against async code. Both work with `default-features = false`.
//!
//! ```
//! # use rashomon_systems::echo::Echo as Mine;
//! rashomon::simulate::<Mine>().nodes(3).rate(20).seeds(0..5).assert_valid();
//! ```
//!
//! With the default feature `cli`, a program can have all commands of `rashomon` for its own systems,
//! workloads and checkers. That also runs them as real processes:
//!
//! ```no_run
//! # use rashomon_systems::echo::Echo as Mine;
//! use std::process::ExitCode;
//!
//! fn main() -> ExitCode {
//!     rashomon::main_with(rashomon::Extensions::default().system::<Mine>())
//! }
//! ```
//!
//! The tutorial, `docs/guide/tutorial.md`, builds such a program. The module `functions` adds jobs for
//! `mapreduce`, `spark` and `flink`.

#[cfg(feature = "cli")]
#[macro_use]
mod output;

#[cfg(feature = "cli")]
mod command_line;
#[cfg(feature = "cli")]
mod commands;
#[cfg(feature = "cli")]
mod dispatch;
#[cfg(feature = "cli")]
mod driver;
#[cfg(feature = "cli")]
mod exit;
#[cfg(feature = "cli")]
pub mod functions;
#[cfg(feature = "cli")]
mod input;
#[cfg(feature = "cli")]
mod kubernetes;

pub use rashomon_plan::registry::{Extensions, ExternalChecker};
pub use rashomon_search::testing::{
    Driver, Failure, RequestError, Service, Simulation, TestError, TestOutcome, drive, simulate,
};
pub use rashomon_workloads::{Request, RequestExample, Workload, WorkloadInfo};

#[cfg(feature = "cli")]
pub use dispatch::main_with;
pub use rashomon_checkers as checkers;
pub use rashomon_core as core;
pub use rashomon_workloads as workloads;
