//! Keeps the trials of a run, the recoveries that have ended, and what came after the last healing.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::Time;
use rashomon_core::recovery::Tally;
use rashomon_results::measurement::Recovery;
use rashomon_verdict::recovery::RecoveryFacts;
use rashomon_verdict::trials::TrialSpan;
use rashomon_verdict::{Late, Record};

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
    pub(crate) end: FinalPhase,
}

impl RecoveryLog {
    pub(crate) fn finish(self, record: &mut Record) {
        record.trials = self.trials;
        record.recovery_checks = self.checks;
        record.recoveries = self.ended;
        record.failed_recoveries = self.failed;
        record.stale_answers = self.stale_answers;
        self.end.finish(record);
    }
}

/// What the run has done after its last healing.
#[derive(Default)]
pub(crate) struct FinalPhase {
    /// How long the system could settle.
    pub(crate) settle: Duration,
    /// See [`Record::settling`].
    pub(crate) settling: Option<Range<Time>>,
    /// See [`Record::closing`].
    pub(crate) closing: Option<[Late; 2]>,
    /// The indices of the events of the final reads, if all have succeeded.
    pub(crate) reads: Option<Range<u64>>,
    /// See [`Record::is_complete`].
    pub(crate) is_complete: bool,
}

impl FinalPhase {
    fn finish(self, record: &mut Record) {
        record.totals.settle = self.settle.into();
        record.settling = self.settling;
        record.closing = self.closing;
        record.lacks_final_reads = self.reads.is_none();
        record.final_reads = self.reads.unwrap_or_default();
        record.is_complete = self.is_complete;
    }
}
