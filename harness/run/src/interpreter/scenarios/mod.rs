//! Scenarios: faults with an expected outcome, which run after the faults of the plan.
//!
//! Under random faults any operation may fail, and every node returns in the end. So random faults do not
//! reveal a system that waits for a dead node forever, or keeps electing leaders. A scenario sets up one such
//! situation and says what the system must do in it.
//!
//! Each scenario has a file here, its own random numbers and its own row in the verdict. It begins and ends
//! with all faults healed, and does not depend on another having run.

mod faults;
mod service;

mod bad_requests;
mod custom;
mod dead_node_removal;
mod decommission;
mod failover;
mod failover_under_load;
mod inbound_partition;
mod liveness;
mod outage;
mod quiescence;
mod repeated_faults;
mod shrink_and_grow;
mod slow;

use rashomon_core::{Cause, Rng, Scenario, Validity, unknown};
use rashomon_results::Ended;

use crate::System;
use crate::interpreter::{Halt, Interpreter, Step};
use crate::plan::{Plan, PlanFile};
use crate::progress::{Event, Phase};
pub(crate) use failover_under_load::Trigger;
pub(crate) use service::Service;

/// When a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// For scenarios that write, since nothing may change after the final reads.
    BeforeFinalReads,
    /// For read-only scenarios, whose restarts could repair damage that the final reads should find.
    AfterFinalReads,
    /// For scenarios that leave the system in an unknown state.
    Last,
}

fn stage(scenario: Scenario) -> Stage {
    match scenario {
        Scenario::Failover | Scenario::ShrinkAndGrow | Scenario::Quiescence => Stage::AfterFinalReads,
        Scenario::BadRequests => Stage::Last,
        _ => Stage::BeforeFinalReads,
    }
}

/// Whether nodes stay down in a scenario, and the others must serve the clients.
fn needs_failover(scenario: Scenario) -> bool {
    use Scenario::{Custom, DeadNodeRemoval, Decommission, Failover, FailoverUnderLoad, InboundPartition};
    matches!(
        scenario,
        FailoverUnderLoad | InboundPartition | DeadNodeRemoval | Custom(_) | Decommission | Failover
    )
}

/// The scenarios that a system supports, in the order in which they run.
pub fn supported(system: &System) -> Vec<Scenario> {
    let mut all =
        vec![Scenario::RepeatedFaults, Scenario::FailoverUnderLoad, Scenario::Liveness, Scenario::Failover];
    all.extend(system.scenarios);
    // Decommission makes final reads of its own, so it is the last one that writes.
    all.extend([Scenario::Decommission, Scenario::ShrinkAndGrow].into_iter().filter(|_| system.membership));
    all.extend(system.always_answers.then_some(Scenario::BadRequests));
    all.retain(|scenario| system.tolerates.is_some() || !needs_failover(*scenario));
    all.sort_by_key(|scenario| stage(*scenario));
    all
}

/// Replaces a list of scenarios that is just `all` or `none` with the groups that it selects.
pub(crate) fn expand_groups(asked: &mut PlanFile) {
    let is_all = asked.scenarios == ["all"];
    if is_all || asked.scenarios == ["none"] {
        asked.scenarios.clear();
        asked.liveness = Some(is_all);
        asked.failover = Some(is_all);
    }
}

/// The scenarios that a plan asks for, by name or in groups. A group leaves out the impossible ones.
/// An error has the wrong name and the reason.
pub(crate) fn select(plan: &Plan) -> Result<Vec<Scenario>, (String, String)> {
    if let Some(group) = plan.given.scenarios.iter().find(|name| ["all", "none"].contains(&name.as_str())) {
        return Err((group.clone(), format!("`{group}` cannot be combined with other scenarios")));
    }
    let asked = &plan.given;
    let (system, mut scenarios) = (&plan.system.name, supported(&plan.system));
    let impossible = |name: &str| {
        let reason = format!(
            "{system} promises no failover with {} nodes, this workload and these options",
            plan.nodes
        );
        Err((name.to_owned(), reason))
    };
    let can_fail = plan.can_fail_over();
    // Clients do not wait longer for a slower system. Only the final reads of a failover do.
    let overloaded = plan.system.ruled_out.iter().find(|(what, _)| *what == rashomon_core::RuledOut::Load);
    let slow = (plan.system.slowness > 1.0).then_some("with a time above the range of its option");
    let slow = slow.or(overloaded.map(|(_, reason)| *reason));
    let is_too_slow = |scenario: &Scenario| slow.is_some() && !matches!(scenario, Scenario::Failover);
    for name in &asked.scenarios {
        match scenarios.iter().find(|scenario| scenario.name() == name) {
            Some(scenario) if needs_failover(*scenario) && !can_fail => return impossible(name),
            Some(scenario) if is_too_slow(scenario) => {
                let reason = format!("{system} does not promise `{name}` {}", slow.unwrap_or_default());
                return Err((name.clone(), reason));
            }
            Some(_) => {}
            None => {
                let known = scenarios.iter().map(|scenario| scenario.name());
                return Err((name.clone(), unknown(&format!("scenario of {system}"), name, known)));
            }
        }
    }
    let (liveness, failover) = (asked.liveness == Some(true), asked.failover == Some(true) && can_fail);
    scenarios.retain(|scenario| {
        let is_in_group = match scenario {
            Scenario::Failover => failover,
            other => liveness && !is_too_slow(other) && (failover || !needs_failover(*other)),
        };
        is_in_group || asked.scenarios.iter().any(|name| name == scenario.name())
    });
    Ok(scenarios)
}

/// The observers that scenarios attach to a run.
#[derive(Default)]
pub(crate) struct ScenarioState {
    /// Observes whether clients are served.
    pub(crate) service: Option<Service>,
    /// The event that the next kill of a failover waits for.
    pub(crate) trigger: Option<Trigger>,
    /// The last request of each operation, if the run has scenarios.
    pub(crate) last_requests: std::collections::BTreeMap<String, rashomon_core::rpc::Body>,
}

/// Runs the scenarios of the plan that belong to this stage. None runs after a check has failed, or the run
/// has ended early.
pub(crate) fn run(run: &mut Interpreter<'_>, now: Stage) -> Step {
    for scenario in run.plan.scenarios.iter().copied().filter(|scenario| stage(*scenario) == now) {
        let (name, record) = (scenario.name(), &run.record);
        let has_passed =
            !record.has_failed && record.checks.iter().all(|check| check.valid == Validity::Valid);
        let may_be_known = !run.known.is_empty() && run.crashed.is_empty() && !run.observer.has_violation();
        if record.ended == Ended::TimeLimit && (has_passed || may_be_known) {
            run.observer.event(&Event::Phase(Phase::Scenario(name)));
            run_one(run, scenario)?;
        }
        if run.record.ended == Ended::Complete {
            run.problem(
                Cause::Vacuous,
                &format!("vacuous: the workload ended before the scenario {name} did"),
            );
        }
    }
    Ok(())
}

fn run_one(run: &mut Interpreter<'_>, scenario: Scenario) -> Step {
    let (coverage, violations) = (run.record.coverage.clone(), run.record.violations.len());
    let result = steps(run, scenario, &mut run.plan.seed.split(scenario.name()).rng());
    // An invariant violated during the scenario is reported with the other invariants.
    let summary = if run.record.violations.len() > violations {
        Err(Halt::Reported)
    } else {
        Ok(scenario.summary().to_owned())
    };
    run.conclude(scenario.name(), result.and(summary))?;
    run.faults.stop();
    run.scenario.trigger = None;
    run.scenario.service = None;
    run.router.avoid_none();
    run.drain()?;
    let healed = run.heal();
    // The coverage table counts only the faults of the plan.
    if !matches!(scenario, Scenario::RepeatedFaults) {
        run.record.coverage = coverage;
    }
    healed
}

fn steps(run: &mut Interpreter<'_>, scenario: Scenario, rng: &mut Rng) -> Step {
    match scenario {
        Scenario::RepeatedFaults => repeated_faults::run(run, rng),
        Scenario::FailoverUnderLoad => failover_under_load::run(run, rng),
        Scenario::InboundPartition => inbound_partition::run(run, rng),
        Scenario::DeadNodeRemoval => dead_node_removal::run(run, rng),
        Scenario::Custom(scenario) => custom::run(run, scenario, rng),
        Scenario::Outage => outage::run(run, rng),
        Scenario::Liveness => liveness::run(run, &[]),
        Scenario::EveryNodeServes => liveness::run(run, &run.nodes.clone()),
        Scenario::SlowNetwork(delay) => slow::network(run, delay, rng),
        Scenario::SlowDisks(sync) => slow::disks(run, sync, rng),
        Scenario::Decommission => decommission::run(run, rng),
        Scenario::Failover => failover::run(run, rng),
        Scenario::ShrinkAndGrow => shrink_and_grow::run(run, rng),
        Scenario::Quiescence => quiescence::run(run, &[]),
        Scenario::BadRequests => bad_requests::run(run, rng),
    }
}

#[cfg(test)]
mod tests;
