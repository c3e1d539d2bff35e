//! The [`Interpreter`]. Only the files of this folder see its fields.

pub(super) mod interface;
mod phases;
mod calls;
mod capabilities;
mod events;
mod background;
mod backoff;
mod pacing;
mod recovery;
mod services;
mod absence;
mod suite;
mod trials;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use rashomon_core::generator::{Generator, Invocation, Stagger};
use rashomon_core::rpc::Body;
use rashomon_core::{AnyProbe, Invariant, NodeId, Rng, Roles, Time, World};
use rashomon_nemesis::{FaultCommand, FaultScheduler, Timeouts};
use rashomon_plan::Plan;
use rashomon_verdict::Rules;
use rashomon_workloads::Workload;

use super::clients::pool::ClientPool;
use super::faults::Faults;
use super::health::Baseline;
use super::measure::Meter;
use super::observation::ExternalView;
use super::observation::events::SeenEvents;
use super::observation::invariants::Invariants;
use super::observation::outages::Outages;
use super::record::HistoryLog;
use super::record::reporter::Reporter;
use super::{Load, Monitor, Sink, StateRecorder};
use crate::progress::{Observer, Phase};
use crate::{SearchRun, TimeBudget};

/// Runs one plan.
pub struct Interpreter<'a> {
    world: &'a mut dyn World,
    /// Takes the place of `world` while that is busy with a fault.
    stand_in: Option<&'a mut dyn World>,
    plan: &'a Plan,
    nodes: Vec<NodeId>,
    interrupted: &'a AtomicBool,
    history: HistoryLog<'a>,
    reporter: Reporter<'a>,
    /// The workload, limited to the plan's rate.
    workload: Stagger<&'a mut dyn Workload, Invocation>,
    /// The random stream of the workload.
    rng: Rng,
    pool: ClientPool,
    load: Load,
    faults: Faults,
    /// The faults that a test in Rust injects itself.
    recorded_faults: Option<Receiver<FaultCommand>>,
    backoff: backoff::Backoff,
    invariants: Invariants,
    baseline: Baseline,
    recovery: recovery::RecoveryState,
    outages: Outages,
    absence: absence::Absence,
    pacing: pacing::Pacing,
    search: Option<SearchRun>,
    suite: suite::Suite,
    observation: ExternalView,
    events: SeenEvents,
    /// Observes requests and faults, while the run is measured.
    meter: Option<Meter>,
    /// Collects the figures of the state views, if the run is measured.
    views: StateRecorder,
    /// The last request of each operation, if the run has scenarios.
    last_requests: BTreeMap<String, Body>,
    phase: Phase,
    /// When the last operation of the main phase succeeded.
    last_ok: Time,
    /// Whether the workload cannot supply a new write for the final check, because it only replays a list of
    /// operations or has run its closing phase.
    is_exhausted: bool,
    /// Whether a shell supplies the operations and faults.
    is_by_hand: bool,
}

impl<'a> Interpreter<'a> {
    /// An interpreter for one run of `plan` in `world`.
    pub fn new(
        world: &'a mut dyn World,
        workload: &'a mut dyn Workload,
        plan: &'a Plan,
        invariants: Vec<Invariant<AnyProbe>>,
        sink: &'a mut dyn Sink,
        observer: &'a mut dyn Observer,
        interrupted: &'a AtomicBool,
    ) -> Interpreter<'a> {
        let nodes = world.nodes().to_vec();
        let roles =
            Roles::assign(&plan.system.roles, &nodes).expect("a plan has enough nodes for every role");
        workload.set_nodes(&|request| roles.serving(request));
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
        let scheduler =
            FaultScheduler::observing(&plan.nemesis, &roles, timeouts, plan.seed.split("nemesis").rng());
        Interpreter {
            baseline: Baseline::new(plan),
            faults: Faults::new(scheduler, nodes.clone(), &plan.system, roles),
            pool: ClientPool::new((0..plan.concurrency as u64).zip(nodes.iter().copied().cycle())),
            views: StateRecorder::measuring(plan, &nodes),
            world,
            stand_in: None,
            recorded_faults: None,
            plan,
            nodes,
            interrupted,
            history: HistoryLog::new(sink),
            reporter: Reporter::new(plan, observer),
            workload: workload.stagger(Duration::ZERO),
            rng: plan.seed.split("clients").rng(),
            load: Load::default(),
            backoff: backoff::Backoff::Undecided,
            invariants: Invariants::new(invariants, plan.system.controls),
            recovery: recovery::RecoveryState::default(),
            outages: Outages::default(),
            absence: absence::Absence::default(),
            pacing: pacing::Pacing::default(),
            search: None,
            suite: suite::Suite::default(),
            observation: ExternalView::new(plan),
            events: SeenEvents::default(),
            meter: None,
            last_requests: BTreeMap::new(),
            phase: Phase::Starting,
            last_ok: Time::ZERO,
            is_exhausted: false,
            is_by_hand: false,
        }
    }

    /// Replaces the plan's clients by these processes, each with the node that it prefers.
    pub fn with_clients(mut self, clients: &[(u64, NodeId)]) -> Interpreter<'a> {
        self.pool = ClientPool::new(clients.iter().copied());
        self.is_exhausted = true;
        self
    }

    /// Uses `monitor` to record, with each missed deadline, how overloaded the machine was. Only runs in real
    /// time have one.
    pub(crate) fn with_monitor(mut self, monitor: Option<Box<dyn Monitor>>) -> Interpreter<'a> {
        self.reporter.monitor = monitor;
        self
    }

    /// Lets the clients of a measured run go on through this [stand-in](rashomon_core::Background::stand_in).
    pub(crate) fn with_stand_in(mut self, stand_in: Option<&'a mut Box<dyn World>>) -> Interpreter<'a> {
        self.stand_in = stand_in.map(|world| world.as_mut() as &mut dyn World);
        self
    }

    /// Adds these faults to the run as they arrive.
    pub(crate) fn with_recorded_faults(mut self, faults: Option<Receiver<FaultCommand>>) -> Interpreter<'a> {
        self.recorded_faults = faults;
        self
    }

    /// Begins only the trials that fit into this budget.
    pub(crate) fn with_budget(mut self, budget: TimeBudget) -> Interpreter<'a> {
        self.pacing.budget = budget;
        self.pacing.first_start = self.world.now().since(Time::ZERO);
        self
    }

    /// Shares the coverage of this run with the other runs of its search.
    pub(crate) fn with_search(mut self, search: Option<SearchRun>) -> Interpreter<'a> {
        self.search = search;
        self
    }

    /// Lets the run go on after an anomaly that these rules may accept as known.
    pub(crate) fn with_rules(mut self, rules: &'a Rules) -> Interpreter<'a> {
        self.reporter.rules = Some(rules);
        self
    }
}

#[cfg(test)]
mod measurement_tests;
#[cfg(test)]
mod tests;
