//! Groups the violations of a program into findings, and matches them with the `[[known]]` entries of its
//! system file.
//!
//! An entry must never hide another violation. So a run is `known` only if *every* anomaly matches an entry,
//! including those that a checker did not report at first ([`remainder`]). If that cannot be established, the
//! run is `unknown`. So is a run that a known failure ended before its final reads. The verdicts of the
//! checkers stay `invalid` in any case.

mod occurrence;
mod origin;
mod remainder;
mod roles;
mod signature;
mod story;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use rashomon_core::{Anomaly, Cause, History, NodeId, NodeNames, Problem, Roles, Time, Validity, Verdict};
use rashomon_results::{EntryInfo, RunFinding, RunVerdict, Status, headline};
use rashomon_system_file::KnownEntry;
use regex_lite::Regex;

use super::{CONTROL_RUN, InjectedFault, MAX_MATCHED};
use crate::MAX_KEPT;
use occurrence::Occurrence;
use signature::Signature;

/// The anomaly name for any failure that disappeared in a control run without one particular fault.
const NO_RECOVERY: &str = "no-recovery";
const CUT_SHORT: &str = "vacuous: a known failure ended the run before its final reads under faults";

/// Access to the files and the checkers of a finished run.
pub(crate) trait Evidence {
    /// Whether a node printed a matching line in this span of time.
    fn has_line(&self, node: NodeId, pattern: &Regex, span: RangeInclusive<Time>) -> bool;
    /// The last lines that a node printed in this span of time.
    fn last_lines(&self, node: NodeId, span: RangeInclusive<Time>) -> Vec<String>;
    /// Visits every line of a node, with its time.
    fn for_each_line(&self, node: NodeId, visit: &mut dyn FnMut(Time, &str));
    /// The first [`MAX_MATCHED`] lines that match `fatal-log`, in the output of all nodes. `None` if there
    /// are more.
    fn fatal_lines(&self) -> Option<Vec<(NodeId, Time, String)>>;
    /// Runs a checker on a changed history.
    fn check(&self, checker: &str, history: &History) -> Verdict;
}

/// The facts from which the findings of a run follow.
pub(crate) struct Triage<'a> {
    pub entries: &'a [KnownEntry],
    /// All faults, in the order of their injection.
    pub faults: &'a [InjectedFault],
    /// When the system was healthy between two trials.
    pub recovery_checks: &'a [Time],
    /// The connections that were silent at the end of the run.
    pub silent: &'a [rashomon_core::SilentConnection],
    pub history: &'a History,
    pub names: &'a NodeNames,
    pub roles: &'a Roles,
    pub nodes: u16,
    /// When the workload began. `None` if the run ended before that.
    pub start: Option<Time>,
    /// Whether the final reads succeeded.
    pub is_complete: bool,
    pub evidence: &'a dyn Evidence,
}

impl Triage<'_> {
    /// Adds the findings, the unused entries and the status to a verdict.
    pub(crate) fn apply(&self, mut verdict: RunVerdict, control_run: Option<&RunVerdict>) -> RunVerdict {
        let mut all = Vec::new();
        let invalid = verdict.checkers.iter_mut().filter(|row| row.valid == Validity::Invalid);
        for row in invalid.filter(|row| row.checker != CONTROL_RUN) {
            let mut found = Vec::new();
            if let Err(reason) = self.collect(row, &mut found) {
                let text = format!("a known finding may hide another violation of {}: {reason}", row.checker);
                verdict.problems.push(Problem::new(Cause::Budget, text));
            }
            if !self.entries.is_empty() {
                show_new_first(row, &found);
            }
            all.extend(found);
        }
        verdict.findings = self.findings(&all);
        for finding in control_run.iter().flat_map(|control_run| &control_run.findings) {
            add(
                &mut verdict.findings,
                RunFinding { checkers: [CONTROL_RUN.into()].into(), fault: None, ..finding.clone() },
            );
        }
        verdict.findings.sort_by_key(|finding| finding.known.is_some());
        let used: Vec<_> = verdict.findings.iter().flat_map(|finding| &finding.known).collect();
        verdict.unused_known = self.entries.iter().map(info).filter(|entry| !used.contains(&entry)).collect();
        let mut rows = std::mem::take(&mut verdict.checkers);
        if verdict.findings.iter().any(|finding| finding.known.is_some()) {
            rows.sort_by_key(|row| verdict.status_of(row) != Status::Invalid);
        }
        let verdict = RunVerdict { checkers: rows, ..verdict }.concluded();
        let has_faults =
            verdict.coverage.is_empty() || verdict.coverage.iter().any(|fault| fault.took_effect > 0);
        if verdict.status != Status::Known || self.is_complete && has_faults {
            return verdict;
        }
        let problems = vec![Problem::new(Cause::Vacuous, format!("{CUT_SHORT}: {}", verdict.summary))];
        RunVerdict { is_cut_short: true, problems, ..verdict }.concluded()
    }

    /// One finding for each entry that matches, and for each new symptom. The earliest comes first.
    fn findings(&self, all: &[Occurrence]) -> Vec<RunFinding> {
        let suggested = signature::suggest(all, self.roles.iter().count() > 1);
        let mut groups = BTreeMap::<_, Vec<(&Occurrence, &Signature)>>::new();
        for (found, signature) in all.iter().zip(&suggested) {
            groups
                .entry(found.entry.ok_or_else(|| signature.symptom()))
                .or_default()
                .push((found, signature));
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        for group in &mut groups {
            group.sort_by_key(|(found, _)| found.at);
        }
        groups.sort_by_key(|group| (group[0].0.entry.is_some(), group[0].0.at));
        let new = groups.iter().filter(|group| group[0].0.entry.is_none()).count();
        groups.drain(new.min(MAX_KEPT)..new);
        groups.iter().map(|group| self.finding(group)).collect()
    }

    fn finding(&self, group: &[(&Occurrence, &Signature)]) -> RunFinding {
        let (first, signature) = group[0];
        let all = group.iter().map(|(found, _)| *found).collect::<Vec<_>>();
        let effect = self.lasting_failure(&all).unwrap_or_else(|| headline(&first.anomaly));
        let finding = RunFinding {
            sentence: self.sentence(first, &effect) + &self.silence(first).unwrap_or_default(),
            effect,
            fault: if let [only] = first.suspects[..] { Some(self.faults[only].id) } else { None },
            checkers: all.iter().map(|found| found.checker.clone()).collect(),
            events: first.events,
            ..RunFinding::default()
        };
        if let Some(entry) = first.entry.map(|position| info(&self.entries[position])) {
            let signature = entry.signature.clone();
            let symptom = entry.signature.clone();
            return RunFinding { signature, symptom, known: Some(entry), ..finding };
        }
        let names_fault = first.needs_fault || !signature::is_specific(first);
        let fault = if names_fault { self.common_fault(&all) } else { None };
        let entries: BTreeSet<String> = group.iter().map(|(_, signature)| signature.entry()).collect();
        RunFinding {
            signature: signature.title(fault.as_deref()),
            symptom: signature.symptom(),
            new_lines: self.new_lines(first, &finding.sentence),
            entry: Some(entries.into_iter().collect()),
            ..finding
        }
    }
}

fn info(entry: &KnownEntry) -> EntryInfo {
    EntryInfo {
        place: entry.place.clone(),
        signature: Signature::of_entry(entry),
        reason: entry.reason.clone(),
    }
}

pub(crate) fn add(findings: &mut Vec<RunFinding>, new: RunFinding) {
    let has_room = |all: &[RunFinding]| all.iter().filter(|old| old.known.is_none()).count() < MAX_KEPT;
    if let Some(old) = findings.iter_mut().find(|old| old.symptom == new.symptom && old.known == new.known) {
        old.checkers.extend(new.checkers);
        old.events = old.events.min(new.events);
        // The same symptom after another fault needs an entry of its own.
        if let (Some(entries), Some(entry)) = (&mut old.entry, &new.entry)
            && !entries.contains(entry)
        {
            entries.push_str(entry);
            old.signature = new.symptom;
        }
    } else if new.known.is_some() || has_room(findings) {
        findings.push(new);
    }
}

/// Keeps the first few anomalies of a checker, with new anomalies before known ones. Reports and `shrink` use
/// the first anomaly, and should show what is new.
fn show_new_first(row: &mut Verdict, found: &[Occurrence]) {
    let (new, known): (Vec<_>, Vec<_>) = found.iter().partition(|found| found.entry.is_none());
    let kept: Vec<Anomaly> = new.iter().chain(&known).take(MAX_KEPT).map(|one| one.anomaly.clone()).collect();
    if kept[0] != row.anomalies[0] {
        row.summary = format!("{}: {}", kept[0].name, kept[0].because);
    }
    let mut counts = BTreeMap::<&str, u64>::new();
    for one in found {
        *counts.entry(&one.anomaly.name).or_default() += 1;
    }
    row.stats.entry("anomalies").or_insert_with(|| serde_json::json!(counts));
    row.anomalies = kept;
}
