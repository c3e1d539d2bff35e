//! Faults that wait for crash points and message points.

use rashomon_core::Point;

use super::*;
use crate::Moment;
use crate::states::RareState;
use crate::tests::fixtures::{ids, point};

const REPLY: &str = r#"{"from": "peer", "to": "peer", "reply-to": "get"}"#;

impl Bench {
    /// A bench of three nodes, which have passed this point once.
    fn knowing(point: &Point) -> Bench {
        let mut bench = Bench::new(3);
        bench.executor.crashes.observe(vec![(point.clone(), 1)], Duration::from_secs(30), 0);
        bench
    }

    /// A bench whose next trial has a round at the point [`REPLY`].
    fn with_round(kind: FaultKind) -> Bench {
        let mut bench = Bench::knowing(&parse(REPLY));
        bench.round = Some(Round::new(kind, Time::MAX, &bench.executor.crashes, bench.cluster.roles));
        bench
    }

    fn reach(&mut self, node: u16, point: &Point) {
        self.executor.observe_point(self.now, NodeId(node), point, &mut self.rng);
    }

    fn has_missed(&self) -> bool {
        !self.executor.crashes.misses.is_empty()
    }
}

fn parse(point: &str) -> Point {
    serde_json::from_str(point).unwrap()
}

fn crash(moment: Moment) -> [Step; 2] {
    [Step::Arm(moment), Step::Point(moment)]
}

#[test]
fn a_crash_hits_the_node_at_its_point_at_once() {
    let point = point("write log");
    let mut bench = Bench::knowing(&point);
    let schedule = bench.run_with(&crash(Moment::Serving), |bench, at| {
        if at == 310 {
            bench.reach(3, &point);
        }
    });
    assert_eq!(schedule, ["310 ms: kill n3", "310 ms: end"]);
    assert!(!bench.has_missed());
}

#[test]
fn a_crash_that_misses_its_point_happens_anyway_unless_it_was_meant_for_a_restart() {
    let serving = point("write log");
    let recovering = parse(r#"{"operation": "read log", "during": "recovery"}"#);
    let catch_up = Moment::During(RareState::CatchUp);
    for (moment, point, expected) in [
        (Moment::Serving, &serving, &["3000 ms: kill n2", "3000 ms: end"][..]),
        (catch_up, &serving, &["500 ms: kill n2", "500 ms: end"]),
        (Moment::Restart, &recovering, &["500 ms: end"]),
    ] {
        let mut bench = Bench::knowing(point);
        if moment == catch_up {
            bench.executor.crashes.rare.by_state.insert("catch-up".to_owned(), [point.clone()].into());
        }
        bench.cluster.running = ids(&[2, 3]).leak();
        let schedule = bench.run_with(&crash(moment), |bench, at| {
            if at == 500 {
                bench.executor.observe_progress(bench.now);
            }
        });
        assert_eq!(schedule, expected, "{moment:?}");
        assert!(bench.has_missed(), "{moment:?}");
    }
}

#[test]
fn only_a_crash_that_has_a_point_is_awaited() {
    let steps = [Step::Arm(Moment::Serving), Step::Watch, Step::Point(Moment::Serving)];
    assert_eq!(Bench::new(3).time(&steps), 0);
    assert_eq!(Bench::knowing(&point("write log")).time(&steps), 1000 + 3000);
}

#[test]
fn a_round_injects_its_fault_at_each_node_that_reaches_a_point() {
    let mut bench = Bench::with_round(FaultKind::Reset);
    let mut schedule = bench.run_with(&[Step::Round], |bench, at| match at {
        100 => bench.reach(3, &parse(REPLY)),
        600 => bench.reach(1, &parse(REPLY)),
        _ => {}
    });
    // The round ends after a random pause.
    schedule.pop();
    assert_eq!(schedule, ["100 ms: reset n3", "100 ms: heal 0", "600 ms: reset n1", "600 ms: heal 1"]);
    assert!(!bench.has_missed());
}

#[test]
fn a_round_that_reaches_no_point_injects_only_a_fault_of_connections_anyway() {
    for (kind, expected) in [
        (FaultKind::Reset, &["1500 ms: reset n1 n2 n3", "2000 ms: end"][..]),
        (FaultKind::Kill, &["1500 ms: end"]),
    ] {
        let mut bench = Bench::with_round(kind);
        // Only a round with a restart waits for nodes that are not ready.
        bench.executor.ready = 2;
        assert_eq!(bench.run(&[Step::Round]), expected);
        assert!(bench.has_missed());
    }
}

#[test]
fn a_round_outlasts_an_active_fault_and_a_miss_under_it_does_not_count() {
    let mut bench = Bench::with_round(FaultKind::Kill);
    let schedule = bench.run(&[inject("pause n1"), heal_after(2000), Step::Round]);
    assert_eq!(schedule, ["0 ms: pause n1", "2000 ms: heal 0", "2000 ms: end"]);
    assert!(!bench.has_missed());
}

#[test]
fn a_round_waits_for_no_point_once_the_budget_has_ended() {
    for budget_end in [START - 1, START] {
        let mut bench = Bench::with_round(FaultKind::Reset);
        bench.deadlines.budget_end = millis(budget_end);
        assert_eq!(bench.run(&[Step::Round]), ["0 ms: end"]);
    }
}

#[test]
fn a_round_with_a_restart_counts_its_wait_from_the_end_of_the_start() {
    let point = parse(r#"{"from": "peer", "to": "peer", "reply-to": "load", "during": "recovery"}"#);
    let mut bench = Bench::knowing(&point);
    bench.round = Round::with_restart(&bench.executor.crashes, bench.cluster.roles, &mut bench.rng);
    let schedule = bench.run_with(&[Step::Round], |bench, at| {
        bench.executor.ready = if at <= 4000 { 2 } else { 3 };
    });
    assert_eq!(schedule, ["5500 ms: end"]);
    assert!(bench.has_missed());
}
