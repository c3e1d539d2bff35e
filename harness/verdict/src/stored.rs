//! Judges the folder of a run again, with its control runs and the other clusters of its test.

use std::collections::BTreeSet;
use std::path::Path;

use rashomon_checkers::isolation::Level;
use rashomon_core::{Cause, History, Problem};
use rashomon_plan::KnownEntry;
use rashomon_results::trials::TrialStatus;
use rashomon_results::{RunFolder, RunInfo, RunVerdict, Status, StoreError};

use crate::check::Limits;
use crate::thresholds::MAX_CONTROL_RUNS;
use crate::{CONTROL_RUN, CheckedRun, Commands, Facts, clusters, judge, without_facts};

/// Finds the commands for the run in a folder, given the name of its workload.
pub type FindCommands<'a> = dyn Fn(&RunFolder, &str) -> Option<Box<dyn Commands>> + 'a;

/// How a stored run is judged. The default gives the verdict that the run itself had, and executes no
/// command.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// The limits of the checkers.
    pub limits: Limits,
    /// Replaces the `[[known]]` entries of the run.
    pub known: Option<&'a [KnownEntry]>,
    /// Replaces the isolation level of the run.
    pub isolation: Option<Level>,
    /// The commands to execute instead of using their stored results.
    pub commands: Option<&'a FindCommands<'a>>,
}

/// The verdict on a stored run.
#[derive(Debug)]
pub struct JudgedRun {
    /// The verdict.
    pub verdict: RunVerdict,
    /// The folder with the evidence. With other `[[known]]` entries, it may be that of another cluster.
    pub folder: RunFolder,
    /// The history in that folder, or an excerpt of a very long one. `None` if it was not checked.
    pub history: Option<History>,
}

impl JudgedRun {
    /// The result for a folder that cannot be judged: `unknown`, with the reason.
    pub fn unknown(folder: &RunFolder, reason: &impl ToString) -> JudgedRun {
        let info = RunInfo { run: Some(folder.path().display().to_string()), ..RunInfo::default() };
        JudgedRun { verdict: without_facts(info, reason.to_string()), folder: folder.clone(), history: None }
    }
}

/// Judges the run in a folder. A run that did not finish is unknown, and so is a cluster that is missing.
///
/// Fails if a file of the run is missing, has changed, or has an unknown version.
pub fn judge_folder(folder: &RunFolder, options: Options<'_>) -> Result<JudgedRun, StoreError> {
    let names = folder.facts::<Facts>()?.map_or_default(|facts| facts.clusters);
    let mut runs = Vec::new();
    for name in names.iter().flatten() {
        let other =
            open_in(&parent(folder), name).and_then(|other| judge_one(&other, options, MAX_CONTROL_RUNS));
        runs.push(other.unwrap_or_else(|error| {
            JudgedRun::unknown(folder, &format!("another cluster of this test cannot be read: {error}"))
        }));
    }
    let own = names.iter().position(Option::is_none).unwrap_or(0);
    runs.insert(own, judge_one(folder, options, MAX_CONTROL_RUNS)?);
    let (position, mut verdict) = clusters::combine(runs.iter().map(|run| run.verdict.clone()).collect());
    verdict.info.command.clone_from(&runs[own].verdict.info.command);
    if options.known.is_some() && verdict.status == Status::Known {
        verdict.problems.extend(unread_trials(&runs, options)?);
        verdict = verdict.concluded();
    }
    Ok(JudgedRun { verdict, ..runs.swap_remove(position) })
}

/// Reports the trials that no final reads have covered, because a failure that is known only now has ended
/// their cluster. With that entry, the test would have repeated them.
fn unread_trials(runs: &[JudgedRun], options: Options<'_>) -> Result<Vec<Problem>, StoreError> {
    let passed = |run: &JudgedRun| -> BTreeSet<String> {
        let trials = run.verdict.trials.iter().filter(|trial| trial.status == TrialStatus::Passed);
        trials.map(|trial| trial.name.clone()).collect()
    };
    let (cut_short, complete): (Vec<_>, Vec<_>) = runs.iter().partition(|run| run.verdict.is_cut_short);
    let read: BTreeSet<String> = complete.into_iter().flat_map(passed).collect();
    let mut problems = Vec::new();
    for run in cut_short {
        let original = judge_one(&run.folder, Options { known: None, ..options }, MAX_CONTROL_RUNS)?;
        if !original.verdict.is_cut_short {
            problems.extend(passed(run).difference(&read).map(|name| {
                let text =
                    format!("inconclusive: no final reads followed the trial `{name}`; a new run repeats it");
                Problem::new(Cause::Inconclusive, text)
            }));
        }
    }
    Ok(problems)
}

/// Leaves out each run whose verdict is part of that of another in the list.
pub fn main_runs(mut runs: Vec<RunFolder>) -> Vec<RunFolder> {
    let others = runs.iter().filter(|run| !run.is_continued()).flat_map(other_clusters);
    let included: BTreeSet<String> = others.map(|run| run.id()).collect();
    runs.retain(|run| !run.is_continued() || !included.contains(&run.id()));
    runs
}

/// The folders beside this one that its verdict depends on, as far as they can be found.
pub fn other_clusters(folder: &RunFolder) -> Vec<RunFolder> {
    let names = folder.facts::<Facts>().into_iter().flatten().flat_map(|facts| facts.clusters).flatten();
    names.flat_map(|name| open_in(&parent(folder), &name)).collect()
}

fn judge_one(folder: &RunFolder, options: Options<'_>, control_runs: u8) -> Result<JudgedRun, StoreError> {
    let Some(mut facts) = folder.facts()?.map(Facts::with_custom_faults) else {
        let why = folder.why_no_verdict();
        let reason = format!("the run did not finish, so only its history.jsonl can be checked: {why}");
        return Ok(JudgedRun::unknown(folder, &reason));
    };
    if let Some(known) = options.known {
        facts.rules.known = known.to_vec();
    }
    facts.rules.isolation = options.isolation.or(facts.rules.isolation);
    let control_run = match &facts.control_run {
        Some(name) if control_runs > 0 => {
            let control = open_in(&folder.path().join(CONTROL_RUN), name)?;
            Some(judge_one(&control, options, control_runs - 1)?.verdict)
        }
        _ => None,
    };
    let commands = options.commands.and_then(|find| find(folder, facts.info.workload.as_deref()?));
    let run = CheckedRun::in_folder(folder, facts, &[], commands, options.limits)?;
    Ok(JudgedRun {
        verdict: judge(&run, control_run.as_ref()),
        folder: folder.clone(),
        history: Some(run.history),
    })
}

/// The folder of runs that holds this run. Its path may be `.`, which has no last name to remove.
fn parent(folder: &RunFolder) -> std::path::PathBuf {
    let path = folder.path();
    if path.file_name().is_some() { path.with_file_name("") } else { path.join("..") }
}

/// Opens a run by a name from a file, which must not lead to another folder than `parent`.
fn open_in(parent: &Path, name: &str) -> Result<RunFolder, StoreError> {
    RunFolder::open(&parent.join(Path::new(name).file_name().unwrap_or_default()))
}
