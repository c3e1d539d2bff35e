//! What every ending of a command leaves for a CI system: `--junit`, `--summary` and the index of runs.
//!
//! [`begin`] marks the files as unfinished, so that a command that is killed leaves nothing green. The
//! command reports its results and its errors here. [`finish`] writes them, once the exit code is known. The
//! state is global, since a process can end from any thread.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_core::Validity;
use rashomon_report::index;
use rashomon_results::comparison::Comparison;
use rashomon_results::{Case, RunFolder, RunInfo, Status, Suite, describe, junit, markdown};

use super::destination::{Destination, Output, claim_folder_of_runs};
use super::flags::{DEFAULT_OUT, FileArguments};
use crate::exit::{CommandError, Exit};

/// Maximum length of the name of a command, in characters.
const MAX_NAME: usize = 100;
/// The commands for which [`Command::outputs`](crate::command_line::Command::outputs) has a folder of runs.
const INDEXED: [&str; 6] = ["test", "explore", "sim", "shell", "zoo", "maelstrom"];

static ENDING: Mutex<Ending> =
    Mutex::new(Ending { junit: None, summary: None, runs: None, results: None, errors: Vec::new() });

#[derive(Default)]
struct Ending {
    junit: Option<Destination>,
    summary: Option<Destination>,
    /// The folder of runs, if the command writes their index.
    runs: Option<PathBuf>,
    results: Option<Results>,
    errors: Vec<String>,
}

enum Results {
    Suite(Box<Suite>),
    Comparison(Box<Comparison>, Duration),
}

/// Checks the outputs of a command, and replaces the results of an earlier one.
pub(crate) fn begin(files: &FileArguments, runs: Option<&Path>) -> Result<(), CommandError> {
    let unfinished = Suite::begun(name(), RunInfo::default(), Vec::new());
    // A wrong output must not keep the others from saying so.
    let junit = files.junit.as_deref().map(|path| {
        let junit = Destination::claim(path, Output::Junit, None)?;
        // A pipe or a device must get only one document.
        if junit.is_replaced() {
            junit.write(&junit::render_suite(&unfinished))?;
        }
        lock().junit = Some(junit);
        Ok(())
    });
    let summary = files.summary.as_deref().map(|path| {
        Destination::claim(path, Output::Summary, None).map(|summary| lock().summary = Some(summary))
    });
    let index = runs.map(|runs| {
        claim_folder_of_runs(runs)?;
        lock().runs = Some(runs.to_owned());
        mark_index(runs, &unfinished.errors)
    });
    [junit, summary, index].into_iter().flatten().collect()
}

/// Like [`begin`], for arguments that could not be parsed.
pub(crate) fn begin_unparsed() {
    let words: Vec<OsString> = std::env::args_os().take_while(|word| word != "--").collect();
    let value = |flag: &str| {
        let separate = words.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1].as_os_str());
        let joined = words.iter().find_map(|word| word.to_str()?.strip_prefix(flag)?.strip_prefix('='));
        let value = separate.filter(|word| !word.as_encoded_bytes().starts_with(b"-"));
        value.or(joined.map(OsStr::new)).map(PathBuf::from)
    };
    // The mistake may be that the flag has taken an input as its value.
    let is_markdown = |path: &PathBuf| !path.exists() || path.extension().is_none_or(|name| name == "md");
    let files = FileArguments { junit: value("--junit"), summary: value("--summary").filter(is_markdown) };
    let command = words.iter().skip(1).find(|word| !word.as_encoded_bytes().starts_with(b"-"));
    let has_index = command.is_some_and(|command| INDEXED.iter().any(|name| command == name));
    let runs = has_index.then(|| value("--out").unwrap_or_else(|| DEFAULT_OUT.into()));
    // The user gets the error of the parser, and that of an output once the arguments are right.
    let _ = begin(&files, runs.as_deref().filter(|runs| runs.join(index::FILE).exists()));
}

/// Records the results of the command.
pub(crate) fn report_suite(suite: Suite) {
    lock().results = Some(Results::Suite(Box::new(suite)));
}

/// Records the results of `compare`, which has taken this long.
pub(crate) fn report_comparison(comparison: Comparison, duration: Duration) {
    lock().results = Some(Results::Comparison(Box::new(comparison), duration));
}

/// Records an error that the command has printed.
pub(crate) fn report_error(error: String) {
    lock().errors.push(error);
}

/// Writes the files for a simulation that is stuck, and whose process is about to end.
pub(crate) fn finish_stuck(violation: &str) {
    let case = Case::plain("stuck".to_owned(), Validity::Invalid, violation.to_owned(), RunInfo::default());
    report_suite(Suite::new(name(), RunInfo::default(), 1, vec![case], Vec::new()));
    finish(Exit::Invalid);
}

/// Writes the files, and returns the exit code. A second call writes nothing.
pub(crate) fn finish(exit: Exit) -> Exit {
    let Ending { junit, summary, runs, results, mut errors } = std::mem::take(&mut *lock());
    if exit < Exit::Usage && results.is_some() {
        errors.clear();
    } else if errors.is_empty() {
        errors.push(format!("`{}` has failed; its output says why", name()));
    }
    let index = runs.filter(|_| !errors.is_empty()).map(|runs| mark_index(&runs, &errors));
    let results = with_errors(results, errors);
    let junit = junit.map(|file| file.write(&results.junit()));
    let summary = summary.map(|file| file.write(&results.markdown()));
    let failures = [junit, summary, index].into_iter().flatten().filter_map(Result::err);
    failures.fold(exit, |exit, failure| exit.max(failure.report()))
}

/// The results of a command that has ended with these errors. They are not valid if there are any.
fn with_errors(results: Option<Results>, errors: Vec<String>) -> Results {
    let suite = match results {
        Some(results) if errors.is_empty() || results.status() > Status::Known => return results,
        Some(Results::Suite(suite)) => {
            let Suite { name, info, expected, cases, notes, systems, .. } = *suite;
            Suite { notes, systems, ..Suite::new(name, info, expected, cases, errors) }
        }
        Some(Results::Comparison(..)) | None => Suite::new(name(), RunInfo::default(), 0, Vec::new(), errors),
    };
    Results::Suite(Box::new(suite))
}

impl Results {
    fn status(&self) -> Status {
        match self {
            Results::Suite(suite) => suite.status,
            Results::Comparison(comparison, _) => comparison.valid().into(),
        }
    }

    fn junit(&self) -> String {
        match self {
            Results::Suite(suite) => junit::render_suite(suite),
            Results::Comparison(comparison, duration) => junit::render_comparison(comparison, *duration),
        }
    }

    fn markdown(&self) -> String {
        match self {
            Results::Suite(suite) => markdown::render(suite),
            Results::Comparison(comparison, _) => comparison.markdown(),
        }
    }
}

/// Shows the problems of this command in the index, unless the folder has no results.
fn mark_index(runs: &Path, problems: &[String]) -> Result<(), CommandError> {
    if runs.join(index::FILE).exists() || RunFolder::all(runs).is_ok_and(|all| !all.is_empty()) {
        index::write_with(runs, problems).map_err(|error| CommandError::harness(&error))?;
    }
    Ok(())
}

/// The command without its flags, whose values may be secret: `test store.toml`.
fn name() -> String {
    let words = crate::input::words::shown();
    let is_flag = |word: &String| word.starts_with('-');
    let words: Vec<String> = words.skip_while(is_flag).take_while(|word| !is_flag(word)).collect();
    describe::shortened(&words.join(" "), MAX_NAME)
}

fn lock() -> MutexGuard<'static, Ending> {
    ENDING.lock().unwrap_or_else(PoisonError::into_inner)
}
