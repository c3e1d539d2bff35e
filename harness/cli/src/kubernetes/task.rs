//! From the command line to what the pods must run.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use clap::parser::ValueSource;
use rashomon_core::{SmallMap, SmallSet};
use rashomon_plan::registry::split_variant;
use rashomon_plan::{Demands, Environment, Mode, PlanError, Request};
use rashomon_results::Baseline;
use rashomon_system_file::Program;
use rashomon_user_text::secrets;

use super::files::Files;
use super::privileges::{self, Privileges, Rule};
use super::shard::{FILES, RUNS};
use crate::command_line::{Arguments, Command};
use crate::exit::CommandError;
use crate::input::flags::PlanArguments;
use crate::input::plan;
use crate::output::flags::OutputArguments;
use crate::selection::Candidate;

/// The variable with the flags that a pod adds to each command that repeats a run.
pub(crate) const REPEAT_WITH: &str = "RASHOMON_REPEAT_WITH";
const HEADING: &str = "Kubernetes";
/// The flags about results, which are read and written on this machine.
const LOCAL_FLAGS: [&str; 5] = ["out", "json", "junit", "summary", "baseline"];

/// Where the command runs.
#[derive(Debug, Args)]
pub(crate) struct KubernetesArguments {
    /// Run as a Job with this image, in the current context and namespace of kubectl.
    ///
    /// The image needs this version of Rashomon, and the programs that the system file starts.
    #[arg(long, value_name = "IMAGE", conflicts_with = "shard", help_heading = HEADING)]
    kubernetes: Option<String>,
    /// Divide the seeds among this many pods.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "kubernetes", help_heading = HEADING)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(super) shards: u16,
    /// The resources that each pod requests.
    #[arg(long, value_name = "LIST", requires = "kubernetes", help_heading = HEADING)]
    #[arg(default_value = "cpu=500m,memory=512Mi", value_parser = parse_requests)]
    pub(super) requests: BTreeMap<String, String>,
    /// Run the pods with this service account, and create none.
    #[arg(long, value_name = "NAME", requires = "kubernetes", help_heading = HEADING)]
    pub(super) service_account: Option<String>,
    /// How long a pod may lack a node, its image or a permission. An autoscaler needs minutes.
    #[arg(long, value_name = "TIME", requires = "kubernetes", help_heading = HEADING)]
    #[arg(default_value = "15s", value_parser = rashomon_plan::parse_time)]
    pub(super) pending_timeout: Duration,
    /// Print the objects of the Job, without its Secret, and create nothing.
    #[arg(long, requires = "kubernetes", help_heading = HEADING)]
    pub(crate) print_manifests: bool,
}

fn parse_requests(list: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let pair = |text: &str| text.split_once('=').map(|(name, amount)| (name.to_owned(), amount.to_owned()));
    list.split(',').map(pair).collect::<Option<_>>().ok_or("expected a list such as cpu=2,memory=1Gi")
}

/// A command with all that it needs in a pod.
pub(crate) struct Task<'a> {
    /// The name of the Job and of its other objects.
    pub(super) name: String,
    pub(super) image: &'a str,
    pub(super) flags: &'a KubernetesArguments,
    pub(super) output: &'a OutputArguments,
    pub(super) baseline: Option<Baseline>,
    pub(super) environment: Environment,
    /// The arguments in a pod, beginning with the name of the command.
    pub(super) words: Vec<String>,
    pub(super) files: Files,
    /// The environment variables that the system file reads.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) privileges: Privileges,
    /// The rules of the Role to create. Empty if none is needed.
    pub(super) rules: SmallSet<Rule>,
}

impl Task<'_> {
    /// The task of a command; `None` if it runs on this machine.
    pub(crate) fn of(command: &Command) -> Result<Option<Task<'_>>, CommandError> {
        let (flags, plan, output, seeds, budget) = match command {
            Command::Test(test) => (&test.kubernetes, &test.plan, &test.output, test.seeds, &test.budget),
            Command::Sim(sim) => (&sim.kubernetes, &sim.plan, &sim.output, sim.seeds, &sim.budget),
            Command::Explore(search) => {
                (&search.kubernetes, &search.plan, &search.output, search.seeds, &search.budget)
            }
            _ => return Ok(None),
        };
        let Some(image) = &flags.kubernetes else { return Ok(None) };
        rashomon_live::set_agent_image(image);
        let (environment, suite, replay) = match command {
            Command::Sim(sim) => (Environment::Simulation, &sim.suite, None),
            Command::Test(test) => (Environment::Processes, &test.suite, test.replay.as_deref()),
            Command::Explore(search) => (Environment::Processes, &search.suite, None),
            _ => return Ok(None),
        };
        let candidates = suite.candidates(plan)?;
        let systems = System::read_all(&candidates, replay, environment, seeds.is_some())?;
        let seeds = seeds.or(budget.is_set().then_some(u64::MAX)).unwrap_or(1);
        for system in &systems {
            let runs = seeds.saturating_mul(systems.len() as u64);
            check(system.program(), flags.shards, runs).map_err(|reason| CommandError::usage(&reason))?;
        }
        let names: Vec<_> = systems.iter().map(|system| (system.argument, system.name())).collect();
        let baseline = suite.read_baseline(&names)?;
        let (files, paths) = gather(plan, replay, &systems)?;
        let mut variables = secrets::variables();
        // These describe a machine, so a pod has its own.
        variables.retain(|name, _| !["PATH", "HOME"].contains(&name.as_str()));
        let with_pods = systems.iter().filter(|system| system.program().is_some_and(Program::has_pods));
        let rules = with_pods.flat_map(|system| privileges::rules(&system.demands.kinds));
        let needed = |system: &System<'_>| Privileges::needed(environment, system.program(), &system.demands);
        Ok(Some(Task {
            name: format!("rashomon-{:05x}{:05x}", plan::fresh_seed(), plan::fresh_seed()),
            image,
            flags,
            output,
            baseline,
            environment,
            words: forwarded(&paths),
            files,
            variables,
            privileges: systems.iter().map(needed).max().unwrap_or(Privileges::Restricted),
            rules: rules.filter(|_| flags.service_account.is_none()).collect(),
        }))
    }

    /// Replaces the paths of a pod in a text for the user.
    pub(super) fn with_local_paths(&self, text: &str) -> String {
        text.replace(RUNS, &self.output.out.to_string_lossy()).replace(FILES, "")
    }
}

/// One system of a task.
struct System<'a> {
    /// Its name or file. Empty if a plan file names it.
    argument: &'a str,
    /// `None` for a schedule.
    request: Option<Request>,
    demands: Demands,
}

impl<'a> System<'a> {
    /// Reads the systems that the pods will not skip.
    fn read_all(
        candidates: &'a [Candidate],
        replay: Option<&Path>,
        environment: Environment,
        has_many_seeds: bool,
    ) -> Result<Vec<System<'a>>, PlanError> {
        let read = |candidate: &'a Candidate| {
            let (argument, flags) = (candidate.argument(), &candidate.flags);
            if let Some(schedule) = plan::read_schedule(flags, has_many_seeds)? {
                let mut fields = flags.fields.clone();
                fields.system = Some(schedule.plan.system.name.clone());
                return Ok(System {
                    argument,
                    request: None,
                    demands: Demands { fields, kinds: SmallSet::new() },
                });
            }
            let request = plan::read(flags, replay, environment, Mode::Test)?;
            Ok(System { argument, demands: request.demands()?, request: Some(request) })
        };
        let mut systems: Vec<_> =
            candidates.iter().map(|candidate| (candidate.is_named, read(candidate))).collect();
        if systems.iter().any(|(_, system)| system.is_ok()) {
            systems.retain(|(is_named, system)| *is_named || system.is_ok());
        }
        systems.into_iter().map(|(_, system)| system).collect()
    }

    fn program(&self) -> Option<&Program> {
        self.request.as_ref()?.system()?.kind.program()
    }

    fn name(&self) -> &str {
        self.program()
            .map(|program| &program.name)
            .or(self.demands.fields.system.as_ref())
            .map_or("", |name| name)
    }
}

fn check(program: Option<&Program>, shards: u16, runs: u64) -> Result<(), String> {
    if program.is_some_and(|program| !program.images().is_empty()) {
        return Err(
            "--kubernetes: a role with an image needs Docker, which a pod lacks; deploy the system, \
                    and select its `pods`"
                .to_owned(),
        );
    }
    if shards > 1 && program.is_some_and(|program| program.capabilities().exclusive) {
        return Err("--shards: all shards would test the same `pods` or `hosts` at once".to_owned());
    }
    if u64::from(shards) > runs {
        return Err(format!("--shards {shards} needs --seeds {shards} or more"));
    }
    Ok(())
}

/// The values in a pod of the arguments that name files.
#[derive(Default)]
struct Paths {
    /// By the ids of their flags.
    flags: SmallMap<&'static str, String>,
    /// The system files, by their arguments on this machine.
    systems: BTreeMap<String, String>,
}

/// Reads the files that the command needs.
fn gather(
    plan: &PlanArguments,
    replay: Option<&Path>,
    systems: &[System<'_>],
) -> Result<(Files, Paths), CommandError> {
    let (mut files, mut paths) = (Files::new()?, Paths::default());
    let fields = &systems[0].demands.fields;
    for (argument, file) in [("plan", &plan.plan), ("input", &fields.input)] {
        // A plan may also be built in.
        if let Some(file) = file.as_deref().map(Path::new).filter(|file| file.exists()) {
            files.add(file)?;
            paths.flags.insert(argument, files.argument(file)?);
        }
    }
    if let Some(run) = replay {
        let needed = ["plan.json", "schedule.jsonl", "verdict.json"].map(|name| run.join(name));
        needed.iter().filter(|file| file.exists()).try_for_each(|file| files.add(file))?;
        paths.flags.insert("replay", files.argument(&plan::resolved(run))?);
    }
    for system in systems {
        let fields = &system.demands.fields;
        if let (Some(program), Some(argument)) = (system.program(), &fields.system)
            && let Some(sources) = program.sources(fields.nodes.unwrap_or(program.nodes))
        {
            files.add_sources(&sources, program.capabilities().supervised);
            let (file, _) = split_variant(argument);
            let path = files.argument(file.as_ref())? + &argument[file.len()..];
            if system.argument.is_empty() {
                paths.flags.insert("system", path);
            } else {
                paths.systems.insert(argument.clone(), path);
            }
        }
    }
    Ok((files, paths))
}

/// The arguments of this process that also apply in a pod.
fn forwarded(paths: &Paths) -> Vec<String> {
    let mut definition = Arguments::definition(false);
    let matches = definition
        .try_get_matches_from_mut(crate::input::words::all())
        .expect("the arguments were parsed before");
    let (verb, given) = matches.subcommand().expect("there is a command");
    let mut words = vec![verb.to_owned()];
    for flag in definition.find_subcommand(verb).into_iter().flat_map(clap::Command::get_arguments) {
        let id = flag.get_id().as_str();
        let prefix = flag.get_long().map_or_default(|name| format!("--{name}="));
        let is_local = LOCAL_FLAGS.contains(&id) || flag.get_help_heading() == Some(HEADING);
        if let Some(path) = paths.flags.get(id) {
            words.push(prefix + path);
        } else if !is_local && given.value_source(id) == Some(ValueSource::CommandLine) {
            if flag.get_action().takes_values() {
                for value in given.get_raw(id).into_iter().flatten().map(|value| value.to_string_lossy()) {
                    let path = paths.systems.get(&*value).filter(|_| flag.is_positional());
                    words.push(path.cloned().unwrap_or_else(|| format!("{prefix}{value}")));
                }
            } else {
                words.push(prefix.trim_end_matches('=').to_owned());
            }
        }
    }
    words
}
