//! The logs of nodes under kills, power failures and slow disks.

use std::path::PathBuf;
use std::time::Duration;

use rashomon_core::{Counter, Disruption, Event, NodeId, World};
use serde_json::json;

use crate::support::{TestCluster, nodes};

tests![
    a_power_failure_loses_only_what_was_not_synced,
    a_later_step_waits_for_an_earlier_record,
    a_read_waits_for_the_records_that_it_returns,
    a_slow_disk_takes_effect_and_is_healed,
    a_slow_disk_has_no_effect_on_a_process_that_never_got_the_order,
    a_disk_stays_slow_after_a_restart,
    a_checkpoint_replaces_the_log,
    a_wiped_node_returns_without_its_log,
    a_damaged_log_ends_the_node,
    a_disk_error_ends_the_node,
];

fn slow(numbers: &[u16], milliseconds: u64) -> Disruption {
    let time = Duration::from_millis(milliseconds);
    Disruption::SlowDisk { nodes: nodes(numbers), at_least: time, at_most: time }
}

fn power_off(numbers: &[u16]) -> Disruption {
    Disruption::PowerOff { nodes: nodes(numbers) }
}

/// The first segment of a node's log.
fn segment(cluster: &TestCluster, node: u16) -> PathBuf {
    cluster.dir.path().join(format!("nodes/n{node}/wal/0000000000000001.wal"))
}

fn length(cluster: &TestCluster, node: u16) -> u64 {
    std::fs::metadata(segment(cluster, node)).unwrap().len()
}

fn a_power_failure_loses_only_what_was_not_synced() {
    let mut cluster = TestCluster::start(2);
    for value in ["one", "two", "three"] {
        cluster.ok(1, &json!({"type": "write", "value": value}));
    }
    let synced = length(&cluster, 1);
    // The sync takes longer than the rest of this test.
    let slow = cluster.inject(&slow(&[1], 60_000));
    let pending = cluster.begin(1, &json!({"type": "write", "value": "four"}));
    cluster.until("written", |cluster| length(cluster, 1) > synced);
    let tail = length(&cluster, 1) - synced;
    let off = cluster.inject(&power_off(&[1]));
    // The write was never acknowledged.
    assert!(matches!(cluster.outcome(pending), rashomon_core::Outcome::Info(_)));
    let impact = cluster.heal(off);
    assert!(
        impact.took_effect
            && impact.counts.get(Counter::LostBytes) > 0
            && impact.counts.get(Counter::LostBytes) <= tail,
        "{impact:?} of {tail}"
    );
    assert_eq!(cluster.log(1), ["one", "two", "three"]);
    let impact = cluster.heal(slow);
    assert_eq!(
        (impact.took_effect, impact.counts.get(Counter::SlowSyncs)),
        (true, 1),
        "the power failed during a sync"
    );
    cluster.ok(1, &json!({"type": "write", "value": "five"}));
    // If everything is synced, nothing is lost.
    let off = cluster.inject(&power_off(&[1]));
    assert_eq!(cluster.heal(off).counts.get(Counter::LostBytes), 0);
    assert_eq!(cluster.log(1), ["one", "two", "three", "five"]);
    cluster.world.verify_healed().unwrap();
}

fn a_later_step_waits_for_an_earlier_record() {
    let mut cluster = TestCluster::start(2);
    let slow = cluster.inject(&slow(&[1], 300));
    cluster.begin(1, &json!({"type": "write_and_broadcast", "value": "durable"}));
    // The node sends the message in a later step than the one that persists the record.
    cluster.received(2, "durable");
    let off = cluster.inject(&power_off(&[1]));
    let impact = cluster.heal(off);
    assert_eq!(
        impact.counts.get(Counter::LostBytes),
        0,
        "the message was seen before the record was durable"
    );
    assert_eq!(cluster.log(1), ["durable"]);
    cluster.heal(slow);
}

fn a_read_waits_for_the_records_that_it_returns() {
    let mut cluster = TestCluster::start(1);
    let slow = cluster.inject(&slow(&[1], 150));
    cluster.begin(1, &json!({"type": "write", "value": "seen"}));
    // The read of another client is a later step. It returns the record, so it must wait until the record is
    // durable.
    let mut read = cluster.ok(1, &json!({"type": "read"}));
    while read["values"] == json!([]) {
        read = cluster.ok(1, &json!({"type": "read"}));
    }
    let off = cluster.inject(&power_off(&[1]));
    assert_eq!(
        cluster.heal(off).counts.get(Counter::LostBytes),
        0,
        "the read was answered before the record was durable"
    );
    assert_eq!(cluster.log(1), ["seen"]);
    cluster.heal(slow);
}

fn a_slow_disk_takes_effect_and_is_healed() {
    let mut cluster = TestCluster::start(2);
    let idle = cluster.inject(&slow(&[1, 2], 5));
    let impact = cluster.heal(idle);
    assert_eq!(
        (impact.took_effect, impact.counts.get(Counter::SlowSyncs)),
        (false, 0),
        "nothing was written"
    );
    let busy = cluster.inject(&slow(&[1], 5));
    cluster.ok(1, &json!({"type": "write", "value": "slow"}));
    let impact = cluster.heal(busy);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::SlowSyncs)), (true, 1));
    cluster.ok(1, &json!({"type": "write", "value": "fast"}));
    assert_eq!(cluster.heal(busy), impact);
    cluster.world.verify_healed().unwrap();
    let counters = cluster.world.network().unwrap().nodes[&NodeId(1)];
    assert_eq!((counters.slow_syncs, counters.records, counters.syncs), (1, 2, 2));
}

fn a_slow_disk_has_no_effect_on_a_process_that_never_got_the_order() {
    let mut cluster = TestCluster::start(2);
    cluster.ok(1, &json!({"type": "write", "value": "one"}));
    let synced = length(&cluster, 1);
    let first = cluster.inject(&slow(&[1], 60_000));
    cluster.begin(1, &json!({"type": "write", "value": "two"}));
    cluster.until("written", |cluster| length(cluster, 1) > synced);
    // A late report of this sync would count for the second fault.
    cluster.until("reported", |cluster| cluster.world.network().unwrap().nodes[&NodeId(1)].slow_syncs == 1);
    let pause = cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    // The process is paused. Only its next sync would be delayed by this fault.
    let second = cluster.inject(&slow(&[1], 60_000));
    let off = cluster.inject(&power_off(&[1]));
    assert!(cluster.heal(off).counts.get(Counter::LostBytes) > 0);
    assert!(!cluster.heal(second).took_effect);
    cluster.heal(pause);
    cluster.heal(first);
}

fn a_disk_stays_slow_after_a_restart() {
    let mut cluster = TestCluster::start(2);
    let slow = cluster.inject(&slow(&[1], 5));
    let restart = cluster.inject(&Disruption::Restart { nodes: nodes(&[1]) });
    cluster.heal(restart);
    cluster.eventually(1, &json!({"type": "write", "value": "slow"}));
    assert!(cluster.heal(slow).counts.get(Counter::SlowSyncs) >= 1);
}

fn a_wiped_node_returns_without_its_log() {
    let mut cluster = TestCluster::start(2);
    cluster.ok(1, &json!({"type": "write", "value": "one"}));
    let wipe = cluster.inject(&Disruption::Wipe { nodes: nodes(&[1]) });
    cluster.heal(wipe);
    assert!(cluster.log(1).is_empty());
}

fn a_checkpoint_replaces_the_log() {
    let mut cluster = TestCluster::start(1);
    cluster.ok(1, &json!({"type": "write", "value": "old"}));
    cluster.ok(1, &json!({"type": "replace", "value": "new"}));
    cluster.ok(1, &json!({"type": "write", "value": "more"}));
    assert!(!segment(&cluster, 1).exists());
    let fault = cluster.inject(&power_off(&[1]));
    assert_eq!(cluster.heal(fault).counts.get(Counter::LostBytes), 0);
    assert_eq!(cluster.log(1), ["new", "more"]);
}

/// Waits until this node crashes and returns the report.
fn crash(cluster: &mut TestCluster, of: u16) -> String {
    cluster.wait("crash", |event| match event {
        Event::Crash { node: NodeId(node), report } if *node == of => Some(report.clone()),
        _ => None,
    })
}

fn a_damaged_log_ends_the_node() {
    let mut cluster = TestCluster::start(2);
    cluster.ok(1, &json!({"type": "write", "value": "important"}));
    let kill = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    let path = segment(&cluster, 1);
    let mut bytes = std::fs::read(&path).unwrap();
    let place = bytes.len() - 3;
    bytes[place] ^= 4;
    std::fs::write(&path, bytes).unwrap();
    cluster.heal(kill);
    let report = crash(&mut cluster, 1);
    assert!(report.contains("corrupt") && report.contains("had been synced"), "{report}");
    assert!(cluster.world.verify_healed().is_err());
    assert_eq!(cluster.world.running(), nodes(&[2]));
}

fn a_disk_error_ends_the_node() {
    let mut cluster = TestCluster::start(1);
    cluster.ok(1, &json!({"type": "write", "value": "important"}));
    std::fs::remove_dir_all(cluster.dir.path().join("nodes/n1/wal")).unwrap();
    let pending = cluster.begin(1, &json!({"type": "replace", "value": "lost"}));
    let report = crash(&mut cluster, 1);
    assert!(report.contains("log ") && report.contains("No such file"), "{report}");
    assert!(matches!(cluster.outcome(pending), rashomon_core::Outcome::Info(_)));
}
