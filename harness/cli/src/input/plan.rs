//! From flags and a plan file to a request, and back to the command that repeats its plan.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rashomon_plan::system_files::portable;
use rashomon_plan::{
    Environment, Mode, Plan, PlanError, PlanFile, Request, Schedule, System, registry, schedule,
};
use rashomon_results::CommandLine;
use rashomon_run::{LOCAL_MACHINE, read_program};
use rashomon_system_file::Program;

use super::flags::PlanArguments;
use super::words::conceal_settings;

/// Reads the flags and the plan file, or the run to `replay`.
pub(crate) fn read(
    arguments: &PlanArguments,
    replay: Option<&Path>,
    environment: Environment,
    mode: Mode,
) -> Result<Request, PlanError> {
    let wrong = |flag: &str, reason: String| PlanError { origin: flag.to_owned(), line: None, reason };
    let path = arguments.plan.as_deref().map(Path::new);
    if path.is_some_and(schedule::is_schedule) {
        return Err(wrong("--plan", "only `sim` and `test` can repeat a shrunk simulation".to_owned()));
    }
    let read = path.map(rashomon_plan::read_with_names).transpose()?;
    let replayed = replay.map(rashomon_plan::replay::replay).transpose()?.map(|file| (file, String::new()));
    let origin = path.or(replay).map_or_default(|path| path.display().to_string());
    let mut file = read.or(replayed).map(|(file, text)| (file, origin, text));
    if let Some((file, ..)) = &mut file
        && let Some(path) = path.map(Path::to_owned).or(replay.map(|run| run.join("plan.json")))
    {
        let chosen = arguments.fields.system.as_deref().filter(|system| registry::is_program(system));
        for note in portable::locate(file, &resolved(&path), chosen, LOCAL_MACHINE)? {
            errln!("note: {note}");
        }
    }
    if let Some((file, ..)) = &mut file {
        conceal_settings(&mut file.settings);
    }
    let mut flags = arguments.fields.clone();
    if let Some(limit) = flags.measure.unwrap_or_default().take_relative_limits().first() {
        let reason = "a relative limit needs `compare` with a --baseline".to_owned();
        return Err(wrong(&format!("--{}", limit.name), reason));
    }
    flags.stretch |= environment == Environment::Processes && stretches_by_default();
    let system = flags.system.as_deref().or_else(|| file.as_ref()?.0.system.as_deref());
    let is_program = system.is_some_and(registry::is_program);
    let simulated_program =
        system.filter(|_| is_program && environment == Environment::Simulation).map(str::to_owned);
    // Reading such a program could need an image or a cluster.
    if let Some(name) =
        simulated_program.as_deref().filter(|name| registry::is_compose(registry::split_variant(name).0))
    {
        return Err(cannot_simulate(name, "only real time has Compose projects"));
    }
    for text in &arguments.set {
        let (name, value) =
            text.split_once('=').ok_or_else(|| wrong("--set", format!("`{text}` is not NAME=VALUE")))?;
        if let Some(option) = name.strip_prefix("workload.") {
            flags.workload_options.insert(option.to_owned(), value.into());
        } else if is_program {
            flags.settings.insert(name.to_owned(), value.to_owned());
        } else {
            flags
                .options
                .insert(name.to_owned(), value.parse::<u64>().map_or_else(|_| value.into(), Into::into));
        }
    }
    let system = named_program(&flags, file.as_ref().map(|(file, ..)| file))?;
    if let Some((name, system)) = simulated_program.zip(system.as_ref())
        && let Some(reason) = system.kind.program().and_then(Program::simulation_obstacle)
    {
        return Err(cannot_simulate(&name, &reason));
    }
    if let Some((file, origin, text)) = file.as_mut().filter(|_| path.is_some()) {
        let names = system.as_ref().map_or_default(|system| system.names());
        rashomon_plan::resolve_names(file, origin, text, names)?;
    }
    let custom = system.as_ref().map_or_default(|system| &system.declared.custom_faults[..]);
    let kinds = arguments.nemesis.as_ref().map(|text| rashomon_plan::parse_kinds(text, custom));
    let kinds = kinds.transpose().map_err(|error| wrong("--nemesis", error.to_string()))?;
    let mut request = Request::of_flags(flags).with_faults(kinds, arguments.nemesis_interval);
    if let Some((fields, name, text)) = file {
        request = request.with_file(fields, &name, &text);
    }
    Ok(request.with_system(system).in_mode(mode).on(environment, LOCAL_MACHINE))
}

fn cannot_simulate(program: &str, reason: &str) -> PlanError {
    PlanError::of_flags(format!("{program} cannot be simulated: {reason}"))
}

/// Loads the system that the flags or the plan file name, if it is an external program. Returns `None`
/// otherwise.
fn named_program(flags: &PlanFile, file: Option<&PlanFile>) -> Result<Option<Arc<System>>, PlanError> {
    let name = flags.system.as_ref().or_else(|| file?.system.as_ref());
    let Some(name) = name.filter(|name| registry::is_program(name)) else { return Ok(None) };
    let settings = file.into_iter().chain([flags]).flat_map(|plan| plan.settings.clone()).collect();
    Ok(Some(Arc::new(read_program(name, &settings)?)))
}

/// Reads the file of `--plan` if it is the schedule of a shrunk simulation.
///
/// Flags may name its system, a fabric and `--stretch`. The schedule defines everything else, including the
/// seed.
pub(crate) fn read_schedule(
    arguments: &PlanArguments,
    has_many_seeds: bool,
) -> Result<Option<Schedule>, PlanError> {
    let Some(file) = arguments.plan.as_deref().filter(|file| schedule::is_schedule(file.as_ref())) else {
        return Ok(None);
    };
    let schedule = schedule::read(file.as_ref(), LOCAL_MACHINE)?;
    let system = schedule.plan.system.argument();
    if arguments.fields.system.as_ref().is_some_and(|named| named != system) {
        return Err(PlanError::of_flags(format!("{file} is a schedule for {system}")));
    }
    let mut others = PlanArguments { plan: None, ..arguments.clone() };
    others.fields.fabric = None;
    others.fields.stretch = false;
    match others.words().first().map(String::as_str).or(has_many_seeds.then_some("--seeds")) {
        Some(flag) => Err(PlanError::of_flags(format!("{flag} cannot be used with the schedule {file}"))),
        None => Ok(Some(schedule)),
    }
}

/// Whether the environment asks for `--stretch`, as that of a shared machine may.
pub(crate) fn stretches_by_default() -> bool {
    std::env::var_os("RASHOMON_STRETCH").is_some_and(|value| !value.is_empty() && value != "0")
}

/// A seed for a run that is given none: the only random choice that is not derived from a seed.
pub(crate) fn fresh_seed() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    // The standard library keys its hashers from the operating system's randomness. Six digits are easy to
    // repeat.
    std::hash::RandomState::new().build_hasher().finish() % 1_000_000
}

/// The name of this binary: `rashomon`, or the name of a custom binary with its own systems.
pub(crate) fn program() -> String {
    let called = std::env::args_os().next().map(PathBuf::from);
    let name = called.as_deref().and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
    name.unwrap_or_else(|| "rashomon".to_owned())
}

/// The command that runs `plan` again: the flags as they were given, and its seed.
pub(crate) fn command(verb: &str, plan: &Plan, arguments: &PlanArguments) -> CommandLine {
    let mut arguments = arguments.clone();
    arguments.fields.seed = None;
    command_as_given(verb, plan, &arguments).with_flag("--seed", plan.seed)
}

/// The command for the system of `plan` with exactly these flags.
pub(crate) fn command_as_given(verb: &str, plan: &Plan, arguments: &PlanArguments) -> CommandLine {
    command_for(verb, &[plan.system.argument().to_owned()], arguments)
}

/// The command with these arguments for its `systems`, and exactly these flags.
pub(crate) fn command_for(verb: &str, systems: &[String], arguments: &PlanArguments) -> CommandLine {
    let file = arguments.plan.as_ref().map(|file| resolved(file.as_ref()).display().to_string());
    CommandLine::new(&program(), verb)
        .with(systems)
        .with(PlanArguments { plan: file, ..arguments.clone() }.words())
}

/// The command that runs a plan file.
pub(crate) fn command_of_file(verb: &str, file: &Path) -> CommandLine {
    CommandLine::new(&program(), verb).with_flag("--plan", file.display())
}

/// Resolves symbolic links, since `runs/latest` will later point to another run.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |path, next| {
        let path = path.join(next);
        match std::fs::read_link(&path) {
            Ok(target) => path.parent().unwrap_or(Path::new("")).join(target),
            Err(_) => path,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_followed_wherever_they_stand() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("raft-1", folder.path().join("latest")).unwrap();
        let file = resolved(&folder.path().join("latest/plan.json"));
        assert!(file.ends_with("raft-1/plan.json"), "{}", file.display());
    }
}
