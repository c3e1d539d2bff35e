//! Compares the findings of a suite with those of earlier results.
//!
//! A suite stores what it needs of its baseline. So the comparison can be made again when shards are merged,
//! on a machine that lacks the earlier folder. The comparison never changes a verdict.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use rashomon_core::FaultKind;
use serde::{Deserialize, Serialize};

use crate::model::systems::some_of;
use crate::text::describe;
use crate::{Case, FindingGroup, RunFolder, Status, StoreError, Suite};

/// Maximum number of earlier cases that are kept for one finding.
const MAX_CASES: usize = 20;
/// Maximum number of new findings that the summary names.
const MAX_NAMED: usize = 2;

/// What has become of a finding since the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// The baseline does not have it.
    New,
    /// Both have it.
    StillThere,
    /// Only the baseline has it, and its cases have not all been repeated and passed.
    NotSeenAgain,
    /// Only the baseline has it, and its cases were repeated and passed.
    Fixed,
}

impl Change {
    const ALL: [Change; 4] = [Change::New, Change::StillThere, Change::NotSeenAgain, Change::Fixed];

    pub(crate) fn label(self) -> &'static str {
        match self {
            Change::New => "new",
            Change::StillThere => "still there",
            Change::NotSeenAgain => "not seen again",
            Change::Fixed => "fixed",
        }
    }
}

/// The earlier results of some systems, and what has changed since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// The folder of the earlier results.
    folder: String,
    /// The systems of the suite of which that folder has no result.
    missing: BTreeSet<String>,
    /// The violations of both, the new ones first.
    findings: Vec<ComparedFinding>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ComparedFinding {
    system: String,
    /// See [`RunFinding::key`](crate::RunFinding::key).
    key: String,
    title: String,
    change: Change,
    /// The cases of the baseline with this finding, the simplest first.
    cases: Vec<EarlierCase>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierCase {
    command: Option<String>,
    effective_faults: Vec<FaultKind>,
}

impl EarlierCase {
    fn of(case: &Case) -> EarlierCase {
        EarlierCase { command: case.info.command.clone(), effective_faults: case.faults.effective.clone() }
    }

    /// Whether `cases` repeat this one, and always pass. The files that a command names may have changed, so
    /// the same faults must also have taken effect.
    fn has_passed_in(&self, cases: &[Case]) -> bool {
        let repeats =
            || cases.iter().filter(|case| self.command.is_some() && case.info.command == self.command);
        let has_faults =
            |case: &Case| self.effective_faults.iter().all(|kind| case.faults.effective.contains(kind));
        repeats().all(|case| case.status == Status::Valid) && repeats().any(has_faults)
    }

    fn is_simulated(&self) -> bool {
        self.command.as_ref().is_some_and(|command| command.split(' ').nth(1) == Some("sim"))
    }
}

impl ComparedFinding {
    fn of(group: &FindingGroup<'_>, change: Change) -> ComparedFinding {
        let case = group.cases[0];
        let title = match &case.info.bugs[..] {
            [] => group.title.to_owned(),
            bugs => format!("{}, with --bug {}", group.title, bugs.join(", ")),
        };
        let (system, key) = (case.system().to_owned(), group.finding.key().to_owned());
        ComparedFinding { system, key, title, change, cases: Vec::new() }
    }

    fn matches(&self, group: &FindingGroup<'_>) -> bool {
        self.system == group.cases[0].system() && self.key == group.finding.key()
    }
}

impl Baseline {
    /// Reads the results of these `systems` in a folder of runs, or in the folder of one run.
    ///
    /// # Errors
    ///
    /// The folder is missing, has a damaged result, or has no result of any of the systems.
    pub fn read(folder: &Path, systems: &[&str]) -> Result<Baseline, StoreError> {
        let mut cases = read_cases(folder)?;
        let tested: BTreeSet<String> = cases.iter().map(|case| case.system().to_owned()).collect();
        cases.retain(|case| systems.contains(&case.system()));
        if cases.is_empty() {
            let others: Vec<&str> = tested.iter().map(String::as_str).collect();
            let reason = if others.is_empty() {
                "no results of `test`, `sim`, `explore` or `merge`".to_owned()
            } else {
                format!("no results of {}, but only of {}", some_of(systems), some_of(&others))
            };
            return Err(StoreError::NotARun {
                path: folder.to_owned(),
                reason: describe::clean(&reason, 400),
            });
        }
        let mut findings: Vec<ComparedFinding> = Vec::new();
        for group in violations(&cases) {
            let position = findings.iter().position(|other| other.matches(&group)).unwrap_or_else(|| {
                findings.push(ComparedFinding::of(&group, Change::NotSeenAgain));
                findings.len() - 1
            });
            let earlier = &mut findings[position].cases;
            earlier.extend(group.cases.iter().copied().map(EarlierCase::of));
            earlier.truncate(MAX_CASES);
        }
        let missing = systems.iter().filter(|name| !tested.contains(**name)).map(|name| (*name).to_owned());
        Ok(Baseline { folder: folder.display().to_string(), missing: missing.collect(), findings })
    }

    /// Combines the baselines of shards, or of commands for different systems.
    pub(crate) fn merged(baselines: impl Iterator<Item = Baseline>) -> Option<Baseline> {
        baselines.reduce(|mut all, other| {
            all.missing.extend(other.missing);
            for finding in other.findings.into_iter().filter(|finding| finding.change != Change::New) {
                if all.findings.iter().all(|own| {
                    (&own.system, &own.key, &own.cases) != (&finding.system, &finding.key, &finding.cases)
                }) {
                    all.findings.push(finding);
                }
            }
            all
        })
    }

    /// Compares the earlier findings with those of `cases`.
    pub(crate) fn compared_with(mut self, cases: &[Case]) -> Baseline {
        let groups = violations(cases);
        self.findings.retain(|finding| !finding.cases.is_empty());
        for finding in &mut self.findings {
            finding.change = if groups.iter().any(|group| finding.matches(group)) {
                Change::StillThere
            } else if finding.cases.iter().all(|case| case.has_passed_in(cases)) {
                Change::Fixed
            } else {
                Change::NotSeenAgain
            };
        }
        for group in groups.iter().filter(|group| group.finding.known.is_none()) {
            if self.change_of(group).is_none() {
                self.findings.push(ComparedFinding::of(group, Change::New));
            }
        }
        self.findings.sort_by_key(|finding| finding.change);
        self
    }

    pub(crate) fn change_of(&self, group: &FindingGroup<'_>) -> Option<Change> {
        self.findings.iter().find(|finding| finding.matches(group)).map(|finding| finding.change)
    }

    /// For each earlier finding that has not occurred again: its label, its description, and the command
    /// that would show whether it is fixed.
    pub(crate) fn gone(&self) -> impl Iterator<Item = (&'static str, String, Option<&str>)> {
        self.findings.iter().filter_map(|ComparedFinding { system, title, change, cases, .. }| {
            let (evidence, command) = match change {
                Change::New | Change::StillThere => return None,
                Change::NotSeenAgain => {
                    ("it may still be there".to_owned(), cases.first()?.command.as_deref())
                }
                Change::Fixed => {
                    let repeated = describe::counted(cases.len() as u64, "case was", "cases were");
                    let is_exact = cases.iter().all(EarlierCase::is_simulated);
                    let doubt = if is_exact { "" } else { "; real processes can pass by chance" };
                    (format!("{repeated} repeated and passed{doubt}"), None)
                }
            };
            Some((change.label(), format!("{system}: {title} ({evidence})"), command))
        })
    }
}

/// One sentence that counts the changes, and names the first new findings.
impl fmt::Display for Baseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with = |change| self.findings.iter().filter(move |finding| finding.change == change);
        write!(f, "since {}: ", describe::shortened(&self.folder, 60))?;
        for change in Change::ALL {
            match (change, with(change).count() as u64) {
                (Change::New, 0) => write!(f, "no new finding")?,
                (Change::New, count) => {
                    let named = with(change).take(MAX_NAMED);
                    let named =
                        named.map(|new| format!("{}: {}", new.system, describe::shortened(&new.title, 100)));
                    let count = describe::counted(count, "new finding", "new findings");
                    write!(f, "{count} ({})", named.collect::<Vec<_>>().join("; "))?;
                }
                (_, 0) => {}
                (_, count) => write!(f, ", {count} {}", change.label())?,
            }
        }
        if !self.missing.is_empty() {
            let names: Vec<&str> = self.missing.iter().map(String::as_str).collect();
            write!(f, "; no earlier results of {}", some_of(&names))?;
        }
        Ok(())
    }
}

/// The findings that are compared. A problem of the test says nothing about the system, and an expected
/// failure comes and goes with the seeds.
fn violations(cases: &[Case]) -> Vec<FindingGroup<'_>> {
    let mut groups = FindingGroup::all(cases);
    groups.retain(|group| group.finding.status() != Status::Unknown && !group.is_expected());
    groups
}

/// Reads the cases of the suites in a folder, and the verdicts of the runs that are in no suite.
fn read_cases(folder: &Path) -> Result<Vec<Case>, StoreError> {
    let (mut cases, runs) = match RunFolder::open(folder) {
        Ok(run) => (Vec::new(), vec![run]),
        Err(_) if folder.is_dir() => {
            let cases = Suite::read_all(folder)?.into_iter().flat_map(|suite| suite.cases);
            (cases.collect(), RunFolder::all(folder)?)
        }
        Err(error) => return Err(error),
    };
    let listed: BTreeSet<String> = cases.iter().filter_map(Case::run_name).collect();
    for run in runs.iter().filter(|run| !listed.contains(&run.id()) && !run.is_continued()) {
        cases.extend(run.verdict()?.map(|verdict| Case::new(run.id(), &verdict)));
    }
    Ok(cases)
}

#[cfg(test)]
mod tests {
    use rashomon_core::Validity;

    use super::*;
    use crate::{RunFinding, RunInfo};

    fn case(system: &str, seed: u64, symptom: Option<&str>) -> Case {
        let command = Some(format!("rashomon sim {system} --seed {seed}"));
        let info = RunInfo { system: Some(system.into()), command, ..RunInfo::default() };
        let valid = if symptom.is_some() { Validity::Invalid } else { Validity::Valid };
        let mut case = Case::plain(format!("seed {seed}"), valid, String::new(), info);
        case.faults.effective.push(FaultKind::Kill);
        case.findings.extend(symptom.map(|symptom| RunFinding {
            signature: symptom.into(),
            symptom: symptom.into(),
            checkers: ["set".to_owned()].into(),
            ..RunFinding::default()
        }));
        case
    }

    fn suite(cases: Vec<Case>) -> Suite {
        Suite::new("sim", RunInfo::default(), cases.len() as u64, cases, Vec::new())
    }

    /// The baseline in which seed 1 of raft has lost a write.
    fn baseline() -> Baseline {
        let folder = tempfile::tempdir().unwrap();
        let cases = vec![case("raft", 1, Some("lost")), case("zab", 1, None), case("gfs", 1, Some("lost"))];
        suite(cases).write_beside_runs(folder.path()).unwrap();
        Baseline::read(folder.path(), &["raft", "zab"]).unwrap()
    }

    fn changes(suite: Suite) -> Vec<Change> {
        suite.baseline.unwrap().findings.iter().map(|finding| finding.change).collect()
    }

    #[test]
    fn a_finding_is_fixed_only_if_its_case_was_repeated_and_passed() {
        use Change::{Fixed, New, NotSeenAgain, StillThere};
        let after = |cases| changes(suite(cases).with_baseline(Some(baseline())));
        let passed = || case("raft", 1, None);
        assert_eq!(after(vec![passed()]), [Fixed]);
        assert_eq!(after(vec![case("raft", 2, None)]), [NotSeenAgain]);
        assert_eq!(after(vec![Case { status: Status::Unknown, ..passed() }]), [NotSeenAgain]);
        assert_eq!(after(vec![Case { faults: crate::CaseFaults::default(), ..passed() }]), [NotSeenAgain]);
        assert_eq!(after(vec![case("raft", 1, Some("stale"))]), [New, NotSeenAgain]);
        assert_eq!(after(vec![passed(), case("raft", 2, Some("lost"))]), [StillThere]);
        assert_eq!(after(vec![passed(), case("zab", 1, Some("lost"))]), [New, Fixed]);
    }

    #[test]
    fn merged_shards_are_compared_as_a_whole() {
        let shards = [case("raft", 1, None), case("raft", 2, Some("lost"))];
        let shards = shards.map(|case| suite(vec![case]).with_baseline(Some(baseline())));
        assert_eq!(changes(Suite::merge(shards.into())), [Change::StillThere]);
    }
}
