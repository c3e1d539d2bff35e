//! Runs the behavioural cases of CI. `.ci/cases/README.md` describes their format.
//!
//! A *fixture* is a TOML file with cases. A *case* is a list of steps that run in a temporary folder, and a
//! *step* is usually one command with assertions on its results. Each case is one test for nextest, which
//! decides when the case runs.

mod format;
mod judge_again;
mod load;
mod variables;
mod sandbox;
mod execute;
mod assertions;
mod harness;
#[cfg(test)]
mod tests;

pub use harness::main;
