//! Wrong clocks: the time that nodes see, and when their timers fire.

use std::time::Duration;

use rashomon_core::{Counter, Disruption, Event, NodeId, Skew, Time, WallClock, World};
use serde_json::json;

use crate::support::{TestCluster, nodes};
use crate::test_system::TIMER;

tests![
    a_clock_that_jumps_fires_no_timer,
    timers_follow_a_slow_clock,
    a_slow_node_works_longer,
    a_clock_stays_wrong_after_a_restart,
    healing_a_clock_waits_for_a_starting_process,
    a_paused_process_gets_its_clock_when_it_continues,
    a_wrong_clock_without_a_process_has_no_effect,
    the_errors_of_two_faults_add_up,
];

const HOUR: Duration = Duration::from_hours(1);

fn clock(skew: Skew) -> Disruption {
    Disruption::Clock { nodes: nodes(&[1]), skew }
}

/// The least and the most seconds by which n1's wall clock can be ahead. It is read between two readings of
/// the correct clock.
fn ahead(cluster: &mut TestCluster) -> (f64, f64) {
    let before = cluster.world.now();
    let body = cluster.eventually(1, &json!({"type": "time"}));
    let after = cluster.world.now();
    let wall = Time(body["now"].as_u64().unwrap());
    let off = |right: Time| wall.as_secs_f64() - (right + WallClock::EPOCH).as_secs_f64();
    (off(after), off(before))
}

/// Whether n1's wall clock can be ahead by this many seconds.
fn is_ahead(cluster: &mut TestCluster, seconds: f64) -> bool {
    let (least, most) = ahead(cluster);
    least - 1e-6 <= seconds && seconds <= most + 1e-6
}

/// Waits for the timer of n1 and returns when it fired.
fn timer(cluster: &mut TestCluster) -> Time {
    cluster.wait(TIMER, |event| match event {
        Event::Probe { at, node: NodeId(1), probe } if probe.record().probe == TIMER => Some(*at),
        _ => None,
    })
}

fn a_clock_that_jumps_fires_no_timer() {
    let mut cluster = TestCluster::start(2);
    assert!(is_ahead(&mut cluster, 0.0));
    let begun = cluster.world.now();
    cluster.ok(1, &json!({"type": "set_timer", "after": 300}));
    let jump = cluster.inject(&clock(Skew::Ahead(HOUR)));
    assert!(is_ahead(&mut cluster, 3_600.0));
    assert!(timer(&mut cluster) >= begun + Duration::from_millis(300));
    assert!(cluster.world.verify_healed().is_err());
    let impact = cluster.heal(jump);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Clocks)), (true, 1));
    assert!(is_ahead(&mut cluster, 0.0));
    cluster.world.verify_healed().unwrap();
    assert_eq!(cluster.heal(jump), impact);
}

fn a_slow_node_works_longer() {
    let mut cluster = TestCluster::start(2);
    cluster.inject(&Disruption::SlowNode { nodes: nodes(&[1]), factor: 30 });
    let begun = cluster.world.now();
    cluster.ok(1, &json!({"type": "set_timer", "after": 10}));
    assert!(timer(&mut cluster).since(begun) >= Duration::from_millis(300));
}

fn timers_follow_a_slow_clock() {
    let mut cluster = TestCluster::start(1);
    let begun = cluster.world.now();
    cluster.ok(1, &json!({"type": "set_timer", "after": 100}));
    let slowing = cluster.world.now();
    let slow = cluster.inject(&clock(Skew::Slow(90)));
    let slowed = cluster.world.now();
    let fired = timer(&mut cluster);
    // The time that was left when the clock became slow takes ten times as long.
    let left = Duration::from_millis(100).saturating_sub(slowed.since(begun));
    assert!(
        fired.since(slowed) + Duration::from_millis(1) >= left * 10,
        "{fired:?}: {left:?} left at {slowed:?}"
    );
    let since = cluster.world.now();
    cluster.ok(1, &json!({"type": "set_timer", "after": 30}));
    assert!(timer(&mut cluster) >= since + Duration::from_millis(300));
    let (least, most) = ahead(&mut cluster);
    // It loses nine tenths of the time. When exactly it became slow is unknown, because the order takes time
    // to arrive.
    let lost = cluster.world.now().since(slowing).as_secs_f64() * 0.9;
    let sure = fired.since(slowed).as_secs_f64() * 0.9;
    assert!(-least >= sure && -most <= lost, "{least} to {most} s ahead, but {sure} to {lost} s were lost");
    assert!(cluster.heal(slow).took_effect);
    assert!(is_ahead(&mut cluster, 0.0));
    cluster.world.verify_healed().unwrap();
}

fn a_clock_stays_wrong_after_a_restart() {
    let mut cluster = TestCluster::start(2);
    let off = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    let behind = cluster.inject(&clock(Skew::Behind(HOUR)));
    cluster.heal(off);
    assert!(is_ahead(&mut cluster, -3_600.0));
    let restart = cluster.inject(&Disruption::Restart { nodes: nodes(&[1]) });
    cluster.heal(restart);
    assert!(is_ahead(&mut cluster, -3_600.0));
    assert!(cluster.heal(behind).took_effect, "the new process got it with its configuration");
    assert!(is_ahead(&mut cluster, 0.0));
    cluster.world.verify_healed().unwrap();
}

fn healing_a_clock_waits_for_a_starting_process() {
    let mut cluster = TestCluster::start(2);
    let off = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    let behind = cluster.inject(&clock(Skew::Behind(HOUR)));
    cluster.heal(off);
    let begun = cluster.world.now();
    let impact = cluster.heal(behind);
    // The process starts with that clock. Healing waits for it, but only for a second.
    let late = cluster.world.now().since(begun) >= Duration::from_secs(1);
    assert!(impact.took_effect || late, "the process started with that clock");
    cluster.world.verify_healed().unwrap();
}

fn a_paused_process_gets_its_clock_when_it_continues() {
    let mut cluster = TestCluster::start(2);
    let pause = cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    let unused = cluster.inject(&clock(Skew::Ahead(HOUR)));
    assert!(!cluster.heal(unused).took_effect, "the process was paused all the time");
    let used = cluster.inject(&clock(Skew::Behind(HOUR)));
    cluster.heal(pause);
    assert!(is_ahead(&mut cluster, -3_600.0));
    assert!(cluster.heal(used).took_effect);
    cluster.world.verify_healed().unwrap();
}

fn a_wrong_clock_without_a_process_has_no_effect() {
    let mut cluster = TestCluster::start(2);
    let off = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    let jump = cluster.inject(&clock(Skew::Ahead(HOUR)));
    let impact = cluster.heal(jump);
    assert_eq!((impact.took_effect, impact.counts.get(Counter::Clocks)), (false, 0), "there was no process");
    cluster.heal(off);
    assert!(is_ahead(&mut cluster, 0.0));
    cluster.world.verify_healed().unwrap();
}

fn the_errors_of_two_faults_add_up() {
    let mut cluster = TestCluster::start(1);
    let first = cluster.inject(&clock(Skew::Ahead(2 * HOUR)));
    let second = cluster.inject(&clock(Skew::Behind(HOUR)));
    assert!(is_ahead(&mut cluster, 3_600.0));
    cluster.heal(first);
    assert!(is_ahead(&mut cluster, -3_600.0));
    assert!(cluster.world.verify_healed().is_err());
    cluster.heal(second);
    cluster.world.verify_healed().unwrap();
}
