//! The other half of a comparison: what a search for bugs has found in each column.

use rashomon_core::Validity;
use serde::Serialize;

use super::summary::{Cell, Line};
use super::{Comparison, Condition, MeasuredRun};
use crate::text::describe::{self, counted};
use crate::{Case, Status, Suite};

/// The longest finding in a sentence, in characters.
const MAX_FINDING: usize = 120;

/// The result of the search of one column.
#[derive(Clone, Debug, Serialize)]
pub struct Search {
    /// The name of the system.
    pub system: String,
    /// The values of the varied settings.
    pub value: Option<String>,
    /// The verdict. Failures that are expected or known count as valid.
    pub valid: Validity,
    /// How many seeds have run.
    pub seeds: u64,
    /// Whether it had the default options, since those of the column are beyond the promises of the system.
    pub default_options: bool,
    /// The title of the first violation, also if that is expected.
    pub finding: Option<String>,
    /// The seed that has this violation.
    pub seed: Option<u64>,
    /// The verdict in one line.
    pub summary: String,
    /// The command that repeats the violation, or else the whole search.
    pub command: String,
    /// Path of the report of the violation, relative to the folder of the comparison.
    pub report: Option<String>,
}

impl Search {
    /// Summarizes the search of the column that has this condition.
    pub fn new(column: &Condition, default_options: bool, suite: &Suite) -> Search {
        let first = |status: Status| suite.cases.iter().find(|case| case.status == status);
        let violation = first(Status::Invalid);
        let shown = violation.or_else(|| first(Status::Known));
        // Seeds run side by side, so the number of those after a violation is chance.
        let counts = |case: &&Case| violation.is_none_or(|last| case.info.seed <= last.info.seed);
        let title = |case: &Case| {
            let finding = case.findings.iter().find(|finding| finding.status() == case.status);
            describe::shortened(finding.map_or(&case.summary, |finding| &finding.symptom), MAX_FINDING)
        };
        Search {
            system: column.system.clone(),
            value: column.value.clone(),
            valid: match suite.status {
                Status::Valid | Status::Known => Validity::Valid,
                Status::Unknown => Validity::Unknown,
                Status::Invalid => Validity::Invalid,
            },
            seeds: suite.cases.iter().filter(counts).count() as u64,
            default_options,
            finding: shown.map(title),
            seed: shown.and_then(|case| case.info.seed),
            summary: violation
                .map_or(suite.problems.first().unwrap_or(&suite.summary), |case| &case.summary)
                .clone(),
            command: violation.map_or(&suite.info, |case| &case.info).command.clone().unwrap_or_default(),
            report: violation.and_then(Case::run_name).map(|run| format!("{run}/report.html")),
        }
    }

    fn is_of(&self, column: &Condition) -> bool {
        self.system == column.system && self.value == column.value
    }

    /// The result in a word or two, and its detail.
    fn texts(&self) -> (&'static str, String) {
        match (self.valid, &self.finding) {
            (Validity::Invalid, _) => ("bug", format!("in seed {}", self.seed.unwrap_or_default())),
            (Validity::Unknown, _) => ("unknown", String::new()),
            (Validity::Valid, Some(_)) => ("fails", "as expected".to_owned()),
            (Validity::Valid, None) if self.default_options => ("no bug", "with default options".to_owned()),
            (Validity::Valid, None) => ("no bug", format!("in {}", counted(self.seeds, "seed", "seeds"))),
        }
    }
}

impl Comparison {
    /// The search of the column that has this condition.
    pub fn search(&self, column: &Condition) -> Option<&Search> {
        self.searches.iter().find(|search| search.is_of(column))
    }

    /// Each search after the name of its column.
    pub fn named_searches(&self) -> impl Iterator<Item = (String, &Search)> {
        self.columns().into_iter().filter_map(|runs| {
            let column = &runs[0].condition;
            Some((self.subject(column), self.search(column)?))
        })
    }

    /// Whether the search or a measured run has found a bug in this column, even an expected one. Such a
    /// column wins no row.
    pub(super) fn has_bug(&self, column: &Condition) -> bool {
        let is_own =
            |run: &&MeasuredRun| run.condition.system == column.system && run.condition.value == column.value;
        self.search(column).is_some_and(|search| search.finding.is_some())
            || self.runs.iter().filter(is_own).any(MeasuredRun::has_bug)
    }

    /// The first row of the table.
    pub(super) fn correctness(&self) -> Line {
        let cell = |runs: Vec<&MeasuredRun>| {
            let search = self.search(&runs[0].condition);
            let (result, interval) = match search {
                Some(search) if search.valid == Validity::Invalid => search.texts(),
                _ if runs.iter().any(|run| run.has_bug()) => ("bug", "in a run below".to_owned()),
                Some(search) => search.texts(),
                None => ("not searched", String::new()),
            };
            let is_better = self.has_bug(&runs[0].condition).then_some(false);
            Cell { median: result.to_owned(), interval, is_better }
        };
        ("correct".to_owned(), self.columns().into_iter().map(cell).collect())
    }

    /// A sentence for each search that has found a violation, or is unknown.
    pub(super) fn failed_searches(&self) -> Vec<(Validity, String)> {
        let sentence = |(subject, search): (String, &Search)| {
            let reason = match (search.valid, &search.finding, search.seed) {
                (Validity::Valid, None, _) => return None,
                (Validity::Valid, Some(finding), _) => format!("has a violation that is expected: {finding}"),
                (Validity::Invalid, Some(finding), Some(seed)) => {
                    format!("is INVALID: {finding}, in seed {seed} of its search")
                }
                _ => {
                    format!("is UNKNOWN in its search: {}", describe::shortened(&search.summary, MAX_FINDING))
                }
            };
            Some((search.valid, format!("{subject} {}.", reason.trim_end_matches('.'))))
        };
        self.named_searches().filter_map(sentence).collect()
    }

    /// The commands that repeat the searches that are not valid, each after the name of its column.
    pub fn repeats(&self) -> Vec<(String, &Search)> {
        self.named_searches().filter(|(_, search)| search.valid != Validity::Valid).collect()
    }
}
