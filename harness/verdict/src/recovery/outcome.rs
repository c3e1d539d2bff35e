//! Decides what a failed recovery means.
//!
//! [`judge`] says whether the samples show an outage beyond the
//! timeout. [`RecoveryFacts::outcome`] lists every reason why such an outage is no missed deadline. A missed
//! deadline is then a violation unless it is [tolerated](crate::tolerate).
//!
//! A run stores the facts of each recovery as a line of `recovery.jsonl`. Its verdict comes from that file,
//! both when the run ends and in a later `check`. The interpreter asks for outcomes too, but only to know how
//! the run goes on.

use rashomon_core::{Map, Time, Value};
use serde::{Deserialize, Serialize};

use super::{
    Doubt, Judgement, Outage, Progress, Signal, Timeline, backlog_progress, description, flaky_verify, judge,
};
use crate::{Conditions, Guarantees, Incident, Late, Observation, OtherCause, Record, Symptom, starvation};

/// The name of the check in the verdict that says whether the user's own tests have passed.
pub const TESTS_CHECK: &str = "tests";

/// All that a run has recorded about one recovery: a line of `recovery.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecoveryFacts {
    /// The judgement on which the run has acted.
    pub judgement: Judgement,
    /// The samples.
    pub timeline: Timeline,
    /// `None` if the samples are stored only for the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub circumstances: Option<Circumstances>,
}

/// The state of a run when a timeline ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Circumstances {
    /// The state of the cluster during the outage, or else since the faults were healed.
    pub late: Late,
    /// A fault that was still active, but lets the system serve, such as a wrong clock.
    pub mild_fault: Option<String>,
    /// The acknowledged work that was not visible yet.
    pub backlog: BacklogFacts,
    /// Whether `verify` has last failed only because no node sent it a reply.
    pub is_verify_skipped: bool,
    /// What to show with a violation.
    pub evidence: Evidence,
}

/// The acknowledged writes that no read had shown.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct BacklogFacts {
    /// The number of those writes.
    pub waiting: u64,
    /// When a read last showed a write for the first time.
    pub progress: Time,
    /// Whether the latest few writes since the fault were all among them.
    pub has_latest_writes: bool,
    /// Whether the writes came after the final reads, and so are not in the history.
    pub is_unrecorded: bool,
}

/// The parts of a message that only the run knows. No decision depends on them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Evidence {
    /// Names the setting for the timeout, if the system has one.
    pub timeout_key: String,
    /// The last error of the failing signal, with the output around it. It continues the message.
    pub text: String,
    /// Details of the anomaly, such as the failing request.
    pub details: Map<String, Value>,
}

/// What a recovery, or a check that has failed, means for the verdict.
#[derive(Debug)]
pub enum Outcome {
    /// The samples show no failure.
    Passed,
    /// The failure follows from an earlier one, which is reported itself.
    Consequence,
    /// Some acknowledged work does not appear, although the system is neither stuck nor slow. The final reads
    /// decide whether it is lost. If they are already over, there is an incident.
    MissingWork(Option<Incident>),
    /// The failure may not be the system's fault. The verdict is at best unknown.
    Inconclusive(Incident),
    /// The system has missed its deadline.
    Missed(Box<Observation>),
}

impl RecoveryFacts {
    /// Whether stalls may have delayed this recovery.
    pub fn is_starved<'a>(&self, guarantees: Guarantees, run: impl Into<Conditions<'a>>) -> bool {
        let late = self.circumstances.as_ref().map(|circumstances| &circumstances.late);
        late.is_some_and(|late| starvation::may_delay(late.from..late.until, guarantees, run))
    }

    /// Judges the samples, and applies the exemptions in their order. If the recovery
    /// [was starved](Self::is_starved), missing work may just be late, so it counts as a missed deadline.
    pub fn outcome(&self, is_starved: bool) -> Outcome {
        let RecoveryFacts { timeline, circumstances: Some(circumstances), .. } = self else {
            return Outcome::Passed;
        };
        let (outage, doubt) = match judge(timeline) {
            Judgement::Missed(outage) => (outage, None),
            Judgement::NoEvidence(outage, doubt) => (outage, Some(doubt)),
            // The run has left out its remaining trials and checks, so it must not become valid.
            _ if self.judgement.outage().is_some() => {
                return Outcome::Inconclusive(Incident::UnconfirmedOutage);
            }
            Judgement::At(_) | Judgement::Pending(_) => return Outcome::Passed,
        };
        let Circumstances { late, mild_fault, backlog, is_verify_skipped, .. } = circumstances;
        let writes = description::waiting_writes(*backlog);
        let symptom = description::symptom(timeline, &outage, *backlog);
        if late.other_cause == Some(OtherCause::Crash) {
            return Outcome::Consequence;
        }
        if is_work_missing(timeline, &outage, doubt, *backlog) && !is_starved {
            return Outcome::MissingWork(
                backlog.is_unrecorded.then_some(Incident::LastWritesMissing { writes }),
            );
        }
        if let Some(fault) = mild_fault.clone() {
            return Outcome::Inconclusive(Incident::FailedUnderFault { fault, symptom });
        }
        match (doubt, &outage.signal) {
            (Some(Doubt::RateLimit), _) => Outcome::Inconclusive(Incident::RateLimited { symptom }),
            (Some(Doubt::Undecided), Signal::Backlog) => {
                let seconds =
                    timeline.active(timeline.awaited.unwrap_or(outage.since), timeline.until).as_secs();
                Outcome::Inconclusive(Incident::BacklogTimedOut { writes, seconds })
            }
            (Some(Doubt::Undecided), signal) => {
                let may_be_expected = matches!(signal, Signal::Requests | Signal::Health(_));
                let errors = Some(outage.results).filter(|results| may_be_expected && results.errors > 0);
                Outcome::Inconclusive(Incident::TooFewSamples { symptom, errors })
            }
            (None, Signal::Verify) if *is_verify_skipped => Outcome::Inconclusive(Incident::VerifySkipped),
            (None, Signal::Verify) if flaky_verify::may_explain(timeline) => {
                Outcome::Inconclusive(Incident::TooFewSamples { symptom, errors: None })
            }
            (None, signal) => {
                Outcome::Missed(Box::new(description::missed(timeline, signal, symptom, circumstances)))
            }
        }
    }
}

/// Whether an outage consists of work that seems lost. A system is stuck instead if none of its latest writes
/// appears, and slow if its backlog still shrinks.
fn is_work_missing(
    timeline: &Timeline,
    outage: &Outage,
    doubt: Option<Doubt>,
    backlog: BacklogFacts,
) -> bool {
    outage.signal == Signal::Backlog
        && match doubt {
            None => !backlog.has_latest_writes,
            Some(_) => {
                backlog_progress(timeline.limits, timeline.active(backlog.progress, timeline.until))
                    == Progress::Stopped
            }
        }
}

impl Observation {
    /// The outcome, if an exemption applies to this failure of a scenario or a final check.
    pub fn exemption(&self) -> Option<Outcome> {
        let Symptom::Late(late) = &self.symptom else { return None };
        let symptom = self.anomaly.because.clone();
        match (&late.other_cause, late.samples.as_deref().map(judge)) {
            (Some(OtherCause::Crash), _) => Some(Outcome::Consequence),
            // The mistake may be in the system file.
            (Some(OtherCause::Command(error)), _) => {
                Some(Outcome::Inconclusive(Incident::NotHealed { error: format!("{symptom}: {error}") }))
            }
            (_, Some(Judgement::NoEvidence(_, Doubt::RateLimit))) => {
                Some(Outcome::Inconclusive(Incident::RateLimited { symptom }))
            }
            (cause, _) => (*cause == Some(OtherCause::FailedRecovery)).then_some(Outcome::Consequence),
        }
    }
}

/// The observations and the incidents of a run, with the outcomes of its failed recoveries and of its exempt
/// observations in their place.
pub(crate) fn apply(record: &Record, guarantees: Guarantees) -> (Vec<Observation>, Vec<(Time, Incident)>) {
    let mut outcomes: Vec<(Time, Outcome)> = (record.failed_recoveries.iter())
        .map(|facts| (facts.timeline.until, facts.outcome(facts.is_starved(guarantees, record))))
        .collect();
    let mut observations = Vec::new();
    let mut incidents = record.incidents.clone();
    for observation in &record.observations {
        match observation.exemption() {
            Some(outcome) => outcomes.push((observation.symptom.time(), outcome)),
            None => observations.push(observation.clone()),
        }
    }
    // Keep both lists in the order of time, since the first entry becomes the headline.
    for (at, outcome) in outcomes {
        match outcome {
            Outcome::Passed | Outcome::Consequence | Outcome::MissingWork(None) => {}
            Outcome::MissingWork(Some(incident)) | Outcome::Inconclusive(incident) => {
                let position = incidents.iter().take_while(|(time, _)| *time < at).count();
                incidents.insert(position, (at, incident));
            }
            Outcome::Missed(observation) => {
                let position = observations.iter().take_while(|other| other.symptom.time() < at).count();
                observations.insert(position, *observation);
            }
        }
    }
    (observations, incidents)
}
