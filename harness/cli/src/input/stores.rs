//! Finds the histories in a run folder, a folder of runs, or a Jepsen store.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rashomon_checkers::formats::{self, TestOptions, Unsupported};
use rashomon_results::RunFolder;
use rashomon_verdict::stored::main_runs;

use super::history::{InputFailure, Source};

/// The names of the complete history in the folder of a run: ours, and Jepsen's.
const COMPLETE: [&str; 4] = ["history.jsonl", "history.edn", "history.edn.gz", "history.edn.zst"];

/// Fallback files of an old or interrupted Jepsen test, in order of preference.
const FALLBACKS: [&str; 4] = ["history.txt", "jepsen.log", "test.jepsen", "test.fressian"];

/// How many levels of folders are searched for runs. Jepsen stores runs in `store/NAME/TIME`, and a name may
/// contain slashes.
const MAX_DEPTH: usize = 4;

/// The part of `jepsen.log` in which the options of the test are searched.
const LOG_START: u64 = 1 << 18;

/// Finds the histories to which a path refers. A file is one history, and so is the folder of a run or a
/// folder of Cobra's logs. Any other folder stands for every file in it and every run below it.
pub(crate) fn find(path: &Path) -> Result<Vec<Source>, InputFailure> {
    if path.as_os_str() == "-" {
        return Ok(vec![Source::StandardInput]);
    }
    if !path.is_dir() {
        return Ok(vec![Source::File(path.to_owned())]);
    }
    if RunFolder::is_run(path) {
        return Ok(vec![Source::Run(path.to_owned())]);
    }
    let (mut files, folders) = list(path)?;
    if let Some(file) = history_of_run(&files) {
        return Ok(vec![Source::File(file)]);
    }
    if are_cobra_logs(&files)? {
        return Ok(vec![Source::CobraLogs(path.to_owned())]);
    }
    let runs = histories_of_runs(&folders, MAX_DEPTH)?;
    if !runs.is_empty() {
        // These files are reports, not histories.
        files.retain(|file| !has_extension(file, &["html", "md", "xml"]) && !is_suite(file));
    }
    if files.is_empty() && runs.is_empty() {
        let content = if folders.is_empty() { "is empty" } else { "contains only other folders" };
        return Err(InputFailure::input(format!(
            "this folder {content}; name a history, or the folder of a run"
        )));
    }
    Ok(files.into_iter().map(Source::File).chain(runs).collect())
}

/// The options of the Jepsen test that recorded a history, if its log is beside it.
pub(crate) fn test_options(source: &Source) -> Option<TestOptions> {
    let Source::File(path) = source else { return None };
    COMPLETE.iter().chain(&FALLBACKS).find(|name| path.ends_with(name))?;
    let mut start = Vec::new();
    File::open(path.with_file_name("jepsen.log")).ok()?.take(LOG_START).read_to_end(&mut start).ok()?;
    Some(TestOptions::of_log(&String::from_utf8_lossy(&start)))
}

/// Lists the files and the subfolders of a folder, sorted. Skips hidden entries, and links to folders such as
/// `latest`, through which a run would be checked twice.
fn list(folder: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), InputFailure> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let is_hidden = entry.file_name().to_string_lossy().starts_with('.');
        if !is_hidden && (entry.file_type()?.is_dir() || entry.path().is_file()) {
            paths.push(entry.path());
        }
    }
    paths.sort_unstable();
    Ok(paths.into_iter().partition(|path| path.is_file()))
}

fn histories_of_runs(folders: &[PathBuf], depth: usize) -> Result<Vec<Source>, InputFailure> {
    let mut histories = Vec::new();
    let main = main_runs(folders.iter().flat_map(|folder| RunFolder::open(folder)).collect());
    for folder in folders {
        if RunFolder::is_run(folder) {
            if !RunFolder::open(folder).is_ok_and(|run| main.iter().all(|other| other.path() != run.path())) {
                histories.push(Source::Run(folder.clone()));
            }
            continue;
        }
        let (files, folders) = list(folder)?;
        let is_client = folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with("client-"));
        if is_client
            && files.iter().any(|file| file.ends_with("operations.json") || file.ends_with("watch.json"))
        {
            return Err(InputFailure::input(Unsupported::EtcdReport));
        }
        match history_of_run(&files) {
            Some(history) => histories.push(Source::File(history)),
            None if depth > 1 => histories.extend(histories_of_runs(&folders, depth - 1)?),
            None => {}
        }
    }
    Ok(histories)
}

/// The best history among the files of a run; `None` if they are not those of a run.
fn history_of_run(files: &[PathBuf]) -> Option<PathBuf> {
    let named = |name: &&str| files.iter().find(|file| file.ends_with(name));
    let is_other_history =
        |file: &PathBuf| has_extension(file, &["edn", "jsonl"]) && !file.ends_with("results.edn");
    if !COMPLETE.iter().any(|name| named(name).is_some()) && files.iter().any(is_other_history) {
        return None;
    }
    let is_empty = |file: &&PathBuf| file.metadata().is_ok_and(|about| about.len() == 0);
    COMPLETE
        .iter()
        .chain(&FALLBACKS)
        .filter_map(named)
        .min_by_key(|file| is_empty(file) || has_extension(file, &["jepsen", "fressian"]))
        .cloned()
}

fn is_suite(file: &Path) -> bool {
    has_extension(file, &["json"])
        && file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("suite"))
}

pub(crate) fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    file.extension().is_some_and(|extension| extensions.iter().any(|one| extension == *one))
}

/// Whether these files are the logs of one history of Cobra.
fn are_cobra_logs(files: &[PathBuf]) -> Result<bool, InputFailure> {
    // Cobra writes other files beside its logs.
    let (logs, others): (Vec<&PathBuf>, Vec<&PathBuf>) =
        files.iter().partition(|file| has_extension(file, &["log"]));
    if !others.iter().all(|file| has_extension(file, &["debug", "error"])) {
        return Ok(false);
    }
    let mut start = Vec::new();
    for file in logs {
        start.clear();
        File::open(file)?.take(16).read_to_end(&mut start)?;
        // The log of a session without transactions is empty.
        if !start.is_empty() {
            return Ok(formats::is_cobra(&start));
        }
    }
    Ok(false)
}
