//! The [`Interpreter`]: how it is put together from its parts, and how they make the [`Record`] at the end.
//! Only the files of this folder see its fields.
//!
//! No record exists before the run has ended, so none can decide how the run goes on.

mod main_loop;
mod calls;
mod nemesis;
mod recovery;
mod user_tests;
mod phases;
mod warm_up;
mod measured;
pub(super) mod interface;

#[cfg(test)]
mod tests;

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use rashomon_core::{AnyProbe, FaultKind, Invariant, NodeId, Roles, Time, World};
use rashomon_nemesis::{FaultCommand, FaultScheduler, Timeouts};
use rashomon_plan::{Plan, Random};
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::{Incident, Record, Rules};
use rashomon_workloads::Workload;

use super::baseline::Baseline;
use super::capabilities::{delivered, silent_connections};
use super::clients::Clients;
use super::faults::Faults;
use super::main_phase::MainPhase;
use super::measure::Instruments;
use super::observation::SystemView;
use super::pacing::Pacing;
use super::policy::Policy;
use super::record::HistoryLog;
use super::record::reporter::Reporter;
use super::recovery::Recovery;
use super::services::Services;
use super::user_tests::Suite;
use super::{InterpreterError, Sink};
use crate::budget::fixed_length;
use crate::progress::Observer;
use crate::{SearchRun, TimeBudget};

/// Runs one plan.
pub(crate) struct Interpreter<'a> {
    world: &'a mut dyn World,
    plan: &'a Plan,
    policy: Policy<'a>,
    history: HistoryLog<'a>,
    reporter: Reporter<'a>,
    clients: Clients<'a>,
    main_phase: MainPhase,
    faults: Faults,
    baseline: Baseline,
    recovery: Recovery<'a>,
    /// `None` if the system has no `[tests]`, and while the suite is driving the run.
    tests: Option<Suite<'a>>,
    pacing: Pacing<'a>,
    services: Services<'a>,
    observation: SystemView,
    measurement: Instruments<'a>,
}

/// The inputs that only some runs have.
#[derive(Default)]
pub(crate) struct Options<'a> {
    pub(crate) invariants: Vec<Invariant<AnyProbe>>,
    /// Replaces the plan's clients by the processes of a schedule, each with the node that it prefers.
    pub(crate) replaying: Option<Vec<(u64, NodeId)>>,
    /// Whether [`Interpreter::run`] will get a shell.
    pub(crate) is_by_hand: bool,
    /// The [stand-in](rashomon_core::Background::stand_in) through which the clients of a measured run go on.
    pub(crate) stand_in: Option<&'a mut dyn World>,
    /// The faults that a test in Rust injects itself.
    pub(crate) recorded_faults: Option<Receiver<FaultCommand>>,
    /// Only the trials that fit into this budget begin.
    pub(crate) budget: TimeBudget,
    /// The search with whose other runs this one shares its coverage.
    pub(crate) search: Option<SearchRun>,
    /// The run goes on after an anomaly that these rules may accept as known.
    pub(crate) rules: Option<&'a Rules>,
}

impl<'a> Interpreter<'a> {
    /// An interpreter for one run of `plan` in `world`.
    pub(crate) fn new(
        world: &'a mut dyn World,
        workload: &'a mut dyn Workload,
        plan: &'a Plan,
        sink: &'a mut dyn Sink,
        observer: &'a mut dyn Observer,
        interrupted: &'a AtomicBool,
        options: Options<'a>,
    ) -> Interpreter<'a> {
        let nodes = world.nodes().to_vec();
        let mut roles =
            Roles::assign(&plan.system.roles, &nodes).expect("a plan has enough nodes for every role");
        if plan.is_experiment() {
            roles.allow_any_loss();
        }
        let timeouts = Timeouts {
            run: plan.time_limit,
            // The default `recovery-timeout` is generous, and says little about how long failure detection
            // takes. So the nemesis uses a shorter one.
            recovery: if plan.system.recovery.is_adaptive {
                rashomon_core::Recovery::PROGRAM.timeout
            } else {
                plan.system.recovery.timeout
            },
            request: world.call_limit(),
            longest_wait: if options.search.is_some() {
                options.budget.longest_wait()
            } else {
                Duration::MAX
            },
        };
        let clock = world.active_clock();
        let scheduler =
            FaultScheduler::observing(&plan.nemesis, &roles, timeouts, plan.seed.split("nemesis").rng());
        let scheduler = if plan.stretches_faults() {
            scheduler.with_clock(clock.clone())
        } else {
            scheduler.with_stalls(clock.clone())
        };
        Interpreter {
            plan,
            policy: Policy::new(plan, options.is_by_hand, options.replaying.is_some()),
            reporter: Reporter::new(plan, observer, clock.clone(), options.rules),
            clients: Clients::new(plan, workload, &nodes, roles.clone(), options.replaying, clock.clone()),
            main_phase: MainPhase::new(plan, clock.clone()),
            baseline: Baseline::new(plan, clock.clone()),
            recovery: Recovery::new(
                plan,
                nodes.clone(),
                options.is_by_hand,
                sink.stores_recoveries(),
                clock.clone(),
            ),
            tests: Suite::new(plan),
            pacing: Pacing::new(options.budget, options.search, world.now().since(Time::ZERO), interrupted),
            services: Services::new(plan, &nodes, roles.clone(), clock),
            observation: SystemView::new(plan, options.invariants),
            measurement: Instruments::new(plan, &nodes, options.stand_in),
            faults: Faults::new(scheduler, nodes, plan, roles, options.recorded_faults),
            history: HistoryLog::new(sink),
            world,
        }
    }

    /// Collects the record from the parts. `failure` is the error of the harness that has ended the run.
    fn finish(mut self, failure: Option<&InterpreterError>) -> Record {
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
        let has_outages = self.services.outages().is_some() && record.totals.tested > Time::ZERO;
        self.services.finish(now, &mut record);
        let longest =
            self.faults.majority.longest_outage(&record.outages, record.totals.start, &record.stalls);
        record.totals.longest_outage = has_outages.then_some(Time::ZERO + longest);
        record
    }

    /// The names of the kinds that the user has asked for, and that no run of the search has injected.
    fn missing_kinds(&self) -> Vec<String> {
        let injected = self.pacing.share_injections(self.faults.injected());
        let named = self.plan.nemesis.random().map_or_default(Random::named_kinds);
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

    /// Reports if the budget has left a run that has ended no time for faults. Returns notes on what else it
    /// has left out, and on how much the checks were late.
    fn report_budget(&mut self) -> Vec<Note> {
        let now = self.now();
        let ended = self.reporter.ended();
        let mut notes = Vec::new();
        if ended == Ended::Budget {
            let tested = self.main_phase.length();
            let has_fault = self.faults.injected().iter().any(|fault| fault.from >= self.main_phase.start());
            if tested.is_zero() || !has_fault && !self.plan.kinds().is_empty() {
                let seconds = now.as_secs_f64().ceil() as u64;
                let error = self.baseline.last_failure.take().filter(|_| tested.is_zero());
                self.reporter.silent_incident(now, Incident::NoTimeForFaults { seconds, error });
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
