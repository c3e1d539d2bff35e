//! Shrinks a failed run of real processes to a small scripted plan.
//!
//! Such runs take seconds or minutes, and are not deterministic. So the search begins with short candidates
//! made of the faults near the anomaly, and accepts a candidate only if it fails several times. The attempts
//! that selected a plan overestimate how often it fails, so new runs measure the failure rate of the result.

mod candidate;
mod original;
mod passes;
mod points;
mod script;
mod search;
mod sentence;

use std::time::Duration;

use rashomon_plan::Plan;
use serde::Serialize;

pub use original::{Original, history};
use search::LiveShrinker;
pub use sentence::sentence;

/// Runs the plans of a search, and receives its progress.
pub trait Runner {
    /// Runs these plans in parallel. Returning `None` ends the search at once.
    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>>;

    /// The time since the search began.
    fn elapsed(&self) -> Duration;

    /// Called whenever the search has found a smaller plan that still fails.
    fn improved(&mut self, plan: &Plan);
}

/// The outcome of one attempt to reproduce the failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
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

/// The outcomes of several attempts, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// The number of attempts in which the system started.
    pub runs: usize,
    /// See [`AttemptOutcome::Failed`].
    pub failed: usize,
    /// See [`AttemptOutcome::Other`].
    pub other: usize,
}

impl Tally {
    fn add(&mut self, attempt: AttemptOutcome) {
        self.runs += usize::from(attempt != AttemptOutcome::NotStarted);
        self.failed += usize::from(attempt == AttemptOutcome::Failed);
        self.other += usize::from(attempt == AttemptOutcome::Other);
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
    /// The additional runs that measured how often `plan` fails.
    pub measured: Tally,
    /// Whether the search ended before it had tried everything.
    pub unfinished: bool,
}

/// Searches for a small plan that fails like `original`, and measures how often it does.
pub fn shrink(original: &Original, budget: Budget, runner: &mut dyn Runner) -> Reduction {
    let mut search = LiveShrinker::new(&original.plan, budget, runner);
    let best = passes::all(&mut search, original);
    search.measure(best.as_ref())
}

#[cfg(test)]
mod tests;
