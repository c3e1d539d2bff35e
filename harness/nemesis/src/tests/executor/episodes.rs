//! Cuts, turns, and the waits for the requests of clients.

use rashomon_core::{AnyProbe, ProbeRecord, SyncBegins};

use super::*;
use crate::Demand;
use crate::episodes::{Cut, Victim};
use crate::triggers::Trigger;

fn cut(victim: Victim, text: &str) -> Step {
    Step::Cut(Cut::Fault(Some(victim), fault(text)))
}

#[test]
fn each_successor_is_cut_off_and_its_election_is_the_unit_of_time() {
    let mut bench = Bench::new(3);
    bench.cluster.leader = Some(NodeId(1));
    let pause = || cut(Victim::Leader, "pause one");
    let steps = [pause(), sleep(500), pause(), Step::Units(200), Step::HealAll];
    let schedule = bench.run_with(&steps, |bench, at| {
        if at == 400 {
            bench.cluster.leader = Some(NodeId(3));
        }
    });
    // The plan has `max-down = "minority"`, so the first node returns before the second is paused.
    assert_eq!(
        schedule,
        ["0 ms: pause n1", "500 ms: heal 0", "500 ms: pause n3", "1300 ms: heal 1", "1300 ms: end"]
    );
}

#[test]
fn no_node_crashes_while_another_still_starts() {
    let mut bench = Bench::new(3);
    bench.executor.ready = 2;
    assert_eq!(bench.run(&[cut(Victim::Any, "kill one")]), ["0 ms: end"]);
}

#[test]
fn a_cut_follows_a_turn_after_its_message_has_gone_on_or_else_hits_the_leader() {
    let vote = serde_json::from_str(r#"{"request": "vote"}"#).unwrap();
    let first_fault = |turn_at| {
        let mut bench = Bench::new(3);
        bench.cluster.leader = Some(NodeId(1));
        let steps = [Step::Turn(Vec::new()), cut(Victim::Source, "pause one"), Step::HealAll];
        let schedule = bench.run_with(&steps, |bench, at| {
            if at == turn_at {
                assert_eq!(
                    bench.executor.breakpoint().unwrap().after_silence,
                    Some(Duration::from_millis(600))
                );
                bench.executor.observe_point(bench.now, NodeId(2), &vote, &mut bench.rng);
                assert_eq!(bench.executor.breakpoint(), None);
            }
        });
        schedule[0].clone()
    };
    assert_eq!([100, 9999].map(first_fault), ["100 ms: pause n2", "600 ms: pause n1"]);
}

#[test]
fn a_cut_hits_the_node_that_begins_the_awaited_sync_or_emits_the_awaited_probe() {
    let sync = |records| SyncBegins { records, has_sent: false, takes: Duration::from_millis(1) };
    let event = |name| AnyProbe::event(ProbeRecord::new(name));
    let first_fault = |trigger| {
        let steps = [Step::Await(trigger), cut(Victim::Source, "pause one"), Step::HealAll];
        let schedule = Bench::new(3).run_with(&steps, |bench, at| match at {
            100 => bench.executor.observe_sync(bench.now, NodeId(1), sync(0b001)),
            200 => bench.executor.observe_probe(bench.now, NodeId(1), &event("vote")),
            300 => bench.executor.observe_sync(bench.now, NodeId(2), sync(0b110)),
            400 => bench.executor.observe_probe(bench.now, NodeId(3), &event("snapshot")),
            _ => {}
        });
        schedule[0].clone()
    };
    let triggers = [Trigger::Sync((0b100, false)), Trigger::Probe(event("snapshot"))];
    assert_eq!(triggers.map(first_fault), ["300 ms: pause n2", "400 ms: pause n3"]);
}

#[test]
fn a_partition_lasts_until_each_side_that_serves_has_acknowledged_thirty_writes() {
    let time = |intervals: [u64; 2]| {
        let steps =
            [Step::Inject(crate::tests::fixtures::partition("n1")), sleep(1000), Step::Meet, Step::HealAll];
        Bench::new(3).time_with(&steps, |bench, at| {
            for (node, interval) in [1, 2].into_iter().zip(intervals) {
                if at > 0 && at % interval == 0 {
                    bench.write("key", Some(node));
                }
            }
        })
    };
    let never = u64::MAX;
    assert_eq!(
        [[never, 10], [100, 10], [10, 50], [500, 10], [never; 2]].map(time),
        [1000, 3000, 1500, 6000, 1000]
    );
}

#[test]
fn the_store_stays_empty_from_its_last_delete_until_the_refill() {
    let mut demands = Vec::new();
    let time = Bench::new(1).time_with(&[Step::Empty, sleep(100), Step::Refill, sleep(100)], |bench, at| {
        bench.executor.is_store_empty = at >= 200;
        demands.extend([10, 290, 350].contains(&at).then(|| bench.executor.demand()));
    });
    assert_eq!((time, demands), (400, vec![Demand::EmptyStore, Demand::EmptyStore, Demand::Usual]));
}
