//! The rules that follow from a plan.

use std::sync::Arc;

use rashomon_core::{AnySystem, BootError, Invariant, Node, Protocol, Scenario, Setup, SystemInfo};
use rashomon_plan::{
    AdaptiveOptions, Measure, Nemesis, Pacing, Plan, PlanFile, Random, Request, System, SystemKind,
};

use super::*;

const SYSTEM: SystemInfo = SystemInfo { name: "kv", workloads: &["register"], ..SystemInfo::DEFAULT };

/// The default plan for an exercise of Maelstrom.
fn plan(info: &SystemInfo) -> Plan {
    let system = Some(Arc::new(System::new(SystemKind::Service, info)));
    let flags = PlanFile { system: Some(info.name.to_owned()), ..PlanFile::default() };
    Request::new(flags).with_system(system).resolve_or(1).unwrap()
}

fn with_faults(random: Random) -> Plan {
    plan(&SYSTEM).forged_for_test(|new| {
        Arc::make_mut(&mut new.system).roles[0].operational_faults.clone_from(&random.kinds);
        new.nemesis = Nemesis::Random(random);
    })
}

fn rules(plan: &Plan) -> Rules {
    Rules::of(plan, &[], &[])
}

#[test]
fn the_guarantees_follow_from_the_system_and_the_selected_trials() {
    let guarantees = rules(&plan(&SystemInfo { settle: SECOND * 2, ..SYSTEM })).guarantees;
    assert!(guarantees.is_black_box && !guarantees.may_avoid_faults && !guarantees.is_selection);
    assert_eq!(guarantees.recovery_time, SECOND * 12);
    let pacing =
        Pacing::Adaptive(AdaptiveOptions { only: vec!["kill".into()], ..AdaptiveOptions::default() });
    assert!(rules(&with_faults(Random { pacing, ..Random::default() })).guarantees.is_selection);
}

#[test]
fn a_process_may_restart_in_a_scenario_or_under_a_fault_that_can_end_it() {
    let plan = |kind| with_faults(Random { kinds: vec![kind], ..Random::default() });
    for (kind, may_restart) in
        [(FaultKind::Pause, false), (Kill, true), (FaultKind::Reset, true), (custom("compact"), true)]
    {
        assert_eq!(rules(&plan(kind)).may_restart, may_restart, "{kind}");
    }
    assert!(
        rules(&plan(FaultKind::Pause).forged_for_test(|new| new.scenarios = vec![Scenario::Failover]))
            .may_restart
    );
}

#[test]
fn clients_should_stop_at_a_time_limit_that_the_user_has_set_unless_the_run_is_measured() {
    for (is_set, is_measured, has_limit) in [(true, false, true), (false, false, false), (true, true, false)]
    {
        let measure = is_measured.then(Measure::default);
        let plan = plan(&SYSTEM)
            .forged_for_test(|new| (new.measure, new.clocks.is_time_limit_set) = (measure, is_set));
        assert_eq!(rules(&plan).time_limit.is_some(), has_limit);
    }
}

#[test]
fn an_anomaly_may_be_known_if_an_entry_has_its_name_and_an_earlier_fault() {
    let entry = rashomon_plan::KnownEntry { fault: Some(Kill), ..known("lost") };
    let rules = Rules { known: vec![entry], ..Rules::default() };
    for (anomaly, fault, may_be_known) in [
        (Some("lost"), Kill, true),
        (None, Kill, true),
        (Some("stale"), Kill, false),
        (Some("lost"), FaultKind::Pause, false),
    ] {
        assert_eq!(rules.may_be_known(anomaly, |kind| kind == fault), may_be_known, "{anomaly:?}, {fault}");
    }
}

#[test]
fn the_roles_of_a_program_have_their_stored_numbers_of_nodes() {
    let roles = vec![("db".into(), 2), ("cache".into(), 0), ("api".into(), 2)];
    let roles = Rules { is_program: true, roles, ..Rules::default() }.program_roles().unwrap();
    let sizes = roles.iter().map(|(role, nodes)| (role.at_least, nodes.len(), role.at_most));
    assert_eq!(sizes.collect::<Vec<_>>(), [(2, 2, 2), (0, 0, 0), (2, 2, 2)]);
}

/// A system whose nodes do nothing.
struct Idle;

impl Protocol for Idle {
    type Message = ();
    type Timer = ();
    type Record = ();
    type Request = ();
    type Reply = ();
    type Probe = ();
}

impl Node<Idle> for Idle {}

impl rashomon_core::System for Idle {
    type Protocol = Idle;

    fn info() -> SystemInfo {
        SYSTEM
    }

    fn boot(_: &Setup, _: Vec<()>) -> Result<Box<dyn Node<Idle>>, BootError> {
        Ok(Box::new(Idle))
    }

    fn invariants() -> Vec<Invariant<()>> {
        ["safe", "timely"].map(|name| Invariant::new(name, "", |_, _, ()| Ok(()))).into()
    }
}

#[test]
fn the_invariants_that_a_run_does_not_check_are_skipped() {
    let system = Arc::new(System::new(SystemKind::Reference(AnySystem::of::<Idle>()), &SYSTEM));
    let checked = &system.invariants()[..1];
    assert_eq!(
        Rules::of(&plan(&SYSTEM).forged_for_test(|new| new.system = system), &[], checked).skipped_invariants,
        ["timely"]
    );
}
