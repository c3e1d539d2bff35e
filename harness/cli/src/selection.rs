//! The systems of `test`, `sim` and `explore`: which ones the arguments select, and their common result.
//!
//! A command prepares each system as if it were the only one, and gets a suite for each. With several
//! systems, only the joined suite is stored and printed.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use clap::Args;
use rashomon_core::{FabricKind, Validity};
use rashomon_plan::{Environment, Plan, PlanError, registry, schedule};
use rashomon_results::{Baseline, Case, Note, NoteKind, RunInfo, Shard, Suite, SuiteSystem};
use rashomon_run::progress::Observer;
use rashomon_run::{FinishedRun, RunError, Settings};
use rashomon_search::sweep::MAX_CLUSTERS;

use crate::driver::Driver;
use crate::exit::CommandError;
use crate::input::flags::PlanArguments;
use crate::input::plan::{self, PlanRequest};
use crate::output::flags::OutputArguments;
use crate::output::results::Unfinished;

/// Which systems to test, and what to compare them with.
#[derive(Debug, Args)]
pub(crate) struct SuiteArguments {
    /// More systems or files. A family, such as `consensus`, stands for its systems.
    ///
    /// All share --budget and --jobs, and get one verdict. A system of a family is skipped if it does not
    /// support the other flags. A system that fails by design is expected to.
    #[arg(value_name = "SYSTEM", hide_short_help = true)]
    others: Vec<String>,
    /// Test every reference system.
    #[arg(long, conflicts_with = "system", help_heading = "System")]
    all: bool,
    /// Say which findings are new, still there or gone since the results in this folder.
    ///
    /// The verdict does not depend on it.
    #[arg(long, value_name = "FOLDER")]
    baseline: Option<PathBuf>,
}

/// A system that the arguments select.
pub(crate) struct Candidate {
    /// The flags of a command with only this system.
    pub(crate) flags: PlanArguments,
    /// Whether the user has named the system itself, and not only its family.
    pub(crate) is_named: bool,
}

impl Candidate {
    /// The name or file of the system. Empty if a plan file names it.
    pub(crate) fn argument(&self) -> &str {
        self.flags.fields.system.as_deref().unwrap_or_default()
    }

    /// The name of the system, if `error` says that its program is not installed.
    fn name_if_not_installed(&self, environment: Environment, error: &PlanError) -> Option<String> {
        let request = PlanRequest::read(&self.flags, None, environment).ok()?;
        let program = request.program()?;
        (PlanError::from(program.installed().err()?) == *error).then(|| program.name.clone())
    }
}

impl SuiteArguments {
    /// The arguments that select systems, as they were given.
    fn words(&self, flags: &PlanArguments) -> Vec<String> {
        let all = self.all.then(|| "--all".to_owned());
        all.into_iter().chain(flags.fields.system.clone()).chain(self.others.clone()).collect()
    }

    /// The selected systems, each once. There is at least one.
    pub(crate) fn candidates(&self, flags: &PlanArguments) -> Result<Vec<Candidate>, CommandError> {
        let words = self.words(flags);
        if words.is_empty() {
            return Ok(vec![Candidate { flags: flags.clone(), is_named: true }]);
        }
        let mut candidates: Vec<Candidate> = Vec::new();
        for word in &words {
            let is_family = !word.is_empty() && registry::system(word).is_err();
            let mut systems = registry::systems();
            systems.retain(|system| self.all || is_family && system.info.family == word);
            let mut names: Vec<&str> = systems.iter().map(|system| system.info.name).collect();
            if names.is_empty() {
                names.push(word);
            }
            for name in names {
                if candidates.iter().all(|other| other.argument() != name) {
                    let mut flags = flags.clone();
                    flags.fields.system = Some(name.to_owned());
                    candidates.push(Candidate { flags, is_named: words.iter().any(|word| word == name) });
                }
            }
        }
        match &flags.plan {
            Some(file) if candidates.len() > 1 && schedule::is_schedule(file.as_ref()) => {
                Err(CommandError::usage(&format!("{file} is a schedule, which has only one system")))
            }
            _ => Ok(candidates),
        }
    }

    /// Reads the folder of `--baseline`, for systems that are each given as its argument and its own name.
    pub(crate) fn read_baseline(&self, systems: &[(&str, &str)]) -> Result<Option<Baseline>, CommandError> {
        let names = distinct_names(systems);
        let arguments = systems.iter().map(|(argument, _)| *argument);
        let systems: Vec<_> = arguments.zip(names.iter().map(String::as_str)).collect();
        let baseline = self.baseline.as_ref().map(|folder| Baseline::read(folder, &systems)).transpose();
        baseline.map_err(|error| CommandError::usage(&format!("--baseline: {error}")))
    }
}

/// The names by which results show systems, each given as its argument and its own name. Two files or
/// variants may have the same name, and then keep their arguments.
fn distinct_names(systems: &[(&str, &str)]) -> Vec<String> {
    let is_shared = |name| systems.iter().filter(|(_, other)| *other == name).count() > 1;
    systems.iter().map(|&(argument, name)| if is_shared(name) { argument } else { name }.to_owned()).collect()
}

/// The systems of a command.
pub(crate) struct Selection {
    verb: &'static str,
    /// The arguments that select the systems, and the other flags of their plans.
    words: Vec<String>,
    flags: PlanArguments,
    shard: Shard,
    /// All systems, with those that are skipped.
    systems: Vec<SuiteSystem>,
    /// The name and a typical plan of each system that runs.
    members: Vec<(String, Plan)>,
    /// The name and the only case of each system whose program is not installed.
    not_installed: Vec<(String, Case)>,
    pub(crate) baseline: Option<Baseline>,
}

impl Selection {
    /// Selects the systems, and reads the baseline. `prepare` gets the flags and the shard of one system, and
    /// returns its plan without random choices, and its work.
    pub(crate) fn new<T>(
        verb: &'static str,
        environment: Environment,
        (suite, flags, shard): (&SuiteArguments, &PlanArguments, Shard),
        prepare: impl Fn(PlanArguments, Shard) -> Result<(Plan, T), PlanError>,
    ) -> Result<(Selection, Vec<T>), CommandError> {
        let candidates = suite.candidates(flags)?;
        let (mut plans, mut works, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
        let mut not_installed = Vec::new();
        for (position, candidate) in candidates.iter().enumerate() {
            let name = candidate.argument();
            match prepare(candidate.flags.clone(), shard.of_system(position)) {
                Ok((plan, work)) => {
                    plans.push(plan);
                    works.push(work);
                }
                Err(error) if candidates.len() == 1 => return Err(error.into()),
                Err(error) if candidate.is_named => {
                    match candidate.name_if_not_installed(environment, &error) {
                        Some(own) => not_installed.push((name, own, error)),
                        None => return Err(CommandError::usage(&format!("{name}: {error}"))),
                    }
                }
                Err(error) => skipped.push((name, error)),
            }
        }
        let first = not_installed.first().map(|(name, _, error)| (name, error));
        let first = first.or(skipped.first().map(|(name, error)| (name, error)));
        if let Some((name, error)) = first.filter(|_| plans.is_empty()) {
            return Err(CommandError::usage(&format!("no system is left; the first is {name}: {error}")));
        }
        let mut names: Vec<_> =
            plans.iter().map(|plan| (plan.system.argument(), &*plan.system.name)).collect();
        names.extend(not_installed.iter().map(|(argument, name, _)| (*argument, name.as_str())));
        let baseline = suite.read_baseline(&names)?;
        let mut names = distinct_names(&names);
        let cases = not_installed.into_iter().map(|(argument, _, error)| {
            let command = Some(plan::command_for(verb, &[argument.to_owned()], flags));
            let info = RunInfo { command, argument: Some(argument.to_owned()), ..RunInfo::default() };
            Case::plain("did not start".to_owned(), Validity::Unknown, error.to_string(), info)
        });
        let not_installed: Vec<_> = names.split_off(plans.len()).into_iter().zip(cases).collect();
        let members: Vec<_> = names.into_iter().zip(plans).collect();
        let running = members.iter().map(|(name, plan)| SuiteSystem {
            name: name.clone(),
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
        let selection = Selection {
            verb,
            words: suite.words(flags),
            flags: flags.clone(),
            shard,
            systems,
            members,
            not_installed,
            baseline,
        };
        Ok((selection, works))
    }

    /// Whether the arguments select several systems, even if all but one are skipped.
    pub(crate) fn is_several(&self) -> bool {
        self.systems.len() > 1
    }

    /// A typical plan of each system that runs.
    pub(crate) fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.members.iter().map(|(_, plan)| plan)
    }

    /// The name of a case of the system at this position, as the results will show it.
    pub(crate) fn case_name(&self, system: usize, name: &str) -> String {
        if self.is_several() { format!("{} {name}", self.members[system].0) } else { name.to_owned() }
    }

    /// Refuses `--shard` if there is only one run.
    pub(crate) fn check_shard(&self, has_many_seeds: bool) -> Result<(), CommandError> {
        if self.shard.part().is_some() && !has_many_seeds && !self.is_several() {
            return Err(CommandError::usage(&"--shard needs --seeds, --budget or several systems"));
        }
        Ok(())
    }

    /// How many clusters run at once without `--jobs`: one of a single system, and otherwise as the cores
    /// allow. A reference system mostly waits. The needs of a program are not known.
    pub(crate) fn default_jobs(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        if !self.is_several() || !self.plans().all(can_overlap) {
            return 1;
        }
        let has_program = self.plans().any(|plan| plan.system.kind.is_program());
        // Without optimisation, a run of a reference system needs about one core.
        let per_core = if env!("OPT_LEVEL") == "0" { 1 } else { 2 };
        let jobs = if has_program { cores / 2 } else { cores * per_core };
        jobs.clamp(1, MAX_CLUSTERS)
    }

    /// The anomalies that are expected of a system that fails by design. Alone, it is simply invalid.
    pub(crate) fn expected(&self, plan: &Plan) -> Option<&'static [&'static str]> {
        Some(plan.system.flaw.filter(|_| self.is_several())?.anomalies)
    }

    /// Runs a plan with real processes. An expected anomaly does not end the run, so it hides no other.
    pub(crate) fn run_live(
        &self,
        plan: &Plan,
        mut settings: Settings,
        observer: &mut dyn Observer,
        interrupted: &AtomicBool,
    ) -> Result<FinishedRun, RunError> {
        let expected = self.expected(plan);
        settings.full_length |= expected.is_some();
        let mut run = rashomon_run::live(plan, &settings, observer, interrupted)?;
        if let Some(expected) = expected {
            run.verdict = run.verdict.expecting(expected);
        }
        Ok(run)
    }

    /// The name of the suite.
    fn name(&self) -> String {
        let systems = if self.is_several() { self.words.join(" ") } else { self.members[0].0.clone() };
        format!("{} {systems}", self.verb)
    }

    /// Records that the runs of a suite begin.
    pub(crate) fn begin(&self, output: &OutputArguments) -> Result<Unfinished, CommandError> {
        let info = RunInfo::default().timed(Duration::ZERO);
        Unfinished::store(&Suite::begun(self.name(), info, self.systems.clone()), output)
    }

    /// The result of the command, from the suite of each system. `flags` are the command's own, such as
    /// `--seeds`.
    pub(crate) fn join(&self, mut parts: Vec<Suite>, flags: &str, driver: &Driver) -> Suite {
        let suite = if self.is_several() { self.join_several(parts, flags, driver) } else { parts.remove(0) };
        Suite { systems: self.systems.clone(), ..suite }.with_baseline(self.baseline.clone())
    }

    fn join_several(&self, parts: Vec<Suite>, flags: &str, driver: &Driver) -> Suite {
        let command = plan::command_for(self.verb, &self.words, &self.flags) + flags;
        let RunInfo { run, command, started, seconds, system_version, .. } =
            driver.suite_info(&self.members[0].1, &command);
        let is_common = parts.iter().all(|part| part.info.system_version == system_version);
        let system_version = system_version.filter(|_| is_common);
        let info = RunInfo { system_version, run, command, started, seconds, ..RunInfo::default() };
        let is_short_of_time = !driver.is_interrupted()
            && driver.shared.budget.left().is_some()
            && parts.iter().any(|part| part.cases.is_empty() && part.errors.is_empty() && part.expected > 0);
        let names = self.members.iter().map(|(name, _)| name.as_str());
        let absent = self.not_installed.iter().map(|(name, case)| {
            (name.as_str(), Suite::new(name, RunInfo::default(), 1, vec![case.clone()], Vec::new()))
        });
        let parts = names.zip(parts).chain(absent).collect();
        let mut suite = Suite::join(self.name(), info, parts).with_shard(self.shard);
        if is_short_of_time {
            let text = "the --budget had no time for a run of each system".to_owned();
            suite.notes.insert(0, Note::new(NoteKind::Budget, text));
        }
        suite
    }
}

/// Whether several clusters of this plan may run at once if the user has not given `--jobs`. They may not if
/// the plan measures times, which needs a quiet machine. Nor may they if a test suite runs on the host,
/// because it usually writes files in its project folder, or if programs share the loopback network.
pub(crate) fn can_overlap(plan: &Plan) -> bool {
    let tests = plan.system.kind.program().and_then(|program| program.tests.as_ref());
    let shares_network = plan.fabric == FabricKind::Loopback && plan.system.kind.is_program();
    plan.measure.is_none() && tests.is_none_or(|suite| suite.role.is_some()) && !shares_network
}
