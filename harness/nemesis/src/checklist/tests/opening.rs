//! When an episode may begin.

use super::*;

impl Run {
    /// The share of episodes, if one may begin at this time.
    fn share(&self, second: u64) -> Option<u32> {
        self.checklist.opening(at(second), &self.system.cluster(), &self.crashes).map(|opening| opening.share)
    }

    /// The names of the trials before the first opening, and its share.
    fn until_opening(mut self) -> (String, Option<u32>) {
        let mut names = Vec::new();
        while self.share(0).is_none() && names.len() < 12 {
            names.push(self.next(0));
        }
        (names.join(", "), self.share(0))
    }
}

#[test]
fn a_cluster_has_an_episode_after_one_trial_and_other_replicas_after_their_required_trials() {
    let first = |plan: &Random, system| Run::new(plan, system).until_opening();
    let kinds = &[Partition, Pause];
    assert_eq!(first(&search(kinds), System::peers(3)), ("partition".into(), Some(60)));
    assert_eq!(first(&test(kinds), System::peers(3)), ("partition, pause".into(), Some(20)));
    let workers = |count| System::of(&[role("master", 1), role("worker", count)]);
    assert_eq!([2, 3].map(|count| first(&search(kinds), workers(count)).1), [Some(20), Some(60)]);
}

#[test]
fn a_single_node_a_short_test_and_selected_trials_have_no_episodes() {
    let spared = System::of(&[role("app", 1), RoleInfo { faults: false, ..role("store", 2) }]);
    for (plan, system) in [
        (search(&[Pause]), System::peers(1)),
        (search(&[Pause]), spared),
        (at_least(15, test(&[Pause])), System::peers(3)),
        (only(&["pause"], test(&[Pause])), System::peers(3)),
    ] {
        assert_eq!(Run::new(&plan, system).until_opening().1, None, "{plan:?}");
    }
}

#[test]
fn named_faults_and_the_first_trials_of_an_action_come_before_any_episode() {
    let before = |plan: &Random| Run::new(plan, System::peers(3)).until_opening().0;
    assert_eq!(before(&Random { named: vec![Clock], ..search(&[Pause, Clock]) }), "pause, clock");
    let plan = search(&[Partition, compact()]);
    assert_eq!(before(&plan), "compact, partition leader during compact");
}

#[test]
fn an_episode_leaves_time_for_the_last_round_and_never_follows_it() {
    let mut run = Run::new(&search(&[Pause, Blackhole]), System::peers(3));
    run.checklist.set_deadline(at(60), true);
    run.next(0);
    let opening = run.checklist.opening(at(10), &run.system.cluster(), &run.crashes).unwrap();
    assert_eq!(opening.time, secs(60 - 10 - 4 - 3));
    assert_eq!((run.next(55), run.share(56)), ("blackhole at messages".into(), None));
}
