//! Finds the histories in a run folder, a folder of runs, or a Jepsen store.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use rashomon_checkers::formats::{self, TestOptions, Unsupported};
use rashomon_core::text;
use rashomon_results::RunFolder;
use rashomon_verdict::stored::main_runs;

use super::compressed::decompressed;
use super::history::{InputFailure, Source};

/// The names of the complete history in the folder of a run: ours, and Jepsen's.
const COMPLETE: [&str; 2] = ["history.jsonl", "history.edn"];

/// Fallback files of an old or interrupted Jepsen test, in order of preference.
const FALLBACKS: [&str; 3] = ["history.json", "history.txt", "jepsen.log"];

/// Files that cannot be read, but show that a folder is that of a test. Such a test is refused, and not
/// skipped.
const UNREADABLE: [&str; 3] = ["test.jepsen", "test.fressian", "results.edn"];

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
    let mut search = Search { roots: vec![path.canonicalize()?] };
    let (mut files, folders) = search.list(path)?;
    if let Some(file) = history_of_run(&files).filter(|best| !has_better_files(best, &files)) {
        return search.histories_of_test(file, folders);
    }
    if are_cobra_logs(&files)? {
        return Ok(vec![Source::CobraLogs(path.to_owned())]);
    }
    let runs = search.histories_of_runs(&folders)?;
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
    rank(path)?;
    let names = ["jepsen.log", "jepsen.log.gz", "jepsen.log.zst"];
    let log = names.iter().find_map(|name| File::open(path.with_file_name(name)).ok())?;
    let mut start = Vec::new();
    decompressed(BufReader::new(log)).ok()?.take(LOG_START).read_to_end(&mut start).ok()?;
    Some(TestOptions::of_log(&text::prefix(&start)))
}

/// A search for the runs below a folder.
struct Search {
    /// That folder, and the others to which links have led.
    roots: Vec<PathBuf>,
}

impl Search {
    /// Lists the files and the subfolders of a folder, sorted. Skips hidden entries, and links such as
    /// `latest`, through which a run would be checked twice.
    fn list(&mut self, folder: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), InputFailure> {
        let mut paths = Vec::new();
        for entry in std::fs::read_dir(folder)? {
            let entry = entry?;
            let (path, is_hidden) = (entry.path(), entry.file_name().to_string_lossy().starts_with('.'));
            if !is_hidden && (entry.file_type()?.is_dir() || path.is_file() || self.adds_root(&path)) {
                paths.push(path);
            }
        }
        paths.sort_unstable();
        Ok(paths.into_iter().partition(|path| path.is_file()))
    }

    /// Whether a link leads to a folder that the search would not reach otherwise.
    fn adds_root(&mut self, link: &Path) -> bool {
        let is_new = |target: &PathBuf| {
            target.is_dir()
                && !self.roots.iter().any(|root| target.starts_with(root) || root.starts_with(target))
        };
        link.canonicalize().ok().filter(is_new).map(|target| self.roots.push(target)).is_some()
    }

    /// The history of a test, and those of any tests in its folders. `independent` has only parts of the
    /// first.
    fn histories_of_test(
        &mut self,
        history: PathBuf,
        mut folders: Vec<PathBuf>,
    ) -> Result<Vec<Source>, InputFailure> {
        let is_complete = rank(&history) < Some(COMPLETE.len());
        folders.retain(|folder| !(folder.ends_with("independent") || is_complete && is_of_node(folder)));
        Ok([Source::File(history)].into_iter().chain(self.histories_of_runs(&folders)?).collect())
    }

    fn histories_of_runs(&mut self, folders: &[PathBuf]) -> Result<Vec<Source>, InputFailure> {
        let mut histories = Vec::new();
        let main = main_runs(folders.iter().flat_map(|folder| RunFolder::open(folder)).collect());
        for folder in folders {
            if RunFolder::is_run(folder) {
                if !RunFolder::open(folder)
                    .is_ok_and(|run| main.iter().all(|other| other.path() != run.path()))
                {
                    histories.push(Source::Run(folder.clone()));
                }
                continue;
            }
            let (files, folders) = self.list(folder)?;
            let is_client =
                folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with("client-"));
            if is_client
                && files.iter().any(|file| file.ends_with("operations.json") || file.ends_with("watch.json"))
            {
                return Err(InputFailure::input(Unsupported::EtcdReport));
            }
            match history_of_run(&files) {
                Some(history) => histories.extend(self.histories_of_test(history, folders)?),
                None => histories.extend(self.histories_of_runs(&folders)?),
            }
        }
        Ok(histories)
    }
}

/// The place of a file's name among those that a test has. It may have a further extension, such as `.gz`.
fn rank(file: &Path) -> Option<usize> {
    let is_named = |name: &&str| file.ends_with(name) || file.file_stem().is_some_and(|stem| stem == *name);
    COMPLETE.iter().chain(&FALLBACKS).chain(&UNREADABLE).position(is_named)
}

/// Whether a folder in a test has the files of a node, of which one is only named like a history.
fn is_of_node(folder: &Path) -> bool {
    let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let ranked: Vec<PathBuf> = paths.filter(|path| rank(path).is_some()).collect();
    matches!(ranked.as_slice(), [file] if file.ends_with("history.txt") || file.ends_with("history.json"))
}

/// The best history among the files of a run; `None` if they are not those of a run.
fn history_of_run(files: &[PathBuf]) -> Option<PathBuf> {
    let ranked = files.iter().filter_map(|file| {
        let rank = rank(file)?;
        let is_empty = file.metadata().is_ok_and(|about| about.len() == 0);
        let is_readable = rank < COMPLETE.len() + FALLBACKS.len()
            && has_extension(file, &["jsonl", "edn", "json", "txt", "log", "gz", "zst"]);
        Some((is_empty || !is_readable, rank, file))
    });
    ranked.min().map(|(_, _, file)| file.clone())
}

/// Whether a folder has histories under names of their own, and no complete history of a run.
fn has_better_files(best: &Path, files: &[PathBuf]) -> bool {
    let extensions: &[&str] =
        if has_extension(best, &["json"]) { &["edn", "jsonl", "json"] } else { &["edn", "jsonl"] };
    let is_other_history = |file: &PathBuf| has_extension(file, extensions) && rank(file).is_none();
    rank(best) >= Some(COMPLETE.len()) && files.iter().any(is_other_history)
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
