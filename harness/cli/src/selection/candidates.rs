//! The systems that the arguments of a command name.

use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_plan::{Environment, Mode, PlanError, registry, schedule};
use rashomon_results::Baseline;

use crate::exit::CommandError;
use crate::input::flags::PlanArguments;
use crate::input::plan;

/// Which systems to test, and what to compare them with.
#[derive(Debug, Default, Args)]
pub(crate) struct SuiteArguments {
    /// More systems or files. A family, such as `consensus`, stands for its systems.
    ///
    /// All share --budget and --jobs, and get one verdict. A system of a family is skipped if it does not
    /// support the other flags. A system that fails by design is expected to.
    #[arg(value_name = "SYSTEM", hide_short_help = true, value_parser = rashomon_plan::system_argument())]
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

    /// The last part of the path of its file.
    pub(super) fn file_name(&self) -> String {
        self.argument().trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()
    }

    /// The name of the system, if `error` says that its program is not installed.
    pub(super) fn name_if_not_installed(
        &self,
        environment: Environment,
        error: &PlanError,
    ) -> Option<String> {
        let request = plan::read(&self.flags, None, environment, Mode::Test).ok()?;
        let program = request.system()?.kind.program()?;
        (PlanError::from(program.installed().err()?) == *error).then(|| program.name.clone())
    }
}

impl SuiteArguments {
    /// The arguments that select systems.
    pub(super) fn words(&self, flags: &PlanArguments) -> Vec<String> {
        let all = self.all.then(|| "--all".to_owned());
        let words: Vec<String> =
            all.into_iter().chain(flags.fields.system.clone()).chain(self.others.clone()).collect();
        // A pattern such as `*` may match a file with the name of a built-in system, which must not replace
        // it.
        let is_pattern = words.len() > 1
            && words.iter().all(|word| {
                word.contains(char::REPLACEMENT_CHARACTER) || Path::new(word).symlink_metadata().is_ok()
            });
        let is_hidden = |word: &str| is_pattern && Path::new(word).is_file() && is_built_in(word);
        words.into_iter().map(|word| if is_hidden(&word) { format!("./{word}") } else { word }).collect()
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

/// Whether a word names a reference system, one of their families, or a bundled system file.
fn is_built_in(word: &str) -> bool {
    let is_family = registry::systems().iter().any(|system| system.info.family == word);
    is_family || registry::names().contains(&word)
}

/// The names by which results show systems, each given as its argument and its own name. Two files or
/// variants may have the same name, and then keep their arguments.
pub(super) fn distinct_names(systems: &[(&str, &str)]) -> Vec<String> {
    let is_shared = |name| systems.iter().filter(|(_, other)| *other == name).count() > 1;
    systems.iter().map(|&(argument, name)| if is_shared(name) { argument } else { name }.to_owned()).collect()
}
