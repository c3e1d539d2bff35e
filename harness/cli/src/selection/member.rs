//! The runs of one system: their seeds, their plans, and the commands that repeat them.

use std::path::Path;

use rashomon_nemesis::select_trials;
use rashomon_plan::{Environment, Mode, Plan, PlanError, Request, Schedule};
use rashomon_results::{CommandLine, Shard, counted};
use rashomon_search::sweep::{Seeds, Turn, workload_order};

use super::SuiteArguments;
use crate::input::flags::{BudgetArguments, PlanArguments};
use crate::input::plan;

/// The commands that run a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Test,
    Explore,
    Sim,
}

impl Verb {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Verb::Test => "test",
            Verb::Explore => "explore",
            Verb::Sim => "sim",
        }
    }

    pub(crate) fn environment(self) -> Environment {
        if self == Verb::Sim { Environment::Simulation } else { Environment::Processes }
    }
}

/// What the flags of a command say about its series.
pub(crate) struct SeriesFlags<'a> {
    pub(crate) verb: Verb,
    pub(crate) mode: Mode,
    pub(crate) plan: &'a PlanArguments,
    pub(crate) suite: &'a SuiteArguments,
    pub(crate) budget: &'a BudgetArguments,
    pub(crate) seeds: Option<u64>,
    pub(crate) times: Option<u64>,
    pub(crate) shard: Shard,
    pub(crate) replay: Option<&'a Path>,
    pub(crate) only: &'a [String],
    /// The command's own flags that the command of all runs needs.
    pub(crate) own: CommandLine,
}

impl SeriesFlags<'_> {
    /// Whether each system gets different seeds, as far as there is time.
    pub(crate) fn has_many_seeds(&self) -> bool {
        self.seeds.is_some() || self.budget.is_set() && self.times.is_none()
    }

    /// Completes the command of one run to that of all.
    pub(super) fn of_all_runs(&self, command: CommandLine) -> CommandLine {
        let length = CommandLine::default().with_each("--times", self.times);
        let length = length.with_each("--budget", self.budget.text()).with_each("--seeds", self.seeds);
        // `merge` and `--baseline` compare the text with that of stored results.
        let [first, second] =
            if self.verb == Verb::Sim { [&length, &self.own] } else { [&self.own, &length] };
        command.followed_by(first).followed_by(second)
    }
}

/// A system that runs.
pub(crate) struct Member {
    /// The flags of a command with only this system.
    pub(crate) flags: PlanArguments,
    /// `None` for a schedule, which has only one plan.
    pub(crate) request: Option<Request>,
    pub(crate) seeds: Seeds,
    /// The plan of the first seed without its random choices, and with them.
    pub(crate) asked: Plan,
    pub(crate) first: Plan,
}

impl Member {
    pub(crate) fn new(
        series: &SeriesFlags<'_>,
        flags: PlanArguments,
        shard: Shard,
    ) -> Result<Member, PlanError> {
        let count = series.times.or(series.seeds).or((!series.budget.is_set()).then_some(1));
        let seeds = |first, repeats| Seeds { first, count, shard, repeats };
        if series.verb == Verb::Test
            && let Some(schedule) = plan::read_schedule(&flags, series.seeds.is_some())?
        {
            let first = select_trials(scheduled(&schedule, &flags)?, series.only)?;
            return Ok(Member {
                flags,
                request: None,
                seeds: seeds(first.seed.0, true),
                asked: first.clone(),
                first,
            });
        }
        let request = plan::read(&flags, series.replay, series.verb.environment(), series.mode)?;
        let seed = request.seed().unwrap_or_else(|| match series.verb {
            Verb::Explore => shard.align(plan::fresh_seed()),
            _ if series.has_many_seeds() => 0,
            _ => plan::fresh_seed(),
        });
        let asked = request.clone().in_mode(Mode::Test).resolve(seed)?;
        // An error in this plan is an error for every seed.
        let first = match series.verb {
            Verb::Explore => request.clone().preferring(&asked.workload).resolve(seed)?,
            Verb::Test => select_trials(asked.clone(), series.only)?,
            Verb::Sim => request.resolve(seed)?,
        };
        let asked = if series.verb == Verb::Test { first.clone() } else { asked };
        Ok(Member { flags, request: Some(request), seeds: seeds(seed, series.times.is_some()), asked, first })
    }

    /// The plan of a run. The runs of a search take the workloads in turn.
    pub(crate) fn plan(&self, series: &SeriesFlags<'_>, turn: Turn) -> Result<Plan, PlanError> {
        let Some(request) = self.request.as_ref().filter(|_| turn.seed != self.seeds.first) else {
            return Ok(self.first.clone());
        };
        if series.verb == Verb::Explore {
            let workloads = workload_order(&self.asked.system.workloads, self.asked.seed);
            return request
                .clone()
                .preferring(&workloads[turn.position as usize % workloads.len()])
                .resolve(turn.seed);
        }
        select_trials(request.resolve(turn.seed)?, series.only)
    }

    /// The command for the seed of this plan.
    pub(crate) fn command(&self, series: &SeriesFlags<'_>, plan: &Plan) -> CommandLine {
        let command = if self.request.is_some() { plan::command } else { plan::command_as_given };
        let replay = series.replay.map(|run| plan::resolved(run).display().to_string());
        command(series.verb.name(), plan, &self.flags).with_each("--replay", replay)
    }

    /// The command for one run of a search. The seed alone does not determine the workload, which also
    /// depends on the run's position in the search. So the command must name it.
    pub(crate) fn command_of_search_run(&self, plan: &Plan) -> CommandLine {
        let mut flags = self.flags.clone();
        flags.fields.workload = Some(plan.workload.clone());
        plan::command("explore", plan, &flags).with_flag("--seeds", 1)
    }

    /// The command for the runs of all shards.
    pub(crate) fn command_of_all(&self, series: &SeriesFlags<'_>) -> CommandLine {
        // Shards are merged by their command, and each of a search may have chosen another first seed.
        series.of_all_runs(if series.verb == Verb::Explore && series.shard.part().is_some() {
            plan::command_as_given(series.verb.name(), &self.first, &self.flags)
        } else {
            self.command(series, &self.first)
        })
    }
}

/// Converts a shrunk simulation into a plan for real processes, which injects the same faults at the recorded
/// times. Prints which parts of the simulation cannot be repeated.
fn scheduled(schedule: &Schedule, flags: &PlanArguments) -> Result<Plan, PlanError> {
    errln!("Injecting {} at the recorded times.", counted(schedule.faults().len() as u64, "fault", "faults"));
    errln!(
        "  Not repeated, since only virtual time can: {}, the fates of {}, and all latencies.\n  \
         Clients send {} requests a second, as in the run that was shrunk.",
        counted(schedule.ops.len() as u64, "operation", "operations"),
        counted(schedule.messages.len() as u64, "message", "messages"),
        schedule.plan.rate,
    );
    schedule.live(flags.fields.fabric, flags.fields.stretch || plan::stretches_by_default())
}
