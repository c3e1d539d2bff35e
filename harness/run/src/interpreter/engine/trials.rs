//! Records when the trials of a program begin and end.

use rashomon_core::Time;
use rashomon_nemesis::Observation;
use rashomon_verdict::trials::TrialSpan;

use super::Interpreter;
use crate::progress::Event;

impl Interpreter<'_> {
    /// Records the trial that the adaptive nemesis has just begun, if any.
    pub(super) fn record_new_trial(&mut self, now: Time) {
        let Some(trial) = self.faults.scheduler.take_new_trial() else { return };
        self.share_coverage();
        if self.plan.system.kind.is_program() {
            self.end_trial(false);
            let span = TrialSpan {
                name: trial.name,
                is_quiet: trial.is_quiet,
                from: now,
                until: Time::MAX,
                has_passed: false,
                refused: 0,
            };
            self.reporter.record.trials.push(span);
        }
    }

    /// Exchanges the counts of trials and points with the other runs of a search. A run does that before it
    /// chooses a trial and right afterwards, so that no other run chooses the same.
    pub(super) fn share_coverage(&mut self) {
        let Some(search) = &self.search else { return };
        let record = &self.reporter.record;
        let mut own = self.faults.scheduler.trial_report().reached.learned;
        own.points.add(&record.points);
        if let Some(all) = search.exchange(own, self.pacing.overhead) {
            self.faults.scheduler.observe(self.world.now(), Observation::Search(&all));
        }
    }

    /// Ends the current trial, if any. A trial that has passed is reported now. A failed trial is reported
    /// later, together with its finding.
    pub(super) fn end_trial(&mut self, has_passed: bool) {
        let latest = self.current_recovery();
        let observed = self.observed_services();
        let record = &mut self.reporter.record;
        let Some(span) = record.trials.last_mut().filter(|span| span.until == Time::MAX) else { return };
        span.until = self.world.now();
        span.has_passed = has_passed;
        if has_passed {
            let earlier = record.recoveries.iter().filter(|recovery| recovery.healed >= span.from);
            let recoveries: Vec<_> = earlier.cloned().chain(latest).collect();
            let outages = self.plan.has_clients().then_some(&self.outages.ended[..]);
            let result = span.result(&record.faults, outages, &recoveries, &observed);
            self.reporter.observer.event(&Event::Trial(&result));
        }
    }
}
