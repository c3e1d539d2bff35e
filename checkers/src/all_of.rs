//! Several checkers as one, so that a long history need not be read for each of them.

use rashomon_core::{Cause, History, Validity, Verdict};

use crate::{Budget, Checker};

/// A checker whose verdict is valid exactly if those of all these checkers are.
///
/// Otherwise it is unknown, and does not say why. It is vacuous if each verdict is valid or vacuous.
pub struct AllOf(pub Vec<Box<dyn Checker>>);

impl Checker for AllOf {
    fn name(&self) -> &'static str {
        "all-of"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        let mut result = Verdict::valid(self.name(), "every checker has passed");
        for checker in &self.0 {
            let verdict = checker.check(history, budget);
            if verdict.cause == Some(Cause::Vacuous) {
                result = verdict;
            } else if verdict.valid != Validity::Valid {
                return Verdict::unknown(self.name(), "a checker has not passed");
            }
        }
        result
    }
}
