//! The record of a run.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{
    Anomaly, Assertion, Class, FaultKind, Kind, NodeId, Op, Problem, Process, Time, Validity, Value, Verdict,
    Violation,
};
use rashomon_plan::Learned;
use rashomon_results::measurement::{Measurement, Recovery};
use rashomon_results::services::Observed;
use rashomon_results::{Coverage, Ended, ErrorTally, Note, NoteKind, PointCoverage, SeenControl, Totals};

use crate::trials::TrialSpan;
use crate::{InjectedFault, Late, Observation, Work};

/// Maximum number of violations kept per check.
pub const MAX_KEPT: usize = 20;

/// The facts about a run that are not in its history or schedule.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Record {
    /// The exits of programs and the missed deadlines.
    pub observations: Vec<Observation>,
    /// The nodes that have crashed. They stay down.
    pub crashed: BTreeSet<NodeId>,
    /// Whether one of the observations rules out a valid verdict.
    pub has_failed: bool,
    /// Maximum number of anomalies in each of the `checks`.
    pub max_anomalies: usize,
    /// The faults, in the order of their injection.
    pub faults: Vec<InjectedFault>,
    /// When the adaptive nemesis found the system healthy between two trials.
    pub recovery_checks: Vec<Time>,
    /// The times in which a program served no read, or no write.
    pub outages: Vec<std::ops::Range<Time>>,
    /// The time span of the workload's closing phase and the machine's delays in it. The first entry applies
    /// if a checker reports a missed timeout, and the second if it reports a single late operation.
    pub closing: Option<[Late; 2]>,
    /// The operations from the end of the warm-up to the time limit. Failures that a recovery check covers
    /// are left out.
    pub operations: Work,
    /// The writes among those operations.
    pub writes: Work,
    /// The number of messages between nodes, if it is known.
    pub messages: Option<u64>,
    /// The length of the history when the `settle` time was over. `None` if the run ended before that.
    pub settled: Option<u64>,
    /// Indices of the events of the final reads after settling; empty unless all of these reads succeeded.
    pub final_reads: std::ops::Range<u64>,
    /// Whether the final reads succeeded while every node ran.
    pub is_complete: bool,
    /// The observations of the adaptive nemesis.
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
    /// The trials of a program.
    pub trials: Vec<TrialSpan>,
    /// The names of the trials that were still planned at the end.
    pub remaining_trials: Vec<String>,
    /// Whether the budget has ended the trials.
    pub is_out_of_time: bool,
    /// For each service, what would show that it is down. Empty unless a program has several services.
    pub observed: BTreeMap<String, Observed>,
    /// The names of the operations that were writes.
    pub write_operations: Vec<String>,
    /// What each requested kind of fault did.
    pub coverage: BTreeMap<FaultKind, Coverage>,
    /// The violated invariants, each with the time of the probe that violated it.
    pub violations: Vec<(Time, Violation)>,
    /// Whether a violated invariant is a safety invariant, as opposed to a recovery invariant.
    pub is_unsafe: bool,
    /// Allowed behaviour that looks like a bug and was observed.
    pub controls: Vec<SeenControl>,
    /// The assertions of a program.
    pub assertions: Vec<Assertion>,
    /// The number of probes that the invariants checked.
    pub probes: u64,
    /// Problems that make the verdict unknown even if all checkers say valid.
    pub problems: Vec<Problem>,
    /// The verdicts of the interpreter itself: on replies, crashes, scenarios and recovery.
    pub checks: Vec<Verdict>,
    /// Notes to show with the verdict.
    pub notes: Vec<Note>,
    /// The errors of operations.
    pub errors: ErrorTally,
    /// Why the run ended.
    pub ended: Ended,
    /// The kind of fault of each [`NoteKind::FaultDetail`] note, to limit the number of such notes per kind.
    pub(crate) detailed: Vec<FaultKind>,
}

impl Record {
    /// Adds a note for each node that has waited on a silent connection for the whole recovery timeout. This
    /// is no violation, since other threads of the node may still serve all clients.
    pub fn note_hung_calls(&mut self, now: Time, timeout: std::time::Duration) {
        let mut counts = BTreeMap::<_, u64>::new();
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

    /// An empty record for a run with these kinds of fault.
    pub fn new(requested: BTreeSet<FaultKind>) -> Record {
        Record {
            totals: Totals::default(),
            learned: Learned::default(),
            points: PointCoverage::default(),
            silent: Vec::new(),
            measurement: None,
            recoveries: Vec::new(),
            trials: Vec::new(),
            remaining_trials: Vec::new(),
            is_out_of_time: false,
            observed: BTreeMap::new(),
            write_operations: Vec::new(),
            coverage: requested.into_iter().map(|kind| (kind, Coverage::new(kind))).collect(),
            violations: Vec::new(),
            controls: Vec::new(),
            assertions: Vec::new(),
            probes: 0,
            observations: Vec::new(),
            crashed: BTreeSet::new(),
            has_failed: false,
            max_anomalies: MAX_KEPT,
            faults: Vec::new(),
            recovery_checks: Vec::new(),
            outages: Vec::new(),
            closing: None,
            operations: Work::default(),
            writes: Work::default(),
            messages: None,
            settled: None,
            final_reads: 0..0,
            is_complete: false,
            problems: Vec::new(),
            is_unsafe: false,
            checks: Vec::new(),
            notes: Vec::new(),
            errors: ErrorTally::default(),
            ended: Ended::TimeLimit,
            detailed: Vec::new(),
        }
    }

    /// Counts an event of the history.
    pub fn count(&mut self, op: &Op) {
        if op.process == Process::Nemesis {
            return;
        }
        let totals = &mut self.totals;
        totals.duration = op.time;
        match op.kind {
            Kind::Invoke => totals.ops += 1,
            Kind::Ok => {
                totals.ok += 1;
                totals.first_ok.get_or_insert(op.time);
            }
            Kind::Fail => totals.fail += 1,
            Kind::Info => totals.info += 1,
        }
        self.errors.add(op);
    }

    /// Counts an operation that has ended between the warm-up and the time limit.
    pub fn count_work(&mut self, is_write: bool, is_answered: bool) {
        self.operations.count(is_answered);
        if is_write {
            self.writes.count(is_answered);
        }
    }

    /// Adds a violation to the verdict of a check. Returns whether it is the first.
    pub fn add_anomaly(&mut self, check: &str, class: Class, anomaly: Anomaly) -> bool {
        let is_same = |verdict: &&mut Verdict| verdict.checker == check && verdict.valid == Validity::Invalid;
        let Some(verdict) = self.checks.iter_mut().find(is_same) else {
            self.checks
                .push(Verdict { class, ..Verdict::invalid(check, anomaly.because.clone(), vec![anomaly]) });
            return true;
        };
        let kept = verdict.anomalies.iter().filter(|other| other.name == anomaly.name).count() as u64;
        let count = &mut verdict.stats.entry("anomalies").or_insert(Value::Null)[&anomaly.name];
        *count = (count.as_u64().unwrap_or(kept) + 1).into();
        if verdict.anomalies.len() < self.max_anomalies {
            verdict.anomalies.push(anomaly);
        }
        false
    }

    /// Adds notes for the first few details of a kind of operational fault. The schedule has all details.
    pub fn add_details(&mut self, kind: FaultKind, details: &[String]) {
        const MAX_DETAILS: usize = 3;
        for detail in details {
            let mut lines = detail.lines().map(str::to_owned);
            let text = format!("{kind}: {}", lines.next().unwrap_or_default());
            if self.detailed.iter().filter(|other| **other == kind).count() < MAX_DETAILS
                && self.notes.iter().all(|note| note.text != text)
            {
                self.detailed.push(kind);
                self.notes.push(Note { kind: NoteKind::FaultDetail, text, excerpt: lines.collect() });
            }
        }
    }

    /// Counts an observation of allowed behaviour, and keeps the reason of the first one.
    pub fn add_control(&mut self, control: &str, because: String) {
        match self.controls.iter_mut().find(|seen| seen.control == control) {
            Some(seen) => seen.times += 1,
            None => self.controls.push(SeenControl { control: control.to_owned(), because, times: 1 }),
        }
    }
}
