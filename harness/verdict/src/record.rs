//! The facts of a run, which are stored as `facts.json`.

use std::collections::BTreeMap;
use std::ops::Range;

use rashomon_core::recovery::Tally;
use rashomon_core::{
    Anomaly, Assertion, Class, FaultId, FaultKind, Link, NodeId, SmallMap, SmallSet, Stalls, Time, Verdict,
};
use rashomon_plan::{Learned, PlannedTime};
use rashomon_results::measurement::{Measurement, Recovery};
use rashomon_results::services::Observed;
use rashomon_results::{
    Coverage, Ended, ErrorTally, MixSpan, Note, NoteKind, PointCoverage, RunInfo, SeenBehaviour, Totals,
    UntestedFault,
};
use serde::{Deserialize, Serialize};

use crate::recovery::RecoveryFacts;
use crate::trials::TrialSpan;
use crate::{Incident, InjectedFault, Late, MAX_MATCHED, Observation, Rules, Work};

/// Maximum number of violations kept per check.
pub const MAX_KEPT: usize = 20;
/// Maximum number of runs of a command that repeats a failure. A failure that shows in every third run is
/// then missed less than 2% of the time.
pub const MAX_TRIES: u32 = 10;

/// Everything that the verdict on a run depends on, apart from the history, the samples of recoveries and the
/// logs of the nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    /// The system, the seed and the command of the run.
    pub info: RunInfo,
    /// What the run is checked against.
    pub rules: Rules,
    /// What the run has observed.
    pub record: Record,
    /// The notes on what came after the run, such as its control run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Note>,
    /// The results of the user's own checkers: commands, and checkers in a Rust test. A later check cannot
    /// run those by itself.
    pub own_results: Vec<Verdict>,
    /// The results of the user's model on the history without its known anomalies, by checksum of that
    /// history.
    pub model_results: BTreeMap<u32, Verdict>,
    /// The name of the control run in the subfolder `control-run`, if there was one.
    pub control_run: Option<String>,
    /// If this run has the verdict of a test with several clusters: the names of all their folders, in order.
    /// `None` stands for this folder, and the others lie beside it.
    pub clusters: Vec<Option<String>>,
    /// The command that repeats each trial that can run alone.
    pub trial_commands: BTreeMap<String, String>,
    /// How to repeat a violation that may depend on chance. `None` if the run's own command is enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<Retry>,
}

/// The way to repeat a run with real processes that is most likely to fail again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Retry {
    /// The plan says which faults come when, so the same command has the same faults.
    SameCommand,
    /// The run has chosen its faults, so only a replay has the same.
    Replay,
}

impl Facts {
    /// The command that tries several times to repeat a violation of the run in `folder`.
    pub(crate) fn retry_command(&self, folder: &str) -> Option<String> {
        let command = self.info.command_line()?;
        let once = match self.retry? {
            Retry::SameCommand => command,
            Retry::Replay => command.replaying(folder)?,
        };
        Some(once.until_failure(MAX_TRIES).to_string())
    }

    /// Corrects facts from a file. It has only the names of faults, so a custom `kill` was read as the
    /// built-in kind, which has other rules.
    pub fn with_custom_faults(mut self) -> Facts {
        let Facts { rules, record, .. } = &mut self;
        let kinds = rules
            .kinds
            .iter_mut()
            .chain(record.faults.iter_mut().map(|fault| &mut fault.kind))
            .chain(record.untested.iter_mut().map(|fault| &mut fault.kind))
            .chain(record.coverage.values_mut().map(|fault| &mut fault.kind))
            .chain(rules.known.iter_mut().filter_map(|entry| entry.fault.as_mut()));
        for kind in kinds {
            if let Some(name) = rules.custom_faults.iter().find(|name| name.as_str() == kind.name()) {
                *kind = FaultKind::Custom(*name);
            }
        }
        let coverage = std::mem::take(&mut record.coverage);
        record.coverage = coverage.into_values().map(|fault| (fault.kind, fault)).collect();
        self
    }
}

/// What one of the interpreter's own checks has seen: of replies, crashes, limits, scenarios or recovery.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Check {
    /// The row of the verdict to which the result belongs.
    pub name: String,
    /// The class of the violations that the check looks for.
    pub class: Class,
    /// What the check has seen.
    pub result: CheckResult,
}

/// What a [`Check`] has seen.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// The check reached its end, with this evidence.
    Completed(String),
    /// The check had nothing to look at, for this reason.
    NoEvidence(String),
    /// An anomaly, and the number of anomalies of that name for which it stands.
    Anomaly(Anomaly, u64),
}

impl Check {
    /// The anomaly that the check has seen, if any.
    pub fn anomaly(&self) -> Option<&Anomaly> {
        if let CheckResult::Anomaly(anomaly, _) = &self.result { Some(anomaly) } else { None }
    }

    /// Adds an anomaly, or only counts it if there are very many. Returns whether it is the check's first.
    pub fn add_anomaly(checks: &mut Vec<Check>, check: &str, class: Class, anomaly: Anomaly) -> bool {
        let is_first = !checks.iter().any(|other| other.name == check && other.anomaly().is_some());
        for other in checks.iter_mut().skip(MAX_MATCHED).filter(|other| other.name == check) {
            if let CheckResult::Anomaly(similar, count) = &mut other.result
                && similar.name == anomaly.name
            {
                *count += 1;
                return false;
            }
        }
        checks.push(Check { name: check.to_owned(), class, result: CheckResult::Anomaly(anomaly, 1) });
        is_first
    }
}

/// An invariant that did not hold.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokenInvariant {
    /// The name of the invariant.
    pub invariant: String,
    /// The state that breaks it.
    pub because: String,
}

/// What a run has observed, apart from its history and its schedule. It is made when the run has ended, and
/// never changes once its nodes are stopped.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Record {
    /// The exits of programs and the missed deadlines.
    pub observations: Vec<Observation>,
    /// The recoveries that have not passed. They are stored in `recovery.jsonl`, among all others.
    #[serde(skip)]
    pub failed_recoveries: Vec<RecoveryFacts>,
    /// The nodes that have crashed. They stay down.
    pub crashed: SmallSet<NodeId>,
    /// Whether an observation or a missed recovery rules out a valid verdict.
    #[serde(skip)]
    pub has_failed: bool,
    /// The faults, in the order of their injection.
    pub faults: Vec<InjectedFault>,
    /// The times that a script or a recording has planned for those faults.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub planned_times: Vec<(FaultId, PlannedTime)>,
    /// The names of the kinds that the user has asked for, and that neither this run nor another run of its
    /// search has injected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_kinds: Vec<String>,
    /// When the adaptive nemesis found the system healthy between two trials.
    pub recovery_checks: Vec<Time>,
    /// The times in which a program served no read, or no write.
    pub outages: Vec<Range<Time>>,
    /// The time span of the workload's closing phase. The first entry applies
    /// if a checker reports a missed timeout, and the second if it reports a single late operation.
    pub closing: Option<[Late; 2]>,
    /// The time from the last healing to the end of the final reads, if the system got a fixed `settle` time
    /// to converge. For a system with a backlog, the time of a failed recovery that stalls may have delayed.
    pub settling: Option<Range<Time>>,
    /// Whether the run has measured stalls. A simulation has none.
    pub is_in_real_time: bool,
    /// The time that the machine or the harness has taken from the system.
    #[serde(skip_serializing_if = "Stalls::is_empty")]
    pub stalls: Stalls,
    /// The operations from the end of the warm-up to the time limit. Failures that a recovery check covers
    /// are left out.
    pub operations: Work,
    /// The writes among those operations.
    pub writes: Work,
    /// The first attempts of a program's requests between its start and the first fault, and their errors.
    pub baseline: Tally,
    /// Whether too many of them have failed both in the start and afterwards.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_lasting_errors: bool,
    /// How many of those requests have timed out.
    pub baseline_timeouts: u64,
    /// The last of those errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline_error: Option<String>,
    /// Whether the run ended before a rehearsal had shown that the system file describes the requests
    /// rightly.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_file_unproven: bool,
    /// The reads when no replica had a reason to be behind. Errors are answers that lacked an old write.
    pub stale_answers: Tally,
    /// The number of messages between nodes, if it is known.
    pub messages: Option<u64>,
    /// Indices of the events of the final reads after settling; empty unless all of these reads succeeded.
    pub final_reads: Range<u64>,
    /// When each request of a measurement was due, by the index of its invocation.
    #[serde(rename = "due_ns", skip_serializing_if = "BTreeMap::is_empty")]
    pub due: BTreeMap<u64, Time>,
    /// Whether the run was cut short before all final reads had succeeded.
    pub lacks_final_reads: bool,
    /// Whether the final reads succeeded while every node ran.
    pub is_complete: bool,
    /// The observations of the adaptive nemesis.
    #[serde(skip)]
    pub learned: Learned,
    /// The crash points that the run has seen and tried.
    pub points: PointCoverage,
    /// The connections that a fault had silently cut, and that a node still kept open at the end of the run.
    pub silent: Vec<rashomon_core::SilentConnection>,
    /// The statistics of the run.
    pub totals: Totals,
    /// The measurement, if the plan requests one.
    pub measurement: Option<Box<Measurement>>,
    /// When the system recovered from each fault.
    pub recoveries: Vec<Recovery>,
    /// The mixes that the run has drawn or repeated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mixes: Vec<MixSpan>,
    /// The trials of a program.
    pub trials: Vec<TrialSpan>,
    /// The names of the trials that were still planned at the end.
    pub remaining_trials: Vec<String>,
    /// For each service, what would show that it is down. Empty unless a program has several services.
    pub observed: BTreeMap<String, Observed>,
    /// The names of the operations that were writes.
    pub write_operations: Vec<String>,
    /// What each requested kind of fault did.
    pub coverage: SmallMap<FaultKind, Coverage>,
    /// The violated invariants, each with the time of the probe that violated it.
    pub violations: Vec<(Time, BrokenInvariant)>,
    /// Whether a violated invariant is a safety invariant, as opposed to a recovery invariant.
    pub is_unsafe: bool,
    /// Allowed behaviour that looks like a bug and was observed.
    pub allowed_behaviours: Vec<SeenBehaviour>,
    /// The assertions of a program.
    pub assertions: Vec<Assertion>,
    /// The number of probes that the invariants checked.
    pub probes: u64,
    /// The number of node states that the recovery invariants checked.
    pub states: u64,
    /// The events that kept the test from checking something.
    pub incidents: Vec<(Time, Incident)>,
    /// What the interpreter's own checks have seen.
    pub checks: Vec<Check>,
    /// For each node with lines that match `fatal-log`: the pattern, and the number of those lines.
    pub fatal_logs: SmallMap<NodeId, (String, u64)>,
    /// The connections that nodes have opened, each with its port.
    pub connections: Vec<(Link, u16)>,
    /// The faults that the run has left out, and those that could not affect all of a node's data.
    pub untested: Vec<UntestedFault>,
    /// For a program for Maelstrom, the number of messages to and from Maelstrom's own services.
    pub service_messages: Option<u64>,
    /// Notes to show with the verdict.
    pub notes: Vec<Note>,
    /// The errors of operations.
    pub errors: ErrorTally,
    /// Why the run ended.
    pub ended: Ended,
}

impl Record {
    /// Adds a note for each node that has waited on a silent connection for the whole recovery timeout. This
    /// is no violation, since other threads of the node may still serve all clients.
    pub fn note_hung_calls(&mut self, now: Time, timeout: std::time::Duration) {
        let mut counts = SmallMap::<_, u64>::new();
        for silent in self.silent.iter().filter(|silent| silent.is_awaited && silent.since + timeout <= now) {
            *counts.entry((silent.link.from, silent.link.to, silent.port)).or_default() += 1;
        }
        for ((from, to, port), count) in counts {
            let open = rashomon_results::counted(count, "silent connection", "silent connections");
            let text =
                format!("{from} kept {open} to {to}:{port} open for over {timeout:?}; it may lack a timeout");
            self.notes.push(Note::new(NoteKind::SilentConnections, text));
        }
    }

    /// Whether the errors without a fault look like overload: most are timeouts, and other writes succeed.
    pub fn suggests_overload(&self) -> bool {
        self.baseline_timeouts * 2 > self.baseline.errors && self.writes.executed > 0
    }

    /// An empty record for a run with these kinds of fault.
    pub fn new(requested: SmallSet<FaultKind>) -> Record {
        let coverage = requested.into_iter().map(|kind| (kind, Coverage::new(kind))).collect();
        Record { coverage, ..Record::default() }
    }

    /// Records what a check has seen.
    pub fn add_check(&mut self, name: &str, class: Class, result: CheckResult) {
        self.checks.push(Check { name: name.to_owned(), class, result });
    }

    /// See [`Check::add_anomaly`].
    pub fn add_anomaly(&mut self, check: &str, class: Class, anomaly: Anomaly) -> bool {
        Check::add_anomaly(&mut self.checks, check, class, anomaly)
    }
}
