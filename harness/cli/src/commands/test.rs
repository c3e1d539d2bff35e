//! `rashomon test`: runs a plan against real processes.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Args;
use rashomon_core::{FabricKind, Shown};
use rashomon_plan::{Environment, Mode, Plan, PlanError};
use rashomon_results::{Case, CommandLine, Note, NoteKind, RunFolder, Status, StoreError, Suite, counted};
use rashomon_run::{FinishedRun, RunError, TimeBudget};
use rashomon_search::sweep::{FailedStart, Stop, Sweep, Turn, seed_name};

use crate::driver::Driver;
use crate::exit::{CommandError, Exit, fail};
use crate::input::flags::{BudgetArguments, PlanArguments, ShardArguments};
use crate::kubernetes::KubernetesArguments;
use crate::output::flags::OutputArguments;
use crate::output::progress;
use crate::output::results::{
    Highlights, Unfinished, conclude_since, conclude_suite, print, sort_by_finding,
};
use crate::selection::{Member, Selection, SeriesFlags, SuiteArguments, Verb};

/// Run a system as real processes under faults, and check what its clients saw.
///
/// Each workload that your system file lists gets a run of its own, and all get one verdict.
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
    /// Only `maelstrom test` has flags for this.
    #[arg(skip)]
    pub(crate) shown: Shown,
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
    let own = CommandLine::default()
        .with_switch("--full-length", arguments.full_length)
        .with_each("--only", &arguments.only)
        .with_switch("--keep-going", arguments.keep_going)
        .with_switch("--until-failure", arguments.until_failure);
    let selection = Selection::new(SeriesFlags {
        verb: Verb::Test,
        mode: Mode::Test,
        plan: &arguments.plan,
        suite: &arguments.suite,
        budget: &arguments.budget,
        seeds: arguments.seeds,
        times: arguments.times,
        shard: arguments.shard.shard,
        replay: arguments.replay.as_deref(),
        only: &arguments.only,
        fresh_seed: crate::input::plan::fresh_seed(),
        own,
    })?;
    for plan in selection.plans() {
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
    driver.shared.shown = arguments.shown;
    driver.shared.keep_data = arguments.keep_data;
    driver.shared.full_length = arguments.full_length;
    driver.shared.use_known = !arguments.no_known;
    driver.shared.keep_going = arguments.keep_going;
    driver.shared.selects_trials = true;
    driver.shared.budget = budget;
    let is_single_run = selection.runs() == Some(1)
        && arguments.seeds.is_none()
        && !arguments.budget.is_set()
        && !selection.is_several();
    // A suite has this note itself.
    driver.shared.notes.extend(selection.untested_workloads().filter(|_| is_single_run));
    let test = Test { arguments, selection, driver };
    test.check_budget().map_err(|reason| CommandError::usage(&reason))?;
    let Test { selection, driver, .. } = &test;
    if is_single_run {
        let plan = &selection.members[0].first;
        // The lines of nodes and of the network would break up the live view.
        let observer = if arguments.shown == Shown::default() { progress::observer } else { progress::log };
        let outcome = driver.run(plan, &test.command(0, plan), observer(plan).as_mut());
        let name = format!("test {}", plan.system.name);
        return Ok(conclude_since(selection.baseline.clone(), outcome, &name, &arguments.output));
    }
    let unfinished = selection.begin(&arguments.output)?;
    test.conclude(test.execute(), unfinished)
}

/// The runs of the command.
struct Test<'a> {
    arguments: &'a TestArguments,
    selection: Selection<'a>,
    driver: Driver,
}

impl Test<'_> {
    /// The command that repeats one run. That run adds the flags for its own trials.
    fn command(&self, member: usize, plan: &Plan) -> CommandLine {
        let Test { arguments, selection, .. } = self;
        let is_full = arguments.full_length || selection.expected(plan).is_some();
        selection.members[member].command(&selection.flags, plan).with_switch("--full-length", is_full)
    }

    /// The member that a run belongs to. The campaign takes each member for a system.
    fn member(&self, turn: Turn) -> &Member {
        &self.selection.members[turn.system]
    }

    /// The name of a run among those of its system.
    fn name(&self, turn: Turn) -> String {
        let member @ Member { seeds, .. } = self.member(turn);
        let name =
            member.workload().map_or_default(|workload| format!("{workload} ")) + &seed_name(turn.seed);
        if !seeds.repeats || seeds.count == Some(1) {
            return name;
        }
        format!(
            "{name}, run {}{}",
            turn.number + 1,
            seeds.count.map_or_default(|times| format!(" of {times}"))
        )
    }

    /// The time for the first run of a member. If several workloads run, each gets an equal share of what is
    /// left, since the trials of one run could fill the whole budget.
    fn budget_of_first_run(&self, member: usize) -> TimeBudget {
        let Test { selection, driver, .. } = self;
        let waiting = selection.members[member..].iter().filter(|member| member.seeds.runs() != Some(0));
        let turns = u32::try_from(waiting.count().div_ceil(driver.jobs())).unwrap_or(u32::MAX);
        match driver.shared.budget.left() {
            Some(left) if turns > 1 && selection.has_several_workloads() => TimeBudget::start(left / turns),
            Some(_) | None => driver.shared.budget.clone(),
        }
    }

    /// Refuses a budget that is too short for the first run of some member.
    fn check_budget(&self) -> Result<(), String> {
        let (selection, share) = (&self.selection, self.budget_of_first_run(0));
        let each = format!(", for each of {} workloads", selection.members.len());
        let each = if selection.has_several_workloads() { &each } else { "" };
        selection.plans().try_for_each(|plan| share.check_run(plan)).map_err(|reason| reason + each)
    }

    /// Whether a system gets no further run, of any workload.
    fn has_ended(&self, results: &Results) -> bool {
        results.usage.is_some() || self.arguments.until_failure && results.highlights.example.is_some()
    }

    /// Executes the runs that fit into the budget. Returns the results of each system.
    fn execute(&self) -> Vec<(Sweep, Results)> {
        let Test { arguments, selection, driver } = self;
        let view = progress::SuiteView::start("runs", selection.runs(), arguments.budget.budget);
        let systems = || selection.members.chunk_by(|one, next| one.system == next.system);
        let all: Vec<Mutex<Results>> = systems().map(|_| Mutex::default()).collect();
        let results_of = |turn: Turn| lock(&all[self.member(turn).system]);
        let begin = |turn: Turn| {
            let plan = self.member(turn).plan(&selection.flags, turn);
            let results = &mut results_of(turn);
            let plan = plan.map_err(|error| results.wrong_plan = Some(error)).ok()?;
            let is_needed = turn.number == 0 && !selection.is_several();
            let has_time = is_needed || driver.shared.budget.fits_run(&plan, results.overhead);
            (has_time && !self.has_ended(results)).then_some(plan)
        };
        let case_name = |turn: Turn| selection.case_name(self.member(turn).system, &self.name(turn));
        let execute = |turn: Turn, plan: Plan| {
            let mut observer = view.observer(&case_name(turn), &plan, driver.jobs());
            let mut settings = driver.settings(&plan, &self.command(turn.system, &plan));
            if turn.number == 0 {
                settings.budget = self.budget_of_first_run(turn.system);
            }
            (selection.run_live(&plan, settings, observer.as_mut(), &driver.interrupted), plan)
        };
        let stop = if arguments.until_failure { Stop::AtViolation } else { Stop::Never };
        let sweeps =
            driver.campaign(selection.seeds(), stop).run(begin, execute, |turn, sweep, (outcome, plan)| {
                let name = case_name(turn);
                match &outcome {
                    Ok(outcome) if arguments.output.prints_each_run() => print(outcome),
                    Ok(FinishedRun { verdict, folder, .. }) => {
                        view.print(format!("{name}: {}, {}", verdict.status, folder.path().display()));
                    }
                    Err(error) if selection.is_several() => view.print(format!("{name}: {error}")),
                    Err(_) => {}
                }
                self.record(sweep, &mut results_of(turn), turn, &plan, outcome);
                view.count_case();
            });
        view.finish();
        let mut sweeps = sweeps.into_iter();
        let of_system = |(members, results): (&[Member], &Mutex<Results>)| {
            let results = std::mem::take(&mut *lock(results));
            let mut sweep =
                sweeps.by_ref().take(members.len()).reduce(Sweep::join).expect("a system has a member");
            sweep.is_over |= self.has_ended(&results);
            (sweep, results)
        };
        systems().zip(&all).map(of_system).collect()
    }

    fn record(
        &self,
        sweep: &mut Sweep,
        results: &mut Results,
        turn: Turn,
        plan: &Plan,
        outcome: Result<FinishedRun, RunError>,
    ) {
        let name = &self.name(turn);
        match outcome {
            Ok(outcome) => {
                sweep.errors.extend(outcome.failure.as_ref().map(|error| format!("{name}: {error}")));
                sweep.cases.push(Case::new(name, &outcome.verdict));
                results.overhead = outcome.overhead();
                results.highlights.add(outcome);
            }
            Err(error) => match (sweep.observe_failed_start(&error), self.selection.is_several()) {
                (FailedStart::Harness, _) | (FailedStart::Chance, false) => {
                    sweep.errors.push(format!("{name}: {error}"));
                }
                (FailedStart::Description, false) if results.highlights.example.is_none() => {
                    results.usage = Some(error);
                }
                // The error must not hide the other systems, or a violation of an earlier seed or workload.
                (FailedStart::Description | FailedStart::Chance, _) => {
                    let command = self.command(turn.system, plan);
                    sweep.cases.push(self.driver.not_started(name, plan, &command, error.to_string()));
                }
            },
        }
    }

    /// Gives one verdict on all runs.
    fn conclude(&self, results: Vec<(Sweep, Results)>, unfinished: Unfinished) -> Result<Exit, CommandError> {
        let Test { arguments, selection, driver } = self;
        let (mut parts, mut examples, mut failed) = (Vec::new(), Vec::new(), Exit::Valid);
        for (system, (mut sweep, results)) in results.into_iter().enumerate() {
            if let Some(error) = results.usage {
                unfinished.withdraw(&arguments.output);
                return Err(CommandError::usage(&error));
            }
            sweep.errors.extend(results.wrong_plan.map(|error| error.to_string()));
            if !sweep.errors.is_empty() {
                failed = Exit::Harness;
            }
            let mut part = sweep.into_suite("test", selection.info(system, driver), arguments.shard.shard);
            part.notes = results.highlights.notes;
            // A run may have exceeded only its share of the budget.
            part.notes.retain(|note| {
                note.kind != NoteKind::Budget || driver.shared.budget.seconds_over().is_some()
            });
            parts.push(part);
            examples.extend(results.highlights.example);
        }
        let mut suite = selection.join(parts, driver);
        if arguments.until_failure && suite.status == Status::Valid {
            let tries = counted(suite.cases.len() as u64, "time", "times");
            let text = format!("tried {tries} without a violation; a rare failure may need more tries");
            suite.notes.insert(0, Note::new(NoteKind::Scope, text));
        }
        suite.notes.extend(selection.untested_workloads());
        sort_by_finding(&suite, &mut examples, |run| run);
        if let Err(error) = link_worst_run(&suite, examples.first()) {
            failed = fail(Exit::Harness, &error);
        }
        Ok(conclude_suite(&suite, Some(unfinished), examples.first(), &arguments.output).max(failed))
    }
}

/// Points `latest` to the run whose violation is shown, or else to the first one without a verdict.
fn link_worst_run(suite: &Suite, example: Option<&FinishedRun>) -> Result<(), StoreError> {
    if let Some(run) = example {
        return run.folder.make_latest();
    }
    let mut unknown = suite.cases.iter().filter(|case| case.status == Status::Unknown);
    let run = unknown.find_map(|case| case.info.run.as_deref());
    run.map_or(Ok(()), |run| RunFolder::open(Path::new(run))?.make_latest())
}

fn lock(results: &Mutex<Results>) -> MutexGuard<'_, Results> {
    results.lock().unwrap_or_else(PoisonError::into_inner)
}
