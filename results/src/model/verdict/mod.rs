//! The verdict on a run as a whole.

mod coverage;
mod mixes;
mod notes;
mod status;
mod totals;

use std::time::{Duration, SystemTime};

use super::command::CommandKey;
use rashomon_core::{
    Assertion, Cause, Class, FaultId, FaultKind, NodeId, NodeNames, Problem, Stalls, Time, ToleranceRule,
    Validity, Verdict,
};
use serde::{Deserialize, Serialize};

use crate::model::measurement::{Measurement, Recovery};
use crate::model::services::ServiceTable;
use crate::model::trials::{TrialResult, TrialStatus};
use crate::text::describe;
use crate::{CommandLine, EntryInfo, ErrorCount, PointCoverage, RunFinding, Status, UntestedFault};
pub use coverage::Coverage;
pub use mixes::{MixSpan, Overlap};
pub use notes::{Note, NoteKind};
pub use totals::Totals;

/// The verdict on a run: the worst of its checkers' verdicts, and no better than `unknown` if the run itself
/// has problems. Stored as `verdict.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunVerdict {
    /// The version of the format.
    pub version: u64,
    /// The overall verdict.
    pub valid: Validity,
    /// The same as `valid`, unless `[[known]]` entries accept all violations.
    pub status: Status,
    /// The violations of a program, grouped by signature. New ones come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<RunFinding>,
    /// The `[[known]]` entries that matched nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unused_known: Vec<EntryInfo>,
    /// Whether a failure that a `[[known]]` entry accepts kept the run from testing anything else. This
    /// decides whether the test continues with a fresh cluster. It is not serialized.
    #[serde(skip)]
    pub is_cut_short: bool,
    /// The class of the violation, if the run is invalid. Each checker has its own class as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<Class>,
    /// A one-line summary.
    pub summary: String,
    /// The workload's word for the key of an operation, such as `job`. `None` if it is simply `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noun: Option<String>,
    /// The names by which the texts of this verdict refer to nodes, if the program has several roles.
    #[serde(default, skip_serializing_if = "NodeNames::is_empty")]
    pub names: NodeNames,
    /// What the faults did to each service of a program.
    #[serde(default, skip_serializing_if = "ServiceTable::is_empty")]
    pub services: ServiceTable,
    /// The trials of a program, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trials: Vec<TrialResult>,
    /// The verdict of each checker.
    pub checkers: Vec<Verdict>,
    /// The effect of each requested kind of fault.
    pub coverage: Vec<Coverage>,
    /// Problems of the test itself, which make the verdict `unknown` at best.
    pub problems: Vec<Problem>,
    /// The failures that did not count as violations, each with the rule that tolerates it.
    pub tolerated_failures: Vec<ToleratedFailure>,
    /// The time that the machine or the harness has taken from the system.
    #[serde(default, skip_serializing_if = "Stalls::is_empty")]
    pub stalls: Stalls,
    /// Notes that do not change the verdict.
    pub notes: Vec<Note>,
    /// The most frequent errors of operations.
    pub errors: Vec<ErrorCount>,
    /// Allowed behaviour that looks like a bug and occurred.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_behaviours: Vec<SeenBehaviour>,
    /// The result of each assertion of a program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,
    /// The crash points that were seen and tried.
    #[serde(default, skip_serializing_if = "PointCoverage::is_empty")]
    pub points: PointCoverage,
    /// The kinds of fault that were not possible or had no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested_faults: Vec<UntestedFault>,
    /// The statistics of the run.
    pub totals: Totals,
    /// Outage, recovery, latency and cost, if the plan asks for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measurement: Option<Box<Measurement>>,
    /// When the system recovered from each fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<Recovery>,
    /// The mixes that the run has drawn or repeated, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mixes: Vec<MixSpan>,
    /// The names of the operations that were writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write_operations: Vec<String>,
    /// Why the run ended.
    pub ended: Ended,
    /// The metadata of the run.
    #[serde(flatten)]
    pub info: RunInfo,
}

/// A failure that does not count as a violation, such as the exit of a node while its disk was full.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToleratedFailure {
    /// The rule that tolerates the failure.
    pub tolerance: ToleranceRule,
    /// The kind of fault because of which the failure is tolerated, if any.
    pub fault: Option<FaultKind>,
    /// The number of that fault in the schedule.
    pub id: Option<FaultId>,
    /// The nodes that the fault targeted. Empty if the rule is about the whole machine.
    pub nodes: Vec<NodeId>,
    /// When the rule began to apply.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// When the last tolerated failure occurred.
    #[serde(rename = "until_ns")]
    pub until: Time,
    /// A description of the failure.
    pub observed: String,
    /// How often the failure occurred.
    pub count: u64,
}

/// A container image that nodes of a run were started from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedImage {
    /// The role of the nodes.
    pub role: String,
    /// The name of the image.
    pub name: String,
    /// Its id: `sha256:` and 64 hexadecimal digits.
    pub id: String,
}

/// The metadata needed to find and repeat a run. Every document about a run has these fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunInfo {
    /// The system under test; `None` for a recorded history of unknown origin.
    pub system: Option<String>,
    /// The argument that has selected the system, such as its file, unless that is its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub argument: Option<String>,
    /// The version of the system: a release, or a commit.
    pub system_version: Option<String>,
    /// The container images of the system.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<UsedImage>,
    /// The name of the workload.
    pub workload: Option<String>,
    /// The seed.
    pub seed: Option<u64>,
    /// A hash of the plan, without the system and its bugs, options and settings. Runs with the same hash
    /// put a system to the same test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan_hash: Option<String>,
    /// Why the system fails by design, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flaw: Option<String>,
    /// The seeded bugs that the nodes had.
    pub bugs: Vec<String>,
    /// A description of each bug in `bugs`. It is filled in only in the verdict of a single run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub seeded: Vec<SeededBug>,
    /// The file of the page that explains the system, if this machine has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
    /// The folder of the run, or the file of a recorded history; `None` if nothing was kept.
    pub run: Option<String>,
    /// The command that repeats the run.
    pub command: Option<String>,
    /// For a violation with real processes, which may depend on chance: a command that tries several times
    /// with the same faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
    /// The start time in UTC, in RFC 3339 format.
    pub started: Option<String>,
    /// The total duration in seconds of real time.
    pub seconds: f64,
}

impl RunInfo {
    /// The words of [`RunInfo::command`].
    pub fn command_line(&self) -> Option<CommandLine> {
        CommandLine::parse(self.command.as_deref()?)
    }

    /// What the results of the same command have in common.
    pub(crate) fn command_key(&self) -> Option<CommandKey> {
        self.command.as_deref().map(CommandKey::of)
    }

    /// The command that is most likely to give the same result.
    pub fn again(&self) -> Option<&str> {
        self.retry.as_deref().or(self.command.as_deref())
    }

    /// The version of a system that does not come with Rashomon.
    pub fn own_version(&self) -> Option<&str> {
        self.system_version.as_deref().filter(|version| *version != env!("CARGO_PKG_VERSION"))
    }

    /// Sets the start time and duration for a run that took `elapsed` and ends now.
    pub fn timed(self, elapsed: Duration) -> RunInfo {
        let started = SystemTime::now() - elapsed;
        let started = Some(humantime::format_rfc3339_seconds(started).to_string());
        // Only the microseconds distinguish two quick runs that begin in the same second.
        RunInfo { started, seconds: (elapsed.as_secs_f64() * 1e6).round() / 1e6, ..self }
    }
}

/// A mistake that a run put into its nodes on purpose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeededBug {
    /// Its name.
    pub bug: String,
    /// The mistake.
    pub summary: String,
    /// What the mistake can cause.
    pub anomaly: String,
}

/// Allowed behaviour that looks like a bug, and occurred in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenBehaviour {
    /// The name under which `rashomon list behaviours` shows this behaviour.
    pub behaviour: String,
    /// A description of the first occurrence.
    pub because: String,
    /// Number of occurrences.
    pub times: u64,
}

impl SeenBehaviour {
    /// The behaviour in one line: `blocking, seen 3 times: n2 waits for n1`.
    pub fn summary(&self) -> String {
        let times = match self.times {
            1 => "once".to_owned(),
            times => format!("{} times", describe::count(times)),
        };
        let (behaviour, because) =
            (describe::clean(&self.behaviour, 60), describe::clean(&self.because, 300));
        format!("{behaviour}, seen {times}: {because}")
    }
}

/// Why a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ended {
    /// The time limit was reached.
    #[default]
    TimeLimit,
    /// The adaptive nemesis was done with its faults before the time limit.
    FaultsDone,
    /// The budget of the command had no time for further faults.
    Budget,
    /// A violation was found.
    Violation,
    /// The workload was complete.
    Complete,
    /// The commands of a shell ended.
    Shell,
    /// Every node had crashed, or was ended by the harness.
    Crashed,
    /// A step of the rehearsal never worked, and the run is `unknown` at best.
    Unrehearsed,
    /// Too many requests or health checks failed without a fault, and the run is `unknown` at best.
    TooManyErrors,
    /// The run was interrupted, and is `unknown` at best.
    Interrupted,
    /// Stalls had used up the time of the run, and it is `unknown` at best.
    Stalled,
    /// The harness itself failed, and the run is `unknown` at best.
    Failed,
    /// There was no run: a recorded history was checked.
    Recorded,
}

impl Ended {
    /// Whether the system worked too badly for any fault to prove something.
    pub fn is_before_faults(self) -> bool {
        matches!(self, Ended::Unrehearsed | Ended::TooManyErrors)
    }

    /// Whether something other than the plan or the system has ended the run.
    pub fn is_aborted(self) -> bool {
        matches!(self, Ended::Interrupted | Ended::Stalled | Ended::Failed)
    }
}

impl std::fmt::Display for Ended {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Ended::TimeLimit => "time limit reached",
            Ended::FaultsDone => "ended after its last fault",
            Ended::Budget => "ended by the budget",
            Ended::Violation => "ended by the first violation",
            Ended::Complete => "workload complete",
            Ended::Shell => "end of the shell's commands",
            Ended::Crashed => "every node was down",
            Ended::Unrehearsed => "ended by a failed rehearsal",
            Ended::TooManyErrors => "ended by errors without a fault",
            Ended::Interrupted => "interrupted",
            Ended::Stalled => "ended by stalls of the machine",
            Ended::Failed => "the harness failed",
            Ended::Recorded => "recorded history",
        })
    }
}

impl RunVerdict {
    /// Combines the verdicts of the checkers with the problems of the run itself.
    ///
    /// `coverage` lists every kind of fault that was *requested*, also those never injected. Any problem
    /// makes the verdict `unknown` at best.
    pub fn new(
        checkers: Vec<Verdict>,
        coverage: Vec<Coverage>,
        problems: Vec<Problem>,
        totals: Totals,
        ended: Ended,
    ) -> RunVerdict {
        RunVerdict {
            version: rashomon_core::format::VERSION,
            valid: Validity::Unknown,
            status: Status::Unknown,
            findings: Vec::new(),
            unused_known: Vec::new(),
            is_cut_short: false,
            class: None,
            tolerated_failures: Vec::new(),
            stalls: Stalls::NONE,
            notes: Vec::new(),
            errors: Vec::new(),
            summary: String::new(),
            noun: None,
            names: NodeNames::default(),
            services: ServiceTable::default(),
            trials: Vec::new(),
            checkers,
            coverage,
            problems,
            allowed_behaviours: Vec::new(),
            assertions: Vec::new(),
            points: PointCoverage::default(),
            untested_faults: Vec::new(),
            measurement: None,
            recoveries: Vec::new(),
            mixes: Vec::new(),
            write_operations: Vec::new(),
            totals,
            ended,
            info: RunInfo::default(),
        }
        .concluded()
    }

    /// Rewrites the summary with the workload's word for a key, such as `job`. `find` chooses that word from
    /// the verdicts of the checkers.
    pub fn with_noun<'n>(mut self, find: impl FnOnce(&[Verdict]) -> Option<&'n str>) -> RunVerdict {
        self.noun = find(&self.checkers).map(str::to_owned);
        self.concluded()
    }

    /// The same verdict with names in place of the ids of nodes.
    #[must_use]
    pub fn with_names(mut self, names: NodeNames) -> RunVerdict {
        let is_own = |line: &&mut String| line.ends_with(':') || line.starts_with("error: ");
        let mut texts = vec![&mut self.summary];
        for row in &mut self.checkers {
            texts.push(&mut row.summary);
            for anomaly in &mut row.anomalies {
                texts.push(&mut anomaly.because);
                texts.extend(anomaly.evidence.iter_mut().filter(is_own));
            }
        }
        texts.extend(self.findings.iter_mut().map(|finding| &mut finding.sentence));
        texts.extend(self.problems.iter_mut().map(|problem| &mut problem.text));
        texts.extend(self.notes.iter_mut().map(|note| &mut note.text));
        texts.extend(self.untested_faults.iter_mut().map(|fault| &mut fault.reason));
        texts.extend(self.errors.iter_mut().map(|error| &mut error.error));
        for text in texts {
            *text = names.apply(text);
        }
        for error in &mut self.errors {
            error.nodes = error.nodes.iter().map(|node| names.apply(node)).collect();
        }
        RunVerdict { names, ..self }
    }

    /// The first finding, if it is a violation that no `[[known]]` entry accepts. Reports begin with it.
    pub fn story(&self) -> Option<&RunFinding> {
        self.findings.first().filter(|finding| finding.status() == Status::Invalid)
    }

    /// The command that is most likely to give the same result.
    pub fn again(&self) -> Option<&str> {
        self.trial_command().or(self.info.again())
    }

    /// The command that runs only the trial with all suspects of the headline, if that trial can run alone.
    fn trial_command(&self) -> Option<&str> {
        let suspects = &self.story()?.blame.as_ref().filter(|blame| !blame.suspects.is_empty())?.suspects;
        let mut own = self.trials.iter().filter(|trial| trial.run.is_none() || trial.run == self.info.run);
        let failed = own.find(|trial| trial.status == TrialStatus::Failed && trial.has_all(suspects))?;
        failed.command.as_deref()
    }

    /// Warnings about the services and faults that the run did not test, each as a label and a text.
    pub fn gaps(&self) -> Vec<(&'static str, String)> {
        [self.services.gaps(), crate::untested::listed(&self.untested_faults)].concat()
    }

    /// The word by which output calls the key of an operation: `key`, or the workload's own word, such as
    /// `job`.
    pub fn noun(&self) -> String {
        describe::clean(self.noun.as_deref().unwrap_or(describe::KEY), 40)
    }

    /// The status of one checker.
    pub fn status_of(&self, row: &Verdict) -> Status {
        let own = self.findings.iter().filter(|finding| finding.checkers.contains(&row.checker));
        own.map(RunFinding::status)
            .max()
            .filter(|_| row.valid == Validity::Invalid)
            .unwrap_or(row.valid.into())
    }

    /// The problems to display. If the run found a violation, complaints that it tested too little are
    /// omitted.
    pub fn shown_problems(&self) -> Vec<String> {
        let is_shown = |problem: &&Problem| self.class.is_none() || problem.cause != Cause::Vacuous;
        self.problems.iter().filter(is_shown).map(|problem| problem.text.clone()).collect()
    }
}

/// Whether a checker's result is only a statistic of the run. Showing it as `valid` would wrongly suggest
/// that a guarantee was checked.
pub fn is_statistic(row: &Verdict) -> bool {
    row.valid == Validity::Valid && ["stats", "availability", "efficiency"].contains(&row.checker.as_str())
}

/// The results of the checkers without those that are only statistics. If all are statistics, returns all.
pub fn checks(rows: &[Verdict]) -> impl Iterator<Item = &Verdict> {
    let has_checks = !rows.iter().all(is_statistic);
    rows.iter().filter(move |row| !has_checks || !is_statistic(row))
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Anomaly, Impact, Time};

    use super::*;

    fn ok_totals() -> Totals {
        Totals { ops: 10, ok: 9, fail: 1, duration: Time(1_000_000_000), ..Totals::default() }
    }

    fn invalid() -> Verdict {
        let anomaly = Anomaly {
            name: "nonlinearizable".into(),
            key: None,
            events: vec![],
            evidence: vec![],
            because: "a stale read".into(),
            details: rashomon_core::Map::new(),
        };
        Verdict::invalid("linearizable", "key x is not linearizable", vec![anomaly])
    }

    fn effective(kind: FaultKind) -> Coverage {
        let mut coverage = Coverage::new(kind);
        coverage.add(&Impact { took_effect: true, ..Impact::default() });
        coverage
    }

    #[test]
    fn all_good_is_valid() {
        let verdict = RunVerdict::new(
            vec![Verdict::valid("linearizable", "10 ops on 2 keys are linearizable")],
            vec![effective(FaultKind::Kill)],
            vec![],
            ok_totals(),
            Ended::TimeLimit,
        );
        assert_eq!(verdict.valid, Validity::Valid);
        assert_eq!(verdict.summary, "nothing wrong was found by linearizable");
    }

    #[test]
    fn unknown_never_masks_invalid() {
        let verdict = RunVerdict::new(
            vec![Verdict::unknown("set", "out of time"), invalid()],
            vec![],
            vec![Problem::new(Cause::Starved, "starved")],
            ok_totals(),
            Ended::Interrupted,
        );
        assert_eq!(verdict.valid, Validity::Invalid);
        assert_eq!(verdict.summary, "nonlinearizable, found by linearizable");
        assert_eq!(verdict.problems.len(), 1);
    }

    #[test]
    fn the_summary_of_unknown_says_why() {
        let verdict = RunVerdict::new(
            vec![Verdict::unknown("set", "out of time")],
            vec![],
            vec![Problem::new(Cause::Starved, "starved")],
            ok_totals(),
            Ended::TimeLimit,
        );
        assert_eq!(verdict.summary, "starved; out of time");
    }
}
