//! Makes the [`Record`] of a run that has ended.
//!
//! No record exists before that, so none can decide how the run goes on. Each part owns the state that it
//! produces, and adds it here.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{FaultKind, Time};
use rashomon_plan::Random;
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::{Incident, Late, Record};

use super::Interpreter;
use crate::interpreter::InterpreterError;
use crate::interpreter::capabilities::{delivered, silent_connections};

/// What the run has done after its last healing.
#[derive(Default)]
pub(super) struct FinalPhase {
    /// How long the system could settle.
    pub(super) settle: Duration,
    /// See [`Record::settling`].
    pub(super) settling: Option<Range<Time>>,
    /// See [`Record::closing`].
    pub(super) closing: Option<[Late; 2]>,
    /// The indices of the events of the final reads, if all have succeeded.
    pub(super) reads: Option<Range<u64>>,
    /// See [`Record::is_complete`].
    pub(super) is_complete: bool,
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

impl Interpreter<'_> {
    /// Collects the record from the parts. `failure` is the error of the harness that has ended the run.
    pub(super) fn finish(mut self, failure: Option<&InterpreterError>) -> Record {
        let now = self.now();
        let trials = self.faults.scheduler.trial_report();
        if let Some(error) = failure {
            self.reporter.silent_incident(now, Incident::HarnessFailed { error: error.to_string() });
            self.reporter.end(Ended::Failed);
            self.faults.count_unhealed();
        } else if self.reporter.ended() == Ended::TimeLimit {
            if self.pacing.is_out_of_time || trials.has_dropped_kinds {
                self.reporter.end(Ended::Budget);
            } else if self.faults.has_none_left() {
                self.reporter.end(Ended::FaultsDone);
            }
        }
        let beyond_promises = self.beyond_promises();
        let budget_notes = self.report_budget();
        let missing_kinds = self.missing_kinds();
        let has_tested = !self.main_phase.length().is_zero();
        let has_violation = self.reporter.observer.has_violation();

        let mut record = self.history.into_record();
        self.reporter.finish(&mut record);
        self.main_phase.finish(&mut record);
        self.final_phase.finish(&mut record);
        self.recovery.log.finish(&mut record);
        self.measurement.finish(now, &mut record);
        self.baseline.store(&mut record);
        self.faults.store(&mut record);
        record.remaining_trials = trials.remaining;
        record.missing_kinds = missing_kinds;
        record.silent = silent_connections(self.world);

        // The verdict shows the notes in this order.
        record.notes.extend(beyond_promises);
        record.notes.extend(self.tests.as_ref().and_then(|suite| suite.verify_results().repetitions()));
        record.note_hung_calls(now, self.baseline.recovery_timeout);
        if has_tested {
            self.observation.report(self.plan, &self.faults, has_violation, &mut record);
        }
        self.observation.invariants.finish(&mut record);
        if !trials.postponed.is_empty() {
            self.services.report_silence(&trials.postponed, &delivered(self.world), &mut record);
        }
        record.notes.extend(budget_notes);
        self.faults.report_points(&mut record);
        self.services.finish(now, &mut record);
        record
    }

    /// The names of the kinds that the user has asked for, and that no run of the search has injected.
    fn missing_kinds(&self) -> Vec<String> {
        let injected = self.pacing.share_injections(self.faults.injected());
        let named = self.plan.nemesis.random().map(Random::named_kinds).unwrap_or_default();
        named.iter().filter(|kind| !injected.contains(kind)).map(ToString::to_string).collect()
    }

    /// A note if an experiment has gone beyond what the system promises.
    fn beyond_promises(&self) -> Option<Note> {
        let has_wiped_too_many = self.plan.kinds().into_iter().any(FaultKind::wipes_disk)
            && self.faults.roles.has_too_many_losses();
        let too_many =
            || format!("{} does not promise to survive a wipe of these nodes", self.plan.system.name);
        if let Some(reason) = self.plan.unpromised_fault().or_else(|| has_wiped_too_many.then(too_many)) {
            return Some(Note::new(
                NoteKind::BeyondPromises,
                format!("{reason}. Damage by the fault is no bug"),
            ));
        }
        let reason = self.plan.unpromised_progress().filter(|_| self.plan.is_experiment())?;
        Some(Note::new(NoteKind::ProgressNotPromised, format!("{reason}. A lack of progress is no bug")))
    }
}
