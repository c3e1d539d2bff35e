//! Kills, restarts, pauses and crashes.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddrV4, TcpStream};

use rashomon_core::client::Outcome;
use rashomon_core::{Counter, Disruption, Event, FaultId, NodeId, Value, World};
use serde_json::json;

use crate::support::{TestCluster, is_alive, kill_harness, nodes, state};

tests![
    a_killed_node_starts_again_with_its_log,
    a_kill_has_no_effect_if_nothing_needs_the_node,
    a_kill_takes_effect_if_a_message_needs_the_node,
    a_node_killed_by_two_faults_starts_when_both_are_healed,
    a_restarted_node_has_another_process,
    a_paused_node_stops_and_continues,
    pausing_a_dead_node_does_nothing,
    a_paused_node_can_be_killed,
    a_node_that_panics_has_crashed_and_stays_down,
    invalid_output_is_reported_and_the_node_continues,
    a_fault_on_an_unknown_node_is_an_error,
    a_killed_harness_leaves_no_process: check_loopback,
];

fn kill(numbers: &[u16]) -> Disruption {
    Disruption::Kill { nodes: nodes(numbers) }
}

fn pause(numbers: &[u16]) -> Disruption {
    Disruption::Pause { nodes: nodes(numbers) }
}

fn a_killed_node_starts_again_with_its_log() {
    let mut cluster = TestCluster::start(3);
    let pid = cluster.world.pids()[&NodeId(2)];
    cluster.ok(2, &json!({"type": "write", "value": "kept"}));
    let fault = cluster.inject(&kill(&[2]));
    assert!(!is_alive(pid));
    assert_eq!(cluster.world.running(), nodes(&[1, 3]));
    // The dead node refuses the connection, so the client tries the next node.
    let outcome = cluster.call(2, &json!({"type": "echo", "value": 1}));
    assert!(matches!(outcome, Outcome::Ok(NodeId(3), _)), "{outcome:?}");
    assert!(cluster.world.verify_healed().is_err());
    let impact = cluster.heal(fault);
    assert_eq!(
        (impact.took_effect, impact.counts.get(Counter::Processes), impact.counts.get(Counter::LostBytes)),
        (true, 1, 0)
    );
    assert_eq!(cluster.heal(fault), impact, "healing twice is harmless");
    cluster.world.verify_healed().unwrap();
    assert_eq!(cluster.log(2), ["kept"]);
    assert_ne!(cluster.world.pids()[&NodeId(2)], pid);
}

fn a_kill_has_no_effect_if_nothing_needs_the_node() {
    let mut cluster = TestCluster::start(2);
    cluster.ok(1, &json!({"type": "echo", "value": 1}));
    let fault = cluster.inject(&kill(&[2]));
    let impact = cluster.heal(fault);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Processes)), (false, 0));
    cluster.world.verify_healed().unwrap();
}

fn a_kill_takes_effect_if_a_message_needs_the_node() {
    let mut cluster = TestCluster::start(3);
    let fault = cluster.inject(&kill(&[2]));
    cluster.ok(1, &json!({"type": "broadcast", "value": "news"}));
    cluster.received(3, "news");
    cluster.until("carried", |cluster| {
        let link = rashomon_core::Link { from: NodeId(1), to: NodeId(2) };
        cluster.world.network().unwrap().links[&link].sent == 1
    });
    let impact = cluster.heal(fault);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Processes)), (true, 1));
}

fn a_node_killed_by_two_faults_starts_when_both_are_healed() {
    let mut cluster = TestCluster::start(2);
    let (first, second) = (cluster.inject(&kill(&[2])), cluster.inject(&kill(&[1, 2])));
    cluster.heal(first);
    assert!(cluster.world.running().is_empty());
    cluster.heal(second);
    assert_eq!(cluster.world.running(), nodes(&[1, 2]));
    cluster.world.verify_healed().unwrap();
    cluster.ok(2, &json!({"type": "ping_all"}));
}

fn a_restarted_node_has_another_process() {
    let mut cluster = TestCluster::start(2);
    let pid = cluster.world.pids()[&NodeId(1)];
    // A request waits for the node, so the fault takes effect.
    let pending = cluster.begin(1, &json!({"type": "ignore"}));
    let fault = cluster.inject(&Disruption::Restart { nodes: nodes(&[1]) });
    assert_ne!(cluster.world.pids()[&NodeId(1)], pid);
    let outcome = cluster.outcome(pending);
    assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
    cluster
        .world
        .heal(fault)
        .map(|impact| assert_eq!((impact.took_effect, impact.counts.get(Counter::Processes)), (true, 1)))
        .unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.ok(1, &json!({"type": "ping_all"}));
}

fn a_paused_node_stops_and_continues() {
    let mut cluster = TestCluster::start(3);
    cluster.ok(2, &json!({"type": "echo", "value": 1}));
    let pid = cluster.world.pids()[&NodeId(2)];
    let fault = cluster.inject(&pause(&[2]));
    assert_eq!(state(pid), Some('T'));
    assert_eq!(cluster.world.running(), nodes(&[1, 3]));
    // The client is connected and gets no reply, so the outcome is unknown.
    let outcome = cluster.call(2, &json!({"type": "write", "value": "late"}));
    assert!(matches!(&outcome, Outcome::Info(reason) if reason.text.contains("timed out")), "{outcome:?}");
    assert!(cluster.world.verify_healed().is_err());
    let impact = cluster.heal(fault);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Processes)), (true, 1));
    assert_eq!(cluster.world.pids()[&NodeId(2)], pid);
    cluster.world.verify_healed().unwrap();
    // An op with an unknown outcome may still take effect, and this one does.
    cluster.until("written", |cluster| cluster.log(2) == ["late"]);
}

fn pausing_a_dead_node_does_nothing() {
    let mut cluster = TestCluster::start(2);
    let killed = cluster.inject(&kill(&[2]));
    let paused = cluster.inject(&pause(&[2]));
    cluster.heal(killed);
    assert_eq!(cluster.world.running(), nodes(&[1, 2]));
    assert!(!cluster.heal(paused).took_effect);
    cluster.world.verify_healed().unwrap();
}

fn a_paused_node_can_be_killed() {
    let mut cluster = TestCluster::start(2);
    let paused = cluster.inject(&pause(&[2]));
    let killed = cluster.inject(&kill(&[2]));
    assert_eq!(cluster.world.running(), nodes(&[1]));
    // This request misses the node because of the kill, not because of the pause.
    cluster.call(2, &json!({"type": "echo", "value": 1}));
    assert!(!cluster.heal(paused).took_effect);
    assert_eq!(cluster.world.running(), nodes(&[1]));
    assert!(cluster.heal(killed).took_effect);
    cluster.world.verify_healed().unwrap();
    cluster.ok(2, &json!({"type": "ping_all"}));
}

fn a_node_that_panics_has_crashed_and_stays_down() {
    let mut cluster = TestCluster::start(2);
    let outcome = cluster.call(2, &json!({"type": "panic"}));
    assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
    let report = cluster.wait("crash", |event| match event {
        Event::Crash { node: NodeId(2), report } => Some(report.clone()),
        _ => None,
    });
    assert!(
        report.contains("exited with status 101") && report.contains("a client asked for this panic"),
        "{report}"
    );
    assert!(report.contains("panicked at harness/live/tests/live/test_system.rs:"), "{report}");
    assert_eq!(cluster.world.running(), nodes(&[1]));
    let fault = cluster.inject(&kill(&[2]));
    assert!(!cluster.heal(fault).took_effect);
    assert_eq!(cluster.world.running(), nodes(&[1]));
    let error = cluster.world.verify_healed().unwrap_err().to_string();
    assert!(error.contains("a client asked for this panic"), "{error}");
    let log = std::fs::read_to_string(cluster.dir.path().join("nodes/n2/stderr.log")).unwrap();
    assert!(log.contains("a client asked for this panic"), "{log}");
}

fn invalid_output_is_reported_and_the_node_continues() {
    let mut cluster = TestCluster::start(2);
    cluster.ok(1, &json!({"type": "print"}));
    let line = cluster.wait("invalid output", |event| match event {
        Event::InvalidOutput { node: NodeId(1), line } => Some(line.clone()),
        _ => None,
    });
    assert_eq!(line, "a debug message");
    cluster.world.verify_healed().unwrap();
}

fn a_fault_on_an_unknown_node_is_an_error() {
    let mut cluster = TestCluster::start(1);
    let error = cluster.world.inject(FaultId(1), &kill(&[9])).unwrap_err().to_string();
    assert!(error.contains("n9"), "{error}");
    cluster.world.verify_healed().unwrap();
}

fn a_killed_harness_leaves_no_process() {
    let mut addresses: Vec<SocketAddrV4> = Vec::new();
    kill_harness("harness", |_, line| {
        let printed: Value = serde_json::from_str(line).unwrap();
        let pids: Vec<i32> =
            printed["pids"].as_object().unwrap().values().map(|pid| pid.as_i64().unwrap() as i32).collect();
        addresses = serde_json::from_value(printed["addresses"].clone()).unwrap();
        assert_eq!((pids.len(), addresses.len()), (5, 5));
        assert!(addresses.iter().all(|address| TcpStream::connect(address).is_ok()));
        // One node is blocked, so that it cannot end by itself when its standard input ends.
        let mut stream = TcpStream::connect(addresses[0]).unwrap();
        stream.write_all(b"{\"type\":\"echo\",\"value\":1}\n{\"type\":\"hang\"}\n").unwrap();
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).unwrap();
        assert!(line.contains("echo_ok"), "{line}");
        pids
    });
    assert!(addresses.iter().all(|address| TcpStream::connect(address).is_err()));
}
