//! The status of a verdict, which follows from its checks, its problems and its findings.

use rashomon_core::{Cause, Validity, Verdict};

use super::{RunVerdict, checks};
use crate::Status;
use crate::text::headline::of_checker;

impl RunVerdict {
    /// Derives `valid`, `status`, `class` and `summary` from the other fields. No other code sets them.
    ///
    /// A violation that no `[[known]]` entry accepts always wins. Without one, any doubt makes the run
    /// unknown.
    pub fn concluded(mut self) -> RunVerdict {
        let problem = self.problems.first().map(|_| Validity::Unknown);
        self.valid = self.checkers.iter().map(|row| row.valid).chain(problem).max().unwrap_or_default();

        let rows = |status| -> Vec<&Verdict> {
            self.checkers.iter().filter(|row| self.status_of(row) == status).collect()
        };
        let violated = rows(Status::Invalid);
        let doubts = self.doubts();
        let (status, parts) = if !violated.is_empty() {
            (Status::Invalid, violated.iter().map(|row| of_checker(row, &self.noun())).collect())
        } else if let Some(finding) = self.story() {
            (Status::Invalid, vec![finding.sentence.clone()])
        } else if !doubts.is_empty() {
            (Status::Unknown, without_repeated_labels(doubts))
        } else if !self.findings.is_empty() {
            (Status::Known, self.findings.iter().map(|finding| finding.signature.clone()).collect())
        } else {
            let names: Vec<&str> = checks(&self.checkers).map(|row| row.checker.as_str()).collect();
            (Status::Valid, vec![format!("nothing wrong was found by {}", names.join(", "))])
        };
        let failed =
            if violated.is_empty() && status != Status::Unknown { rows(Status::Known) } else { violated };
        let class = failed.iter().map(|row| row.class).min();
        RunVerdict { status, class, summary: parts.join("; "), ..self }
    }

    /// The reasons why the run may have a violation that it does not report.
    fn doubts(&self) -> Vec<String> {
        // A run that has shown a violation is not vacuous, unless that violation has cut it short.
        let counts = |cause| cause != Some(Cause::Vacuous) || self.valid != Validity::Invalid;
        let problems =
            self.problems.iter().filter(|problem| self.is_cut_short || counts(Some(problem.cause)));
        let rows = self.checkers.iter().filter(|row| counts(row.cause)).filter_map(doubt);
        problems.map(|problem| &problem.text).chain(rows).cloned().collect()
    }

    /// Whether the run is unknown only because it proves nothing, for example because one of its faults never
    /// took effect.
    pub fn is_vacuous(&self) -> bool {
        self.status == Status::Unknown
            && self.problems.iter().all(|problem| problem.cause == Cause::Vacuous)
            && self.checkers.iter().all(|row| doubt(row).is_none() || row.cause == Some(Cause::Vacuous))
    }
}

/// What a checker could not decide. It may have found a violation elsewhere.
fn doubt(row: &Verdict) -> Option<&String> {
    match row.valid {
        Validity::Unknown => Some(&row.summary),
        Validity::Invalid if row.cause == Some(Cause::Inconclusive) => row.unknown.first(),
        Validity::Invalid | Validity::Valid => None,
    }
}

impl Status {
    /// The status of several clusters, seeds or shards. Each run comes with whether it is vacuous.
    ///
    /// The worst run decides. A vacuous run counts only if no other run proves anything.
    pub fn of_runs(runs: impl Iterator<Item = (Status, bool)>) -> Status {
        let worst = runs.max_by_key(|(status, is_vacuous)| (!is_vacuous, *status));
        worst.map_or_default(|(status, _)| status)
    }
}

/// Leaves out what a reason for an unknown verdict repeats of the one before it: its label, or all of it.
fn without_repeated_labels(mut reasons: Vec<String>) -> Vec<String> {
    const LABEL: &str = "too little tested: ";
    reasons.dedup();
    for position in (1..reasons.len()).rev() {
        if reasons[position - 1].starts_with(LABEL) && reasons[position].starts_with(LABEL) {
            reasons[position].drain(..LABEL.len());
        }
    }
    reasons
}
