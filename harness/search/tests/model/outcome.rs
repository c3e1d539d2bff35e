//! The result of a scenario.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_plan::Plan;
use rashomon_results::{RunVerdict, Status};
use rashomon_run::FinishedRun;
use tempfile::TempDir;

use crate::oracle::{Oracle, Truth};

pub(crate) struct Outcome {
    /// The verdict of the whole command.
    pub(crate) status: Status,
    pub(crate) summary: String,
    /// One run for each seed. Its verdict includes its fresh clusters and control runs.
    pub(crate) runs: Vec<FinishedRun>,
    pub(crate) plan: Plan,
    pub(crate) oracle: Oracle,
    /// The number of clusters, including those of control runs.
    pub(crate) clusters: u64,
    /// The virtual time that the command took.
    pub(crate) elapsed: Duration,
    /// Holds the folders of the runs.
    pub(crate) folder: TempDir,
}

impl Outcome {
    /// The verdict on the last run.
    pub(crate) fn verdict(&self) -> &RunVerdict {
        &self.runs.last().unwrap().verdict
    }

    /// The names of the anomalies in all runs.
    pub(crate) fn anomalies(&self) -> BTreeSet<&str> {
        let rows = self.runs.iter().flat_map(|run| &run.verdict.checkers);
        rows.flat_map(|row| &row.anomalies).map(|anomaly| anomaly.name.as_str()).collect()
    }

    /// Asserts that no flaw has happened, and that the verdict agrees.
    #[track_caller]
    pub(crate) fn assert_valid(self) -> Outcome {
        let is_right = self.status == Status::Valid && self.oracle.truth == Truth::Correct;
        self.require(is_right)
    }

    /// Asserts that the flaw has happened, and that the verdict has this anomaly.
    #[track_caller]
    pub(crate) fn assert_invalid(self, anomaly: &str) -> Outcome {
        let is_found = self.status == Status::Invalid && self.anomalies().contains(anomaly);
        let is_right = is_found && self.oracle.truth != Truth::Correct;
        self.require(is_right)
    }

    /// Keeps the folders of a failed test, for `rashomon report`.
    #[track_caller]
    fn require(mut self, is_right: bool) -> Outcome {
        self.folder.disable_cleanup(!is_right);
        assert!(is_right, "{self}\nthe runs are in {}", self.folder.path().display());
        self
    }
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Outcome { status, summary, oracle, .. } = self;
        write!(
            f,
            "the oracle says {:?}, the verdict is {status} {:?}: {summary}",
            oracle.truth,
            self.anomalies()
        )
    }
}
