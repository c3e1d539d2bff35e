//! Determines the circumstances of an anomaly, and which `[[known]]` entry it matches.

use std::time::Duration;

use rashomon_core::{Anomaly, FaultKind, Kind, NodeId, NodePhase, SmallSet, Time};
use rashomon_plan::KnownEntry;
use rashomon_results::{Blame, VERIFY_FAILED, failed_test};
use regex_lite::Regex;

use super::origin::{self, Origin};
use super::remainder::REGISTER;
use super::signature::{DATA_LOSS, OLD_VALUE, STUCK_REPLICA, crash_summary};
use super::witnesses::Witnesses;
use super::{NO_RECOVERY, Triage};
use crate::InjectedFault;
use crate::thresholds::MIN_LAG;

/// A node may log a request this long after it has replied.
const LOG_DELAY: Duration = Duration::from_secs(1);
/// The backtrace of a crash is searched in the output of this much time before the exit.
const BACKTRACE_AGE: Duration = Duration::from_secs(5);

/// One anomaly with its circumstances.
pub(super) struct Occurrence {
    pub(super) checker: String,
    pub(super) anomaly: Anomaly,
    pub(super) blame: Blame,
    /// The kind and the targets of each suspect that an entry may name, oldest first.
    pub(super) acceptable: Vec<(FaultKind, Vec<String>)>,
    /// The role that has failed.
    pub(super) role: Option<String>,
    pub(super) during: NodePhase,
    /// For a crash, the place in the program's code that its backtrace points to.
    pub(super) origin: Option<Origin>,
    /// Whether a control run has shown that the failure does not occur without its fault.
    pub(super) needs_fault: bool,
    /// The name that an entry needs if the final reads lack an acknowledged write, and the anomaly has a name
    /// that a lagging replica also causes.
    pub(super) lasting: Option<&'static str>,
    /// The index of the first `[[known]]` entry that matches.
    pub(super) entry: Option<usize>,
}

impl Occurrence {
    /// Whether one suspect meets both `fault` and `target`, if the entry has such conditions.
    fn has_fault_of(&self, entry: &KnownEntry) -> bool {
        let matches = |(kind, targets): &(FaultKind, Vec<String>)| {
            entry.fault.is_none_or(|own| own == *kind)
                && entry.target.as_ref().is_none_or(|role| targets.contains(role))
        };
        entry.fault.is_none() && entry.target.is_none() || self.acceptable.iter().any(matches)
    }
}

impl Triage<'_> {
    /// Blames an anomaly, and matches it with the entries.
    pub(super) fn occurrence(
        &self,
        checker: &str,
        mut anomaly: Anomaly,
        witnesses: &Witnesses<'_>,
    ) -> Occurrence {
        let blame = self.blame(checker, &anomaly, witnesses);
        blame.attach(&mut anomaly);
        anomaly.evidence.extend(self.raw_replies(&anomaly));
        let found = Occurrence {
            lasting: self.lasting(checker, &anomaly, witnesses),
            checker: checker.to_owned(),
            origin: self.origin(&anomaly, blame.until),
            role: self.failed_role(checker, &anomaly),
            acceptable: self.acceptable(&blame),
            during: self.phase(&anomaly, blame.until),
            needs_fault: detail::<FaultKind>(&anomaly, "needs_fault").is_some(),
            anomaly,
            blame,
            entry: None,
        };
        let is_during =
            |phase| phase == found.during || phase == NodePhase::Recovery && is_restarting(&found.anomaly);
        let is_named = |entry: &KnownEntry| match found.lasting {
            // An entry that accepts a loss at all nodes also accepts it at some.
            Some(name) => entry.names(name) || entry.names(DATA_LOSS),
            None => entry.names(&found.anomaly.name),
        };
        let matches = |entry: &KnownEntry| {
            (is_named(entry) || found.needs_fault && entry.names(NO_RECOVERY))
                && found.has_fault_of(entry)
                && (entry.role.is_none() || entry.role == found.role)
                && entry.during.is_none_or(is_during)
                && entry.log.as_ref().is_none_or(|pattern| self.is_logged(pattern, &found))
        };
        Occurrence { entry: self.entries.iter().position(matches), ..found }
    }

    fn lasting(&self, checker: &str, anomaly: &Anomaly, witnesses: &Witnesses<'_>) -> Option<&'static str> {
        let final_reads = &self.final_reads;
        let is_anywhere = match checker {
            _ if !OLD_VALUE.contains(&anomaly.name.as_str()) => return None,
            REGISTER => witnesses.lasting_old_value(anomaly, final_reads, self.settle.max(MIN_LAG))?,
            // These allow any lag, and report only what the final reads lack.
            "write-once" => witnesses.is_found_in_the_end(anomaly, final_reads),
            "durability" => false,
            _ => return None,
        };
        Some(if is_anywhere && self.nodes.len() > 1 { STUCK_REPLICA } else { DATA_LOSS })
    }

    /// The suspects that an entry may name. An entry for a mild fault, such as a partition, must not hide
    /// what a later crash or disk error may have done.
    fn acceptable(&self, blame: &Blame) -> Vec<(FaultKind, Vec<String>)> {
        let mut suspects = self.suspects(blame);
        let is_harsh = |fault: &InjectedFault| fault.kind.ends_process() || fault.kind.is_disk_error();
        let last_harsh =
            suspects.iter().rfind(|fault| is_harsh(fault)).map_or(Time::ZERO, |fault| fault.from);
        suspects.retain(|fault| is_harsh(fault) || fault.until > last_harsh);
        suspects.iter().map(|fault| (fault.kind, self.targets(fault))).collect()
    }

    /// The phase in which an anomaly showed. A system that answers the warm-up is already serving.
    fn phase(&self, anomaly: &Anomaly, at: Time) -> NodePhase {
        let has_begun = self.start.is_some_and(|start| start <= at);
        let mut earlier = self.history.ops().iter().take_while(|op| op.time <= at);
        match (is_restarting(anomaly), has_begun) {
            (true, true) => NodePhase::Recovery,
            (false, _) if has_begun || earlier.any(|op| op.kind == Kind::Ok) => NodePhase::Serving,
            _ => NodePhase::FirstStart,
        }
    }

    fn origin(&self, crash: &Anomaly, at: Time) -> Option<Origin> {
        let node = node(crash)?;
        let started = Time(detail(crash, "started")?);
        let oldest = Time::ZERO + at.since(Time::ZERO).saturating_sub(BACKTRACE_AGE);
        origin::find(&self.evidence.last_lines(node, started.max(oldest)..=at))
    }

    fn is_logged(&self, pattern: &Regex, found: &Occurrence) -> bool {
        let at = found.blame.until;
        let anomaly = &found.anomaly;
        let is_in_evidence = anomaly.evidence.iter().any(|line| pattern.is_match(line.trim()));
        let node = node(anomaly);
        match anomaly.name.as_str() {
            "fatal-log" => anomaly.evidence.first().is_some_and(|line| pattern.is_match(line.trim())),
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
                let mut nodes: SmallSet<_> =
                    ops.filter_map(|op| op.node.as_ref()?.parse().ok()).chain(node).collect();
                if nodes.is_empty() {
                    nodes.extend(&self.nodes);
                } else if node.is_none() {
                    nodes.extend(self.suspects(&found.blame).iter().flat_map(|fault| &fault.nodes));
                }
                let end = at + LOG_DELAY;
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

/// Whether a node has failed before it served again.
pub(super) fn is_restarting(anomaly: &Anomaly) -> bool {
    anomaly.name == "not-ready" || detail(anomaly, "is_restarting") == Some(true)
}
