//! How the trials share the time of a run. Unless a test says otherwise, a run has 300 s and reserves 4 s for
//! each trial.

use super::*;

#[test]
fn each_kind_without_a_trial_has_time_reserved_for_one_with_a_typical_recovery_check() {
    let deadlines = |limit, budget, checks: &[u64]| {
        let mut run = Run::with_limit(&test(&[Kill, Pause, Clock]), System::peers(3), limit, Seed(1).rng());
        run.checklist.set_deadline(at(budget), false);
        for took in checks {
            run.checklist.observe_recovery_check(secs(*took));
        }
        let Deadlines { hurry_at, shortest_wait, last_repair, .. } = run.checklist.deadlines();
        format!("hurry at {}, wait {shortest_wait:.1?}, repair by {last_repair}", hurry_at.unwrap())
    };
    assert_eq!(deadlines(100, 999, &[]), "hurry at 84.000 s, wait 666.7ms, repair by 98.000 s");
    assert_eq!(deadlines(100, 999, &[9, 1, 0, 5, 2]), "hurry at 76.000 s, wait 1.0s, repair by 97.000 s");
    assert_eq!(deadlines(12, 999, &[]), "hurry at 0.000 s, wait 500.0ms, repair by 10.500 s");
    assert_eq!(deadlines(100, 60, &[]), "hurry at 44.000 s, wait 4.0s, repair by 58.000 s");
}

#[test]
fn no_wait_is_shortened_once_every_kind_has_had_a_trial() {
    let run = Run::new(&test(&[Kill, Pause]), System::peers(3)).skip_required();
    assert_eq!(run.checklist.deadlines().hurry_at, None);
}

#[test]
fn a_required_trial_either_begins_or_is_reported_as_remaining() {
    let plan = &at_least(0, test(&[Kill, Partition, Pause, PowerOff, Clock, Reset, Blackhole]));
    for limit in (5..100).step_by(5) {
        let mut run = Run::with_limit(plan, System::services(), limit, Seed(limit).rng())
            .seeing(&[message("worker", "reply-to", "get")]);
        let mut required = run.checklist.remaining();
        let mut names: Vec<String> = (0..limit).step_by(3).map(|second| run.next(second)).collect();
        names.retain(|name| name != "end");
        names.extend(run.checklist.remaining());
        required.sort();
        names.sort();
        assert_eq!(names, required, "{limit} s");
    }
}

#[test]
fn the_quiet_minute_stays_while_there_is_time_for_it_and_for_the_kinds_without_a_trial() {
    let is_kept = |second| {
        let mut run = Run::new(&search(&[Kill, Pause, PowerOff, Clock]), System::services());
        run.next(0);
        run.next(second);
        count(&run.checklist.remaining(), "quiet") == 1
    };
    assert_eq!([220, 221].map(is_kept), [true, false]);
}

#[test]
fn a_test_has_a_long_outage_if_more_than_45_seconds_remain() {
    let is_long = |second| {
        Run::new(&test(&[Pause]), System::services()).skip_required().next(second) == "long pause app"
    };
    assert_eq!([254, 255].map(is_long), [true, false]);
}

#[test]
fn the_blackhole_round_ends_the_run_when_only_its_own_time_and_two_reserves_remain() {
    let mut run = Run::new(&test(&[Pause, Blackhole]), System::peers(1));
    let names = [0, 289, 290, 293].map(|second| run.next(second));
    assert_eq!(names, ["pause", "mixed", "blackhole at messages", "end"]);
}

#[test]
fn the_only_trial_of_a_short_run_hits_a_service_that_clients_use() {
    let system = System::of(&[RoleInfo { serves: Serves::Nothing, ..role("cache", 1) }, role("app", 1)]);
    let first =
        |limit| outcomes(|rng| Run::with_limit(&test(&[Kill]), system.clone(), limit, rng.clone()).next(0));
    assert_eq!(first(12), ["kill app"]);
    assert_eq!(first(13), ["kill app", "kill cache"]);
}

#[test]
fn short_of_time_a_search_prefers_actions_under_a_budget_and_new_kinds_under_a_time_limit() {
    for (budget, expected) in [(300, "kill leader during compact"), (999, "kill")] {
        let mut run = Run::new(&search(&[Kill, Pause, compact()]), System::peers(3));
        run.checklist.set_deadline(at(budget), false);
        assert_eq!([0, 290].map(|second| run.next(second)), ["compact", expected]);
    }
}

#[test]
fn only_a_search_drops_a_kind_for_its_budget_and_never_a_named_one() {
    let kinds = &[Pause, Loss, Blackhole];
    for (plan, expected) in [
        (search(kinds), [("pause", false), ("blackhole at messages", true), ("end", true)]),
        (test(kinds), [("pause", false), ("loss", false), ("blackhole at messages", false)]),
        (
            Random { named: vec![Loss], ..search(kinds) },
            [("pause", false), ("loss", false), ("blackhole at messages", false)],
        ),
    ] {
        let mut run = Run::new(&plan, System::peers(1));
        run.checklist.set_deadline(at(60), false);
        let trials = [0, 55, 58].map(|second| (run.next(second), run.checklist.has_dropped_kinds()));
        assert_eq!(trials, expected.map(|(name, has_dropped)| (name.to_owned(), has_dropped)));
    }
}

#[test]
fn preempt_gets_a_sixth_of_a_search_or_more_if_little_else_can_go_wrong() {
    let plan = &search(&[Pause, Preempt]);
    let turns = |plan: &Random, nodes, silent| {
        let mut run = Run::new(plan, System::peers(nodes));
        run.checklist.silence.nodes.extend(NodeId::first(silent));
        run.take(10);
        (0..200).filter(|second| run.next(*second) == "preempt").take(2).collect::<Vec<_>>()
    };
    assert_eq!(turns(plan, 3, 2), [75, 165]);
    assert_eq!(turns(plan, 3, 3), [15, 45]);
    assert_eq!(turns(plan, 1, 1), [5, 25]);
    assert_eq!(turns(&with_crash_points(plan.clone()), 1, 1), [75, 165]);
    assert_eq!(turns(&test(&[Pause, Preempt]), 1, 1), [0; 0]);
}

#[test]
fn preempt_is_not_repeated_at_the_end_of_a_run() {
    let next = |second| Run::new(&search(&[Pause, Preempt]), System::peers(1)).skip_required().next(second);
    assert_eq!([289, 290].map(next), ["preempt", "mixed"]);
}

#[test]
fn a_long_absence_takes_at_most_a_third_of_the_budget_and_two_thirds_of_the_run() {
    let absence = |has_snapshot, limit, budget| {
        let mut run = Run::with_limit(&search(&[Kill]), System::peers(3), limit, Seed(1).rng());
        run.checklist.set_deadline(at(budget), false);
        run.crashes.rare.has_unique_operation = Some(has_snapshot);
        let next = run.prepare(0).unwrap();
        matches!(next.trial, Trial::CrashDuring(_)).then(|| outline(&next.steps[1..2]))
    };
    for (has_snapshot, limit, budget, expected) in [
        (false, 300, 999, Some("8000 writes in 120s")),
        (false, 300, 90, Some("8000 writes in 30s")),
        (false, 300, 89, None),
        (false, 45, 999, Some("8000 writes in 30s")),
        (false, 44, 999, None),
        (true, 300, 999, Some("2000 writes in 6s")),
    ] {
        assert_eq!(absence(has_snapshot, limit, budget).as_deref(), expected, "{limit} s, {budget} s");
    }
}
