//! Shrinking as a whole, on seeds that fail.

use std::sync::LazyLock;
use std::time::Duration;

use rashomon_core::{Disruption, Fault, FaultKind, NodeId, Target};
use rashomon_plan::draw::plan_of;
use rashomon_plan::{DEFAULT_KINDS, Nemesis, PlanFile, Random, RecordedFault, Request, Timed, schedule};
use rashomon_run::progress::NoObserver;

use super::*;

const EFFORT: Effort = Effort { jobs: 2, attempts: u64::MAX, time: None };

fn flags(bug: &str) -> PlanFile {
    PlanFile {
        version: 1,
        system: Some("raft".to_owned()),
        bugs: vec![bug.to_owned()],
        time_limit: Some(Duration::from_secs(4)),
        rate: Some(100),
        nemesis: Some(Nemesis::Random(Random::timed(
            DEFAULT_KINDS.to_vec(),
            Timed::every(Duration::from_millis(400)),
        ))),
        ..PlanFile::default()
    }
}

/// The first seed that fails, and the run.
static FAILING: LazyLock<(Plan, SimulatedRun)> = LazyLock::new(|| {
    crate::register_systems();
    let time_limit = Some(Duration::from_secs(2));
    let small = PlanFile { nodes: Some(3), time_limit, rate: Some(50), ..flags("retry-not-deduplicated") };
    let seeds = (0..300).map(|seed| plan_of(seed, &small).unwrap());
    let run = |plan: Plan| {
        let run =
            simulate(Source::Plan(&plan), Limits::default(), false, &mut NoObserver, &AtomicBool::new(false));
        run.ok().filter(|run| run.verdict.valid == Validity::Invalid).map(|run| (plan, run))
    };
    seeds.into_iter().find_map(run).expect("the bug shows in a few hundred seeds")
});

/// The result of shrinking [`FAILING`], which takes seconds.
static SHRUNK: LazyLock<Schedule> = LazyLock::new(|| {
    shrink(&FAILING.0, &CommandLine::default().with(["again"]), &EFFORT, &AtomicBool::new(false), &|_| {})
        .unwrap()
});

fn description(schedule: &Schedule) -> SimulatedRun {
    simulate(Source::Schedule(schedule), Limits::default(), false, &mut NoObserver, &AtomicBool::new(false))
        .unwrap()
}

#[test]
fn a_run_repeated_from_its_schedule_is_the_same_run() {
    let (plan, run) = &*FAILING;
    let list = Schedule::of(plan, &run.history, &run.schedule);
    assert!(list.ops.len() > 20 && !list.faults().is_empty());
    assert_eq!(description(&list).history.ops(), run.history.ops());
}

#[test]
fn a_schedule_repeats_membership_changes_after_the_time_limit() {
    crate::register_systems();
    let kinds = vec![FaultKind::Membership, FaultKind::Partition];
    let random = Random::timed(kinds, Timed::every(Duration::from_millis(200)));
    let nemesis = Some(Nemesis::Random(random));
    let flags = PlanFile { nemesis, nodes: Some(5), failover: Some(false), ..flags("local-read") };
    for seed in 0..10 {
        let plan = plan_of(seed, &flags).unwrap();
        let never = AtomicBool::new(false);
        let run = simulate(Source::Plan(&plan), Limits::default(), false, &mut NoObserver, &never).unwrap();
        let repeated = description(&Schedule::of(&plan, &run.history, &run.schedule));
        assert!(repeated.history.ops() == run.history.ops(), "seed {seed}");
    }
}

#[test]
fn a_shrunk_run_fails_in_the_same_way_every_time() {
    crate::register_systems();
    let run = &FAILING.1;
    let current = &*SHRUNK;
    let facts = current.shrunk.clone().unwrap();
    assert_eq!(Some(&facts.finding), Finding::first(&run.verdict.checkers).as_ref());
    assert!(facts.after.ops < facts.before.ops && facts.after.messages < facts.before.messages);
    assert!(current.faults().len() <= 3, "{:?}", current.faults());
    // Round-trip through the file format, and run both copies.
    let read = schedule::parse("shrunk.json", &current.to_text()).unwrap();
    let first = description(current);
    let second = description(&read);
    assert!(facts.finding.among(&first.verdict.checkers).next().is_some());
    assert_eq!(first.verdict, second.verdict);
    assert_eq!(first.history.ops(), second.history.ops());
}

#[test]
fn the_result_does_not_depend_on_the_number_of_parallel_attempts() {
    let (plan, _) = &*FAILING;
    let alone = Effort { jobs: 1, ..EFFORT };
    let alone =
        shrink(plan, &CommandLine::default().with(["again"]), &alone, &AtomicBool::new(false), &|_| {})
            .unwrap();
    let together = &*SHRUNK;
    assert_eq!(
        (alone.faults(), &alone.ops, &alone.messages),
        (together.faults(), &together.ops, &together.messages)
    );
}

#[test]
fn a_fault_that_does_not_matter_is_left_out() {
    let (_, run) = &*FAILING;
    let finding = Finding::first(&run.verdict.checkers).unwrap();
    let never = AtomicBool::new(false);
    let search = Shrinker::new(vec![finding], &EFFORT, Instant::now(), &never, &|_| {});
    let current = &*SHRUNK;
    // The same schedule with a slow disk that changes nothing.
    let target = Target::Nodes(vec![NodeId(2)]);
    let added = RecordedFault {
        point: None,
        leader: None,
        id: Some(9_999),
        at: current.plan.time_limit / 2,
        until: Some(current.plan.time_limit / 2),
        fault: Fault::SlowDisk { target },
        disruption: Disruption::SlowDisk {
            nodes: vec![NodeId(2)],
            at_least: Duration::from_millis(1),
            at_most: Duration::from_millis(1),
        },
    };
    let mut faults = current.faults().to_vec();
    faults.push(added);
    let with = current.with_faults(faults);
    assert!(search.fails(&with).is_some(), "the added fault does no harm");
    let without = passes::all(&search, &with);
    assert!(without.faults().iter().all(|fault| fault.id != Some(9_999)), "{:?}", without.faults());
}

#[test]
fn a_valid_run_is_not_shrunk() {
    crate::register_systems();
    let plan = plan_of(3, &PlanFile { bugs: Vec::new(), ..flags("retry-not-deduplicated") }).unwrap();
    let refused =
        shrink(&plan, &CommandLine::default().with(["again"]), &EFFORT, &AtomicBool::new(false), &|_| {});
    assert!(matches!(refused, Err(NotShrunk::NotInvalid(_))), "{refused:?}");
}

#[test]
fn without_time_there_is_no_result() {
    let (plan, _) = &*FAILING;
    let none = Effort { time: Some(Duration::ZERO), ..EFFORT };
    let refused =
        shrink(plan, &CommandLine::default().with(["again"]), &none, &AtomicBool::new(false), &|_| {});
    assert!(matches!(refused, Err(NotShrunk::NoTime)), "{refused:?}");
}

#[test]
fn an_interrupted_search_returns_its_best_result() {
    let (plan, run) = &*FAILING;
    let never = AtomicBool::new(false);
    let effort = Effort { time: Some(Duration::ZERO), ..EFFORT };
    let finding = Finding::first(&run.verdict.checkers).unwrap();
    let search = Shrinker::new(vec![finding], &effort, Instant::now(), &never, &|_| {});
    let whole = Schedule::of(plan, &run.history, &run.schedule);
    let current = passes::all(&search, &whole);
    assert_eq!((current.faults(), &current.ops), (whole.faults(), &whole.ops));
    assert!(search.is_over() && search.attempts() == 0);
}

#[test]
fn a_liveness_violation_is_shrunk_and_its_file_repeats_it() {
    crate::register_systems();
    // In this network, clients wait so long for the lock that many give up.
    let text = r#"{"version": 1, "system": "lock", "time-limit": "2s", "rate": 50,
        "simulation": {"timing": {"message": {"at-least": "30ms", "at-most": "35ms"}}},
        "scenarios": ["repeated-faults", "liveness"]}"#;
    let plan = Request::new(rashomon_plan::parse("plan", text).unwrap()).resolve_or(1).unwrap();
    let effort = Effort { jobs: 1, ..EFFORT };
    let schedule = shrink(&plan, &CommandLine::default(), &effort, &AtomicBool::new(false), &|_| {}).unwrap();
    assert_eq!((schedule.plan.scenarios.len(), schedule.plan.kinds().len()), (1, 0));
    let schedule = rashomon_plan::schedule::parse("shrunk.json", &schedule.to_text()).unwrap();
    let run = simulate(
        Source::Schedule(&schedule),
        Limits::default(),
        false,
        &mut NoObserver,
        &AtomicBool::new(false),
    );
    assert_eq!(run.unwrap().verdict.class, Some(rashomon_core::Class::Liveness));
}
