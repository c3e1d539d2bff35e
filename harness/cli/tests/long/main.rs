//! Tests of the binary that wait for minutes, for trials and recoveries of real processes. Model programs
//! test the same rules in virtual time, so `cargo test` leaves these out. `.ci/run slow` runs them.

#[expect(dead_code, reason = "these tests use only a part")]
#[path = "../support/mod.rs"]
mod support;

mod records;
mod trials;
