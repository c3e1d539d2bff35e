//! A verdict with its history, as text and as a page.

use std::fmt;

use rashomon_core::{History, Validity, Verdict};

/// The result of a check. `Display` explains it in one line.
#[derive(Clone, Debug)]
#[must_use = "a check does not panic on a violation: look at `is_valid`"]
#[non_exhaustive]
pub struct Report {
    /// The checked history.
    pub history: History,
    /// The checker's verdict.
    pub verdict: Verdict,
}

impl Report {
    /// The report on the verdict of any checker.
    pub fn new(history: History, verdict: Verdict) -> Report {
        Report { history, verdict }
    }

    /// Whether the history is correct. This is false if the verdict is unknown.
    pub fn is_valid(&self) -> bool {
        self.verdict.valid == Validity::Valid
    }

    /// A page that draws the history and its violation. It needs no other file.
    #[cfg(feature = "html")]
    pub fn html(&self) -> String {
        use rashomon_report::{Parts, render_parts};
        use rashomon_results::{Ended, RunVerdict, Totals};

        let mut totals = Totals::of(&self.history);
        if self.history.ops().iter().all(|op| op.time.0 == op.index) {
            totals = totals.without_times();
        }
        let verdict =
            RunVerdict::new(vec![self.verdict.clone()], Vec::new(), Vec::new(), totals, Ended::Recorded)
                .with_noun(crate::registry::noun);
        render_parts(&Parts { verdict: Some(&verdict), ..Parts::new(&self.verdict.checker, &self.history) })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.verdict.valid, self.verdict.summary)
    }
}
