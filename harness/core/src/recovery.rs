//! The evidence from which a recovery is judged.
//!
//! A run records a [`Timeline`] from each fault to the next. It holds all that `rashomon_verdict::recovery`
//! needs, so a stored timeline can be judged again without running anything.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use crate::share::Share;
use crate::{FaultId, NodeId, ReasonKind, Stalls, Time};

/// Consecutive equal results are stored as one sample if they end within this time, which keeps timelines
/// small.
const RESOLUTION: Duration = Duration::from_millis(100);

/// Something that must work again after a fault. If several signals fail, the first in this order is
/// reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Signal {
    /// The node runs, and has finished starting.
    Ready(NodeId),
    /// Some node answers the operation with this name.
    Operation(Cow<'static, str>),
    /// Some write takes effect. Answers alone do not show that, since every transaction might abort.
    Writes,
    /// This node executes the operation itself.
    OperationAt(Cow<'static, str>, NodeId),
    /// All requests of the workload together. Their share of errors must be the expected one.
    Requests,
    /// Each step of the workload's rehearsal works. A refusal is an error here.
    Rehearsal,
    /// The node passes its own health check.
    Health(NodeId),
    /// The reads at the end of the run succeed through this node.
    FinalReads(NodeId),
    /// A round of a scenario's requests meets the expectations of that scenario.
    Scenario,
    /// Acknowledged work, such as a queued job or a write, has become visible at some node.
    Backlog,
    /// A write that is visible at another node has also become visible at this node.
    BacklogAt(NodeId),
    /// The keys of the writes that a fault has interrupted accept writes again.
    InterruptedKeys,
    /// A node that has shown an old write shows it in every answer.
    FreshReads,
    /// The user's own test command, `verify` in the system file, passes.
    Verify,
}

impl Signal {
    /// Whether the samples are requests of the workload.
    pub fn is_of_requests(&self) -> bool {
        matches!(self, Signal::Operation(_) | Signal::Writes | Signal::OperationAt(..) | Signal::Requests)
    }

    /// Whether the samples show if acknowledged work is visible.
    pub fn is_of_backlog(&self) -> bool {
        matches!(self, Signal::Backlog | Signal::BacklogAt(_))
    }
}

impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Signal::Ready(node) => write!(f, "readiness of {node}"),
            Signal::Operation(name) => write!(f, "`{name}`"),
            Signal::Writes => f.write_str("writes"),
            Signal::OperationAt(name, node) => write!(f, "`{name}` at {node}"),
            Signal::Requests => f.write_str("requests"),
            Signal::Rehearsal => f.write_str("the rehearsal"),
            Signal::Health(node) => write!(f, "health check of {node}"),
            Signal::FinalReads(node) => write!(f, "final reads through {node}"),
            Signal::Scenario => f.write_str("requests of the scenario"),
            Signal::Backlog => f.write_str("acknowledged work"),
            Signal::BacklogAt(node) => write!(f, "acknowledged work at {node}"),
            Signal::InterruptedKeys => f.write_str("writes to interrupted keys"),
            Signal::FreshReads => f.write_str("reads of old writes"),
            Signal::Verify => f.write_str("`verify`"),
        }
    }
}

/// The result of one request or check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SampleResult {
    /// The request or check succeeded.
    Ok,
    /// A write was answered, but had no effect. That neither ends an outage nor begins one.
    Declined,
    /// There was no answer, or an answer that refuses service.
    Error,
    /// An error that a rate limit may explain, such as status 429.
    Throttled,
}

impl SampleResult {
    /// `Ok` or `Error`.
    pub fn of(has_worked: bool) -> SampleResult {
        if has_worked { SampleResult::Ok } else { SampleResult::Error }
    }

    /// The result of a request or a check that failed for this reason.
    pub fn of_error(kind: ReasonKind) -> SampleResult {
        if kind == ReasonKind::Throttled { SampleResult::Throttled } else { SampleResult::Error }
    }

    /// Whether it counts towards the share of errors.
    pub fn is_error(self) -> bool {
        matches!(self, SampleResult::Error | SampleResult::Throttled)
    }
}

/// One result of a request or check, or several consecutive equal results with the times of the first. In
/// JSON: `[start_ns, end_ns, result, count]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredSample", into = "StoredSample")]
pub struct Sample {
    /// When the request or check began. For a backlog, since when the work has made no progress.
    pub start: Time,
    /// When the request or read ended. Other checks count only by their start.
    pub end: Time,
    /// The result.
    pub result: SampleResult,
    /// The number of results.
    pub count: u32,
}

type StoredSample = (Time, Time, SampleResult, u32);

impl From<StoredSample> for Sample {
    fn from((start, end, result, count): StoredSample) -> Sample {
        Sample { start, end, result, count }
    }
}

impl From<Sample> for StoredSample {
    fn from(sample: Sample) -> StoredSample {
        (sample.start, sample.end, sample.result, sample.count)
    }
}

/// A number of results, and the errors among them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// All results.
    pub total: u64,
    /// The errors.
    pub errors: u64,
}

impl Tally {
    /// Counts a result `count` times.
    pub fn add(&mut self, result: SampleResult, count: u32) {
        self.total += u64::from(count);
        if result.is_error() {
            self.errors += u64::from(count);
        }
    }

    /// The share of errors, from 0 to 1. It is 0 without results.
    pub fn share(self) -> f64 {
        self.errors as f64 / self.total.max(1) as f64
    }
}

/// The samples of one signal, in the order in which they ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Series {
    /// The signal.
    pub signal: Signal,
    /// Its results before the first fault.
    pub baseline: Tally,
    /// Its results during and after the fault.
    pub samples: Vec<Sample>,
}

/// The limits of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// How long the system may take to recover.
    #[serde(with = "humantime_serde")]
    pub timeout: Duration,
    /// The extra time for acknowledged work to become visible.
    #[serde(with = "humantime_serde")]
    pub settle: Duration,
    /// How long a signal must have failed to be a violation, so that one brief failure after the timeout is
    /// not reported.
    #[serde(with = "humantime_serde")]
    pub min_failure: Duration,
    /// The share of requests and health checks that may fail. `None` is the default for a program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_errors: Option<Share>,
    /// The most requests that the check needs, if none of them fails.
    pub window: u64,
    /// How long the check waits to collect `window` requests, and for operations that the workload rarely
    /// sends.
    #[serde(with = "humantime_serde")]
    pub sampling_time: Duration,
}

impl Limits {
    /// How long the system may take to recover and then show its acknowledged work.
    pub fn catch_up_timeout(self) -> Duration {
        self.timeout.saturating_add(self.settle)
    }
}

/// All samples from the start of a fault until the next fault. Overlapping faults share a timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The faults. Empty for a check at the start or at the end of a run.
    pub faults: Vec<FaultId>,
    /// When the first of the faults began.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// When the last of the faults was healed, which starts the recovery timeout. [`Time::MAX`] while a fault
    /// is active.
    #[serde(rename = "healed_ns")]
    pub healed: Time,
    /// The end of the observation so far.
    #[serde(rename = "until_ns")]
    pub until: Time,
    /// When the run began to wait for the result of the recovery check. `None` if it has not waited.
    #[serde(rename = "awaited_ns")]
    pub awaited: Option<Time>,
    /// Whether no more samples will come.
    pub is_closed: bool,
    /// The limits.
    pub limits: Limits,
    /// The stalls since `from`. All limits count active time.
    #[serde(default, skip_serializing_if = "Stalls::is_empty")]
    pub stalls: Stalls,
    /// The signals that must work, in their order.
    pub series: Vec<Series>,
}

impl Timeline {
    /// A timeline without signals, whose timeout begins `now`.
    pub fn new(now: Time, limits: Limits) -> Timeline {
        Timeline {
            faults: Vec::new(),
            from: now,
            healed: now,
            until: now,
            awaited: None,
            is_closed: false,
            limits,
            stalls: Stalls::NONE,
            series: Vec::new(),
        }
    }

    /// Takes over those stalls of the run that concern this timeline.
    pub fn set_stalls(&mut self, of_run: &Stalls) {
        self.stalls = of_run.within(self.from..Time::MAX).collect();
    }

    /// The active time between two moments.
    pub fn active(&self, from: Time, until: Time) -> Duration {
        self.stalls.active(from..until)
    }

    /// Adds a signal that must work, unless the timeline has it already.
    pub fn require(&mut self, signal: Signal, baseline: Tally) {
        if let Err(position) = self.series.binary_search_by(|series| series.signal.cmp(&signal)) {
            self.series.insert(position, Series { signal, baseline, samples: Vec::new() });
        }
    }

    /// The samples of a signal, if it is required.
    pub fn series(&self, signal: &Signal) -> Option<&Series> {
        self.series.iter().find(|series| series.signal == *signal)
    }

    /// Records a result, if its signal is required.
    pub fn add(&mut self, signal: &Signal, span: Range<Time>, result: SampleResult) {
        self.until = self.until.max(span.end);
        let Some(series) = self.series.iter_mut().find(|series| series.signal == *signal) else { return };
        if let Some(last) = series.samples.last_mut()
            && (last.start < self.healed) == (span.start < self.healed)
        {
            if last.result == SampleResult::Ok && result == SampleResult::Declined {
                return;
            }
            if last.result == result && span.end < last.end + RESOLUTION {
                last.count = last.count.saturating_add(1);
                return;
            }
        }
        series.samples.push(Sample { start: span.start, end: span.end, result, count: 1 });
    }
}

/// Whether a system has recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Judgement {
    /// This signal still fails or needs more samples, and there is time left.
    Pending(Signal),
    /// The system has been healthy since this time.
    At(Time),
    /// A signal kept failing beyond the timeout.
    Missed(Outage),
    /// The samples show neither a recovery nor a violation, and waiting longer will not help.
    NoEvidence(Outage, Doubt),
}

impl Judgement {
    /// The outage, if the recovery was missed or cannot be decided.
    pub fn outage(&self) -> Option<&Outage> {
        match self {
            Judgement::Missed(outage) | Judgement::NoEvidence(outage, _) => Some(outage),
            Judgement::Pending(_) | Judgement::At(_) => None,
        }
    }
}

/// The time in which a signal did not work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The signal.
    pub signal: Signal,
    /// When the outage began.
    #[serde(rename = "since_ns")]
    pub since: Time,
    /// The results during the outage.
    pub results: Tally,
}

/// Why an outage beyond the timeout cannot be reported as a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// The test may have used up a rate limit.
    RateLimit,
    /// There are too few samples, or the backlog is still shrinking.
    Undecided,
}
