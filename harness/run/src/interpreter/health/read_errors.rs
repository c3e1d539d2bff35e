//! The server errors of final reads. A read that fails is repeated, which must not hide them.

use rashomon_verdict::Incident;
use rashomon_verdict::recovery::Tally;

use crate::interpreter::{Completed, Interpreter};

#[derive(Default)]
pub(super) struct ReadErrors {
    results: Tally,
    last_error: String,
}

impl ReadErrors {
    /// Counts the first attempt of a read, unless an outage or our own load may explain its error.
    pub(super) fn observe(&mut self, run: &Interpreter<'_>, completed: &Completed) {
        let may_block = run.workload().may_block(&completed.open.invocation);
        let Some(result) = run.baseline().result_of(completed, may_block) else { return };
        if result.is_error() {
            if self.results.total == 0 || completed.may_be_overload() || completed.has_stalled {
                return;
            }
            self.last_error = completed.error_text().cloned().unwrap_or_default();
        }
        self.results.add(result, 1);
    }

    /// The incident if a program that has recovered from its faults had clearly more errors than expected.
    pub(super) fn incident(&self, run: &Interpreter<'_>) -> Option<Incident> {
        let (results, error) = (self.results, self.last_error.clone());
        let is_healthy = run.plan().system.kind.is_program() && run.unchecked_healing().is_none();
        (is_healthy && run.baseline().expected_errors().is_exceeded_by(results, 1.0))
            .then_some(Incident::FailingFinalReads { results, error })
    }
}
