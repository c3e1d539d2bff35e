//! Decides which failed cases may run again.
//!
//! Real processes never run twice alike, so two kinds of failure do not show a defect: the machine was too
//! busy for a verdict, or a run that must find a bug missed it by chance. Every other failure is final. In
//! particular, a second attempt must never hide a panic, an error or a false positive.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{env, fmt, fs};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use walkdir::WalkDir;

/// How often a command of a page may run. `.config/nextest.toml` gives a case as many attempts.
const MAX_ATTEMPTS: u32 = 3;

/// Why a failure may be repeated. It is attached to the error as context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeatable {
    /// The verdict is unknown, and Rashomon measured that the machine or a node was starved.
    Starved,
    /// A run that must find a bug was valid or unknown.
    Missed,
}

impl fmt::Display for Repeatable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Repeatable::Starved => "may be repeated: the machine was starved",
            Repeatable::Missed => "may be repeated: the run missed the bug",
        })
    }
}

/// The result of a command.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The exit code, if the command has ended.
    pub code: Option<i32>,
    /// Standard output, followed by standard error.
    pub output: String,
    /// The verdicts that the command wrote, each with its path.
    pub verdicts: Vec<(PathBuf, Value)>,
}

impl Outcome {
    /// Marks the error of this command as repeatable, if the rules allow another attempt.
    pub fn classify(&self, error: anyhow::Error, must_find: bool) -> anyhow::Error {
        match self.code {
            // The panic of a thread or a subprocess may show nowhere but in the output.
            _ if self.output.contains("panicked") => error,
            Some(2) if self.was_starved() => error.context(Repeatable::Starved),
            Some(0 | 2) if must_find => error.context(Repeatable::Missed),
            _ => error,
        }
    }

    fn was_starved(&self) -> bool {
        let lists =
            self.verdicts.iter().flat_map(|(_, verdict)| [&verdict["problems"], &verdict["checkers"]]);
        lists.filter_map(Value::as_array).flatten().any(|entry| entry["cause"] == "starved")
    }
}

/// The verdict files below a folder before a command starts, so that the command gets no credit for them.
#[derive(Debug)]
pub struct EarlierVerdicts {
    folder: PathBuf,
    files: BTreeSet<(PathBuf, SystemTime)>,
}

impl EarlierVerdicts {
    /// Lists the verdict files that exist now.
    pub fn below(folder: &Path) -> EarlierVerdicts {
        // A control run only contributes to the verdict of its parent, and `nodes` has the files of programs.
        let files = WalkDir::new(folder)
            .into_iter()
            .filter_entry(|entry| entry.file_name() != "control-run" && entry.file_name() != "nodes")
            .flatten()
            .filter(|entry| entry.file_name() == "verdict.json")
            .filter_map(|entry| Some((entry.path().to_owned(), entry.metadata().ok()?.modified().ok()?)))
            .collect();
        EarlierVerdicts { folder: folder.to_owned(), files }
    }

    /// Reads the verdicts that have been written since.
    pub fn read_newer(&self) -> Vec<(PathBuf, Value)> {
        EarlierVerdicts::below(&self.folder)
            .files
            .difference(&self.files)
            .filter_map(|(path, _)| Some((path.clone(), serde_json::from_slice(&fs::read(path).ok()?).ok()?)))
            .collect()
    }
}

/// Calls `command` with the number of each attempt, until it succeeds or its failure is final.
///
/// This is for the commands of a page, since repeating a whole page would take minutes. nextest cannot see
/// these attempts, so each is added to the file `log`.
pub fn repeat<T>(name: &str, log: Option<&Path>, mut command: impl FnMut(u32) -> Result<T>) -> Result<T> {
    for attempt in 1..MAX_ATTEMPTS {
        let result = command(attempt);
        let Some(reason) = result.as_ref().err().and_then(anyhow::Error::downcast_ref::<Repeatable>) else {
            return result;
        };
        let line = format!("RETRY attempt {attempt} {reason}: {name}\n");
        eprint!("{line}");
        if let Some(log) = log {
            fs::File::options().append(true).open(log)?.write_all(line.as_bytes())?;
        }
    }
    command(MAX_ATTEMPTS)
}

/// The number of nextest's current attempt, from 1. Without nextest, there is only one attempt.
pub(crate) fn attempt() -> u32 {
    env::var("NEXTEST_ATTEMPT").ok().and_then(|number| number.parse().ok()).unwrap_or(1)
}

/// Runs an attempt of a case, unless the previous attempt failed in a way that is final.
///
/// nextest repeats every failed test, in a new process. So an attempt with a [`Repeatable`] failure creates
/// the file `permit`, and the next attempt fails at once without that file. An attempt that crashes or times
/// out creates no permit either.
pub(crate) fn run_if_permitted(attempt: u32, permit: &Path, case: impl FnOnce() -> Result<()>) -> Result<()> {
    if attempt > 1 && fs::remove_file(permit).is_err() {
        bail!("not run again, because the failure of an earlier attempt is final");
    }
    let result = case();
    if result.as_ref().is_err_and(anyhow::Error::is::<Repeatable>) {
        fs::create_dir_all(permit.parent().context("the permit has no folder")?)?;
        fs::write(permit, "")?;
    }
    result
}
