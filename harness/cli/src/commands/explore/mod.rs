//! `rashomon explore`: tests real processes with one seed after another, until the time budget is used up.

mod shares;

use std::ops::{ControlFlow, Range};
use std::sync::Mutex;
use std::time::Instant;

use clap::Args;
use rashomon_core::shell::quoted;
use rashomon_core::{FaultKind, SmallSet};
use rashomon_plan::draw::describe;
use rashomon_plan::{Environment, Mode, Plan, Values};
use rashomon_results::{CommandLine, SearchSpace, Shard, Status, Suite, counted};
use rashomon_run::{Experience, FinishedRun, RunError, SearchRun, Settings, TimeBudget};
use rashomon_search::side_by_side;
use rashomon_search::sweep::{Campaign, Exploration, MAX_CLUSTERS, PlanRunner, Stop, Sweep, Turn, seed_name};

use self::shares::{Excess, Shares, delete_runs};
use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::flags::{BudgetArguments, PlanArguments};
use crate::input::plan;
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{
    Highlights, Unfinished, conclude_suite, print, print_paragraph, sort_by_finding,
};
use crate::selection::{
    Member, Selection, SeriesFlags, Simulated, SuiteArguments, Verb, can_overlap, continue_in_real_time,
};

/// Search for bugs in real processes, with random workloads, loads and faults.
///
/// Each seed makes its own random choices, except for the values that you set with flags or in the
/// `[defaults]` of a system file. Faults target the leader, and last until the system has reacted. If a run
/// fails, `rashomon shrink RUN` reduces it to a small plan.
///
/// A program is first searched in virtual time, for two thirds of the budget, unless --seeds is given.
#[derive(Debug, Args)]
#[command(mut_arg("budget", |flag| flag.default_value("10m")))]
#[command(after_help = "\
Examples:
  rashomon explore kv.toml --budget 10m
  rashomon explore kv.toml --budget 1h --keep-going --jobs 2
  rashomon explore kv.toml queue.toml --budget 1h --baseline yesterday
  rashomon explore kv.toml --shard 1/4 --junit junit.xml
  rashomon explore kv.toml --kubernetes registry.example/tests --shards 4
  rashomon explore raft --black-box --bug local-read")]
pub(crate) struct ExploreArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) suite: SuiteArguments,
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

/// The search of one system.
struct Explore<'a> {
    arguments: &'a ExploreArguments,
    selection: &'a Selection<'a>,
    /// The position of the system in the selection.
    system: usize,
    driver: Driver,
    /// How many seeds are simulated at once.
    cores: usize,
    view: &'a progress::SuiteView,
    experience: Experience,
}

/// The search of one system, when it is over.
struct Part {
    suite: Suite,
    results: Results,
    experience: Experience,
    span: Range<Instant>,
    excess: Option<Excess>,
}

impl Part {
    /// Whether a program that has filled the disk at the same time may be the reason for its result.
    fn may_suffer_from(&self, other: &Part) -> bool {
        let overlaps = self.span.start < other.span.end && other.span.start < self.span.end;
        let has_failed = self.suite.status != Status::Valid && self.excess != Some(Excess::Disk);
        has_failed && overlaps && other.excess == Some(Excess::Disk)
    }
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
    let selection = Selection::new(SeriesFlags {
        verb: Verb::Explore,
        mode: Mode::Search,
        plan: &arguments.plan,
        suite: &arguments.suite,
        budget: &arguments.budget,
        seeds: arguments.seeds,
        times: None,
        shard: arguments.shard,
        replay: None,
        only: &[],
        fresh_seed: plan::fresh_seed(),
        own: CommandLine::default(),
    })?;
    let members = &selection.members;
    let is_adaptive = arguments.jobs.is_none() && !selection.is_several() && can_overlap(&members[0].first);
    let jobs = if is_adaptive { MAX_CLUSTERS } else { selection.default_jobs() };
    let mut driver = Driver::for_plans(Environment::Processes, selection.plans(), &arguments.output)?
        .with_jobs(arguments.jobs.map_or(jobs, usize::from));
    driver.shared.use_known = !arguments.no_known;
    driver.shared.budget = time;

    // A search learns from its earlier runs. So each system gets one share of the time, without a break.
    let has_seeds = |system: &usize| !selection.is_several() || members[*system].seeds.runs() != Some(0);
    let waiting: Vec<usize> = (0..members.len()).filter(has_seeds).collect();
    let lanes = driver.jobs().min(waiting.len()).max(1);
    // What one system leaves of its share, or takes beyond it, does not change how hard others are searched.
    let turns = u32::try_from(waiting.len().div_ceil(lanes)).unwrap_or(u32::MAX).max(1);
    let time = driver.shared.budget.left().filter(|_| selection.is_several()).map(|left| left / turns);
    let share = || time.map_or_else(|| driver.shared.budget.clone(), TimeBudget::start);
    for system in &waiting {
        let reason = share().check_run(&members[*system].first);
        let each = selection.is_several().then(|| format!(", for each of {} systems in turn", waiting.len()));
        let each = each.unwrap_or_default();
        reason.map_err(|reason| CommandError::usage(&format!("{reason}{each}")))?;
    }

    let unfinished = selection.begin(&arguments.output)?;
    let out = &arguments.output.out;
    let shares = time.filter(|_| members.iter().any(Member::is_exercise));
    let shares = shares.map(|time| Shares::new(time, out, waiting.len())).transpose();
    let shares = shares.map_err(|error| CommandError::harness(&format!("{}: {error}", out.display())))?;
    let view = progress::SuiteView::start("runs", None, arguments.budget.budget);
    let cores = arguments
        .jobs
        .map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from);
    let explore = |system: usize, driver| Explore {
        arguments,
        selection: &selection,
        system,
        driver,
        cores: (cores / lanes).max(1),
        view: &view,
        experience: Experience::default(),
    };
    let search = |system: &usize| {
        let explore = explore(*system, driver.part(share(), driver.jobs() / lanes));
        let shares = shares.filter(|_| explore.member().is_exercise());
        (*system, explore.search_within(shares, is_adaptive))
    };
    let search_all = |systems: &[usize], parts: &mut Vec<Option<Part>>| {
        side_by_side(systems.iter(), lanes, &driver.interrupted, search, |(system, part)| {
            parts[system] = Some(part);
            ControlFlow::Continue(())
        });
    };
    let mut parts: Vec<Option<Part>> = members.iter().map(|_| None).collect();
    search_all(&waiting, &mut parts);
    let again = take_sufferers(&mut parts);
    for (_, part) in &again {
        delete_runs(&part.experience, out).map_err(|error| CommandError::harness(&error))?;
    }
    search_all(&again.iter().map(|(system, _)| *system).collect::<Vec<_>>(), &mut parts);
    view.finish();
    let parts = parts.into_iter().enumerate().map(|(system, part)| {
        if let Some(part) = part {
            return (part.suite, part.results);
        }
        let explore = explore(system, driver.clone());
        explore
            .conclude(explore.campaign().close(Sweep::default(), members[system].seeds), Results::default())
    });
    let (parts, results) = parts.unzip();
    let suite = selection.join(parts, &driver);
    Ok(conclude(arguments, &suite, results, unfinished))
}

/// Removes the searches that another program may have spoilt, so that they can be repeated.
fn take_sufferers(parts: &mut [Option<Part>]) -> Vec<(usize, Part)> {
    let mut taken = Vec::new();
    for system in 0..parts.len() {
        let suffers = |part: &Part| parts.iter().flatten().any(|other| part.may_suffer_from(other));
        if parts[system].as_ref().is_some_and(suffers) {
            taken.extend(parts[system].take().map(|part| (system, part)));
        }
    }
    taken
}

/// Estimates which workloads and faults a long search would use, by sampling the plans of several seeds.
fn space(Member { request, first, .. }: &Member) -> SearchSpace {
    const SAMPLES: u64 = 64;
    let mut space = SearchSpace { system: first.system.name.clone(), ..SearchSpace::default() };
    let request = request.clone().expect("a search takes no schedule").with_fixed_settings();
    for plan in (0..SAMPLES).flat_map(|seed| request.resolve(seed)) {
        space.faults.extend(plan.kinds());
        space.workloads.insert(plan.workload.clone());
    }
    space
}

impl PlanRunner for Explore<'_> {
    fn log(&self, plan: &Plan, text: &str) {
        self.view.print(format!("{:4} s  {}: {text}", self.driver.elapsed().as_secs(), self.name(plan)));
    }

    fn run(&self, plan: &Plan, link: &SearchRun) -> Result<FinishedRun, RunError> {
        self.log(plan, &describe(plan));
        let command = self.member().command_of_search_run(plan);
        let is_named = || self.selection.is_several() || link.has_overlapped();
        let observer = &mut self.view.trial_lines(&self.name(plan), plan, is_named);
        let settings = Settings { search: Some(link.clone()), ..self.driver.settings(plan, &command) };
        self.selection.run_live(plan, settings, observer, &self.driver.interrupted)
    }
}

impl Explore<'_> {
    fn member(&self) -> &Member {
        &self.selection.members[self.system]
    }

    fn campaign(&self) -> Campaign<'_> {
        let stop = if self.arguments.keep_going { Stop::Never } else { Stop::AtViolation };
        self.driver.campaign(vec![self.member().seeds], stop)
    }

    fn name(&self, plan: &Plan) -> String {
        self.selection.case_name(self.system, &seed_name(plan.seed.0))
    }

    /// Searches the system, and ends it if it runs out of one of these `shares`.
    fn search_within(self, shares: Option<Shares>, is_adaptive: bool) -> Part {
        let start = Instant::now();
        let search = || self.search(is_adaptive);
        let ((mut sweep, mut results), excess) = match shares {
            Some(shares) => shares.enforce(&self.experience, &self.driver.interrupted, search),
            None => (search(), None),
        };
        let reason = shares.zip(excess).map(|(shares, excess)| shares.describe(excess));
        if excess == Some(Excess::Disk) {
            let deleted = delete_runs(&self.experience, &self.driver.shared.out);
            sweep =
                Sweep { errors: deleted.err().iter().map(ToString::to_string).collect(), ..Sweep::default() };
            results = Results { error: reason.map(|reason| (Exit::Usage, reason)), ..Results::default() };
        } else if let Some((reason, case)) = reason.zip(sweep.cases.last_mut())
            && case.status == Status::Unknown
        {
            // This replaces what the run and the search say about their interruption.
            (case.summary, case.vacuous) = (reason, false);
            case.findings.clear();
            sweep.errors.clear();
        }
        let (suite, results) = self.conclude(sweep, results);
        Part { suite, results, experience: self.experience, span: start..Instant::now(), excess }
    }

    /// Searches in virtual time if that is possible, and then in real time.
    fn search(&self, is_adaptive: bool) -> (Sweep, Results) {
        let log = |text: &str| {
            let text = self.selection.case_name(self.system, text);
            self.view.print(format!("{:4} s  {text}", self.driver.elapsed().as_secs()));
        };
        let Simulated { sweep, runs, notes } =
            self.member().search_in_virtual_time(&self.driver, self.cores, self.campaign().stop, &log);
        let mut results = Results::default();
        results.highlights.notes = notes;
        for run in runs {
            self.collect(run, &mut results);
        }
        (continue_in_real_time(sweep, || self.search_in_real_time(is_adaptive, &mut results)), results)
    }

    fn collect(&self, run: FinishedRun, results: &mut Results) {
        if self.arguments.output.prints_each_run() {
            print(&run);
        }
        results.add(run);
    }

    /// Runs one seed after another. If it `is_adaptive`, the machine's load decides how many run at once.
    fn search_in_real_time(&self, is_adaptive: bool, results: &mut Results) -> Sweep {
        let Explore { arguments, driver, .. } = self;
        let member @ Member { first, .. } = self.member();
        let limits =
            if first.bypasses_harness() && !first.is_exclusive() { " (without network faults)" } else { "" };
        let time = match driver.shared.budget.left() {
            Some(share) if self.selection.is_several() || member.is_exercise() => {
                format!("{:.0}s", share.as_secs_f64())
            }
            Some(_) | None => arguments.budget.text().unwrap_or_default(),
        };
        let Values { system, seed, fabric, .. } = &**first;
        self.view
            .print(format!("exploring {} for {time} from seed {seed}, fabric {fabric}{limits}", system.name));
        self.view.list_roles(first);
        let search = Exploration {
            runner: self,
            campaign: self.campaign(),
            capacity: is_adaptive.then(Mutex::default),
            experience: self.experience.clone(),
        };
        let plans = |turn: Turn| {
            member.plan(&self.selection.flags, turn).map_err(|error| format!("seed {}: {error}", turn.seed))
        };
        let (sweep, error) = search.run(first, plans, |outcome| {
            if let Ok(run) = outcome {
                self.collect(run, results);
            }
            self.view.count_case();
        });
        if !sweep.is_over && first.can_search_first_start() && search.experience.lacks_first_start_crash() {
            results.highlights.notes.push(rashomon_run::no_first_start_crash());
        }
        results.error =
            error.map(|error| (if error.is_usage { Exit::Usage } else { Exit::Harness }, error.text));
        sweep
    }

    /// Returns the suite of this system.
    fn conclude(&self, mut sweep: Sweep, mut results: Results) -> (Suite, Results) {
        let member @ Member { flags, first, .. } = self.member();
        let command = member.command_of_all(&self.selection.flags);
        let is_several = self.selection.is_several();
        // A system that cannot start is one unknown case among those of the other systems.
        if let Some((_, text)) = results.error.take_if(|(exit, _)| is_several && *exit == Exit::Usage) {
            sweep.cases.push(self.driver.not_started(&seed_name(first.seed.0), first, &command, text));
        }
        sweep.errors.extend(results.error.iter().map(|(_, text)| text.clone()));
        if !is_several {
            sweep.required = sweep.required.max(1);
        }
        if let Some(run) = &results.highlights.example
            && let Err(error) = run.folder.make_latest()
        {
            sweep.errors.push(error.to_string());
        }
        let mut info = self.selection.info(self.system, &self.driver);
        info.workload.clone_from(&flags.fields.workload);
        let mut suite =
            sweep.into_suite("explore", info, self.arguments.shard).with_spaces(vec![space(member)]);
        suite.notes = std::mem::take(&mut results.highlights.notes);
        (suite, results)
    }
}

/// Stores and prints the results of all systems.
fn conclude(
    arguments: &ExploreArguments,
    suite: &Suite,
    results: Vec<Results>,
    unfinished: Unfinished,
) -> Exit {
    let output = &arguments.output;
    let errors = results.iter().flat_map(|results| &results.error);
    let failed = errors.map(|(exit, text)| fail(*exit, text)).max().unwrap_or(Exit::Valid);
    if suite.cases.is_empty() && failed != Exit::Valid {
        if failed == Exit::Usage {
            unfinished.withdraw(output);
        }
        return failed;
    }
    let failovers = results.iter().filter_map(|results| results.failovers).reduce(|sum, count| sum + count);
    let restarts = results.iter().map(|results| results.restarts).sum();
    let mut examples: Vec<_> = results.into_iter().filter_map(|results| results.highlights.example).collect();
    sort_by_finding(suite, &mut examples, |run| run);
    let exit = conclude_suite(suite, Some(unfinished), examples.first(), output).max(failed);
    if output.json {
        return exit;
    }
    // If the search found nothing, the user needs to know how much it has tested. A grid shows that too.
    if !suite.has_several_systems() && (examples.is_empty() || output.prints_each_run()) {
        outln!();
        let kinds: SmallSet<_> = suite.cases.iter().flat_map(|case| &case.faults.effective).collect();
        let kinds: Vec<&str> = kinds.into_iter().map(FaultKind::name).collect();
        print_paragraph(
            "faults  ",
            &if kinds.is_empty() { "none took effect".to_owned() } else { kinds.join(", ") },
        );
        outln!(
            "  reached {}{}",
            failovers.map_or_default(|count| counted(count, "failover", "failovers") + ", "),
            counted(restarts, "restart", "restarts")
        );
        for summary in suite.points.summaries() {
            outln!("  points  {summary}");
        }
        outln!("  report  {}", output.out.join("index.html").display());
    }
    if let Some(run) = examples.first() {
        outln!("  next    {} shrink {}", plan::program(), quoted(&run.folder.path().to_string_lossy()));
        if !arguments.keep_going {
            outln!("  more    --keep-going goes on with the other faults");
        } else if !suite.has_several_systems() {
            outln!("  all     {}", output.out.join("index.html").display());
        }
    }
    exit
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
