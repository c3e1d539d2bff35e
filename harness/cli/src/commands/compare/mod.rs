//! `rashomon compare`: measures runs of several systems or configurations, and searches each for bugs.

pub(crate) mod flags;
mod columns;
mod design;
mod faults;
mod options;
mod rounds;
mod search;
mod targets;

use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_checkers::registry::find;
use rashomon_core::{Seed, Validity, Verdict};
use rashomon_plan::{Plan, PlanError};
use rashomon_results::comparison::{Baseline, Comparison, MeasuredRun};
use rashomon_results::measurement::Metric;
use rashomon_results::{CommandLine, RunFolder, RunVerdict, Status, counted};
use rashomon_run::progress::Observer;
use rashomon_run::{RunError, TimeBudget};
use rashomon_search::sweep::{Seeds, Stop, Turn};

use self::flags::CompareArguments;
use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::{plan, words};
use crate::output::destination::wrong_folder;
use crate::output::{ending, progress, terminal};
use crate::selection::anomalies_by_design;
use design::{Design, Planned};
use rounds::Rounds;
use search::Searches;

pub(crate) fn run(arguments: &CompareArguments) -> Result<Exit, CommandError> {
    RunFolder::check_latest(&arguments.out).map_err(|error| wrong_folder(&error))?;
    let budget = arguments.budget.map_or_default(TimeBudget::start);
    let design = Design::new(arguments).map_err(|error| arguments.locate(error))?;
    let varied: Vec<String> =
        columns::distinct_lists(arguments).into_iter().map(|(names, _)| names).collect();
    let varied = (!varied.is_empty()).then(|| varied.join("/"));
    let conditions: Vec<_> = design.runs.iter().map(|run| &run.condition).collect();
    let read = |folder| Baseline::read(folder, &conditions, varied.as_deref(), arguments.sim);
    let baseline = arguments.baseline.as_deref().map(read).transpose();
    let baseline = baseline.map_err(|error| wrong("--baseline", error.to_string()))?;
    let searches = Searches::new(arguments, &design.runs)?;
    let plans = design.runs.iter().map(|run| &run.plan).chain(searches.plans());
    let mut driver = Driver::start(arguments.environment(), plans, &arguments.out)?;
    driver.shared.out =
        Comparison::create_folder(&arguments.out).map_err(|error| CommandError::harness(&error))?;
    let mut search_driver = driver.clone();
    search_driver.shared.use_known = true;
    driver.shared.full_length = true;
    // A trace costs some systems more than others. In virtual time, it changes no figure.
    driver.shared.no_trace = !arguments.sim;
    let mut comparison = Comparison {
        version: rashomon_core::format::VERSION,
        command: CommandLine::default().with([plan::program()]).with(words::shown()).to_string(),
        setup: String::new(),
        simulated: arguments.sim,
        varied,
        planned: 0,
        runs: Vec::new(),
        searches: Vec::new(),
        limits: arguments.plan.fields.measure.unwrap_or_default().take_relative_limits(),
        baseline,
    };
    let (exit, begun) = execute_all(&design.runs, arguments, &budget, &mut comparison, &driver);
    // Only the budget may leave out seeds. After an interruption, at least the next one is missing.
    let seeds = match arguments.budget {
        None => arguments.seed_count(),
        Some(_) => begun.max(
            comparison.runs.len() as u64 / design.runs.len() as u64 + u64::from(driver.is_interrupted()),
        ),
    };
    comparison.planned = seeds * design.runs.len() as u64;
    let fewer =
        arguments.seeds.filter(|asked| seeds < *asked && comparison.planned == comparison.runs.len() as u64);
    let fewer = fewer.map_or_default(|asked| format!(" (the --budget had no time for {asked})"));
    comparison.setup = design.setup(&(counted(seeds, "seed", "seeds") + &fewer));
    if let Some(seconds) = budget.seconds_over() {
        errln!("note: {seconds} s over the --budget, to finish all runs of a seed");
    }
    if driver.is_interrupted() {
        errln!("interrupted after {} of {} runs", comparison.runs.len(), comparison.planned);
    }
    if exit == Exit::Valid {
        comparison.searches = searches.run(&search_driver, |column| comparison.subject(column));
    }
    let exit = exit.max(Status::from(comparison.valid()).into());
    let shown = if comparison.runs.is_empty() { Ok(()) } else { show(&comparison, arguments, &driver) };
    ending::report_comparison(comparison, driver.elapsed());
    shown.map(|()| exit)
}

/// Writes the files of a comparison, and prints it.
fn show(comparison: &Comparison, arguments: &CompareArguments, driver: &Driver) -> Result<(), CommandError> {
    let page = comparison
        .write(&driver.shared.out)
        .and_then(|()| rashomon_report::comparison::write(comparison, &driver.shared.out))
        .map_err(|error| CommandError::harness(&error))?;
    if arguments.json {
        outln!(
            "{}",
            serde_json::to_string_pretty(&comparison.document()).expect("a comparison is plain data")
        );
    } else {
        outln!("{}\n\n  report  {}", comparison.for_terminal(terminal::width()), page.display());
    }
    Ok(())
}

/// Executes all runs of one seed before the next, so that a change in the load of the machine affects all
/// systems. Returns the exit code of an error that has stopped them, and the number of seeds that have begun.
fn execute_all(
    runs: &[Planned],
    arguments: &CompareArguments,
    budget: &TimeBudget,
    comparison: &mut Comparison,
    driver: &Driver,
) -> (Exit, u64) {
    let most = arguments.seed_count();
    let bar = match arguments.budget {
        Some(_) => progress::counter(0, "{spinner} {pos} runs  {elapsed}"),
        None => progress::counter(most * runs.len() as u64, "{spinner} {pos}/{len} runs  {elapsed}"),
    };
    let total =
        if arguments.budget.is_some() { String::new() } else { format!("/{}", most * runs.len() as u64) };
    let mut exit = Exit::Valid;
    let has_failed = AtomicBool::new(false);
    let mut rounds = Rounds::new(budget);
    let begin =
        |turn: Turn| (!has_failed.load(Ordering::Relaxed) && rounds.admits(turn.number)).then_some(());
    let execute = |turn: Turn, ()| {
        let planned = &runs[turn.system];
        let plan = planned.plan.with_seed(Seed(turn.seed));
        let command = planned.command.clone().with_flag("--seed", plan.seed);
        let waits = &mut progress::Waits(&bar, &plan.system.name);
        let verdict = execute_one(&plan, &command, arguments.sim, turn.number, driver, waits);
        let verdict = match anomalies_by_design(&plan) {
            Some(expected) => verdict.map(|verdict| verdict.expecting(expected)),
            None => verdict,
        };
        (plan, command, verdict)
    };
    let seeds = runs.iter().map(|run| Seeds::new(run.plan.seed.0, Some(most))).collect();
    driver.campaign(seeds, Stop::Never).run(begin, execute, |turn, _, (plan, command, verdict)| {
        let planned = &runs[turn.system];
        let name = format!(
            "{}, {}, seed {}",
            comparison.subject(&planned.condition),
            planned.condition.fault,
            plan.seed
        );
        let verdict = match verdict {
            Ok(verdict) => verdict,
            Err(_) if driver.is_interrupted() => return,
            Err(error) => {
                exit = bar.suspend(|| fail((&error).into(), &format!("{name}: {error}")));
                return has_failed.store(true, Ordering::Relaxed);
            }
        };
        if verdict.ended == rashomon_results::Ended::Failed {
            exit = Exit::Harness;
        }
        bar.inc(1);
        if !arguments.sim {
            let outage = verdict
                .measurement
                .as_ref()
                .and_then(|measurement| measurement.readings.get(&Metric::Outage));
            let outage = outage.map_or_default(|outage| format!(", outage {}", Metric::Outage.show(*outage)));
            let is_starved = verdict.measurement.as_ref().is_some_and(|measurement| measurement.starved);
            let outage = if is_starved { outage + ", on a busy machine" } else { outage };
            let number = comparison.runs.len() + 1;
            bar.suspend(|| errln!("{number}{total}  {name}: {}{outage}", verdict.valid));
        }
        let promises = promises(&verdict);
        let mut run =
            MeasuredRun::new(planned.condition.clone(), driver.version(&plan), plan.seed.0, verdict);
        run.promises = promises;
        run.command = command.to_string();
        comparison.runs.push(run);
    });
    bar.finish_and_clear();
    (exit, rounds.begun())
}

/// What the checkers of the workload have verified, each as a sentence.
fn promises(verdict: &RunVerdict) -> Vec<String> {
    let of_workload = |row: &Verdict| Some(find(&row.checker)?.description().summary.to_owned());
    rashomon_results::verdict::checks(&verdict.checkers).filter_map(of_workload).collect()
}

/// Executes one run of the comparison. A simulated run is written to a folder only for the first seed
/// (`round` 0), or if it is invalid. The others need no files, because their seeds repeat them exactly.
fn execute_one(
    plan: &Plan,
    command: &CommandLine,
    is_simulated: bool,
    round: u64,
    driver: &Driver,
    observer: &mut dyn Observer,
) -> Result<RunVerdict, RunError> {
    if is_simulated
        && round > 0
        && let Ok(verdict) = rashomon_run::in_memory(plan, driver.shared.limits, &driver.interrupted)
        && (verdict.valid != Validity::Invalid || driver.is_interrupted())
    {
        return Ok(verdict);
    }
    Ok(driver.run(plan, command, observer)?.verdict)
}

fn wrong(flag: &str, reason: impl Into<String>) -> PlanError {
    PlanError { origin: flag.to_owned(), line: None, reason: reason.into() }
}
