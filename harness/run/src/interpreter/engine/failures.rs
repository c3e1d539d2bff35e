//! Passes failures to the [`Reporter`], together with the state of the run that their tolerance depends on.

use rashomon_core::World;
use rashomon_verdict::{Failure, InjectedFault};

use super::Interpreter;
use crate::interpreter::record::reporter::{Reporter, RunSoFar};
use crate::interpreter::{Fallible, Step};

impl<'a> Interpreter<'a> {
    pub(super) fn fail(&mut self, check: &str, failure: Failure) {
        let (reporter, run) = self.reporter_and_run();
        reporter.report(&run, check, failure);
    }

    /// Reports the result of a check. `Ok` holds its summary.
    pub(super) fn conclude(&mut self, check: &str, result: Step<String>) -> Fallible {
        let (reporter, run) = self.reporter_and_run();
        reporter.conclude(&run, check, result)
    }

    /// Whether a `[[known]]` entry may accept this anomaly after the faults so far. `None` stands for any.
    pub(super) fn may_be_known(&self, anomaly: Option<&str>) -> bool {
        self.reporter.may_be_known(self.faults.injected(), anomaly)
    }

    pub(super) fn reporter_and_run(&mut self) -> (&mut Reporter<'a>, RunSoFar<'_>) {
        let run = self.so_far(self.world, self.faults.injected());
        (&mut self.reporter, run)
    }

    /// The result borrows only `world` and `faults`, so that the reporter can change meanwhile.
    pub(super) fn so_far<'r>(&self, world: &'r dyn World, faults: &'r [InjectedFault]) -> RunSoFar<'r> {
        RunSoFar {
            world,
            faults,
            stalls: self.stalls(),
            start: self.main_phase.start(),
            has_operations: self.history.invocations() > 0,
            first_ok: self.history.first_success(),
            has_baseline: self.baseline.has_ended_with_requests(),
        }
    }
}
