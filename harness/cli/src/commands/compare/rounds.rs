//! Decides how many seeds fit into the budget of a comparison. A *round* has all runs of one seed.

use std::time::Duration;

use rashomon_run::TimeBudget;

/// A round may take this much longer than the longest one before it.
const MARGIN: f64 = 1.1;

pub(super) struct Rounds<'a> {
    budget: &'a TimeBudget,
    begun: u64,
    /// The time that was left when the latest round began.
    left: Duration,
    longest: Duration,
}

impl Rounds<'_> {
    pub(super) fn new(budget: &TimeBudget) -> Rounds<'_> {
        Rounds { budget, begun: 0, left: Duration::ZERO, longest: Duration::ZERO }
    }

    /// Whether a run of this round, from 0, may begin. A round that has begun always ends.
    pub(super) fn admits(&mut self, round: u64) -> bool {
        if round < self.begun {
            return true;
        }
        if let Some(left) = self.budget.left_before_report() {
            self.longest = self.longest.max(self.left.saturating_sub(left));
            if round > 0 && left <= self.longest.mul_f64(MARGIN) {
                return false;
            }
            self.left = left;
        }
        self.begun += 1;
        true
    }

    pub(super) fn begun(&self) -> u64 {
        self.begun
    }
}
