//! Runs unmodified programs in virtual time.
//!
//! A seccomp filter parks each system call that could wait. One thread runs at a time, and its clocks show
//! the time of the caller. So a program becomes a step function: [`Scheduler::run`] gets the time, and
//! returns when every thread waits, with the next deadline.
//!
//! | file | what it does |
//! |---|---|
//! | `host` | starts programs in namespaces of their own |
//! | `scheduler` | chooses the next thread, and answers its call |
//! | `arrivals` | waits until that thread makes its next call, ends, or turns out to be stuck |
//! | `calls` | the system calls: which are parked, and what each waits for |
//! | `network` | the TCP of a [guest](rashomon_process::guest) |
//! | `processes`, `threads`, `clock` | the state of a program |
//! | `inspect` | what `/proc` says about a thread |
//!
//! # Invariants
//!
//! - Whatever happens could happen on a real machine with one core. A timer may be late, but never early.
//! - The order of threads, entropy, process ids and addresses follow from the seed.
//! - What cannot be emulated is an [`Obstacle`]. It says nothing about the correctness of the program.
//! - No process outlives its [`Host`], even if the harness is killed.
//! - This crate knows no protocol above TCP, and nothing about nodes or faults.

#![forbid(unsafe_code)]

mod host;

mod arrivals;
mod calls;
mod scheduler;

mod network;

mod clock;
mod inspect;
mod obstacle;
mod processes;
mod threads;

pub use clock::Clocks;
pub use host::{FOLDER, Host, NoStreams, check, serve};
pub use obstacle::Obstacle;
pub use scheduler::{Progress, Scheduler, Streams};
