//! Events that keep a test from checking what it should. A run records them, and the judge says what they
//! mean.

use std::fmt;
use std::time::Duration;

use rashomon_core::{Cause, NodeId, Problem};
use rashomon_plan::Conventions;
use serde::{Deserialize, Serialize};

use crate::recovery::{Tally, advice};

/// An event that is no violation, but rules out a valid verdict. Its strings are only quoted in messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the messages below show what each field means")]
pub enum Incident {
    /// The harness could not go on.
    HarnessFailed { error: String },
    /// A fault could not be healed.
    NotHealed { error: String },
    /// The harness lost control of a node's clock, disk or pod.
    LostControl { node: NodeId },
    /// The nodes could not be stopped.
    ShutdownFailed { error: String },
    /// A node missed messages because it read its input too slowly. Only results of format 2 have this.
    Overloaded { node: NodeId },
    /// A value was within its limit, but was measured on a starved machine.
    StarvedMeasurement { limit: String, found: String },
    /// Stalls may have caused errors before the first fault, which have not ended.
    StalledBaseline,
    /// The health check of a node failed more often than expected before the first fault.
    FailingHealthCheck { node: NodeId, results: Tally, error: String },
    /// More requests than expected failed in a mix, and its repetition has not cleared that.
    FailingMix { mix: String, results: Tally, error: String },
    /// The harness could not send a request.
    Unsent { error: String },
    /// Some faults of a replay did not meet the points at which they were recorded.
    MissedPoints { count: usize, first: String },
    /// A node did not understand a request of the workload.
    Rejected { request: String, error: String },
    /// A step of the rehearsal never worked before the first fault.
    FailedRehearsal { text: String },
    /// The closing phase of the workload reached its time limit.
    ClosingTimedOut,
    /// The final reads reached their time limit.
    FinalReadsTimedOut { missing: usize, total: usize },
    /// The backlog was still shrinking when the wait for it ended.
    BacklogTimedOut { writes: String, seconds: u64 },
    /// The output of an SDK could not be read.
    UnreadableAssertions { node: NodeId },
    /// A recovery check failed while a mild fault was still active.
    FailedUnderFault { fault: String, symptom: String },
    /// A check failed with replies of status 429.
    RateLimited { symptom: String },
    /// A recovery check ended without enough samples either way.
    TooFewSamples { symptom: String, errors: Option<Tally> },
    /// The command `verify` no longer runs its tests.
    VerifySkipped,
    /// The run has acted on a failed recovery, but its stored samples show no failure.
    UnconfirmedOutage,
    /// The command `load` no longer gets replies.
    LoadStopped,
    /// Writes after the final reads did not appear.
    LastWritesMissing { writes: String },
    /// A node lacked data for longer than `settle`, and showed it both before and afterwards.
    Reappeared { node: NodeId, missing: Duration },
    /// The final reads of a program had too many server errors, although no fault was open.
    FailingFinalReads { results: Tally, error: String },
    /// The nodes had agreed on all data, but their final reads did not.
    UnsteadyFinalReads,
    /// A lock that a client may still hold could not be acquired in the end.
    StaysTaken { symptom: String },
    /// Another thread, such as a worker of an async runtime, panicked during a test in Rust.
    WorkerPanicked { message: String },
    /// The trials ended because acknowledged work did not appear.
    EndedByMissingWork,
    /// The fabric cannot show whether the commands of `[tests]` reach a node.
    TestsUnobserved,
    /// The command `load` never got a reply.
    LoadUnanswered,
    /// The power failures could lose no data, since no node changed its disk for a write. `file` is one that
    /// a node has open for writing elsewhere.
    DataOutside { file: Option<String> },
    /// A fault of the plan was never injected.
    NeverFired { step: String },
    /// The start and the warm-up left too little of the budget for a fault. `error` is that of the last
    /// request, if the warm-up was still waiting for one to succeed.
    NoTimeForFaults { seconds: u64, error: Option<String> },
    /// The workload ended before a scenario did.
    ScenarioCutShort { name: String },
    /// No operation began during a scenario.
    ScenarioWithoutOperations,
    /// The workload has no final reads with which to check a failover.
    FailoverWithoutReads,
    /// A line of a shell's script was refused, or timed out.
    ScriptFailed { error: String },
}

impl Incident {
    pub(crate) fn problem(&self, conventions: Conventions) -> Problem {
        let cause = match self {
            Incident::HarnessFailed { .. }
            | Incident::NotHealed { .. }
            | Incident::LostControl { .. }
            | Incident::Unsent { .. }
            | Incident::ShutdownFailed { .. } => Cause::Harness,
            Incident::Overloaded { .. } | Incident::StarvedMeasurement { .. } | Incident::StalledBaseline => {
                Cause::Starved
            }
            Incident::Rejected { .. } | Incident::FailedRehearsal { .. } => Cause::Rejected,
            Incident::ClosingTimedOut
            | Incident::FinalReadsTimedOut { .. }
            | Incident::BacklogTimedOut { .. }
            | Incident::UnreadableAssertions { .. } => Cause::Budget,
            Incident::FailingHealthCheck { .. }
            | Incident::FailingMix { .. }
            | Incident::FailingFinalReads { .. }
            | Incident::FailedUnderFault { .. }
            | Incident::RateLimited { .. }
            | Incident::TooFewSamples { .. }
            | Incident::VerifySkipped
            | Incident::UnconfirmedOutage
            | Incident::WorkerPanicked { .. }
            | Incident::LoadStopped
            | Incident::Reappeared { .. }
            | Incident::UnsteadyFinalReads
            | Incident::StaysTaken { .. }
            | Incident::LastWritesMissing { .. } => Cause::Inconclusive,
            Incident::EndedByMissingWork
            | Incident::TestsUnobserved
            | Incident::LoadUnanswered
            | Incident::DataOutside { .. }
            | Incident::NeverFired { .. }
            | Incident::MissedPoints { .. }
            | Incident::NoTimeForFaults { .. }
            | Incident::ScenarioCutShort { .. }
            | Incident::ScenarioWithoutOperations
            | Incident::FailoverWithoutReads
            | Incident::ScriptFailed { .. } => Cause::Vacuous,
        };
        let advice = self.errors().map_or_default(|errors| format!(". {}", advice(errors, conventions)));
        Problem::new(cause, format!("{self}{advice}"))
    }

    /// The results that had more errors than expected, if that is the incident.
    fn errors(&self) -> Option<Tally> {
        match self {
            Incident::TooFewSamples { errors, .. } => *errors,
            Incident::FailingHealthCheck { results, .. }
            | Incident::FailingMix { results, .. }
            | Incident::FailingFinalReads { results, .. } => Some(*results),
            _ => None,
        }
    }
}

impl fmt::Display for Incident {
    #[expect(clippy::too_many_lines, reason = "it is one table")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Incident::HarnessFailed { error } => write!(f, "the harness could not go on: {error}"),
            Incident::LostControl { node } => {
                write!(f, "the harness lost control of {node}; see its log and the notes")
            }
            Incident::ShutdownFailed { error } => write!(f, "the nodes did not end in order: {error}"),
            Incident::Overloaded { node } => {
                write!(f, "{node} does not read its input fast enough, and so misses messages")
            }
            Incident::StarvedMeasurement { limit, found } => {
                write!(f, "{found} was measured on a busy machine, so it does not pass `{limit}`")
            }
            Incident::StalledBaseline => write!(
                f,
                "inconclusive: the system had errors before any fault, while the machine stalled. Give the \
                 test more CPU time, or raise the timeouts in the program"
            ),
            Incident::Unsent { error } => write!(
                f,
                "the harness could not send a request: {error}. Lower the --concurrency, or raise the limits \
                 on processes and open files"
            ),
            Incident::MissedPoints { count, first } => write!(
                f,
                "too little tested: {count} of the recorded faults missed their points, and were injected \
                 anyway. The first waited for {first}. Another replay may meet them"
            ),
            Incident::Rejected { request, error } => {
                write!(f, "rejected: the workload's request {request:.200} was not understood by {error}")
            }
            Incident::FailedRehearsal { text } => write!(f, "the rehearsal failed: {text}"),
            Incident::ClosingTimedOut => write!(f, "the closing phase of the workload did not end in time"),
            Incident::FinalReadsTimedOut { missing, total } => {
                write!(f, "the time for final reads is over; {missing} of {total} final reads are missing")
            }
            Incident::BacklogTimedOut { writes, seconds } => write!(
                f,
                "the backlog still had {writes} after {seconds} s without new work, and was shrinking; \
                 lower the --rate"
            ),
            Incident::UnreadableAssertions { node } => write!(
                f,
                "the SDK of {node} wrote output that could not be read, and may have a violation; see \
                 nodes/{node}/sdk.jsonl"
            ),
            Incident::FailedUnderFault { fault, symptom } => {
                write!(f, "inconclusive: `{fault}` was still active, and {symptom}")
            }
            Incident::RateLimited { symptom } => write!(
                f,
                "inconclusive: {symptom}. A rate limit may explain that, since the replies had status \
                 429. If the program has one, raise it for the test or lower the --rate. Otherwise this \
                 is a bug"
            ),
            Incident::TooFewSamples { symptom, .. } => write!(
                f,
                "inconclusive: {symptom}. That is no recovery, but the samples are too few to rule out \
                 chance"
            ),
            Incident::FailingHealthCheck { node, results, error } => write!(
                f,
                "inconclusive: {} of {} health checks of {node} failed without any fault, the last with: \
                 {error:.200}",
                results.errors, results.total
            ),
            Incident::FailingMix { mix, results, error } => write!(
                f,
                "inconclusive: {} of {} requests failed while no fault was active and the workload had \
                 `{mix}`, the last with: {error:.200}",
                results.errors, results.total
            ),
            Incident::FailingFinalReads { results, error } => write!(
                f,
                "inconclusive: {} of {} final reads failed at first, the last with: {error:.200}",
                results.errors, results.total
            ),
            Incident::VerifySkipped => write!(
                f,
                "inconclusive: `verify` exited with status 0, but got no reply from any node any more"
            ),
            Incident::UnconfirmedOutage => {
                write!(f, "inconclusive: the run ended at a failed recovery that its samples do not show")
            }
            Incident::WorkerPanicked { message } => {
                write!(f, "inconclusive: a worker thread of this or another test {message}")
            }
            Incident::LoadStopped => {
                write!(f, "inconclusive: `load` gets no reply from any node any more; see load.log")
            }
            Incident::LastWritesMissing { writes } => {
                write!(f, "inconclusive: {writes} after the final reads did not appear")
            }
            Incident::Reappeared { node, missing } => write!(
                f,
                "inconclusive: {node} had shown a write, then lacked it for {:.1} s, and then showed it \
                 again. If reads may be that stale, as with a cache or a slow start, raise `settle`",
                missing.as_secs_f64()
            ),
            Incident::UnsteadyFinalReads => write!(
                f,
                "inconclusive: the nodes had agreed on all writes, but their final reads were different \
                 again. If a node reads from copies that lag, raise `settle`"
            ),
            Incident::StaysTaken { symptom } => write!(
                f,
                "inconclusive: a lock stayed taken after a `release` in the name of each possible owner: \
                 {symptom}. That is a bug, unless only the connection of its holder can release a lock"
            ),
            Incident::EndedByMissingWork => {
                write!(
                    f,
                    "too little tested: the faults ended early, since some acknowledged work did not appear"
                )
            }
            Incident::TestsUnobserved => {
                write!(
                    f,
                    "too little tested: only the tun network shows whether the commands of [tests] reach a node"
                )
            }
            Incident::LoadUnanswered => {
                write!(f, "too little tested: `load` got no reply from any node; see load.log")
            }
            Incident::DataOutside { file } => write!(
                f,
                "too little tested: no power failure could lose data, since no node changed a file in {{dir}} \
                 while writes were acknowledged{}. Keep the data in {{dir}}, or leave out `power-off`",
                file.as_ref().map_or_default(|file| format!(", and one writes to {file:.200}"))
            ),
            Incident::NeverFired { step } => write!(f, "too little tested: {step}"),
            Incident::NoTimeForFaults { seconds, error: Some(error) } => write!(
                f,
                "too little tested: requests still failed when the --budget ended after {seconds} s, the last \
                 with: {error:.200}"
            ),
            Incident::NoTimeForFaults { seconds, error: None } => {
                write!(
                    f,
                    "too little tested: the --budget had no time for a fault; the run took {seconds} s without one"
                )
            }
            Incident::ScenarioCutShort { name } => {
                write!(f, "too little tested: the workload ended before the scenario {name} did")
            }
            Incident::ScenarioWithoutOperations => {
                write!(f, "too little tested: no operation began during a scenario")
            }
            Incident::FailoverWithoutReads => {
                write!(f, "too little tested: a failover needs final reads, and the workload has none")
            }
            Incident::NotHealed { error } | Incident::ScriptFailed { error } => write!(f, "{error}"),
        }
    }
}
