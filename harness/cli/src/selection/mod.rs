//! The systems of `test`, `sim` and `explore`: which ones the arguments select, and their common result.
//!
//! A command prepares each system as if it were the only one, and gets a suite for each. With several
//! systems, only the joined suite is stored and printed. The workloads of one system share its suite.

mod candidates;
mod member;
mod virtual_time;
mod workloads;

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::Validity;
use rashomon_plan::Plan;
use rashomon_results::{Baseline, Case, Note, NoteKind, RunInfo, Suite, SuiteSystem};
use rashomon_run::progress::Observer;
use rashomon_run::{FinishedRun, RunError, Settings};
use rashomon_search::sweep::{MAX_CLUSTERS, Seeds};

use crate::driver::Driver;
use crate::exit::CommandError;
use crate::input::plan;
use crate::output::flags::OutputArguments;
use crate::output::results::Unfinished;
use candidates::distinct_names;
pub(crate) use candidates::{Candidate, SuiteArguments};
pub(crate) use member::{Member, SeriesFlags, Verb};
pub(crate) use virtual_time::{Simulated, continue_in_real_time};

/// The systems of a command.
pub(crate) struct Selection<'a> {
    pub(crate) flags: SeriesFlags<'a>,
    /// All systems: first those that run, then those that are not installed or skipped.
    systems: Vec<SuiteSystem>,
    /// In the order of their systems. Only `test` may have several members for one system.
    pub(crate) members: Vec<Member>,
    /// The name and the only case of each system whose program is not installed, or cannot be read.
    not_installed: Vec<(String, Case)>,
    pub(crate) baseline: Option<Baseline>,
}

impl<'a> Selection<'a> {
    /// Selects the systems, plans their first runs, and reads the baseline.
    pub(crate) fn new(series: SeriesFlags<'a>) -> Result<Selection<'a>, CommandError> {
        let SeriesFlags { verb, suite, plan: flags, shard, .. } = series;
        let environment = verb.environment();
        let candidates = suite.candidates(flags)?;
        let (mut groups, mut skipped, mut not_installed) = (Vec::new(), Vec::new(), Vec::new());
        let mut refusal = None;
        for (position, candidate) in candidates.iter().enumerate() {
            let name = candidate.argument();
            match Member::all(&series, candidate.flags.clone(), shard.of_system(position)) {
                Ok(members) => groups.push(members),
                Err(error) if candidates.len() == 1 => return Err(error.into()),
                Err(error) if candidate.is_named => {
                    let own = candidate.name_if_not_installed(environment, &error).unwrap_or_else(|| {
                        refusal.get_or_insert_with(|| format!("{name}: {error}"));
                        candidate.file_name()
                    });
                    not_installed.push((name, own, error));
                }
                Err(error) => skipped.push((name, error)),
            }
        }
        // In a class, any file that cannot be tested gets its row.
        let is_class = verb == Verb::Explore && groups.iter().flatten().any(Member::is_exercise);
        if let Some(refusal) = refusal.filter(|_| !is_class) {
            return Err(CommandError::usage(&refusal));
        }
        let first = not_installed.first().map(|(name, _, error)| (name, error));
        let first = first.or(skipped.first().map(|(name, error)| (name, error)));
        if let Some((name, error)) = first.filter(|_| groups.is_empty()) {
            return Err(CommandError::usage(&format!("no system is left; the first is {name}: {error}")));
        }
        let plans = || groups.iter().map(|members| &members[0].asked);
        let mut names: Vec<_> = plans().map(|plan| (plan.system.argument(), &*plan.system.name)).collect();
        names.extend(not_installed.iter().map(|(argument, name, _)| (*argument, name.as_str())));
        let baseline = suite.read_baseline(&names)?;
        let mut names = distinct_names(&names);
        let cases = not_installed.into_iter().map(|(argument, _, error)| {
            let command = Some(plan::command_for(verb.name(), &[argument.to_owned()], flags).to_string());
            let info = RunInfo { command, argument: Some(argument.to_owned()), ..RunInfo::default() };
            Case::plain("did not start".to_owned(), Validity::Unknown, error.to_string(), info)
        });
        let not_installed: Vec<_> = names.split_off(groups.len()).into_iter().zip(cases).collect();
        let running = names.into_iter().zip(plans()).map(|(name, plan)| SuiteSystem {
            name,
            workloads: plan.system.workloads.iter().cloned().collect(),
            faults: plan.possible_kinds_in(environment).into_iter().collect(),
            skipped: None,
        });
        let skipped = skipped.into_iter().map(|(name, error)| SuiteSystem {
            name: name.to_owned(),
            skipped: Some(error.reason),
            ..SuiteSystem::default()
        });
        let absent = not_installed
            .iter()
            .map(|(name, _)| SuiteSystem { name: name.clone(), ..SuiteSystem::default() });
        let systems = running.chain(absent).chain(skipped).collect();
        if shard.part().is_some() && !series.has_many_seeds() && candidates.len() == 1 {
            return Err(CommandError::usage(&"--shard needs --seeds, --budget or several systems"));
        }
        let numbered = groups.into_iter().enumerate();
        let members =
            numbered.flat_map(|(system, members)| members.into_iter().map(move |member| member.of(system)));
        let members = members.collect();
        Ok(Selection { flags: series, systems, members, not_installed, baseline })
    }

    /// Whether the arguments select several systems, even if all but one are skipped.
    pub(crate) fn is_several(&self) -> bool {
        self.systems.len() > 1
    }

    /// The plan of the first seed of each member.
    pub(crate) fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.members.iter().map(|member| &member.first)
    }

    /// The seeds of each member.
    pub(crate) fn seeds(&self) -> Vec<Seeds> {
        self.members.iter().map(|member| member.seeds).collect()
    }

    /// The number of runs of all systems in this shard. `None` if only the budget ends them.
    pub(crate) fn runs(&self) -> Option<u64> {
        self.members.iter().try_fold(0_u64, |sum, member| sum.checked_add(member.seeds.runs()?))
    }

    /// The name of a case of the system at this position, as the results will show it.
    pub(crate) fn case_name(&self, system: usize, name: &str) -> String {
        if self.is_several() { format!("{} {name}", self.systems[system].name) } else { name.to_owned() }
    }

    /// How many clusters run at once without `--jobs`: one of a single system, and otherwise as the cores
    /// allow. A reference system mostly waits. The needs of a program are not known, and two of its clusters
    /// may use the same files.
    pub(crate) fn default_jobs(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        if !self.is_several() || self.has_several_workloads() || !self.plans().all(can_overlap) {
            return 1;
        }
        let has_program = self.plans().any(|plan| plan.system.kind.is_program());
        // Without optimisation, a run of a reference system needs about one core.
        let per_core = if env!("OPT_LEVEL") == "0" { 1 } else { 2 };
        let jobs = if has_program { cores / 2 } else { cores * per_core };
        jobs.clamp(1, MAX_CLUSTERS)
    }

    /// The anomalies that are expected in a suite. A system that is tested alone is simply invalid.
    pub(crate) fn expected(&self, plan: &Plan) -> Option<&'static [&'static str]> {
        anomalies_by_design(plan).filter(|_| self.is_several())
    }

    /// Runs a plan with real processes.
    pub(crate) fn run_live(
        &self,
        plan: &Plan,
        settings: Settings,
        observer: &mut dyn Observer,
        interrupted: &AtomicBool,
    ) -> Result<FinishedRun, RunError> {
        run_expecting(plan, settings, self.expected(plan), observer, interrupted)
    }

    /// The name of the suite.
    fn name(&self) -> String {
        let SeriesFlags { verb, suite, plan: flags, .. } = self.flags;
        let systems =
            if self.is_several() { suite.words(flags).join(" ") } else { self.systems[0].name.clone() };
        format!("{} {systems}", verb.name())
    }

    /// Records that the runs of a suite begin.
    pub(crate) fn begin(&self, output: &OutputArguments) -> Result<Unfinished, CommandError> {
        let info = RunInfo::default().timed(Duration::ZERO);
        Unfinished::store(&Suite::begun(self.name(), info, self.systems.clone()), output)
    }

    /// Describes the runs of the system at this position.
    pub(crate) fn info(&self, system: usize, driver: &Driver) -> RunInfo {
        let member = self.members.iter().find(|member| member.system == system).expect("the system runs");
        let info = driver.suite_info(&member.first, &member.command_of_all(&self.flags));
        RunInfo { workload: info.workload.filter(|_| member.workload().is_none()), ..info }
    }

    /// The result of the command, from the suite of each system.
    pub(crate) fn join(&self, mut parts: Vec<Suite>, driver: &Driver) -> Suite {
        let suite = if self.is_several() { self.join_several(parts, driver) } else { parts.remove(0) };
        let mut suite = Suite { systems: self.systems.clone(), ..suite }.with_baseline(self.baseline.clone());
        driver.add_budget_notes(&mut suite, self.runs());
        suite
    }

    fn join_several(&self, parts: Vec<Suite>, driver: &Driver) -> Suite {
        let SeriesFlags { verb, suite, plan: flags, shard, .. } = self.flags;
        let command = self.flags.of_all_runs(plan::command_for(verb.name(), &suite.words(flags), flags));
        let RunInfo { run, command, started, seconds, system_version, .. } =
            driver.suite_info(&self.members[0].first, &command);
        let is_common = parts.iter().all(|part| part.info.system_version == system_version);
        let system_version = system_version.filter(|_| is_common);
        let info = RunInfo { system_version, run, command, started, seconds, ..RunInfo::default() };
        let is_short_of_time = !driver.is_interrupted()
            && driver.shared.budget.left().is_some()
            && parts.iter().any(|part| part.cases.is_empty() && part.errors.is_empty() && part.expected > 0);
        let names = self.systems.iter().map(|system| system.name.as_str());
        let absent = self.not_installed.iter().map(|(name, case)| {
            (name.as_str(), Suite::new(name, RunInfo::default(), 1, vec![case.clone()], Vec::new()))
        });
        let parts = names.zip(parts).chain(absent).collect();
        let mut suite = Suite::join(self.name(), info, parts).with_shard(shard);
        if is_short_of_time {
            let text = "the --budget had no time for a run of each system".to_owned();
            suite.notes.insert(0, Note::new(NoteKind::Budget, text));
        }
        suite
    }
}

/// The anomalies of a system that fails by design.
pub(crate) fn anomalies_by_design(plan: &Plan) -> Option<&'static [&'static str]> {
    Some(plan.system.flaw?.anomalies)
}

/// Runs a plan with real processes. An `expected` anomaly does not end the run, so it hides no other.
pub(crate) fn run_expecting(
    plan: &Plan,
    mut settings: Settings,
    expected: Option<&[&str]>,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    settings.full_length |= expected.is_some();
    let mut run = rashomon_run::live(plan, &settings, observer, interrupted)?;
    if let Some(expected) = expected {
        run.verdict = run.verdict.expecting(expected);
    }
    Ok(run)
}

/// Whether several clusters of this plan may run at once if the user has not given `--jobs`. They may not if
/// the plan measures times, which needs a quiet machine. Nor may they if a test suite runs on the host,
/// because it usually writes files in its project folder, or if programs share the loopback network.
pub(crate) fn can_overlap(plan: &Plan) -> bool {
    let tests = plan.system.kind.program().and_then(|program| program.tests.as_ref());
    plan.measure.is_none() && tests.is_none_or(|suite| suite.role.is_some()) && !plan.bypasses_harness()
}
