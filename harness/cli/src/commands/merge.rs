//! `rashomon merge`: joins the results of shards.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_report::index;
use rashomon_results::store::{OwnFile, document};
use rashomon_results::{Case, RunFolder, RunInfo, StoreError, Suite, junit, markdown};
use rashomon_verdict::Facts;
use rashomon_verdict::stored::{Options, judge_folder, main_runs, other_clusters};
use walkdir::{DirEntry, WalkDir};

use crate::exit::{CommandError, Exit};
use crate::output::destination::claim_files;
use crate::output::ending;
use crate::output::flags::FileArguments;
use crate::output::results::print_suite;

const SUITE: &str = OwnFile::Suite.name();

/// Join the results of shards into one folder with one verdict.
///
/// The folder gets the runs, `suite.json`, `junit.xml`, `summary.md` and `index.html`. The verdict is the
/// worst of all; it is unknown at best when a shard is missing. Shards belong together if they ran with the
/// same command, version of the system, and variable `RASHOMON_JOB`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  rashomon merge shard-1/runs shard-2/runs
  rashomon merge artifacts/* --out merged --summary \"$GITHUB_STEP_SUMMARY\"")]
pub(crate) struct MergeArguments {
    /// The output folders of the shards, or folders of single runs.
    #[arg(required = true, value_name = "RUN")]
    pub(crate) runs: Vec<PathBuf>,
    /// The folder to make.
    #[arg(long, value_name = "DIR", default_value = "merged")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) files: FileArguments,
}

pub(crate) fn run(arguments: &MergeArguments) -> Result<Exit, CommandError> {
    let out = &arguments.out;
    let suites: Result<Vec<Vec<Suite>>, StoreError> =
        arguments.runs.iter().map(|path| suites_of(path)).collect();
    let mut suites = Suite::without_repeats(suites.map_err(|error| CommandError::usage(&error))?.concat());
    check_folder(out)?;
    for case in suites.iter_mut().flat_map(|suite| &mut suite.cases) {
        let copied = case.info.run.take().map(|run| copy_run(Path::new(&run), out)).transpose();
        case.info.run =
            copied.map_err(|error| CommandError::harness(&error))?.map(|run| run.display().to_string());
    }
    let merged = Suite::merge(suites);
    let info = RunInfo { run: Some(out.display().to_string()), ..merged.info.clone() };
    let merged = Suite { info, ..merged };
    let index = write(&merged, out).map_err(|error| CommandError::harness(&error))?;
    if arguments.json {
        outln!("{}", serde_json::to_string_pretty(&merged).expect("a suite is plain data"));
    } else {
        print_suite(&merged, None);
        outln!("\n  index   {}", index.display());
    }
    let exit = merged.status.into();
    ending::report_suite(merged);
    Ok(exit)
}

/// Checks that the results replace nothing in `out` but files that Rashomon can write again.
fn check_folder(out: &Path) -> Result<(), CommandError> {
    if out.join(SUITE).exists() {
        let reason =
            format!("{}: there are results already; choose another --out", out.join(SUITE).display());
        return Err(CommandError::usage(&reason));
    }
    if let Some(run) = out.ancestors().find(|folder| RunFolder::is_run(folder)) {
        let reason = format!("{}: this is the folder of one run; choose another --out", run.display());
        return Err(CommandError::usage(&reason));
    }
    claim_files(out, &OwnFile::OF_MERGE)
}

/// Writes the merged results beside their runs, and returns the path of the index.
fn write(merged: &Suite, out: &Path) -> Result<PathBuf, StoreError> {
    fs::create_dir_all(out).map_err(StoreError::io(out, "making the folder of runs"))?;
    merged.write(&out.join(SUITE))?;
    merged.write_grades_beside(&out.join(SUITE))?;
    document::write_whole(&out.join(OwnFile::Junit.name()), junit::render_suite(merged).as_bytes())?;
    document::write_whole(&out.join(OwnFile::Summary.name()), markdown::render(merged).as_bytes())?;
    index::write(out)
}

/// Reads the results of a folder of runs, or of a single run. Run paths are updated to their current
/// location.
fn suites_of(path: &Path) -> Result<Vec<Suite>, StoreError> {
    if let Ok(run) = RunFolder::open(path) {
        return Ok(vec![suite_of(&run)?]);
    }
    let mut suites = stored_suites(path)?;
    let cases = suites.iter().flat_map(|suite| &suite.cases);
    let listed: BTreeSet<PathBuf> =
        cases.filter_map(|case| case.info.run.as_ref().map(PathBuf::from)).collect();
    // Runs of single commands, and of a command that was killed, are in no suite.
    for run in main_runs(RunFolder::all(path)?).iter().filter(|run| !listed.contains(run.path())) {
        suites.push(suite_of(run)?);
    }
    if suites.is_empty() {
        let reason = "no results: neither a run nor a file suite*.json".to_owned();
        return Err(StoreError::NotARun { path: path.to_owned(), reason });
    }
    Ok(suites)
}

/// Reads the files `suite*.json` of a folder of runs, and verifies the runs that they list.
pub(crate) fn stored_suites(path: &Path) -> Result<Vec<Suite>, StoreError> {
    let mut suites = Suite::read_all(path)?;
    for Suite { cases, errors, .. } in &mut suites {
        for case in cases {
            // The folder was copied from elsewhere, so the stored run paths are stale.
            let run = case.info.run.as_ref().and_then(|run| Some(path.join(Path::new(run).file_name()?)));
            let run = run.filter(|run| run.is_dir());
            errors.extend(run.as_deref().and_then(damage));
            case.info.run = run.as_ref().map(|run| run.display().to_string());
        }
    }
    Ok(suites)
}

/// Says why a run no longer has the files from which its verdict was computed. `None` if it has them.
fn damage(run: &Path) -> Option<String> {
    match RunFolder::open(run).and_then(|folder| folder.facts::<Facts>()) {
        Ok(Some(_)) => None,
        Ok(None) => Some(format!("{}: facts.json is missing", run.display())),
        Err(error) => Some(error.to_string()),
    }
}

/// The suite of a single run. A run without a verdict counts as not run.
pub(crate) fn suite_of(run: &RunFolder) -> Result<Suite, StoreError> {
    if !run.facts_file().exists() {
        let problem = format!("{}: no verdict: {}", run.id(), run.why_no_verdict());
        return Ok(Suite::new("several commands", RunInfo::default(), 0, Vec::new(), vec![problem]));
    }
    let verdict = judge_folder(run, Options::default())?.verdict;
    let name = verdict.info.seed.map_or_else(|| run.id(), rashomon_search::sweep::seed_name);
    let system = verdict.info.system.clone().unwrap_or_default();
    let case = Case::new(name, &verdict);
    Ok(Suite::new(format!("run {system}"), verdict.info, 1, vec![case], Vec::new()))
}

/// Copies the folder of a run into `out`, unless it is there. Runs of two machines may have the same name.
pub(crate) fn copy_run(run: &Path, out: &Path) -> Result<PathBuf, String> {
    let name = run.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let failed = |path: &Path, error: std::io::Error| format!("{}: {error}", path.display());
    fs::create_dir_all(out).map_err(|error| failed(out, error))?;
    let mut target = out.join(&name);
    if fs::canonicalize(&target).is_ok_and(|target| fs::canonicalize(run).is_ok_and(|run| run == target)) {
        return Ok(target);
    }
    for number in 2.. {
        match fs::create_dir(&target) {
            Ok(()) => break,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                target = out.join(format!("{name}-{number}"));
            }
            Err(error) => return Err(failed(&target, error)),
        }
    }
    copy_content(run, &target)?;
    for other in RunFolder::open(run).iter().flat_map(other_clusters) {
        // The facts of the run name its other clusters, so these cannot be renamed.
        let copy = out.join(other.id());
        if fs::create_dir(&copy).is_ok() {
            copy_content(other.path(), &copy)?;
        }
    }
    Ok(target)
}

/// Copies files and folders, except what a node has made unreadable. A link is left out too, since a node may
/// have pointed it at a file of this machine.
fn copy_content(from: &Path, to: &Path) -> Result<(), String> {
    let nodes = from.join("nodes");
    for entry in WalkDir::new(from).min_depth(1) {
        let (path, copied) = match entry {
            Ok(entry) => (entry.path().to_owned(), copy_entry(&entry, from, to)),
            Err(error) => (error.path().unwrap_or(from).to_owned(), Err(error.into())),
        };
        match copied {
            Err(error) if error.kind() == ErrorKind::PermissionDenied && path.starts_with(&nodes) => {
                errln!("note: {} cannot be read, and is left out", path.display());
            }
            copied => copied.map_err(|error| format!("{}: {error}", path.display()))?,
        }
    }
    Ok(())
}

fn copy_entry(entry: &DirEntry, from: &Path, to: &Path) -> std::io::Result<()> {
    let target = to.join(entry.path().strip_prefix(from).expect("the walk stays in its folder"));
    if entry.file_type().is_dir() {
        fs::create_dir(target)?;
    } else if entry.file_type().is_file() {
        fs::copy(entry.path(), target)?;
    }
    Ok(())
}
