//! `rashomon explore`: tests real processes with one seed after another, until the time budget is used up.

use std::collections::BTreeSet;
use std::sync::Mutex;

use clap::Args;
use indicatif::ProgressBar;
use rashomon_core::{FabricKind, FaultKind};
use rashomon_plan::draw::describe;
use rashomon_plan::{Environment, Plan};
use rashomon_results::{SearchSpace, Shard, counted};
use rashomon_run::{Experience, FinishedRun, RunError, SearchRun, Settings};
use rashomon_search::sweep::{Exploration, MAX_CLUSTERS, PlanRunner, Sweep, seed_name, workload_order};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::flags::{BudgetArguments, PlanArguments};
use crate::input::plan::{self, PlanRequest};
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{Highlights, conclude_suite, print, print_paragraph};

/// Search for bugs in real processes, with random workloads, loads and faults.
///
/// Each seed makes its own random choices, except for the values that you set with flags or in the
/// `[defaults]` of a system file. Faults target the leader, and last until the system has reacted. If a run
/// fails, `rashomon shrink RUN` reduces it to a small plan.
#[derive(Debug, Args)]
#[command(mut_arg("budget", |flag| flag.default_value("10m")))]
#[command(after_help = "\
Examples:
  rashomon explore kv.toml --budget 10m
  rashomon explore kv.toml --budget 1h --keep-going --jobs 2
  rashomon explore kv.toml --shard 1/4 --junit junit.xml
  rashomon explore kv.toml --kubernetes registry.example/tests --shards 4
  rashomon explore raft --black-box --bug local-read")]
pub(crate) struct ExploreArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) budget: BudgetArguments,
    /// Run at most this many seeds in all shards together, from --seed on, or else from a new seed.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Go on with other seeds after a violation.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Ignore the `[[known]]` entries of the system file.
    #[arg(long)]
    pub(crate) no_known: bool,
    /// How many clusters run at once [default: as many as the CPUs and the memory allow].
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Run one of N equal parts of the seeds, such as 2/4.
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
    #[command(flatten)]
    pub(crate) kubernetes: KubernetesArguments,
}

struct Explore<'a> {
    arguments: &'a ExploreArguments,
    driver: Driver,
    bar: ProgressBar,
}

#[derive(Default)]
struct Results {
    highlights: Highlights,
    /// The error that ends the search: the harness has failed, or the system has never started.
    error: Option<(Exit, String)>,
    /// The number of failovers in all runs. Only the adaptive nemesis counts them, so this is `None` without
    /// it.
    failovers: Option<u64>,
    restarts: u64,
}

pub(crate) fn run(arguments: &ExploreArguments) -> Result<Exit, CommandError> {
    let time = arguments.budget.start();
    let request = PlanRequest::read(&arguments.plan, None, Environment::Processes)?;
    let start = request.seed().unwrap_or_else(|| arguments.shard.align(plan::fresh_seed()));
    let asked = request.plan(None, start)?;
    let first = request.drawn_with_workload(start, &asked.workload)?;
    time.check_run(&first).map_err(|reason| CommandError::usage(&reason))?;
    let workloads = workload_order(&asked.system.workloads, asked.seed);
    let is_limited = first.fabric == FabricKind::Loopback && first.system.kind.is_program();
    let is_adaptive = arguments.jobs.is_none() && !is_limited && can_overlap(&first);
    let jobs = if is_adaptive { MAX_CLUSTERS } else { arguments.jobs.unwrap_or(1).into() };
    let mut driver = Driver::for_plan(Environment::Processes, &first, &arguments.output)?.with_jobs(jobs);
    driver.shared.use_known = !arguments.no_known;
    driver.shared.budget = time;
    let budget = arguments.budget.text().unwrap_or_default();
    let limits = if is_limited && !first.is_exclusive() { " (without network faults)" } else { "" };
    errln!("exploring {} for {budget} from seed {start}, fabric {}{limits}", first.system.name, first.fabric);
    progress::list_roles(&first);
    let bar = progress::spinner(&format!("{{spinner}} {{elapsed}} of {budget}, {{pos}} runs done"));
    let command = Explore { arguments, driver, bar };
    let search = Exploration {
        runner: &command,
        budget: command.driver.shared.budget.clone(),
        jobs: command.driver.jobs(),
        capacity: is_adaptive.then(Mutex::default),
        keep_going: arguments.keep_going,
        experience: Experience::default(),
        interrupted: &command.driver.interrupted,
    };
    let plans = arguments.shard.positions(arguments.seeds.unwrap_or(u64::MAX)).map(|position| {
        let seed = start.wrapping_add(position);
        let workload = &workloads[position as usize % workloads.len()];
        let plan =
            if position == 0 { Ok(first.clone()) } else { request.drawn_with_workload(seed, workload) };
        plan.map_err(|error| format!("seed {seed}: {error}"))
    });
    let mut results = Results::default();
    let (sweep, error) = search.run(&first, plans, |outcome| {
        if let Ok(run) = outcome {
            if arguments.output.prints_each_run() {
                print(&run);
            }
            results.add(run);
        }
        command.bar.inc(1);
    });
    results.error = error.map(|error| (if error.is_usage { Exit::Usage } else { Exit::Harness }, error.text));
    command.bar.finish_and_clear();
    Ok(command.conclude(sweep, results, space(&request, &first), &first))
}

/// Whether several clusters of this plan may run at once if the user has not given `--jobs`. They may not if
/// the plan measures times, which needs a quiet machine. Nor may they if a test suite runs on the host,
/// because it usually writes files in its project folder.
fn can_overlap(plan: &Plan) -> bool {
    let tests = plan.system.kind.program().and_then(|program| program.tests.as_ref());
    plan.measure.is_none() && tests.is_none_or(|suite| suite.role.is_some())
}

/// Estimates which workloads and faults a long search would use, by sampling the plans of several seeds.
fn space(request: &PlanRequest, first: &Plan) -> SearchSpace {
    const SAMPLES: u64 = 64;
    let mut space = SearchSpace { system: first.system.name.clone(), ..SearchSpace::default() };
    for plan in (0..SAMPLES).flat_map(|seed| request.with_profile(seed)) {
        space.faults.extend(plan.kinds());
        space.workloads.insert(plan.workload);
    }
    space
}

impl PlanRunner for Explore<'_> {
    fn log(&self, plan: &Plan, text: &str) {
        self.bar.suspend(|| errln!("{:4} s  seed {}: {text}", self.driver.elapsed().as_secs(), plan.seed));
    }

    fn run(&self, plan: &Plan, link: &SearchRun) -> Result<FinishedRun, RunError> {
        // The seed alone does not determine the workload, which also depends on the run's position in the
        // search. So the command that repeats the run must name it.
        let mut flags = self.arguments.plan.clone();
        flags.fields.workload = Some(plan.workload.clone());
        self.log(plan, &describe(plan));
        let command = plan::command("explore", plan, &flags) + " --seeds 1";
        let name = || link.has_overlapped().then(|| seed_name(plan.seed.0));
        let observer = &mut progress::TrialLines::new(&self.bar, name);
        let settings = Settings { search: Some(link.clone()), ..self.driver.settings(plan, &command) };
        rashomon_run::live(plan, &settings, observer, &self.driver.interrupted)
    }
}

impl Explore<'_> {
    fn conclude(&self, mut sweep: Sweep, results: Results, space: SearchSpace, first: &Plan) -> Exit {
        let Results { error, failovers, restarts, highlights } = results;
        let ExploreArguments { output, plan: flags, budget, seeds, shard, .. } = self.arguments;
        let failed = error.as_ref().map_or(Exit::Valid, |(exit, text)| fail(*exit, text));
        if sweep.cases.is_empty() && error.is_some() {
            return failed;
        }
        sweep.errors.extend(error.map(|(_, text)| text));
        let asked = seeds.map(|seeds| shard.count(seeds));
        let required = self.driver.required_cases(&mut sweep, asked).max(1);
        if let Some(run) = &highlights.example
            && let Err(error) = run.folder.make_latest()
        {
            sweep.errors.push(error.to_string());
        }
        // Shards are merged by their command, and each may have chosen another first seed.
        let command = if shard.part().is_some() { plan::command_as_given } else { plan::command };
        let command = command("explore", first, flags) + &budget.flags_with(*seeds);
        let mut info = self.driver.suite_info(first, &command);
        info.workload.clone_from(&flags.fields.workload);
        let mut suite = sweep.into_suite("explore", info, *shard, required).with_spaces(vec![space]);
        suite.notes = highlights.notes;
        self.driver.add_budget_notes(&mut suite, asked);
        let exit = conclude_suite(&suite, highlights.example.as_ref(), output);
        if output.json {
            return exit.max(failed);
        }
        // If the search found nothing, the user needs to know how much it has tested.
        if highlights.example.is_none() || output.prints_each_run() {
            outln!();
            let kinds: BTreeSet<_> = suite.cases.iter().flat_map(|case| &case.faults.effective).collect();
            let kinds: Vec<&str> = kinds.into_iter().map(FaultKind::name).collect();
            print_paragraph(
                "faults  ",
                &if kinds.is_empty() { "none took effect".to_owned() } else { kinds.join(", ") },
            );
            outln!(
                "  reached {}{}",
                failovers.map(|count| counted(count, "failover", "failovers") + ", ").unwrap_or_default(),
                counted(restarts, "restart", "restarts")
            );
            for summary in suite.points.summaries() {
                outln!("  points  {summary}");
            }
            outln!("  report  {}", output.out.join("index.html").display());
        }
        if let Some(run) = &highlights.example {
            outln!(
                "  next    {} shrink {}",
                plan::program(),
                plan::quoted(&run.folder.path().to_string_lossy())
            );
            if self.arguments.keep_going {
                outln!("  all     {}", output.out.join("index.html").display());
            } else {
                outln!("  more    --keep-going goes on with the other trials");
            }
        }
        exit.max(failed)
    }
}

impl Results {
    fn add(&mut self, run: FinishedRun) {
        if let Some(count) = run.verdict.totals.failovers {
            *self.failovers.get_or_insert(0) += count;
        }
        self.restarts += run.verdict.totals.restarts.unwrap_or(0);
        self.highlights.add(run);
    }
}
