//! Shrinks a failed run of real processes to a small scripted plan.
//!
//! Such runs take seconds or minutes, and no two are equal. So the search begins with short guesses around
//! the anomaly, and a candidate must fail several times. Runs that select a plan overestimate its rate, so
//! fresh runs measure the result.

mod candidate;
mod original;
mod passes;
mod points;
mod script;
mod search;
mod sentence;

use std::time::Duration;

use serde::Serialize;

use crate::plan::Plan;
pub use original::{Original, history};
use search::LiveShrinker;
pub use sentence::sentence;

/// Runs the plans of a search, and receives its progress.
pub trait Runner {
    /// Runs these plans side by side. `None` ends the search at once.
    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<Trial>>;

    /// The time since the search began.
    fn elapsed(&self) -> Duration;

    /// Receives each plan that replaces the best one.
    fn improved(&mut self, plan: &Plan);
}

/// How one run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trial {
    /// The run failed in the same way as the original.
    Failed,
    /// The run was valid.
    Valid,
    /// The run had only other anomalies, or no verdict.
    Other,
    /// The system did not start. That says nothing about the plan, so the plan is retried, until the runner
    /// ends the search.
    NotStarted,
}

/// How several runs ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// All runs that started.
    pub runs: usize,
    /// See [`Trial::Failed`].
    pub failed: usize,
    /// See [`Trial::Other`].
    pub other: usize,
}

impl Tally {
    fn add(&mut self, trial: Trial) {
        self.runs += usize::from(trial != Trial::NotStarted);
        self.failed += usize::from(trial == Trial::Failed);
        self.other += usize::from(trial == Trial::Other);
    }

    fn misses(self) -> usize {
        self.runs - self.failed
    }
}

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// The time for search and measurement. Runs in progress may end later.
    pub time: Duration,
    /// The number of runs at a time.
    pub jobs: usize,
    /// Number of runs without the failure after which a set of faults is rejected.
    pub tries: usize,
    /// The number of runs that measure the result.
    pub times: usize,
}

/// The result of a search.
#[derive(Clone, Debug)]
pub struct Reduction {
    /// The smallest plan that failed repeatedly, if any did.
    pub plan: Option<Plan>,
    /// The runs of all candidates.
    pub searched: Tally,
    /// The fresh runs of `plan`.
    pub measured: Tally,
    /// Whether the search ended before it had tried everything.
    pub unfinished: bool,
}

/// Searches for a small plan that fails like `original`, and measures how often it does.
pub fn shrink(original: &Original, budget: Budget, runner: &mut dyn Runner) -> Reduction {
    let mut search = LiveShrinker::new(&original.plan, budget, runner);
    let best = passes::all(&mut search, &original.whole, &original.points);
    search.measure(best.as_ref())
}

#[cfg(test)]
mod tests;
