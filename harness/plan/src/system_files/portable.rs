//! Copies the files that a plan names into its run's folder, and finds them when the plan is repeated.
//!
//! The original files take precedence over the copies, so that repeating a plan after a fix tests the fixed
//! files. The copies are for machines that lack the originals. An upload has only checksums, and no copies.

use std::path::{Path, PathBuf};

use rashomon_core::SmallMap;
use rashomon_results::store::SystemCopy;
use rashomon_results::{RunFolder, StoreError};
use rashomon_system_file::Sources;

use crate::registry::{split_files, split_variant};
use crate::{Machine, Plan, PlanError, PlanFile};

/// The file name of the plan that `shrink` writes. The folder of a run of that plan lies beside it.
pub const SHRUNK_PLAN: &str = rashomon_results::store::OwnFile::ShrunkPlan.name();
/// The name of the copy of a workload's input.
const INPUT: &str = "input.txt";
/// Maximum number of files in a note.
const MAX_NAMED: usize = 10;

/// Copies the plan's input, its system file and the files that this names into the run's folder.
pub fn store(plan: &Plan, run: &RunFolder) -> Result<(), StoreError> {
    if let Some(input) = &plan.input {
        run.write_result(INPUT, &input.text)?;
    }
    let Some(program) = plan.system.kind.program() else { return Ok(()) };
    let argument = plan.system.argument();
    let named = split_files(split_variant(argument).0);
    let sources = program.sources(plan.nodes).or_else(|| program.given_files(&named));
    let Some(Sources { folder, files, omitted, checked, .. }) = sources else { return Ok(()) };
    let checksum = |name: PathBuf| SystemCopy::checksum(&folder.join(&name)).map(|checksum| (name, checksum));
    let copy = SystemCopy {
        version: rashomon_core::format::VERSION,
        name: plan.system.name.clone(),
        argument: argument.to_owned(),
        original: folder.join(named[0].file_name().unwrap_or_default()),
        files: files.iter().map(|(name, (_, is_executable))| (name.clone(), *is_executable)).collect(),
        omitted,
        checksums: checked.into_iter().filter_map(checksum).collect(),
    };
    run.write_system(&copy, |name| &files[name].0)
}

/// If `path` is the plan of a stored run, changes the file names in `plan` to files that exist on this
/// machine: the originals, or else the run's copies. `chosen` is the program on the command line, which
/// replaces that of the plan. Returns notes for the user.
pub fn locate(
    plan: &mut PlanFile,
    path: &Path,
    chosen: Option<&str>,
    machine: Machine,
) -> Result<Vec<String>, PlanError> {
    let folder = path.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
    let runs = if path.ends_with(SHRUNK_PLAN) {
        RunFolder::all(folder).into_iter().flatten().chain(RunFolder::open(&folder.join(".."))).collect()
    } else {
        Vec::from_iter(RunFolder::open(folder))
    };
    for run in runs.iter().filter(|run| run.schedule_file().exists()) {
        let input = run.path().join(INPUT);
        if plan.input.as_ref().is_some_and(|file| !Path::new(file).exists()) && input.exists() {
            plan.input = Some(input.display().to_string());
        }
        if let Some(copy) = run
            .system()
            .map_err(|error| PlanError::of_flags(error.to_string()))?
            .filter(|copy| plan.system.as_ref() == Some(&copy.argument))
        {
            return match chosen {
                Some(argument) => Ok(changes(&copy, &first_file(argument))),
                // A Compose project or an executable has no system file, and no copy.
                None if copy.files.is_empty() && copy.omitted.is_empty() => {
                    Ok(changes(&copy, &first_file(&copy.argument)))
                }
                None => locate_system(plan, run, &copy, machine),
            };
        }
    }
    Ok(Vec::new())
}

fn first_file(argument: &str) -> PathBuf {
    split_files(split_variant(argument).0).swap_remove(0)
}

fn locate_system(
    plan: &mut PlanFile,
    run: &RunFolder,
    copy: &SystemCopy,
    machine: Machine,
) -> Result<Vec<String>, PlanError> {
    let (named, variant) = split_variant(&copy.argument);
    let argument =
        |file: &Path| file.display().to_string() + &variant.map_or_default(|name| format!(":{name}"));
    let stored = copy.file(run);
    for file in [Path::new(named), &copy.original].into_iter().filter(|file| file.is_file()) {
        // An error in the file is reported when the plan is built.
        let system = (machine.read_program)(&argument(file), &plan.settings).ok();
        if system.as_ref().is_some_and(|system| system.name != copy.name) {
            continue;
        }
        plan.system = Some(argument(file));
        return Ok(changes(copy, file));
    }
    if !stored.is_file() {
        return Err(PlanError::of_flags(format!(
            "the run's {named} is not here, and {} has no copy of it. Run this command in your checkout, in the \
             folder where the test ran, or name the system file on the command line",
            run.path().display()
        )));
    }
    copy.restore_permissions(run).map_err(|error| PlanError::of_flags(error.to_string()))?;
    plan.system = Some(argument(&stored));
    let mut notes = vec![format!(
        "the run's {named} is not here; executing the commands of its copy {}",
        stored.display()
    )];
    let mut missing = SmallMap::<_, Vec<_>>::new();
    for (name, reason) in copy.omitted.iter().filter(|(name, _)| !stored.with_file_name(name).exists()) {
        missing.entry(reason).or_default().push(name.as_path());
    }
    for (reason, paths) in missing {
        notes.push(format!("not copied ({reason}): {}; add what is needed beside that copy", listed(&paths)));
    }
    Ok(notes)
}

/// A note that names the files that have changed since the run, if there are any.
fn changes(copy: &SystemCopy, system_file: &Path) -> Vec<String> {
    let changed = copy.changed(system_file);
    if changed.is_empty() || !system_file.is_file() {
        return Vec::new();
    }
    let (file, changed) = (system_file.display(), listed(&changed));
    vec![format!("using {file}, whose files differ from those of the run: {changed}")]
}

fn listed(paths: &[&Path]) -> String {
    let names: Vec<_> = paths.iter().take(MAX_NAMED).map(|path| path.to_string_lossy()).collect();
    let more = if paths.len() > MAX_NAMED { " and more, see system.json" } else { "" };
    names.join(", ") + more
}
