//! Determines when and where an anomaly occurred, and which `[[known]]` entry it matches.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{Anomaly, FaultKind, History, Kind, NodeId, NodePhase, Op, Phase, Time, Value};
use rashomon_results::{VERIFY_FAILED, failed_test};
use rashomon_system_file::KnownEntry;
use regex_lite::Regex;

use super::origin::{self, Origin};
use super::signature::crash_summary;
use super::{NO_RECOVERY, Triage};
use crate::InjectedFault;

/// A node may log a request this long after it has replied.
const LOG_DELAY: Duration = Duration::from_secs(1);
/// The backtrace of a crash is searched in the output of this much time before the exit.
const BACKTRACE_AGE: Duration = Duration::from_secs(5);

/// One anomaly with its circumstances.
pub(super) struct Occurrence {
    pub(super) checker: String,
    pub(super) anomaly: Anomaly,
    /// The indices in `Triage::faults` of the faults that may have caused the anomaly.
    pub(super) suspects: Vec<usize>,
    /// The kind and the target of each suspect that an entry can match, oldest first.
    pub(super) candidates: Vec<(FaultKind, Option<String>)>,
    /// The role that has failed.
    pub(super) role: Option<String>,
    pub(super) at: Time,
    pub(super) during: NodePhase,
    /// For a crash, the place in the program's code that its backtrace points to.
    pub(super) origin: Option<Origin>,
    /// Whether a control run has shown that the failure does not occur without its fault.
    pub(super) needs_fault: bool,
    /// The length of the history up to the anomaly.
    pub(super) events: u64,
    /// The index of the first `[[known]]` entry that matches.
    pub(super) entry: Option<usize>,
}

impl Triage<'_> {
    /// Matches an anomaly that a checker has found in `history`.
    pub(super) fn occurrence(&self, checker: &str, anomaly: Anomaly, history: &History) -> Occurrence {
        let is_restarting = anomaly.name == "not-ready" || detail(&anomaly, "is_restarting") == Some(true);
        let span = span(checker, &anomaly, history).map(|(from, until)| {
            let last_served = if is_restarting { self.last_served(&anomaly, until) } else { None };
            (last_served.unwrap_or(from), until)
        });
        let before = span.map(|span| faults_at(self.faults, span)).unwrap_or_default();
        let needed: Option<FaultKind> = detail(&anomaly, "needs_fault");
        // The faults that the conditions `fault` and `target` refer to.
        let faults = match needed {
            Some(kind) => self.faults.iter().filter(|fault| fault.kind == kind).collect(),
            None => before.clone(),
        };
        let at = span.map_or(Time::MAX, |(_, end)| end);
        let during = match self.start {
            Some(start) if at >= start && is_restarting => NodePhase::Recovery,
            Some(start) if at >= start => NodePhase::Serving,
            _ => NodePhase::FirstStart,
        };
        let ops = self.history.ops();
        // An unreadable key may have been broken ever since its last successful read, because the recovery
        // checks in between do not read every key through every node.
        let from =
            if anomaly.name == "unreadable" { self.last_read(&anomaly) } else { span.map(|(from, _)| from) };
        let is_exact = span.is_some() && !anomaly.details.contains_key("time");
        // If a custom check finds an anomaly only after the last fault, any fault of the run may have caused
        // it.
        let is_at_end = |from: &Time| self.faults.iter().all(|fault| fault.until <= *from);
        let mut suspects =
            match from.filter(|from| checker != rashomon_checkers::custom::CHECK || !is_at_end(from)) {
                Some(from) => self.suspects((from, at), &before, is_exact),
                None => self.suspects((Time::ZERO, at), &[], false),
            };
        if let Some(kind) = needed {
            suspects = (0..self.faults.len()).filter(|at| self.faults[*at].kind == kind).collect();
        }
        let found = Occurrence {
            checker: checker.to_owned(),
            origin: self.origin(&anomaly, at),
            role: self.failed_role(checker, &anomaly),
            anomaly,
            candidates: self.candidates(&faults, &suspects),
            suspects,
            at,
            during,
            needs_fault: needed.is_some(),
            events: ops[..ops.partition_point(|op| op.time <= at)].last().map_or(0, |op| op.index),
            entry: None,
        };
        let matches = |entry: &KnownEntry| {
            (entry.names(&found.anomaly.name) || needed.is_some() && entry.names(NO_RECOVERY))
                && self.has_fault_of(entry, &faults)
                && (entry.role.is_none() || entry.role == found.role)
                && entry
                    .during
                    .is_none_or(|phase| phase == during || phase == NodePhase::Recovery && is_restarting)
                && entry.log.as_ref().is_none_or(|pattern| self.is_logged(pattern, &found, &before, at))
        };
        Occurrence { entry: self.entries.iter().position(matches), ..found }
    }

    /// Whether one of the faults meets both `fault` and `target`, if the entry has such conditions.
    fn has_fault_of(&self, entry: &KnownEntry, faults: &[&InjectedFault]) -> bool {
        let matches = |fault: &&InjectedFault| {
            entry.fault.is_none_or(|kind| kind == fault.kind)
                && entry.target.as_ref().is_none_or(|role| self.targets(fault).contains(role))
        };
        entry.fault.is_none() && entry.target.is_none() || faults.iter().any(matches)
    }

    fn candidates(&self, faults: &[&InjectedFault], suspects: &[usize]) -> Vec<(FaultKind, Option<String>)> {
        let describe = |fault: &InjectedFault| (fault.kind, self.targets(fault).into_iter().next());
        let matchable: BTreeSet<_> = faults.iter().copied().map(describe).collect();
        let suspected = suspects.iter().map(|at| describe(&self.faults[*at]));
        suspected.filter(|suspect| matchable.contains(suspect)).collect()
    }

    /// When the node of an anomaly last served a request. If the node cannot start, any crash since then may
    /// be the cause.
    fn last_served(&self, anomaly: &Anomaly, until: Time) -> Option<Time> {
        let node: String = detail(anomaly, "node")?;
        let is_served = |op: &&Op| op.kind == Kind::Ok && op.time <= until && op.node.as_ref() == Some(&node);
        self.history.ops().iter().rfind(is_served).map(|op| op.time)
    }

    /// When the read that fails in this anomaly last succeeded, for the same key and node.
    fn last_read(&self, anomaly: &Anomaly) -> Option<Time> {
        let failed = self.history.op(*anomaly.events.first()?)?;
        let is_same = |op: &&Op| {
            op.kind == Kind::Ok && (&op.f, &op.key, &op.node) == (&failed.f, &failed.key, &failed.node)
        };
        self.history.ops().iter().rfind(is_same).map(|op| op.time)
    }

    fn origin(&self, crash: &Anomaly, at: Time) -> Option<Origin> {
        let node = node(crash)?;
        let started = Time(detail(crash, "started")?);
        let oldest = Time::ZERO + at.since(Time::ZERO).saturating_sub(BACKTRACE_AGE);
        origin::find(&self.evidence.last_lines(node, started.max(oldest)..=at))
    }

    fn is_logged(&self, pattern: &Regex, found: &Occurrence, faults: &[&InjectedFault], at: Time) -> bool {
        let anomaly = &found.anomaly;
        let is_in_evidence = anomaly.evidence.iter().any(|line| pattern.is_match(line.trim()));
        let node = node(anomaly);
        match anomaly.name.as_str() {
            "fatal-log" => is_in_evidence,
            // The pattern must match every failed test, so that a known test failure does not hide another.
            VERIFY_FAILED => {
                let mut tests = anomaly.evidence.iter().filter(|line| failed_test(line).is_some());
                is_in_evidence && tests.all(|line| pattern.is_match(line.trim()))
            }
            // The message of an earlier crash must not match, so only the output of this process counts.
            "crash" => {
                let has_line = |(node, started)| self.evidence.has_line(node, pattern, Time(started)..=at);
                is_in_evidence
                    || pattern.is_match(&anomaly.because)
                    || pattern.is_match(&crash_summary(found))
                    || node.zip(detail(anomaly, "started")).is_some_and(has_line)
            }
            _ => {
                let ops = anomaly.events.iter().filter_map(|index| self.history.op(*index));
                let mut nodes: BTreeSet<_> =
                    ops.filter_map(|op| op.node.as_ref()?.parse().ok()).chain(node).collect();
                if nodes.is_empty() {
                    nodes.extend(NodeId::first(self.nodes));
                } else if node.is_none() {
                    nodes.extend(faults.iter().flat_map(|fault| &fault.nodes));
                }
                let end = at.min(Time::MAX - LOG_DELAY) + LOG_DELAY;
                nodes.into_iter().any(|node| self.evidence.has_line(node, pattern, Time::ZERO..=end))
            }
        }
    }
}

pub(super) fn detail<T: serde::de::DeserializeOwned>(anomaly: &Anomaly, name: &str) -> Option<T> {
    T::deserialize(anomaly.details.get(name)?).ok()
}

pub(super) fn node(anomaly: &Anomaly) -> Option<NodeId> {
    anomaly.details.get("node")?.as_str()?.parse().ok()
}

fn completion(history: &History, index: u64) -> Option<&Op> {
    let op = history.op(index)?;
    if op.kind == Kind::Invoke { history.partner_of(op) } else { Some(op) }
}

/// The completions of the operations that show an anomaly.
fn completions<'h>(anomaly: &Anomaly, history: &'h History) -> impl Iterator<Item = &'h Op> {
    anomaly.events.iter().filter_map(|index| completion(history, *index))
}

/// The completion of the operation whose result is impossible, or else of the last one.
pub(super) fn impossible<'h>(anomaly: &Anomaly, history: &'h History) -> Option<&'h Op> {
    let named = anomaly.details.get("illegal").and_then(Value::as_u64);
    let last = || completions(anomaly, history).max_by_key(|op| (op.kind != Kind::Info, op.index));
    named.and_then(|index| completion(history, index)).or_else(last)
}

/// The time in which an anomaly arose: from the last correct result to the first wrong one.
///
/// A final read can show a loss long after its cause, so the time of that read alone says little.
fn span(checker: &str, anomaly: &Anomaly, history: &History) -> Option<(Time, Time)> {
    if let Some(at) = detail(anomaly, "time").map(Time) {
        return Some((at, at));
    }
    let wrong = impossible(anomaly, history)?;
    let invoked = history.partner_of(wrong).unwrap_or(wrong);
    let earlier = completions(anomaly, history).filter(|op| op.index < wrong.index);
    let witness = earlier.max_by_key(|op| op.index).unwrap_or(invoked);
    let position = |event: &Op| history.ops().partition_point(|op| op.index < event.index);
    let is_register = checker == super::remainder::REGISTER;
    let mut between = history.ops()[position(witness)..position(wrong)]
        .iter()
        .filter(|op| op.kind == Kind::Ok && op.key == wrong.key && (is_register || op.f == wrong.f));
    let began_after = |op: &Op, end: &Op| history.partner_of(op).is_some_and(|call| call.index > end.index);
    let (right, wrong) = if checker == "records" || invoked.phase() == Phase::Final && wrong.key.is_none() {
        // Do not narrow the span. In an eventually consistent set, only the final read must show an element.
        // An anomaly of the checker `records` already names both ends of its span.
        (witness, wrong)
    } else if anomaly.name == "lost-element" {
        // Every read that began after the witness lacks the element.
        (witness, between.find(|op| began_after(op, witness)).unwrap_or(wrong))
    } else if is_register || wrong.key.is_some() && !anomaly.name.starts_with("lost") {
        // The checker may have chosen a later one of several reads with the same wrong result.
        let seen = if wrong.f == "cas" { &invoked.value[0] } else { &wrong.value };
        let is_wrong = |op: &Op| op.f == "read" && op.value == *seen;
        let right = between.clone().rfind(|op| op.index < invoked.index && !is_wrong(op)).unwrap_or(witness);
        (right, between.find(|op| is_wrong(op) && began_after(op, right)).unwrap_or(wrong))
    } else {
        (witness, wrong)
    };
    Some((right.time.min(invoked.time), wrong.time))
}

/// The faults that were active in a span of time, or in the last trial before its end.
///
/// That trial consists of the last fault that began, and of all faults that overlap it. A crash or a disk
/// error is a likelier cause than a milder fault that had ended before it, so that fault does not count.
fn faults_at(faults: &[InjectedFault], (from, until): (Time, Time)) -> Vec<&InjectedFault> {
    let begun = &faults[..faults.partition_point(|fault| fault.from <= until)];
    let trial = match begun {
        // The restart that repairs a broken disk is part of that fault's trial.
        [.., broken, last] if last.kind == FaultKind::Restart && broken.kind.is_disk_error() => broken.from,
        [.., last] => last.from,
        [] => from,
    };
    let end = |fault: &InjectedFault| if fault.kind == FaultKind::Restart { fault.from } else { fault.until };
    let is_harsh = |fault: &InjectedFault| fault.kind.ends_process() || fault.kind.is_disk_error();
    let last_harsh = begun.iter().rfind(|fault| is_harsh(fault)).map_or(Time::ZERO, |fault| fault.from);
    let counts = |fault: &&InjectedFault| {
        let since = if is_harsh(fault) { from } else { from.max(last_harsh) };
        fault.from >= trial || end(fault) > since.min(trial)
    };
    begun.iter().filter(counts).collect()
}
