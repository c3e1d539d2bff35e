//! Messages between nodes.

use std::net::UdpSocket;
use std::time::Duration;

use rashomon_core::client::Outcome;
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    AnySystem, Counter, Event, FaultActions, FaultKind, Link, NodeId, TraceEvent, Value, World,
};
use rashomon_live::NodeCounters;
use rashomon_live::Tracer;
use serde_json::json;

use crate::support::{TestCluster, around, isolate};

tests![
    a_partition_blocks_messages_until_it_is_healed,
    a_damaged_message_is_a_lost_message,
    a_duplicated_message_arrives_twice,
    a_delayed_message_is_overtaken,
    messages_of_other_programs_are_dropped: check_loopback,
    a_message_that_is_too_large_is_beyond_the_limits,
    a_connection_carries_megabytes_in_order,
    a_restart_breaks_a_connection,
    the_trace_has_the_fate_of_each_message,
    a_node_sends_its_full_state_again_after_a_gap,
];

const ONE_TO_TWO: Link = Link { from: NodeId(1), to: NodeId(2) };

fn a_partition_blocks_messages_until_it_is_healed() {
    let mut cluster = TestCluster::start(3);
    let cut = cluster.inject(&isolate(1, 3));
    let outcome = cluster.call(1, &json!({"type": "ping_all"}));
    assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
    // The partition affects neither clients nor messages between the other nodes.
    cluster.ok(1, &json!({"type": "echo", "value": 1}));
    cluster.ok(2, &json!({"type": "broadcast", "value": "hello"}));
    cluster.received(3, "hello");
    assert!(cluster.world.verify_healed().is_err());
    let impact = cluster.heal(cut);
    assert!(impact.took_effect && impact.counts.get(Counter::Messages) >= 3, "{impact:?}");
    cluster.world.verify_healed().unwrap();
    cluster.ok(1, &json!({"type": "ping_all"}));
    let received = |event: &Event| matches!(event, Event::Probe { node: NodeId(1), probe, .. } if probe.record().probe == "received");
    assert!(!cluster.events.iter().any(received), "a message crossed the partition");
    let links = cluster.world.network().unwrap().links;
    assert_eq!((links[&ONE_TO_TWO].sent, links[&ONE_TO_TWO].cut), (2, 1), "{:?}", links[&ONE_TO_TWO]);
}

/// The current counters of a node.
fn counters(cluster: &mut TestCluster, node: u16) -> NodeCounters {
    cluster.world.verify_healed().unwrap();
    cluster.world.network().unwrap().nodes[&NodeId(node)]
}

fn a_damaged_message_is_a_lost_message() {
    let mut cluster = TestCluster::start(2);
    let rule = LinkRule { corrupt: 100, ..LinkRule::default() };
    let fault = cluster.inject(&around(1, 2, FaultKind::Corrupt, rule));
    for _ in 0..20 {
        cluster.ok(1, &json!({"type": "broadcast", "value": "damaged"}));
    }
    cluster.until("forwarded", |cluster| cluster.world.network().unwrap().links[&ONE_TO_TWO].corrupted == 20);
    let impact = cluster.heal(fault);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Messages)), (true, 20));
    cluster.ok(1, &json!({"type": "broadcast", "value": "whole"}));
    cluster.received(2, "whole");
    let counters = counters(&mut cluster, 2);
    // The kernel of a machine with its own network drops a damaged packet before the node sees it.
    let network = cluster.world.network().unwrap();
    let machine = network.machines.get(&NodeId(2)).copied().unwrap_or_default();
    let damaged = counters.damaged + machine.damaged + network.links[&ONE_TO_TWO].kernel_dropped;
    assert_eq!((damaged, counters.received), (20, 1), "{counters:?} {machine:?}");
    assert!(
        !cluster
            .events
            .iter()
            .any(|event| matches!(event, Event::Crash { .. } | Event::InvalidOutput { .. }))
    );
}

fn a_duplicated_message_arrives_twice() {
    let mut cluster = TestCluster::start(2);
    let rule = LinkRule { duplicate: 100, ..LinkRule::default() };
    let fault = cluster.inject(&around(1, 2, FaultKind::Duplicate, rule));
    cluster.ok(1, &json!({"type": "broadcast", "value": "echo"}));
    cluster.received(2, "echo");
    cluster.received(2, "echo");
    assert!(cluster.heal(fault).took_effect);
    assert_eq!(counters(&mut cluster, 2).received, 2);
}

fn a_delayed_message_is_overtaken() {
    let mut cluster = TestCluster::start(2);
    let rule = LinkRule { delay: Duration::from_millis(200), ..LinkRule::default() };
    let fault = cluster.inject(&around(1, 2, FaultKind::Delay, rule));
    cluster.ok(1, &json!({"type": "broadcast", "value": "slow"}));
    cluster.until("forwarded", |cluster| cluster.world.network().unwrap().links[&ONE_TO_TWO].delayed == 1);
    assert!(cluster.heal(fault).took_effect);
    cluster.ok(1, &json!({"type": "broadcast", "value": "fast"}));
    cluster.received(2, "slow");
    let fast = |event: &Event| matches!(event, Event::Probe { probe, .. } if probe.record().fields.get("value") == Some(&json!("fast")));
    assert!(cluster.events.iter().any(fast), "the slow message came first");
}

/// Encodes a frame, independently of the code under test.
fn frame(run: u64, from: u16, to: u16, incarnation: u32, payload: &[u8]) -> Vec<u8> {
    let mut frame = b"RSHM\x01".to_vec();
    frame.extend_from_slice(&from.to_be_bytes());
    frame.extend_from_slice(&to.to_be_bytes());
    frame.extend_from_slice(&incarnation.to_be_bytes());
    frame.extend_from_slice(&run.to_be_bytes());
    frame.extend_from_slice(payload);
    let checksum = crc32c::crc32c(&frame);
    frame.extend_from_slice(&checksum.to_be_bytes());
    frame
}

fn messages_of_other_programs_are_dropped() {
    let mut cluster = TestCluster::start(3);
    let config = std::fs::read(cluster.dir.path().join("nodes/n2/config.json")).unwrap();
    let config: Value = serde_json::from_slice(&config).unwrap();
    let run = config["run"].as_u64().unwrap();
    let peer = &config["peers"][0];
    assert_eq!(peer["node"], "n1");
    let listen = peer["listen"].as_str().unwrap();
    let other = UdpSocket::bind("127.0.0.1:0").unwrap();
    let text = br#"{"text":"unwanted"}"#;
    other.send_to(&frame(run ^ 1, 1, 2, 1, text), listen).unwrap();
    other.send_to(&frame(run, 3, 2, 1, text), listen).unwrap();
    other.send_to(&frame(run, 1, 3, 1, text), listen).unwrap();
    other.send_to(b"GET / HTTP/1.1", listen).unwrap();
    // A frame that is correct in every respect is accepted.
    other.send_to(&frame(run, 1, 2, 1, br#"{"text":"accepted"}"#), listen).unwrap();
    cluster.received(2, "accepted");
    let counted = counters(&mut cluster, 2);
    assert_eq!((counted.foreign, counted.misaddressed, counted.damaged), (1, 2, 1), "{counted:?}");
    // A frame of an earlier incarnation is counted as stale, and delivered like any late message.
    other.send_to(&frame(run, 1, 2, 0, br#"{"text":"late"}"#), listen).unwrap();
    cluster.received(2, "late");
    cluster.until("counted", |cluster| counters(cluster, 2).stale == 1);
    // The relay accepts only messages of the node to which the socket belongs.
    let relay = peer["address"].as_str().unwrap();
    other.send_to(&frame(run, 2, 1, 1, text), relay).unwrap();
    cluster.until("counted", |cluster| cluster.world.network().unwrap().strays == 1);
    assert!(!cluster.events.iter().any(|event| format!("{event:?}").contains("unwanted")));
}

fn a_message_that_is_too_large_is_beyond_the_limits() {
    let mut cluster = TestCluster::start(2);
    cluster.begin(1, &json!({"type": "broadcast", "value": "x".repeat(9000)}));
    let reason = cluster.wait("the limit", |event| match event {
        Event::BeyondLimit { node: NodeId(1), reason } => Some(reason.clone()),
        _ => None,
    });
    assert!(reason.contains("too large for a frame"), "{reason}");
}

fn connected_pair() -> TestCluster {
    let mut cluster = TestCluster::with(2, |config| {
        "tcp".clone_into(&mut config.system);
        config.policy = config.policy.times(20);
    });
    cluster.ok(1, &json!({"type": "ping_all"}));
    cluster
}

/// Waits for the next probe of this name from a node, and returns one of its fields.
fn next_probe(cluster: &mut TestCluster, from: u16, name: &str, field: &str) -> Value {
    cluster.wait(name, |event| match event {
        Event::Probe { node, probe, .. } if node.0 == from && probe.record().probe == name => {
            Some(probe.record().fields[field].clone())
        }
        _ => None,
    })
}

fn a_connection_carries_megabytes_in_order() {
    let mut cluster = connected_pair();
    let rule = LinkRule { duplicate: 30, reorder: 30, ..LinkRule::default() };
    cluster.inject(&around(1, 2, FaultKind::Reorder, rule));
    let sizes = [1, 2, 3, 2 << 20, 4, 5, 6];
    for bytes in sizes {
        cluster.ok(1, &json!({"type": "broadcast_large", "bytes": bytes}));
    }
    for bytes in sizes {
        assert_eq!(next_probe(&mut cluster, 2, "received", "value"), bytes.to_string());
    }
}

fn a_restart_breaks_a_connection() {
    let mut cluster = connected_pair();
    cluster.world.kill_process(NodeId(2), false).unwrap();
    cluster.ok(1, &json!({"type": "broadcast", "value": "to the old process"}));
    cluster.world.start_process(NodeId(2)).unwrap();
    assert_eq!(next_probe(&mut cluster, 1, "reconnected", "peer"), "n2");
    assert_eq!(next_probe(&mut cluster, 2, "reconnected", "peer"), "n1");
    cluster.ok(1, &json!({"type": "broadcast", "value": "to the new process"}));
    assert_eq!(next_probe(&mut cluster, 2, "received", "value"), "to the new process");
}

fn traced_pair() -> (TestCluster, Tracer) {
    let tracer = Tracer::new(Some(AnySystem::of::<crate::test_system::TestSystem>()));
    (TestCluster::with(2, |config| config.tracer = tracer.clone()), tracer)
}

fn a_node_sends_its_full_state_again_after_a_gap() {
    let (mut cluster, tracer) = traced_pair();
    let is_state =
        |event: &TraceEvent| matches!(event, TraceEvent::State { node: NodeId(1), full: true, .. });
    assert!(tracer.take(true).iter().any(is_state));
    (0..30_000).for_each(|_| tracer.record(TraceEvent::log(cluster.world.now(), NodeId(1), "")));
    cluster.ok(1, &json!({"type": "read"}));
    let mut events = Vec::new();
    cluster.until("a state", |_| {
        events.extend(tracer.take(false));
        events.iter().any(is_state)
    });
    assert!(
        events.iter().any(|event| matches!(event, TraceEvent::Gap { dropped, .. } if dropped["request"] > 0))
    );
}

fn the_trace_has_the_fate_of_each_message() {
    let (mut cluster, tracer) = traced_pair();
    let cut = cluster.inject(&isolate(1, 2));
    cluster.ok(1, &json!({"type": "broadcast", "value": "cut"}));
    cluster.until("forwarded", |cluster| cluster.world.network().unwrap().links[&ONE_TO_TWO].cut == 1);
    cluster.heal(cut);
    cluster.ok(1, &json!({"type": "broadcast", "value": "through"}));
    cluster.received(2, "through");
    let kill = cluster.inject(&rashomon_core::Disruption::Kill { nodes: vec![NodeId(2)] });
    cluster.ok(1, &json!({"type": "broadcast", "value": "missed"}));
    cluster.until("forwarded", |cluster| cluster.world.network().unwrap().links[&ONE_TO_TWO].sent == 3);
    cluster.heal(kill);
    assert_eq!(cluster.world.shutdown().unwrap().links[&ONE_TO_TWO].delivered, 2);
    let mut events: Vec<Value> = tracer.take(true).iter().map(|event| json!(event)).collect();
    events.retain(|event| event["link"] == json!(ONE_TO_TWO));
    let [cut, through, _, missed] = &events[..] else { panic!("{events:?}") };
    assert_eq!(json!([cut["kind"], cut["fate"], cut["arrivals"]]), json!(["text", ["cut"], []]));
    assert_eq!(json!([through["fate"], through["arrivals"]]), json!([null, [through["at"]]]));
    assert!(through["text"].as_str().unwrap().contains("through"));
    assert_eq!(json!([missed["what"], missed["sequence"]]), json!(["undelivered", 2]));
}
