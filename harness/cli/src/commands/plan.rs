//! From flags and a plan file to a valid plan, and back to the command that repeats it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rashomon_run::plan::{self, Environment, PlanError, PlanFile};
use rashomon_run::{FabricKind, Plan, Schedule, System, registry};

use crate::args::PlanArguments;

/// What the flags and the plan file say, before it is checked.
pub(super) struct Request {
    flags: PlanFile,
    file: Option<(PlanFile, String, String)>,
    faults: plan::Faults,
    /// The system, if it is a program. Its file is read once for all seeds.
    program: Option<Arc<System>>,
    /// The seed in the `[defaults]` of a system file.
    default_seed: Option<u64>,
}

impl Request {
    /// Reads flags and plan file, for a run in this environment.
    pub(super) fn read(
        arguments: &PlanArguments,
        replay: Option<&Path>,
        environment: Environment,
    ) -> Result<Request, PlanError> {
        let wrong = |flag: &str, reason: String| PlanError { origin: flag.to_owned(), line: None, reason };
        let read = arguments.plan.as_ref().map(|path| plan::read(path)).transpose()?;
        let replayed = replay.map(rashomon_run::replay).transpose()?.map(|file| (file, String::new()));
        let origin =
            arguments.plan.as_deref().or(replay).map(|path| path.display().to_string()).unwrap_or_default();
        let setting = |text: &String| match text.split_once('=') {
            Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
            None => Err(wrong("--set", format!("`{text}` is not NAME=VALUE"))),
        };
        let mut options = rashomon_core::Map::new();
        for option in &arguments.options {
            let Some((name, value)) = option.split_once('=') else {
                return Err(wrong("--option", format!("`{option}` is not NAME=VALUE")));
            };
            options.insert(name.to_owned(), value.parse::<u64>().map_or_else(|_| value.into(), Into::into));
        }
        let flags = PlanFile {
            version: 1,
            system: arguments.system.clone(),
            nodes: arguments.nodes,
            workload: arguments.workload.clone(),
            input: arguments.input.clone(),
            isolation: arguments.isolation.map(|level| level.to_string()),
            time_limit: arguments.time_limit,
            rate: arguments.rate,
            concurrency: arguments.concurrency,
            both_sides: None,
            black_box: arguments.black_box,
            keys: None,
            measure: None,
            seed: arguments.seed,
            fabric: None,
            bugs: arguments.bug.clone(),
            control: arguments.control.clone(),
            options,
            settings: arguments.set.iter().map(setting).collect::<Result<_, _>>()?,
            simulation: None,
            nemesis: None,
            scenarios: arguments.scenario.clone(),
            liveness: arguments.liveness,
            failover: arguments.failover,
            command: None,
        };
        let file = read.or(replayed).map(|(file, text)| (file, origin, text));
        let system = named_program(&flags, file.as_ref().map(|(file, ..)| file))?;
        let program = system.as_ref().and_then(|system| system.kind.program());
        let custom = program.map(registry::Program::custom_faults).unwrap_or_default();
        let kinds = arguments.nemesis.as_ref().map(|text| plan::parse_kinds(text, &custom));
        let kinds = kinds.transpose().map_err(|reason| wrong("--nemesis", reason))?;
        let default_seed = program
            .and_then(|program| program.defaults.iter().find(|field| field.name == "seed")?.value.as_u64());
        let faults = plan::Faults { kinds, interval: arguments.nemesis_interval, environment };
        Ok(Request { flags, file, faults, program: system, default_seed })
    }

    /// The same request for this fabric, if the flags name one.
    pub(super) fn on(self, fabric: Option<FabricKind>) -> Request {
        Request { flags: PlanFile { fabric, ..self.flags }, ..self }
    }

    /// The same request with these measurements and limits.
    pub(super) fn measuring(self, measure: Option<plan::Measure>) -> Request {
        Request { flags: PlanFile { measure, ..self.flags }, ..self }
    }

    /// The same request with this nemesis, whatever flags and file say.
    pub(super) fn under(self, nemesis: plan::Nemesis) -> Request {
        let faults = plan::Faults { kinds: None, interval: None, ..self.faults };
        Request { flags: PlanFile { nemesis: Some(nemesis), ..self.flags }, faults, ..self }
    }

    /// Whether the flags or the file say when faults happen.
    pub(super) fn times_faults(&self) -> bool {
        let has_nemesis = self.file.as_ref().is_some_and(|(file, ..)| file.nemesis.is_some());
        self.faults.interval.is_some() || has_nemesis && self.faults.kinds.is_none()
    }

    /// The plan of a seed. `base` is used for what flags and file leave open.
    pub(super) fn plan(&self, base: Option<PlanFile>, seed: u64) -> Result<Plan, PlanError> {
        let file =
            self.file.as_ref().map(|(file, origin, text)| (file.clone(), origin.as_str(), text.as_str()));
        let flags = PlanFile { seed: Some(seed), ..self.flags.clone() };
        Plan::assemble_with(self.program.clone(), flags, file, base, self.faults.clone(), seed)
    }

    /// The plan of a seed in a sweep: its profile fills in what flags and file leave open.
    pub(super) fn drawn(&self, seed: u64) -> Result<Plan, PlanError> {
        let drawn = rashomon_run::sweep::draw_for(
            &self.plan(None, seed)?,
            self.faults.environment,
            self.time_limit(),
        );
        self.plan(Some(drawn), seed)
    }

    /// The seed that the flags or the file give.
    pub(super) fn seed(&self) -> Option<u64> {
        self.flags.seed.or_else(|| self.file.as_ref().and_then(|(file, ..)| file.seed)).or(self.default_seed)
    }

    /// The time limit that the flags or the file give.
    pub(super) fn time_limit(&self) -> Option<Duration> {
        self.flags.time_limit.or_else(|| self.file.as_ref().and_then(|(file, ..)| file.time_limit))
    }
}

/// The program that the flags or the plan file name, if the system is one.
fn named_program(flags: &PlanFile, file: Option<&PlanFile>) -> Result<Option<Arc<System>>, PlanError> {
    let name = flags.system.as_ref().or_else(|| file?.system.as_ref());
    let Some(name) = name.filter(|name| registry::is_program(name)) else { return Ok(None) };
    let settings = file.into_iter().chain([flags]).flat_map(|plan| plan.settings.clone()).collect();
    Ok(Some(Arc::new(registry::read_program(name, &settings)?)))
}

/// Checks that the flags contradict no schedule: they may name its system, and nothing else that it contains.
pub(super) fn check_schedule(
    arguments: &PlanArguments,
    file: &Path,
    schedule: &Schedule,
) -> Result<(), PlanError> {
    let wrong = |reason: String| PlanError { origin: "command line".to_owned(), line: None, reason };
    let system = &schedule.plan.system.name;
    if arguments.system.as_ref().is_some_and(|named| named != system) {
        return Err(wrong(format!("{} is a schedule for {system}", file.display())));
    }
    match flags(arguments).first() {
        Some((flag, _)) => Err(wrong(format!("{flag} cannot be used with --schedule, which defines it"))),
        None => Ok(()),
    }
}

/// A seed for a run that is given none: the only random choice that is not derived from a seed.
pub(super) fn fresh_seed() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    // The standard library keys its hashers from the operating system's randomness. Six digits are easy to repeat.
    std::hash::RandomState::new().build_hasher().finish() % 1_000_000
}

/// The name of this binary: `rashomon`, or that of one with systems of its own.
pub(super) fn program() -> String {
    let called = std::env::args_os().next().map(PathBuf::from);
    let name = called.as_deref().and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
    name.unwrap_or_else(|| "rashomon".to_owned())
}

/// The command that runs `system` again with the flags as they were given, except for the seed.
///
/// `verb` is `test` or `sim`; `more` comes last.
pub(super) fn command(
    verb: &str,
    system: &str,
    arguments: &PlanArguments,
    replay: Option<&Path>,
    more: &str,
) -> String {
    let mut words = vec![program(), verb.to_owned(), system.to_owned()];
    if let Some(run) = replay {
        words.push(format!("--replay {}", quoted(&resolved(run).display().to_string())));
    }
    let flags = flags(arguments).into_iter().filter(|(flag, _)| *flag != "--seed");
    words.extend(flags.map(|(flag, value)| {
        if value.is_empty() { flag.to_owned() } else { format!("{flag} {}", quoted(&value)) }
    }));
    words.push(more.to_owned());
    words.join(" ")
}

/// The flags that were given, except for the system.
pub(super) fn flags(arguments: &PlanArguments) -> Vec<(&'static str, String)> {
    let PlanArguments { system: _, nodes, workload, nemesis, nemesis_interval, time_limit, .. } = arguments;
    let PlanArguments { isolation, rate, concurrency, seed, bug, control, options, plan, .. } = arguments;
    let time = |time: &Option<Duration>| {
        time.map(|time| humantime::format_duration(time).to_string().replace(' ', ""))
    };
    let single = [
        ("--plan", plan.as_ref().map(|file| resolved(file).display().to_string())),
        ("--black-box", arguments.black_box.then(String::new)),
        ("--control", control.clone()),
        ("--nodes", nodes.map(|nodes| nodes.to_string())),
        ("--workload", workload.clone()),
        ("--input", arguments.input.clone()),
        ("--isolation", isolation.map(|level| level.to_string())),
        ("--nemesis", nemesis.clone()),
        ("--nemesis-interval", time(nemesis_interval)),
        ("--time-limit", time(time_limit)),
        ("--rate", rate.map(|rate| rate.to_string())),
        ("--concurrency", concurrency.map(|clients| clients.to_string())),
        ("--scenario", (!arguments.scenario.is_empty()).then(|| arguments.scenario.join(","))),
        ("--liveness", arguments.liveness.map(|liveness| liveness.to_string())),
        ("--failover", arguments.failover.map(|failover| failover.to_string())),
        ("--seed", seed.map(|seed| seed.to_string())),
    ];
    let bugs = bug.iter().map(|bug| ("--bug", bug.clone()));
    let options = options.iter().map(|option| ("--option", option.clone()));
    let options = options.chain(arguments.set.iter().map(|setting| ("--set", setting.clone())));
    bugs.chain(single.into_iter().filter_map(|(flag, value)| Some((flag, value?)))).chain(options).collect()
}

/// A word that a shell reads as it stands.
pub(super) fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./,=:@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// The path with its links followed: `runs/latest` names another run tomorrow.
pub(super) fn resolved(path: &Path) -> PathBuf {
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

    #[test]
    fn words_are_quoted_for_the_shell() {
        assert_eq!([quoted("a=1"), quoted("my run"), quoted("it's")], ["a=1", "'my run'", r"'it'\''s'"]);
    }
}
