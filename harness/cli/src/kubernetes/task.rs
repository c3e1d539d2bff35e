//! From the command line to what the pods must run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use clap::Args;
use clap::parser::ValueSource;
use rashomon_plan::registry::split_variant;
use rashomon_plan::{Demands, Environment};
use rashomon_system_file::{Program, secrets};

use super::files::Files;
use super::privileges::{self, Privileges, Rule};
use super::shard::{FILES, RUNS};
use crate::command_line::{Arguments, Command};
use crate::exit::CommandError;
use crate::input::flags::PlanArguments;
use crate::input::plan::{self, PlanRequest};
use crate::output::flags::OutputArguments;

/// The variable with the flags that a pod adds to each command that repeats a run.
pub(crate) const REPEAT_WITH: &str = "RASHOMON_REPEAT_WITH";
const HEADING: &str = "Kubernetes";
/// The flags about results, which are written on this machine.
const LOCAL_FLAGS: [&str; 4] = ["out", "json", "junit", "summary"];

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
    #[arg(default_value = "15s", value_parser = humantime::parse_duration)]
    pub(super) pending_timeout: Duration,
    /// Print the objects of the Job, without its Secret, and create nothing.
    #[arg(long, requires = "kubernetes", help_heading = HEADING)]
    pub(super) print_manifests: bool,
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
    pub(super) environment: Environment,
    /// The arguments in a pod, beginning with the name of the command.
    pub(super) words: Vec<String>,
    pub(super) files: Files,
    /// The environment variables that the system file reads.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) privileges: Privileges,
    /// The rules of the Role to create. Empty if none is needed.
    pub(super) rules: BTreeSet<Rule>,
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
        let (environment, replay) = match command {
            Command::Sim(_) => (Environment::Simulation, None),
            Command::Test(test) => (Environment::Processes, test.replay.as_deref()),
            _ => (Environment::Processes, None),
        };
        let request = match plan::read_schedule(plan, seeds.is_some())? {
            Some(_) => None,
            None => Some(PlanRequest::read(plan, replay, environment)?),
        };
        let program = request.as_ref().and_then(PlanRequest::program);
        let seeds = seeds.or(budget.is_set().then_some(u64::MAX));
        check(program, flags.shards, seeds).map_err(|reason| CommandError::usage(&reason))?;
        let demands = match &request {
            Some(request) => request.demands()?,
            None => Demands { fields: plan.fields.clone(), kinds: BTreeSet::new() },
        };
        let (files, paths) = gather(plan, replay, program, &demands)?;
        let mut variables = secrets::variables();
        // These describe a machine, so a pod has its own.
        variables.retain(|name, _| !["PATH", "HOME"].contains(&name.as_str()));
        let needs_role = program.is_some_and(Program::has_pods) && flags.service_account.is_none();
        Ok(Some(Task {
            name: format!("rashomon-{:05x}{:05x}", plan::fresh_seed(), plan::fresh_seed()),
            image,
            flags,
            output,
            environment,
            words: forwarded(&paths),
            files,
            variables,
            privileges: Privileges::needed(environment, program, &demands),
            rules: if needs_role { privileges::rules(&demands.kinds) } else { BTreeSet::new() },
        }))
    }

    /// Replaces the paths of a pod in a text for the user.
    pub(super) fn with_local_paths(&self, text: &str) -> String {
        text.replace(RUNS, &self.output.out.to_string_lossy()).replace(FILES, "")
    }
}

fn check(program: Option<&Program>, shards: u16, seeds: Option<u64>) -> Result<(), String> {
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
    if u64::from(shards) > seeds.unwrap_or(1) {
        return Err(format!("--shards {shards} needs --seeds {shards} or more"));
    }
    Ok(())
}

/// The values in a pod of the arguments that name files.
type Paths = BTreeMap<&'static str, String>;

/// Reads the files that the command needs.
fn gather(
    plan: &PlanArguments,
    replay: Option<&Path>,
    program: Option<&Program>,
    Demands { fields, .. }: &Demands,
) -> Result<(Files, Paths), CommandError> {
    let (mut files, mut paths) = (Files::new()?, Paths::new());
    for (argument, file) in [("plan", &plan.plan), ("input", &fields.input)] {
        // A plan may also be built in.
        if let Some(file) = file.as_deref().map(Path::new).filter(|file| file.exists()) {
            files.add(file)?;
            paths.insert(argument, files.argument(file)?);
        }
    }
    if let Some(run) = replay {
        let needed = ["plan.json", "schedule.jsonl", "verdict.json"].map(|name| run.join(name));
        needed.iter().filter(|file| file.exists()).try_for_each(|file| files.add(file))?;
        paths.insert("replay", files.argument(&plan::resolved(run))?);
    }
    if let (Some(program), Some(system)) = (program, &fields.system)
        && let Some(sources) = program.sources(fields.nodes.unwrap_or(program.nodes))
    {
        files.add_sources(&sources, program.capabilities().supervised);
        let (file, _) = split_variant(system);
        paths.insert("system", files.argument(file.as_ref())? + &system[file.len()..]);
    }
    Ok((files, paths))
}

/// The arguments of this process that also apply in a pod.
fn forwarded(paths: &Paths) -> Vec<String> {
    let mut definition = Arguments::definition(false);
    let matches = definition.get_matches_mut();
    let (verb, given) = matches.subcommand().expect("the arguments were parsed before");
    let mut words = vec![verb.to_owned()];
    for flag in definition.find_subcommand(verb).into_iter().flat_map(clap::Command::get_arguments) {
        let id = flag.get_id().as_str();
        let prefix = flag.get_long().map(|name| format!("--{name}=")).unwrap_or_default();
        let is_local = LOCAL_FLAGS.contains(&id) || flag.get_help_heading() == Some(HEADING);
        if let Some(path) = paths.get(id) {
            words.push(prefix + path);
        } else if !is_local && given.value_source(id) == Some(ValueSource::CommandLine) {
            if flag.get_action().takes_values() {
                let values = given.get_raw(id).into_iter().flatten();
                words.extend(values.map(|value| format!("{prefix}{}", value.display())));
            } else {
                words.push(prefix.trim_end_matches('=').to_owned());
            }
        }
    }
    words
}
