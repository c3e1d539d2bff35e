//! The phases of a run: the warm-up, the workload under faults, and the end.
//!
//! After the time limit, open operations get one more client timeout, and are then recorded as `info`. The
//! interpreter heals every fault and verifies the healing. It runs the scenarios, waits for queued work and
//! for the settle time, and then checks that the system is healthy.

use std::time::Duration;

use rashomon_core::recovery::Signal;
use rashomon_core::{FaultKind, NodeId, Point, Scenario, Time};
use rashomon_nemesis::{FaultCommand, Seen, TrialState};
use rashomon_plan::scenarios::{Stage, stage};
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::{CheckResult, DeadlineKind, Failure, Incident, OtherCause, RECOVERY_CHECK, Record};

use super::Interpreter;
use crate::interpreter::capabilities::{scale_timeouts, silent_connections};
use crate::interpreter::clients::backoff::Backoff;
use crate::interpreter::clients::{Situation, mean_interval};
use crate::interpreter::faults::breakpoints::seen_instead_of;
use crate::interpreter::policy::Insight;
use crate::interpreter::recovery::{POLL, Requests, Status, Verify};
use crate::interpreter::scenarios::{self, Context};
use crate::interpreter::user_tests::Suite;
use crate::interpreter::{Fallible, Halt, InterpreterError, Load, Report, Shell, Step, health, until};
use crate::progress::{Event, Phase};

impl Interpreter<'_> {
    /// Runs the plan to its end. If there is a `shell`, its commands replace the plan's operations and
    /// faults. If the harness fails, returns its error together with the record up to that moment.
    pub(crate) fn run(mut self, shell: Option<&mut Shell>) -> (Record, Option<InterpreterError>) {
        assert_eq!(self.policy.is_by_hand, shell.is_some(), "the options announce a shell");
        let failure = self.phases(shell).and_then(|()| self.close_timeline()).err();
        // A failure of the harness may have left a trial open.
        self.end_trial(false);
        (self.finish(failure.as_ref()), failure)
    }

    fn phases(&mut self, shell: Option<&mut Shell>) -> Fallible {
        if self.policy.insight == Insight::RequestedEvents {
            self.world.instrumentation()?.report_events();
        }
        if let Err(halt) =
            self.warm_up().and_then(|()| self.warm_up_tests()).and_then(|()| self.run_workload(shell))
        {
            self.conclude(RECOVERY_CHECK, Err(halt))?;
        }
        if self.reporter.ended() == Ended::Unrehearsed {
            return Ok(self.history.sink().flush()?);
        }
        self.end_trial(false);
        self.close_baseline();
        self.recovery.stop();
        self.close_timeline()?;
        self.faults.breakpoints.replace(Vec::new(), self.world)?;
        self.reporter.enter(Phase::Draining);
        self.drain(&mut ())?;
        if self.clients.backoff == Backoff::Applied {
            // Scenarios and health checks are as strict as in any run.
            scale_timeouts(self.world, 1);
        }
        self.faults.stop();
        let recovered = self.end();
        let writes = &self.baseline.writes;
        if recovered.is_ok() && writes.is_tried && !writes.has_any() && !self.policy.is_by_hand {
            let result = CheckResult::NoEvidence("no write has ever succeeded".to_owned());
            self.reporter.add_check(RECOVERY_CHECK, result);
        } else {
            self.conclude(RECOVERY_CHECK, recovered)?;
        }
        self.history.sink().flush()?;
        self.baseline.selectors.finish()
    }

    /// Runs the workload under the faults of the plan.
    fn run_workload(&mut self, shell: Option<&mut Shell>) -> Step {
        assert_eq!(self.reporter.phase(), Phase::WarmingUp, "the main phase follows the warm-up");
        self.services.end_warm_up();
        self.await_first_service()?;
        if self.plan.nemesis.has_message_points()
            && let Ok(breakpoints) = self.world.breakpoints()
        {
            breakpoints.count_messages();
        }
        if !self.policy.is_listed {
            self.gather_baseline()?;
        }
        self.world.end_warm_up()?;
        let usage = self.prepare_measurement()?;
        let start = self.world.now();
        self.reporter.observer.event(&Event::Tick(start));
        self.reporter.enter(Phase::Main);
        self.faults.start(if self.policy.is_listed { Time::ZERO } else { start });
        // Only a simulation knows when a sync begins, so only there can a power failure wait for a sync.
        if self.faults.scheduler.triggers_on_syncs()
            && let Some(inspection) = self.inspection()
        {
            inspection.report_syncs();
        }
        self.clients.use_planned_rate();
        self.main_phase.begin(start, self.policy.counts_overlap);
        self.clients.mixer.start(start);
        let result = match (shell, usage) {
            (Some(shell), _) => {
                scale_timeouts(self.world, self.policy.shell_timeouts);
                let interrupted = self.pacing.interrupted;
                shell.run(self, interrupted)
            }
            (None, Some(usage)) => self.run_measured(start, usage),
            (None, None) => self.run_to_time_limit(),
        };
        let result = result.and_then(|()| self.resolve_suspicions());
        self.clients.update_mix(self.world.now(), Situation::Measuring);
        self.clients.mixer.errors.incident().into_iter().for_each(|incident| self.incident(incident));
        self.main_phase.end(self.world.now(), self.clients.mixer.finish());
        for note in self.faults.end_plan() {
            self.report(Report::Note(note));
        }
        let result = result.and_then(|()| self.check_after_last_fault());
        self.faults.collect_points(self.plan, self.world)?;
        if matches!(result, Ok(()) | Err(Halt::Ended(Ended::Complete))) {
            let seen = Seen {
                time_limit: self.plan.time_limit,
                is_complete: result.is_err(),
                events: &|on| self.observation.events.describe(on),
                points: &|point: &Point| seen_instead_of(self.faults.points(), point),
            };
            for step in self.faults.scheduler.unfired(&seen) {
                self.incident(Incident::NeverFired { step });
            }
        }
        result
    }

    /// Runs the workload until the time limit. The time that the plan's faults have waited does not count.
    fn run_to_time_limit(&mut self) -> Step {
        let mut added = Duration::ZERO;
        let is_over = |run: &Interpreter<'_>| run.faults.has_none_left() || run.pacing.is_out_of_time;
        self.run_clients_as_planned(self.plan.time_limit, &mut until(is_over))?;
        loop {
            let more = self.faults.scheduler.waited(self.world.now()).saturating_sub(added);
            if more.is_zero() {
                return Ok(());
            }
            added += more;
            self.run_clients_as_planned(more, &mut until(|run| run.pacing.is_out_of_time))?;
        }
    }

    /// Lets the clients go on beyond the time limit if errors without a fault are neither cleared nor
    /// confirmed.
    fn resolve_suspicions(&mut self) -> Step {
        let has_suspicion = self.baseline.is_suspicious() || self.clients.mixer.errors.is_open();
        if !has_suspicion || self.faults.quiet_since().is_none() || self.plan.measure.is_some() {
            return Ok(());
        }
        self.faults.stop();
        if self.baseline.is_suspicious() {
            self.gather_requests()?;
        }
        self.repeat_suspect_mix()
    }

    /// Checks the recovery that is still under way at the time limit.
    ///
    /// If a script still has an active fault, the final reads come first, since new writes could hide a loss.
    /// The check at the end of the run then does this work.
    pub(super) fn check_after_last_fault(&mut self) -> Step {
        let has_trials = self.faults.scheduler.has_trials();
        if !self.recovery.is_after_first_fault()
            || self.recovery.timeline().is_none()
            || self.clients.is_exhausted()
            || self.faults.has_none_left()
            || !has_trials && self.faults.quiet_since().is_none()
        {
            return Ok(());
        }
        self.faults.stop();
        if let Some(trial) = self.recovery.log.trials.last_mut() {
            trial.is_cut_short = self.faults.scheduler.is(TrialState::Running);
        }
        self.faults.breakpoints.replace(Vec::new(), self.world)?;
        if self.policy.has_lasting_cluster {
            self.finish_remote_faults()?;
        }
        self.heal_all()?;
        self.check_trial()
    }

    /// Heals each fault when it is over, while the clients run. A rollout cannot be cut short, and only
    /// requests show the effect of some commands.
    fn finish_remote_faults(&mut self) -> Step {
        while !self.faults.active().is_empty() && self.check_nodes().is_ok() {
            for id in self.faults.active() {
                if self.world.prepare_heal(id) {
                    self.carry_out(&FaultCommand::Heal { id })?;
                }
            }
            self.run_clients(POLL, &mut ())?;
        }
        Ok(())
    }

    /// Heals all faults, runs the scenarios, and checks that the system is healthy. Returns a summary of the
    /// evidence.
    fn end(&mut self) -> Step<String> {
        assert!(self.faults.is_stopped(), "the final checks begin while the nemesis runs");
        assert!(self.clients.pool.is_idle(), "the final checks begin while an operation is open");
        if self.plan.leaves_nodes_down() {
            return self.end_with_nodes_down();
        }
        self.reporter.enter(Phase::Healing);
        self.heal_all()?;
        self.check_interruption()?;
        if self.check_nodes().is_ok() && !self.reporter.observer.has_violation() {
            self.with_tests(Suite::end_load)?;
        }
        self.run_scenarios(Stage::BeforeFinalReads)?;
        self.await_backlog()?;
        if !self.has_given_up() {
            self.await_silent_connections()?;
        }
        let reads = self.settle_and_read(&[])?;
        // A run that has dropped trials is not complete. If its failure is known, a fresh cluster then runs
        // those trials, so that the known failure hides no other.
        self.recovery.log.end.is_complete =
            reads.is_ok() && self.check_nodes().is_ok() && !self.faults.has_dropped_trials;
        if let Status::Failed { .. } = self.recovery.status()
            && let Err(Halt::Failed(failure)) = reads
        {
            return Err(Failure { other_cause: Some(OtherCause::FailedRecovery), ..*failure }.into());
        }
        // Checkers expect that nothing changes after the final reads, so new writes are not in the history.
        let has_writes = !self.clients.is_exhausted() && self.reporter.ended() != Ended::Complete;
        let writes = has_writes.then(|| Load { is_unrecorded: true, ..Load::default() });
        let summary =
            health::check(self, reads, writes.as_ref(), |run| run.run_scenarios(Stage::AfterFinalReads))?;
        self.end_tests()?;
        self.run_scenarios(Stage::Last)?;
        Ok(summary)
    }

    /// Reads through the nodes that are left. A node that came back without its data could spoil the result,
    /// so the faults are healed only afterwards.
    fn end_with_nodes_down(&mut self) -> Step<String> {
        let down: Vec<NodeId> =
            self.faults.nodes.iter().copied().filter(|node| self.faults.keeps_down(*node)).collect();
        let reads = self.settle_and_read(&down)?;
        self.reporter.enter(Phase::Healing);
        self.heal_all()?;
        Ok(format!("{} final reads succeeded while the killed nodes were down", reads?))
    }

    /// Waits for the settle time, and does the final reads through all nodes that are not `down`. The inner
    /// result is their number or their failure, after which the run may go on.
    fn settle_and_read(&mut self, down: &[NodeId]) -> Step<Step<usize>> {
        let healed = self.now();
        self.announce_wait("the system to settle", self.plan.system.settle);
        self.wait(self.plan.system.settle)?;
        self.recovery.log.end.settle = self.plan.system.settle;
        self.reporter.enter(Phase::FinalReads);
        self.close()?;
        if self.policy.throttles_final_reads {
            self.release_clients(0);
        }
        let first = self.history.next_index();
        let reads = health::read_in_rounds(self, down);
        if reads.is_ok() {
            self.recovery.log.end.reads = Some(first..self.history.next_index());
            // With a backlog, the run has waited for as long as the system made progress.
            if !self.plan.system.settle.is_zero() && self.clients.backlog().is_none() {
                self.recovery.log.end.settling = Some(healed..self.now());
            }
        }
        Ok(reads)
    }

    /// Waits until all acknowledged work is visible, or has stopped making progress. Fails if some work may
    /// remain, which the final reads would mistake for lost data. After stalls, the judge decides that.
    fn await_backlog(&mut self) -> Step {
        if self.has_violation() {
            return Ok(());
        }
        let has_backlog = |run: &mut Self| run.clients.backlog().is_some_and(|backlog| !backlog.is_empty());
        if has_backlog(self) && !self.has_given_up() && self.recovery.status() != Status::Undecided {
            self.open_timeline(Requests::None)?;
            self.check_recovery(Verify::Skip)?;
            self.close_timeline()?;
            self.drain(&mut ())?;
        }
        // A system that is too starved to recover can be behind although its backlog is empty: a replica may
        // lag, and requests that timed out may still be queued.
        let may_lag = self.clients.backlog().is_some();
        if may_lag && self.recovery.status() == (Status::Failed { was_starved: true }) {
            self.recovery.log.end.settling = Some(self.starved_recovery().ok_or(Halt::Reported)?);
            return Ok(());
        }
        // After any other failure, the latest writes are in the backlog only because no client has read them.
        let may_be_queued = !self.plan.system.settle.is_zero() || self.recovery.has_failed_by_backlog();
        if has_backlog(self) && may_be_queued { Err(Halt::Reported) } else { Ok(()) }
    }

    /// Waits up to the recovery timeout for a node to notice that one of its connections has gone silent.
    /// Without this wait, the final reads could report work as lost that only waits for a slow heartbeat, or
    /// they could finish before a hang shows.
    ///
    /// The time budget cuts this wait short, unless the system may have work in progress that the workload
    /// cannot track as a backlog.
    fn await_silent_connections(&mut self) -> Step {
        let may_have_work = !self.plan.system.settle.is_zero() && self.clients.backlog().is_none();
        let mut is_first = true;
        while !self.reporter.observer.has_violation()
            && let Some(silent) = silent_connections(self.world).first().filter(|silent| silent.is_awaited)
            && (silent.cause == FaultKind::Blackhole || !self.plan.system.settle.is_zero())
            && self.elapsed(silent.since) < self.baseline.recovery_timeout
        {
            if !may_have_work && !self.pacing.has_time_to_wait() {
                let text = format!(
                    "no time to see whether {} ever notices its silent connection to {}; raise the --budget",
                    silent.link.from, silent.link.to
                );
                self.report(Report::Note(Note::new(NoteKind::SilentConnections, text)));
                break;
            }
            if std::mem::take(&mut is_first) {
                let what =
                    format!("{} to notice its silent connection to {}", silent.link.from, silent.link.to);
                self.announce_wait(&what, self.baseline.recovery_timeout);
            }
            self.wait(Duration::from_millis(250))?;
        }
        Ok(())
    }

    /// Runs the [closing phase](rashomon_workloads::Workload::close) of the workload, if it has one.
    fn close(&mut self) -> Step {
        let timeout = self.baseline.recovery_timeout;
        if !self.clients.close(timeout) {
            return Ok(());
        }
        self.wait(self.calm_from().since(self.world.now()))?;
        let start = self.world.now();
        if self.policy.warms_up {
            self.announce_wait("the jobs of the workload to end", timeout * 20);
        }
        let end = self.run_clients(timeout * 20, &mut ());
        let length = self.elapsed(start);
        let late = |deadline| self.reporter.late(self.world, deadline, length);
        self.recovery.log.end.closing =
            Some([DeadlineKind::Timeout(timeout), DeadlineKind::Operation].map(late));
        match end {
            Err(Halt::Ended(Ended::Complete)) => return Ok(()),
            Ok(()) => {
                self.incident(Incident::ClosingTimedOut);
            }
            Err(Halt::Ended(Ended::Violation | Ended::Crashed)) => {}
            Err(halt) => return Err(halt),
        }
        self.drain(&mut ())?;
        Err(Halt::Reported)
    }

    /// Runs the recovery check after the final reads. Clients send requests under `load`, if there is one.
    /// Returns the part of the verdict's summary that says whether a new write succeeded.
    pub(crate) fn check_at_end(&mut self, load: Option<&Load>) -> Step<&'static str> {
        let is_undecided = |run: &Self| run.recovery.status() == Status::Undecided;
        let is_open = !self.has_given_up() && !is_undecided(self);
        let result = if is_open { self.check_new_requests(load) } else { Err(Halt::Reported) };
        // An undecided check has not reached the interrupted keys. One of them may cause the rare errors.
        if matches!(result, Err(Halt::Reported))
            && is_undecided(self)
            && self.recovery.has_interrupted_writes()
        {
            self.check_new_requests(load)?;
        }
        result
    }

    fn check_new_requests(&mut self, load: Option<&Load>) -> Step<&'static str> {
        let requests = match self.recovery.status() {
            _ if load.is_none() || !self.recovery.is_enforced() => Requests::None,
            Status::Recovered | Status::Undecided => Requests::OneOfEach,
            Status::Unchecked | Status::Failed { .. } => Requests::Window,
        };
        let mut has_written = false;
        if let (Requests::None, Some(load)) = (requests, load) {
            has_written = health::await_write(self, load)?;
        }
        let has_rehearsal = load.is_some() && self.baseline.rehearsed_steps > 0;
        if requests != Requests::None || self.policy.always_checks_at_end || has_rehearsal {
            // Set the pace again. Otherwise the requests that became due during the final reads begin all at
            // once.
            let interval = Some(mean_interval(self.plan));
            self.with_load(Load { interval, is_unrecorded: true, ..Load::default() }, |run| {
                run.open_timeline(requests)?;
                run.check_recovery(Verify::Due)?;
                run.drain(&mut ())?;
                let timeline = run.recovery.timeline().ok_or(Halt::Reported)?;
                has_written |=
                    timeline.series(&Signal::Writes).is_some_and(|series| !series.samples.is_empty());
                Ok(run.close_timeline()?)
            })?;
        }
        Ok(match self.plan.custom_workload() {
            _ if !has_written => "",
            Some(_) => ", and a new write was answered",
            None => ", and a new write",
        })
    }

    /// Runs the scenarios of the plan that belong to this stage. None runs after a check has failed, or the
    /// run has ended early.
    fn run_scenarios(&mut self, now: Stage) -> Step {
        for scenario in self.plan.scenarios.iter().copied().filter(|scenario| stage(*scenario) == now) {
            let name = scenario.name();
            let may_be_known = self.may_be_known(None)
                && self.crashed().is_empty()
                && !self.reporter.observer.has_violation();
            if self.reporter.ended() == Ended::TimeLimit && (self.reporter.has_passed_all() || may_be_known) {
                self.reporter.enter(Phase::Scenario(name));
                self.run_scenario(scenario)?;
            }
            if self.reporter.ended() == Ended::Complete {
                self.incident(Incident::ScenarioCutShort { name: name.to_owned() });
            }
        }
        Ok(())
    }

    fn run_scenario(&mut self, scenario: Scenario) -> Step {
        let coverage = self.faults.coverage().clone();
        let violations = self.reporter.violations();
        if stage(scenario) == Stage::Last {
            self.observation.invariants.stop();
        }
        let has_recovery_invariants = !self.observation.invariants.about_recovery().is_empty();
        let context =
            Context { last_requests: self.clients.last_requests().clone(), has_recovery_invariants };
        let result = scenarios::run(self, scenario, &context);
        // An invariant violated during the scenario is reported with the other invariants.
        let summary = if self.reporter.violations() > violations {
            Err(Halt::Reported)
        } else {
            Ok(scenario.summary().to_owned())
        };
        self.conclude(scenario.name(), result.and(summary))?;
        self.drain(&mut ())?;
        let healed = self.heal_all();
        // The coverage table counts only the faults of the plan.
        if !matches!(scenario, Scenario::RepeatedFaults) {
            self.faults.restore_coverage(coverage);
        }
        healed
    }
}
