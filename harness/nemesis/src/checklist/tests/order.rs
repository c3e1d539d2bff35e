//! Which trials a run has, and in which order.

use super::*;

/// The required trials of a run in alphabetical order, each once.
fn required(plan: &Random, system: System) -> String {
    let names: BTreeSet<String> = Run::new(plan, system).checklist.remaining().into_iter().collect();
    Vec::from_iter(names).join(", ")
}

/// The trials that follow the required ones in alphabetical order, each once.
fn further(plan: &Random, system: System) -> String {
    let names: BTreeSet<String> = Run::new(plan, system).skip_required().take(100).into_iter().collect();
    Vec::from_iter(names).join(", ")
}

#[test]
fn all_nodes_crash_at_once_by_a_power_failure_or_else_by_a_kill() {
    assert_eq!(required(&test(&[Kill]), System::peers(3)), "kill, kill all");
    assert_eq!(required(&test(&[Kill, PowerOff]), System::peers(3)), "kill, power-off all");
    assert_eq!(
        required(&test(&[Kill]), System::services()),
        "kill all, kill all of worker, kill app, kill worker"
    );
    assert_eq!(
        required(&test(&[PowerOff]), System::services()),
        "power-off all, power-off all of app, power-off all of worker"
    );
}

#[test]
fn max_down_lets_all_nodes_crash_only_if_there_is_just_one() {
    let plan = &minority(test(&[Kill, PowerOff]));
    assert_eq!(required(plan, System::peers(1)), "kill, power-off all");
    assert_eq!(required(plan, System::peers(3)), "kill, power-off");
    assert_eq!(required(plan, System::services()), "kill app, kill worker, power-off all of app");
}

#[test]
fn every_kind_of_fault_has_a_required_trial() {
    for kind in FaultKind::builtin() {
        for plan in [test(&[kind]), minority(test(&[kind]))] {
            for system in [System::peers(1), System::peers(3), System::services()] {
                assert!(required(&plan, system).starts_with(kind.name()), "{kind}");
            }
        }
    }
}

#[test]
fn a_user_can_select_the_ordinary_trials_and_the_rounds() {
    let names = trials::selectable_trials(&test(&[Pause, Reset]), &System::services().roles);
    let expected = [("pause app", Pause), ("pause worker", Pause), ("reset at messages", Reset)];
    assert_eq!(names, expected.map(|(name, kind)| (name.to_owned(), kind)).into());
    let plan = only(&["pause app", "stall at messages"], test(&[Kill, Pause, Reset, Stall]));
    assert_eq!(Run::new(&plan, System::services()).take(3), ["pause app", "stall at messages", "end"]);
}

#[test]
fn the_power_fails_four_times_or_eight_times_for_a_single_node() {
    let failures = |nodes| Run::new(&test(&[PowerOff]), System::peers(nodes)).checklist.remaining().len();
    assert_eq!([1, 2].map(failures), [8, 4]);
}

#[test]
fn named_kinds_follow_the_first_trial_and_those_that_the_search_has_not_tried_come_first() {
    let plan = Random { named: vec![Pause, Clock], ..test(&[Kill, Pause, Clock]) };
    for (tried, expected) in [
        (&[][..], ["kill", "pause", "clock", "kill all"]),
        (&["pause"], ["kill", "clock", "pause", "kill all"]),
    ] {
        let mut run = Run::new(&plan, System::peers(3));
        run.checklist.observe_tries(&tries(tried));
        assert_eq!(run.take(4), expected);
    }
}

#[test]
fn a_kind_without_effect_gets_two_more_trials() {
    let mut run = Run::new(&at_least(0, test(&[Pause])), System::peers(3));
    let names = [(); 4].map(|()| {
        run.checklist.retry(Pause, &run.crashes);
        run.next(0)
    });
    assert_eq!(names, ["pause", "pause", "pause", "end"]);
}

#[test]
fn a_round_without_effect_is_repeated_only_if_there_are_messages() {
    for (points, expected) in [(vec![], 0), (vec![message("worker", "reply-to", "get")], 1)] {
        let mut run = Run::new(&test(&[Reset]), System::services()).seeing(&points).skip_required();
        run.checklist.retry(Reset, &run.crashes);
        assert_eq!(run.checklist.remaining(), vec!["reset at messages"; expected]);
    }
}

#[test]
fn a_trial_that_needs_a_longer_wait_is_queued_once_behind_the_others() {
    let mut run = Run::new(&test(&[Kill]), System::peers(3));
    run.next(0);
    run.checklist.repeat_last();
    run.checklist.repeat_last();
    assert_eq!(run.checklist.remaining(), ["kill all", "kill"]);
}

#[test]
fn the_trials_before_the_quiet_minute_stay_although_another_run_has_begun_them() {
    let mut run = Run::new(&search(&[Kill, Pause]), System::services());
    assert_eq!(run.next(0), "kill app");
    run.checklist.observe_tries(&tries(&["pause app", "kill worker"]));
    assert_eq!(run.take(4), ["pause app", "long kill app", "quiet minute", "pause worker"]);
}

#[test]
fn a_partition_within_a_group_is_dropped_if_another_run_has_begun_it() {
    let mut run = Run::new(&test(&[Partition]), System::groups());
    run.next(0);
    assert_eq!(count(&run.checklist.remaining(), "within"), 1);
    run.checklist.observe_tries(&tries(&["partition within a", "partition within b"]));
    assert_eq!(count(&run.checklist.remaining(), "within"), 0);
}

#[test]
fn counts_that_a_run_already_knows_drop_none_of_its_trials() {
    let plan = after(&["power-off all of app"], test(&[PowerOff]));
    let mut run = Run::new(&plan, System::services());
    let before = run.checklist.remaining();
    run.checklist.observe_tries(&plan.learned.trials);
    assert_eq!(run.checklist.remaining(), before);
}

#[test]
fn the_role_with_the_most_dependents_has_its_long_outage_before_the_quiet_minute() {
    let system = System::of(&[role("app", 1), role("db", 1), role("worker", 1)]);
    let mut run = Run::new(&search(&[Kill, Restart]), system.calling(&[("worker", "app"), ("app", "db")]));
    assert_eq!(run.take(5), ["kill app", "kill db", "long kill db", "quiet minute", "kill worker"]);
}

#[test]
fn a_replicated_system_has_no_quiet_minute_before_its_first_episode() {
    let system = System::of(&[role("app", 3), role("worker", 1)]).calling(&[("worker", "app")]);
    let quiet = |tried, system| count(&Run::new(&after(tried, search(&[Pause])), system).take(10), "quiet");
    assert_eq!(quiet(&[], system.clone().led_by(1)), 0);
    assert_eq!(quiet(&["churn"], system.clone().led_by(1)), 1);
    assert_eq!(quiet(&[], system), 1);
}

#[test]
fn a_search_ends_after_a_few_further_trials() {
    let plan = &at_least(0, search(&[Pause]));
    assert_eq!(Run::new(plan, System::peers(1)).take(5), ["pause", "mixed", "mixed", "mixed", "end"]);
}

#[test]
fn each_episode_is_followed_by_crash_points() {
    let plan = after(&["churn", "swarm"], with_crash_points(search(&[Kill])));
    let names = Run::new(&plan, System::peers(3)).seeing(&[file("write log")]).take(3);
    assert_eq!(names, ["crash points", "crash points", "kill"]);
}

#[test]
fn a_search_empties_a_store_once_for_each_action_and_holds_threads_during_it() {
    let first = |tried| {
        let mut run = Run::new(&after(tried, search(&[Kill, Preempt, compact()])), System::peers(1));
        run.checklist.can_empty_store = true;
        run.take(14)
    };
    let names = first(&[]);
    assert_eq!(names[..2], ["restart when empty", "compact when empty"]);
    assert!(names.windows(2).any(|pair| pair == ["preempt during compact", "preempt"]), "{names:?}");
    assert_eq!(count(&first(&["restart when empty", "compact when empty"]), "empty"), 0);
}

#[test]
fn further_trials_repeat_those_of_services_and_cut_callers_from_callees() {
    assert_eq!(
        further(&test(&[Kill, Partition]), System::services()),
        "kill all of worker, kill app, kill worker, long kill app, mixed, partition app, partition worker, \
         partition worker | app"
    );
}

#[test]
fn the_leader_fails_during_an_action_only_if_there_are_other_nodes_and_the_plan_has_the_fault() {
    let failovers = |kind, nodes| {
        let all = trials::of_actions(&[kind, compact()], nodes);
        all.iter().map(Trial::to_string).filter(|name| name.contains("leader")).collect::<String>()
    };
    assert_eq!([1, 2].map(|nodes| failovers(Kill, nodes)), ["", "kill leader during compact"]);
    assert_eq!([1, 2].map(|nodes| failovers(Partition, nodes)), ["", "partition leader during compact"]);
}

#[test]
fn every_trial_heals_its_faults_and_ends_with_a_recovery_check() {
    let kinds: Vec<FaultKind> = FaultKind::builtin().chain([compact()]).collect();
    let points = [message("worker", "reply-to", "get"), recovery_call("worker", "load")];
    for system in [System::peers(1), System::peers(3), System::services(), System::groups()] {
        let mut run = Run::new(&search(&kinds), system).seeing(&points);
        for _ in 0..100 {
            let Prepared { trial, steps, .. } = run.prepare(0).unwrap();
            assert!(outline(&steps).ends_with(", heal all, recover, rest, recovery check"), "{trial}");
        }
    }
}

#[test]
fn a_single_node_that_only_crashes_gets_crash_points_instead_of_mixed_trials_and_rests() {
    let plan = with_crash_points(at_least(0, search(&[Kill])));
    let mut run = Run::new(&plan, System::peers(1)).seeing(&[file("write log")]);
    assert!(outline(&run.prepare(0).unwrap().steps).ends_with("heal all, recover, recovery check"));
    assert_eq!(run.take(5), ["kill all", "crash points", "crash points", "crash points", "end"]);
}
