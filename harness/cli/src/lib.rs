//! Runs a distributed system under faults, and checks what its clients saw.
//!
//! | to | use |
//! |---|---|
//! | test a state machine in virtual time | [`simulate`], with the traits in [`core`] |
//! | test async code on its own runtime | [`drive`] |
//! | test either against a sequential model | [`ModelWorkload`] |
//! | send your own requests, and check the replies | [`workloads`] and [`checkers`] |
//! | have all commands of `rashomon` for your systems, and run them as real processes | `main_with` |
//! | add jobs for `mapreduce`, `spark` and `flink` | `functions` |
//!
//! The last two need the default feature `cli`.
//!
//! Only what this documentation shows is stable; `docs/reference/stability.md` has the rules. Kinds of fault,
//! scenarios, and built-in workloads and checkers are selected by name, so a new one changes no type.

pub mod core;
pub mod workloads;
pub mod checkers;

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
#[cfg(feature = "cli")]
mod selection;

pub use rashomon_plan::registry::Extensions;
pub use rashomon_search::testing::{
    ActiveFault, Driver, Failure, FaultLog, ModelWorkload, RequestError, Service, Simulation, TestError,
    TestOutcome, drive, simulate,
};

#[cfg(feature = "cli")]
pub use dispatch::main_with;
