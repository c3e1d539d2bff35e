//! The store of runs, and the output that is made from it.
//!
//! A run is a folder ([`RunFolder`]) with its plan, its history, its faults and its [`RunVerdict`]. These are
//! rendered as text ([`terminal`]) and as an offline page ([`report`]). The results of several runs are a
//! [`Suite`], which is written for CI systems ([`junit`], [`markdown`]), and [`index`] lists all runs of a
//! folder.
//!
//! Nothing here checks a history. Verdicts come from the checkers, and are only combined, shown and stored.

pub mod store;
mod findings;
mod suite;
pub mod verdict;

mod anomalies;
pub mod assertions;
pub mod comparison;
mod crash_points;
mod describe;
pub mod disruption;
mod faults;
mod headline;
pub mod logs;
pub mod measurement;
mod plan;
pub mod untested;

pub mod index;
pub mod junit;
pub mod markdown;
pub mod report;
pub mod terminal;

pub use crash_points::{CrashCoverage, Tries};
pub use describe::counted;
pub use findings::{EntryInfo, FindingGroup, RunFinding, Status};
pub use headline::{cause, headline};
pub use rashomon_core::{ErrorCount, ErrorTally};
pub use store::{
    Finding, HistoryWriter, LinkReport, Network, NodeReport, RunFolder, Schedule, ScheduleEntry,
    ScheduleEvent, ScheduleWriter, Shrunk, Size, StoreError,
};
pub use suite::{Case, SearchSpace, Shard, Suite};
pub use untested::{CaseFaults, UntestedFault};
pub use verdict::{
    Coverage, Ended, Note, NoteKind, RunInfo, RunVerdict, SeededBug, SeenControl, Totals, UsedExcuse,
};
