//! Finds the newest results of each system in the folder of a baseline. The folder may have those of many
//! nights, and an old finding must not hide that a bug has come back.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::{Case, RunFolder, Shard, Status, StoreError, Suite};

/// The suites of a folder, oldest first. A run that is in no suite counts as a suite of its own.
pub(super) struct EarlierResults {
    suites: Vec<Suite>,
}

impl EarlierResults {
    /// Reads a folder of runs, or the folder of one run. The cases of the `systems`, each given as its
    /// argument and its name, get these names. A name depends on the other systems of a command.
    pub(super) fn read(folder: &Path, systems: &[(&str, &str)]) -> Result<EarlierResults, StoreError> {
        let (files, runs) = match RunFolder::open(folder) {
            Ok(run) => (Vec::new(), vec![run]),
            Err(_) if folder.is_dir() => (Suite::files(folder)?, RunFolder::all(folder)?),
            Err(error) => return Err(error),
        };
        let modified = |file: &Path| fs::metadata(file).and_then(|file| file.modified()).ok();
        let mut suites = Vec::new();
        for file in files {
            suites.extend(Suite::read(&file)?.map(|suite| (suite, modified(&file))));
        }
        let cases = suites.iter().flat_map(|(suite, _)| &suite.cases);
        let listed: BTreeSet<String> = cases.filter_map(Case::run_name).collect();
        for run in runs.iter().filter(|run| !listed.contains(&run.id()) && !run.is_continued()) {
            let Some(verdict) = run.verdict()? else { continue };
            let case = Case::new(run.id(), &verdict);
            let candidates = suites.iter_mut().map(|(suite, _)| suite).filter(|suite| may_own(suite, &case));
            if let Some(suite) = candidates.max_by_key(|suite| suite.info.started.clone()) {
                suite.cases.push(case);
            } else {
                let suite = Suite::new(run.id(), verdict.info, 1, vec![case], Vec::new());
                suites.push((suite, modified(&run.verdict_file())));
            }
        }
        // A start time has only whole seconds.
        suites.sort_by_cached_key(|(suite, modified)| (suite.info.started.clone(), *modified));
        let mut suites: Vec<Suite> = suites.into_iter().map(|(suite, _)| suite).collect();
        for Case { info, .. } in suites.iter_mut().flat_map(|suite| &mut suite.cases) {
            let own = info.argument.as_deref().or(info.system.as_deref());
            if let Some((_, name)) = systems.iter().find(|(argument, _)| Some(*argument) == own) {
                info.system = Some((*name).to_owned());
            }
        }
        Ok(EarlierResults { suites })
    }

    /// The names of the systems with results.
    pub(super) fn systems(&self) -> Vec<&str> {
        let cases = self.suites.iter().flat_map(|suite| &suite.cases);
        cases.map(Case::system).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The newest suite of a system, with its other shards. A suite without a verdict on the system, as when
    /// it did not start, counts only if there is no other.
    pub(super) fn newest(&self, system: &str) -> Vec<&Suite> {
        let newest_with = |is_wanted: fn(&Case) -> bool| {
            let has_case =
                |suite: &&Suite| suite.cases.iter().any(|case| case.system() == system && is_wanted(case));
            self.suites.iter().rfind(has_case)
        };
        let newest = newest_with(|case| case.status != Status::Unknown).or_else(|| newest_with(|_| true));
        let Some(newest) = newest.filter(|suite| suite.shard.is_some()) else {
            return newest.into_iter().collect();
        };
        let is_of_job = |suite: &&Suite| {
            suite.shard.map(Shard::total) == newest.shard.map(Shard::total)
                && suite.job == newest.job
                && suite.info.command_key() == newest.info.command_key()
                && suite.info.system_version == newest.info.system_version
        };
        let mut seen = BTreeSet::new();
        self.suites.iter().rev().filter(is_of_job).filter(|suite| seen.insert(suite.shard)).collect()
    }
}

/// Whether a run that no suite lists may be one of a command that was killed.
fn may_own(suite: &Suite, case: &Case) -> bool {
    let names = [case.info.system.as_ref(), case.info.argument.as_ref()];
    suite.unfinished
        && suite.info.started <= case.info.started
        && suite.systems.iter().any(|system| names.contains(&Some(&system.name)))
}
