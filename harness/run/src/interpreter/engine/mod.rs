//! The [`Interpreter`], and how it is put together. Only the files of this folder see its fields.

mod main_loop;
mod calls;
mod nemesis;
mod budget;
mod recovery;
mod failures;
mod user_tests;
mod phases;
mod finish;
mod warm_up;
mod measured;
pub(super) mod interface;

#[cfg(test)]
mod tests;

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Receiver;

use rashomon_core::{AnyProbe, Invariant, NodeId, Roles, Time, World};
use rashomon_nemesis::{FaultCommand, FaultScheduler, Timeouts};
use rashomon_plan::Plan;
use rashomon_verdict::Rules;
use rashomon_workloads::Workload;

use super::Sink;
use super::baseline::Baseline;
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
use crate::progress::Observer;
use crate::{SearchRun, TimeBudget};
use finish::FinalPhase;

/// Runs one plan.
pub(crate) struct Interpreter<'a> {
    world: &'a mut dyn World,
    plan: &'a Plan,
    policy: Policy<'a>,
    interrupted: &'a AtomicBool,
    history: HistoryLog<'a>,
    reporter: Reporter<'a>,
    clients: Clients<'a>,
    main_phase: MainPhase,
    final_phase: FinalPhase,
    faults: Faults,
    baseline: Baseline,
    recovery: Recovery<'a>,
    /// `None` if the system has no `[tests]`, and while the suite is driving the run.
    tests: Option<Suite<'a>>,
    pacing: Pacing,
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
            policy: Policy::new(plan, options.is_by_hand),
            interrupted,
            reporter: Reporter::new(plan, observer, clock.clone(), options.rules),
            clients: Clients::new(plan, workload, &nodes, roles.clone(), options.replaying, clock.clone()),
            main_phase: MainPhase::new(plan, clock.clone()),
            final_phase: FinalPhase::default(),
            baseline: Baseline::new(plan, clock.clone()),
            recovery: Recovery::new(
                plan,
                nodes.clone(),
                options.is_by_hand,
                sink.stores_recoveries(),
                clock.clone(),
            ),
            tests: Suite::new(plan),
            pacing: Pacing::new(options.budget, options.search, world.now().since(Time::ZERO)),
            services: Services::new(plan, &nodes, roles.clone(), clock),
            observation: SystemView::new(plan, options.invariants),
            measurement: Instruments::new(plan, &nodes, options.stand_in),
            faults: Faults::new(scheduler, nodes, plan, roles, options.recorded_faults),
            history: HistoryLog::new(sink),
            world,
        }
    }
}
