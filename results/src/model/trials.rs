//! The results of trials. A trial is one fault or pattern with its recovery check, and reads like a test.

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
}

/// How a trial ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TrialStatus {
    /// The system recovered, and no finding names a fault of this trial.
    Passed,
    /// The trial shows nothing: its faults had no effect, or its check came to no result.
    Skipped,
    /// It has a finding that a `[[known]]` entry accepts.
    Known,
    /// It has a new finding.
    Failed,
}

/// One line for a terminal.
impl fmt::Display for TrialResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = match self.status {
            TrialStatus::Passed => "ok",
            TrialStatus::Skipped => "--",
            TrialStatus::Known => "known",
            TrialStatus::Failed => "FAIL",
        };
        write!(f, "{mark:5} {:24}  {}", describe::clean(&self.name, 80), describe::clean(&self.summary, 200))
    }
}
