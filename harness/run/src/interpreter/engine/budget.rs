//! Ends a run in time for the budget of its command, and says if that has failed.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_nemesis::Observation;
use rashomon_results::measurement::Recovery;
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::Incident;
use rashomon_verdict::starvation;

use super::Interpreter;
use crate::budget::{SHORTEST_TRIAL, final_waits, fixed_length};
use crate::interpreter::pacing::{FinalWork, Pace};
use crate::interpreter::{Halt, Step, health};
use crate::progress::Phase;

/// Stalls may make any run this much longer, or as long again as its time limit.
const MAX_STALLS: Duration = Duration::from_mins(30);
/// The most by which past stalls lengthen an estimate. A slower run is starved, and ends in time anyway.
const MAX_SLOWDOWN: f64 = 2.0;

impl Interpreter<'_> {
    /// Fails if the run must end without its checks: it has stalled for too long, or has had no time to
    /// begin.
    pub(super) fn check_budget(&self) -> Step {
        if self.has_stalled_too_long() {
            Err(Halt::Ended(Ended::Stalled))
        } else if self.reporter.ended() == Ended::Budget
            || self.reporter.phase() == Phase::WarmingUp && self.is_over_budget()
        {
            Err(Halt::Ended(Ended::Budget))
        } else {
            Ok(())
        }
    }

    /// The checks of a starved run get no time beyond the budget. Their failure would be no evidence.
    pub(super) fn has_stalled_too_long(&self) -> bool {
        let stalls = self.stalls();
        self.reporter.ended() == Ended::Stalled
            || stalls.total() > MAX_STALLS.max(self.plan.time_limit) && !self.policy.is_by_hand
            || self.is_over_budget() && starvation::is_starved(&stalls, Time::ZERO..self.now())
    }

    /// Sets the deadline of the next trial, or ends the trials if another does not fit into the budget.
    pub(super) fn pace_trials(&mut self) {
        let work = self.final_work();
        let now = self.now();
        self.pacing.share_injections(self.faults.injected());
        match self.pacing.pace(now, self.main_phase.start(), &work) {
            Some(Pace::Continue { time, is_last_run }) => {
                self.faults.scheduler.observe(now, Observation::TimeLeft(time, is_last_run));
            }
            Some(Pace::EndTrials) => self.pacing.is_out_of_time = self.faults.scheduler.end_trials(),
            None => {}
        }
    }

    /// Ends the workload of a run without trials when the final checks need the rest of the budget. A
    /// measurement keeps its times.
    pub(super) fn pace_timed_faults(&mut self) {
        let now = self.now();
        if self.pacing.is_estimate_due(now)
            && self.reporter.phase() == Phase::Main
            && !self.faults.scheduler.has_trials()
            && !self.faults.is_stopped()
            && !self.measurement.is_running()
        {
            let mut work = self.final_work();
            if self.recovery.is_after_first_fault() {
                // The recovery check after the last fault.
                work.waits += SHORTEST_TRIAL;
            }
            self.pacing.is_out_of_time |= !self.pacing.has_time_for_faults(now, &work);
        }
    }

    fn final_work(&self) -> FinalWork {
        let latest = self.recovery.current();
        let recoveries = self.recovery.log.ended.iter().chain(&latest);
        let verify = self.tests.as_ref().map(|tests| tests.verify_results().time);
        let slowdown = self.now().as_secs_f64() / self.elapsed(Time::ZERO).as_secs_f64();
        FinalWork {
            recovery: recoveries.filter_map(Recovery::length).max().unwrap_or_default(),
            has_restarted: self.faults.restarts > 0,
            reads: health::count_final_reads(self),
            first_success: self.history.first_success().unwrap_or_default(),
            waits: final_waits(self.plan).mul_f64(slowdown.min(MAX_SLOWDOWN)) + verify.unwrap_or_default(),
        }
    }

    /// Reports if the budget has left a run that has ended no time for faults. Returns notes on what else it
    /// has left out, and on how much the checks were late.
    pub(super) fn report_budget(&mut self) -> Vec<Note> {
        let now = self.now();
        let ended = self.reporter.ended();
        let mut notes = Vec::new();
        if ended == Ended::Budget {
            let tested = self.main_phase.length();
            let has_fault = self.faults.injected().iter().any(|fault| fault.from >= self.main_phase.start());
            if tested.is_zero() || !has_fault && !self.plan.kinds().is_empty() {
                let seconds = now.as_secs_f64().ceil() as u64;
                self.reporter.silent_incident(now, Incident::NoTimeForFaults { seconds });
            } else if let Some(limit) = fixed_length(self.plan).filter(|limit| tested < *limit) {
                let tested = tested.as_secs_f64();
                let text =
                    format!("the --budget ended the run after {tested:.1} s of its time limit of {limit:?}");
                notes.push(Note::new(NoteKind::Scope, text));
            }
        }
        if let Some(seconds) = self.pacing.seconds_over().filter(|_| !ended.is_aborted()) {
            let text = format!("{seconds} s over the --budget, since a recovery check is never cut short");
            notes.push(Note::new(NoteKind::Budget, text));
        }
        notes
    }
}
