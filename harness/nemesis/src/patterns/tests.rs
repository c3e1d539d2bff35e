use rashomon_core::FaultKind::{
    Clock, FullDisk, Kill, Loss, Partition, PowerOff, Preempt, RollingRestart, RollingUpgrade,
};
use rashomon_core::Seed;

use super::*;
use crate::checklist::fixtures::*;
use crate::states::RareState;

fn steps(plan: &Random, trial: &Trial, system: &System, rng: &mut Rng) -> Vec<Step> {
    Patterns::new(plan).steps(trial, &system.cluster(), &CrashSearch::new(plan), rng)
}

/// All the ways in which a trial can go, with the targets of its faults.
fn variants(plan: &Random, trial: &Trial, system: &System) -> Vec<String> {
    outcomes(|rng| describe(&steps(plan, trial, system, rng)))
}

/// All the ways in which a trial can go on three peers, without the targets of its faults.
fn outlines(kinds: &[FaultKind], trial: &Trial) -> Vec<String> {
    let system = System::peers(3);
    outcomes(|rng| outline(&steps(&test(kinds), trial, &system, rng)))
}

#[test]
fn each_kind_of_fault_has_a_trial_that_suits_it() {
    for (kind, expected) in [
        (Kill, "kill, react or repeat, linger"),
        (PowerOff, "slow-disk in the background, sleep, power-off, react or repeat, linger"),
        (Loss, "loss, linger"),
        (Preempt, "preempt, sleep 15s"),
        (FullDisk, "full-disk, linger, heal, linger, repair, sleep"),
        (Clock, &["clock, sleep, heal"; 10].join(", ")),
    ] {
        assert_eq!(outlines(&[kind], &Trial::Alone(kind, None)), [expected]);
    }
}

#[test]
fn the_trial_of_a_role_hits_its_leader_or_else_any_of_its_nodes() {
    for (system, role, targets) in [
        (System::services().led_by(3), "worker", &["leader"][..]),
        (System::services().led_by(1), "worker", &["n3", "n4"]),
        (System::services(), "app", &["app"]),
        (System::groups(), "b", &["n5"]),
    ] {
        for kind in [Kill, Partition] {
            let end = if kind == Partition { ", meet" } else { "" };
            let expected =
                targets.iter().map(|target| format!("{kind} {target}, react or repeat, linger{end}"));
            let trial = Trial::Alone(kind, Some(role.into()));
            assert_eq!(variants(&test(&[kind]), &trial, &system), expected.collect::<Vec<_>>());
        }
    }
}

#[test]
fn the_other_trials_of_roles_hit_the_nodes_that_their_names_say() {
    for (trial, expected) in [
        (Trial::Together(Kill, None), "kill all, linger"),
        (Trial::Together(Kill, Some("a".into())), "kill a, linger"),
        (Trial::Link("router".into(), "a".into()), "partition router | a, linger, meet"),
        (Trial::Within("a".into()), "partition n2 | n3 n4, react or repeat, linger, meet"),
        (Trial::Long(Kill, "a".into()), "kill a, sleep 30s, sleep"),
        (Trial::Quiet, "sleep 60s"),
    ] {
        assert_eq!(variants(&test(&[Kill]), &trial, &System::groups()), [expected]);
    }
    let long = Trial::Long(Kill, "a".into());
    assert_eq!(variants(&minority(test(&[Kill])), &long, &System::groups()), ["kill n2, sleep 30s, sleep"]);
}

#[test]
fn a_mixed_trial_puts_an_outage_only_on_top_of_a_fault_that_leaves_nodes_running() {
    let mixed = |kinds| outlines(kinds, &Trial::Mixed);
    let kill = "kill, react, linger";
    assert_eq!(mixed(&[Kill, Loss]), [kill, "loss in the background, sleep, kill, react, linger"]);
    assert_eq!(mixed(&[Kill, RollingRestart]), [kill, "rolling-restart, linger"]);
    assert_eq!(mixed(&[Kill, FullDisk]), ["full-disk, linger, heal, linger, repair, sleep", kill]);
    assert_eq!(mixed(&[Loss]), ["loss, linger"]);
}

/// The steps of a crash during a state that has a crash point of its own.
fn crash_at_point(state: RareState, absence: (u32, Duration)) -> String {
    let plan = with_crash_points(search(&[Kill]));
    let cause = match state {
        RareState::Action(action) => Trial::Alone(action, None),
        RareState::CatchUp => Trial::CrashDuring(state),
    };
    let mut crashes = CrashSearch::new(&plan);
    see_during(&mut crashes, &cause, &[file("rename snapshot")]);
    let mut patterns = Patterns { absence, ..Patterns::new(&plan) };
    outline(&patterns.crash_during(state, &System::peers(3).cluster(), &crashes, &mut Seed(1).rng()))
}

#[test]
fn a_node_crashes_three_times_at_the_points_of_an_action_but_once_in_an_upgrade() {
    let crash = |action| format!("arm, {action}, watch, heal, crash at point, sleep");
    let steps = |action| crash_at_point(RareState::Action(action), SHORT_ABSENCE);
    assert_eq!(steps(compact()), [compact(); 3].map(crash).join(", heal all, recover, end after 8s, "));
    assert_eq!(steps(RollingUpgrade), crash(RollingUpgrade));
}

#[test]
fn a_node_crashes_soon_after_the_start_of_an_action_that_has_no_points() {
    let trial = Trial::CrashDuring(RareState::Action(compact()));
    assert_eq!(
        variants(&test(&[Kill]), &trial, &System::peers(3)),
        ["compact one, sleep, kill source, sleep"]
    );
}

#[test]
fn a_follower_crashes_once_after_a_short_absence_and_three_times_after_a_long_one() {
    let crash = "arm, heal, watch, crash at point, ";
    let steps = |absence| crash_at_point(RareState::CatchUp, absence);
    assert_eq!(steps(SHORT_ABSENCE), format!("kill, 2000 writes in 6s, {crash}sleep"));
    assert_eq!(steps((8000, secs(60))), format!("kill, 8000 writes in 60s, {}sleep", crash.repeat(3)));
}

#[test]
fn the_node_that_catches_up_is_not_the_leader_and_has_its_role_if_possible() {
    let rest = "2000 writes in 6s, heal, part of start, sleep, kill source, sleep";
    let trial = Trial::CrashDuring(RareState::CatchUp);
    for (leader, followers) in [(3, &["n4"][..]), (1, &["n3", "n4"])] {
        let expected: Vec<String> = followers.iter().map(|node| format!("kill {node}, {rest}")).collect();
        assert_eq!(variants(&test(&[Kill]), &trial, &System::services().led_by(leader)), expected);
    }
}

#[test]
fn the_leader_fails_late_and_early_in_an_action_which_under_max_down_runs_on_the_leader() {
    let trial = Trial::FailoverDuring { fault: Kill, action: compact() };
    let rest = "react, linger, heal all, recover";
    for (plan, [first, second]) in [(test(&[Kill]), ["one"; 2]), (minority(test(&[Kill])), ["n2", "leader"])]
    {
        let late = format!("compact {first} in the background, linger, kill n2, {rest}");
        let early = format!("compact {second} in the background, sleep, kill leader, {rest}");
        assert_eq!(variants(&plan, &trial, &System::peers(3).led_by(2)), [format!("{late}, {early}")]);
    }
}

#[test]
fn all_nodes_restart_after_an_action_and_under_max_down_one_by_one() {
    for (plan, targets) in [(test(&[Kill]), &["all"][..]), (minority(test(&[Kill])), &["n1", "n2"])] {
        let restarts: Vec<_> =
            targets.iter().map(|target| format!("recover, kill {target}, sleep, heal")).collect();
        let expected = format!("compact one, linger, heal, {}", restarts.join(", "));
        assert_eq!(variants(&plan, &Trial::RestartAfter(compact()), &System::peers(2)), [expected]);
    }
}

#[test]
fn an_action_runs_to_its_end_many_times_while_threads_are_held() {
    let [steps] = &outlines(&[Preempt, compact()], &Trial::HeldDuring(compact()))[..] else { panic!() };
    let once = ", compact, linger, heal, serve, end after 10s";
    assert_eq!(*steps, format!("preempt in the background{}", once.repeat(20)));
}

#[test]
fn an_empty_store_gets_its_action_and_is_restarted_before_any_write() {
    let steps = |plan: &Random, action| variants(plan, &Trial::WhenEmpty(action), &System::peers(3));
    assert_eq!(steps(&test(&[Kill]), None), ["empty, linger, kill all, linger, refill, sleep"]);
    assert_eq!(steps(&minority(test(&[Kill])), None), ["empty, linger, kill one, linger, refill, sleep"]);
    let without_kill = "empty, linger, compact one, linger, heal, serve, linger, refill, sleep";
    assert_eq!(steps(&test(&[compact()]), Some(compact())), [without_kill]);
}
