//! Each scenario passes alone, and fails for a system that promises too much.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Class, CustomScenario, MembershipChange, ScenarioStep, Tolerance};
use rashomon_plan::{Plan, PlanError, Request, Values};
use rashomon_results::{Finding, RunVerdict};
use rashomon_verdict::check::Limits;

use super::*;
use crate::execute::{SimulatedRun, Source, simulate};
use crate::progress::NoObserver;

const SECOND: Duration = Duration::from_secs(1);

/// A short run with these fields.
fn try_plan(system: &str, fields: &str) -> Result<Plan, PlanError> {
    crate::register_systems();
    let text = format!(r#"{{"version": 1, "system": "{system}", "time-limit": "2s", "rate": 50, {fields}}}"#);
    Request::new(rashomon_plan::parse("plan", &text)?).resolve_or(1)
}

/// A run with only this scenario, whether the system supports it or not.
fn plan(system: &str, scenario: Scenario, seed: u64) -> Plan {
    try_plan(system, &format!(r#""seed": {seed}"#))
        .unwrap()
        .forged_for_test(|new| new.scenarios = vec![scenario])
}

fn simulated(source: Source<'_>) -> SimulatedRun {
    simulate(source, Limits::default(), false, &mut NoObserver, &AtomicBool::new(false)).unwrap()
}

fn verdict(plan: &Plan) -> RunVerdict {
    simulated(Source::Plan(plan)).verdict
}

/// Asserts that the scenario finds this anomaly within a few seeds, after a change to the plan.
fn finds(anomaly: &str, system: &str, scenario: Scenario, change: fn(&mut Values)) {
    let finding = Finding { checker: scenario.name().to_owned(), anomaly: anomaly.to_owned() };
    let is_found = |seed| {
        let plan = plan(system, scenario, seed).forged_for_test(change);
        finding.among(&verdict(&plan).checkers).next().is_some()
    };
    assert!((0..8).any(is_found), "{system} passes without {finding}");
}

#[test]
fn a_system_fails_the_scenarios_that_it_does_not_support() {
    for (anomaly, system, scenario) in [
        ("not-quiescent", "sharding", Scenario::Quiescence),
        ("not-served", "sharding", Scenario::SlowNetwork(SECOND)),
        ("not-served", "sharding", Scenario::SlowDisks(SECOND)),
        ("not-served", "raft", Scenario::EveryNodeServes),
        ("not-served", "queue", Scenario::InboundPartition),
        ("not-served", "mesh", Scenario::ControlPlaneOutage("backend")),
        ("unanswered-request", "synod", Scenario::Outage),
        ("stuck-membership", "paxos", Scenario::ShrinkAndGrow),
        ("stuck-membership", "chord", Scenario::DeadNodeRemoval),
    ] {
        finds(anomaly, system, scenario, |_| {});
    }
}

#[test]
fn a_custom_scenario_shows_a_request_that_is_not_refused() {
    const KEEPS_MEMBERS: CustomScenario = CustomScenario {
        name: "keeps-members",
        summary: "",
        steps: |nodes, _| vec![ScenarioStep::Refuse(MembershipChange::Remove(nodes[1]).body())],
    };
    finds("not-refused", "raft", Scenario::Custom(&KEEPS_MEMBERS), |_| {});
}

#[test]
fn liveness_shows_a_leader_that_changes() {
    // As if each commit began a term.
    finds("unstable-leader", "raft", Scenario::Liveness, |plan| {
        Arc::make_mut(&mut plan.system).leads = Some(|probe| probe.record().fields.get("index")?.as_u64());
    });
}

#[test]
fn failovers_show_a_system_that_tolerates_less_than_it_promises() {
    let boast: fn(&mut Values) = |plan| {
        Arc::make_mut(&mut plan.system).tolerates = Some(|setup| Ok(vec![Tolerance::up_to(3, &setup.nodes)]));
    };
    finds("unreadable", "raft", Scenario::Failover, boast);
    finds("not-served", "raft", Scenario::FailoverUnderLoad, boast);
}

#[test]
fn decommission_shows_data_that_stays_on_removed_nodes() {
    let loses_data = |seed| {
        // Nodes get no time to hand over their keys.
        let at_once = |plan: &mut Values| Arc::make_mut(&mut plan.system).settle = Duration::ZERO;
        let plan = plan("dynamo", Scenario::Decommission, seed).forged_for_test(at_once);
        verdict(&plan).class == Some(Class::Safety)
    };
    assert!((0..20).any(loses_data));
}

#[test]
fn repeated_faults_count_as_those_of_the_plan() {
    let plan = plan("paxos", Scenario::RepeatedFaults, 1);
    let injected = |plan: &Plan| verdict(plan).coverage.iter().map(|fault| fault.injected).sum::<u64>();
    assert!(injected(&plan) >= injected(&plan.with_scenarios(&[])) + 8);
}

#[test]
fn a_failover_under_load_cuts_links_while_nodes_are_down() {
    let plan =
        try_plan("queue", r#""nemesis": {"kinds": []}, "scenarios": ["failover-under-load"]"#).unwrap();
    let mut kills = 0;
    let mut cuts = 0;
    for op in simulated(Source::Plan(&plan)).history.ops() {
        kills += i32::from(op.f == "start-kill") - i32::from(op.f == "stop-kill");
        cuts += u32::from(kills > 0 && op.f == "start-partition");
    }
    assert!(cuts > 0);
}

#[test]
fn scenarios_that_cannot_run_are_refused() {
    for (system, fields, reason) in [
        ("raft", r#""nodes": 2, "scenarios": ["failover"]"#, "promises no failover"),
        ("two_phase_commit", r#""scenarios": ["failover"]"#, "unknown scenario `failover`"),
        ("raft", r#""scenarios": ["slow-disk"]"#, "did you mean `slow-disks`"),
        ("raft", r#""scenarios": ["all", "failover"]"#, "cannot be combined"),
        ("lock", r#""options": {"work": 100}, "scenarios": ["liveness"]"#, "`work` above 10 ms"),
    ] {
        assert!(try_plan(system, fields).unwrap_err().reason.contains(reason), "{fields}");
    }
}
