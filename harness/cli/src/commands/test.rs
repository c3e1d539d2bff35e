//! `rashomon test`: runs a plan against real processes.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use rashomon_core::FabricKind;
use rashomon_nemesis::select_trials;
use rashomon_plan::{Environment, Plan, PlanError, Schedule};
use rashomon_results::{Case, Note, NoteKind, Status, counted};
use rashomon_run::progress::Observer;
use rashomon_search::sweep::{Sweep, seed_name};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit};
use crate::input::flags::{BudgetArguments, PlanArguments, ShardArguments};
use crate::input::plan::{self, PlanRequest};
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{Highlights, conclude, conclude_suite, print};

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
  rashomon test raft --seeds 20 --jobs 2
  rashomon test raft --seeds 20 --shard 1/4 --junit junit.xml
  rashomon test --plan runs/latest/plan.json
  rashomon test --replay runs/latest --times 5
  rashomon test --plan runs/latest/shrunk.json --times 10")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct TestArguments {
    #[command(flatten)]
    pub(crate) plan: PlanArguments,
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
    /// How many runs execute at once. Each has its own processes, and they compete for the cores.
    #[arg(long, short = 'j', value_name = "J", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    #[command(flatten)]
    pub(crate) shard: ShardArguments,
    #[command(flatten)]
    pub(crate) output: OutputArguments,
    #[command(flatten)]
    pub(crate) kubernetes: KubernetesArguments,
}

/// The runs that the arguments request.
struct Work<'a> {
    /// The runs of this shard.
    runs: Box<dyn Iterator<Item = Result<Run, PlanError>> + Send + 'a>,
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

pub(crate) fn run(arguments: &TestArguments) -> Result<Exit, CommandError> {
    let budget = arguments.budget.start();
    let mut work = planned(arguments)?;
    budget.check_run(&work.plan).map_err(|reason| CommandError::usage(&reason))?;
    if arguments.pcap && work.plan.fabric != FabricKind::Tun {
        return Err(CommandError::usage(&"--pcap needs packets, which only `--fabric tun` has"));
    }
    if arguments.pcap && rashomon_system_file::secrets::exist() {
        return Err(CommandError::usage(
            &"--pcap would record the secrets that the system file takes from {env.NAME} or from a login",
        ));
    }
    let mut driver = Driver::for_plan(Environment::Processes, &work.plan, &arguments.output)?
        .with_jobs(arguments.jobs.into());
    driver.shared.keep_packets = arguments.pcap;
    driver.shared.no_trace = arguments.no_trace;
    driver.shared.keep_data = arguments.keep_data;
    driver.shared.full_length = arguments.full_length;
    driver.shared.use_known = !arguments.no_known;
    driver.shared.keep_going = arguments.keep_going;
    driver.shared.selects_trials = true;
    driver.shared.budget = budget;
    if work.count == Some(1)
        && arguments.seeds.is_none()
        && !arguments.budget.is_set()
        && let Some(run) = work.runs.next()
    {
        let run = run?;
        let outcome = driver.run(&run.plan, &run.command, progress::observer(&run.plan).as_mut());
        return Ok(conclude(outcome, &format!("test {}", run.plan.system.name), &arguments.output));
    }
    many(arguments, work, &driver)
}

/// Executes the runs that fit into the budget, and gives one verdict on all of them.
fn many(arguments: &TestArguments, work: Work<'_>, driver: &Driver) -> Result<Exit, CommandError> {
    // With one job, each run shows its own progress line.
    let bar = match (driver.jobs(), work.count) {
        (1, _) => ProgressBar::hidden(),
        (_, Some(count)) => progress::counter(count, "{spinner} {pos}/{len} runs  {elapsed}"),
        (_, None) => progress::spinner("{spinner} {pos} runs  {elapsed}"),
    };
    let mut usage = None;
    let mut highlights = Highlights::default();
    let mut wrong_plan = None;
    let latest_overhead = Mutex::new(Duration::ZERO);
    let overhead = || latest_overhead.lock().unwrap_or_else(PoisonError::into_inner);
    let execute = |run: Run| {
        let mut observer: Box<dyn Observer> = if driver.jobs() == 1 {
            progress::observer(&run.plan)
        } else {
            Box::new(progress::TrialLines::new(&bar, || Some(run.name.clone())))
        };
        (run.name.clone(), driver.run(&run.plan, &run.command, observer.as_mut()))
    };
    let runs = work.runs.enumerate().map_while(|(count, run)| {
        let run = run.map_err(|error| wrong_plan = Some(error)).ok()?;
        (count == 0 || driver.shared.budget.fits_run(&run.plan, *overhead())).then_some(run)
    });
    let runs = runs.fuse();
    let mut sweep =
        Sweep::run(runs, driver.jobs(), &driver.interrupted, execute, |sweep, (name, outcome)| {
            match outcome {
                Ok(outcome) => {
                    sweep.errors.extend(outcome.failure.as_ref().map(|error| format!("{name}: {error}")));
                    if arguments.output.prints_each_run() {
                        print(&outcome);
                    } else {
                        bar.suspend(|| {
                            errln!("{name}: {}, {}", outcome.verdict.status, outcome.folder.path().display());
                        });
                    }
                    sweep.cases.push(Case::new(&name, &outcome.verdict));
                    sweep.is_over |= arguments.until_failure && outcome.verdict.status == Status::Invalid;
                    *overhead() = outcome.overhead();
                    highlights.add(outcome);
                }
                // An error in the system file affects every seed.
                Err(error) if error.is_usage() && sweep.cases.is_empty() => {
                    usage = Some(error);
                    sweep.is_over = true;
                }
                Err(error) => sweep.errors.push(format!("{name}: {error}")),
            }
            bar.inc(1);
        });
    bar.finish_and_clear();
    if let Some(error) = usage {
        return Err(CommandError::usage(&error));
    }
    sweep.errors.extend(wrong_plan.map(|error| error.to_string()));
    let failed = if sweep.errors.is_empty() { Exit::Valid } else { Exit::Harness };
    let info = driver.suite_info(&work.plan, &work.command);
    let required = driver.required_cases(&mut sweep, work.count);
    let mut suite = sweep.into_suite("test", info, arguments.shard.shard, required);
    suite.notes = highlights.notes;
    driver.add_budget_notes(&mut suite, work.count);
    if arguments.until_failure && suite.status == Status::Valid {
        let tries = counted(suite.cases.len() as u64, "time", "times");
        let text = format!("tried {tries} without a violation; a rare failure may need more tries");
        suite.notes.insert(0, Note::new(NoteKind::Scope, text));
    }
    Ok(conclude_suite(&suite, highlights.example.as_ref(), &arguments.output).max(failed))
}

fn planned(arguments: &TestArguments) -> Result<Work<'_>, PlanError> {
    let flags = &arguments.plan;
    let full_length = if arguments.full_length { " --full-length" } else { "" };
    if let Some(schedule) = plan::read_schedule(flags, arguments.seeds.is_some())? {
        let mut plan = select_trials(scheduled(&schedule), &arguments.only)?;
        plan.fabric = flags.fields.fabric.unwrap_or(plan.fabric);
        plan.clocks.stretch = flags.fields.stretch || plan::stretches_by_default();
        let command = plan::command_as_given("test", &plan, flags) + full_length;
        return Ok(repeated(arguments, plan, &command));
    }
    let replay = arguments.replay.as_deref();
    let request = PlanRequest::read(flags, replay, Environment::Processes)?;
    let replay =
        replay.map(|run| format!(" --replay {}", plan::quoted(&plan::resolved(run).to_string_lossy())));
    let first_seed = request.seed();
    let plan_of = move |seed| select_trials(request.plan(None, seed)?, &arguments.only);
    let command = move |plan: &Plan| {
        plan::command("test", plan, flags) + replay.as_deref().unwrap_or_default() + full_length
    };
    let has_many_seeds = arguments.seeds.is_some() || arguments.budget.is_set() && arguments.times.is_none();
    if !has_many_seeds {
        let plan = plan_of(first_seed.unwrap_or_else(plan::fresh_seed))?;
        let command = command(&plan);
        return Ok(repeated(arguments, plan, &command));
    }
    let first = first_seed.unwrap_or(0);
    let plan = plan_of(first)?;
    let all = command(&plan) + &trial_flags(arguments) + &arguments.budget.flags_with(arguments.seeds);
    let run = move |position| {
        let plan = plan_of(first.saturating_add(position))?;
        Ok(Run { name: seed_name(plan.seed.0), command: command(&plan), plan })
    };
    let shard = arguments.shard.shard;
    let runs = Box::new(shard.positions(arguments.seeds.unwrap_or(u64::MAX)).map(run));
    Ok(Work { runs, count: arguments.seeds.map(|seeds| shard.count(seeds)), command: all, plan })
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
fn repeated(arguments: &TestArguments, plan: Plan, command: &str) -> Work<'static> {
    let count = arguments.times.or((!arguments.budget.is_set()).then_some(1));
    let times = count.map(|times| format!(" --times {times}")).unwrap_or_default();
    let all = format!("{command}{}{times}{}", trial_flags(arguments), arguments.budget.flags_with(None));
    let total = count.map(|times| format!(" of {times}")).unwrap_or_default();
    let first = plan.clone();
    let command = command.to_owned();
    let run = move |number| {
        let name = format!("{}, run {number}{total}", seed_name(plan.seed.0));
        Ok(Run { name, plan: plan.clone(), command: command.clone() })
    };
    Work { runs: Box::new((1..=count.unwrap_or(u64::MAX)).map(run)), count, command: all, plan: first }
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
