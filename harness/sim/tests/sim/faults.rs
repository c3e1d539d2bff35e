//! The effects of faults on nodes, disks, clients and messages, and when they take effect.

use std::time::Duration;

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Counter, Disruption, DurationRange, Event, FaultId, FaultKind, Inspection, Link, NodeId, Outcome,
    ProbeRecord, Time, WallClock, World,
};
use rashomon_sim::{Config, Timing};
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, config};

const FAULT: FaultId = FaultId(0);

fn cluster(seed: u64) -> TestCluster {
    TestCluster::new(config(seed))
}

fn n1() -> Vec<NodeId> {
    vec![NodeId(1)]
}

/// The time since the start of the run, by the wall clock of the node that sent the probe.
fn wall(probe: &ProbeRecord) -> Duration {
    Time(probe.number("wall").unwrap()).since(Time::ZERO + WallClock::EPOCH)
}

/// Delays each sync of n1 by 10 ms.
fn slow() -> Disruption {
    Disruption::SlowDisk { nodes: n1(), at_least: 10 * MILLISECOND, at_most: 10 * MILLISECOND }
}

#[test]
fn effects_after_a_record_wait_until_it_is_durable() {
    let mut cluster = cluster(1);
    cluster.world.inject(FAULT, &slow()).unwrap();
    let begun = cluster.world.now();
    cluster.ok(1, json!({"type": "write", "value": 1}));
    assert!(cluster.world.now() >= begun + 10 * MILLISECOND);
    let (at, ..) = cluster.probes("written")[0].clone();
    assert!(at >= begun + 10 * MILLISECOND, "a probe waits as well");
    // A later step waits for the record of an earlier one.
    cluster.begin(1, json!({"type": "write", "value": 2}));
    cluster.pass(2 * MILLISECOND);
    let begun = cluster.world.now();
    assert_eq!(cluster.values(1), [1, 2]);
    assert!(cluster.world.now() >= begun + 5 * MILLISECOND);
    let impact = cluster.world.heal(FAULT).unwrap();
    assert!(impact.took_effect && impact.counts.get(Counter::SlowSyncs) == 2, "{impact:?}");
    let begun = cluster.world.now();
    cluster.ok(1, json!({"type": "write", "value": 3}));
    assert!(cluster.world.now() < begun + 5 * MILLISECOND);
}

#[test]
fn timers_do_not_wait_for_the_disk() {
    let mut cluster = cluster(1);
    cluster.world.inject(FAULT, &slow()).unwrap();
    cluster.begin(1, json!({"type": "write", "value": 1}));
    cluster.begin(1, json!({"type": "set-timer", "number": 1, "after": 2}));
    cluster.pass(6 * MILLISECOND);
    assert_eq!(cluster.probes("timer"), [], "it fired, but what it emitted waits");
    cluster.pass(10 * MILLISECOND);
    let (_, _, probe) = cluster.probes("timer")[0].clone();
    assert!(wall(&probe) < 6 * MILLISECOND, "{probe:?}");
}

#[test]
fn a_slow_node_works_longer_until_it_is_healed() {
    let mut cluster = cluster(1);
    cluster.world.inject(FAULT, &Disruption::SlowNode { nodes: n1(), factor: 10 }).unwrap();
    cluster.ok(1, json!({"type": "set-timer", "number": 1, "after": 10}));
    cluster.ok(1, json!({"type": "send", "to": 2, "text": "late"}));
    assert!(cluster.world.heal(FAULT).unwrap().took_effect);
    cluster.ok(1, json!({"type": "set-timer", "number": 2, "after": 10}));
    cluster.pass(200 * MILLISECOND);
    let ends: Vec<u128> =
        cluster.probes("timer").iter().map(|(.., probe)| wall(probe).as_millis() / 10).collect();
    assert_eq!(ends, [1, 10]);
}

#[test]
fn a_wiped_node_returns_without_its_log() {
    let mut cluster = cluster(1);
    cluster.ok(1, json!({"type": "write", "value": 1}));
    cluster.world.inject(FAULT, &Disruption::Wipe { nodes: n1() }).unwrap();
    cluster.world.heal(FAULT).unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.ok(1, json!({"type": "write", "value": 2}));
    assert_eq!(cluster.values(1), [2]);
}

/// Writes to n1 while its disk is slow, and injects a fault before the record is durable. Returns the log
/// afterwards, the lost bytes and the outcome of the write.
fn interrupted(seed: u64, request: &str, fault: &Disruption) -> (Vec<u64>, u64, Outcome) {
    let mut cluster = cluster(seed);
    cluster.ok(1, json!({"type": "write", "value": 1}));
    cluster.world.inject(FAULT, &slow()).unwrap();
    let process = cluster.begin(1, json!({"type": request, "value": 2}));
    cluster.pass(3 * MILLISECOND);
    cluster.world.inject(FaultId(1), fault).unwrap();
    cluster.pass(MILLISECOND * 100);
    let lost = cluster.world.heal(FaultId(1)).unwrap().counts.get(Counter::LostBytes);
    cluster.world.heal(FAULT).unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.pass(Duration::from_secs(2));
    let outcome = cluster.events.iter().find_map(|event| match event {
        Event::Completion { process: ended, outcome } if *ended == process => Some(outcome.clone()),
        _ => None,
    });
    (cluster.values(1), lost, outcome.unwrap())
}

#[test]
fn a_kill_loses_no_record_that_the_operating_system_has() {
    for seed in 0..20 {
        let (values, lost, outcome) = interrupted(seed, "write", &Disruption::Kill { nodes: n1() });
        assert_eq!((values, lost), (vec![1, 2], 0));
        assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
        // An unfinished checkpoint leaves the old log.
        let (values, ..) = interrupted(seed, "replace", &Disruption::Kill { nodes: n1() });
        assert_eq!(values, [1]);
    }
}

#[test]
fn a_power_failure_loses_only_what_was_not_synced() {
    let mut lost = 0;
    for seed in 0..40 {
        let off = Disruption::PowerOff { nodes: n1() };
        let (values, bytes, outcome) = interrupted(seed, "write", &off);
        assert!(values == [1] || values == [1, 2], "{values:?}");
        assert_eq!(values.len() == 1, bytes > 0);
        assert!(matches!(outcome, Outcome::Info(_)), "{outcome:?}");
        lost += u64::from(values.len() == 1);
        let (values, ..) = interrupted(seed, "replace", &off);
        assert!(values == [1] || values == [2], "a checkpoint is all or nothing: {values:?}");
    }
    assert!((10..40).contains(&lost), "{lost} of 40 lost the record");
}

#[test]
fn syncs_are_reported_when_they_begin_if_someone_asks() {
    let syncs = |asked: bool, request: &str| {
        let mut cluster = cluster(1);
        if asked {
            cluster.world.report_syncs();
        }
        cluster.world.inject(FAULT, &slow()).unwrap();
        cluster.begin(1, json!({"type": request, "value": 1}));
        cluster.pass(2 * MILLISECOND);
        let sync = |event: &Event| match event {
            Event::Sync { node, sync } => Some((*node, *sync)),
            _ => None,
        };
        cluster.events.iter().filter_map(sync).collect::<Vec<_>>()
    };
    assert!(syncs(false, "write").is_empty());
    let reported = syncs(true, "write");
    assert_eq!(reported.len(), 1, "before it ends: the disk is slow");
    let (node, sync) = reported[0];
    assert_eq!((node, sync.records.count_ones(), sync.has_sent), (NodeId(1), 1, false));
    assert!(sync.takes >= 5 * MILLISECOND, "{sync:?}");
    assert!(syncs(true, "reply-then-write")[0].1.has_sent);
}

#[test]
fn only_a_power_failure_shows_that_a_reply_came_too_early() {
    let early = |fault: &Disruption| {
        (0..40)
            .map(|seed| interrupted(seed, "reply-then-write", fault))
            .filter(|(values, _, outcome)| matches!(outcome, Outcome::Ok(..)) && !values.contains(&2))
            .count()
    };
    assert_eq!(early(&Disruption::Kill { nodes: n1() }), 0);
    assert!(early(&Disruption::PowerOff { nodes: n1() }) > 10);
}

#[test]
fn a_dead_node_refuses_requests_and_starts_again_with_its_log() {
    let mut cluster = cluster(2);
    cluster.ok(1, json!({"type": "write", "value": 1}));
    cluster.begin(1, json!({"type": "set-timer", "number": 1, "after": 50}));
    cluster.pass(5 * MILLISECOND);
    cluster.world.inject(FAULT, &Disruption::Kill { nodes: n1() }).unwrap();
    assert_eq!(cluster.world.running(), [NodeId(2), NodeId(3)]);
    assert!(cluster.world.verify_healed().is_err());
    let outcome = cluster.call(1, json!({"type": "read"}));
    assert!(matches!(outcome, Outcome::Ok(NodeId(2), _)), "refused by n1, served by n2: {outcome:?}");
    cluster.pass(100 * MILLISECOND);
    let impact = cluster.world.heal(FAULT).unwrap();
    assert!(impact.took_effect && impact.counts.get(Counter::Processes) == 1, "{impact:?}");
    assert_eq!(cluster.world.heal(FAULT).unwrap(), impact);
    cluster.world.verify_healed().unwrap();
    assert_eq!(cluster.world.running().len(), 3);
    assert_eq!(cluster.values(1), [1]);
    let boots: Vec<u64> =
        cluster.probes("started").iter().map(|(.., probe)| probe.number("records").unwrap()).collect();
    assert_eq!(boots, [0, 0, 0, 1]);
    cluster.pass(Duration::from_secs(1));
    assert_eq!(cluster.probes("timer"), [], "timers die with the process");
}

#[test]
fn a_fault_has_no_effect_if_nothing_depends_on_it() {
    for fault in [
        Disruption::Kill { nodes: n1() },
        Disruption::PowerOff { nodes: n1() },
        Disruption::Pause { nodes: n1() },
        Disruption::Restart { nodes: n1() },
        slow(),
        cut(1, 2),
    ] {
        let mut cluster = cluster(3);
        cluster.world.inject(FAULT, &fault).unwrap();
        cluster.pass(100 * MILLISECOND);
        cluster.ok(3, json!({"type": "send", "to": 2, "text": "elsewhere"}));
        assert!(!cluster.world.heal(FAULT).unwrap().took_effect, "{fault}");
    }
}

fn cut(from: u16, to: u16) -> Disruption {
    Disruption::Links {
        kind: FaultKind::Partition,
        links: vec![Link { from: NodeId(from), to: NodeId(to) }],
        rule: LinkRule { cut: true, ..LinkRule::default() },
    }
}

#[test]
fn a_message_to_an_unavailable_node_makes_the_fault_take_effect() {
    for fault in [Disruption::Kill { nodes: n1() }, Disruption::Pause { nodes: n1() }, cut(2, 1)] {
        let mut cluster = cluster(3);
        cluster.world.inject(FAULT, &fault).unwrap();
        cluster.ok(2, json!({"type": "send", "to": 1, "text": "hello"}));
        cluster.pass(10 * MILLISECOND);
        assert_eq!(cluster.probes("received"), []);
        assert!(cluster.world.heal(FAULT).unwrap().took_effect, "{fault}");
        cluster.pass(100 * MILLISECOND);
        let received = cluster.probes("received").len();
        // A message for a paused process waits.
        assert_eq!(received, usize::from(matches!(fault, Disruption::Pause { .. })), "{fault}");
    }
}

#[test]
fn a_paused_node_handles_its_requests_when_it_continues() {
    let mut cluster = cluster(4);
    cluster.begin(1, json!({"type": "set-timer", "number": 1, "after": 50}));
    cluster.pass(5 * MILLISECOND);
    cluster.world.inject(FAULT, &Disruption::Pause { nodes: n1() }).unwrap();
    cluster.world.inject(FaultId(1), &Disruption::Pause { nodes: n1() }).unwrap();
    let outcome = cluster.call(1, json!({"type": "write", "value": 7}));
    assert!(matches!(&outcome, Outcome::Info(reason) if reason.text.contains("timed out")), "{outcome:?}");
    assert!(cluster.world.heal(FAULT).unwrap().took_effect);
    assert_eq!(cluster.world.running(), [NodeId(2), NodeId(3)], "another fault still pauses it");
    cluster.pass(10 * MILLISECOND);
    assert_eq!(cluster.probes("timer"), []);
    let resumed = cluster.world.now();
    cluster.world.heal(FaultId(1)).unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.pass(10 * MILLISECOND);
    assert_eq!(cluster.probes("timer").len(), 1, "it fires late");
    assert!(cluster.probes("timer")[0].0 >= resumed);
    assert_eq!(cluster.values(1), [7], "after the timeout of the client");
}

#[test]
fn a_pause_ends_with_the_process() {
    let mut cluster = cluster(4);
    cluster.world.inject(FAULT, &Disruption::Pause { nodes: n1() }).unwrap();
    cluster.world.inject(FaultId(1), &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.pass(100 * MILLISECOND);
    assert_eq!(cluster.world.running().len(), 3);
    assert_eq!(cluster.values(1), [] as [u64; 0]);
    cluster.world.heal(FaultId(1)).unwrap();
    cluster.world.heal(FAULT).unwrap();
    cluster.world.verify_healed().unwrap();
}

#[test]
fn a_process_can_be_paused_and_killed_while_it_starts() {
    let mut cluster = cluster(5);
    cluster.world.inject(FAULT, &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.world.inject(FaultId(1), &Disruption::Pause { nodes: n1() }).unwrap();
    cluster.pass(100 * MILLISECOND);
    assert_eq!(cluster.probes("started").len(), 3);
    cluster.world.heal(FaultId(1)).unwrap();
    cluster.pass(MILLISECOND);
    assert_eq!(cluster.probes("started").len(), 4);
    cluster.world.inject(FaultId(2), &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.world.inject(FaultId(3), &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.pass(100 * MILLISECOND);
    assert_eq!(cluster.probes("started").len(), 5, "the first of the two processes never started");
}

#[test]
fn messages_of_an_earlier_incarnation_arrive_after_those_of_the_next() {
    // Messages take up to a second, so that those of one incarnation overtake those of another.
    let timing = Timing { message: DurationRange::micros(1_000, 1_000_000), ..Timing::default() };
    let mut cluster = TestCluster::new(Config { timing, ..config(6) });
    for _ in 0..20 {
        cluster.ok(1, json!({"type": "send", "to": 2, "text": "old"}));
    }
    cluster.world.inject(FAULT, &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.world.verify_healed().unwrap_err();
    cluster.world.heal(FAULT).unwrap();
    cluster.world.verify_healed().unwrap();
    for _ in 0..20 {
        cluster.ok(1, json!({"type": "send", "to": 2, "text": "new"}));
    }
    cluster.pass(Duration::from_secs(2));
    let received: Vec<String> =
        cluster.probes("received").iter().map(|(.., probe)| probe.fields["text"].to_string()).collect();
    let first_new = received.iter().position(|text| text.contains("new")).unwrap();
    let late = received[first_new..].iter().filter(|text| text.contains("old")).count();
    let stale = cluster.world.network().nodes[&NodeId(2)].stale;
    assert!(received.len() == 40 && stale > 0 && stale == late as u64, "{stale}: {received:?}");
}

#[test]
fn a_stale_duplicate_arrives_in_place_of_a_new_message() {
    let mut cluster = TestCluster::new(Config { stale_duplicates: true, ..config(7) });
    let send = |cluster: &mut TestCluster, text| {
        cluster.ok(1, json!({"type": "send", "to": 2, "text": text}));
        cluster.pass(Duration::from_mins(1));
    };
    send(&mut cluster, "old");
    let links = vec![Link { from: NodeId(1), to: NodeId(2) }];
    let rule = LinkRule { duplicate: 100, ..LinkRule::default() };
    cluster.world.inject(FAULT, &Disruption::Links { kind: FaultKind::Duplicate, links, rule }).unwrap();
    send(&mut cluster, "new");
    cluster.world.heal(FAULT).unwrap();
    send(&mut cluster, "healed");
    let received = cluster.probes("received");
    let texts: Vec<_> = received.iter().filter_map(|(.., probe)| probe.fields["text"].as_str()).collect();
    assert_eq!(texts, ["old", "old", "new", "healed"]);
}

#[test]
fn a_damaged_message_is_lost_and_counted() {
    let mut cluster = cluster(7);
    let corrupt = Disruption::Links {
        kind: FaultKind::Corrupt,
        links: vec![Link { from: NodeId(1), to: NodeId(2) }],
        rule: LinkRule { corrupt: 50, duplicate: 50, ..LinkRule::default() },
    };
    cluster.world.inject(FAULT, &corrupt).unwrap();
    for _ in 0..100 {
        cluster.ok(1, json!({"type": "send", "to": 2, "text": "x"}));
    }
    cluster.pass(100 * MILLISECOND);
    let network = cluster.world.network();
    let link = network.links[&Link { from: NodeId(1), to: NodeId(2) }];
    let node = network.nodes[&NodeId(2)];
    assert_eq!((link.sent, link.corrupted), (100, node.damaged));
    assert!(node.damaged > 25);
    assert_eq!(node.received, 100 + link.duplicated - node.damaged);
    assert_eq!(cluster.probes("received").len() as u64, node.received);
    let impact = cluster.world.heal(FAULT).unwrap();
    assert!(impact.took_effect && impact.counts.get(Counter::Messages) > node.damaged);
}

#[test]
fn a_request_to_a_node_that_dies_has_an_unknown_outcome() {
    let mut cluster = cluster(8);
    let process = cluster.begin(1, json!({"type": "ignore"}));
    cluster.pass(MILLISECOND);
    cluster.world.inject(FAULT, &Disruption::Kill { nodes: n1() }).unwrap();
    cluster.pass(5 * MILLISECOND);
    let Some(Event::Completion { process: ended, outcome: Outcome::Info(reason) }) = cluster.events.last()
    else {
        panic!("{:?}", cluster.events.last())
    };
    assert_eq!((*ended, reason.text.as_str()), (process, "n1: connection reset"));
    assert!(cluster.world.heal(FAULT).unwrap().took_effect, "a client waited for the node");
}

#[test]
fn requests_and_messages_count_as_missed_only_during_a_fault() {
    let mut cluster = cluster(10);
    cluster.world.inject(FAULT, &Disruption::Kill { nodes: n1() }).unwrap();
    cluster.ok(2, json!({"type": "send", "to": 1, "text": "lost"}));
    cluster.pass(10 * MILLISECOND);
    cluster.world.heal(FAULT).unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.ok(2, json!({"type": "send", "to": 1, "text": "received"}));
    cluster.pass(10 * MILLISECOND);
    assert_eq!(cluster.world.network().nodes[&NodeId(1)].missed, 1);
    // A request that waits when the next fault begins counts as missed.
    cluster.begin(1, json!({"type": "ignore"}));
    cluster.pass(MILLISECOND);
    cluster.world.inject(FaultId(1), &Disruption::Pause { nodes: n1() }).unwrap();
    cluster.pass(MILLISECOND);
    let impact = cluster.world.heal(FaultId(1)).unwrap();
    assert!(impact.took_effect && impact.counts.get(Counter::Processes) == 1, "{impact:?}");
}

/// A cluster whose processes start within a millisecond. Requests take this long.
fn quick_to_start(request: DurationRange) -> TestCluster {
    let timing = Timing { boot: DurationRange::micros(1_000, 1_000), client: request, ..Timing::default() };
    TestCluster::new(Config { timing, ..config(11) })
}

#[test]
fn a_sync_of_a_dead_process_does_not_end_a_sync_of_the_next() {
    let mut cluster = quick_to_start(DurationRange::micros(100, 100));
    cluster.world.inject(FAULT, &slow()).unwrap();
    cluster.begin(1, json!({"type": "write", "value": 1}));
    cluster.pass(5 * MILLISECOND);
    cluster.world.inject(FaultId(1), &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.pass(2 * MILLISECOND);
    let begun = cluster.world.now();
    cluster.ok(1, json!({"type": "write", "value": 2}));
    assert!(cluster.world.now() >= begun + 10 * MILLISECOND);
}

#[test]
fn a_request_to_a_dead_process_does_not_reach_the_next() {
    let mut cluster = quick_to_start(DurationRange::micros(20_000, 20_000));
    let process = cluster.begin(1, json!({"type": "write", "value": 1}));
    cluster.pass(MILLISECOND);
    cluster.world.inject(FAULT, &Disruption::Restart { nodes: n1() }).unwrap();
    cluster.pass(100 * MILLISECOND);
    let end = cluster.events.last();
    let indeterminate = matches!(end, Some(Event::Completion { process: ended, outcome: Outcome::Info(_) }) if *ended == process);
    assert!(indeterminate, "{end:?}");
    assert_eq!(cluster.values(1), [] as [u64; 0]);
}
