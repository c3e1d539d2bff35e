//! Tests of how a recording waits for points and leaders, and of what it reports about its faults.

use rashomon_core::{FaultKind, NodeId, Seed};

use crate::config::RecordedFault;
use crate::tests::fixtures::{fault, ids, point, schedule, seen};
use crate::tests::{KILL_LEADER, RUN, cluster, replay, secs};
use crate::*;

/// A [`fault`] between these seconds, in a run without a known leader.
pub(super) fn recorded(at: u64, until: u64, text: &str) -> RecordedFault {
    RecordedFault {
        id: None,
        at: Duration::from_secs(at),
        until: Some(Duration::from_secs(until)),
        point: None,
        leader: None,
        fault: fault(text),
        disruption: fault(text).resolve(&cluster(), &mut Seed(1).rng()).unwrap(),
    }
}

pub(super) fn recording(faults: Vec<RecordedFault>) -> FaultScheduler {
    FaultScheduler::new(&Nemesis::Recorded(faults), RUN, Seed(1).rng())
}

/// A recording at 3 s, whose second fault has waited for its point for a second.
fn waiting_for_a_point() -> FaultScheduler {
    let crash = RecordedFault { point: Some(point("write log")), ..recorded(2, 3, "kill n1") };
    let mut scheduler = recording(vec![recorded(1, 5, "pause n3"), crash, recorded(6, 7, "kill n4")]);
    assert_eq!(schedule(&mut scheduler, 3), ["1000 ms: pause n3"]);
    assert_eq!(scheduler.breakpoints(), [Breakpoint::new(ids(&[1]), vec![point("write log")])]);
    assert_eq!(scheduler.waited(secs(3)), Duration::from_secs(1));
    scheduler
}

#[test]
fn the_wait_for_a_point_postpones_all_later_commands_and_their_planned_times() {
    let mut scheduler = waiting_for_a_point();
    scheduler.observe(secs(4), Observation::Point(NodeId(1), &point("write log")));
    assert_eq!(
        schedule(&mut scheduler, 20),
        ["4000 ms: kill n1", "5000 ms: heal 1", "7000 ms: heal 0", "8000 ms: kill n4", "9000 ms: heal 2"]
    );
    assert_eq!(scheduler.waited(secs(20)), Duration::from_secs(2));
    let times = scheduler.planned_times().iter().map(|(id, time)| format!("{}: {time:?}", id.0));
    assert_eq!(
        times.collect::<Vec<_>>(),
        ["0: Start(1s)", "0: Length(6s)", "1: Length(1s)", "2: Start(8s)", "2: Length(1s)"]
    );
}

#[test]
fn a_crash_whose_point_is_not_reached_comes_after_ten_seconds() {
    let mut scheduler = waiting_for_a_point();
    assert_eq!(schedule(&mut scheduler, 13), ["12000 ms: kill n1", "13000 ms: heal 1"]);
    assert_eq!(scheduler.breakpoints(), []);
}

#[test]
fn the_wait_for_a_leader_extends_the_run() {
    let mut scheduler =
        recording(vec![RecordedFault { leader: Some(NodeId(1)), ..recorded(1, 2, "kill n1") }]);
    while let Some(now) = scheduler.next_due() {
        scheduler.due(now, &Cluster { leader: None, ..cluster() });
    }
    assert_eq!(scheduler.waited(secs(20)), Duration::from_secs(3));
}

#[test]
fn a_complete_workload_needs_no_further_faults_from_within_the_time_limit() {
    let mut scheduler = recording([1, 9, 10, 11].map(|at| recorded(at, at + 1, "kill n1")).into());
    schedule(&mut scheduler, 1);
    let unfired = |at| format!("the fault at {} never fired: the run ended first", secs(at));
    assert_eq!(scheduler.unfired(&seen(false)), [9, 10, 11].map(unfired));
    assert_eq!(scheduler.unfired(&seen(true)), [11].map(unfired));
}

#[test]
fn a_rolling_restart_keeps_the_order_of_its_nodes() {
    let kind = FaultKind::RollingRestart;
    let disruption = Disruption::Operational { kind, nodes: ids(&[3, 1, 2]) };
    let rolling =
        RecordedFault { fault: fault("rolling-restart all"), disruption, ..recorded(1, 2, "kill n1") };
    assert_eq!(schedule(&mut recording(vec![rolling]), 1), ["1000 ms: rolling-restart n3 n1 n2"]);
}

/// Replays two overlapping faults, at 1 s and at 3 s, each under its own leader. Describes the second
/// injection, followed by the deviations.
fn second_of(faults: [&str; 2], leaders: [Option<u16>; 2]) -> Vec<String> {
    let (injected, deviations) =
        replay(&[(1, 9, faults[0]), (3, 4, faults[1])], |now| leaders[usize::from(now > secs(2))]);
    let (at, disruption) = &injected[1];
    [format!("{at}: {disruption}")].into_iter().chain(deviations).collect()
}

const PAUSE_FOLLOWER: &str = r#"{"fault": "pause", "target": "n5"}"#;

#[test]
fn a_fault_follows_a_new_leader_unless_it_meant_the_victim_of_an_active_fault() {
    let pause_leader = r#"{"fault": "pause", "target": "n1"}"#;
    assert_eq!(second_of([PAUSE_FOLLOWER, KILL_LEADER], [Some(1), Some(3)]), ["3.000 s: kill n3"]);
    assert_eq!(second_of([pause_leader, KILL_LEADER], [Some(1), Some(3)]), ["3.000 s: kill n1"]);
}

#[test]
fn a_fault_at_all_nodes_does_not_wait_for_a_leader() {
    let kill_all = r#"{"fault": "kill", "target": "all"}"#;
    assert_eq!(second_of([PAUSE_FOLLOWER, kill_all], [Some(1), None]), ["3.000 s: kill n1 n2 n3 n4 n5"]);
}

#[test]
fn a_wipe_that_misses_the_leader_is_reported_without_a_wait() {
    let wipe = r#"{"fault": "wipe", "target": "n1"}"#;
    assert_eq!(
        second_of([PAUSE_FOLLOWER, wipe], [Some(1), Some(3)]),
        [
            "3.000 s: wipe n1",
            "the recorded wipe at 3.000 s had hit the leader, but hit another node in this replay"
        ]
    );
}

#[test]
fn a_partition_that_leaves_no_majority_waits_for_a_leader() {
    let split = r#"{"fault": "partition", "shape": "n1 n2 | n3 n4 | n5"}"#;
    assert_eq!(
        second_of([PAUSE_FOLLOWER, split], [Some(3), None]),
        [
            "6.000 s: partition on 16 links",
            "the recorded partition at 3.000 s had hit the leader, but this replay found none"
        ]
    );
}
