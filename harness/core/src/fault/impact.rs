//! Counters for the effects of a fault.

use serde::{Deserialize, Serialize};

use super::FaultKind;
use crate::{NodeId, SmallMap, Time};

/// One kind of effect that faults have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Counter {
    /// Messages that were dropped, delayed, duplicated or corrupted.
    Messages,
    /// Dead, paused or slow processes that had pending requests or messages.
    Processes,
    /// Crashes that interrupted a file operation at a crash point.
    CrashPoints,
    /// Crashes that interrupted a call at a message point.
    MessagePoints,
    /// TCP connections that were reset, stalled or silenced.
    Connections,
    /// Single processes of a node that were killed.
    Children,
    /// System calls before which a thread was held.
    HeldCalls,
    /// Unsynced bytes that were lost.
    LostBytes,
    /// Power failures that were only kills, since the system keeps no data on the disks of its nodes.
    WithoutData,
    /// Fsyncs that were delayed.
    SlowSyncs,
    /// Nodes that used a wrong clock.
    Clocks,
    /// Nodes that used up the last block of a full disk.
    FullDisks,
    /// Programs that were asked to stop.
    Stops,
    /// Data files that were damaged.
    DamagedFiles,
    /// Fsyncs that failed.
    FailedSyncs,
    /// Commands of a custom fault that succeeded, or that another fault interrupted.
    Commands,
    /// Nodes at which a custom fault took effect, and whose `heal` command then failed.
    FailedHeals,
    /// Membership changes that the system acknowledged.
    Changes,
}

impl Counter {
    /// The singular and plural unit of the counter, for output.
    pub fn unit(self) -> (&'static str, &'static str) {
        match self {
            Counter::Messages => ("message affected", "messages affected"),
            Counter::Processes => {
                ("unavailable process had pending requests", "unavailable processes had pending requests")
            }
            Counter::CrashPoints => ("at a crash point", "at crash points"),
            Counter::MessagePoints => ("at a message", "at messages"),
            Counter::Connections => ("connection hit", "connections hit"),
            Counter::Children => ("process killed", "processes killed"),
            Counter::HeldCalls => ("call held", "calls held"),
            Counter::LostBytes => ("byte lost from a log", "bytes lost from logs"),
            Counter::WithoutData => ("without data to lose", "without data to lose"),
            Counter::SlowSyncs => ("slow fsync", "slow fsyncs"),
            Counter::Clocks => ("wrong clock", "wrong clocks"),
            Counter::FullDisks => ("disk used up", "disks used up"),
            Counter::Stops => ("stop signal sent", "stop signals sent"),
            Counter::DamagedFiles => ("file damaged", "files damaged"),
            Counter::FailedSyncs => ("fsync failed", "fsyncs failed"),
            Counter::Commands => ("command ran", "commands ran"),
            Counter::FailedHeals => ("`heal` failed", "`heal` commands failed"),
            Counter::Changes => ("change of membership", "changes of membership"),
        }
    }
}

/// The values of counters. Zero values are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Counts(SmallMap<Counter, u64>);

impl Counts {
    /// The value of a counter.
    pub fn get(&self, counter: Counter) -> u64 {
        self.0.get(&counter).copied().unwrap_or(0)
    }

    /// Increases a counter.
    pub fn add(&mut self, counter: Counter, count: u64) {
        if count > 0 {
            *self.0.entry(counter).or_default() += count;
        }
    }

    /// The counters that are above zero.
    pub fn iter(&self) -> impl Iterator<Item = (Counter, u64)> {
        self.0.iter().map(|(counter, count)| (*counter, *count)).filter(|(_, count)| *count > 0)
    }
}

/// The effects of one fault while it was active.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Impact {
    /// Whether the fault affected the system. That is so if a counter that its kind lists as
    /// [`evidence`](super::FaultSpec::evidence) is above zero.
    pub took_effect: bool,
    /// The counters.
    #[serde(flatten)]
    pub counts: Counts,
    /// Descriptions of what an operational fault did at each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// The calls that `preempt` has held. They are stored with the facts of a run, not in its schedule.
    #[serde(skip)]
    pub held: Vec<HeldCall>,
}

impl Impact {
    /// The impact of a fault of this kind with these counts.
    pub fn new(kind: FaultKind, counts: impl IntoIterator<Item = (Counter, u64)>) -> Impact {
        let mut impact = Impact::default();
        for (counter, count) in counts {
            impact.counts.add(counter, count);
            impact.took_effect |= count > 0 && kind.spec().evidence.contains(&counter);
        }
        impact
    }
}

/// A system call before which `preempt` has held a thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldCall {
    /// The node.
    pub node: NodeId,
    /// The id of the thread within its node.
    pub thread: i32,
    /// The name of the call, such as `openat`.
    pub call: String,
    /// The name of the file that the call acts on, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// When the thread was stopped.
    #[serde(rename = "from_ns")]
    pub from: Time,
    /// When the thread was due to continue.
    #[serde(rename = "until_ns")]
    pub until: Time,
}
