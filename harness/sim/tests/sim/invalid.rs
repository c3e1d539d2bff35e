//! Nodes and callers that break the rules, and invalid configurations.

use std::time::Duration;

use rashomon_core::{
    AnySystem, Disruption, DurationRange, Event, FaultId, Inspection, NodeId, Outcome, Seed, Time, World,
    WorldError,
};
use rashomon_sim::{Config, SimWorld, Timing};
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, TestSystem, config};

fn cluster() -> TestCluster {
    TestCluster::new(config(1))
}

/// Makes n1 misbehave and returns the report of its crash.
fn crash(mut cluster: TestCluster, how: &str) -> String {
    let process = cluster.begin(1, json!({"type": "misbehave", "how": how}));
    cluster.pass(Duration::from_secs(2));
    let crashes = cluster.crashes();
    assert_eq!(crashes.len(), 1, "{how}: {:?}", cluster.events);
    assert_eq!(crashes[0].0, NodeId(1));
    assert_eq!(cluster.world.running(), [NodeId(2), NodeId(3)]);
    assert!(cluster.world.verify_healed().unwrap_err().to_string().contains(&crashes[0].1));
    let ends = cluster.events.iter().filter_map(|event| match event {
        Event::Completion { process: ended, outcome } if *ended == process => Some(outcome),
        _ => None,
    });
    // The other nodes continue.
    let ends: Vec<&Outcome> = ends.collect();
    assert_eq!(ends.len(), 1, "{how}: {ends:?}");
    assert_eq!(cluster.values(2), [] as [u64; 0]);
    crashes[0].1.clone()
}

#[test]
fn a_node_that_breaks_the_protocol_has_crashed() {
    let report = crash(cluster(), "panic");
    assert!(report.starts_with("it panicked at harness/sim/tests/sim/test_system.rs:"), "{report}");
    assert!(report.ends_with(": a client asked for this"), "{report}");
    assert!(crash(cluster(), "send to itself").contains("does not send to itself"));
    assert!(crash(cluster(), "send to an unknown node").contains("sends to n99"));
    assert_eq!(crash(cluster(), "reply twice"), "it answered a request twice");
    assert!(crash(cluster(), "reply with a list").contains("must be an object with a `type`"));
    assert!(crash(cluster(), "reply without a type").contains("must be an object with a `type`"));
}

#[test]
fn a_node_in_an_endless_loop_has_crashed() {
    assert!(crash(cluster(), "never return").contains("endless loop"));
    for every in [0, 1, 7] {
        let mut config = config(1);
        config.options.insert("every".to_owned(), every.into());
        let mut cluster = TestCluster::new(config);
        assert_eq!(cluster.ok(2, json!({"type": "write", "value": 5}))["type"], "ok");
        cluster.begin(1, json!({"type": "misbehave", "how": "loop"}));
        cluster.pass(Duration::from_secs(2));
        let crashes = cluster.crashes();
        assert!(crashes.len() == 1 && crashes[0].1.contains("endless loop"), "{every} ns: {crashes:?}");
        assert_eq!(cluster.values(2), [5]);
    }
}

#[test]
fn a_storm_of_messages_crashes_its_receiver() {
    let mut cluster = cluster();
    cluster.begin(1, json!({"type": "misbehave", "how": "storm"}));
    cluster.pass(Duration::from_secs(2));
    let crashes = cluster.crashes();
    assert!(matches!(&crashes[..], [(NodeId(2), report)] if report.contains("a storm")), "{crashes:?}");
}

#[test]
fn encoding_messages_finds_those_that_cannot_be_decoded() {
    let cluster = TestCluster::new(Config { through_json: true, ..config(1) });
    assert!(crash(cluster, "send NaN").contains("does not survive"));
}

#[test]
fn a_message_that_is_too_large_is_beyond_the_limits_and_no_crash() {
    let mut cluster = TestCluster::new(Config { through_json: true, ..config(1) });
    cluster.begin(1, json!({"type": "misbehave", "how": "send a large message"}));
    cluster.pass(Duration::from_secs(2));
    let is_limit =
        |event: &Event| matches!(event, Event::BeyondLimit { reason, .. } if reason.contains("too large"));
    assert!(cluster.events.iter().any(is_limit) && cluster.crashes().is_empty(), "{:?}", cluster.events);
}

#[test]
fn a_request_is_unanswered_until_its_process_ends() {
    let mut cluster = cluster();
    cluster.values(1);
    assert_eq!(cluster.world.oldest_unanswered(), None);
    cluster.begin(2, json!({"type": "ignore"}));
    cluster.pass(Duration::from_secs(5));
    let (_, node, request) = cluster.world.oldest_unanswered().expect("also after the client has given up");
    assert_eq!((node, request.as_str()), (NodeId(2), "Ignore"));
    cluster.world.inject(FaultId(0), &Disruption::Kill { nodes: vec![node] }).unwrap();
    assert_eq!(cluster.world.oldest_unanswered(), None);
}

#[test]
fn a_node_that_does_not_start_is_an_error() {
    let config = Config { bugs: vec!["no-start".to_owned()], ..config(1) };
    let error = SimWorld::start(&AnySystem::of::<TestSystem>(), config).err().unwrap();
    assert_eq!(error.to_string(), "n2: n2 never starts");
}

#[test]
fn a_node_that_does_not_restart_has_crashed() {
    let mut cluster = TestCluster::new(Config { bugs: vec!["no-restart".to_owned()], ..config(1) });
    cluster.ok(1, json!({"type": "write", "value": 1}));
    cluster.world.inject(FaultId(0), &Disruption::Restart { nodes: vec![NodeId(1)] }).unwrap();
    cluster.pass(100 * MILLISECOND);
    assert_eq!(cluster.crashes(), [(NodeId(1), "it starts only once".to_owned())]);
    cluster.world.heal(FaultId(0)).unwrap();
    assert!(cluster.world.verify_healed().is_err());
}

#[test]
fn an_invalid_configuration_is_an_error() {
    let error =
        |config: Config| SimWorld::start(&AnySystem::of::<TestSystem>(), config).err().unwrap().to_string();
    assert!(error(Config::new(0, Seed(1))).contains("0 nodes"));
    assert!(error(Config::new(1001, Seed(1))).contains("1001 nodes"));
    let timing = Timing { message: DurationRange::micros(0, 0), ..Timing::default() };
    assert!(error(Config { timing, ..config(1) }).contains("a message takes no time"));
}

#[test]
fn an_invalid_fault_is_an_error() {
    let mut cluster = cluster();
    let pause = |node| Disruption::Pause { nodes: vec![NodeId(node)] };
    for unknown in [0, 4] {
        let error = cluster.world.inject(FaultId(7), &pause(unknown)).unwrap_err();
        assert!(matches!(error, WorldError::Node { node, .. } if node == NodeId(unknown)));
    }
    cluster.world.inject(FaultId(7), &pause(1)).unwrap();
    assert!(cluster.world.inject(FaultId(7), &pause(2)).is_err());
    cluster.world.heal(FaultId(7)).unwrap();
    assert!(cluster.world.inject(FaultId(7), &pause(2)).is_err(), "a fault id can be used only once");
    assert_eq!(cluster.world.heal(FaultId(8)).unwrap(), rashomon_core::Impact::default());
}

#[test]
fn an_invalid_request_fails() {
    let mut cluster = cluster();
    for (body, code) in
        [(json!({"type": "grow"}), "(10)"), (json!({"type": "write"}), "(12)"), (json!({"value": 1}), "(12)")]
    {
        let outcome = cluster.call(1, body);
        assert!(matches!(&outcome, Outcome::Fail(reason) if reason.text.contains(code)), "{outcome:?}");
    }
}

#[test]
fn time_stands_still_if_nothing_can_happen() {
    let mut cluster = cluster();
    while cluster.world.poll(Time::MAX).is_some() {}
    assert_eq!(cluster.world.now(), Time::ZERO);
}

#[test]
fn a_panic_during_boot_does_not_end_the_harness() {
    let config = Config { bugs: vec!["boot-panics".to_owned()], ..config(1) };
    let Err(error) = SimWorld::start(&AnySystem::of::<TestSystem>(), config) else { panic!("it started") };
    assert!(error.to_string().contains("it panicked at "), "{error}");
}
