//! The systems of a suite, and the grid that shows what each kind of fault did to each of them.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{FaultKind, SmallMap, SmallSet, Time, Validity};
use serde::{Deserialize, Serialize};

use crate::model::suite::too_many_vacuous;
use crate::model::untested;
use crate::text::describe;
use crate::{Case, Status, Suite, UntestedFault};

/// Maximum number of systems that a headline names for one result.
const MAX_NAMED: usize = 5;

/// A system that a command has selected, with all that could be tested of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuiteSystem {
    /// The name of the system.
    pub name: String,
    /// The workloads that it serves.
    pub workloads: BTreeSet<String>,
    /// The kinds of fault that it supports in the world of the command.
    pub faults: SmallSet<FaultKind>,
    /// Why the command has left the system out, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<String>,
}

impl SuiteSystem {
    /// Combines the entries with the same name. A system is skipped only if every command has skipped it.
    pub fn merged(systems: impl IntoIterator<Item = SuiteSystem>) -> Vec<SuiteSystem> {
        let mut all: Vec<SuiteSystem> = Vec::new();
        for system in systems {
            match all.iter_mut().find(|other| other.name == system.name) {
                Some(other) => {
                    other.workloads.extend(system.workloads);
                    other.faults.extend(system.faults);
                    other.skipped = other.skipped.take().and(system.skipped);
                }
                None => all.push(system),
            }
        }
        all
    }
}

/// Systems against kinds of fault.
pub struct Grid<'a> {
    /// The kinds that any case has tried.
    pub faults: Vec<FaultKind>,
    /// One row for each system.
    pub rows: Vec<Row<'a>>,
}

/// The cases of one system.
pub struct Row<'a> {
    /// The name of the system.
    pub system: &'a str,
    /// Its cases.
    pub cases: Vec<&'a Case>,
    /// The status of its cases together.
    pub status: Status,
}

/// What one kind of fault did to one system.
pub struct Cell<'a> {
    /// The worst result of the cases in which the fault took effect. `None` if it never did.
    pub status: Option<Status>,
    /// The number of cases with that result.
    pub count: usize,
    /// One of these cases.
    pub case: &'a Case,
}

impl Cell<'_> {
    /// Whether the fault took effect only in runs that prove nothing. These count neither way.
    pub fn is_vacuous(&self) -> bool {
        self.status.is_some() && self.case.vacuous
    }
}

impl<'a> Grid<'a> {
    /// The grid of a suite, without the systems that it has skipped.
    pub fn of(suite: &'a Suite) -> Grid<'a> {
        let mut cases = by_system(&suite.cases);
        let selected = suite.systems.iter().filter(|system| system.skipped.is_none());
        let mut rows: Vec<Row<'a>> = selected
            .map(|system| Row::new(&system.name, cases.remove(system.name.as_str()).unwrap_or_default()))
            .collect();
        rows.extend(cases.into_iter().map(|(system, cases)| Row::new(system, cases)));
        // The other shards have the seeds of these systems.
        rows.retain(|row| suite.shard.is_none() || !row.cases.is_empty());
        let tried = suite.cases.iter().flat_map(|case| {
            let missed = case.faults.untested.iter().filter(|fault| fault.was_tried());
            missed.map(|fault| fault.kind).chain(case.faults.effective.iter().copied())
        });
        Grid { faults: tried.collect::<SmallSet<_>>().into_iter().collect(), rows }
    }
}

/// Groups cases by the name of their system.
pub fn by_system(cases: &[Case]) -> SmallMap<&str, Vec<&Case>> {
    let mut systems: SmallMap<&str, Vec<&Case>> = SmallMap::new();
    for case in cases {
        systems.entry(case.system()).or_default().push(case);
    }
    systems
}

impl<'a> Row<'a> {
    fn new(system: &'a str, cases: Vec<&'a Case>) -> Row<'a> {
        let worst = Status::of_runs(cases.iter().map(|case| (case.status, case.vacuous)));
        let proves_nothing = cases.is_empty() || too_many_vacuous(&cases).is_some();
        Row { system, status: if proves_nothing { worst.max(Status::Unknown) } else { worst }, cases }
    }

    /// Whether the system fails by design.
    fn is_flawed(&self) -> bool {
        self.cases.iter().any(|case| case.info.flaw.is_some())
    }

    /// The word for a result of this system.
    pub fn word(&self, status: Status) -> String {
        match status {
            _ if self.cases.is_empty() => "not run".to_owned(),
            Status::Known if self.is_flawed() => "expected".to_owned(),
            other => other.to_string(),
        }
    }

    /// The case that shows the result of the system.
    pub fn example(&self) -> Option<&'a Case> {
        self.cases.iter().copied().max_by_key(|case| rank(case))
    }

    /// What was found, or why the result is unknown, in plain words. Empty for a valid system.
    pub fn finding(&self) -> &'a str {
        let case = self.example().filter(|_| self.status != Status::Valid);
        case.map_or("", |case| {
            let finding = case.findings.iter().find(|finding| finding.status() == case.status);
            finding.map_or(&case.summary, |finding| &finding.sentence)
        })
    }

    /// The longest outage of any case while a majority could talk, if one was measured.
    pub fn longest_outage(&self) -> Option<Duration> {
        self.cases.iter().filter_map(|case| case.longest_outage).max().map(|time| time.since(Time::ZERO))
    }

    /// The cell of a kind of fault. `None` if no case has tried it.
    pub fn cell(&self, kind: FaultKind) -> Option<Cell<'a>> {
        let cases = || self.cases.iter().copied();
        let effective = || cases().filter(|case| case.faults.effective.contains(&kind));
        if let Some(case) = effective().max_by_key(|case| rank(case)) {
            let is_alike = |other: &&Case| other.status == case.status && other.vacuous == case.vacuous;
            let count = effective().filter(is_alike).count();
            return Some(Cell { status: Some(case.status), count, case });
        }
        let has_tried =
            |case: &&Case| case.faults.untested.iter().any(|fault| fault.kind == kind && fault.was_tried());
        let case = cases().find(has_tried)?;
        Some(Cell { status: None, count: cases().filter(has_tried).count(), case })
    }
}

/// Orders cases as [`Status::of_runs`] does. Among equal ones, a case with a report is the best example.
fn rank(case: &Case) -> (bool, Status, bool) {
    (!case.vacuous, case.status, case.info.run.is_some())
}

impl Suite {
    /// Whether the suite is about several systems.
    pub fn has_several_systems(&self) -> bool {
        self.systems.len() > 1
    }

    /// What stands beside the verdict: the systems that are not valid, or the services that were tested.
    pub fn headline(&self) -> Option<String> {
        if !self.has_several_systems() {
            return self.services().headline();
        }
        let rows = Grid::of(self).rows;
        let part = |text: &str, is_named: &dyn Fn(&Row<'_>) -> bool| {
            let names: Vec<&str> = rows.iter().filter(|row| is_named(row)).map(|row| row.system).collect();
            (!names.is_empty()).then(|| format!("{text} {}", some_of(&names)))
        };
        let valid = rows.iter().filter(|row| row.status == Status::Valid).count();
        let skipped = self.systems.iter().filter(|system| system.skipped.is_some()).count();
        let parts = [
            part("violations in", &|row| row.status == Status::Invalid),
            part("no verdict on", &|row| row.status == Status::Unknown),
            Some(format!("{valid} of {} valid", describe::counted(rows.len() as u64, "system", "systems"))),
            part("expected failure of", &|row| row.status == Status::Known && row.is_flawed()),
            part("known failures in", &|row| row.status == Status::Known && !row.is_flawed()),
            (skipped > 0).then(|| format!("{skipped} skipped")),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
    }

    /// Labels and texts that name the skipped systems, and the expected failures that did not appear.
    pub fn remarks(&self) -> Vec<(&'static str, String)> {
        let rows = if self.has_several_systems() { Grid::of(self).rows } else { Vec::new() };
        let has_failed = |row: &Row<'_>| row.cases.iter().any(|case| case.valid == Validity::Invalid);
        let missed = rows.iter().filter(|row| row.is_flawed() && !has_failed(row)).map(|row| {
            ("note: ", format!("{} fails by design, but none of its anomalies appeared", row.system))
        });
        let skipped = self.systems.iter().filter_map(|system| {
            Some(("skipped: ", format!("{}: {}", system.name, system.skipped.as_ref()?)))
        });
        missed.chain(skipped).collect()
    }

    /// Labels and texts for the untested faults. With several systems, each text names its systems, and only
    /// the faults that are `wanted` appear.
    pub(crate) fn untested(&self, wanted: impl Fn(&UntestedFault) -> bool) -> Vec<(&'static str, String)> {
        if !self.has_several_systems() {
            return untested::listed(&self.untested_faults);
        }
        let mut lines = Vec::new();
        for (system, cases) in by_system(&self.cases) {
            let spaces: Vec<_> = self.spaces.iter().filter(|space| space.system == system).cloned().collect();
            let mut faults = untested::of_cases(&cases, &spaces);
            faults.retain(&wanted);
            lines.extend(untested::listed(&faults).into_iter().map(|line| (system, line)));
        }
        let lines = with_their_systems(lines).into_iter();
        lines.map(|(systems, (label, text))| (label, format!("{systems}: {text}"))).collect()
    }
}

/// Each of these remarks once, with the systems for which it holds.
pub(crate) fn with_their_systems<T: PartialEq>(remarks: Vec<(&str, T)>) -> Vec<(String, T)> {
    let mut distinct: Vec<(Vec<&str>, T)> = Vec::new();
    for (system, remark) in remarks {
        match distinct.iter_mut().find(|(_, other)| *other == remark) {
            Some((systems, _)) => systems.push(system),
            None => distinct.push((vec![system], remark)),
        }
    }
    distinct.into_iter().map(|(systems, remark)| (some_of(&systems), remark)).collect()
}

/// The first names of a list, and the number of the others.
pub(crate) fn some_of(names: &[&str]) -> String {
    let (shown, others) = names.split_at(names.len().min(MAX_NAMED));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    shown.join(", ") + &more
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RunInfo, markdown, terminal};

    #[test]
    fn a_cell_says_if_its_runs_proved_nothing() {
        let case = |valid, fault| {
            let mut case = Case::plain(String::new(), valid, String::new(), RunInfo::default());
            case.vacuous = valid == Validity::Unknown;
            case.faults.effective.push(fault);
            case
        };
        let cases = vec![case(Validity::Valid, FaultKind::Kill), case(Validity::Unknown, FaultKind::Pause)];
        let systems =
            vec![SuiteSystem::default(), SuiteSystem { name: "zab".into(), ..SuiteSystem::default() }];
        let suite = Suite { systems, ..Suite::new("sim", RunInfo::default(), 2, cases, Vec::new()) };
        assert!(markdown::render(&suite).contains("| valid | 2 | valid | proved nothing |"));
        let text = terminal::render_suite(&suite, None, terminal::Style::default());
        assert!(text.lines().any(|line| line.split_whitespace().eq(["valid", "2", "+", "0"])), "{text}");
    }
}
