//! Searches each column of a comparison for bugs, as `sim` or `explore` would.
//!
//! A search keeps what defines the system of its column: its options, its bugs, and the size and the workload
//! that the user has named. It draws its own load and faults, within the promises of the system.

use std::time::Duration;

use rashomon_core::generator::MixOption;
use rashomon_core::{RuledOut, Value};
use rashomon_plan::{Mode, Plan, PlanError, PlanFile};
use rashomon_results::comparison::{Condition, Search};
use rashomon_results::{CommandLine, Shard, Status};
use rashomon_run::progress::NoObserver;
use rashomon_run::{Experience, FinishedRun, RunError, SearchRun, Settings};
use rashomon_search::sweep::{Exploration, PlanRunner, SeedRun, Stop, Sweep, Turn};

use super::columns::Column;
use super::design::Planned;
use super::flags::CompareArguments;
use super::wrong;
use crate::driver::Driver;
use crate::input::flags::{BudgetArguments, PlanArguments};
use crate::output::progress;
use crate::selection::{
    Member, SeriesFlags, SuiteArguments, Verb, anomalies_by_design, continue_in_real_time, run_expecting,
};

/// Without `--search`, a simulation has a fixed number of seeds, so that its result repeats.
const SIMULATED_SEEDS: u64 = 200;
const REAL_TIME: Duration = Duration::from_mins(1);

/// The searches of all columns.
pub(super) struct Searches<'a> {
    verb: Verb,
    suite: SuiteArguments,
    budget: BudgetArguments,
    /// A measured run of each column, with its search.
    columns: Vec<(&'a Planned, Member)>,
}

impl<'a> Searches<'a> {
    /// Plans the searches. `measured` begins with a run of each column.
    pub(super) fn new(
        arguments: &CompareArguments,
        measured: &'a [Planned],
    ) -> Result<Searches<'a>, PlanError> {
        let time = arguments.search.or((!arguments.sim).then_some(REAL_TIME));
        let mut searches = Searches {
            verb: if arguments.sim { Verb::Sim } else { Verb::Explore },
            suite: SuiteArguments::default(),
            budget: BudgetArguments { budget: time },
            columns: Vec::new(),
        };
        if time == Some(Duration::ZERO) {
            return Ok(searches);
        }
        for (column, planned) in Column::all(arguments)?.iter().zip(measured) {
            let flags = flags_of_search(arguments, column, &planned.plan)?;
            let refuse = |reason: String| {
                wrong(
                    "--search",
                    format!("{} cannot be searched: {reason}; 0s turns the search off", column.system),
                )
            };
            let member = Member::new(&searches.series(&flags), flags.clone(), Shard::WHOLE);
            let member = member.map_err(|error| refuse(error.to_string()))?;
            if arguments.search.is_some() && !arguments.sim {
                searches.budget.start().check_run(&member.first).map_err(refuse)?;
            }
            searches.columns.push((planned, member));
        }
        Ok(searches)
    }

    fn series<'s>(&'s self, plan: &'s PlanArguments) -> SeriesFlags<'s> {
        SeriesFlags {
            verb: self.verb,
            mode: if self.verb == Verb::Sim { Mode::Sweep } else { Mode::Search },
            plan,
            suite: &self.suite,
            budget: &self.budget,
            seeds: (!self.budget.is_set()).then_some(SIMULATED_SEEDS),
            times: None,
            shard: Shard::WHOLE,
            replay: None,
            only: &[],
            fresh_seed: crate::input::plan::fresh_seed(),
            own: CommandLine::default(),
        }
    }

    /// The first plan of each search.
    pub(super) fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.columns.iter().map(|(_, member)| &member.first)
    }

    /// Searches one column after the other. After Ctrl-C, the remaining ones are unknown.
    pub(super) fn run(&self, driver: &Driver, subject: impl Fn(&Condition) -> String) -> Vec<Search> {
        let bar = progress::counter(self.columns.len() as u64, "{spinner} {pos}/{len} searches  {elapsed}");
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let search = |(Planned { condition, plan, .. }, member): &(&Planned, Member)| {
            let jobs = if self.verb == Verb::Sim { cores } else { 1 };
            let column = ColumnSearch {
                member,
                series: self.series(&member.flags),
                driver: driver.part(self.budget.start(), jobs),
            };
            let mut sweep = if self.verb == Verb::Sim {
                column.simulate()
            } else {
                let time = self.budget.text().unwrap_or_default();
                bar.suspend(|| errln!("searching {} for bugs, for {time}", subject(condition)));
                column.explore(cores)
            };
            sweep.required = sweep.required.max(1);
            let info = column.driver.suite_info(&member.first, &member.command_of_all(&column.series));
            bar.inc(1);
            Search::new(
                condition,
                rules_out_progress(plan),
                &sweep.into_suite(self.verb.name(), info, Shard::WHOLE),
            )
        };
        let searches = self.columns.iter().map(search).collect();
        bar.finish_and_clear();
        searches
    }
}

/// The flags of `sim` or `explore` for the system of a column. `measured` is a plan of its measurements.
fn flags_of_search(
    arguments: &CompareArguments,
    column: &Column,
    measured: &Plan,
) -> Result<PlanArguments, PlanError> {
    let given = column.flags.fields.clone();
    let mut flags = PlanArguments {
        fields: PlanFile {
            system: given.system,
            nodes: given.nodes,
            workload: given.workload,
            input: given.input,
            isolation: given.isolation,
            black_box: given.black_box,
            stretch: given.stretch,
            seed: given.seed,
            fabric: given.fabric,
            disk: arguments.plan.fields.disk,
            bugs: measured.bugs.iter().map(ToString::to_string).collect(),
            ..PlanFile::default()
        },
        set: Vec::new(),
        // A cluster that outlives the run gets only the faults that its owner has named.
        nemesis: column.flags.nemesis.clone().filter(|_| measured.is_exclusive()),
        nemesis_interval: None,
        plan: None,
    };
    if let Some(path) = &column.flags.plan {
        let (written, _) = rashomon_plan::read_with_names(path.as_ref())?;
        flags.fields.nodes = flags.fields.nodes.or(written.nodes);
        flags.fields.workload = flags.fields.workload.or(written.workload);
        let file = measured.to_file();
        let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let options = file.options.into_iter().map(|(name, value)| (name, text(value)));
        flags.set.extend(options.chain(file.settings).map(|(name, value)| format!("{name}={value}")));
        flags.fields.isolation = file.isolation;
    }
    // The options of a workload are its load, which the search draws. Only deletes add a kind of request.
    flags.set.extend(column.flags.set.iter().filter(|text| !text.starts_with("workload.")).cloned());
    if rules_out_progress(measured) {
        flags.set.clear();
    }
    if let Some(percent) = measured.mix.get(MixOption::Deletes) {
        flags.set.push(format!("workload.deletes={percent}%"));
        flags.fields.workload = Some(measured.workload.clone());
    }
    Ok(flags)
}

/// Whether the options of a plan are beyond the promises of its system.
fn rules_out_progress(plan: &Plan) -> bool {
    plan.system.ruled_out.iter().any(|(what, _)| *what == RuledOut::Progress)
}

/// The search of one column.
struct ColumnSearch<'a> {
    member: &'a Member,
    series: SeriesFlags<'a>,
    driver: Driver,
}

impl ColumnSearch<'_> {
    /// Simulates seeds in memory, and writes the folder of the first invalid one.
    fn simulate(&self) -> Sweep {
        let ColumnSearch { member, series, driver } = self;
        let plan_of =
            |turn: Turn| member.plan(series, turn).expect("what is right for one seed is right for all");
        let begin = |turn: Turn| {
            (turn.number == 0 || driver.shared.budget.left() != Some(Duration::ZERO)).then_some(())
        };
        let execute = |turn: Turn, ()| {
            let plan = plan_of(turn);
            let (settings, expected) =
                (driver.settings(&plan, &member.command(series, &plan)), anomalies_by_design(&plan));
            let run = SeedRun::new(plan, settings, false);
            if let Some(expected) = expected { run.expecting(expected).case } else { run.case }
        };
        let mut violations: Vec<(Turn, usize)> = Vec::new();
        let mut sweeps = driver.campaign(vec![member.seeds], Stop::AtViolation).run(
            begin,
            execute,
            |turn, sweep, case| {
                violations.extend((case.status == Status::Invalid).then_some((turn, sweep.cases.len())));
                sweep.cases.push(case);
            },
        );
        let mut sweep = sweeps.remove(0);
        if let Some((turn, position)) = violations.into_iter().min_by_key(|(turn, _)| turn.seed) {
            let plan = plan_of(turn);
            match driver.run(&plan, &member.command(series, &plan), &mut NoObserver) {
                Ok(run) => sweep.cases[position].info.run = run.verdict.info.run,
                Err(error) => sweep.errors.push(error.to_string()),
            }
        }
        sweep
    }

    fn explore(&self, cores: usize) -> Sweep {
        let log = |text: &str| errln!("  {text}");
        let simulated = self.member.search_in_virtual_time(&self.driver, cores, Stop::AtViolation, &log);
        continue_in_real_time(simulated.sweep, || self.explore_in_real_time())
    }

    fn explore_in_real_time(&self) -> Sweep {
        let ColumnSearch { member, series, driver } = self;
        let exploration = Exploration {
            runner: self,
            campaign: driver.campaign(vec![member.seeds], Stop::AtViolation),
            capacity: None,
            experience: Experience::default(),
        };
        let plans = |turn: Turn| member.plan(series, turn).map_err(|error| error.to_string());
        let (mut sweep, error) = exploration.run(&member.first, plans, |_| {});
        sweep.errors.extend(error.map(|error| error.text));
        sweep
    }
}

impl PlanRunner for ColumnSearch<'_> {
    fn run(&self, plan: &Plan, link: &SearchRun) -> Result<FinishedRun, RunError> {
        let command = self.member.command_of_search_run(plan);
        let settings = Settings { search: Some(link.clone()), ..self.driver.settings(plan, &command) };
        run_expecting(plan, settings, anomalies_by_design(plan), &mut NoObserver, &self.driver.interrupted)
    }

    fn log(&self, _plan: &Plan, _text: &str) {}
}
