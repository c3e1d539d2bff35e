#![doc = include_str!("../README.md")]
//!
//! # The modules
//!
//! A [`Checker`] reads a [`History`] and returns a [`Verdict`]. It does not know the system that was tested,
//! and it has no clock: its caller gives it a [`Budget`]. If the budget runs out, the verdict is *unknown*,
//! never *valid*.
//!
//! - The checkers are sorted by topic: [`linearizable`], [`isolation`], [`collections`], [`logs`], [`files`]
//!   and [`coordination`]. [`stats`] measures how often, how fast, and when operations succeeded. The
//!   [`registry`] lists them all.
//! - [`formats`] reads recordings from files. [`check()`] checks one, and [`check_stream`] a file while it is
//!   read.
//! - [`notation`] parses histories written by hand; [`generate`] generates them.
//!
//! Invariant: a verdict depends only on the history and on when the budget ran out. Nothing here reads a
//! clock or iterates over a map with a random order.

// Only the benchmarks need it. `Cargo.toml` says why it is a dependency.
#[cfg(feature = "benches")]
use criterion as _;

mod model;
mod operations;
mod report;

mod budget;
mod checker;

mod anomalies;
mod cycle;
mod describe;
mod all_of;
mod key_by_key;
mod nemesis;
mod findings;
mod recorder;
mod sort;
mod undecided;

mod values;

pub mod collections;
pub mod coordination;
pub mod custom;
pub mod files;
pub mod isolation;
pub mod jobs;
pub mod linearizable;
pub mod logs;

pub mod cache;
pub mod consistency;
pub mod durability;
pub mod echo;
pub mod process_crash;
pub mod stats;

mod check;
pub mod registry;
mod nil;
#[doc(hidden)]
pub mod proofs;
mod stream;

use rashomon_histories::{archive, named_enum, scan};

pub use all_of::AllOf;
pub use budget::Budget;
pub use check::{CheckError, Question, assumptions, check, checker_for, complete_proofs, suggest_initial};
pub use checker::{Checker, ReadBatches, StreamingChecker};
pub use key_by_key::{KeyByKey, fault_span};
pub use model::{Model, check_model};
pub use nil::doubt_about_nil;
pub use operations::{Call, Operation, Operations};
pub use rashomon_core::history::Pair;
pub use rashomon_core::{Anomaly, History, Kind, Op, Process, Validity, Value, Verdict};
pub use rashomon_histories::archive::{Archive, EventRanges};
pub use rashomon_histories::scan::Notation;
pub use rashomon_histories::stream::{
    BatchesRead, EventBatch, EventSink, Job, ParsedEvent, SingleThread, Workers,
};
pub use rashomon_histories::{formats, generate, notation};
pub use registry::by_name;
pub use report::Report;
pub use stream::{StreamedVerdict, check_stream, excerpt};
pub use undecided::out_of_memory;
pub use values::{ValueId, ValueTable};
