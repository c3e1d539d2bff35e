//! `rashomon sim`: runs a plan in virtual time, for one seed or for many.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::Validity;
use rashomon_results::{RunInfo, Suite};
use rashomon_run::check::Limits;
use rashomon_run::plan::Environment;
use rashomon_run::progress::NoObserver;
use rashomon_run::sweep::{check, describe, sweep};
use rashomon_run::{Plan, RunError, Settings, schedule};
use serde_json::json;

use super::plan::{self, Request};
use super::results::{conclude, conclude_suite, interruption, print, swept_case};
use super::shrink::{self, Kept};
use crate::args::SimArguments;
use crate::exit::{Exit, fail};
use crate::progress;

pub(crate) fn run(arguments: &SimArguments) -> Exit {
    let interrupted = match interruption() {
        Ok(interrupted) => interrupted,
        Err(error) => return fail(Exit::Harness, &error),
    };
    if let Some(file) = &arguments.schedule {
        return scheduled(arguments, file, &interrupted);
    }
    let request = match Request::read(&arguments.plan, None, Environment::Simulation) {
        Ok(request) => request,
        Err(error) => return fail(Exit::Usage, &error),
    };
    let first =
        request.seed().unwrap_or_else(|| if arguments.seeds.is_some() { 0 } else { plan::fresh_seed() });
    // What is wrong with the plan is wrong for every seed.
    let plan = match request.drawn(first) {
        Ok(plan) => plan,
        Err(error) => return fail(Exit::Usage, &error),
    };
    match arguments.seeds {
        None => one(arguments, &plan, &interrupted),
        Some(count) => many(arguments, &request, &plan, count, &interrupted),
    }
}

fn settings(arguments: &SimArguments, command: String) -> Settings {
    Settings {
        out: arguments.output.out.clone(),
        executable: PathBuf::new(),
        command,
        system_version: arguments.output.version(None),
        keep_packets: false,
        afterwards: rashomon_run::Afterwards::default(),
        keep_going: true,
        limits: Limits::default(),
    }
}

/// The command that repeats a seed.
fn command(arguments: &SimArguments, plan: &Plan, seed: u64) -> String {
    plan::command("sim", &plan.system.name, &arguments.plan, None, &format!("--seed {seed}"))
}

/// Repeats a run from its schedule.
fn scheduled(arguments: &SimArguments, file: &Path, interrupted: &AtomicBool) -> Exit {
    let schedule = match schedule::read(file) {
        Ok(schedule) => schedule,
        Err(error) => return fail(Exit::Usage, &error),
    };
    if let Err(error) = plan::check_schedule(&arguments.plan, file, &schedule) {
        return fail(Exit::Usage, &error);
    }
    let settings = settings(arguments, shrink::command(&plan::resolved(file)));
    let mut observer = progress::observer(&schedule.plan);
    let outcome = rashomon_run::scheduled(&schedule, &settings, observer.as_mut(), interrupted);
    drop(observer);
    conclude(outcome, &format!("sim {}", schedule.plan.system.name), &arguments.output)
}

/// Runs one seed, with all its files.
fn one(arguments: &SimArguments, plan: &Plan, interrupted: &AtomicBool) -> Exit {
    errln!("seed {}: {}", plan.seed.0, describe(plan));
    let settings = settings(arguments, command(arguments, plan, plan.seed.0));
    let mut observer = progress::observer(plan);
    let outcome = rashomon_run::simulated(plan, &settings, observer.as_mut(), interrupted);
    drop(observer);
    let mut text = String::new();
    let outcome = match outcome {
        Ok(outcome) if outcome.verdict.valid == Validity::Invalid => {
            let kept = shrink::shrink_and_keep(arguments, plan, outcome, &settings, interrupted);
            kept.map(|kept| {
                text = kept.text;
                kept.outcome
            })
        }
        outcome => outcome,
    };
    let exit = conclude(outcome, &format!("sim {}", plan.system.name), &arguments.output);
    if arguments.output.json {
        errln!("{}", text.trim_end());
    } else {
        out!("{text}");
    }
    exit
}

/// How many findings of a sweep have a run that is kept and shrunk.
const KEPT: usize = 5;

/// Runs many seeds, and keeps the simplest invalid run of each finding.
fn many(
    arguments: &SimArguments,
    request: &Request,
    plan: &Plan,
    count: u64,
    interrupted: &AtomicBool,
) -> Exit {
    let (first, shard) = (plan.seed.0, arguments.shard.shard);
    let expected = shard.count(count);
    let bar = progress::counter(expected, "{spinner} {pos}/{len} seeds, {eta} left  {wide_msg}");
    let begun = Instant::now();
    let cases = Mutex::new(Vec::new());
    let swept = sweep(
        shard.positions(count).map(|position| first.saturating_add(position)),
        shrink::jobs(arguments),
        |_| !arguments.keep_going,
        interrupted,
        |seed| {
            let plan = request.drawn(seed).expect("what is right for one seed is right for all");
            let verdict = check(&plan);
            bar.inc(1);
            if verdict.valid == Validity::Invalid {
                bar.set_message(format!("seed {seed}: {}", verdict.summary));
            }
            let mut case = swept_case(&plan, &verdict);
            case.info.command = Some(command(arguments, &plan, seed));
            case.info.system_version = Some(arguments.output.version(None));
            cases.lock().expect("no thread panics while it adds").push(case);
            verdict
        },
    );
    bar.finish_and_clear();
    let elapsed = begun.elapsed();
    let mut cases = cases.into_inner().expect("no thread panicked while it added");
    cases.sort_by_key(|case| case.info.seed);

    // A sweep that ends with its first failure is complete.
    let expected =
        if arguments.keep_going || swept.failures.is_empty() { expected } else { cases.len() as u64 };
    let info = RunInfo {
        run: Some(arguments.output.out.display().to_string()),
        command: Some(plan::command(
            "sim",
            &plan.system.name,
            &arguments.plan,
            None,
            &format!("--seed {first} --seeds {count}"),
        )),
        system_version: Some(arguments.output.version(None)),
        ..rashomon_run::info(plan)
    };
    let mut suite =
        Suite::new(format!("sim {}", plan.system.name), info.timed(elapsed), expected, cases, Vec::new());
    suite.shard = shard.part();
    // One run of each violation is kept.
    let violations = suite.findings().into_iter().filter(|(_, cases)| cases[0].valid == Validity::Invalid);
    let simplest = violations.take(KEPT).filter_map(|(_, cases)| cases[0].info.seed);
    let mut kept = Vec::new();
    for seed in simplest.collect::<Vec<_>>() {
        match keep(arguments, request, seed, interrupted) {
            Ok(run) => {
                let case = suite.cases.iter_mut().find(|case| case.info.seed == Some(seed));
                let case = case.expect("the finding has this case");
                case.info.run = Some(run.outcome.folder.path().display().to_string());
                case.details.insert("shrunk".to_owned(), json!(run.shrunk));
                kept.push(run);
            }
            Err(error) => return fail(Exit::Harness, &error),
        }
    }
    let exit = conclude_suite(&suite, &arguments.output);
    for run in kept.iter().filter(|_| !arguments.output.json) {
        outln!();
        if let Some(Ok(plan)) = run.outcome.verdict.info.seed.map(|seed| request.drawn(seed)) {
            outln!("seed {}: {}", plan.seed.0, describe(&plan));
        }
        print(&run.outcome);
        out!("{}", run.text);
    }
    exit
}

/// Runs the seed again, with all its files, and shrinks it.
fn keep(
    arguments: &SimArguments,
    request: &Request,
    seed: u64,
    interrupted: &AtomicBool,
) -> Result<Kept, RunError> {
    let plan = request.drawn(seed).expect("what is right for one seed is right for all");
    let settings = settings(arguments, command(arguments, &plan, seed));
    let outcome = rashomon_run::simulated(&plan, &settings, &mut NoObserver, interrupted)?;
    shrink::shrink_and_keep(arguments, &plan, outcome, &settings, interrupted)
}
