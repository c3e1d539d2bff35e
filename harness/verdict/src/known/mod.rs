//! Groups the violations of a program into findings, and matches them with the `[[known]]` entries of its
//! system file.
//!
//! An entry must never hide another violation. So a run is `known` only if *every* anomaly matches an entry,
//! including those that a checker did not report at first ([`remainder`]). If that cannot be established, the
//! run is `unknown`. So is a run that a known failure ended before its final reads. The verdicts of the
//! checkers stay `invalid` in any case.

mod blame;
mod log_errors;
mod mapping;
mod occurrence;
mod origin;
mod remainder;
mod roles;
mod signature;
mod story;
mod witnesses;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use rashomon_core::{
    Cause, History, NodeId, NodeNames, OrderBy, Problem, Roles, SmallMap, SmallSet, Time, Validity, Verdict,
};
use rashomon_plan::KnownEntry;
use rashomon_results::measurement::Recovery;
use rashomon_results::{CommandLine, EntryInfo, Note, NoteKind, RunFinding, RunVerdict, Status, headline};
use regex_lite::Regex;

use super::control::of_other_run;
use super::{CONTROL_RUN, InjectedFault, MAX_MATCHED};
use crate::MAX_KEPT;
use occurrence::Occurrence;
pub use signature::OLD_VALUE;
use signature::Signature;

/// The anomaly name for any failure that disappeared in a control run without one particular fault.
const NO_RECOVERY: &str = "no-recovery";
const CUT_SHORT: &str =
    "too little tested: a known failure ended the run before its final reads under faults";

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
    /// When the system recovered from each fault.
    pub recoveries: &'a [Recovery],
    /// The mixes that the run has drawn.
    pub mixes: &'a [rashomon_results::MixSpan],
    /// The connections that were silent at the end of the run.
    pub silent: &'a [rashomon_core::SilentConnection],
    pub history: &'a History,
    pub names: &'a NodeNames,
    pub roles: &'a Roles,
    pub nodes: Vec<NodeId>,
    /// When the workload began. `None` if the run ended before that.
    pub start: Option<Time>,
    /// Whether the final reads succeeded.
    pub is_complete: bool,
    /// The indices of their events.
    pub final_reads: Range<u64>,
    /// How long replicas may take to converge.
    pub settle: Duration,
    pub evidence: &'a dyn Evidence,
}

impl Triage<'_> {
    /// Adds the findings, the unused entries, the status and the errors of the logs to a verdict.
    pub(crate) fn apply(&self, verdict: RunVerdict, control_run: Option<&RunVerdict>) -> RunVerdict {
        let mut verdict = self.with_status(verdict, control_run);
        verdict.notes.splice(..0, self.log_errors(&verdict));
        verdict
    }

    fn with_status(&self, mut verdict: RunVerdict, control_run: Option<&RunVerdict>) -> RunVerdict {
        let mut all = Vec::new();
        let invalid = verdict.checkers.iter_mut().filter(|row| row.valid == Validity::Invalid);
        for row in invalid.filter(|row| row.checker != CONTROL_RUN) {
            let mut found = Vec::new();
            if let Err(reason) = self.collect(row, &mut found) {
                let text = format!("a known finding may hide another violation of {}: {reason}", row.checker);
                verdict.problems.push(Problem::new(Cause::Budget, text));
            }
            all.extend(found);
        }
        verdict = self.with_findings(verdict, all);
        for finding in control_run.iter().flat_map(|control_run| &control_run.findings) {
            add(
                &mut verdict.findings,
                RunFinding {
                    checkers: [CONTROL_RUN.into()].into(),
                    blame: None,
                    repeated_by: SmallSet::new(),
                    sentence: of_other_run("the control run", &finding.sentence),
                    ..finding.clone()
                },
            );
        }
        verdict.findings.order_by_key(|finding| finding.known.is_some());
        let used: Vec<_> = verdict.findings.iter().flat_map(|finding| &finding.known).collect();
        verdict.unused_known = self.entries.iter().map(info).filter(|entry| !used.contains(&entry)).collect();
        let mut rows = std::mem::take(&mut verdict.checkers);
        if verdict.findings.iter().any(|finding| finding.known.is_some()) {
            rows.order_by_key(|row| verdict.status_of(row) != Status::Invalid);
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

    /// Adds the findings to a verdict. The anomaly of the first finding becomes the first of the verdict,
    /// since reports and `shrink` begin with that one.
    fn with_findings(&self, mut verdict: RunVerdict, mut all: Vec<Occurrence>) -> RunVerdict {
        all.sort_by_cached_key(|found| self.rank(found));
        let Some(first) = all.first() else { return verdict };
        verdict.findings = self.findings(&all);
        verdict.notes.splice(..0, next_step(first, verdict.info.command_line()));
        verdict.checkers.order_by_key(|row| row.checker != first.checker);
        for row in &mut verdict.checkers {
            keep_earliest(row, &all);
        }
        let noun = verdict.noun.clone();
        verdict.with_noun(|_| noun.as_deref())
    }

    /// Orders anomalies: new ones before known ones, and then by their last suspect. After the same fault,
    /// fewer suspects come first, then plain evidence, and then the earliest.
    fn rank(&self, found: &Occurrence) -> impl Ord + use<> {
        let suspects = self.suspects(&found.blame);
        // A lost append or half a transfer is easier to see than that no order of operations fits.
        let is_about_order =
            ["edges", "rules_out"].iter().any(|key| found.anomaly.details.contains_key(*key))
                || found.checker.starts_with("linearizable") && found.checker != remainder::REGISTER;
        let last = suspects.last().map(|fault| fault.from);
        (found.entry.is_some(), last, suspects.len(), is_about_order, found.blame.until)
    }

    /// One finding for each entry that matches, and for each new symptom, in the order of `all`.
    fn findings(&self, all: &[Occurrence]) -> Vec<RunFinding> {
        let suggested = signature::suggest(all, self.roles.iter().count() > 1);
        let mut positions = BTreeMap::new();
        let mut groups: Vec<Vec<(&Occurrence, &Signature)>> = Vec::new();
        for (found, signature) in all.iter().zip(&suggested) {
            let position =
                positions.entry(found.entry.ok_or_else(|| signature.symptom())).or_insert_with(|| {
                    groups.push(Vec::new());
                    groups.len() - 1
                });
            groups[*position].push((found, signature));
        }
        let new = groups.iter().filter(|group| group[0].0.entry.is_none()).count();
        groups.drain(new.min(MAX_KEPT)..new);
        groups.iter().map(|group| self.finding(group)).collect()
    }

    fn finding(&self, group: &[(&Occurrence, &Signature)]) -> RunFinding {
        let (first, signature) = group[0];
        let all = group.iter().map(|(found, _)| *found).collect::<Vec<_>>();
        let mut effect = self.lasting_failure(&all).unwrap_or_else(|| headline(&first.anomaly));
        if first.lasting.is_some() && first.checker == remainder::REGISTER {
            effect += ". The final reads still found the old value";
        }
        let finding = RunFinding {
            sentence: self.sentence(first, &effect) + &self.silence(first).unwrap_or_default(),
            effect,
            blame: Some(first.blame.clone()),
            repeated_by: (all[1..].iter())
                .filter(|found| found.blame.suspects.len() == 1 && !found.blame.is_guess)
                .flat_map(|found| found.blame.suspects.clone())
                .collect(),
            keys: all.iter().copied().flat_map(Signature::keys).collect(),
            checkers: all.iter().map(|found| found.checker.clone()).collect(),
            events: self
                .history
                .ops()
                .iter()
                .rfind(|op| op.time <= first.blame.until)
                .map_or(0, |op| op.index),
            ..RunFinding::default()
        };
        if let Some(entry) = first.entry.map(|position| info(&self.entries[position])) {
            let signature = entry.signature.clone();
            let symptom = entry.signature.clone();
            return RunFinding { signature, symptom, known: Some(entry), ..finding };
        }
        let names_fault = first.needs_fault || !signature::is_specific(first);
        let fault = if names_fault { self.common_fault(&all) } else { None };
        // The terminal shows only the first entry, which must be that of the headline.
        let mut seen = BTreeSet::new();
        let signatures = group.iter().map(|(_, signature)| *signature).filter(|own| seen.insert(*own));
        RunFinding {
            signature: signature.title(fault.as_deref()),
            symptom: signature.symptom(),
            new_lines: self.new_lines(first, &finding.sentence),
            entry: Some(signatures.map(Signature::entry).collect()),
            ..finding
        }
    }
}

/// After a stale read without a fault, suggests the same `command` with the workload that allows lag. Faults
/// have not been tested yet, and an entry for stale reads would hide some of what they do.
fn next_step(first: &Occurrence, command: Option<CommandLine>) -> Option<Note> {
    let is_lag = first.checker == remainder::REGISTER
        && signature::OLD_VALUE.contains(&first.anomaly.name.as_str())
        && first.blame.suspects.is_empty()
        && first.entry.is_none();
    let command = command.filter(|_| is_lag)?.with_workload("write-once");
    Some(Note {
        kind: NoteKind::Advice,
        text: "if a node may answer reads from a copy that lags, test instead that no write is lost"
            .to_owned(),
        excerpt: vec![command.to_string()],
    })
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
        old.keys.extend(new.keys);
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

/// Keeps one anomaly of a checker for each symptom, node and set of suspects: the first in `all`. The others
/// are only counted.
fn keep_earliest(row: &mut Verdict, all: &[Occurrence]) {
    let mut counts = SmallMap::<&str, usize>::new();
    let mut seen = BTreeSet::new();
    let mut kept = Vec::new();
    for found in all.iter().filter(|found| found.checker == row.checker) {
        let Occurrence { anomaly, blame, .. } = found;
        let count = counts.entry(&anomaly.name).or_default();
        *count += 1;
        let kind = (&anomaly.name, Signature::without_fault(found), occurrence::node(anomaly));
        if (kept.len() < MAX_KEPT || *count == 1) && seen.insert((kind, &blame.suspects)) {
            kept.push(anomaly.clone());
        }
    }
    let Some((first, old)) = kept.first().zip(row.anomalies.first()) else { return };
    if first.because != old.because {
        row.summary = format!("{}: {}", first.name, first.because);
    }
    row.stats.entry("anomalies").or_insert_with(|| serde_json::json!(counts));
    row.anomalies = kept;
}
