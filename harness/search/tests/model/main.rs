//! Tests the harness itself, with model programs in virtual time.
//!
//! A *model program* stands for an external program. It has *traits*, which are correct, and at most one
//! *flaw*. Its system file, its plan, the interpreter, the nemesis and the judge are the real ones. Only the
//! processes and the clock are simulated.
//!
//! Some flaws have a *size*, such as the length of an outage. Below a documented limit, they are harmless.
//!
//! A *disturbance*, such as a busy machine or Ctrl-C, may make a verdict unknown, but never wrong.
//!
//! The model knows whether its flaw has happened, so it is the oracle. It shares no logic with the judge.

#![cfg(feature = "live")]

mod program;
mod disturbance;
mod system_file;
mod oracle;
mod promises;
mod cluster;
mod world;
mod scenario;
mod outcome;
mod assertions;

mod draw;
mod property;
mod limits;
mod rules;
mod budget;
mod rehearsal;
mod health;
mod suspicions;
mod backlog;
mod absence;
mod refusals;
mod trials;
mod junit;
mod time;
mod schedule;
mod regressions;

#[path = "../../../../checkers/tests/checkers/cases.rs"]
mod cases;
