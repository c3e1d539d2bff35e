//! Findings. A finding is a group of failures with the same symptom, so that a user can read, accept, shrink
//! or report a problem once, however often it occurred.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use rashomon_core::{Anomaly, Cause, Class, FaultId, OrderBy, SmallMap, SmallSet, Validity, Verdict};
use serde::{Deserialize, Serialize};

use crate::model::assertions;
use crate::text::describe;
use crate::{Blame, Case, RunVerdict};

/// A verdict after applying the `[[known]]` entries, with which a system file accepts known failures. It
/// decides the exit code. The variants go from best to worst, and several runs have the worst status among
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// There is no violation.
    #[default]
    Valid,
    /// There are violations, but a `[[known]]` entry accepts each of them.
    Known,
    /// The test could not decide whether the system is correct.
    Unknown,
    /// There is a violation that no `[[known]]` entry accepts.
    Invalid,
}

impl From<Validity> for Status {
    fn from(valid: Validity) -> Status {
        match valid {
            Validity::Valid => Status::Valid,
            Validity::Unknown => Status::Unknown,
            Validity::Invalid => Status::Invalid,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A `[[known]]` entry, as results show it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EntryInfo {
    /// The file and the line where the entry is defined.
    pub place: String,
    /// A description of the failures that the entry matches.
    pub signature: String,
    /// Why the finding is accepted.
    pub reason: String,
}

impl EntryInfo {
    /// The line that lists an entry which matched nothing.
    pub fn unused_line(&self) -> String {
        describe::clean(&format!("[[known]] at {} matched nothing ({})", self.place, self.signature), 600)
    }

    /// Formats why the finding is accepted, followed by the file and line of the entry.
    pub fn reason_line(&self) -> String {
        describe::clean(&format!("{} ({})", self.reason, self.place), 600)
    }
}

/// The failures of one run that have the same symptom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFinding {
    /// The title. It does not depend on the seed.
    pub signature: String,
    /// The title without a fault. Runs with the same symptom have the same finding.
    pub symptom: String,
    /// The texts by which a later suite recognizes the finding, if the symptom does not suffice. That may
    /// vary with the seed, or be the title of a `[[known]]` entry.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub keys: BTreeSet<String>,
    /// One sentence that names the faults that may have caused the first failure, and then that failure.
    pub sentence: String,
    /// The first failure without the faults before it, for the result line of its trial. It is not
    /// serialized.
    #[serde(skip)]
    pub effect: String,
    /// The folder of the run with the evidence, if the test started several clusters and another one had the
    /// failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The window and the suspects of the first failure, if a program had it in this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blame: Option<Blame>,
    /// The faults that are the only suspect of a later failure. They are not serialized.
    #[serde(skip)]
    pub repeated_by: SmallSet<FaultId>,
    /// The log lines that appeared only during or after faults, each with its node and count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub new_lines: Vec<String>,
    /// The checkers that reported the failures. Empty for a problem of the test itself.
    pub checkers: BTreeSet<String>,
    /// The length of the history up to the first failure. Fewer events mean a simpler run.
    pub events: u64,
    /// The `[[known]]` entry that accepts the finding, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known: Option<EntryInfo>,
    /// For a new finding in an external program: the `[[known]]` entry that a user could add to accept it, as
    /// TOML.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
}

impl RunFinding {
    /// The status of a run that has only this finding.
    pub fn status(&self) -> Status {
        match self.known {
            Some(_) => Status::Known,
            None if self.checkers.is_empty() => Status::Unknown,
            None => Status::Invalid,
        }
    }

    /// The texts by which a later suite recognizes the finding. There is at least one.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().chain(self.keys.is_empty().then_some(&self.symptom)).map(String::as_str)
    }

    /// Whether the sentence names this fault.
    pub fn names(&self, fault: FaultId) -> bool {
        self.blame.as_ref().is_some_and(|blame| blame.named().contains(&fault))
    }

    /// `new`, `known` or `undecided`.
    pub fn label(&self) -> &'static str {
        match self.status() {
            Status::Invalid => "new",
            Status::Known | Status::Valid => "known",
            Status::Unknown => "undecided",
        }
    }

    /// The findings of a run. The verdict on an external program already lists them; otherwise the first
    /// anomaly becomes a finding. If the verdict is unknown, a problem of the test itself can be a finding
    /// too.
    pub(crate) fn of(verdict: &RunVerdict) -> Vec<RunFinding> {
        let mut findings = verdict.findings.clone();
        if findings.is_empty() {
            findings.extend(RunFinding::of_first_anomaly(verdict));
        }
        let problem = verdict.problems.iter().find(|problem| problem.cause != Cause::Vacuous);
        findings.extend(problem.filter(|_| verdict.status == Status::Unknown).map(|problem| RunFinding {
            signature: pattern(&problem.text),
            symptom: pattern(&problem.text),
            sentence: problem.text.clone(),
            events: verdict.totals.ops,
            ..RunFinding::default()
        }));
        findings
    }

    fn of_first_anomaly(verdict: &RunVerdict) -> Option<RunFinding> {
        // An invariant is nearer to the cause than an anomaly in the history.
        let invariants =
            verdict.checkers.iter().filter(|row| ["invariants", assertions::CHECK].contains(&&*row.checker));
        let row = invariants.chain(&verdict.checkers).find(|row| !row.anomalies.is_empty())?;
        Some(RunFinding::of_anomaly(verdict, row, &row.anomalies[0]))
    }

    fn of_anomaly(verdict: &RunVerdict, row: &Verdict, anomaly: &Anomaly) -> RunFinding {
        let checker = &row.checker;
        let name = format!("{checker}: {}", anomaly.name);
        let (signature, name) = match anomaly.events.len() {
            // Nodes crash for many reasons, so include the reason.
            _ if row.class == Class::Crash => (format!("{checker}: {}", pattern(&anomaly.because)), None),
            0 => (name, None),
            events => (format!("{name} of {events} events"), Some(name)),
        };
        RunFinding {
            symptom: signature.clone(),
            signature,
            keys: name.into_iter().collect(),
            sentence: crate::headline(anomaly),
            checkers: [checker.clone()].into(),
            events: anomaly.events.iter().max().copied().unwrap_or(verdict.totals.ops),
            ..RunFinding::default()
        }
    }
}

impl RunVerdict {
    /// Accepts the `expected` anomalies of a system that fails by design. Any other keeps the run invalid.
    #[must_use]
    pub fn expecting(mut self, expected: &[&str]) -> RunVerdict {
        let Some(flaw) = self.info.flaw.as_ref().filter(|_| self.status == Status::Invalid) else {
            return self;
        };
        let system = self.info.system.as_deref().unwrap_or_default();
        let signature = format!("{system} fails by design");
        let place = expected.join(", ");
        let entry = EntryInfo { place, signature: signature.clone(), reason: flaw.clone() };
        let mut findings = Vec::new();
        let mut accepted: Option<RunFinding> = None;
        for row in self.checkers.iter().filter(|row| row.valid == Validity::Invalid) {
            if let Some(anomaly) = row.anomalies.iter().find(|anomaly| !expected.contains(&&*anomaly.name)) {
                findings.push(RunFinding::of_anomaly(&self, row, anomaly));
            } else if let Some(anomaly) = row.anomalies.first() {
                let finding = accepted.get_or_insert_with(|| RunFinding {
                    signature: signature.clone(),
                    symptom: signature.clone(),
                    known: Some(entry.clone()),
                    ..RunFinding::of_anomaly(&self, row, anomaly)
                });
                finding.checkers.insert(row.checker.clone());
                for anomaly in &row.anomalies {
                    finding
                        .keys
                        .extend(RunFinding::of_anomaly(&self, row, anomaly).keys().map(str::to_owned));
                }
            }
        }
        findings.extend(accepted);
        self.findings = findings;
        self.concluded()
    }
}

/// The first line of a message without nodes, keys and times, which differ from seed to seed.
fn pattern(text: &str) -> String {
    let words = text.lines().next().unwrap_or_default().split(' ');
    let mut words: Vec<&str> =
        words.map(|word| if word.contains(char::is_numeric) { "*" } else { word }).collect();
    words.dedup();
    format!("\"{}\"", words.join(" "))
}

/// One finding, with all the runs of a system in which it occurred.
#[derive(Clone, Debug)]
pub struct FindingGroup<'a> {
    /// The title. It names a fault only if all cases agree on it.
    pub title: &'a str,
    /// The finding in the simplest case.
    pub finding: &'a RunFinding,
    /// The cases that have the finding, the simplest first.
    pub cases: Vec<&'a Case>,
    /// The [keys](RunFinding::keys) of the finding in all these cases.
    pub(crate) keys: BTreeSet<&'a str>,
    /// The number of all cases of the system.
    pub total: usize,
}

impl<'a> FindingGroup<'a> {
    /// Groups cases by their findings, the worst and most frequent first.
    pub(crate) fn all(cases: &'a [Case]) -> Vec<FindingGroup<'a>> {
        let mut found: Vec<_> =
            cases.iter().flat_map(|case| case.findings.iter().map(move |finding| (case, finding))).collect();
        found.order_by_key(|(_, finding)| finding.events);
        let mut groups = SmallMap::new();
        for (case, finding) in found {
            let system = &case.info.system;
            let reason = finding.known.as_ref().map(|entry| &entry.reason);
            let group =
                groups.entry((system, &finding.symptom, reason, finding.status())).or_insert_with(|| {
                    let total = cases.iter().filter(|other| other.info.system == *system).count();
                    let (cases, keys) = (Vec::new(), BTreeSet::new());
                    FindingGroup { title: &finding.signature, finding, cases, keys, total }
                });
            if finding.signature != group.finding.signature {
                group.title = &finding.symptom;
            }
            group.cases.push(case);
            group.keys.extend(finding.keys());
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.order_by_key(|group| Reverse((group.finding.status(), group.cases.len())));
        groups
    }

    /// Whether this is the documented failure of a system that fails by design.
    pub fn is_expected(&self) -> bool {
        self.finding.known.is_some() && self.cases[0].info.flaw.is_some()
    }

    /// How often the finding occurred: `2 of 9 runs`.
    pub fn frequency(&self) -> String {
        format!("{} of {}", self.cases.len(), describe::counted(self.total as u64, "run", "runs"))
    }
}

/// The `[[known]]` entries that matched no failure in any of the cases.
pub(crate) fn unused(cases: &[Case]) -> Vec<EntryInfo> {
    // Identify entries by their content. Their file and line differ between machines, and after an edit.
    let mut unused = SmallMap::new();
    for case in cases {
        unused.extend(case.unused_known.iter().map(|entry| ((&entry.signature, &entry.reason), entry)));
    }
    for case in cases {
        for entry in case.findings.iter().flat_map(|finding| &finding.known) {
            unused.remove(&(&entry.signature, &entry.reason));
        }
    }
    unused.into_values().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ended, Totals};

    #[test]
    fn a_flaw_explains_only_its_own_anomalies() {
        let judged = |rows: &[&[&str]]| {
            let row = |(position, names): (usize, &&[&str])| {
                let anomalies = names.iter().map(|name| Anomaly::new(*name, "why", Vec::new())).collect();
                Verdict::invalid(format!("checker-{position}"), "wrong", anomalies)
            };
            let rows = rows.iter().enumerate().map(row).collect();
            let mut verdict = RunVerdict::new(rows, vec![], vec![], Totals::default(), Ended::TimeLimit);
            verdict.info.flaw = Some("no fencing".to_owned());
            verdict.expecting(&["overlap"])
        };
        assert_eq!(judged(&[&["overlap"], &["overlap"]]).status, Status::Known);
        assert_eq!(judged(&[&["overlap"], &["lost"]]).status, Status::Invalid);
        let hidden = judged(&[&["overlap", "lost"]]);
        assert_eq!((hidden.status, &*hidden.findings[0].symptom), (Status::Invalid, "checker-0: lost"));
    }
}
