//! Links like TCP.

use rashomon_core::switch::LinkRule;
use rashomon_core::{Disruption, FaultActions, FaultId, FaultKind, Link, NodeId, World};
use rashomon_sim::Config;
use serde_json::json;

use crate::test_system::{MILLISECOND, TcpSystem, TestCluster, config};

fn cluster() -> TestCluster {
    let mut cluster = TestCluster::of::<TcpSystem>(Config { nodes: 2, through_json: true, ..config(1) });
    cluster.pass(10 * MILLISECOND);
    cluster
}

fn send(cluster: &mut TestCluster, text: &str) {
    cluster.ok(1, json!({"type": "send", "to": 2, "text": text}));
}

fn disturb(cluster: &mut TestCluster, kind: FaultKind, rule: LinkRule) {
    let links = Link::all(cluster.world.nodes()).collect();
    cluster.world.inject(FaultId(1), &Disruption::Links { kind, links, rule }).unwrap();
}

fn received(cluster: &mut TestCluster) -> Vec<String> {
    cluster.pass(10_000 * MILLISECOND);
    let probes = cluster.probes("received");
    probes.iter().map(|(_, _, probe)| probe.fields["text"].as_str().unwrap().to_owned()).collect()
}

fn notified(cluster: &TestCluster) -> Vec<u16> {
    let mut nodes: Vec<u16> = cluster.probes("reconnected").iter().map(|(_, node, _)| node.0).collect();
    nodes.sort_unstable();
    nodes
}

#[test]
fn messages_of_any_size_arrive_in_order_and_once_on_a_bad_network() {
    let mut cluster = cluster();
    disturb(
        &mut cluster,
        FaultKind::Reorder,
        LinkRule { loss: 3, duplicate: 30, reorder: 30, ..LinkRule::default() },
    );
    let mut texts: Vec<String> = (0..100).map(|number| number.to_string()).collect();
    // Quotes grow most in JSON, and a segment must not end inside a character.
    texts[30] = "\"".repeat(100_000);
    texts[60] = "€".repeat(1 << 20);
    for text in &texts {
        send(&mut cluster, text);
    }
    assert!(received(&mut cluster) == texts, "{:?}", cluster.crashes());
    assert!(notified(&cluster).is_empty());
}

#[test]
fn a_short_partition_delays_messages_and_a_long_one_breaks_the_connection() {
    for (length, texts, nodes) in [(500, &["during", "after"][..], &[][..]), (1500, &["after"], &[1, 2])] {
        let mut cluster = cluster();
        disturb(&mut cluster, FaultKind::Partition, LinkRule { cut: true, ..LinkRule::default() });
        send(&mut cluster, "during");
        cluster.pass(length * MILLISECOND);
        cluster.world.heal(FaultId(1)).unwrap();
        cluster.pass(100 * MILLISECOND);
        send(&mut cluster, "after");
        assert_eq!(received(&mut cluster), texts);
        assert_eq!(notified(&cluster), nodes);
    }
}

#[test]
fn a_restart_breaks_the_connection() {
    let mut cluster = cluster();
    cluster.world.kill_process(NodeId(2), false).unwrap();
    send(&mut cluster, "to the old process");
    cluster.world.start_process(NodeId(2)).unwrap();
    cluster.pass(100 * MILLISECOND);
    send(&mut cluster, "to the new process");
    assert_eq!(received(&mut cluster), ["to the new process"]);
    assert_eq!(notified(&cluster), [1, 2]);
}
