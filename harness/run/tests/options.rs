//! A correct system is never invalid with options that it accepts. `.ci/run options` runs this in a release
//! build.
//!
//! For each option, a binary search finds the lowest and the highest value with which the nodes start. Each
//! of them runs with the default faults and with the plans of a few seeds. So do all times together, at both
//! ends of their limits.
//!
//! `RASHOMON_SYSTEMS=raft,gfs` selects systems, and `RASHOMON_SEEDS=1..20` the seeds of the drawn plans.

use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Map, OptionInfo, Seed, Unit, Validity, Value};
use rashomon_run::plan::{Faults, PlanFile};
use rashomon_run::registry::{self, Extensions};
use rashomon_run::sweep::{check, is_vacuous, plan_of};
use rashomon_run::{Plan, System, side_by_side};
use rashomon_sim::Config;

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
            Unit::Count | Unit::Milliseconds => {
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

/// Returns the command and the verdict of a run that has failed. Without a seed, the plan is the default one.
fn run(system: &System, options: &Options, seed: Option<u64>) -> Option<String> {
    let flags = PlanFile {
        system: Some(system.name.clone()),
        options: options.clone(),
        rate: Some(50),
        time_limit: Some(Duration::from_secs(10)),
        ..PlanFile::default()
    };
    let plan = match seed {
        Some(seed) => plan_of(seed, &flags),
        None => Plan::assemble(flags, None, None, Faults::default(), 1),
    };
    let verdict = check(&plan.unwrap());
    let settings: Vec<String> = options.iter().map(|(name, value)| format!("--set {name}={value}")).collect();
    let seed = seed.map_or("--seed 1".to_owned(), |seed| format!("--seed {seed} --seeds 1"));
    let command =
        format!("rashomon sim {} {} --rate 50 --time-limit 10s {seed}", system.name, settings.join(" "));
    let has_failed = verdict.valid != Validity::Valid && !is_vacuous(&verdict);
    has_failed.then(|| format!("{command}\n    {:?}: {}", verdict.valid, verdict.summary))
}

#[test]
fn no_accepted_option_makes_a_correct_system_invalid() {
    registry::extend(Extensions::default().systems(rashomon_systems::systems())).unwrap();
    let (names, seeds) = (std::env::var("RASHOMON_SYSTEMS").ok(), std::env::var("RASHOMON_SEEDS").ok());
    let (first, end) = seeds.as_deref().unwrap_or("1..4").split_once("..").expect("a range of seeds");
    let seeds: Vec<_> = (first.parse().unwrap()..end.parse().unwrap()).map(Some).chain([None]).collect();
    let is_selected =
        |system: &System| names.as_ref().is_none_or(|names| names.split(',').any(|name| name == system.name));
    let systems = registry::systems().into_iter().map(System::from);
    let (failures, mut count) = (Mutex::new(0), 0);
    for system in systems.filter(|system| system.flaw.is_none() && is_selected(system)) {
        let ends = ends(&system);
        println!("{}: {}", system.name, Value::from(ends.clone()));
        let runs = ends.iter().flat_map(|options| seeds.iter().map(move |seed| (options, *seed)));
        count += runs.clone().count();
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        side_by_side(runs, threads, &AtomicBool::new(false), |(options, seed)| {
            if let Some(failure) = run(&system, options, seed) {
                println!("FAILED: {failure}");
                *failures.lock().unwrap() += 1;
            }
            std::ops::ControlFlow::Continue(())
        });
    }
    let failures = failures.into_inner().unwrap();
    assert!(count > 0 && failures == 0, "{failures} of {count} runs failed");
}
