//! The store of runs, and the text that is made from it.
//!
//! A run is a folder ([`RunFolder`]) with its plan, its history, its faults and its [`RunVerdict`]. These are
//! rendered as text ([`terminal`]). The results of several runs are a [`Suite`], which is written for CI
//! systems ([`junit`], [`markdown`]). The crate `rashomon-report` makes the HTML pages.
//!
//! This crate checks no histories. It only combines, shows and stores the verdicts of the checkers.

mod model;
pub mod store;

mod text;

pub use model::baseline::{Baseline, Change};
pub use model::blame::Blame;
pub use model::command::CommandLine;
pub use model::findings::{EntryInfo, FindingGroup, RunFinding, Status};
pub use model::points::{PointCoverage, Tries};
pub use model::shard::Shard;
pub use model::suite::{Case, SearchSpace, Suite};
pub use model::systems::SuiteSystem;
pub use model::untested::{CaseFaults, UntestedFault};
pub use model::verdict::{
    Coverage, Ended, MixSpan, Note, NoteKind, Overlap, RunInfo, RunVerdict, SeededBug, SeenBehaviour,
    ToleratedFailure, Totals, UsedImage,
};
pub use model::{
    anomalies, assertions, comparison, faults, logs, losses, measurement, plan, services, systems, trails,
    trials, untested, verdict,
};
pub use rashomon_core::{ErrorCount, ErrorTally};
pub use store::{
    Finding, HistoryWriter, JudgedTimeline, LinkReport, Network, NodeReport, RecoveryWriter, RunFolder,
    Schedule, ScheduleEntry, ScheduleEvent, ScheduleWriter, Shrunk, Size, StoreError,
};
pub use text::describe::counted;
pub use text::headline::{VERIFY_FAILED, cause, failed_test, headline, is_error, last_output, quotes};
#[cfg(feature = "junit")]
pub use text::junit;
pub use text::{describe, disruption, grades, markdown, operations, terminal, troubleshooting};
