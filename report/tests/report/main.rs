//! Runs as pages.

mod folder;
mod isolation;
mod page;
#[path = "../../../results/tests/results/sample.rs"]
mod sample;
mod stepper;
