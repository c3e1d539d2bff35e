//! The parts of a verdict that the judge works on. They begin as those of the [`Record`], which it only
//! reads.

use rashomon_core::{Anomaly, Class, Problem};
use rashomon_results::{Coverage, Note};

use crate::{Check, CheckResult, Record};

pub(crate) struct Conclusions {
    /// The results of the interpreter's checks, and the failures that have turned out to be violations.
    pub(crate) checks: Vec<Check>,
    /// What each requested kind of fault did, and whether it had nothing to affect.
    pub(crate) coverage: Vec<Coverage>,
    /// The reasons why the run cannot be valid.
    pub(crate) problems: Vec<Problem>,
    pub(crate) notes: Vec<Note>,
}

impl Conclusions {
    pub(crate) fn of(record: &Record) -> Conclusions {
        Conclusions {
            checks: record.checks.clone(),
            coverage: record.coverage.values().cloned().collect(),
            problems: Vec::new(),
            notes: record.notes.clone(),
        }
    }

    /// Withdraws the success of a check that has also seen a failure.
    pub(crate) fn withdraw(&mut self, check: &str) {
        self.checks.retain(|row| row.name != check || !matches!(row.result, CheckResult::Completed(_)));
    }

    pub(crate) fn add_anomaly(&mut self, check: &str, class: Class, anomaly: Anomaly) {
        Check::add_anomaly(&mut self.checks, check, class, anomaly);
    }
}
