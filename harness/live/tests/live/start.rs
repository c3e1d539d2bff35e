//! Starting a cluster, and nodes that do not start.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use rashomon_core::{Disruption, NodeId, World, WorldError};
use rashomon_live::{Config, LiveWorld};
use serde_json::json;

use crate::support::{self, TestCluster, is_alive};

tests![
    five_processes_serve,
    two_clusters_run_side_by_side,
    a_node_that_ends_at_the_start_is_reported_with_its_log,
    invalid_output_at_the_start_is_an_error,
    a_node_that_is_not_ready_in_time_is_an_error,
    an_impossible_configuration_is_an_error,
    a_node_ends_if_its_harness_has_ended: check_loopback,
    a_node_ends_with_its_standard_input: check_loopback,
];

fn five_processes_serve() {
    let mut cluster = TestCluster::start(5);
    let pids: std::collections::BTreeSet<i32> = cluster.world.pids().into_values().collect();
    assert_eq!(pids.len(), 5);
    let me = std::process::id().cast_signed();
    let my_group = rustix::process::getpgrp();
    for node in 1..=5 {
        cluster.ok(node, &json!({"type": "ping_all"}));
        assert!(pids.iter().all(|pid| *pid != me && is_alive(*pid)));
    }
    for pid in &pids {
        let group = rustix::process::getpgid(rustix::process::Pid::from_raw(*pid)).unwrap();
        assert_ne!(group, my_group, "Ctrl-C would reach the nodes");
    }
    cluster.world.verify_healed().unwrap();
    cluster.world.shutdown().unwrap();
    assert!(!pids.into_iter().any(is_alive));
}

fn two_clusters_run_side_by_side() {
    let (mut one, mut two) = (TestCluster::start(3), TestCluster::start(3));
    one.ok(1, &json!({"type": "write", "value": "one"}));
    two.ok(1, &json!({"type": "write", "value": "two"}));
    one.ok(2, &json!({"type": "ping_all"}));
    two.ok(2, &json!({"type": "ping_all"}));
    assert_eq!((one.log(1), two.log(1)), (vec!["one".to_owned()], vec!["two".to_owned()]));
}

/// The error of a cluster whose nodes run this program.
fn error(system: &str, change: impl FnOnce(&mut Config)) -> WorldError {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config { system: system.to_owned(), ..support::config(2, dir.path()) };
    change(&mut config);
    LiveWorld::start(config).expect_err("the cluster started")
}

fn a_node_that_ends_at_the_start_is_reported_with_its_log() {
    let text = error("exits", |_| {}).to_string();
    assert!(text.contains("exited with status 3") && text.contains("the disk is missing"), "{text}");
}

fn invalid_output_at_the_start_is_an_error() {
    let text = error("prints-text", |_| {}).to_string();
    assert!(text.contains("`hello, world`"), "{text}");
}

fn a_node_that_is_not_ready_in_time_is_an_error() {
    let error = self::error("never-ready", |config| config.ready_timeout = Duration::from_millis(300));
    let text = error.to_string();
    assert!(matches!(error, WorldError::Node { .. }));
    assert!(text.contains("not ready within 300ms") && text.contains("still starting"), "{text}");
}

fn an_impossible_configuration_is_an_error() {
    let missing = error("test", |config| config.executable = PathBuf::from("/no/such/program"));
    assert!(matches!(missing, WorldError::Io { .. }), "{missing}");
    assert!(missing.to_string().contains("spawning n1"), "{missing}");
    let many = error("test", |config| config.nodes = 101).to_string();
    assert!(many.contains("1 to 100"), "{many}");
    let none = error("test", |config| config.nodes = 0).to_string();
    assert!(none.contains("1 to 100"), "{none}");
}

fn a_node_ends_if_its_harness_has_ended() {
    // The configuration names another process as the parent, as if the harness had already ended.
    let mut cluster = TestCluster::start(1);
    cluster.ok(1, &json!({"type": "echo", "value": 1}));
    let path = cluster.dir.path().join("nodes/n1/config.json");
    let text = std::fs::read_to_string(&path).unwrap();
    let me = format!("\"parent\": {}", std::process::id());
    assert!(text.contains(&me), "{text}");
    let config = cluster.dir.path().join("orphan.json");
    std::fs::write(&config, text.replace(&me, "\"parent\": 1")).unwrap();
    let output = std::process::Command::new("/proc/self/exe")
        .args(["node", "test", "--config"])
        .arg(&config)
        .output()
        .unwrap();
    assert!(!output.status.success());
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("is not the parent of this process any more"), "{log}");
    assert_eq!(cluster.world.running(), [NodeId(1)]);
}

fn a_node_ends_with_its_standard_input() {
    let mut cluster = TestCluster::start(1);
    // The other process needs its addresses.
    cluster.inject(&Disruption::Kill { nodes: vec![NodeId(1)] });
    let mut node = std::process::Command::new("/proc/self/exe")
        .args(["node", "test", "--config"])
        .arg(cluster.dir.path().join("nodes/n1/config.json"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(node.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == r#"{"report":"ready"}"#));
    drop(node.stdin.take());
    assert!(node.wait().unwrap().success());
}
