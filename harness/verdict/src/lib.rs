//! Turns the facts of a run into its verdict.
//!
//! ```text
//! Facts + history -> CheckedRun -> judge -> RunVerdict
//! ```
//!
//! Worlds and the interpreter only record [`Facts`]. A [`CheckedRun`] adds the results of the checkers, and
//! [`judge()`] decides. A run calls it when it ends, and [`stored`] calls it on a folder at any later time.

mod rules;
mod record;
mod failure;
mod observation;
mod incident;

pub mod check;
pub mod provisional;
mod threads;

pub mod thresholds;
mod judge;
mod conclusions;
mod control;
pub mod recovery;
mod rows;
mod conditions;
mod tolerance;
pub mod starvation;
mod timing;
mod figures;
mod gaps;
mod known;
mod evidence;
pub mod services;
pub mod trials;

pub mod clusters;
pub mod stored;

#[cfg(test)]
mod tests;

pub use check::{CheckedRun, Commands};
pub use conditions::Conditions;
pub use failure::{Failure, RECOVERY_CHECK};
pub use incident::Incident;
pub use judge::{judge, judge_history, without_facts};
pub use known::OLD_VALUE;
pub use observation::{DeadlineKind, InjectedFault, Late, Observation, OtherCause, Symptom, Work};
pub use record::{BrokenInvariant, Check, CheckResult, Facts, MAX_KEPT, MAX_TRIES, Record, Retry};
pub use rows::INVARIANTS;
pub use rules::{Guarantees, Rules};
pub use threads::Threads;
pub use tolerance::tolerate;

/// Maximum number of anomalies, per checker and name, that are matched individually with `[[known]]` entries.
const MAX_MATCHED: usize = 10_000;
/// The name of the subfolder with a control run, and of the check for violations that only that run has
/// shown.
pub const CONTROL_RUN: &str = "control-run";
