//! What a run asks of its system, and how it checks the answers.

use rashomon_core::{AnyProbe, Invariant};
use rashomon_plan::Plan;
use rashomon_verdict::{Commands, Rules};
use rashomon_workloads::Workload;

use super::Settings;
use crate::interpreter::Shell;

/// The workload of a run and its checks.
pub(crate) struct Subject {
    /// The invariants of the system.
    pub(super) invariants: Vec<Invariant<AnyProbe>>,
    /// The workload.
    pub(super) clients: Box<dyn Workload>,
    /// The names of the checkers.
    pub(super) checkers: &'static [&'static str],
    /// The check and the model of a custom workload.
    pub(super) commands: Option<Box<dyn Commands>>,
    /// How many control runs may follow if this run is inconclusive. Only real processes have control runs.
    pub(super) repeats: u8,
    /// The shell that supplies the operations and faults, if there is one.
    pub(super) shell: Option<Shell>,
}

impl Subject {
    /// What a run of this plan is checked against.
    pub(super) fn rules(&self, plan: &Plan, settings: &Settings) -> Rules {
        let mut rules = Rules::of(plan, self.checkers, &self.invariants);
        rules.guarantees.is_control_run = settings.is_control_run;
        rules.known = settings.known(plan);
        rules
    }

    /// The plan's workload and checks. Recovery and timing invariants need a simulation; timing invariants
    /// also need a plan without timing faults.
    pub(super) fn of(plan: &Plan, is_simulated: bool) -> Subject {
        let timely = is_simulated && plan.has_timely_nodes();
        let mut invariants = plan.system.invariants();
        invariants.retain(|invariant| {
            (timely || !invariant.needs_timely_nodes) && (is_simulated || !invariant.needs_recovery())
        });
        let workload = plan.system.workload(&plan.workload).expect("a plan names a workload that exists");
        let mut clients = (workload.make)();
        if let Some(input) = &plan.input {
            clients
                .set_input(&input.text)
                .and_then(Result::ok)
                .expect("the input of a plan fits its workload");
        }
        if plan.system.kind.is_program() {
            clients.test_storage();
        }
        let conventions = plan.system.conventions();
        if conventions.takes_any_workload {
            clients.use_types_of_maelstrom();
        }
        if plan.system.kind.is_program() && !conventions.is_judged_at_end {
            clients.track_backlog();
        }
        if plan.measure.is_some() {
            clients.keep_routes();
        }
        // The `settle` time of a reference system is known to be long enough.
        if plan.system.kind.is_black_box() && !plan.system.kind.is_reference_as_black_box() {
            clients.allow_lag();
        }
        let checkers = if plan.may_lose_writes() {
            rashomon_plan::registry::allowing_rollbacks(workload.checkers, plan.nodes)
                .unwrap_or(workload.checkers)
        } else {
            plan.lock_checkers(workload.checkers).unwrap_or(workload.checkers)
        };
        Subject { invariants, clients, checkers, commands: None, repeats: 0, shell: None }
    }
}
