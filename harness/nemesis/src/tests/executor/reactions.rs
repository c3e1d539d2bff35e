//! How long a trial waits for the system to react to a fault, and what it learns.

use super::*;
use crate::config::Reaction;
use crate::tests::fixtures::two_groups;

const REACT: Step = Step::React { may_repeat: true };
const NEVER: u64 = u64::MAX;

fn after(millis: u64) -> Reaction {
    Reaction::After(Duration::from_millis(millis))
}

fn not_within(millis: u64) -> Reaction {
    Reaction::NotWithin(Duration::from_millis(millis))
}

impl Bench {
    fn reaction(&self) -> Option<Reaction> {
        self.executor.reached.learned.reactions.values().next().copied()
    }

    /// Injects a fault under which writes fail until the millisecond `resumes`. Returns for how many
    /// milliseconds the trial waits, and the reaction that it records.
    fn react(&mut self, fault: &str, wait: Step, resumes: u64) -> (u128, Option<Reaction>) {
        let length = self.time_with(&[inject(fault), wait, Step::HealAll], |bench, at| {
            bench.write("a", (at >= resumes).then_some(1));
        });
        (length, self.reaction())
    }
}

#[test]
fn a_trial_waits_until_blocked_writes_resume_or_enough_writes_show_that_none_is_blocked() {
    for (resumes, length, reaction) in
        [(0, 100, Reaction::NotNeeded), (500, 500, after(501)), (NEVER, 3000, not_within(3001))]
    {
        let mut bench = Bench::new(5);
        assert_eq!(bench.react("kill leader", REACT, resumes), (length, Some(reaction)));
        assert_eq!(bench.executor.needs_longer_wait(), resumes == NEVER);
    }
}

#[test]
fn the_wait_for_a_reaction_grows_to_the_recovery_timeout_and_is_then_given_up() {
    let mut bench = Bench::new(5);
    let waits =
        [(); 4].map(|()| (bench.react("kill leader", REACT, NEVER).0, bench.executor.needs_longer_wait()));
    assert_eq!(waits, [(3000, true), (7510, true), (18_000, false), (0, false)]);
}

#[test]
fn later_waits_follow_the_time_of_an_earlier_reaction() {
    let mut bench = Bench::new(5);
    assert_eq!(bench.react("kill leader", Step::Failover, NEVER), (1000, None));
    bench.react("kill leader", REACT, 2000);
    assert_eq!(bench.time(&[Step::Linger(100)]), 2010);
    assert_eq!(bench.react("kill leader", Step::Failover, NEVER).0, 4010);
}

#[test]
fn no_reaction_is_awaited_after_a_restart_or_without_a_majority() {
    for fault in ["restart leader", "kill majority"] {
        assert_eq!(Bench::new(5).react(fault, REACT, NEVER), (0, None), "{fault}");
    }
}

#[test]
fn without_clients_a_fault_lasts_two_seconds_and_shows_no_reaction() {
    let mut bench = Bench::with(peers(5), Timeouts { request: Duration::ZERO, ..TIMEOUTS });
    assert_eq!(bench.react("kill leader", REACT, NEVER), (2000, None));
}

#[test]
fn blocked_writes_show_no_missing_failover_if_the_only_leader_was_spared() {
    let missed = Some(not_within(3001));
    for (leader, owners, reaction) in
        [(Some(2), &[][..], None), (None, &[], missed), (Some(2), &[3, 4], missed)]
    {
        let mut bench = Bench::new(5).with_owners(owners);
        bench.cluster.leader = leader.map(NodeId);
        assert_eq!(bench.react("kill n4", REACT, NEVER), (3000, reaction), "{leader:?} {owners:?}");
    }
}

#[test]
fn a_trial_waits_for_the_election_in_a_group_even_if_writes_succeed() {
    for (election, length, reaction) in [(500, 520, after(521)), (NEVER, 3000, Reaction::NotNeeded)] {
        let mut bench = Bench::with(two_groups(), TIMEOUTS);
        let waited = bench.time_with(&[inject("pause n5"), REACT], |bench, at| {
            bench.write("a", Some(1));
            if at == election {
                bench.cluster.group_leaders = &[NodeId(2), NodeId(6)];
            }
        });
        assert_eq!((waited, bench.reaction()), (length, Some(reaction)));
    }
}

#[test]
fn a_failover_counts_once_and_only_if_a_fault_hit_the_old_leader() {
    for (fault, successor, owners, failovers) in
        [("kill n2", 3, &[][..], 1), ("kill n2", 3, &[2], 1), ("kill n2", 2, &[], 0), ("kill n4", 3, &[], 0)]
    {
        let mut bench = Bench::new(5).with_owners(owners);
        bench.run_with(&[inject(fault), sleep(1000)], |bench, at| {
            if at >= 500 {
                bench.cluster.leader = Some(NodeId(successor));
                bench.write("a", Some(successor));
            }
        });
        assert_eq!(bench.executor.reached.failovers, failovers, "{fault}, then n{successor}; {owners:?}");
    }
}
