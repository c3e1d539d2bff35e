mod opening;
mod order;
mod rounds;
mod silence;
mod time;

use rashomon_core::FaultKind::{
    Blackhole, Clock, Kill, Loss, Membership, Partition, Pause, PowerOff, Preempt, Reset, Restart,
    RollingUpgrade, Stall,
};
use rashomon_core::{NodeId, Point, RoleInfo, Seed};

use super::fixtures::*;
use super::*;

/// One run, in which a test says when each trial begins.
struct Run {
    checklist: Checklist,
    system: System,
    crashes: CrashSearch,
    rng: Rng,
}

impl Run {
    /// A run with a time limit of 300 s.
    fn new(plan: &Random, system: System) -> Run {
        Run::with_limit(plan, system, 300, Seed(1).rng())
    }

    fn with_limit(plan: &Random, system: System, seconds: u64, mut rng: Rng) -> Run {
        let mut checklist =
            Checklist::new(plan, plan.adaptive().unwrap(), &system.roles, secs(seconds), &mut rng);
        checklist.observe_calls(&system.calls);
        Run { checklist, system, crashes: crash_search(plan, &[]), rng }
    }

    fn seeing(mut self, points: &[Point]) -> Run {
        see(&mut self.crashes, points);
        self
    }

    fn prepare(&mut self, second: u64) -> Option<Prepared> {
        self.checklist.next(at(second), &self.system.cluster(), &self.crashes, &mut self.rng)
    }

    /// The name of the trial that begins at this time, or `end`.
    fn next(&mut self, second: u64) -> String {
        self.prepare(second).map_or("end".into(), |next| next.trial.to_string())
    }

    /// The names of the next trials, if they take no time.
    fn take(&mut self, count: usize) -> Vec<String> {
        (0..count).map(|_| self.next(0)).collect()
    }

    /// Runs the required trials in no time.
    fn skip_required(mut self) -> Run {
        self.take(self.checklist.queue.len());
        self
    }
}

fn tries(names: &[&str]) -> BTreeMap<String, u32> {
    names.iter().map(|name| ((*name).to_owned(), 1)).collect()
}

/// The plan of a run whose search has had these trials once.
fn after(names: &[&str], mut plan: Random) -> Random {
    plan.learned.trials = tries(names);
    plan
}

/// The runs of a test or a search, in which a short trial takes three seconds.
struct Runs {
    plan: Random,
    nodes: Vec<NodeId>,
    roles: Roles,
    budget_end: Time,
    calls: BTreeSet<(String, String)>,
    unobserved: BTreeSet<String>,
}

impl Runs {
    fn new(search: bool, kinds: &[FaultKind], roles: &[RoleInfo], nodes: u16) -> Runs {
        let options = AdaptiveOptions { search, at_least: Some(LONG_OUTAGE), ..AdaptiveOptions::default() };
        let nodes = NodeId::first(nodes);
        let roles = Roles::assign(roles, &nodes).unwrap();
        Runs {
            plan: Random::new_adaptive(kinds.to_vec(), options),
            nodes,
            roles,
            budget_end: Time::MAX,
            calls: BTreeSet::new(),
            unobserved: BTreeSet::new(),
        }
    }

    /// An app, two workers that call it, and a spared store.
    fn of_services(search: bool) -> Runs {
        let one = |name| RoleInfo { at_most: 1, ..RoleInfo::new(name, "") };
        let roles = [one("app"), RoleInfo { faults: false, ..one("store") }, RoleInfo::new("worker", "")];
        let calls = [("worker".into(), "app".into())].into();
        Runs { calls, ..Runs::new(search, &[Kill, PowerOff, Pause, Clock], &roles, 4) }
    }

    /// The names of the trials of one more run, with this time limit.
    fn run(&mut self, seconds: u64) -> Vec<String> {
        let Runs { plan, nodes, roles, budget_end, calls, unobserved } = self;
        let rng = &mut Seed(1).rng();
        let limit = Duration::from_secs(seconds);
        let mut checklist = Checklist::new(plan, plan.adaptive().unwrap(), roles, limit, rng);
        checklist.observe_calls(calls);
        checklist.silence.unobserved.clone_from(unobserved);
        checklist.set_deadline(*budget_end, false);
        let cluster =
            Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
        let mut now = Time::ZERO;
        let mut names = Vec::new();
        while now < Time::ZERO + limit
            && let Some(next) = checklist.next(now, &cluster, &CrashSearch::new(plan), rng)
        {
            now = now + next.trial.least_time() + Duration::from_secs(3);
            names.push(next.trial.to_string());
        }
        plan.learned.trials = checklist.tries;
        names
    }
}

fn count(names: &[String], part: &str) -> usize {
    names.iter().filter(|name| name.contains(part)).count()
}

#[test]
fn a_test_has_the_ordinary_trials_of_each_service() {
    let mut names = Runs::of_services(false).run(300);
    names[..2].sort();
    names[2..4].sort();
    let expected =
        ["kill app", "kill worker", "pause app", "pause worker", "kill all of worker", "power-off all"];
    assert_eq!(names[..6], expected);
    assert_eq!(["power-off", "store", "long", "quiet"].map(|part| count(&names, part)), [6, 0, 0, 0]);
}

#[test]
fn a_search_has_one_long_outage_and_quiet_minute_before_it_restarts_the_callers() {
    let mut search = Runs::of_services(true);
    let expected = ["kill app", "pause app", "long kill app", "quiet minute", "kill worker", "pause worker"];
    assert_eq!(search.run(300)[..6], expected);
    let second = search.run(300);
    assert_eq!(["long", "quiet"].map(|part| count(&second, part)), [0, 0]);
    assert_eq!(["kill", "pause", "power-off", "clock"].map(|part| count(&second[..4], part)), [1; 4]);
}

#[test]
fn a_long_trial_is_left_out_if_it_does_not_fit() {
    for (seconds, expected) in [(170, [0, 1]), (40, [0, 0])] {
        let names = Runs::of_services(true).run(seconds);
        assert_eq!(["quiet", "long"].map(|part| count(&names, part)), expected, "{names:?}");
    }
}

#[test]
fn a_budget_drops_unusual_kinds_before_the_trials_of_services_and_the_last_round() {
    let mut search = Runs::of_services(true);
    search.plan.kinds.extend(FaultKind::builtin().filter(|kind| kind.changes_messages()));
    search.plan.kinds.push(Blackhole);
    search.budget_end = Duration::from_secs(50).into();
    let names = search.run(300);
    assert_eq!(count(&names, "pause"), 2, "{names:?}");
    assert!(search.plan.kinds.iter().any(|kind| count(&names, kind.name()) == 0), "{names:?}");
    assert_eq!(names.last().unwrap(), "blackhole at messages");
}

#[test]
fn a_short_run_has_each_kind_before_it_has_each_service() {
    let names = Runs::of_services(false).run(12);
    let kinds: Vec<&str> = names.iter().filter_map(|name| name.split(' ').next()).collect();
    assert_eq!(kinds, ["kill", "pause", "power-off", "clock"]);
}

#[test]
fn a_cluster_has_a_catch_up_after_the_basic_trials_of_its_first_run() {
    let mut search = Runs::new(true, &[Partition, Kill, Pause, PowerOff], &[RoleInfo::PEER], 5);
    let first = search.run(300);
    assert_eq!(first[..4], ["kill", "partition", "pause", "crash during catch-up"]);
    let second = search.run(300);
    assert_eq!(second[..4], ["partition", "kill", "pause", "power-off all"]);
}

#[test]
fn the_trials_of_an_action_come_first() {
    let mut names = Runs::new(true, &[Partition, Kill, Membership], &[RoleInfo::PEER], 3).run(300);
    names.dedup();
    let expected = ["", "kill leader during ", "crash during ", "restart after ", "partition leader during "];
    assert_eq!(names[..5], expected.map(|start| format!("{start}membership")));
}

#[test]
fn every_action_runs_before_any_has_its_second_trial() {
    let [backup, compact] = ["backup", "compact"].map(|name| FaultKind::custom(name).unwrap());
    let names = Runs::new(true, &[Kill, backup, compact], &[RoleInfo::PEER], 3).run(300);
    assert_eq!(names[..4], ["backup", "compact", "kill leader during backup", "kill leader during compact"]);
}

#[test]
fn no_trial_is_planned_that_max_down_would_leave_without_its_fault() {
    let mut search = Runs::new(true, &[Kill, Membership, RollingUpgrade], &[RoleInfo::PEER], 3);
    search.plan.max_down = MaxDown::Minority;
    let names = [search.run(300), search.run(300), search.run(300)].concat();
    assert_eq!(["leader during", "during rolling"].map(|part| count(&names, part)), [0, 0]);
    assert_eq!(count(&names, "restart after rolling-upgrade"), 1);
}

#[test]
fn each_run_has_another_trial_of_its_only_upgrade() {
    let mut search = Runs::new(true, &[Kill, RollingUpgrade], &[RoleInfo::PEER], 3);
    for start in ["", "kill leader during ", "crash during ", "restart after "] {
        let mut names = search.run(300);
        names.retain(|name| name.contains("upgrade"));
        assert_eq!(names, [format!("{start}rolling-upgrade")]);
    }
}

#[test]
fn a_trial_that_another_run_has_begun_is_dropped_unless_its_kind_needs_it() {
    let Runs { plan, roles, .. } = Runs::of_services(true);
    let mut checklist =
        Checklist::new(&plan, plan.adaptive().unwrap(), &roles, LONG_OUTAGE, &mut Seed(1).rng());
    checklist
        .observe_tries(&["kill app", "pause app", "pause worker"].map(|name| (name.to_owned(), 1)).into());
    assert_eq!(
        ["kill app", "kill worker", "pause"].map(|part| count(&checklist.remaining(), part)),
        [0, 1, 1]
    );
}

#[test]
fn partitions_wait_until_the_nodes_talk() {
    let Runs { plan, nodes, roles, .. } = &Runs::new(true, &[Kill, Partition], &[RoleInfo::PEER], 3);
    let rng = &mut Seed(1).rng();
    let mut checklist = Checklist::new(plan, plan.adaptive().unwrap(), roles, Duration::from_mins(5), rng);
    let cluster = Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
    let mut partitions = |silent: &[NodeId]| -> Vec<String> {
        checklist.silence.nodes = silent.iter().copied().collect();
        let trials =
            (0..40).map(|_| checklist.next(Time::ZERO, &cluster, &CrashSearch::new(plan), rng).unwrap());
        let cuts = |next: &Prepared| next.steps.iter().any(|step| step.kind() == Some(Partition));
        trials.filter(cuts).map(|next| next.trial.to_string()).collect()
    };
    assert_eq!(partitions(nodes), [""; 0]);
    let later = partitions(&nodes[..1]);
    assert_eq!(later[0], "partition");
    assert!(count(&later, "mixed") > 0, "{later:?}");
}

#[test]
fn a_follower_misses_more_writes_until_it_gets_a_snapshot() {
    let Runs { plan, nodes, roles, .. } = &Runs::new(true, &[Kill], &[RoleInfo::PEER], 3);
    let cluster = Cluster { nodes, roles, running: nodes, leader: None, group_leaders: &[], source: None };
    let point = |name| serde_json::from_value(serde_json::json!({"operation": name})).unwrap();
    for (kept, budget, expected) in [
        (100, 600, &[2000, 2000][..]),
        (5000, 600, &[2000, 8000, 8000]),
        (u32::MAX, 600, &[2000, 8000, 32_000]),
        (5000, 60, &[2000]),
    ] {
        let rng = &mut Seed(1).rng();
        let mut checklist =
            Checklist::new(plan, plan.adaptive().unwrap(), roles, Duration::from_mins(5), rng);
        checklist.set_deadline(Duration::from_secs(budget).into(), false);
        let (mut crashes, mut missed) = (CrashSearch::new(plan), Vec::new());
        while let Some(next) = checklist.next(Time::ZERO, &cluster, &crashes, rng) {
            crashes.begin_trial(Time::ZERO, &next.trial, &next.steps);
            match next.steps[1] {
                Step::Writes { count, .. } => missed.push(count),
                _ if missed.is_empty() => continue,
                _ => break,
            }
            let snapshots = missed.iter().filter(|count| **count > kept).count();
            let counts = [("unlink log", 3 * missed.len()), ("rename snapshot", snapshots)];
            crashes.observe(
                counts.map(|(name, count)| (point(name), count as u64)).into(),
                Duration::ZERO,
                0,
            );
        }
        assert_eq!(missed, expected);
    }
}

#[test]
fn a_search_holds_threads_before_its_queue_is_empty() {
    let mut search = Runs::of_services(true);
    search.plan.kinds.push(Preempt);
    let names = search.run(300);
    assert_eq!(names[3..6], ["quiet minute", "preempt", "kill worker"], "{names:?}");
}

#[test]
fn an_unobserved_service_gets_no_trials() {
    for search in [false, true] {
        let names = Runs { unobserved: ["worker".into()].into(), ..Runs::of_services(search) }.run(300);
        assert!(count(&names, "worker") == 0 && count(&names, "app") >= 3, "{names:?}");
    }
}
