//! The results of trials. A trial is one named step of a test, such as `kill db`: it injects faults, heals
//! them, and checks that the system recovers. Each trial passes or fails like a unit test.

use std::collections::BTreeSet;
use std::fmt;

use rashomon_core::{FaultId, Time};
use serde::{Deserialize, Serialize};

use crate::text::describe;

/// The result of one trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialResult {
    /// The name, such as `kill db`. A run may have several trials with one name.
    pub name: String,
    /// How it ended.
    pub status: TrialStatus,
    /// The outage and the recovery, or why the trial did not pass.
    pub summary: String,
    /// Its faults.
    pub faults: Vec<FaultId>,
    /// How long it took, with its recovery check.
    #[serde(rename = "duration_ns")]
    pub duration: Time,
    /// The command that runs only this trial, if the trial has failed and can run alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The folder of its run, if the test had several clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

/// How a trial ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialStatus {
    /// The system recovered, and no finding names a fault of this trial.
    Passed,
    /// The trial shows nothing: its faults had no effect, or its check came to no result.
    Skipped,
    /// The system recovered, but no request, health check or test had noticed that the service was down.
    Unobserved,
    /// The test ended before this trial, because of a failure or the time limit.
    NotRun,
    /// The trial failed, but a `[[known]]` entry of the system file accepts the failure.
    Known,
    /// The trial failed, and no `[[known]]` entry accepts the failure.
    Failed,
}

impl TrialStatus {
    /// The word at the beginning of a trial's line.
    pub fn mark(self) -> &'static str {
        match self {
            TrialStatus::Passed => "ok",
            TrialStatus::Skipped | TrialStatus::Unobserved | TrialStatus::NotRun => "--",
            TrialStatus::Known => "known",
            TrialStatus::Failed => "FAIL",
        }
    }
}

impl TrialResult {
    /// A result without faults and without a duration.
    pub fn new(name: String, status: TrialStatus, summary: String) -> TrialResult {
        TrialResult {
            name,
            status,
            summary,
            faults: Vec::new(),
            duration: Time::ZERO,
            command: None,
            run: None,
        }
    }

    /// Whether all these faults belong to this trial.
    pub fn has_all(&self, faults: &[FaultId]) -> bool {
        faults.iter().all(|id| self.faults.contains(id))
    }
}

/// Stands before a [`tally`], and says what a trial is.
pub const LABEL: &str = "trials (a fault and its recovery): ";

/// Counts the results: `1 passed, 1 failed; 12 not run (--keep-going runs them)`. `None` without trials.
pub fn tally<'a>(trials: impl IntoIterator<Item = &'a TrialResult>) -> Option<String> {
    let trials: Vec<&TrialResult> = trials.into_iter().collect();
    let with = |status| trials.iter().filter(move |trial| trial.status == status);
    let mut parts = vec![format!("{} passed", with(TrialStatus::Passed).count())];
    for (status, word) in [
        (TrialStatus::Failed, "failed"),
        (TrialStatus::Known, "known"),
        (TrialStatus::Unobserved, "not observed"),
        (TrialStatus::Skipped, "without a result"),
    ] {
        match with(status).count() {
            0 => {}
            // List the failed trials, because the headline of the verdict names only one.
            count @ 2.. if status == TrialStatus::Failed => {
                let names: BTreeSet<&str> = with(status).map(|trial| trial.name.as_str()).collect();
                parts.push(format!("{count} {word} ({})", Vec::from_iter(names).join(", ")));
            }
            count => parts.push(format!("{count} {word}")),
        }
    }
    let rest = with(TrialStatus::NotRun)
        .next()
        .map(|first| format!("; {} not run ({})", with(TrialStatus::NotRun).count(), first.summary));
    (!trials.is_empty()).then(|| parts.join(", ") + &rest.unwrap_or_default())
}

/// One line for a terminal.
impl fmt::Display for TrialResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = self.status.mark();
        write!(
            f,
            "{mark:5} {:24}  {}",
            describe::clean(&self.name, 80),
            describe::shortened(&self.summary, 100)
        )
    }
}
