//! Informs the nemesis about the run and its budget, carries out its commands, and records its trials.

use std::time::Duration;

use rashomon_core::{Disruption, Fault, Time};
use rashomon_nemesis::{Demand, FaultCommand, Observation, TrialState};
use rashomon_plan::{Nemesis, Random};
use rashomon_results::measurement::Recovery;
use rashomon_verdict::Incident;
use rashomon_verdict::trials::TrialSpan;

use super::Interpreter;
use crate::budget::{SHORTEST_TRIAL, final_waits, fixed_length};
use crate::interpreter::capabilities::{connection_attempts, delivered, opened_connections};
use crate::interpreter::pacing::{FinalWork, Pace};
use crate::interpreter::{Fallible, Watcher, health};
use crate::progress::{Event, Phase};

/// The most by which past stalls lengthen an estimate. A slower run is starved, and ends in time anyway.
const MAX_SLOWDOWN: f64 = 2.0;

impl Interpreter<'_> {
    /// Carries out the nemesis's commands. `clients` is the watcher of the workload, if that is running.
    pub(super) fn nemesis(&mut self, now: Time, mut clients: Option<&mut (dyn Watcher + '_)>) -> Fallible {
        if self.faults.next_due().is_none_or(|due| due > now) {
            return Ok(());
        }
        if self.faults.scheduler.is(TrialState::Idle) {
            self.faults.collect_points(self.plan, self.world)?;
            self.share_coverage();
        }
        if self.faults.scheduler.has_trials() {
            self.inform_nemesis(now);
        }
        // A recording names its nodes, and the seeds of a simulation keep their random faults.
        let includes_paused = match self.plan.nemesis {
            Nemesis::Script(_) => true,
            Nemesis::Random(_) => self.inspection().is_none(),
            Nemesis::Recorded(_) => false,
        };
        let needed_writes = self.faults.scheduler.demand() == Demand::ManyWrites;
        for mut command in self.faults.due(now, self.world) {
            if includes_paused
                && let FaultCommand::Inject { fault, disruption, .. } = &mut command
                && let Some(wider) = self.faults.with_paused(fault, Some(disruption.clone()))
            {
                *disruption = wider;
            }
            let has_target = matches!(command, FaultCommand::Inject { .. });
            if let Some(command) = self.faults.admit(command, self.world) {
                if has_target && let FaultCommand::Skip { fault, .. } = &command {
                    self.record_refusal(fault);
                }
                self.faults.release_disks_for(&command, self.world)?;
                self.carry_out_beside(&command, clients.as_deref_mut())?;
            }
        }
        if needed_writes {
            self.clients.adapt_rate(self.faults.scheduler.demand() == Demand::ManyWrites);
        }
        self.record_new_trial(now);
        self.faults.membership.act(self.world);
        self.faults.breakpoints.replace(self.faults.scheduler.breakpoints(), self.world)
    }

    /// Records a fault that had a target, and was skipped nevertheless.
    fn record_refusal(&mut self, fault: &Fault) {
        if let Some(trial) = self.recovery.log.trials.last_mut() {
            trial.refused += 1;
        } else if self.plan.nemesis.random().is_none() {
            let step = format!(
                "a {} of the plan never fired: its nodes already had that fault, or the system does not \
                 promise to survive it",
                fault.kind()
            );
            self.incident(Incident::NeverFired { step });
        }
    }

    /// Passes what only the adaptive nemesis needs to it, such as the calls between roles.
    fn inform_nemesis(&mut self, now: Time) {
        if !self.plan.has_clients() {
            // Only `verify` shows whether the system serves, and that runs at the recovery check.
            self.faults.scheduler.observe(now, Observation::Progress(now));
        }
        if self.plan.can_empty_store() {
            let is_empty = self.clients.workload().has_emptied_store();
            self.faults.scheduler.observe(now, Observation::StoreIsEmpty(is_empty));
        }
        if self.faults.scheduler.is(TrialState::Idle) {
            let calls = self.services.calls(&opened_connections(self.world));
            self.faults.scheduler.observe(now, Observation::Calls(&calls));
            let silent = self.services.silent_nodes(&delivered(self.world));
            self.faults.scheduler.observe(now, Observation::Silent(&silent));
            let unobserved = self.services.given_up(self.faults.injected(), &self.stalls());
            self.faults.scheduler.observe(now, Observation::Unobserved(&unobserved));
        }
    }

    pub(super) fn carry_out(&mut self, command: &FaultCommand) -> Fallible {
        self.carry_out_beside(command, None)
    }

    /// Carries out a command [while the clients run](Self::while_clients_run).
    pub(super) fn carry_out_beside(
        &mut self,
        command: &FaultCommand,
        clients: Option<&mut (dyn Watcher + '_)>,
    ) -> Fallible {
        if let FaultCommand::Inject { id, .. } = *command {
            let has_recovered = !self.recovery.is_recovering(self.now(), Duration::ZERO);
            self.services.observe_injection(
                id,
                self.faults.active.values().map(Disruption::kind),
                has_recovered,
            );
            self.begin_recovery(id)?;
        }
        if let FaultCommand::Heal { id } = *command
            && self.services.are_several()
        {
            self.services.observe_healing(id, self.faults.injected(), connection_attempts(self.world));
        }
        let crashes = self.faults.active_crashes();
        if let Some(change) = self.faults.begin(command.clone(), self.world, self.history.sink())? {
            let before = self.write(change.op(change.begun))?;
            let result = self.while_clients_run(clients, |world| change.apply(world))?;
            self.faults.finish(&change, result, self.world.now(), self.history.sink(), &mut self.reporter)?;
            let after = self.write(change.op(self.world.now()))?;
            self.measurement.observe_fault(
                command,
                change.disruption.nodes(),
                &[before, after],
                &self.faults,
            );
            if self.faults.active_crashes() != crashes {
                self.clients.observe_crash(change.disruption.nodes());
            }
        }
        if matches!(command, FaultCommand::Inject { .. }) && self.services.are_several() {
            self.services.count_attempts_from(connection_attempts(self.world));
        }
        self.sample_nodes();
        self.faults.breakpoints.since = self.world.now();
        Ok(())
    }

    /// Sets the deadline of the next trial, or ends the trials if another does not fit into the budget.
    pub(super) fn pace_trials(&mut self) {
        let work = self.final_work();
        let now = self.now();
        let injected = self.pacing.share_injections(self.faults.injected());
        let named = self.plan.nemesis.random().map_or_default(Random::named_kinds);
        let may_be_short =
            fixed_length(self.plan).is_none() && named.iter().all(|kind| injected.contains(kind));
        match self.pacing.pace(now, self.main_phase.start(), &work, may_be_short) {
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

    /// Requests the membership change that is due, and waits for an event or for the next change.
    pub(super) fn change_membership(&mut self, until: Time, watcher: &mut dyn Watcher) -> Fallible {
        self.faults.membership.act(self.world);
        // Faults that the nemesis still planned no longer matter here.
        self.handle_events(self.faults.membership.next_due().map_or(until, |due| until.min(due)), watcher)
    }

    /// Records the trial that the adaptive nemesis has just begun, if any.
    fn record_new_trial(&mut self, now: Time) {
        let Some(trial) = self.faults.scheduler.take_new_trial() else { return };
        self.share_coverage();
        if self.policy.lists_trials {
            self.end_trial(false);
            let span = TrialSpan {
                name: trial.name,
                is_quiet: trial.is_quiet,
                is_special: trial.is_special,
                from: now,
                until: Time::MAX,
                has_passed: false,
                is_cut_short: false,
                refused: 0,
            };
            self.recovery.log.trials.push(span);
        }
    }

    /// Exchanges the counts of trials and points with the other runs of a search. A run does that before it
    /// chooses a trial and right afterwards, so that no other run chooses the same.
    fn share_coverage(&mut self) {
        let own = || {
            let mut own = self.faults.scheduler.trial_report().reached.learned;
            own.points.add(self.faults.points());
            own
        };
        if let Some(all) = self.pacing.exchange(own) {
            self.faults.scheduler.observe(self.world.now(), Observation::Search(&all));
        }
    }

    /// Ends the current trial, if any. A trial that has passed is reported now. A failed trial is reported
    /// later, together with its finding.
    pub(super) fn end_trial(&mut self, has_passed: bool) {
        let latest = self.recovery.current();
        let observed = self.services.observed();
        let log = &mut self.recovery.log;
        let Some(span) = log.trials.last_mut().filter(|span| span.until == Time::MAX) else { return };
        span.until = self.world.now();
        span.has_passed = has_passed;
        if has_passed {
            let earlier = log.ended.iter().filter(|recovery| recovery.healed >= span.from);
            let recoveries: Vec<_> = earlier.cloned().chain(latest).collect();
            let result = span.result(self.faults.injected(), self.services.outages(), &recoveries, &observed);
            self.reporter.observer.event(&Event::Trial(&result));
        }
    }
}
