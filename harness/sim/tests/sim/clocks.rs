//! Clock skew: the time that nodes see, and when their timers fire.

use std::time::Duration;

use rashomon_core::{Counter, Disruption, FaultId, NodeId, Skew, Time, WallClock, World};
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, config};

const FAULT: FaultId = FaultId(0);
const OTHER: FaultId = FaultId(1);
const HOUR: Duration = Duration::from_hours(1);

fn clock(skew: Skew) -> Disruption {
    Disruption::Clock { nodes: vec![NodeId(1)], skew }
}

fn set_timer(cluster: &mut TestCluster, number: u64, after: u64) {
    cluster.begin(1, json!({"type": "set-timer", "number": number, "after": after}));
}

/// When each timer fired, and by how many nanoseconds the wall clock of its node was ahead.
fn timers(cluster: &TestCluster) -> Vec<(Time, i64)> {
    let correct = |at: Time| (at + WallClock::EPOCH).0;
    let wall = |probe: &rashomon_core::ProbeRecord| probe.number("wall").unwrap();
    cluster
        .probes("timer")
        .iter()
        .map(|(at, _, probe)| (*at, wall(probe).cast_signed() - correct(*at).cast_signed()))
        .collect()
}

fn at(milliseconds: u32) -> Time {
    Time::ZERO + MILLISECOND * milliseconds
}

#[test]
fn a_clock_that_jumps_fires_no_timer() {
    let mut cluster = TestCluster::new(config(9));
    set_timer(&mut cluster, 1, 100);
    cluster.pass(10 * MILLISECOND);
    cluster.world.inject(FAULT, &clock(Skew::Ahead(HOUR))).unwrap();
    cluster.pass(80 * MILLISECOND);
    assert_eq!(timers(&cluster), [], "only the wall clock has moved by an hour");
    assert!(cluster.world.verify_healed().is_err());
    cluster.pass(20 * MILLISECOND);
    let [(when, ahead)] = timers(&cluster)[..] else { panic!("{:?}", cluster.events) };
    assert!(at(100) < when && when < at(110), "{when:?}");
    assert_eq!(ahead, 3_600_000_000_000);
    let impact = cluster.world.heal(FAULT).unwrap();
    assert!(impact.took_effect && impact.counts.get(Counter::Clocks) == 1, "{impact:?}");
    cluster.world.verify_healed().unwrap();
    set_timer(&mut cluster, 2, 1);
    cluster.pass(10 * MILLISECOND);
    assert_eq!(timers(&cluster)[1].1, 0);
}

#[test]
fn a_fast_or_slow_clock_affects_old_and_new_timers() {
    let mut cluster = TestCluster::new(config(9));
    set_timer(&mut cluster, 1, 1_000);
    cluster.pass(100 * MILLISECOND);
    cluster.world.inject(FAULT, &clock(Skew::Fast(50))).unwrap();
    set_timer(&mut cluster, 2, 900);
    cluster.pass(700 * MILLISECOND);
    // On the fast clock, the remaining time takes only two thirds as long.
    let fast = timers(&cluster);
    assert_eq!(fast.len(), 2);
    assert!(fast.iter().all(|(when, _)| at(690) < *when && *when < at(710)), "{fast:?}");
    assert!(fast.iter().all(|(_, ahead)| (290_000_000..310_000_000).contains(ahead)), "{fast:?}");
    cluster.world.heal(FAULT).unwrap();
    cluster.world.inject(OTHER, &clock(Skew::Slow(50))).unwrap();
    let begun = cluster.world.now();
    set_timer(&mut cluster, 3, 100);
    cluster.pass(195 * MILLISECOND);
    assert_eq!(timers(&cluster).len(), 2);
    cluster.pass(20 * MILLISECOND);
    let (when, ahead) = timers(&cluster)[2];
    assert!(when > begun + 200 * MILLISECOND && ahead < -95_000_000, "{when:?} {ahead}");
    // When the clock is correct again, a timer that is set waits no longer than it should.
    set_timer(&mut cluster, 4, 100);
    cluster.pass(10 * MILLISECOND);
    cluster.world.heal(OTHER).unwrap();
    cluster.world.verify_healed().unwrap();
    cluster.pass(98 * MILLISECOND);
    assert_eq!(timers(&cluster)[3].1, 0);
}

#[test]
fn a_clock_stays_wrong_after_a_restart() {
    let mut cluster = TestCluster::new(config(4));
    cluster.world.inject(FAULT, &clock(Skew::Behind(HOUR))).unwrap();
    cluster.world.inject(OTHER, &Disruption::Kill { nodes: vec![NodeId(1)] }).unwrap();
    cluster.pass(10 * MILLISECOND);
    cluster.world.heal(OTHER).unwrap();
    cluster.pass(10 * MILLISECOND);
    set_timer(&mut cluster, 1, 1);
    cluster.pass(10 * MILLISECOND);
    assert_eq!(timers(&cluster)[0].1, -3_600_000_000_000);
    assert!(cluster.world.heal(FAULT).unwrap().took_effect);
    cluster.world.verify_healed().unwrap();
}

#[test]
fn a_wrong_clock_without_a_process_has_no_effect() {
    let mut cluster = TestCluster::new(config(4));
    cluster.world.inject(OTHER, &Disruption::Kill { nodes: vec![NodeId(1)] }).unwrap();
    cluster.world.inject(FAULT, &clock(Skew::Ahead(HOUR))).unwrap();
    cluster.pass(100 * MILLISECOND);
    let impact = cluster.world.heal(FAULT).unwrap();
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Clocks)), (false, 0), "there was no process");
}

#[test]
fn the_errors_of_two_faults_add_up() {
    let mut cluster = TestCluster::new(config(5));
    cluster.world.inject(FAULT, &clock(Skew::Ahead(2 * HOUR))).unwrap();
    cluster.world.inject(OTHER, &clock(Skew::Behind(HOUR))).unwrap();
    set_timer(&mut cluster, 1, 1);
    cluster.pass(10 * MILLISECOND);
    cluster.world.heal(FAULT).unwrap();
    set_timer(&mut cluster, 2, 1);
    cluster.pass(10 * MILLISECOND);
    let ahead: Vec<i64> = timers(&cluster).iter().map(|(_, ahead)| ahead / 1_000_000_000).collect();
    assert_eq!(ahead, [3_600, -3_600]);
    assert!(cluster.world.verify_healed().is_err());
}
