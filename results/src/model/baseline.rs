//! Compares the findings of a suite with those of earlier results.
//!
//! A suite stores what it needs of its baseline. So the comparison can be made again when shards are merged,
//! on a machine that lacks the earlier folder. The comparison never changes a verdict.

use std::collections::BTreeSet;
use std::convert::identity;
use std::fmt;
use std::path::Path;

use super::command::CommandKey;
use rashomon_core::{FaultKind, OrderBy};
use serde::{Deserialize, Serialize};

use crate::model::earlier::EarlierResults;
use crate::model::systems::some_of;
use crate::text::describe;
use crate::{Case, CommandLine, FindingGroup, Status, StoreError};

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
    /// The systems whose earlier suite did not run all its cases.
    incomplete: BTreeSet<String>,
    /// The violations of both, the new ones first.
    findings: Vec<ComparedFinding>,
    /// The earlier failures of systems that fail by design. They come and go with the seeds, so they are not
    /// listed. But they are not new if such a system is now tested alone.
    expected: Vec<ComparedFinding>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ComparedFinding {
    system: String,
    /// See [`RunFinding::keys`](crate::RunFinding::keys).
    keys: BTreeSet<String>,
    /// Whether the finding was accepted.
    known: bool,
    title: String,
    change: Change,
    /// The cases of the baseline with this finding, the simplest first.
    cases: Vec<EarlierCase>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierCase {
    command: Option<String>,
    plan_hash: Option<String>,
    effective_faults: Vec<FaultKind>,
}

impl EarlierCase {
    fn of(case: &Case) -> EarlierCase {
        EarlierCase {
            command: case.info.command.clone(),
            plan_hash: case.info.plan_hash.clone(),
            effective_faults: case.faults.effective.clone(),
        }
    }

    /// Whether `cases` repeat this one, and always pass. The files that a command names may have changed, so
    /// the plan must be the same too, and the same faults must have taken effect.
    fn has_passed_in(&self, cases: &[Case]) -> bool {
        if self.command.is_none() || self.plan_hash.is_none() {
            return false;
        }
        let command = self.command.as_deref().map(CommandKey::of);
        let is_repeat =
            |case: &&Case| case.info.plan_hash == self.plan_hash && case.info.command_key() == command;
        let repeats = || cases.iter().filter(is_repeat);
        let has_faults =
            |case: &Case| self.effective_faults.iter().all(|kind| case.faults.effective.contains(kind));
        repeats().all(|case| case.status == Status::Valid) && repeats().any(has_faults)
    }

    fn is_simulated(&self) -> bool {
        self.command
            .as_deref()
            .and_then(CommandLine::parse)
            .is_some_and(|command| command.verb() == Some("sim"))
    }
}

impl ComparedFinding {
    fn of(group: &FindingGroup<'_>, change: Change) -> ComparedFinding {
        let case = group.cases[0];
        let title = match &case.info.bugs[..] {
            [] => group.title.to_owned(),
            bugs => format!("{}, with --bug {}", group.title, bugs.join(", ")),
        };
        let (system, known) = (case.system().to_owned(), group.finding.known.is_some());
        let keys = group.keys.iter().map(|key| (*key).to_owned()).collect();
        ComparedFinding { system, keys, known, title, change, cases: Vec::new() }
    }

    /// Whether `group` is this finding. A graver form of an accepted finding is not, such as a loss after
    /// accepted stale reads.
    fn matches(&self, group: &FindingGroup<'_>) -> bool {
        let mut shared = group.keys.iter().map(|key| self.keys.contains(*key));
        let needs_all = self.known && group.finding.known.is_none();
        self.system == group.cases[0].system()
            && if needs_all { shared.all(identity) } else { shared.any(identity) }
    }
}

impl Baseline {
    /// Reads the newest results of these `systems` in a folder of runs, or in the folder of one run. Each
    /// system is given as its argument, and the name by which the new results show it.
    ///
    /// # Errors
    ///
    /// The folder is missing, has a damaged result, or has no result of any of the systems.
    pub fn read(folder: &Path, systems: &[(&str, &str)]) -> Result<Baseline, StoreError> {
        let results = EarlierResults::read(folder, systems)?;
        let names: Vec<&str> = systems.iter().map(|(_, name)| *name).collect();
        let (mut cases, mut missing, mut incomplete) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for name in &names {
            let suites = results.newest(name);
            if suites.is_empty() {
                missing.insert((*name).to_owned());
            }
            if suites.iter().any(|suite| suite.unfinished || (suite.cases.len() as u64) < suite.expected) {
                incomplete.insert((*name).to_owned());
            }
            let all = suites.iter().flat_map(|suite| &suite.cases);
            cases.extend(all.filter(|case| case.system() == *name).cloned());
        }
        if cases.is_empty() {
            let others = results.systems();
            let reason = if others.is_empty() {
                "no results of `test`, `sim`, `explore` or `merge`".to_owned()
            } else {
                format!("no results of {}, but only of {}", some_of(&names), some_of(&others))
            };
            return Err(StoreError::NotARun {
                path: folder.to_owned(),
                reason: describe::clean(&reason, 400),
            });
        }
        let mut findings: Vec<ComparedFinding> = Vec::new();
        let mut expected = Vec::new();
        for group in violations(&cases) {
            if group.is_expected() {
                expected.push(ComparedFinding::of(&group, Change::StillThere));
                continue;
            }
            let position = findings.iter().position(|other| other.matches(&group)).unwrap_or_else(|| {
                findings.push(ComparedFinding::of(&group, Change::NotSeenAgain));
                findings.len() - 1
            });
            let ComparedFinding { keys, cases: earlier, .. } = &mut findings[position];
            keys.extend(group.keys.iter().map(|key| (*key).to_owned()));
            earlier.extend(group.cases.iter().copied().map(EarlierCase::of));
            earlier.truncate(MAX_CASES);
        }
        Ok(Baseline { folder: folder.display().to_string(), missing, incomplete, findings, expected })
    }

    /// Combines the baselines of shards, or of commands for different systems.
    pub(crate) fn merged(baselines: impl Iterator<Item = Baseline>) -> Option<Baseline> {
        baselines.reduce(|mut all, other| {
            all.missing.extend(other.missing);
            all.incomplete.extend(other.incomplete);
            all.expected.retain(|finding| !other.expected.contains(finding));
            all.expected.extend(other.expected);
            for finding in other.findings.into_iter().filter(|finding| finding.change != Change::New) {
                if all.findings.iter().all(|own| {
                    (&own.system, &own.keys, &own.cases) != (&finding.system, &finding.keys, &finding.cases)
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
        self.findings.order_by_key(|finding| finding.change);
        self
    }

    pub(crate) fn change_of(&self, group: &FindingGroup<'_>) -> Option<Change> {
        let mut all = self.findings.iter().chain(&self.expected);
        all.find(|finding| finding.matches(group)).map(|finding| finding.change)
    }

    /// For each earlier finding that has not occurred again: its label, its description, and the command
    /// that would show whether it is fixed.
    pub fn gone(&self) -> impl Iterator<Item = (&'static str, String, Option<&str>)> {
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
        for (word, systems) in [("no", &self.missing), ("incomplete", &self.incomplete)] {
            if !systems.is_empty() {
                let names: Vec<&str> = systems.iter().map(String::as_str).collect();
                write!(f, "; {word} earlier results of {}", some_of(&names))?;
            }
        }
        Ok(())
    }
}

/// The findings that are compared. A problem of the test says nothing about the system.
fn violations(cases: &[Case]) -> Vec<FindingGroup<'_>> {
    let mut groups = FindingGroup::all(cases);
    groups.retain(|group| group.finding.status() != Status::Unknown);
    groups
}

#[cfg(test)]
mod tests {
    use rashomon_core::Validity;

    use super::*;
    use crate::{RunFinding, RunInfo, Suite};

    fn case(system: &str, seed: u64, symptom: Option<&str>) -> Case {
        let command = Some(format!("rashomon sim {system} --seed {seed}"));
        let plan_hash = Some(seed.to_string());
        let info = RunInfo { system: Some(system.into()), command, plan_hash, ..RunInfo::default() };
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
        Baseline::read(folder.path(), &[("raft", "raft"), ("zab", "zab")]).unwrap()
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

    /// The changes of the case `now`, since these suites of one folder, oldest first.
    fn since(suites: Vec<Suite>, now: Case) -> Vec<Change> {
        let folder = tempfile::tempdir().unwrap();
        for (day, mut suite) in (1..).zip(suites) {
            suite.info.started = Some(format!("2026-11-0{day}T00:00:00Z"));
            suite.write_beside_runs(folder.path()).unwrap();
        }
        let baseline = Baseline::read(folder.path(), &[("raft", "raft")]).unwrap();
        changes(suite(vec![now]).with_baseline(Some(baseline)))
    }

    #[test]
    fn only_the_newest_suite_of_a_system_counts_with_all_its_shards() {
        let lost = || case("raft", 1, Some("lost"));
        let (bad, good) = (|| suite(vec![lost()]), || suite(vec![case("raft", 1, None)]));
        let shard = |suite, shard: &str| Suite { shard: shard.parse().ok(), ..suite };
        let not_started = suite(vec![Case { status: Status::Unknown, ..case("raft", 1, None) }]);
        for (suites, change) in [
            (vec![bad(), good()], Change::New),
            (vec![good(), bad(), suite(vec![case("zab", 1, None)])], Change::StillThere),
            (vec![bad(), not_started], Change::StillThere),
            (vec![shard(bad(), "1/2"), shard(good(), "2/2")], Change::StillThere),
            (vec![shard(bad(), "1/2"), shard(good(), "1/2"), shard(good(), "2/2")], Change::New),
        ] {
            assert_eq!(since(suites, lost()), [change]);
        }
    }

    #[test]
    fn a_shared_key_identifies_a_finding_unless_it_has_outgrown_its_entry() {
        let with = |keys: &[&str], is_known: bool| {
            let mut case = case("raft", 1, Some(&keys.concat()));
            case.findings[0].keys = keys.iter().map(|key| (*key).to_owned()).collect();
            let (place, signature, reason) = Default::default();
            case.findings[0].known = is_known.then_some(crate::EntryInfo { place, signature, reason });
            case
        };
        let after = |earlier, now| since(vec![suite(vec![earlier])], now);
        let (lag, loss) = (&["old"][..], &["old", "loss"][..]);
        assert_eq!(after(with(lag, false), with(loss, false)), [Change::StillThere]);
        assert_eq!(after(with(loss, false), with(lag, true)), [Change::StillThere]);
        assert_eq!(after(with(lag, true), with(lag, false)), [Change::StillThere]);
        assert_eq!(after(with(lag, true), with(loss, false))[0], Change::New);
    }

    #[test]
    fn merged_shards_are_compared_as_a_whole() {
        let shards = [case("raft", 1, None), case("raft", 2, Some("lost"))];
        let shards = shards.map(|case| suite(vec![case]).with_baseline(Some(baseline())));
        assert_eq!(changes(Suite::merge(shards.into())), [Change::StillThere]);
    }
}
