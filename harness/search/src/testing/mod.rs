//! Rashomon in `cargo test`: [`simulate`] tests a state machine, and [`drive`] tests async code.
//!
//! Neither uses global state or the arguments of the process, so tests can run in parallel.

mod simulation;
mod driver;
mod model;
mod outcome;

mod environment;
mod validation;

pub use driver::{ActiveFault, Driver, FaultLog, RequestError, Service, drive};
pub use model::ModelWorkload;
pub use outcome::{Failure, TestError, TestOutcome};
pub use simulation::{Simulation, simulate};
