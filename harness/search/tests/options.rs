//! A correct system is never invalid with options that it accepts. `.ci/run options` runs this in a release
//! build.
//!
//! For each option, a binary search finds the lowest and the highest value with which the nodes start. Each
//! of them runs with a few seeds. So do all times together, at both ends of their limits.
//!
//! `RASHOMON_SYSTEMS=raft,gfs` selects systems, and `RASHOMON_RUNS` replaces [`RUNS`], with commas.

use std::ops::ControlFlow;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use rashomon_core::generator::MixOption;
use rashomon_core::{Map, OptionInfo, Seed, Unit, Validity, Value};
use rashomon_plan::draw::plan_of;
use rashomon_plan::registry::{self, Extensions};
use rashomon_plan::{PlanFile, System};
use rashomon_search::side_by_side;
use rashomon_search::sweep::check;
use rashomon_sim::Config;

/// The seed and the scenarios of each run.
const RUNS: [&str; 4] = ["7:none", "9:none", "12:none", "3:all"];

type Options = Map<String, Value>;

fn starts(system: &System, options: &Options) -> bool {
    system.simulate(Config { options: options.clone(), ..Config::new(system.nodes, Seed(0)) }).is_ok()
}

/// The accepted options that are farthest from `accepted` on the way to `end`.
fn farthest(system: &System, mut accepted: u64, mut end: u64, options: &dyn Fn(u64) -> Options) -> Options {
    if starts(system, &options(end)) {
        return options(end);
    }
    while accepted.abs_diff(end) > 1 {
        let middle = accepted.midpoint(end);
        *(if starts(system, &options(middle)) { &mut accepted } else { &mut end }) = middle;
    }
    options(accepted)
}

fn ends(system: &System) -> Vec<Options> {
    let mut ends = Vec::new();
    for option in system.options {
        let only = |value| Options::from_iter([(option.name.to_owned(), option.value(value))]);
        match option.unit {
            Unit::Names(names) => ends.extend((1..names.len() as u64).map(only)),
            _ => {
                ends.extend([0, u64::MAX].map(|end| farthest(system, option.default, end, &only)));
            }
        }
    }
    // One time limits another, so some values are accepted only together.
    let times = system.options.iter().filter(|option| option.unit == Unit::Milliseconds);
    let in_percent = |base: fn(&OptionInfo) -> u64, percent: u64| -> Options {
        times.clone().map(|option| (option.name.to_owned(), (base(option) * percent / 100).into())).collect()
    };
    ends.push(farthest(system, 100, 0, &|percent| in_percent(|option| option.range.0, percent)));
    ends.push(farthest(system, 100, 1 << 20, &|percent| in_percent(|option| option.range.1, percent)));
    ends.dedup();
    ends.retain(|options| !options.is_empty());
    ends
}

/// Returns the command and the verdict of a run that has failed.
fn run(system: &System, options: &Options, seed: u64, scenario: &str) -> Option<String> {
    // Scenarios need their usual rate, since an option may lower the throughput.
    let rate = if scenario == "none" { 20 } else { 50 };
    let flags = PlanFile {
        system: Some(system.name.clone()),
        options: options.clone(),
        rate: Some(rate),
        time_limit: Some(Duration::from_secs(8)),
        scenarios: vec![scenario.to_owned()],
        ..PlanFile::default()
    };
    let verdict = check(&plan_of(seed, &flags).unwrap());
    let settings: Vec<String> = options.iter().map(|(name, value)| format!("--set {name}={value}")).collect();
    let flags =
        format!("{} --rate {rate} --time-limit 8s --scenario {scenario} --seed {seed}", settings.join(" "));
    let has_failed = verdict.valid != Validity::Valid && !verdict.is_vacuous();
    has_failed.then(|| {
        format!("rashomon sim {} {flags}\n    {:?}: {}", system.name, verdict.valid, verdict.summary)
    })
}

fn list(variable: &str) -> Option<Vec<String>> {
    Some(std::env::var(variable).ok()?.split(',').map(str::to_owned).collect())
}

/// The correct systems, or those of them that `RASHOMON_SYSTEMS` names.
fn selected_systems() -> Vec<System> {
    static REGISTERED: Once = Once::new();
    REGISTERED
        .call_once(|| registry::extend(Extensions::default().systems(rashomon_systems::systems())).unwrap());
    let names = list("RASHOMON_SYSTEMS");
    let is_selected = |system: &System| names.as_ref().is_none_or(|names| names.contains(&system.name));
    registry::systems()
        .into_iter()
        .map(System::from)
        .filter(|system| system.flaw.is_none() && is_selected(system))
        .collect()
}

#[test]
fn no_accepted_option_makes_a_correct_system_invalid() {
    let runs = list("RASHOMON_RUNS");
    let runs = runs.unwrap_or_else(|| RUNS.map(str::to_owned).into());
    let runs: Vec<_> =
        runs.iter().map(|run| run.split_once(':').expect("a seed and its scenarios")).collect();
    let failures = AtomicUsize::new(0);
    let mut count = 0;
    for system in selected_systems() {
        let ends = ends(&system);
        println!("\n{}: {}", system.name, Value::from(ends.clone()));
        count += ends.len() * runs.len();
        let runs = ends.iter().flat_map(|options| runs.iter().map(move |run| (options, *run)));
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let execute = |(options, (seed, scenario)): (_, (&str, _))| {
            run(&system, options, seed.parse().unwrap(), scenario)
        };
        side_by_side(runs, threads, &AtomicBool::new(false), execute, |failure| {
            if let Some(failure) = failure {
                println!("FAILED: {failure}");
                failures.fetch_add(1, Ordering::Relaxed);
            }
            ControlFlow::Continue(())
        });
    }
    let failures = failures.into_inner();
    assert!(count > 0 && failures == 0, "{failures} of {count} runs failed");
}

/// The requests of every workload that has keys still work with the longest ones.
#[test]
fn the_longest_keys_make_no_correct_system_invalid() {
    let mut failures = Vec::new();
    for system in selected_systems() {
        for workload in &system.workloads {
            let (name, longest) = (MixOption::KeyLength.name(), MixOption::KeyLength.limits().1);
            if system
                .workload(workload)
                .is_none_or(|info| info.options.iter().all(|own| own.option != MixOption::KeyLength))
            {
                continue;
            }
            let flags = PlanFile {
                system: Some(system.name.clone()),
                workload: Some(workload.clone()),
                workload_options: [(name.to_owned(), longest.into())].into_iter().collect(),
                rate: Some(50),
                time_limit: Some(Duration::from_secs(8)),
                ..PlanFile::default()
            };
            for seed in [2, 7, 9] {
                let verdict = check(&plan_of(seed, &flags).unwrap());
                if verdict.valid != Validity::Valid && !verdict.is_vacuous() {
                    failures
                        .push(format!("{} {workload}, seed {seed}: {:.300}", system.name, verdict.summary));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn a_seed_draws_no_option_that_the_number_of_nodes_rules_out() {
    for system in selected_systems() {
        for (nodes, seed) in (1..=9).flat_map(|nodes| (0..100).map(move |seed| (nodes, seed))) {
            let flags =
                PlanFile { system: Some(system.name.clone()), nodes: Some(nodes), ..PlanFile::default() };
            let start = |options: &Options| {
                system.simulate(Config { options: options.clone(), ..Config::new(nodes, Seed(0)) })
            };
            if let Ok(plan) = plan_of(seed, &flags)
                && let Err(error) = start(&plan.options)
            {
                assert!(
                    start(&Options::new()).is_err(),
                    "{} with {nodes} nodes, seed {seed}: {error}",
                    system.name
                );
            }
        }
    }
}
