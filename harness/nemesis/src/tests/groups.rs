//! Tests with several groups of replicas: a router, and three shards of three nodes.

use rashomon_core::{Link, NodeId, RoleInfo, Seed, Serves, Shape, Target};

use crate::config::{AdaptiveOptions, DEFAULT_KINDS, Random};
use crate::*;

const LEADERS: [NodeId; 3] = [NodeId(2), NodeId(6), NodeId(10)];

/// Calls `test` with a cluster in which these nodes lead the shards.
fn with_cluster<T>(group_leaders: &[NodeId], test: impl FnOnce(&Cluster<'_>) -> T) -> T {
    let shard = |name| RoleInfo { at_most: 3, serves: Serves::Nothing, ..RoleInfo::new(name, "") };
    let roles = [RoleInfo { at_most: 1, ..RoleInfo::new("router", "") }, shard("a"), shard("b"), shard("c")];
    let nodes = &NodeId::first(10);
    let roles = &Roles::assign(&roles, nodes).unwrap();
    test(&Cluster { nodes, roles, running: nodes, leader: Some(LEADERS[0]), group_leaders, source: None })
}

/// The trials of a search in the first two minutes of a budget in seconds, each with its first fault.
fn first_trials(cluster: &Cluster<'_>, budget: u64, seed: u64) -> Vec<(String, Disruption)> {
    let options = AdaptiveOptions { search: true, ..AdaptiveOptions::default() };
    let plan = Nemesis::Random(Random::new_adaptive(DEFAULT_KINDS.to_vec(), options));
    let second = Duration::from_secs(1);
    let timeouts =
        Timeouts { run: second * 170, recovery: second * 5, request: second, longest_wait: Duration::MAX };
    let mut scheduler = FaultScheduler::observing(&plan, cluster.roles, timeouts, Seed(seed).rng());
    scheduler.observe(Time::ZERO, Observation::TimeLeft(Duration::from_secs(budget), true));
    let mut trials = Vec::new();
    while let Some(now) = scheduler.next_due().filter(|due| *due <= Time::ZERO + second * 120) {
        scheduler.observe(now, Observation::Ready(cluster.nodes));
        scheduler.observe(now, Observation::Progress(now));
        for command in scheduler.due(now, cluster) {
            if let FaultCommand::Inject { disruption, .. } = command {
                trials.extend(scheduler.take_new_trial().map(|trial| (trial.name, disruption)));
            }
        }
        if scheduler.is(TrialState::AtRecoveryCheck) {
            scheduler.observe(now, Observation::Recovered);
        }
    }
    trials
}

#[test]
fn a_search_first_cuts_each_leader_from_its_group_and_from_nothing_else() {
    for (seed, budget) in (0..6).zip([30, 600].into_iter().cycle()) {
        let mut trials = with_cluster(&LEADERS, |cluster| first_trials(cluster, budget, seed));
        trials.truncate(3);
        trials.sort_by(|one, other| one.0.cmp(&other.0));
        let sent = |link: &&Link| LEADERS.contains(&link.from);
        let cuts = trials.iter().map(|(name, cut)| {
            let links: Vec<String> = cut.cut_links().iter().filter(sent).map(Link::to_string).collect();
            format!("{name}: {}", links.join(" "))
        });
        assert_eq!(
            cuts.collect::<Vec<_>>(),
            [
                "partition within a: n2->n3 n2->n4",
                "partition within b: n6->n5 n6->n7",
                "partition within c: n10->n8 n10->n9"
            ]
        );
    }
}

#[test]
fn the_trial_of_a_group_hits_its_leader() {
    let mut kills = with_cluster(&LEADERS, |cluster| first_trials(cluster, 600, 1));
    kills.retain(|(name, _)| ["kill a", "kill b", "kill c"].contains(&name.as_str()));
    let mut nodes: Vec<NodeId> = kills.iter().flat_map(|(_, kill)| kill.nodes().to_vec()).collect();
    nodes.sort_unstable();
    assert_eq!(nodes, LEADERS);
}

#[test]
fn a_system_with_one_leader_has_no_trials_of_groups() {
    let trials = with_cluster(&[], |cluster| first_trials(cluster, 600, 1));
    assert!(trials.len() > 3 && trials.iter().all(|(name, _)| !name.contains("within")), "{trials:?}");
}

#[test]
fn a_minority_leaves_a_majority_of_each_group() {
    let faults = [Fault::Kill { target: Target::Minority }, Fault::Partition { shape: Shape::Minority }];
    with_cluster(&LEADERS, |cluster| {
        for (seed, fault) in (0..40).zip(faults.iter().cycle()) {
            let down = hit(&fault.resolve(cluster, &mut Seed(seed).rng()).unwrap(), cluster);
            for (_, group) in cluster.groups() {
                assert_eq!(group.iter().filter(|node| down.contains(node)).count(), 1, "{down:?}");
            }
        }
    });
}

#[test]
fn a_node_without_a_majority_of_its_group_counts_as_down() {
    with_cluster(&LEADERS, |cluster| {
        let shape = "n2 | n3 n4".parse().unwrap();
        let cut = Fault::Partition { shape }.resolve(cluster, &mut Seed(1).rng()).unwrap();
        for (node, is_allowed) in [(2, true), (3, false), (5, true)] {
            let kill = Disruption::Kill { nodes: vec![NodeId(node)] };
            assert_eq!(leaves_majority(&kill, [&cut], cluster.nodes, cluster), is_allowed, "n{node}");
        }
    });
}
