//! `rashomon test`: runs a plan against real processes.

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Args;
use rashomon_core::FabricKind;
use rashomon_nemesis::select_trials;
use rashomon_plan::{Environment, Plan, PlanError, Schedule};
use rashomon_results::{Case, Note, NoteKind, Shard, Status, counted};
use rashomon_run::{FinishedRun, RunError};
use rashomon_search::sweep::{Sweep, seed_name};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::flags::{BudgetArguments, PlanArguments, ShardArguments};
use crate::input::plan::{self, PlanRequest};
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{
    Highlights, Unfinished, conclude_since, conclude_suite, print, sort_by_finding,
};
use crate::selection::{Selection, SuiteArguments};

/// Run a system as real processes under faults, and check what its clients saw.
#[derive(Debug, Args)]
#[command(after_help = "\
Three flags say what a violation ends. They can be combined, since each applies to another level:
a run (--full-length), the trials of a test (--keep-going), or a series of runs (--until-failure).

Examples:
  rashomon test compose.yaml
  rashomon test compose.yaml --only 'kill db'
  rashomon test compose.yaml --keep-going
  rashomon test raft
  rashomon test raft --bug local-read
  rashomon test raft --nemesis partition,kill --time-limit 30s --seed 7
  rashomon test raft --fabric tun
  rashomon test raft --budget 5m
  rashomon test raft paxos
  rashomon test --all --baseline yesterday --junit junit.xml
  rashomon test raft --seeds 20 --jobs 2
  rashomon test raft --seeds 20 --shard 1/4 --junit junit.xml
  rashomon test --plan runs/latest/plan.json
  rashomon test --replay runs/latest --times 5
  rashomon test --plan runs/latest/shrunk.json --times 10")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct TestArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
    #[command(flatten)]
    pub(crate) suite: SuiteArguments,
    /// Run only the trials with this name or these words, such as 'kill db'.
    ///
    /// May be given more than once. If no trial matches, the error lists them.
    #[arg(long, value_name = "TRIAL", help_heading = "Faults")]
    pub(crate) only: Vec<String>,
    /// Run the remaining trials after a failure, each time with a fresh cluster.
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Write every packet to `packets.pcapng` in the run's folder, for Wireshark. A comment says what the
    /// network did to the packet. Needs `--fabric tun`.
    #[arg(long)]
    pub(crate) pcap: bool,
    /// Record no trace, for the highest throughput. The report then shows no messages and states.
    #[arg(long)]
    pub(crate) no_trace: bool,
    /// Keep the data of the nodes, also after a valid run.
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Repeat this run: its plan, with the faults that were really injected. Flags override it.
    #[arg(long, value_name = "RUN", conflicts_with = "plan")]
    pub(crate) replay: Option<PathBuf>,
    /// Run this many different seeds, from --seed on, or else from 0.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,
    /// Run the same seed this many times.
    #[arg(long, value_name = "N", conflicts_with_all = ["seeds", "shard"], value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) times: Option<u64>,
    #[command(flatten)]
    pub(crate) budget: BudgetArguments,
    /// With --seeds, --times or --budget, begin no further run after a violation.
    #[arg(long)]
    pub(crate) until_failure: bool,
    /// Continue each run until its time limit, also after a violation.
    #[arg(long)]
    pub(crate) full_length: bool,
    /// Ignore the `[[known]]` entries of the system file.
    #[arg(long)]
    pub(crate) no_known: bool,
    /// How many runs execute at once [default: 1; for several systems, as many as the cores allow].
    ///
    /// Each has its own processes, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
    #[command(flatten)]
    pub(crate) kubernetes: KubernetesArguments,
}

/// The runs of one system in this shard.
type Runs<'a> = Box<dyn Iterator<Item = Result<Run, PlanError>> + Send + 'a>;

/// Describes the runs of one system.
struct Work {
    /// Their number. `None` if only the budget ends them.
    count: Option<u64>,
    /// The plan of the first seed.
    plan: Plan,
    /// The command for the runs of all shards.
    command: String,
}

struct Run {
    name: String,
    plan: Plan,
    /// The command that repeats the run.
    command: String,
}

/// What the runs of one system have shown besides their cases.
#[derive(Default)]
struct Results {
    highlights: Highlights,
    /// The time that the latest run has needed apart from its faults.
    overhead: Duration,
    wrong_plan: Option<PlanError>,
    /// The error in the system file that has ended the command.
    usage: Option<RunError>,
}

pub(crate) fn run(arguments: &TestArguments) -> Result<Exit, CommandError> {
    let budget = arguments.budget.start();
    let selecting = (&arguments.suite, &arguments.plan, arguments.shard.shard);
    let (selection, mut works) =
        Selection::new("test", Environment::Processes, selecting, |flags, shard| {
            planned(arguments, flags, shard).map(|(work, runs)| (work.plan.clone(), (work, runs)))
        })?;
    let has_many_seeds = arguments.seeds.is_some() || arguments.budget.is_set();
    selection.check_shard(has_many_seeds)?;
    for plan in selection.plans() {
        budget.check_run(plan).map_err(|reason| CommandError::usage(&reason))?;
        if arguments.pcap && plan.fabric != FabricKind::Tun {
            return Err(CommandError::usage(&"--pcap needs packets, which only `--fabric tun` has"));
        }
    }
    if arguments.pcap && rashomon_user_text::secrets::are_used() {
        return Err(CommandError::usage(
            &"--pcap would record the secrets of the system file, its settings or its login",
        ));
    }
    let mut driver = Driver::for_plans(Environment::Processes, selection.plans(), &arguments.output)?
        .with_jobs(arguments.jobs.map_or(selection.default_jobs(), usize::from));
    driver.shared.keep_packets = arguments.pcap;
    driver.shared.no_trace = arguments.no_trace;
    driver.shared.keep_data = arguments.keep_data;
    driver.shared.full_length = arguments.full_length;
    driver.shared.use_known = !arguments.no_known;
    driver.shared.keep_going = arguments.keep_going;
    driver.shared.selects_trials = true;
    driver.shared.budget = budget;
    let (work, runs) = &mut works[0];
    if work.count == Some(1)
        && !has_many_seeds
        && !selection.is_several()
        && let Some(run) = runs.next()
    {
        let run = run?;
        let outcome = driver.run(&run.plan, &run.command, progress::observer(&run.plan).as_mut());
        let name = format!("test {}", run.plan.system.name);
        return Ok(conclude_since(selection.baseline, outcome, &name, &arguments.output));
    }
    let (works, runs): (Vec<_>, Vec<_>) = works.into_iter().unzip();
    let count = works.iter().try_fold(0_u64, |sum, work| sum.checked_add(work.count?));
    let unfinished = selection.begin(&arguments.output)?;
    let command = ManyRuns { arguments, selection, driver, count };
    let results = command.execute(runs);
    command.conclude(&works, results, unfinished)
}

/// A command with several runs.
struct ManyRuns<'a> {
    arguments: &'a TestArguments,
    selection: Selection,
    driver: Driver,
    /// The number of runs of all systems. `None` if only the budget ends them.
    count: Option<u64>,
}

impl ManyRuns<'_> {
    /// Executes the runs that fit into the budget. The systems take turns.
    fn execute(&self, runs: Vec<Runs<'_>>) -> Vec<(Sweep, Results)> {
        let ManyRuns { arguments, selection, driver, count } = self;
        let view = progress::SuiteView::start("runs", *count, arguments.budget.budget);
        let all: Vec<Mutex<Results>> = runs.iter().map(|_| Mutex::default()).collect();
        let fitting = runs.into_iter().zip(&all).map(|(runs, results)| {
            runs.enumerate().map_while(move |(count, run)| {
                let run = run.map_err(|error| lock(results).wrong_plan = Some(error)).ok()?;
                let is_needed = count == 0 && !selection.is_several();
                (is_needed || driver.shared.budget.fits_run(&run.plan, lock(results).overhead)).then_some(run)
            })
        });
        let execute = |system, mut run: Run| {
            let name = selection.case_name(system, &run.name);
            let mut observer = view.observer(&name, &run.plan, driver.jobs());
            if selection.expected(&run.plan).is_some() && !arguments.full_length {
                run.command += " --full-length";
            }
            let settings = driver.settings(&run.plan, &run.command);
            let outcome = selection.run_live(&run.plan, settings, observer.as_mut(), &driver.interrupted);
            (run, outcome)
        };
        let record = |system, sweep: &mut Sweep, (run, outcome): (Run, Result<FinishedRun, RunError>)| {
            let name = selection.case_name(system, &run.name);
            match &outcome {
                Ok(outcome) if arguments.output.prints_each_run() => print(outcome),
                Ok(FinishedRun { verdict, folder, .. }) => {
                    view.print(format!("{name}: {}, {}", verdict.status, folder.path().display()));
                }
                Err(error) if selection.is_several() => view.print(format!("{name}: {error}")),
                Err(_) => {}
            }
            self.record(sweep, &mut lock(&all[system]), &run, outcome);
            view.count_case();
        };
        let sweeps =
            Sweep::run_in_turns(fitting.collect(), driver.jobs(), &driver.interrupted, execute, record);
        view.finish();
        sweeps.into_iter().zip(all.iter().map(|results| std::mem::take(&mut *lock(results)))).collect()
    }

    fn record(
        &self,
        sweep: &mut Sweep,
        results: &mut Results,
        run: &Run,
        outcome: Result<FinishedRun, RunError>,
    ) {
        let name = &run.name;
        match outcome {
            Ok(outcome) => {
                sweep.errors.extend(outcome.failure.as_ref().map(|error| format!("{name}: {error}")));
                sweep.cases.push(Case::new(name, &outcome.verdict));
                sweep.is_over |= self.arguments.until_failure && outcome.verdict.status == Status::Invalid;
                results.overhead = outcome.overhead();
                results.highlights.add(outcome);
            }
            // An error in the system file affects every seed, but not the other systems.
            Err(error)
                if error.is_usage()
                    && (sweep.cases.is_empty() || error.is_lasting() || self.selection.is_several()) =>
            {
                sweep.is_over |= sweep.cases.is_empty() || error.is_lasting();
                // The error must not hide a violation of an earlier seed.
                if self.selection.is_several()
                    || sweep.cases.iter().any(|case| case.status == Status::Invalid)
                {
                    sweep.cases.push(self.driver.not_started(
                        name,
                        &run.plan,
                        &run.command,
                        error.to_string(),
                    ));
                } else {
                    results.usage = Some(error);
                }
            }
            Err(error) => sweep.errors.push(format!("{name}: {error}")),
        }
    }

    /// Gives one verdict on all runs.
    fn conclude(
        &self,
        works: &[Work],
        results: Vec<(Sweep, Results)>,
        unfinished: Unfinished,
    ) -> Result<Exit, CommandError> {
        let ManyRuns { arguments, selection, driver, count } = self;
        let (mut parts, mut examples, mut failed) = (Vec::new(), Vec::new(), Exit::Valid);
        for (work, (mut sweep, results)) in works.iter().zip(results) {
            if let Some(error) = results.usage {
                unfinished.withdraw(&arguments.output);
                return Err(CommandError::usage(&error));
            }
            sweep.errors.extend(results.wrong_plan.map(|error| error.to_string()));
            if !sweep.errors.is_empty() {
                failed = Exit::Harness;
            }
            let info = driver.suite_info(&work.plan, &work.command);
            let required = driver.required_cases(&mut sweep, work.count);
            let mut part = sweep.into_suite("test", info, arguments.shard.shard, required);
            part.notes = results.highlights.notes;
            parts.push(part);
            examples.extend(results.highlights.example);
        }
        let times = arguments.times.map_or_default(|times| format!(" --times {times}"));
        let full_length = if arguments.full_length { " --full-length" } else { "" };
        let length = arguments.budget.flags_with(arguments.seeds);
        let flags = format!("{full_length}{}{times}{length}", trial_flags(arguments));
        let mut suite = selection.join(parts, &flags, driver);
        driver.add_budget_notes(&mut suite, *count);
        if arguments.until_failure && suite.status == Status::Valid {
            let tries = counted(suite.cases.len() as u64, "time", "times");
            let text = format!("tried {tries} without a violation; a rare failure may need more tries");
            suite.notes.insert(0, Note::new(NoteKind::Scope, text));
        }
        sort_by_finding(&suite, &mut examples, |run| run);
        Ok(conclude_suite(&suite, Some(unfinished), examples.first(), &arguments.output).max(failed))
    }
}

fn lock(results: &Mutex<Results>) -> MutexGuard<'_, Results> {
    results.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Plans the runs of the system that `flags` name.
fn planned(
    arguments: &TestArguments,
    flags: PlanArguments,
    shard: Shard,
) -> Result<(Work, Runs<'_>), PlanError> {
    let full_length = if arguments.full_length { " --full-length" } else { "" };
    if let Some(schedule) = plan::read_schedule(&flags, arguments.seeds.is_some())? {
        let mut plan = select_trials(scheduled(&schedule), &arguments.only)?;
        plan.fabric = flags.fields.fabric.unwrap_or(plan.fabric);
        plan.clocks.stretch = flags.fields.stretch || plan::stretches_by_default();
        let command = plan::command_as_given("test", &plan, &flags) + full_length;
        return Ok(repeated(arguments, plan, &command, shard));
    }
    let replay = arguments.replay.as_deref();
    let request = PlanRequest::read(&flags, replay, Environment::Processes)?;
    let replay =
        replay.map(|run| format!(" --replay {}", plan::quoted(&plan::resolved(run).to_string_lossy())));
    let first_seed = request.seed();
    let plan_of = move |seed| select_trials(request.plan(None, seed)?, &arguments.only);
    let command = move |plan: &Plan| {
        plan::command("test", plan, &flags) + replay.as_deref().unwrap_or_default() + full_length
    };
    let has_many_seeds = arguments.seeds.is_some() || arguments.budget.is_set() && arguments.times.is_none();
    if !has_many_seeds {
        let plan = plan_of(first_seed.unwrap_or_else(plan::fresh_seed))?;
        let command = command(&plan);
        return Ok(repeated(arguments, plan, &command, shard));
    }
    let first = first_seed.unwrap_or(0);
    let plan = plan_of(first)?;
    let all = command(&plan) + &trial_flags(arguments) + &arguments.budget.flags_with(arguments.seeds);
    let run = move |position| {
        let plan = plan_of(first.saturating_add(position))?;
        Ok(Run { name: seed_name(plan.seed.0), command: command(&plan), plan })
    };
    let runs = Box::new(shard.positions(arguments.seeds.unwrap_or(u64::MAX)).map(run));
    Ok((Work { count: arguments.seeds.map(|seeds| shard.count(seeds)), command: all, plan }, runs))
}

/// Formats the flags that select trials and runs, for the command of all runs. The command of a single run
/// does not need this, because each run adds the flags for its own trials.
fn trial_flags(arguments: &TestArguments) -> String {
    let only = arguments.only.iter().map(|name| format!(" --only {}", plan::quoted(name)));
    only.chain(arguments.keep_going.then(|| " --keep-going".to_owned()))
        .chain(arguments.until_failure.then(|| " --until-failure".to_owned()))
        .collect()
}

/// Plans runs of the same plan and seed: `--times` many, or else as many as fit into `--budget`, or one.
fn repeated(arguments: &TestArguments, plan: Plan, command: &str, shard: Shard) -> (Work, Runs<'static>) {
    let count = arguments.times.or((!arguments.budget.is_set()).then_some(shard.count(1)));
    let times = count.map_or_default(|times| format!(" --times {times}"));
    let all = format!("{command}{}{times}{}", trial_flags(arguments), arguments.budget.flags_with(None));
    let total = count.map_or_default(|times| format!(" of {times}"));
    let first = plan.clone();
    let command = command.to_owned();
    let run = move |number| {
        let seed = seed_name(plan.seed.0);
        let name = if count == Some(1) { seed } else { format!("{seed}, run {number}{total}") };
        Ok(Run { name, plan: plan.clone(), command: command.clone() })
    };
    (Work { count, command: all, plan: first }, Box::new((1..=count.unwrap_or(u64::MAX)).map(run)))
}

/// Converts a shrunk simulation into a plan for real processes, which injects the same faults at the recorded
/// times. Prints which parts of the simulation cannot be repeated.
fn scheduled(schedule: &Schedule) -> Plan {
    errln!("Injecting {} at the recorded times.", counted(schedule.faults().len() as u64, "fault", "faults"));
    errln!(
        "  Not repeated, since only virtual time can: {}, the fates of {}, and all latencies.\n  \
         Clients send {} requests a second, as in the run that was shrunk.",
        counted(schedule.ops.len() as u64, "operation", "operations"),
        counted(schedule.messages.len() as u64, "message", "messages"),
        schedule.plan.rate,
    );
    schedule.live()
}
