//! Which faults a trial injects and heals, and how long it waits between them.

use std::collections::BTreeSet;

use rashomon_core::{Fault, Reconfiguration, RoleInfo, Wipes};

use super::*;
use crate::tests::fixtures::{cluster_of, ids, partition, role};

#[test]
fn the_oldest_fault_is_healed_first_but_a_background_fault_lasts() {
    let background = Step::Background(fault("pause n5"));
    let steps = [background, inject("kill n1"), inject("kill n3"), Step::Heal, sleep(100), Step::HealAll];
    assert_eq!(
        Bench::new(5).run(&steps).join(", "),
        "0 ms: pause n5, 0 ms: kill n1, 0 ms: kill n3, 0 ms: heal 1, 100 ms: heal 0, 100 ms: heal 2, \
         100 ms: end"
    );
}

#[test]
fn a_fault_with_a_length_ends_during_later_steps_but_not_just_before_an_injection() {
    let steps = [inject("kill n1"), heal_after(0), inject("kill n3"), heal_after(300), sleep(1000)];
    assert_eq!(
        Bench::new(5).run(&steps),
        ["0 ms: kill n1", "0 ms: kill n3", "0 ms: heal 0", "300 ms: heal 1", "1000 ms: end"]
    );
}

#[test]
fn at_the_end_of_the_budget_waits_end_and_faults_are_only_healed() {
    let mut bench = Bench::new(5);
    bench.deadlines.budget_end = millis(START + 500);
    let background = Step::Background(fault("pause n5"));
    let steps = [sleep(490), inject("kill n1"), sleep(1000), inject("kill n3"), background, Step::HealAll];
    assert_eq!(bench.run(&steps), ["490 ms: kill n1", "500 ms: heal 0", "500 ms: end"]);
}

#[test]
fn a_failed_disk_is_repaired_in_time_and_no_disk_fails_after_that() {
    let mut bench = Bench::new(5);
    bench.deadlines.last_repair = millis(START + 500);
    let fill = |node| [inject(&format!("full-disk {node}")), sleep(1000), Step::Repair];
    assert_eq!(
        bench.run(&[&fill("n1")[..], &fill("n3"), &[inject("kill n4")]].concat()),
        ["0 ms: full-disk n1", "500 ms: restart n1", "1500 ms: kill n4", "1500 ms: end"]
    );
}

#[test]
fn a_trial_that_has_lasted_long_enough_skips_to_its_last_healing() {
    let run = |limit| {
        let end = Step::EndAfter(Duration::from_millis(limit));
        Bench::new(5).run(&[sleep(500), end, Step::HealAll, inject("kill n1"), Step::HealAll, sleep(100)])
    };
    assert_eq!(run(500), ["600 ms: end"]);
    assert_eq!(run(501), ["500 ms: kill n1", "500 ms: heal 0", "600 ms: end"]);
}

#[test]
fn a_fault_without_a_target_hits_the_leader_or_else_any_node() {
    for (running, expected) in
        [(&[2, 3][..], "0 ms: kill n2"), (&[3], "0 ms: kill n3"), (&[], "0 ms: skip kill")]
    {
        let mut bench = Bench::new(5);
        bench.cluster.running = ids(running).leak();
        assert_eq!(bench.run(&[inject("kill n1")])[0], expected);
    }
    assert_eq!(Bench::new(2).run(&[Step::Inject(partition("bridge"))])[0], "0 ms: partition on 2 links");
}

#[test]
fn a_wipe_spares_a_leader_whose_data_the_system_needs() {
    let cluster = cluster_of(&[RoleInfo { survives_wipes: Wipes::UpTo(1), ..role("peer", 3) }]);
    assert_eq!(Bench::with(cluster, TIMEOUTS).run(&[inject("wipe leader")])[0], "0 ms: wipe n3");
}

#[test]
fn the_source_is_the_node_of_the_previous_fault_and_its_leader_if_it_hit_several() {
    let shrink = Fault::Membership { change: Reconfiguration::Members(vec![ids(&[1, 2, 3, 4])]) };
    for (first, expected) in [
        (inject("pause n4"), "0 ms: kill n4"),
        (inject("pause n1 n2"), "0 ms: kill n2"),
        (Step::Inject(shrink), "0 ms: kill n5"),
        // A background fault leaves no source, so the kill hits the leader.
        (Step::Background(fault("pause n4")), "0 ms: kill n2"),
    ] {
        assert_eq!(Bench::new(5).run(&[first, inject("kill source")])[1], expected);
    }
}

#[test]
fn the_owners_of_keys_count_as_leaders_if_there_are_several_or_no_leader_is_known() {
    for (leader, owners, expected) in
        [(Some(2), &[3][..], &[2][..]), (None, &[3], &[3]), (Some(2), &[3, 4], &[3, 4])]
    {
        let mut bench = Bench::new(5).with_owners(owners);
        bench.cluster.leader = leader.map(NodeId);
        let kills: BTreeSet<_> =
            (0..20).map(|_| bench.run(&[inject("kill leader"), Step::HealAll]).remove(0)).collect();
        assert_eq!(kills, expected.iter().map(|node| format!("0 ms: kill n{node}")).collect());
    }
}

#[test]
fn a_fault_lingers_for_half_a_request_timeout_but_between_one_and_three_seconds() {
    for (request, expected) in [(1, 1000), (4, 2000), (10, 3000)] {
        let mut bench = Bench::with(peers(5), Timeouts { request: Duration::from_secs(request), ..TIMEOUTS });
        assert_eq!(bench.time(&[inject("kill n1"), Step::Linger(100)]), expected);
    }
}

#[test]
fn all_but_the_longest_outages_of_a_single_node_are_shortened() {
    for (fault, percent, expected) in
        [("kill n1", 50, 200), ("kill n1", 124, 340), ("kill n1", 125, 1250), ("slow-disk n1", 50, 500)]
    {
        assert_eq!(Bench::new(1).time(&[inject(fault), Step::Linger(percent)]), expected, "{fault}");
    }
}

#[test]
fn a_single_node_rests_twice_as_long_as_it_was_down() {
    for (nodes, fault, down, rest) in [
        (1, "kill n1", 100, 500),
        (1, "kill n1", 1000, 2000),
        (1, "kill n1", 4000, 5000),
        (1, "pause n1", 1000, 2000),
        (1, "rolling-restart n1", 1000, 2000),
        (1, "slow-disk n1", 1000, 500),
        (1, "full-disk n1", 1000, 500),
        (3, "kill n1", 1000, 500),
    ] {
        let length = Bench::new(nodes).time(&[inject(fault), sleep(down), Step::HealAll, Step::Rest]);
        assert_eq!(length - u128::from(down), rest, "{fault} of {nodes} nodes for {down} ms");
    }
}

#[test]
fn waits_for_a_node_follow_the_length_of_the_latest_start() {
    let mut bench = Bench::new(5);
    bench.run_with(&[inject("kill n1"), sleep(200), Step::HealAll, sleep(2000)], |bench, at| {
        bench.executor.ready = if at < 1000 { 4 } else { 5 };
    });
    assert_eq!(bench.time(&[Step::PartOfStart(25)]), 200);
    assert_eq!(bench.time(&[Step::Serve]), 800 + 1000);
}

#[test]
fn a_system_serves_when_all_nodes_are_ready_and_a_new_request_has_succeeded() {
    // The millisecond from which all nodes are ready, and the latest at which a successful request begins.
    for (step, ready, progress, expected) in [
        (Step::Recover, 3000, 30, 3000),
        (Step::Serve, 3000, 30, 3000),
        (Step::Serve, 0, 30, 40),
        (Step::Serve, 0, 20, 1000),
        (Step::Serve, u64::MAX, 30, 18_000),
    ] {
        let length = Bench::new(5).time_with(&[step], |bench, at| {
            bench.executor.ready = if at < ready { 4 } else { 5 };
            bench.executor.observe_progress(millis(START + at.min(progress)));
        });
        assert_eq!(length, expected, "ready at {ready} ms, progress until {progress} ms");
    }
}

#[test]
fn a_wait_for_writes_ends_when_they_have_come_or_are_too_slow() {
    for (writes, expected) in [(100, 0), (99, 20_000), (10, 10_000), (0, 6000)] {
        let step = Step::Writes { count: 100, limit: Duration::from_secs(20) };
        let length = Bench::new(5).time_with(&[step], |bench, at| {
            if at == 0 {
                (0..writes).for_each(|_| bench.write("a", Some(1)));
            }
        });
        assert_eq!(length, expected, "{writes} writes");
    }
}

#[test]
fn only_a_wait_for_more_than_2000_writes_needs_a_higher_rate() {
    for (count, expected) in [(2000, false), (2001, true)] {
        let mut bench = Bench::new(5);
        bench.run_with(&[Step::Writes { count, limit: Duration::from_secs(1) }], |bench, _| {
            assert_eq!(bench.executor.demand() == crate::Demand::ManyWrites, expected);
        });
    }
}
