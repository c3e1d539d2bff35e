//! Connects the [recovery part](crate::interpreter::recovery) to the run: passes it the samples, carries out
//! its commands, and stores its timelines.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{FaultId, ReasonKind, Time};
use rashomon_nemesis::{Observation, TrialState};
use rashomon_results::{Note, NoteKind};
use rashomon_verdict::recovery::{BacklogFacts, Circumstances, Evidence, Outcome, RecoveryFacts};
use rashomon_verdict::recovery::{SampleResult, Signal};
use rashomon_verdict::thresholds::LONG_RECOVERY;
use rashomon_verdict::{DeadlineKind, Incident, Late};

use super::Interpreter;
use crate::interpreter::capabilities::start_health_checks;
use crate::interpreter::clients::Request;
use crate::interpreter::health::Waits;
use crate::interpreter::recovery::{CheckStep, Command, EndedTimeline, POLL, Pausing, Requests, Verify};
use crate::interpreter::rehearsal::rehearse_again;
use crate::interpreter::user_tests::Suite;
use crate::interpreter::{Completed, Fallible, Halt, Report, Step, TICK, health};

/// After a check has emptied the backlog, the next fault waits until the backlog has this many writes again,
/// but no longer than [`REFILL_TIME`]. Otherwise no fault would hit a job in progress.
const REFILL: usize = 3;
const REFILL_TIME: Duration = Duration::from_millis(600);
/// The anomalies that checkers report for missing work.
const LOSSES: [&str; 4] = ["lost-element", "lost-record", "lost-write", "unfinished-job"];

impl Interpreter<'_> {
    // Checks.

    /// Runs the recovery check that the adaptive nemesis is waiting for. The next trial begins only if the
    /// check passes.
    pub(super) fn check_between_trials(&mut self) -> Step {
        let start = self.now();
        self.check_trial()?;
        if self.faults.has_none_left() {
            return Ok(());
        }
        self.recovery.log.checks.push(self.world.now());
        self.resume_work()?;
        if self.faults.has_none_left() {
            return Ok(());
        }
        self.faults.scheduler.observe(self.world.now(), Observation::Recovered);
        if self.pacing.has_deadline() {
            if self.recovery.is_after_first_fault() {
                self.pacing.observe_check(self.now().since(start));
            }
            self.pace_trials();
        }
        Ok(())
    }

    /// Whether the next fault must wait for a recovery check now, since it could repair the system and hide a
    /// failure. A measurement keeps its times, and a node at a breakpoint is blocked until its fault begins.
    pub(super) fn is_check_due(&self) -> bool {
        let Interpreter { faults, recovery, .. } = self;
        if faults.is_stopped() || !recovery.is_enforced() || self.measurement.is_running() {
            return false;
        }
        let is_fault_due = faults.next_due().is_some_and(|due| due <= self.now() + TICK);
        let has_suspicion = recovery.has_unchecked_stale_reads() || self.clients.mixer.errors.is_open();
        let is_timed = !faults.scheduler.has_trials();
        let is_between_faults =
            faults.quiet_since().is_some() && (is_timed || faults.scheduler.is(TrialState::Idle));
        (is_fault_due && is_between_faults && has_suspicion
            || is_timed
                && recovery.is_after_first_fault()
                && recovery.needs_timed_check(self.now(), is_fault_due))
            && faults.scheduler.breakpoints().is_empty()
    }

    /// Runs a recovery check while the faults wait.
    pub(super) fn check_between_faults(&mut self) -> Step {
        self.faults.stop();
        if self.recovery.is_in_baseline() && self.recovery.timeline().is_none() {
            self.open_timeline(Requests::OneOfEach)?;
        }
        // `verify` runs only while no fault is active, and a trial has just had it.
        let has_verify = self.recovery.is_after_first_fault()
            && !self.faults.scheduler.has_trials()
            && self.faults.active_mild_fault().is_none();
        self.check_recovery(if has_verify { Verify::Due } else { Verify::Skip })?;
        self.repeat_suspect_mix()?;
        self.resume_work()?;
        self.faults.go_on(self.world.now());
        Ok(())
    }

    /// Lets the clients run until a mix with too many errors has been repeated.
    pub(super) fn repeat_suspect_mix(&mut self) -> Step {
        let end = self.deadline(self.now(), LONG_RECOVERY);
        while self.clients.mixer.errors.is_open() {
            if end.has_passed(self.now()) {
                self.clients.mixer.errors.give_up();
            }
            self.run_steps(POLL, &mut ())?;
        }
        Ok(())
    }

    /// Lets `load` and the clients make new work after a check, for the next fault to hit.
    pub(super) fn resume_work(&mut self) -> Step {
        self.with_tests(Suite::resume_load)?;
        let end = self.deadline(self.now(), REFILL_TIME);
        while !end.has_passed(self.now())
            && self.clients.backlog().is_some_and(|backlog| backlog.len() < REFILL)
        {
            self.run_steps(POLL, &mut ())?;
        }
        Ok(())
    }

    /// Checks the recovery from the latest faults, and ends their trial.
    pub(super) fn check_trial(&mut self) -> Step {
        let is_first = self.recovery.is_in_baseline();
        if self.recovery.timeline().is_none() {
            // Check before the first fault too, so that it is not blamed for something that already fails.
            self.open_timeline(if is_first { Requests::OneOfEach } else { Requests::Window })?;
        }
        // A measurement needs an even load, so it has `verify` only at the end.
        let verify = if is_first || self.measurement.is_running() { Verify::Skip } else { Verify::Due };
        let has_passed = self.check_recovery(verify)?;
        self.end_trial(has_passed);
        // After the last trial, the final reads do this work.
        if self.faults.is_stopped() || self.measurement.is_running() {
            return Ok(());
        }
        let writes = self.recovery.recent_writes.take();
        if has_passed {
            // Data that may be missing for good would cost the whole wait after each trial.
            let may_stay_missing = self.may_be_known(None) || self.plan.may_lose_writes();
            let waits = Waits { for_writes: !may_stay_missing, for_anomalies: !self.may_know_loss() };
            if !health::read_back(self, &writes, waits)? {
                self.end_trials_for_missing_work();
            }
        }
        if self.may_know_loss() && self.has_waited_for_data() && !self.faults.has_none_left() {
            health::read_every_key(self)?;
        }
        Ok(())
    }

    /// Whether a `[[known]]` entry may accept missing work.
    fn may_know_loss(&self) -> bool {
        LOSSES.iter().any(|name| self.may_be_known(Some(name)))
    }

    /// Ends the trials, since another fault could make the work reappear.
    fn end_trials_for_missing_work(&mut self) {
        if !self.faults.is_stopped() && self.faults.scheduler.end_trials() {
            self.reporter.silent_incident(self.world.now(), Incident::EndedByMissingWork);
        }
    }

    /// Runs a recovery check of the open timeline, and returns whether it has passed.
    pub(super) fn check_recovery(&mut self, verify: Verify) -> Step<bool> {
        let pausing = if self.measurement.is_running() { Pausing::Never } else { Pausing::Allowed };
        self.recovery.begin_check(self.now(), verify, pausing);
        let result = self.complete_check();
        self.recovery.end_check(matches!(result, Ok(true)));
        result
    }

    fn complete_check(&mut self) -> Step<bool> {
        while self.check_nodes().is_ok() {
            if let Some(missing) = self.recovery.take_missing_work() {
                health::announce(self, &missing);
            }
            if let Some(text) = self.recovery.announce_wait(self.now()) {
                self.report(Report::Waiting(text));
            }
            match self.recovery.advance_check(self.now(), &self.baseline, &mut self.clients) {
                CheckStep::Next(commands) => self.execute(commands)?,
                CheckStep::Passed => return Ok(true),
                CheckStep::Failed => return Ok(false),
            }
        }
        Err(Halt::Reported)
    }

    /// Takes the samples that are due, and judges them from time to time.
    pub(super) fn watch_recovery(&mut self) -> Step {
        if self.check_nodes().is_err() {
            // A node stays down, so no check can pass any more.
            self.faults.scheduler.end_trials();
        }
        let commands =
            self.recovery.due(self.now(), self.measurement.is_running(), &self.baseline, &mut self.clients);
        self.execute(commands)
    }

    fn execute(&mut self, commands: Vec<Command>) -> Step {
        for command in commands {
            match command {
                Command::Wait(duration) => self.run_steps(duration, &mut ())?,
                Command::Rehearse if self.is_rehearsal_due() => rehearse_again(self)?,
                Command::Rehearse => {}
                Command::Send(request) => self.call(request)?,
                Command::Ask(request) => {
                    let completed = self.call_and_wait(request)?;
                    let commands = self.recovery.observe_answer(completed, &mut self.clients);
                    self.execute(commands)?;
                }
                Command::RunVerify => {
                    let (started, has_passed) = self.verify_once()?;
                    self.recovery.observe_verify(started, has_passed);
                }
                Command::CheckHealth => drop(start_health_checks(self.world)),
                Command::Judge => {
                    self.sample_nodes();
                    if let Some(ended) = self.recovery.judge() {
                        self.record_recovery(ended)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether the current check repeats the rehearsal: after a fault, and at the end of the run. That needs
    /// clients that may write, and a load that need not be even.
    fn is_rehearsal_due(&self) -> bool {
        let has_load = self.recovery.timeline().is_some_and(|own| own.series(&Signal::Requests).is_some());
        let is_after_fault = self.recovery.is_after_first_fault() && has_load;
        (is_after_fault || self.clients.is_unrecorded())
            && self.baseline.rehearsed_steps > 0
            && !self.clients.is_exhausted()
            && !self.measurement.is_running()
    }

    /// Whether the samples of a recovery are being taken, and have not shown a failure.
    pub(crate) fn is_recovery_open(&self) -> bool {
        self.recovery.timeline().is_some()
    }

    /// Whether a request of the workload has just been slow.
    pub(crate) fn is_busy_with_load(&self) -> bool {
        self.recovery.is_busy_with_load(self.now())
    }

    /// Passes a step of the rehearsal to the recovery. `problem` says how it has not worked.
    pub(crate) fn sample_rehearsal(&mut self, completed: &Completed, problem: Option<String>) {
        self.recovery.observe_step(completed, problem);
    }

    pub(super) fn call_and_wait(&mut self, request: Request) -> Step<Completed> {
        let thread = request.thread;
        self.call(request)?;
        loop {
            if let Some(completed) = self.next_completion(Time::MAX)?
                && completed.open.thread == thread
            {
                return Ok(completed);
            }
        }
    }

    // Samples.

    /// Whether no fault has overlapped a request.
    pub(super) fn is_quiet(&self, completed: &Completed) -> bool {
        self.faults.quiet_since().is_some_and(|quiet| completed.open.invoked >= quiet)
    }

    /// Passes a request to the recovery and to the baseline.
    pub(super) fn sample_request(&mut self, completed: &Completed) {
        if completed.failure == Some(ReasonKind::Unsent) {
            let error = completed.op.error.clone().unwrap_or_default();
            return self.reporter.incident_once(completed.op.time, Incident::Unsent { error });
        }
        let has_served = self.successes() > 0;
        if has_served && completed.result_without_retries().is_error() {
            self.recovery.observe_error(&mut self.clients);
        }
        if self.is_quiet(completed)
            && let Some(result) = self.recovery.observe_freshness(completed, &mut self.clients)
        {
            self.recovery.log.stale_answers.add(result, 1);
        }
        let is_sampled = self.recovery.timeline().is_some() || self.recovery.is_in_baseline() && has_served;
        if !self.clients.is_of_workload(completed.open.thread) {
            self.recovery.observe_own_request(completed, &mut self.clients);
        } else if completed.open.is_varied || !is_sampled {
            // The mixer follows up on the errors in its mixes.
            self.recovery.observe_request(completed, &[], &self.clients);
        } else {
            let mut samples = self.clients.samples(completed);
            samples.extend(self.result_of(completed).map(|result| (Signal::Requests, result)));
            self.recovery.observe_request(completed, &samples, &self.clients);
            let restarts = self.baseline.restarts();
            // A burst also hits the requests that were open when it began.
            let mixer = &self.clients.mixer;
            self.baseline.add_request(completed, samples, mixer.is_varied() || mixer.overload.lasts());
            if self.baseline.restarts() != restarts {
                self.services.restart_baseline();
            }
        }
    }

    /// See [`Baseline::result_of`](crate::interpreter::baseline::Baseline::result_of).
    pub(super) fn result_of(&self, completed: &Completed) -> Option<SampleResult> {
        self.baseline.result_of(completed, self.workload().may_block(&completed.open.invocation))
    }

    /// Ends the samples of the baseline, unless they have ended.
    pub(super) fn close_baseline(&mut self) {
        for incident in self.baseline.close() {
            self.incident(incident);
        }
    }

    /// Records whether the faults have ended, and which nodes are ready.
    pub(super) fn sample_nodes(&mut self) {
        if self.recovery.timeline().is_none() {
            return;
        }
        let now = self.now();
        // A recovery begins when all containers run. The kubelet's back-off is not the system's time.
        if self.policy.awaits_kubelet
            && self.world.running().len() + self.crashed().len() < self.nodes().len()
        {
            self.faults.disturb(now);
            self.recovery.postpone_healing(now);
        }
        let is_back = |node| self.measurement.is_back(node);
        self.recovery.observe_nodes(now, self.faults.calm_since(), &self.world.ready(), is_back);
    }

    // Timelines.

    /// Gives a fault that is about to be injected its timeline.
    pub(super) fn begin_recovery(&mut self, id: FaultId) -> Fallible {
        self.close_baseline();
        if self.recovery.needs_new_timeline(self.now()) {
            if let Some(signal) =
                self.recovery.failing_signal().filter(|_| !self.faults.scheduler.has_trials())
            {
                let text = format!(
                    "a fault began before the system had recovered ({signal}), so that recovery was not checked"
                );
                self.reporter.note_once("unchecked-recovery", Note::new(NoteKind::Scope, text));
            }
            self.close_timeline()?;
            self.recovery.open_timeline(self.now(), Requests::Window, &self.baseline, &mut self.clients);
        }
        self.recovery.observe_injection(id);
        Ok(())
    }

    /// Replaces the open timeline by an empty one, for a check.
    pub(super) fn open_timeline(&mut self, requests: Requests) -> Fallible {
        self.close_timeline()?;
        let start = self.unchecked_healing().unwrap_or(self.now());
        self.recovery.open_timeline(start, requests, &self.baseline, &mut self.clients);
        Ok(())
    }

    pub(super) fn close_timeline(&mut self) -> Fallible {
        self.sample_nodes();
        self.recovery.close_timeline().map_or(Ok(()), |ended| self.record_recovery(ended))
    }

    /// Stores a timeline with the facts that the judge needs.
    fn record_recovery(&mut self, ended: EndedTimeline) -> Fallible {
        let circumstances = ended.is_required.then(|| self.circumstances(&ended));
        let EndedTimeline { timeline, judgement, summary, is_required, .. } = ended;
        if !timeline.faults.is_empty() {
            self.recovery.log.ended.push(summary);
        }
        let facts = RecoveryFacts { judgement, timeline, circumstances };
        let stored = self.history.sink().recovery(&facts);
        if is_required && facts.judgement.outage().is_some() {
            self.go_on_after(&facts);
            self.recovery.log.failed.push(facts);
        }
        Ok(stored?)
    }

    fn circumstances(
        &mut self,
        EndedTimeline { timeline, judgement, last_error, .. }: &EndedTimeline,
    ) -> Circumstances {
        let outage = judgement.outage();
        let period = timeline.active(outage.map_or(timeline.healed, |outage| outage.since), timeline.until);
        let verify = self.tests.as_ref().map(Suite::verify_results);
        let mut deadline = DeadlineKind::Timeout(period);
        let mut evidence = Evidence::default();
        if let Some(outage) = outage {
            evidence = health::outage_evidence(
                self,
                outage,
                last_error.as_ref(),
                verify,
                self.recovery.last_interrupted_write(),
            );
            if let Signal::Ready(_) = outage.signal {
                deadline = DeadlineKind::Start(timeline.limits.timeout);
            }
        }
        let is_unrecorded = self.clients.is_unrecorded();
        let backlog = self.clients.backlog().map(|backlog| BacklogFacts {
            waiting: backlog.len() as u64,
            progress: backlog.progress(),
            has_latest_writes: backlog.has_only_waiting_since(self.faults.calm_since().unwrap_or_default()),
            is_unrecorded,
        });
        Circumstances {
            late: Late {
                other_cause: self.reporter.crash(),
                ..self.reporter.late(self.world, deadline, period)
            },
            mild_fault: self.faults.active_mild_fault().map(ToString::to_string),
            backlog: backlog.unwrap_or_default(),
            is_verify_skipped: verify.is_some_and(|verify| verify.has_skipped_tests),
            evidence,
        }
    }

    /// The time of the last failed recovery that stalls may have delayed.
    pub(super) fn starved_recovery(&self) -> Option<Range<Time>> {
        let run = self.so_far(self.world, self.faults.injected());
        let starved = self.recovery.log.failed.iter().rfind(|facts| self.reporter.is_starved(&run, facts))?;
        starved.circumstances.as_ref().map(|circumstances| circumstances.late.from..circumstances.late.until)
    }

    /// Decides how the run goes on after a failed recovery. The trials end, since another fault could repair
    /// the system or make its work reappear, and so hide the failure.
    fn go_on_after(&mut self, facts: &RecoveryFacts) {
        let (reporter, run) = self.reporter_and_run();
        let is_starved = reporter.is_starved(&run, facts);
        let outcome = facts.outcome(is_starved);
        reporter.show_outcome(&run, &outcome);
        self.recovery.observe_outcome(&outcome, is_starved, &mut self.clients);
        match outcome {
            Outcome::Passed | Outcome::Consequence => {}
            Outcome::MissingWork(_) => {
                // If the loss may be a known one, the remaining trials must still run.
                if !self.may_know_loss() {
                    self.end_trials_for_missing_work();
                }
            }
            Outcome::Inconclusive(_) | Outcome::Missed(_) => {
                if self.faults.scheduler.end_trials() {
                    self.faults.has_dropped_trials =
                        self.plan.kinds().len() > 1 || self.plan.system.roles.len() > 1;
                }
            }
        }
    }
}
