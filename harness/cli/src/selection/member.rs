//! The runs of one system, or of one of its workloads: their seeds, their plans, and the commands that repeat
//! them.

use std::path::Path;

use rashomon_plan::{Environment, Mode, Plan, PlanError, Request, Schedule, select_trials};
use rashomon_results::{CommandLine, Shard, counted};
use rashomon_search::sweep::{Seeds, Turn, workload_order};

use super::{SuiteArguments, workloads};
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
    /// The first seed of all systems, unless a flag or a file names one.
    pub(crate) fresh_seed: u64,
    /// The command's own flags that the command of all runs needs.
    pub(crate) own: CommandLine,
}

impl SeriesFlags<'_> {
    /// Whether each system gets different seeds, as far as there is time.
    pub(crate) fn has_many_seeds(&self) -> bool {
        self.seeds.is_some() || self.budget.is_set() && self.times.is_none()
    }

    /// Reads the request of a system, and chooses its seeds.
    fn read(&self, flags: &PlanArguments, shard: Shard) -> Result<(Request, Seeds), PlanError> {
        let request = plan::read(flags, self.replay, self.verb.environment(), self.mode)?;
        let first = request.seed().unwrap_or_else(|| match self.verb {
            Verb::Explore => shard.align(self.fresh_seed),
            _ if self.has_many_seeds() => 0,
            _ => self.fresh_seed,
        });
        Ok((request, self.seeds_from(first, shard)))
    }

    fn seeds_from(&self, first: u64, shard: Shard) -> Seeds {
        let count = self.times.or(self.seeds).or((!self.budget.is_set()).then_some(1));
        Seeds { first, count, shard, repeats: self.times.is_some() }
    }

    /// Completes the command of one run to that of all.
    pub(super) fn of_all_runs(&self, command: CommandLine) -> CommandLine {
        let command = command.followed_by(&self.own).with_each("--times", self.times);
        command.with_each("--budget", self.budget.text()).with_each("--seeds", self.seeds)
    }
}

/// A system that runs. If `test` runs several workloads of a system, each is a member.
pub(crate) struct Member {
    /// The position of the system in its selection.
    pub(crate) system: usize,
    /// The flags of a command with only this member.
    pub(crate) flags: PlanArguments,
    /// The flags of a command with all workloads of the system, if several of them run.
    flags_of_system: Option<PlanArguments>,
    /// `None` for a schedule, which has only one plan.
    pub(crate) request: Option<Request>,
    pub(crate) seeds: Seeds,
    /// The plan of the first seed without its random choices, and with them.
    pub(crate) asked: Plan,
    pub(crate) first: Plan,
}

impl Member {
    /// The members of one system. There is at least one.
    pub(super) fn all(
        series: &SeriesFlags<'_>,
        flags: PlanArguments,
        shard: Shard,
    ) -> Result<Vec<Member>, PlanError> {
        if series.verb != Verb::Test {
            return Ok(vec![Member::new(series, flags, shard)?]);
        }
        if let Some(schedule) = plan::read_schedule(&flags, series.seeds.is_some())? {
            let first = select_trials(scheduled(&schedule, &flags)?, series.only)?;
            let seeds = Seeds { repeats: true, ..series.seeds_from(first.seed.0, shard) };
            let asked = first.clone();
            return Ok(vec![Member {
                system: 0,
                flags,
                flags_of_system: None,
                request: None,
                seeds,
                asked,
                first,
            }]);
        }
        let (request, seeds) = series.read(&flags, shard)?;
        let requests = request.for_each_workload();
        if requests.is_empty() {
            return Ok(vec![Member::of_request(series, flags, request, seeds)?]);
        }
        let member = |(position, request): (usize, Request)| {
            let own = workloads::flags_for(&request, &flags);
            let workload = own.fields.workload.clone().unwrap_or_default();
            let seeds = Seeds { shard: shard.of_system(position), ..seeds };
            match Member::of_request(series, own, request, seeds) {
                Ok(member) => Ok(Member { flags_of_system: Some(flags.clone()), ..member }),
                Err(error) if position == 0 => Err(error),
                Err(error) => Err(workloads::blame(error, &workload)),
            }
        };
        requests.into_iter().enumerate().map(member).collect()
    }

    /// A system whose runs get their workloads from their seeds.
    pub(crate) fn new(
        series: &SeriesFlags<'_>,
        flags: PlanArguments,
        shard: Shard,
    ) -> Result<Member, PlanError> {
        let (request, seeds) = series.read(&flags, shard)?;
        Member::of_request(series, flags, request, seeds)
    }

    fn of_request(
        series: &SeriesFlags<'_>,
        flags: PlanArguments,
        request: Request,
        seeds: Seeds,
    ) -> Result<Member, PlanError> {
        let seed = seeds.first;
        let asked = request.clone().in_mode(Mode::Test).resolve(seed)?;
        // An error in this plan is an error for every seed.
        let first = match series.verb {
            Verb::Explore => request.clone().preferring(&asked.workload).resolve(seed)?,
            Verb::Test => select_trials(asked.clone(), series.only)?,
            Verb::Sim => request.resolve(seed)?,
        };
        let asked = if series.verb == Verb::Test { first.clone() } else { asked };
        Ok(Member { system: 0, flags, flags_of_system: None, request: Some(request), seeds, asked, first })
    }

    /// This member, for the system at this position.
    pub(super) fn of(self, system: usize) -> Member {
        Member { system, ..self }
    }

    /// Whether it is a program for Maelstrom, like those of a class.
    pub(crate) fn is_exercise(&self) -> bool {
        self.first.system.conventions().lacks_system_file
    }

    /// The workload of this member, if it is one of several of its system.
    pub(crate) fn workload(&self) -> Option<&str> {
        self.flags_of_system.is_some().then_some(&self.first.workload)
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
        self.command_with(series, plan, &self.flags)
    }

    fn command_with(&self, series: &SeriesFlags<'_>, plan: &Plan, flags: &PlanArguments) -> CommandLine {
        let command = if self.request.is_some() { plan::command } else { plan::command_as_given };
        let replay = series.replay.map(|run| plan::resolved(run).display().to_string());
        command(series.verb.name(), plan, flags).with_each("--replay", replay)
    }

    /// The command for one run of a search. The seed alone does not determine the workload, which also
    /// depends on the run's position in the search. So the command must name it.
    pub(crate) fn command_of_search_run(&self, plan: &Plan) -> CommandLine {
        let mut flags = self.flags.clone();
        flags.fields.workload = Some(plan.workload.clone());
        plan::command("explore", plan, &flags).with_flag("--seeds", 1)
    }

    /// The command for the runs of all shards and workloads.
    pub(crate) fn command_of_all(&self, series: &SeriesFlags<'_>) -> CommandLine {
        // Shards are merged by their command, and each of a search may have chosen another first seed.
        series.of_all_runs(if series.verb == Verb::Explore && series.shard.part().is_some() {
            plan::command_as_given(series.verb.name(), &self.first, &self.flags)
        } else {
            self.command_with(series, &self.first, self.flags_of_system.as_ref().unwrap_or(&self.flags))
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
