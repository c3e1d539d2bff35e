use rashomon_core::FaultKind::{Kill, Pause, PowerOff};
use rashomon_core::{RoleInfo, Roles, Seed};

use super::*;
use crate::checklist::fixtures::*;
use crate::config::AdaptiveOptions;

#[test]
fn only_frequent_classes_are_skipped() {
    let mut search = CrashSearch::new(&Random::default());
    let point: Point = serde_json::from_str(r#"{"operation": "write db"}"#).unwrap();
    let rng = &mut Seed(1).rng();
    for (count, faults, max) in [(300, 5, 3), (90, 5, 0), (300, 74, 2), (300, 299, 0), (90_000, 5, 31)] {
        search.observe(vec![(point.clone(), count)], Duration::from_secs(30), faults);
        let skips: std::collections::BTreeSet<u32> =
            (0..999).map(|_| search.with_skip(&point, rng).skip()).collect();
        assert_eq!(skips, (0..=max).collect());
    }
}

#[test]
fn the_least_tried_points_come_first_and_a_missed_point_blocks_no_other() {
    let learned = r#"{"points": {"points": [
        {"point": {"operation": "common"}, "kills": 5},
        {"point": {"operation": "rare"}, "kills": 1},
        {"point": {"operation": "gone"}, "power-offs": 9},
        {"point": {"operation": "first", "during": "first-start"}}]}}"#;
    let options = AdaptiveOptions { crash_points: true, ..AdaptiveOptions::default() };
    let mut search = CrashSearch::new(&Random {
        learned: serde_json::from_str(learned).unwrap(),
        ..Random::new_adaptive(vec![Kill], options)
    });
    let nodes = &NodeId::first(1);
    let roles = &Roles::assign(&[RoleInfo::PEER], nodes).unwrap();
    let cluster = Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
    let mut miss = |moment| {
        let attempt = search.choose(moment, &cluster, &mut Seed(1).rng()).unwrap();
        search.miss(&attempt, Duration::ZERO);
        attempt
            .breakpoint
            .points
            .into_iter()
            .map(|point| point.file().unwrap().operation.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(miss(Moment::Serving), ["gone"]);
    assert_eq!(miss(Moment::Serving), ["gone", "rare"]);
    assert_eq!(miss(Moment::Serving), ["rare", "gone"]);
    assert_eq!(miss(Moment::FirstStart), ["first"]);
}

/// A search for crash points that has seen these points.
fn seeing(kinds: &[FaultKind], points: &[Point]) -> CrashSearch {
    crash_search(&with_crash_points(test(kinds)), points)
}

fn spend(search: &mut CrashSearch, trial: &Trial, seconds: u64) {
    search.begin_trial(at(100), trial, &[]);
    search.end_trial(at(100 + seconds));
}

/// The crashes that a search may choose, each with the nodes and the operations of its breakpoint.
fn choices(search: &CrashSearch, moment: Moment, cluster: &Cluster<'_>) -> Vec<String> {
    outcomes(|rng| {
        let Some(Attempt { fault, breakpoint, .. }) = search.choose(moment, cluster, rng) else {
            return "none".into();
        };
        let operations: Vec<&str> =
            breakpoint.points.iter().map(|point| &*point.file().unwrap().operation).collect();
        format!("{} if {:?} at {}", describe(&[Step::Inject(fault)]), breakpoint.nodes, operations.join(", "))
    })
}

#[test]
fn crash_points_get_a_larger_share_of_a_run_with_one_node_or_without_other_faults() {
    for (nodes, kinds, percent) in
        [(1, &[Kill][..], 100), (1, &[Kill, Pause], 40), (3, &[Kill], 40), (3, &[Kill, Pause], 20)]
    {
        let mut search = seeing(kinds, &[file("write log")]);
        let first = search.steps(nodes, &mut Seed(1).rng());
        assert!(matches!(first[0], Step::Sleep(time) if time == Duration::from_millis(30 * percent)));
        spend(&mut search, &Trial::CrashPoints, 20);
        spend(&mut search, &Trial::Mixed, 20);
        assert_eq!((0..200).find(|second| search.is_due(at(*second), nodes)), Some(2000 / percent));
        assert_eq!(search.replaces_mixed_trials(nodes), percent == 100);
    }
}

#[test]
fn crash_points_need_file_operations_and_a_plan_that_asks_for_them() {
    let messages = seeing(&[Kill], &[message("app", "request", "get")]);
    for search in [messages, crash_search(&test(&[Kill]), &[file("write log")])] {
        assert!(!search.is_due(at(1), 1) && !search.replaces_mixed_trials(1));
    }
}

#[test]
fn a_trial_crashes_a_node_that_serves_and_then_once_or_twice_while_it_restarts() {
    let mut search = seeing(&[Kill], &[file("write log")]);
    let outlines = |search: &CrashSearch| outcomes(|rng| outline(&search.steps(1, rng)));
    let with_restarts = |first| {
        [1, 2].map(|count| format!("{first}{}", ", sleep, arm, heal all, crash at point".repeat(count)))
    };
    assert_eq!(outlines(&search), with_restarts("sleep, kill"));
    spend(&mut search, &Trial::CrashPoints, 1);
    assert_eq!(outlines(&search), ["sleep, arm, crash at point", "sleep, kill"].map(with_restarts).concat());
}

#[test]
fn a_crash_hits_the_node_at_the_point_or_all_nodes_if_max_down_allows_it() {
    let plan = with_crash_points(test(&[Kill]));
    let system = System::peers(1).led_by(1);
    let choices = |plan| choices(&crash_search(&plan, &[file("write")]), Moment::Serving, &system.cluster());
    assert_eq!(choices(plan.clone()), ["kill all if [n1] at write", "kill source if [n1] at write"]);
    assert_eq!(choices(minority(plan)), ["kill source if [n1] at write"]);
}

/// A search that kills only the node at the point, which leaves the choice of nodes and points.
fn of_single_kills(points: &[Point]) -> CrashSearch {
    crash_search(&minority(with_crash_points(test(&[Kill]))), points)
}

#[test]
fn each_moment_has_its_own_points_and_nodes() {
    let ordinary = [file("write"), file_during("recovery", "replay"), file_during("first-start", "create")];
    let mut search = of_single_kills(&ordinary);
    see_during(&mut search, &Trial::Alone(compact(), None), &[file("merge")]);
    see_during(&mut search, &Trial::CrashDuring(RareState::CatchUp), &[file("install")]);
    let system = System::peers(3).led_by(1);
    let cluster = Cluster { running: &system.nodes[..2], ..system.cluster() };
    for (moment, expected) in [
        (Moment::FirstStart, &["[n1, n2, n3] at create"][..]),
        (Moment::Restart, &["[n3] at replay"]),
        (Moment::Serving, &["[n1, n2, n3] at write", "[n2, n3] at write"]),
        (Moment::During(RareState::Action(compact())), &["[n1, n2, n3] at merge"]),
        (Moment::During(RareState::CatchUp), &["[n3] at install"]),
    ] {
        let expected: Vec<String> = expected.iter().map(|place| format!("kill source if {place}")).collect();
        assert_eq!(choices(&search, moment, &cluster), expected);
    }
    assert_eq!(choices(&search, Moment::Restart, &system.cluster()), ["none"]);
}

#[test]
fn a_missed_point_is_also_awaited_during_a_restart() {
    let mut search = of_single_kills(&[file("create log")]);
    let system = System::peers(1);
    let down = Cluster { running: &[], ..system.cluster() };
    assert_eq!(choices(&search, Moment::Restart, &down), ["none"]);
    search.known.record(&file("create log"), Tries::MISS);
    assert_eq!(choices(&search, Moment::Restart, &down), ["kill source if [n1] at create log"]);
}

#[test]
fn most_restarts_have_no_crash_while_their_points_have_had_more_than_the_others() {
    let [serving, recovery] = [file("write"), file_during("recovery", "replay")];
    let system = System::peers(1);
    let down = Cluster { running: &[], ..system.cluster() };
    for (kills, expected) in [(0, 100..101), (1, 100..101), (2, 15..35)] {
        let mut search = of_single_kills(&[]);
        search.known.record(&serving, Tries::one(Kill));
        search.known.record(&recovery, Tries { kills, ..Tries::default() });
        let crashes =
            (0..100).filter_map(|seed| search.choose(Moment::Restart, &down, &mut Seed(seed).rng()));
        assert!(expected.contains(&crashes.count()), "{kills} kills");
    }
}

#[test]
fn in_a_rare_state_a_new_operation_comes_before_a_new_order_of_known_ones() {
    let reordered: Point = serde_json::from_str(r#"{"operation": "write", "after": ["write"]}"#).unwrap();
    let moment = Moment::During(RareState::Action(compact()));
    for (points, expected) in [(vec![reordered.clone()], "write"), (vec![reordered, file("merge")], "merge")]
    {
        let mut search = seeing(&[Kill], &[file("write")]);
        see_during(&mut search, &Trial::Alone(compact(), None), &points);
        let choices = choices(&search, moment, &System::peers(1).cluster());
        assert_eq!(choices, [format!("kill source if [n1] at {expected}")]);
    }
}

#[test]
fn a_point_belongs_to_an_action_until_a_trial_without_an_action_passes_it() {
    let state = RareState::Action(compact());
    let action = Step::Inject(Fault::operational(compact(), Target::One));
    for (trial, steps, expected) in [
        (Trial::RestartAfter(compact()), vec![action], true),
        (Trial::Alone(Kill, None), vec![Step::Inject(Fault::Kill { target: Target::One })], false),
    ] {
        let mut search = seeing(&[Kill], &[]);
        see_during(&mut search, &Trial::Alone(compact(), None), &[file("merge")]);
        search.begin_trial(Time::ZERO, &trial, &steps);
        search.observe(vec![(file("merge"), 2)], secs(1), 0);
        assert_eq!(search.has_points_during(state), expected, "{trial}");
        assert_eq!(search.rare.contains(&file("merge")), expected, "{trial}");
    }
}

#[test]
fn no_power_failure_follows_the_first_kill_at_a_point_within_its_trial() {
    let may_lose_power = |search: &CrashSearch| {
        outcomes(|rng| search.fault(Target::One, rng).unwrap().kind()).contains(&PowerOff)
    };
    for (trial, operation, kind, expected) in [
        (Trial::CrashPoints, "new", Kill, false),
        (Trial::CrashPoints, "old", Kill, true),
        (Trial::CrashPoints, "new", PowerOff, true),
        (Trial::Mixed, "new", Kill, true),
    ] {
        let mut search = seeing(&[Kill, PowerOff], &[file("new")]);
        search.hit(&file("old"), Kill);
        search.begin_trial(Time::ZERO, &trial, &[]);
        search.hit(&file(operation), kind);
        assert_eq!(may_lose_power(&search), expected, "{kind} at the {operation} point in `{trial}`");
        search.end_trial(Time::ZERO);
        assert!(may_lose_power(&search));
    }
}

#[test]
fn waits_become_short_when_misses_have_taken_more_than_a_quarter_of_the_time() {
    let mut search = seeing(&[Kill], &[file("write")]);
    spend(&mut search, &Trial::CrashPoints, 12);
    let attempt = search.choose(Moment::Serving, &System::peers(1).cluster(), &mut Seed(1).rng()).unwrap();
    let timeouts = [2, 1, 1].map(|seconds| {
        search.miss(&attempt, secs(seconds));
        search.timeout()
    });
    assert_eq!(timeouts, [secs(3), secs(3), Duration::from_millis(300)]);
}

#[test]
fn the_first_start_is_new_until_half_of_its_points_have_had_a_crash() {
    let points = ["a", "b", "c", "d", "e", "f"].map(|operation| file_during("first-start", operation));
    let mut search = seeing(&[Kill], &points);
    see(&mut search, &[file("write")]);
    let is_new = points.map(|point| {
        search.hit(&point, Kill);
        search.is_new_to_first_start()
    });
    assert_eq!(is_new, [true, true, false, false, false, false]);
}

#[test]
fn a_planned_fault_waits_at_all_nodes_that_its_target_can_mean_even_if_they_are_down() {
    let system = System::services();
    let cluster = Cluster { running: &system.nodes[..3], ..system.cluster() };
    for (kind, target, expected) in [
        ("kill", "one", "kill source if [n1, n3, n4]"),
        ("kill", "one of worker", "kill source if [n3, n4]"),
        ("kill", "worker", "kill n3 n4 if [n3, n4]"),
        ("kill", "all", "kill all if [n1, n3, n4]"),
        ("reset", "all", "reset source if [n1, n3, n4]"),
    ] {
        let fault = serde_json::from_value(serde_json::json!({"fault": kind, "target": target})).unwrap();
        let Attempt { fault, breakpoint, .. } = planned(fault, &file("write"), &cluster, &mut Seed(1).rng());
        assert_eq!(format!("{} if {:?}", describe(&[Step::Inject(fault)]), breakpoint.nodes), expected);
    }
}
