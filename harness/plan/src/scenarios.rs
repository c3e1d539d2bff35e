//! Which scenarios a plan has, and in which order they run.

use rashomon_core::{OrderBy, Scenario, unknown_of};

use crate::layers::{Layers, Sourced};
use crate::{Plan, PlanError, System};

/// When a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// For scenarios that write, since nothing may change after the final reads.
    BeforeFinalReads,
    /// For read-only scenarios, whose restarts could repair damage that the final reads should find.
    AfterFinalReads,
    /// For scenarios that leave the system in an unknown state. Invariants are no longer checked.
    Last,
}

/// When this scenario runs.
pub fn stage(scenario: Scenario) -> Stage {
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
    if !system.has_workload() {
        // Only this scenario can do without clients, if every run checks a recovery invariant.
        let can_check = system.invariants().iter().any(|one| one.needs_recovery() && !one.needs_timely_nodes);
        return Vec::from_iter(can_check.then_some(Scenario::RepeatedFaults));
    }
    let mut all =
        vec![Scenario::RepeatedFaults, Scenario::FailoverUnderLoad, Scenario::Liveness, Scenario::Failover];
    all.extend(system.scenarios);
    // Decommission makes final reads of its own, so it is the last one that writes.
    if system.membership {
        all.extend([Scenario::Decommission, Scenario::ShrinkAndGrow]);
    }
    if system.always_answers {
        all.push(Scenario::BadRequests);
    }
    all.retain(|scenario| system.tolerates.is_some() || !needs_failover(*scenario));
    all.order_by_key(|scenario| stage(*scenario));
    all
}

/// The scenarios that a request asks for, by name or in groups.
pub(crate) struct AskedScenarios<'a> {
    pub(crate) names: Sourced<'a, &'a [String]>,
    /// See [`PlanFile::liveness`](crate::PlanFile::liveness).
    pub(crate) liveness: Option<bool>,
    /// See [`PlanFile::failover`](crate::PlanFile::failover).
    pub(crate) failover: Option<bool>,
}

impl AskedScenarios<'_> {
    /// A list that is just `all` or `none` sets both groups.
    pub(crate) fn of(layers: &Layers) -> AskedScenarios<'_> {
        let names = layers.list(|fields| &fields.scenarios);
        let is_all = names.value == ["all"];
        if is_all || names.value == ["none"] {
            return AskedScenarios {
                names: Sourced { value: &[], ..names },
                liveness: Some(is_all),
                failover: Some(is_all),
            };
        }
        AskedScenarios {
            names,
            liveness: layers.get(|fields| fields.liveness).value,
            failover: layers.get(|fields| fields.failover).value,
        }
    }
}

/// The scenarios of a plan. Impossible ones are left out of `all`, but are an error if they are named.
pub(crate) fn select(plan: &Plan, asked: &AskedScenarios<'_>) -> Result<Vec<Scenario>, PlanError> {
    let Sourced { value: names, origin } = asked.names;
    let wrong = |name: &str, reason| Err(origin.error_at("--scenario", &["scenarios", name], reason));
    if let Some(group) = names.iter().find(|name| ["all", "none"].contains(&name.as_str())) {
        return wrong(group, format!("`{group}` cannot be combined with other scenarios"));
    }
    let system = &plan.system.name;
    let mut scenarios = supported(&plan.system);
    let impossible = |name: &str| {
        let reason = format!(
            "{system} promises no failover with {} nodes, this workload and these options",
            plan.nodes
        );
        wrong(name, reason)
    };
    let can_fail = plan.can_fail_over();
    // If options slow the system down, only `failover` is possible. Its final reads get a longer deadline,
    // but the clients of other scenarios keep their usual timeouts.
    let overloaded = plan.system.ruled_out.iter().find(|(what, _)| *what == rashomon_core::RuledOut::Load);
    let slow = (plan.system.slowness > 1.0).then_some("with a time above the range of its option");
    let slow = slow.or(overloaded.map(|(_, reason)| *reason));
    let is_too_slow = |scenario: &Scenario| slow.is_some() && !matches!(scenario, Scenario::Failover);
    for name in names {
        match scenarios.iter().find(|scenario| scenario.name() == name) {
            Some(scenario) if needs_failover(*scenario) && !can_fail => return impossible(name),
            Some(scenario) if is_too_slow(scenario) => {
                let reason = format!("{system} does not promise `{name}` {}", slow.unwrap_or_default());
                return wrong(name, reason);
            }
            Some(_) => {}
            None => {
                let known = scenarios.iter().map(|scenario| scenario.name());
                return wrong(name, unknown_of("scenario", name, system, known));
            }
        }
    }
    let liveness = asked.liveness == Some(true);
    let failover = asked.failover == Some(true) && can_fail;
    scenarios.retain(|scenario| {
        let is_in_group = match scenario {
            Scenario::Failover => failover,
            other => liveness && !is_too_slow(other) && (failover || !needs_failover(*other)),
        };
        is_in_group || names.iter().any(|name| name == scenario.name())
    });
    Ok(scenarios)
}
