//! The search, against a fake system that has another leader in each run and fails only sometimes.

use rand::RngExt;
use rashomon_core::{
    Cluster, Disruption, Fault, FaultId, FaultKind, History, NodeId, Rng, Roles, Seed, Shape, Time, Value,
    Verdict,
};
use rashomon_nemesis::{FaultCommand, FaultScheduler};
use rashomon_plan::{Environment, Machine, Request};
use rashomon_results::{Ended, RunVerdict, ScheduleEntry, ScheduleEvent, Totals};
use serde_json::{from_value, json};

use super::script::Layout;
use super::*;

const BUDGET: Budget = Budget { time: Duration::from_hours(9), jobs: 1, tries: 3, times: 10 };

fn assembled(file: Value) -> Result<Plan, rashomon_plan::PlanError> {
    crate::register_systems();
    Request::new(from_value(file).unwrap()).resolve_or(1)
}

fn base() -> Plan {
    assembled(json!({"version": 1, "system": "raft", "rate": 77, "both-sides": true, "time-limit": "1h"}))
        .unwrap()
}

/// The plan of a program, on a machine that allows crash points and holds threads.
fn program() -> Plan {
    const SYSTEM: &str = r#"
name = "store"
nodes = 5
workloads = ["read-write"]
node = { command = "ls {dir}", ready = "tcp://{ip}:6379" }
client.redis = { address = "{ip}:6379", read = "GET {key}", write = "SET {key} {value}" }
"#;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("store.toml");
    std::fs::write(&path, SYSTEM).unwrap();
    let machine = Machine {
        check_tun: |_| Ok(()),
        check_disk: |_| Ok(()),
        check_threads: || Ok(()),
        best_disk: Default::default,
        ..rashomon_run::LOCAL_MACHINE
    };
    let file = from_value(json!({"version": 1, "system": path, "time-limit": "1h"})).unwrap();
    Request::new(file).on(Environment::Processes, machine).resolve_or(1).unwrap()
}

/// Clients begin 7 s after the nodes.
fn time(second: u64) -> Time {
    Time::ZERO + Duration::from_secs(7 + second)
}

/// A run of 120 s with an anomaly after 69 s.
fn verdict(anomaly: &str) -> RunVerdict {
    let anomaly = from_value(json!({"name": anomaly, "because": "", "details": {"time": time(69)}})).unwrap();
    let totals = Totals { start: time(0), tested: Time::ZERO + Duration::from_mins(2), ..Totals::default() };
    RunVerdict::new(
        vec![Verdict::invalid("set", "", vec![anomaly])],
        vec![],
        vec![],
        totals,
        Ended::FaultsDone,
    )
}

/// Every 10 s, a fault of 8 s. The seventh partitions the leader n2. The eighth kills n2, when n3 leads.
fn original() -> Original {
    original_of(base())
}

fn original_of(plan: Plan) -> Original {
    let entries = (0..13).flat_map(|number: u32| {
        let fault = match number {
            6 => json!({"fault": "partition", "shape": "minority"}),
            7 => json!({"fault": "kill", "target": "n2"}),
            _ => json!({"fault": "pause", "target": "n5"}),
        };
        let fault = from_value(fault).unwrap();
        let leader = Some(NodeId(if number < 7 { 2 } else { 3 }));
        let disruption = Layout::of(&base()).resolve(&fault, leader, Seed(0));
        let entry =
            |second, event| ScheduleEntry::new(time(u64::from(number) * 10 + second), FaultId(number), event);
        let intent =
            ScheduleEntry { fault: Some(fault), disruption, leader, ..entry(1, ScheduleEvent::Intent) };
        [intent, entry(1, ScheduleEvent::Injected), entry(9, ScheduleEvent::Healed)]
    });
    Original::new(plan, &verdict("lost"), &entries.collect::<Vec<_>>(), &History::default()).unwrap()
}

/// What a script did to a cluster whose leader is replaced after 4 s without a majority.
#[derive(Default)]
struct Effects {
    replaced: Option<NodeId>,
    killed_old_leader: bool,
}

fn effects(plan: &Plan, mut leader: NodeId) -> Effects {
    let nodes = NodeId::first(5);
    let roles = Roles::assign(&plan.system.roles, &nodes).unwrap();
    let mut scheduler = FaultScheduler::new(&plan.nemesis, plan.time_limit, Seed(0).rng());
    let mut effects = Effects::default();
    let mut cut = None;
    while let Some(now) = scheduler.next_due() {
        let cluster = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &nodes,
            leader: Some(leader),
            group_leaders: &[],
            source: None,
        };
        for command in scheduler.due(now, &cluster) {
            match command {
                FaultCommand::Inject { disruption: Disruption::Links { links, .. }, .. } => {
                    cut = (links.iter().filter(|link| link.from == leader).count() > 2).then_some(now);
                }
                FaultCommand::Inject { disruption: Disruption::Kill { nodes }, .. } => {
                    effects.killed_old_leader |= nodes == effects.replaced.as_slice();
                }
                FaultCommand::Heal { .. } if cut.take().is_some_and(|at| now.since(at).as_secs() >= 4) => {
                    effects.replaced = Some(leader);
                    leader = NodeId(leader.0 % 5 + 1);
                }
                _ => {}
            }
        }
    }
    effects
}

struct FakeRunner {
    has_bug: fn(&Plan, &Effects) -> bool,
    /// How often the bug shows in the search, and in the measurement.
    rates: (f64, f64),
    rng: Rng,
    interrupted_after: usize,
    runs: Vec<Plan>,
    best: Option<Value>,
    elapsed: Duration,
}

fn runner(has_bug: fn(&Plan, &Effects) -> bool) -> FakeRunner {
    FakeRunner {
        has_bug,
        rates: (1.0, 1.0),
        rng: Seed(0).rng(),
        interrupted_after: usize::MAX,
        runs: vec![],
        best: None,
        elapsed: Duration::ZERO,
    }
}

fn failover() -> FakeRunner {
    runner(|plan, effects| effects.replaced.is_some() && plan.concurrency >= 3)
}

impl Runner for FakeRunner {
    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>> {
        if self.runs.len() >= self.interrupted_after {
            return None;
        }
        self.elapsed += plans.iter().map(|plan| plan.time_limit).max().unwrap();
        let rate = if phase == "measuring" { self.rates.1 } else { self.rates.0 };
        let run = |plan: &Plan| {
            let plan = assembled(json!(plan.to_file())).expect("every candidate is a valid plan file");
            let has_bug = (self.has_bug)(&plan, &effects(&plan, NodeId(self.runs.len() as u16 % 5 + 1)));
            self.runs.push(plan);
            if has_bug && self.rng.random_bool(rate) { AttemptOutcome::Failed } else { AttemptOutcome::Valid }
        };
        Some(plans.iter().map(run).collect())
    }

    fn elapsed(&self) -> Duration {
        self.elapsed
    }

    fn improved(&mut self, plan: &Plan) {
        self.best = Some(json!(plan.to_file()));
    }
}

#[test]
fn faults_time_and_clients_shrink_and_the_rest_of_the_plan_stays() {
    assert_eq!((original().faults(), original().whole.end.as_secs()), (12, 120));
    for jobs in [1, 3] {
        let mut runner = failover();
        let result = shrink(&original(), Budget { jobs, ..BUDGET }, &mut runner);
        let plan = result.plan.unwrap();
        assert_eq!(sentence(&plan), "partition the leader for 4 s");
        let expected = base()
            .changed(|new| {
                new.time_limit = Duration::from_secs(6);
                new.concurrency = 3;
                new.nemesis = plan.nemesis.clone();
            })
            .unwrap();
        assert_eq!(runner.best, Some(json!(expected.to_file())));
        assert_eq!((result.measured.failed, result.measured.runs, result.unfinished), (10, 10, false));
        assert_eq!(runner.runs[0].kinds(), [FaultKind::Partition].into(), "the nearest fault comes first");
    }
}

#[test]
fn a_later_fault_follows_the_old_leader() {
    let result = shrink(&original(), BUDGET, &mut runner(|_, effects| effects.killed_old_leader));
    assert_eq!(
        sentence(&result.plan.unwrap()),
        "partition the leader (n2 leads) for 4 s, then kill n2 for 1 s"
    );
    assert_eq!(result.measured.failed, 10);
}

#[test]
fn a_failure_that_only_needs_time_keeps_no_fault() {
    let result = shrink(&original(), BUDGET, &mut runner(|plan, _| plan.time_limit.as_secs() >= 25));
    assert!(result.plan.unwrap().kinds().is_empty());
    assert_eq!(result.measured.failed, 10);
}

#[test]
fn a_flaky_failure_shrinks_to_its_cause() {
    for seed in 0..20 {
        let mut runner = FakeRunner { rates: (0.6, 1.0), rng: Seed(seed).rng(), ..failover() };
        let result = shrink(&original(), Budget { tries: 8, ..BUDGET }, &mut runner);
        assert_eq!(result.plan.unwrap().kinds(), [FaultKind::Partition].into(), "seed {seed}");
        assert_eq!(result.measured.failed, 10);
    }
}

#[test]
fn the_rate_counts_only_fresh_runs() {
    let result = shrink(&original(), BUDGET, &mut FakeRunner { rates: (1.0, 0.0), ..failover() });
    assert_eq!(result.measured, Tally { runs: 10, failed: 0, other: 0 });
}

#[test]
fn a_failure_that_does_not_repeat_has_no_plan() {
    let mut runner = runner(|_, _| false);
    let result = shrink(&original(), BUDGET, &mut runner);
    assert!(result.plan.is_none() && runner.best.is_none() && !result.unfinished);
    assert_eq!((result.searched.runs, result.measured.runs), (runner.runs.len(), 0));
}

#[test]
fn an_interruption_keeps_the_best_plan() {
    let mut runner = FakeRunner { interrupted_after: 3, ..failover() };
    let result = shrink(&original(), BUDGET, &mut runner);
    assert_eq!(Some(json!(result.plan.unwrap().to_file())), runner.best);
    assert_eq!((result.unfinished, result.measured.runs), (true, 0));
}

#[test]
fn the_budget_leaves_time_to_measure() {
    let mut runner = failover();
    let time = Duration::from_secs(130);
    let result = shrink(&original(), Budget { time, times: 3, ..BUDGET }, &mut runner);
    assert_eq!((result.unfinished, result.measured.runs), (true, 3));
    assert!(runner.elapsed <= time);
}

#[test]
fn another_anomaly_is_not_the_same_failure() {
    assert_eq!(
        ["lost", "stale"].map(|name| original().compare(&verdict(name))),
        [AttemptOutcome::Failed, AttemptOutcome::Other]
    );
}

#[test]
fn a_random_fault_is_repeated_on_the_same_nodes_and_links() {
    let layout = Layout::of(&base());
    let mut faults = Shape::NAMED.map(|(shape, _)| Fault::Partition { shape }).to_vec();
    faults.push(from_value(json!({"fault": "membership", "change": "replace"})).unwrap());
    for kind in ["kill", "isolate", "loss", "clock", "slow-disk"] {
        let targets = ["one", "majority", "leader", "all"];
        faults.extend(
            targets.map(|target| from_value::<Fault>(json!({"fault": kind, "target": target})).unwrap()),
        );
    }
    for (fault, seed) in faults.iter().flat_map(|fault| (1..5).map(move |seed| (fault, seed))) {
        let disruption = layout.resolve(fault, Some(NodeId(2)), Seed(seed)).unwrap();
        let pinned = layout.pinned(fault.clone(), &disruption);
        assert_eq!(layout.resolve(&pinned, None, Seed(9)), Some(disruption), "{fault:?}");
    }
}

#[test]
fn names_of_leaders_and_links_must_exist() {
    let plan = |leader, to| {
        let fault = json!({"fault": "partition", "shape": {"links": [{"from": "n1", "to": to}]}});
        let step = json!({"at": "1s", "leader-as": leader, "do": fault});
        assembled(json!({"version": 1, "system": "raft", "nemesis": {"script": [step]}})).is_ok()
    };
    assert_eq!(
        [plan("n1", "n2"), plan("n9", "n2"), plan("n1", "n9"), plan("n1", "n1")],
        [true, false, false, false]
    );
}

/// Shrinks one power failure of a system that fails if the sentence of its plan has one of these endings.
fn shrink_crash(point: Value, endings: &[&str]) -> String {
    struct Endings<'a>(&'a [&'a str]);
    impl Runner for Endings<'_> {
        fn run(&mut self, _: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>> {
            let fails = |plan| self.0.iter().any(|ending| sentence(plan).ends_with(ending));
            Some(
                plans
                    .iter()
                    .map(|plan| if fails(plan) { AttemptOutcome::Failed } else { AttemptOutcome::Valid })
                    .collect(),
            )
        }

        fn elapsed(&self) -> Duration {
            Duration::ZERO
        }

        fn improved(&mut self, _: &Plan) {}
    }
    let seen = json!({"points": [
        {"point": {"operation": "fsync log"}},
        {"point": {"operation": "write log", "after": ["rename new"]}},
    ]});
    let mut original =
        Original { points: points::guesses(&from_value(seen).unwrap()), ..original_of(program()) };
    original.whole = original.whole.keeping(|rank| rank == 0);
    original.whole.faults[0].fault = from_value(json!({"fault": "power-off", "target": "all"})).unwrap();
    original.whole.faults[0].point = from_value(point).unwrap();
    sentence(&shrink(&original, BUDGET, &mut Endings(endings)).plan.unwrap())
}

#[test]
fn a_timed_crash_moves_to_a_point_only_if_it_fails_there() {
    assert_eq!(shrink_crash(Value::Null, &["nodes for 8 s"]), "power off all nodes for 8 s");
    assert_eq!(
        shrink_crash(Value::Null, &["nodes for 8 s", "log`", "new`)"]),
        "power off all nodes at `write log` (after `rename new`)"
    );
}

#[test]
fn a_skip_shrinks_to_the_lowest_that_fails() {
    let point = json!({"operation": "write db", "skip": 7});
    assert_eq!(shrink_crash(point, &["number 8", "number 2"]), "power off all nodes at `write db` number 2");
}

/// Fails if the function accepts the description of a plan.
struct Race<F>(F);

impl<F: FnMut(&str) -> bool> Runner for Race<F> {
    fn run(&mut self, _: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>> {
        let outcome =
            |text: String| if self.0(&text) { AttemptOutcome::Failed } else { AttemptOutcome::Valid };
        Some(plans.iter().map(sentence).map(outcome).collect())
    }

    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    fn improved(&mut self, _: &Plan) {}
}

fn shrink_race(fails: impl FnMut(&str) -> bool) -> String {
    let mut original = original_of(program());
    original.whole = original.whole.keeping(|rank| rank == 0);
    original.whole.faults[0].fault = from_value(json!({"fault": "preempt"})).unwrap();
    original.held_calls = ["read", "munmap", "futex", "write", "fcntl", "close"].map(String::from).into();
    sentence(&shrink(&original, BUDGET, &mut Race(fails)).plan.unwrap())
}

#[test]
fn preempt_keeps_only_the_calls_that_the_failure_needs() {
    let text = shrink_race(|text| {
        text.starts_with("preempt all nodes for") || text.contains("munmap") && text.contains("fcntl")
    });
    assert!(text.starts_with("preempt all nodes before `fcntl`, `munmap` for"), "{text}");
}

#[test]
fn a_rare_race_is_reproduced_by_holding_only_its_call() {
    let text = shrink_race(|text| text.contains("munmap"));
    assert!(text.starts_with("preempt all nodes before `munmap` for"), "{text}");
}

#[test]
fn one_miss_does_not_rule_out_the_call_of_a_race() {
    let mut has_missed = false;
    let text = shrink_race(|text| {
        if text.contains("before `munmap` for") && !has_missed {
            has_missed = true;
            return false;
        }
        text.starts_with("preempt all nodes for") || text.contains("munmap")
    });
    assert!(text.starts_with("preempt all nodes before `munmap` for"), "{text}");
}

#[test]
fn only_the_options_that_the_failure_needs_stay_in_the_mix() {
    let mut original = original();
    original.whole.mix = from_value(json!({"arrivals": "bursts", "keys": 1, "reads": "90%"})).unwrap();
    let shrunk = |has_bug| shrink(&original, BUDGET, &mut runner(has_bug)).plan.unwrap().mix.to_string();
    assert_eq!(shrunk(|plan, _| plan.mix.to_string().contains("keys=1")), "keys=1");
    assert_eq!(shrunk(|_, _| true), "");
}
