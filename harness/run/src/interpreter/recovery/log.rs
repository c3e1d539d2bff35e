//! Keeps the trials of a run, and the recoveries that have ended.

use rashomon_core::Time;
use rashomon_core::recovery::Tally;
use rashomon_results::measurement::Recovery;
use rashomon_verdict::Record;
use rashomon_verdict::recovery::RecoveryFacts;
use rashomon_verdict::trials::TrialSpan;

#[derive(Default)]
pub(crate) struct RecoveryLog {
    /// The trials of a program.
    pub(crate) trials: Vec<TrialSpan>,
    /// When a check between two trials has ended.
    pub(crate) checks: Vec<Time>,
    /// When the system recovered from each fault.
    pub(crate) ended: Vec<Recovery>,
    /// The required recoveries that have not passed.
    pub(crate) failed: Vec<RecoveryFacts>,
    /// The reads when no replica had a reason to be behind.
    pub(crate) stale_answers: Tally,
}

impl RecoveryLog {
    pub(crate) fn finish(self, record: &mut Record) {
        record.trials = self.trials;
        record.recovery_checks = self.checks;
        record.recoveries = self.ended;
        record.failed_recoveries = self.failed;
        record.stale_answers = self.stale_answers;
    }
}
