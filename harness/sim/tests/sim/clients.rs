//! The effects of network faults on requests and replies.

use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Counter, Disruption, FaultId, FaultKind, Link, NodeId, Outcome, Seed, TraceEvent, World,
};
use rashomon_sim::{Config, Override};
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, config};

const FAULT: FaultId = FaultId(0);
const TO_NODE: Link = Link { from: NodeId::CLIENTS, to: NodeId(1) };
const TO_CLIENTS: Link = Link { from: NodeId(1), to: NodeId::CLIENTS };

fn on(links: &[Link], rule: LinkRule) -> Disruption {
    Disruption::Links { kind: FaultKind::Isolate, links: links.to_vec(), rule }
}

/// The system promises to remember sessions, though it executes every request that arrives. Clients make one
/// attempt.
fn with_sessions(seed: u64) -> Config {
    let config = Config::new(3, Seed(seed));
    let policy = Policy { attempt: config.policy.deadline, ..config.policy };
    Config { policy, ..config }
}

fn is_timeout(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Info(reason) if reason.text == "n1: timed out")
}

#[test]
fn a_lost_request_has_no_effect_and_a_lost_reply_hides_one() {
    let cut = LinkRule { cut: true, ..LinkRule::default() };
    for (link, written) in [(TO_NODE, vec![]), (TO_CLIENTS, vec![7])] {
        let mut cluster = TestCluster::new(config(1));
        cluster.world.inject(FAULT, &on(&[link], cut)).unwrap();
        let outcome = cluster.call(1, json!({"type": "write", "value": 7}));
        assert!(is_timeout(&outcome), "{link}: {outcome:?}");
        cluster.ok(2, json!({"type": "write", "value": 8}));
        let impact = cluster.world.heal(FAULT).unwrap();
        assert!(impact.took_effect && impact.counts.get(Counter::Messages) == 1, "{link}: {impact:?}");
        assert_eq!(cluster.values(1), written, "{link}");
    }
}

#[test]
fn a_client_cannot_reach_an_isolated_node_whether_it_runs_or_not() {
    let mut cluster = TestCluster::new(config(2));
    let cut = LinkRule { cut: true, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE, TO_CLIENTS], cut)).unwrap();
    let waiting = cluster.begin(1, json!({"type": "ignore"}));
    cluster.pass(MILLISECOND);
    cluster.world.inject(FaultId(1), &Disruption::Kill { nodes: vec![NodeId(1)] }).unwrap();
    cluster.pass(100 * MILLISECOND);
    assert_eq!(
        cluster.events.len(),
        3,
        "the reset of connection {waiting} never arrives: {:?}",
        cluster.events
    );
    let outcome = cluster.call(1, json!({"type": "write", "value": 7}));
    assert!(is_timeout(&outcome), "the connection is not refused: {outcome:?}");
}

#[test]
fn a_duplicated_request_arrives_twice_and_is_answered_once() {
    let mut cluster = TestCluster::new(with_sessions(3));
    let twice = LinkRule { duplicate: 100, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE, TO_CLIENTS], twice)).unwrap();
    cluster.ok(1, json!({"type": "write", "value": 7}));
    cluster.pass(100 * MILLISECOND);
    assert!(cluster.world.heal(FAULT).unwrap().took_effect);
    assert_eq!(cluster.values(1), [7, 7]);
    let completions =
        cluster.events.iter().filter(|event| matches!(event, rashomon_core::Event::Completion { .. }));
    assert_eq!(completions.count(), 0, "`ok` has taken the only one");
}

#[test]
fn a_system_without_sessions_gets_each_request_once() {
    let mut cluster = TestCluster::new(config(3));
    let twice = LinkRule { duplicate: 100, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE, TO_CLIENTS], twice)).unwrap();
    cluster.ok(1, json!({"type": "write", "value": 7}));
    cluster.pass(100 * MILLISECOND);
    assert_eq!(cluster.values(1), [7]);
}

#[test]
fn the_answer_to_a_second_copy_helps_if_the_first_answer_is_lost() {
    let first_answer = [((TO_CLIENTS, 0), Override::Drop)];
    let mut cluster =
        TestCluster::new(Config { overrides: first_answer.into(), trace: 100, ..with_sessions(4) });
    let twice = LinkRule { duplicate: 100, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE], twice)).unwrap();
    cluster.ok(1, json!({"type": "write", "value": 7}));
    let trace = cluster.world.take_trace();
    let fates: Vec<(bool, &[String])> = trace
        .events
        .iter()
        .filter_map(|event| match event {
            TraceEvent::Request { arrives, fate, .. } | TraceEvent::Answer { arrives, fate, .. } => {
                Some((arrives.is_some(), &fate[..]))
            }
            _ => None,
        })
        .collect();
    let (duplicated, dropped) = (["duplicated".to_owned()], ["dropped".to_owned()]);
    assert_eq!(
        fates,
        [(true, &duplicated[..]), (true, &duplicated[..]), (false, &dropped[..]), (true, &[][..])]
    );
}

#[test]
fn a_refusal_of_one_copy_says_nothing_about_the_other() {
    let mut cluster = TestCluster::new(with_sessions(4));
    let twice = LinkRule { duplicate: 100, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE], twice)).unwrap();
    cluster.ok(1, json!({"type": "refuse-once", "value": 7}));
    assert_eq!(cluster.values(1), [7]);
    // Both copies are refused, so the request has no effect.
    let outcome = cluster.call(1, json!({"type": "unknown"}));
    assert!(matches!(outcome, Outcome::Fail(_)), "{outcome:?}");
    // The refusal arrives, and the answer to the second copy does not: the client must not record a definite
    // failure.
    let mut cluster = TestCluster::new(with_sessions(4));
    cluster.world.inject(FAULT, &on(&[TO_NODE], twice)).unwrap();
    cluster
        .world
        .inject(FaultId(1), &on(&[TO_CLIENTS], LinkRule { cut: true, ..LinkRule::default() }))
        .unwrap();
    assert!(is_timeout(&cluster.call(1, json!({"type": "refuse-once", "value": 7}))));
    cluster.world.heal(FaultId(1)).unwrap();
    assert_eq!(cluster.values(1), [7]);
}

#[test]
fn a_refusal_of_one_copy_does_not_hide_a_doubt_about_the_other() {
    let mut cluster = TestCluster::new(with_sessions(4));
    let twice = LinkRule { duplicate: 100, hold: Duration::from_micros(1), ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE], twice)).unwrap();
    let outcome = cluster.call(1, json!({"type": "doubt-once"}));
    assert!(
        matches!(&outcome, Outcome::Info(reason) if reason.text.starts_with("n1: it may")),
        "{outcome:?}"
    );
}

#[test]
fn requests_and_replies_can_be_late() {
    let mut cluster = TestCluster::new(config(5));
    let late = LinkRule { delay: 100 * MILLISECOND, ..LinkRule::default() };
    cluster.world.inject(FAULT, &on(&[TO_NODE, TO_CLIENTS], late)).unwrap();
    let begun = cluster.world.now();
    cluster.ok(1, json!({"type": "write", "value": 7}));
    let took = cluster.world.now().since(begun);
    assert!((200 * MILLISECOND..202 * MILLISECOND).contains(&took), "{took:?}");
    // A request that arrives after its client's timeout is still executed.
    cluster.world.heal(FAULT).unwrap();
    let later = LinkRule { delay: Duration::from_secs(2), ..LinkRule::default() };
    cluster.world.inject(FaultId(1), &on(&[TO_NODE], later)).unwrap();
    assert!(is_timeout(&cluster.call(1, json!({"type": "write", "value": 8}))));
    cluster.world.heal(FaultId(1)).unwrap();
    assert_eq!(cluster.values(1), [7]);
    cluster.pass(Duration::from_secs(2));
    assert_eq!(cluster.values(1), [7, 8]);
}

#[test]
fn faults_of_nodes_do_not_change_messages_of_clients() {
    let mut cluster = TestCluster::new(config(6));
    let links: Vec<Link> = Link::all(&NodeId::first(3)).collect();
    cluster.world.inject(FAULT, &on(&links, LinkRule { cut: true, ..LinkRule::default() })).unwrap();
    for value in 0..20 {
        cluster.ok(1, json!({"type": "write", "value": value}));
    }
    assert!(!cluster.world.heal(FAULT).unwrap().took_effect);
    let links = cluster.world.network().links;
    assert_eq!((links[&TO_NODE].sent, links[&TO_CLIENTS].delivered), (20, 20));
}
