//! A run on disk: a folder of files, each with a version.
//!
//! | file | what it is |
//! |---|---|
//! | `plan.json` | the plan, and the command that repeats the run |
//! | `history.jsonl` | what the clients saw, written as it happened |
//! | `schedule.jsonl` | the faults: intended, injected and healed |
//! | `recovery.jsonl` | the samples from which each recovery was judged |
//! | `facts.json` | all else that the verdict depends on, and checksums of the files above |
//! | `network.json` | counters of messages for each link |
//! | `trace.jsonl` | messages, states of nodes, log lines and other events |
//! | `verdict.json`, `junit.xml`, `report.html` | the verdict |
//! | `error.json` | why the run has no verdict |
//! | `state.json` | the state of the system over time, if it has state views |
//! | `shrunk.json` | the schedule that is left after shrinking |
//! | `original/` | the run that was shrunk, with all its files |
//! | `nodes/<id>/` | the output, the log and the crashes of each node |
//!
//! The journals grow by whole lines, so a run that is killed leaves a readable prefix. The other files are
//! written as a whole. A reader [converts](migration) an earlier version and refuses a later one. Its errors
//! name file, line and reason.

mod crashes;
pub mod document;
mod error;
mod facts;
mod folder;
mod history;
mod journal;
mod latest;
pub mod migration;
mod network;
mod ownership;
mod redaction;
mod recovery;
mod schedule;
mod shrunk;
mod state;
mod system;
mod trace;
mod whole;

pub use crashes::Crash;
pub(crate) use crashes::FileOperation;
pub use error::StoreError;
pub use folder::RunFolder;
pub use history::HistoryWriter;
pub use network::{LinkReport, Network, NodeReport};
pub use ownership::{OwnFile, check_own};
pub use recovery::{JudgedTimeline, RecoveryWriter};
pub use redaction::{Redactor, redact, set_redactor};
pub use schedule::{Schedule, ScheduleEntry, ScheduleEvent, ScheduleWriter};
pub(crate) use shrunk::ShrunkFile;
pub use shrunk::{Finding, Shrunk, Size};
pub(crate) use state::StateFile;
pub use system::SystemCopy;
pub use trace::TraceWriter;
pub use whole::WholeFile;
