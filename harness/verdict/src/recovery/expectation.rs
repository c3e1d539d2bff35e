//! The share of errors that a healthy system may have, and the tests that compare results with it.
//!
//! The user says what is healthy, with `expected-errors`. The same tests apply before the first fault, in
//! each mix, and after each fault.

use rashomon_plan::Conventions;

use super::{Share, Tally};
use crate::thresholds::{CHANCE, ERROR_FACTOR, EXPECTED_ERRORS, SHORT_WINDOW, WINDOW};

/// The share of errors that a healthy system may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expectation(pub Share);

impl Expectation {
    /// The share that a system file declares, or else the default.
    pub fn of(declared: Option<Share>) -> Expectation {
        Expectation(declared.unwrap_or(EXPECTED_ERRORS))
    }

    /// Raises the share, if necessary, to one that a system with these results would keep. They are only an
    /// estimate, so the default share is added to theirs.
    pub fn allowing(self, results: Tally) -> Expectation {
        if results.errors == 0 {
            return self;
        }
        // Even if most requests have failed, half of the successes must remain.
        let share = (results.share() + EXPECTED_ERRORS.fraction()).min(results.share().midpoint(1.0));
        self.max(Expectation(Share::of(share)))
    }

    /// The share above which errors are too frequent.
    pub fn limit(self) -> f64 {
        let share = self.0.fraction();
        (share * ERROR_FACTOR).min(share.midpoint(1.0))
    }

    /// The number of successes in a row that show a healthy system. With a larger share, fewer are enough.
    pub fn window(self) -> u64 {
        let window = WINDOW as f64 * EXPECTED_ERRORS.fraction() / self.0.fraction();
        (window.round() as u64).clamp(SHORT_WINDOW, WINDOW)
    }

    /// Whether these results have no more errors than expected, however few they are.
    pub fn admits(self, results: Tally) -> bool {
        results.share() <= self.0.fraction()
    }

    /// Whether these results show a healthy system. That takes `window` successes, and for each error so many
    /// more that they stay within the limit. This is the bound of Wald's sequential test.
    pub fn is_met_by(self, results: Tally, window: u64) -> bool {
        results
            .total
            .checked_sub(window)
            .is_some_and(|more| results.errors as f64 <= more as f64 * self.limit())
    }

    /// Whether these results have clearly more errors than expected, by a likelihood-ratio test. `chances` is
    /// the number of comparisons among which this one was picked.
    pub fn is_exceeded_by(self, results: Tally, chances: f64) -> bool {
        let (share, expected) = (results.share(), self.0.fraction());
        if share <= self.limit() {
            return false;
        }
        let term = |count: u64, ratio: f64| if count == 0 { 0.0 } else { count as f64 * ratio.ln() };
        let evidence = term(results.errors, share / expected)
            + term(results.total.saturating_sub(results.errors), (1.0 - share) / (1.0 - expected));
        evidence > (chances / CHANCE).ln()
    }
}

/// The largest share that a system file can allow.
const MAX_EXPECTED: f64 = 0.9;

/// The sentence that says what the user can do about these errors.
pub(crate) fn advice(results: Tally, conventions: Conventions) -> String {
    if conventions.may_answer_with_errors {
        return "A node may answer with an error such as 11, but it must answer. Look at its log".to_owned();
    }
    if results.share() > MAX_EXPECTED {
        return "Look at the logs of the nodes".to_owned();
    }
    // A multiple of 5% with some room, since the next run has other errors.
    let percent = ((results.share() * 100.0 * 1.2 / 5.0).ceil() * 5.0).min(100.0 * MAX_EXPECTED);
    format!("If such errors are normal, add this line to the system file: expected-errors = \"{percent}%\"")
}
