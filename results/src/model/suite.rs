//! The combined results of a command with several *cases*. A case is one seed of a system, one seeded bug, or
//! one recorded history.
//!
//! A command that runs several cases leaves a [`Suite`] beside its runs. Suites from several machines are
//! joined by [`Suite::merge`], which also notices a shard that is missing. A command with several systems
//! makes a suite for each, and stores only their [`Suite::join`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rashomon_core::{Assertion, FaultKind, Map, OrderBy, SmallMap, SmallSet, Time, Validity, Value};
use serde::{Deserialize, Serialize};

use crate::model::services::ServiceTable;
use crate::model::shard::{Shard, missing_shards};
use crate::model::systems::{by_system, some_of};
use crate::model::trials::TrialResult;
use crate::model::{assertions, findings, untested};
use crate::store::document;
use crate::text::describe;
use crate::text::grades;
use crate::{
    Baseline, CaseFaults, Change, EntryInfo, FindingGroup, Note, PointCoverage, RunFinding, RunFolder,
    RunInfo, RunVerdict, Status, StoreError, SuiteSystem, UntestedFault,
};

/// Maximum size of a suite's file in bytes. A case takes about a kilobyte.
const LARGEST: u64 = 1 << 30;

/// The workloads and faults from which a search chooses randomly. Results use it to show which were never
/// tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchSpace {
    /// The name of the system.
    pub system: String,
    /// The names of the workloads.
    pub workloads: BTreeSet<String>,
    /// The kinds of fault.
    pub faults: SmallSet<FaultKind>,
}

/// The result of one case.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// The name within the suite: `seed 7`.
    pub name: String,
    /// The verdict.
    pub valid: Validity,
    /// The verdict after applying the `[[known]]` entries of the system file, which accept known failures.
    pub status: Status,
    /// The verdict in one line.
    pub summary: String,
    /// Where the run is stored, and how to repeat it.
    #[serde(flatten)]
    pub info: RunInfo,
    /// Whether the case proves nothing and counts neither way: a fault never took effect, or some kind of
    /// operation never succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vacuous: bool,
    /// Whether the case is vacuous only because a randomly chosen fault had no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missed_drawn_fault: bool,
    /// The failures, grouped by signature.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<RunFinding>,
    /// The `[[known]]` entries that matched nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_known: Vec<EntryInfo>,
    /// The result of each assertion of a program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,
    /// The crash points that were seen and tried.
    #[serde(default, skip_serializing_if = "PointCoverage::is_empty")]
    pub points: PointCoverage,
    /// What the faults did to each service of a program.
    #[serde(default, skip_serializing_if = "ServiceTable::is_empty")]
    pub services: ServiceTable,
    /// The trials of a program, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trials: Vec<TrialResult>,
    /// See [`Totals::longest_outage`](crate::Totals::longest_outage).
    #[serde(default, rename = "longest_outage_ns", skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Time>,
    /// The tested and untested kinds of fault.
    #[serde(flatten)]
    pub faults: CaseFaults,
    /// Additional results, specific to the command.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub details: Map<String, Value>,
    /// The entry of the book that explains an unknown verdict. It is not stored.
    #[serde(skip)]
    pub help: Option<&'static str>,
}

impl Case {
    /// Creates a case from the verdict of a run.
    pub fn new(name: impl Into<String>, verdict: &RunVerdict) -> Case {
        Case {
            status: verdict.status,
            findings: RunFinding::of(verdict),
            unused_known: verdict.unused_known.clone(),
            points: verdict.points.clone(),
            assertions: verdict.assertions.clone(),
            services: verdict.services.clone(),
            trials: verdict.trials.clone(),
            longest_outage: verdict.totals.longest_outage,
            faults: CaseFaults::new(verdict),
            help: crate::troubleshooting::of_run(verdict),
            ..Case::plain(name.into(), verdict.valid, verdict.summary.clone(), verdict.info.clone())
        }
    }

    /// Creates a case with a verdict, but without findings, faults or other details.
    pub fn plain(name: String, valid: Validity, summary: String, info: RunInfo) -> Case {
        Case { name, valid, status: valid.into(), summary, info, ..Case::default() }
    }

    /// The name of the system. Empty for a recorded history of unknown origin.
    pub fn system(&self) -> &str {
        self.info.system.as_deref().unwrap_or_default()
    }

    /// The name of the case, with that of its system.
    pub(crate) fn full_name(&self) -> String {
        if self.name.contains(self.system()) {
            self.name.clone()
        } else {
            format!("{} {}", self.system(), self.name)
        }
    }

    /// The name of the run's folder. The rest of its path is wrong once the results have been moved.
    pub fn run_name(&self) -> Option<String> {
        Some(Path::new(self.info.run.as_ref()?).file_name()?.to_str()?.to_owned())
    }
}

/// The results of all cases of a command, and one verdict on them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Suite {
    /// The version of the format.
    pub version: u64,
    /// The name of the command: `test raft`.
    pub name: String,
    /// The worst verdict of the cases, and no better than `unknown` if there are problems.
    pub valid: Validity,
    /// The verdict after applying the `[[known]]` entries of the system file, which accept known failures.
    pub status: Status,
    /// A one-line summary.
    pub summary: String,
    /// Metadata common to all cases. `seed` is the first seed, and `command` runs all shards.
    #[serde(flatten)]
    pub info: RunInfo,
    /// Which part of the work this is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// The name of the job, which all its shards share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Whether a command has begun, and has not stored its results. See [`Suite::begun`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfinished: bool,
    /// Expected number of cases.
    pub expected: u64,
    /// Why the results are incomplete.
    pub problems: Vec<String>,
    /// The subset of `problems` that cannot be computed from the cases. Merging suites keeps these, and
    /// computes the other problems again.
    pub errors: Vec<String>,
    /// The kinds of fault that were not possible, or took effect in no case.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested_faults: Vec<UntestedFault>,
    /// The assertions of programs that should have been true in some case, and were in none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_held: Vec<Assertion>,
    /// The crash points that were seen and tried.
    #[serde(default, skip_serializing_if = "PointCoverage::is_empty")]
    pub points: PointCoverage,
    /// The `[[known]]` entries that matched nothing in any case.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_known: Vec<EntryInfo>,
    /// The workloads and faults from which each search could choose.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spaces: Vec<SearchSpace>,
    /// The systems that the command has selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub systems: Vec<SuiteSystem>,
    /// What has changed since earlier results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Baseline>,
    /// The notes of the runs that a reader of the summary needs, and those about the budget.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// The cases.
    pub cases: Vec<Case>,
}

/// Returns a problem for each system whose cases prove nothing. The other systems must not hide it.
fn vacuous_systems(cases: &[Case]) -> Vec<String> {
    let systems = by_system(cases);
    let problem = |(system, cases): (&&str, &Vec<&Case>)| {
        let problem = too_many_vacuous(cases)?;
        Some(if systems.len() > 1 { format!("{system}: {problem}") } else { problem })
    };
    systems.iter().filter_map(problem).collect()
}

/// Returns a problem if most cases tested too little to prove anything, overall or for one workload.
///
/// Whether a randomly chosen fault takes effect in one case is chance. So these faults are judged over all
/// cases: one case that counts must have had an effective fault.
pub(super) fn too_many_vacuous(cases: &[&Case]) -> Option<String> {
    let has_effect = cases.iter().any(|case| !case.vacuous && !case.faults.effective.is_empty());
    let is_wasted = |case: &&Case| case.vacuous && !(case.missed_drawn_fault && has_effect);
    let (vacuous, all) = (cases.iter().copied().filter(is_wasted).count(), cases.len());
    if vacuous * 2 <= all {
        return untested_workload(cases, is_wasted);
    }
    let why = "a fault never took effect, or some kind of operation never succeeded";
    Some(format!("{vacuous} of {all} cases prove nothing: {why}"))
}

/// Names a workload whose cases are nearly all vacuous, as when one of its operations never succeeds.
fn untested_workload(cases: &[&Case], is_wasted: impl Fn(&&Case) -> bool) -> Option<String> {
    /// Minimum number of cases of a workload. With fewer, all of them might have tested too little by chance.
    const ENOUGH: usize = 20;
    let mut workloads: BTreeMap<&str, Vec<&Case>> = BTreeMap::new();
    for case in cases {
        workloads.entry(case.info.workload.as_deref()?).or_default().push(case);
    }
    workloads.into_iter().find_map(|(workload, mut cases)| {
        let all = cases.len();
        cases.retain(&is_wasted);
        (all >= ENOUGH && cases.len() * 4 > all * 3).then(|| {
            let (count, Case { name, summary, .. }) = (cases.len(), cases[0]);
            format!("{count} of {all} cases of the workload {workload} prove nothing; {name}: {summary}")
        })
    })
}

impl Suite {
    /// The environment variable that names the job.
    pub const JOB_VARIABLE: &str = "RASHOMON_JOB";

    /// Combines the verdicts on cases.
    pub fn new(
        name: impl Into<String>,
        info: RunInfo,
        expected: u64,
        cases: Vec<Case>,
        errors: Vec<String>,
    ) -> Suite {
        let mut problems = errors.clone();
        let count = |wanted: &dyn Fn(&Case) -> bool| cases.iter().filter(|case| wanted(case)).count();
        let ran = cases.len() as u64;
        if ran < expected {
            problems.push(format!("{} of {expected} cases did not run", expected - ran));
        }
        let vacuous = count(&|case| case.vacuous);
        problems.extend(vacuous_systems(&cases));
        let worst =
            cases.iter().filter(|case| !case.vacuous).map(|case| case.valid).max().unwrap_or_default();
        let valid = if problems.is_empty() { worst } else { worst.max(Validity::Unknown) };

        let worst = Status::of_runs(cases.iter().map(|case| (case.status, case.vacuous)));
        let status = if problems.is_empty() { worst } else { worst.max(Status::Unknown) };

        let of = |status| count(&|case| case.status == status && !case.vacuous);
        let mut summary = format!(
            "{}: {} valid, {} invalid, {} unknown",
            describe::counted(ran, "case", "cases"),
            of(Status::Valid),
            of(Status::Invalid),
            of(Status::Unknown)
        );
        if of(Status::Known) > 0 {
            let _ = write!(summary, ", {} known", of(Status::Known));
        }
        if vacuous > 0 {
            let _ = write!(summary, ", {vacuous} proved nothing");
        }
        Suite {
            version: rashomon_core::format::VERSION,
            name: name.into(),
            valid,
            summary,
            info,
            status,
            unused_known: findings::unused(&cases),
            points: cases.iter().map(|case| &case.points).collect(),
            spaces: Vec::new(),
            systems: Vec::new(),
            baseline: None,
            notes: Vec::new(),
            shard: None,
            job: None,
            unfinished: false,
            never_held: assertions::never_held(&cases),
            untested_faults: untested::of_cases(&cases, &[]),
            expected,
            problems,
            errors,
            cases,
        }
    }

    /// The record that a command stores before its first run, and removes once it has stored its results. So
    /// the runs of a command that was killed cannot pass for all of them.
    pub fn begun(name: String, info: RunInfo, systems: Vec<SuiteSystem>) -> Suite {
        let error = format!("`{name}` has not finished: it is still running, or was killed");
        Suite { unfinished: true, systems, ..Suite::new(name, info, 0, Vec::new(), vec![error]) }
    }

    /// Records which part of the work this is, and the job of this process.
    pub fn with_shard(self, shard: Shard) -> Suite {
        let job = std::env::var(Suite::JOB_VARIABLE).ok().filter(|name| !name.is_empty());
        Suite { shard: shard.part(), job, ..self }
    }

    /// Records the workloads and faults from which the searches could choose, and updates the list of
    /// untested faults.
    pub fn with_spaces(self, spaces: Vec<SearchSpace>) -> Suite {
        Suite { untested_faults: untested::of_cases(&self.cases, &spaces), spaces, ..self }
    }

    /// Compares the findings with those of earlier results, if there are any.
    #[must_use]
    pub fn with_baseline(self, baseline: Option<Baseline>) -> Suite {
        Suite { baseline: baseline.map(|baseline| baseline.compared_with(&self.cases)), ..self }
    }

    /// The table of services against faults over all cases. It is empty if they have several systems.
    pub fn services(&self) -> ServiceTable {
        let is_one = self.cases.iter().all(|case| case.info.system == self.cases[0].info.system);
        ServiceTable::merged(self.cases.iter().filter(|_| is_one).map(|case| &case.services))
    }

    /// The cases, the worst first.
    pub(crate) fn worst_first(&self) -> Vec<&Case> {
        let mut cases: Vec<&Case> = self.cases.iter().collect();
        cases.order_by_key(|case| std::cmp::Reverse(if case.vacuous { Status::Valid } else { case.status }));
        cases
    }

    /// Groups the failed cases by finding: first those that the baseline lacks, then the worst and most
    /// frequent. Each group begins with its simplest case.
    pub fn findings(&self) -> Vec<FindingGroup<'_>> {
        let mut groups = FindingGroup::all(&self.cases);
        groups.order_by_key(|group| self.change_of(group) != Some(Change::New));
        groups
    }

    fn change_of(&self, group: &FindingGroup<'_>) -> Option<Change> {
        self.baseline.as_ref()?.change_of(group)
    }

    /// The words that introduce a finding, such as `new` or `still there`.
    pub fn label(&self, group: &FindingGroup<'_>) -> &'static str {
        match self.change_of(group) {
            _ if group.is_expected() => "expected",
            Some(change) if group.finding.known.is_none() => change.label(),
            Some(_) | None => group.finding.label(),
        }
    }

    /// Joins the suites of the systems of one command. Each part comes with the name of its system, which
    /// goes into the names of its cases, and into its errors and notes.
    pub fn join(name: String, info: RunInfo, parts: Vec<(&str, Suite)>) -> Suite {
        let (mut cases, mut notes, mut spaces) = (Vec::new(), Vec::new(), Vec::new());
        let mut errors: SmallMap<String, Vec<&str>> = SmallMap::new();
        let mut expected: u64 = 0;
        for (system, part) in parts {
            expected = expected.saturating_add(part.expected);
            for error in part.errors {
                errors.entry(error).or_default().push(system);
            }
            // The joined suite says itself whether a flaw has shown.
            let missed_bug = part.info.expectation(part.status).filter(|_| part.info.flaw.is_none());
            let own = missed_bug.into_iter().chain(part.notes);
            notes.extend(own.map(|note| (system, note)));
            spaces
                .extend(part.spaces.into_iter().map(|space| SearchSpace { system: system.into(), ..space }));
            cases.extend(part.cases.into_iter().map(|mut case| {
                case.name = format!("{system} {}", case.name);
                case.info.system = Some(system.to_owned());
                case
            }));
        }
        let named =
            |(systems, note): (String, Note)| Note { text: format!("{systems}: {}", note.text), ..note };
        let notes = super::systems::with_their_systems(notes).into_iter().map(named).collect();
        let errors = errors.iter().map(|(error, systems)| format!("{}: {error}", some_of(systems))).collect();
        Suite { notes, ..Suite::new(name, info, expected, cases, errors) }.with_spaces(spaces)
    }

    /// Joins the results of shards, or of different commands. A shard that is missing is a problem.
    pub fn merge(suites: Vec<Suite>) -> Suite {
        let mut problems = missing_shards(&suites);
        let info = RunInfo {
            system: common(&suites, |suite| suite.info.system.clone()).flatten(),
            system_version: common(&suites, |suite| suite.info.system_version.clone()).flatten(),
            images: common(&suites, |suite| suite.info.images.clone()).unwrap_or_default(),
            workload: common(&suites, |suite| suite.info.workload.clone()).flatten(),
            bugs: common(&suites, |suite| suite.info.bugs.clone()).unwrap_or_default(),
            seed: suites.iter().filter_map(|suite| suite.info.seed).min(),
            command: common(&suites, |suite| suite.info.command_key())
                .and_then(|_| suites[0].info.command.clone()),
            started: suites.iter().filter_map(|suite| suite.info.started.clone()).min(),
            seconds: suites.iter().map(|suite| suite.info.seconds).sum(),
            run: None,
            ..RunInfo::default()
        };
        let name =
            common(&suites, |suite| suite.name.clone()).unwrap_or_else(|| "several commands".to_owned());
        let expected = suites.iter().map(|suite| suite.expected).sum();
        let mut spaces: Vec<_> = suites.iter().flat_map(|suite| suite.spaces.clone()).collect();
        spaces.dedup();
        let systems = SuiteSystem::merged(suites.iter().flat_map(|suite| suite.systems.clone()));
        let baseline = Baseline::merged(suites.iter().filter_map(|suite| suite.baseline.clone()));
        let unfinished = suites.iter().any(|suite| suite.unfinished);
        let mut commands: SmallMap<_, Vec<Case>> = SmallMap::new();
        let mut notes = Vec::new();
        for suite in suites {
            for note in suite.notes {
                if !notes.contains(&note) {
                    notes.push(note);
                }
            }
            problems.extend(suite.errors);
            commands.entry((suite.name, suite.info.command_key())).or_default().extend(suite.cases);
        }
        // The cases of other commands must not hide a command that proves nothing.
        for ((name, _), cases) in commands.iter().filter(|_| commands.len() > 1) {
            problems.extend(vacuous_systems(cases).into_iter().map(|problem| format!("{name}: {problem}")));
        }
        let mut cases: Vec<Case> = commands.into_values().flatten().collect();
        cases.order_by(|one, other| {
            let key = |case: &Case| (case.info.system.clone(), case.info.workload.clone(), case.info.seed);
            key(one).cmp(&key(other)).then_with(|| one.name.cmp(&other.name))
        });
        Suite { unfinished, systems, notes, ..Suite::new(name, info, expected, cases, problems) }
            .with_spaces(spaces)
            .with_baseline(baseline)
    }

    /// Writes the suite beside the runs of a folder, as `suite-<name>-<time>.json`.
    pub fn write_beside_runs(&self, out: &Path) -> Result<PathBuf, StoreError> {
        fs::create_dir_all(out).map_err(StoreError::io(out, "making the folder of runs"))?;
        let name = RunFolder::name(&self.name, SystemTime::now());
        for number in 1.. {
            let more = if number == 1 { String::new() } else { format!("-{number}") };
            let file = out.join(format!("suite-{name}{more}.json"));
            // Reserves the name, as another command may end in the same second.
            match File::create_new(&file) {
                Ok(_) => {
                    return match self.write(&file) {
                        Ok(()) => Ok(file),
                        Err(error) => {
                            // An empty file would make reading the folder fail.
                            let _ = fs::remove_file(&file);
                            Err(error)
                        }
                    };
                }
                Err(error) if error.kind() == ErrorKind::AlreadyExists && number < 1000 => {}
                Err(error) => return Err(StoreError::io(&file, "writing")(error)),
            }
        }
        unreachable!("the loop ends by returning")
    }

    /// Writes the table of a search of several systems as CSV, under the name of the suite's own `file`.
    /// Returns its path, or `None` if the suite has no such table.
    pub fn write_grades_beside(&self, file: &Path) -> Result<Option<PathBuf>, StoreError> {
        if !grades::are_shown(self) {
            return Ok(None);
        }
        let table = file.with_extension("csv");
        document::write_whole(&table, grades::to_csv(self).as_bytes()).map(|()| Some(table))
    }

    /// Writes the suite to `file`.
    pub fn write(&self, file: &Path) -> Result<(), StoreError> {
        document::write(file, self)
    }

    /// Removes the file of a suite.
    pub fn remove(file: &Path) -> Result<(), StoreError> {
        fs::remove_file(file).map_err(StoreError::io(file, "removing"))
    }

    /// Reads all suites of a folder.
    pub fn read_all(folder: &Path) -> Result<Vec<Suite>, StoreError> {
        Suite::files(folder)?.iter().filter_map(|file| Suite::read(file).transpose()).collect()
    }

    /// Reads a file; `None` if it does not exist.
    pub fn read(file: &Path) -> Result<Option<Suite>, StoreError> {
        document::read_at_most(file, "suite", LARGEST)
    }

    /// The files of the suites of a folder: `suite*.json`.
    pub fn files(folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
        let mut files = Vec::new();
        for entry in fs::read_dir(folder).map_err(StoreError::io(folder, "reading"))? {
            let entry = entry.map_err(StoreError::io(folder, "reading"))?;
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with("suite") && path.extension().is_some_and(|extension| extension == "json") {
                files.push(path);
            }
        }
        files.sort_unstable();
        Ok(files)
    }
}

/// The value of `of`, if it is equal for all suites.
fn common<T: PartialEq>(suites: &[Suite], of: impl Fn(&Suite) -> T) -> Option<T> {
    let first = suites.first().map(&of)?;
    suites.iter().all(|suite| of(suite) == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use Validity::{Invalid, Unknown, Valid};
    use rashomon_core::Cause;

    use super::*;

    fn case(seed: u64, valid: Validity) -> Case {
        let info = RunInfo { system: Some("raft".into()), seed: Some(seed), ..RunInfo::default() };
        Case::plain(format!("seed {seed}"), valid, String::new(), info)
    }

    fn suite(shard: &str, cases: Vec<Case>) -> Suite {
        let info = RunInfo { command: Some("rashomon test raft --seeds 4".into()), ..RunInfo::default() };
        let expected = cases.len() as u64;
        Suite {
            shard: Some(shard.parse().unwrap()),
            ..Suite::new("test raft", info, expected, cases, vec![])
        }
    }

    #[test]
    fn other_workloads_do_not_hide_one_that_proves_nothing() {
        let problems = |vacuous: u64| {
            let cases = (0..100).map(|seed| {
                let mut case = Case { vacuous: seed < vacuous, ..case(seed, Valid) };
                case.info.workload = Some(if seed < 20 { "set" } else { "register" }.to_owned());
                case
            });
            Suite::new("x", RunInfo::default(), 100, cases.collect(), vec![]).problems
        };
        assert!(problems(15).is_empty());
        assert!(problems(16)[0].starts_with("16 of 20 cases of the workload set prove nothing"));
    }

    #[test]
    fn other_systems_do_not_hide_one_that_proves_nothing() {
        let part = |cases: Vec<Case>| Suite::new("x", RunInfo::default(), cases.len() as u64, cases, vec![]);
        let good = part(vec![case(0, Valid), case(1, Valid)]);
        let vacuous = part(vec![Case { vacuous: true, ..case(0, Unknown) }]);
        let joined = Suite::join("x".into(), RunInfo::default(), vec![("raft", good), ("zab", vacuous)]);
        assert_eq!((joined.valid, joined.cases[2].name.as_str()), (Unknown, "zab seed 0"));
        assert!(joined.problems[0].starts_with("zab: 1 of 1 cases prove nothing"));
    }

    #[test]
    fn drawn_faults_must_take_effect_somewhere_in_the_sweep() {
        let valid = |missed_drawn_fault, effective| {
            let missed = Case { vacuous: true, missed_drawn_fault, ..case(1, Unknown) };
            let mut cases = vec![case(0, Valid), missed.clone(), missed];
            cases[0].faults.effective = effective;
            Suite::new("x", RunInfo::default(), 3, cases, vec![]).valid
        };
        assert_eq!(valid(true, vec![FaultKind::Kill]), Valid);
        assert_eq!(valid(true, vec![]), Unknown, "no fault had an effect");
        assert_eq!(valid(false, vec![FaultKind::Kill]), Unknown, "most cases tested too little");
    }

    #[test]
    fn the_worst_case_decides_and_vacuous_cases_count_neither_way() {
        let valid =
            |cases: Vec<Case>, expected| Suite::new("x", RunInfo::default(), expected, cases, vec![]).valid;
        let vacuous = || Case { vacuous: true, ..case(9, Unknown) };
        assert_eq!(valid(vec![case(1, Valid), vacuous()], 2), Valid);
        assert_eq!(valid(vec![case(1, Valid), vacuous(), vacuous()], 3), Unknown);
        assert_eq!(valid(vec![case(1, Valid), case(2, Unknown)], 2), Unknown);
        assert_eq!(valid(vec![case(1, Invalid), case(2, Unknown)], 9), Invalid);
        assert_eq!(valid(vec![case(1, Valid)], 2), Unknown, "one did not run");
        assert_eq!(valid(vec![], 0), Valid, "a shard without work");
    }

    #[test]
    fn invalid_cases_are_grouped_by_what_is_wrong_and_the_simplest_comes_first() {
        let found = |seed, finding: &str, events| Case {
            findings: vec![RunFinding {
                signature: finding.to_owned(),
                symptom: finding[..1].to_owned(),
                events,
                ..RunFinding::default()
            }],
            ..case(seed, Invalid)
        };
        let cases = vec![
            found(1, "b after kill", 9),
            found(2, "a after kill", 7),
            found(3, "b after pause", 4),
            case(4, Valid),
        ];
        let suite = Suite::new("x", RunInfo::default(), 4, cases, vec![]);
        let seeds = |cases: &[&Case]| cases.iter().filter_map(|case| case.info.seed).collect::<Vec<_>>();
        let groups: Vec<_> =
            suite.findings().iter().map(|group| (group.title, seeds(&group.cases))).collect();
        assert_eq!(groups, [("b", vec![3, 1]), ("a after kill", vec![2])]);
        let text = serde_json::to_string(&suite).unwrap();
        assert_eq!(serde_json::from_str::<Suite>(&text).unwrap(), suite);
    }

    #[test]
    fn merging_orders_cases_and_notices_a_missing_shard() {
        let (one, two) =
            (suite("1/2", vec![case(0, Valid), case(2, Invalid)]), suite("2/2", vec![case(1, Valid)]));
        let merged = Suite::merge(vec![two, one.clone()]);
        assert_eq!((merged.valid, merged.expected, &merged.problems[..]), (Invalid, 3, &[][..]));
        assert_eq!(merged.cases.iter().filter_map(|case| case.info.seed).collect::<Vec<_>>(), [0, 1, 2]);
        let alone = Suite::merge(vec![Suite { cases: vec![case(0, Valid)], expected: 1, ..one }]);
        assert_eq!(alone.valid, Validity::Unknown);
        assert_eq!(alone.problems, ["shard 2/2 is missing: rashomon test raft --seeds 4"]);
    }

    #[test]
    fn merging_keeps_errors_and_judges_the_cases_of_each_command_together() {
        let error = "0 of 1 cases were saved".to_owned();
        let failed = Suite::new("x", RunInfo::default(), 1, vec![case(0, Valid)], vec![error.clone()]);
        assert_eq!(Suite::merge(vec![failed]).problems, [error]);
        let good = suite("1/2", vec![case(0, Valid), case(2, Valid)]);
        let vacuous = suite("2/2", vec![Case { vacuous: true, ..case(1, Unknown) }]);
        assert_eq!(Suite::merge(vec![good.clone(), vacuous.clone()]).valid, Valid);
        assert_eq!(Suite::merge(vec![good, Suite { name: "other".into(), ..vacuous }]).valid, Unknown);
    }

    #[test]
    fn suites_that_end_in_the_same_second_are_both_kept() {
        let out = tempfile::tempdir().unwrap();
        let suite = suite("1/2", vec![case(1, Validity::Valid)]);
        for _ in 0..3 {
            suite.write_beside_runs(out.path()).unwrap();
        }
        assert_eq!(Suite::read_all(out.path()).unwrap(), vec![suite; 3]);
    }

    #[test]
    fn runs_that_did_not_recover_in_the_same_way_are_one_finding() {
        let problems = [
            "n1 crashed: no",
            "not recovered after 3 s: n1 n2",
            "not recovered after 4 s: n5",
            "too little tested: kill",
        ];
        let cases = problems.map(|problem| {
            let cause = if problem == "too little tested: kill" { Cause::Vacuous } else { Cause::Starved };
            let (problems, totals) =
                (vec![rashomon_core::Problem::new(cause, problem)], crate::Totals::default());
            Case::new("", &RunVerdict::new(Vec::new(), Vec::new(), problems, totals, crate::Ended::TimeLimit))
        });
        let suite = Suite::new("sim", RunInfo::default(), 4, cases.to_vec(), Vec::new());
        let found: Vec<_> = suite.findings().iter().map(|group| (group.title, group.cases.len())).collect();
        assert_eq!(found, [("\"not recovered after * s: *\"", 2), ("\"* crashed: no\"", 1)]);
    }
}
