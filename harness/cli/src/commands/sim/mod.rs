//! `rashomon sim`: runs a plan in virtual time, for one seed or for many.

pub(crate) mod shrink;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use rashomon_core::Validity;
use rashomon_plan::draw::{describe, describe_fields};
use rashomon_plan::{Environment, Mode, Plan};
use rashomon_results::{Baseline, CommandLine, Status};
use rashomon_run::progress::NoObserver;
use rashomon_run::{FinishedRun, RunError, Settings};
use rashomon_search::shrink::sim::NotShrunk;
use rashomon_search::sweep::{Difference, SeedResults, SeedRun, Stop, Sweep, SweepOutcome, Turn, seed_name};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::flags::{BudgetArguments, PlanArguments, ShardArguments};
use crate::input::plan;
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{Unfinished, conclude_since, conclude_suite, print, sort_by_finding};
use crate::selection::{Selection, SeriesFlags, SuiteArguments, Verb};

/// Run a system in virtual time: many seeds, or one that is repeated bit for bit.
///
/// The system is a reference system, a program for Maelstrom in any language, or servers that speak TCP.
///
/// Each seed randomly chooses its own faults, rates, sizes and latencies, except for the values that you set.
/// A single run with --plan varies nothing, and has the defaults of `test`. The first invalid run is shrunk
/// to the fewest faults, operations and lost messages that fail in the same way. Its report shows them in a
/// diagram.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon sim raft --seeds 1000
  rashomon sim raft --budget 1m
  rashomon sim ./raft.py --budget 1m
  rashomon sim kv.toml --budget 1m
  rashomon sim consensus --seeds 100
  rashomon sim --all --budget 10m --baseline yesterday
  rashomon sim raft --seeds 1000 --shard 1/4 --junit junit.xml
  rashomon sim raft --seeds 2000 --bug vote-not-persisted
  rashomon sim raft --seed 42
  rashomon sim --plan runs/latest/shrunk.json")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct SimArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) suite: SuiteArguments,
    /// Run this many different seeds, starting at --seed or 0 [default: as many as fit into --budget, or
    /// else one seed, with all its files].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// How many seeds run at once [default: one per core].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    /// Go on with other seeds after a failure.
    #[arg(long)]
    pub(crate) keep_going: bool,
    #[command(flatten)]
    pub(crate) budget: BudgetArguments,
    /// Do not shrink the first failure.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// Ignore the `[[known]]` entries of the system file.
    #[arg(long)]
    pub(crate) no_known: bool,
    /// Record no messages, states and logs of nodes, which makes a long run faster.
    #[arg(long)]
    pub(crate) no_trace: bool,
    /// Allow a valid verdict even if two runs of the same seed differ.
    #[arg(long)]
    pub(crate) allow_nondeterminism: bool,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
    #[command(flatten)]
    pub(crate) kubernetes: KubernetesArguments,
}

pub(crate) fn run(arguments: &SimArguments) -> Result<Exit, CommandError> {
    let budget = arguments.budget.start();
    budget.check_sweep().map_err(|reason| CommandError::usage(&reason))?;
    let is_sweep = arguments.seeds.is_some()
        || arguments.budget.is_set()
        || arguments.suite.candidates(&arguments.plan)?.len() > 1;
    if let Some(mut schedule) = plan::read_schedule(&arguments.plan, arguments.seeds.is_some())? {
        schedule.plan = schedule.plan.with_known(!arguments.no_known);
        if arguments.budget.is_set() || arguments.shard.shard.part().is_some() {
            return Err(CommandError::usage(
                &"--budget and --shard cannot be used with a schedule, which has one seed",
            ));
        }
        let plan = &schedule.plan;
        let baseline = arguments.suite.read_baseline(&[(plan.system.argument(), &plan.system.name)])?;
        let driver = start_driver(arguments, [plan])?;
        let settings = driver.settings(plan, &plan::command_as_given("sim", plan, &arguments.plan));
        let outcome = rashomon_run::scheduled(&schedule, &settings, &mut NoObserver, &driver.interrupted);
        return Ok(conclude_since(
            baseline,
            outcome,
            &format!("sim {}", plan.system.name),
            &arguments.output,
        ));
    }
    let mode = if is_sweep || arguments.plan.plan.is_none() { Mode::Sweep } else { Mode::Test };
    let selection = Selection::new(SeriesFlags {
        verb: Verb::Sim,
        mode,
        plan: &arguments.plan,
        suite: &arguments.suite,
        budget: &arguments.budget,
        seeds: arguments.seeds,
        times: None,
        shard: arguments.shard.shard,
        replay: None,
        only: &[],
        fresh_seed: plan::fresh_seed(),
        own: CommandLine::default()
            .with_switch("--keep-going", arguments.keep_going)
            .with_switch("--allow-nondeterminism", arguments.allow_nondeterminism),
    })?;
    let plan = &selection.members[0].first.with_known(!arguments.no_known);
    let mut driver = start_driver(arguments, selection.plans())?;
    driver.shared.budget = budget;
    driver.shared.notes.extend(rashomon_run::only_in_real_time(plan).filter(|_| !selection.is_several()));
    // Nodes check their options when they start. A single run reports that as a usage error.
    let starts = || rashomon_run::in_memory(plan, driver.shared.limits, &AtomicBool::new(true)).is_ok();
    if selection.is_several() || is_sweep && starts() {
        let unfinished = selection.begin(&arguments.output)?;
        return Ok(many(arguments, &selection, &driver, unfinished));
    }
    errln!(
        "seed {}: {}",
        plan.seed,
        if mode == Mode::Sweep { describe(plan) } else { describe_fields(plan) }
    );
    Ok(one(arguments, plan, &driver, selection.baseline.clone()))
}

fn start_driver<'a>(
    arguments: &SimArguments,
    plans: impl IntoIterator<Item = &'a Plan>,
) -> Result<Driver, CommandError> {
    let mut driver = Driver::for_plans(Environment::Simulation, plans, &arguments.output)?;
    driver.shared.no_trace = arguments.no_trace;
    driver.shared.use_known = !arguments.no_known;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Ok(driver.with_jobs(arguments.jobs.map_or(cores, usize::from)))
}

/// Runs a single seed, and writes the complete folder of the run.
fn one(arguments: &SimArguments, plan: &Plan, driver: &Driver, baseline: Option<Baseline>) -> Exit {
    let command = plan::command("sim", plan, &arguments.plan);
    let outcome = driver.run(plan, &command, &mut NoObserver);
    let mut text = String::new();
    let outcome = match outcome {
        Ok(outcome) if outcome.verdict.valid == Validity::Invalid => {
            let kept = keep_one(arguments, plan, outcome, &driver.settings(plan, &command), driver);
            kept.map(|(outcome, summary)| {
                text = summary;
                outcome
            })
        }
        outcome => outcome,
    };
    let exit = conclude_since(baseline, outcome, &format!("sim {}", plan.system.name), &arguments.output);
    if arguments.output.json {
        errln!("{}", text.trim_end());
    } else {
        out!("{text}");
    }
    exit
}

/// Once a seed has failed, further seeds may use only this share of `--budget`. The rest is for shrinking.
const SHARE_OF_SEEDS: f64 = 0.75;
/// How often the progress is printed without a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Runs the seeds of each system until its last one, its first failure or the end of the budget.
fn run_seeds(
    arguments: &SimArguments,
    selection: &Selection<'_>,
    driver: &Driver,
    is_late: &AtomicBool,
) -> Vec<(Sweep, SeedResults)> {
    let asked = selection.runs();
    let view = progress::SuiteView::start("seeds", asked, arguments.budget.budget);
    let begin = |turn: Turn| (turn.number == 0 || !is_late.load(Ordering::Relaxed)).then_some(());
    let execute = |turn: Turn, ()| {
        let member = &selection.members[turn.system];
        let plan = member.plan(&selection.flags, turn).expect("what is right for one seed is right for all");
        let plan = plan.with_known(!arguments.no_known);
        // With a plan file, only another sweep draws the same values.
        let sweep = member.flags.plan.is_some().then_some(1);
        let settings =
            driver.settings(&plan, &member.command(&selection.flags, &plan).with_each("--seeds", sweep));
        let expected = selection.expected(&plan);
        let _running = view.begin(&selection.case_name(turn.system, &seed_name(turn.seed)));
        let run = SeedRun::unless(
            is_late,
            &driver.shared.budget,
            plan,
            settings,
            turn.number == 0,
            &mut NoObserver,
        );
        if let Some(expected) = expected { run.map(|run| run.expecting(expected)) } else { run }
    };
    let mut results: Vec<SeedResults> = selection.members.iter().map(|_| SeedResults::default()).collect();
    let mut has_failure = false;
    let mut next_line = PROGRESS_INTERVAL;
    let record = |Turn { system, number, .. }, sweep: &mut Sweep, run: Option<SeedRun>| {
        let Some(run) = run else {
            // Only the first seed shows that the system is deterministic.
            return sweep.errors.extend(
                (number == 0 && !driver.is_interrupted())
                    .then(|| "the --budget ended before the first seed".to_owned()),
            );
        };
        let case = &run.case;
        let done = view.count_case();
        if !progress::is_drawn() && driver.elapsed() >= next_line {
            next_line = driver.elapsed() + PROGRESS_INTERVAL;
            errln!("{done}{} seeds", asked.map_or_default(|count| format!("/{count}")));
        }
        if case.status == Status::Invalid {
            view.show_failure(format!("{}: {}", selection.case_name(system, &case.name), case.summary));
            has_failure = true;
        }
        let time_to_shrink = arguments.budget.budget.map(|budget| budget.mul_f64(SHARE_OF_SEEDS));
        sweep.is_over |= has_failure
            && !arguments.no_shrink
            && time_to_shrink.is_some_and(|time| driver.elapsed() >= time);
        results[system].add(sweep, run);
    };
    let stop = if arguments.keep_going { Stop::Never } else { Stop::AtFailure };
    let sweeps = driver.campaign(selection.seeds(), stop).run(begin, execute, record);
    view.finish();
    sweeps.into_iter().zip(results).collect()
}

/// Runs many seeds, and keeps the simplest invalid run of each finding.
fn many(
    arguments: &SimArguments,
    selection: &Selection<'_>,
    driver: &Driver,
    unfinished: Unfinished,
) -> Exit {
    let shrink = |plan: &Plan, settings: &Settings, run| {
        shrink::shrink_and_keep(!arguments.no_shrink, plan, run, settings, driver)
    };
    let (mut parts, mut kept, mut difference) = (Vec::new(), Vec::new(), None);
    let seeds = driver.with_alarm(|is_late| run_seeds(arguments, selection, driver, is_late));
    for (system, (sweep, results)) in seeds.into_iter().enumerate() {
        let info = selection.info(system, driver);
        match results.conclude(sweep, info, arguments.shard.shard, arguments.allow_nondeterminism, &shrink) {
            Ok(SweepOutcome { suite, kept: runs, difference: own }) => {
                parts.push(suite);
                kept.extend(runs);
                difference = difference.or(own);
            }
            Err(error) => return fail(Exit::Harness, &error),
        }
    }
    let suite = selection.join(parts, driver);
    sort_by_finding(&suite, &mut kept, |run| &run.outcome);
    if let Some(Err(error)) = kept.first().map(|run| run.outcome.folder.make_latest()) {
        return fail(Exit::Harness, &error);
    }
    let exit =
        conclude_suite(&suite, Some(unfinished), kept.first().map(|run| &run.outcome), &arguments.output);
    if arguments.output.prints_each_run() {
        for run in &kept {
            outln!();
            print(&run.outcome);
            out!("{}", shrink::text(run));
        }
    } else if !arguments.output.json
        && let Some((first, others)) = kept.split_first()
    {
        out!("{}", shrink::text(first));
        for run in others {
            outln!("  others  {}", run.outcome.folder.report_file().display());
        }
    }
    if let Some(difference) = difference
        && !arguments.output.json
    {
        out!("{difference}");
    }
    exit
}

/// Shrinks the invalid run of a single seed, unless running it again gives a different result. Returns the
/// run whose verdict is printed, and the text to print below that verdict.
fn keep_one(
    arguments: &SimArguments,
    plan: &Plan,
    mut outcome: FinishedRun,
    settings: &Settings,
    driver: &Driver,
) -> Result<(FinishedRun, String), RunError> {
    if !driver.is_interrupted()
        && let Some(difference) = Difference::of_rerun(plan, &mut outcome)?
    {
        return Ok((outcome, format!("  not shrunk: {}\n{difference}", NotShrunk::Nondeterministic)));
    }
    let kept = shrink::shrink_and_keep(!arguments.no_shrink, plan, outcome, settings, driver)?;
    let text = shrink::text(&kept);
    Ok((kept.outcome, text))
}
