//! The counts and times of a run.

use std::time::Duration;

use rashomon_core::{History, Kind, Process, Time};
use serde::{Deserialize, Serialize};

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Client operations invoked.
    pub ops: u64,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that definitely did not take effect.
    pub fail: u64,
    /// Operations that may or may not have taken effect.
    pub info: u64,
    /// How much the requests of the workload have raced. `None` if none writes, or if no checker examines
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<super::Overlap>,
    /// How often the leader changed, if the system has leaders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_changes: Option<u64>,
    /// Number of times a leader or the owner of a shard was replaced after a fault targeted it. Counted only
    /// with the adaptive nemesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failovers: Option<u64>,
    /// Number of times a node was started again. Counted for a black box, and with the adaptive nemesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<u64>,
    /// The longest time in which a program served no read, or no write, although a majority of its nodes
    /// could talk. In nanoseconds.
    #[serde(default, rename = "longest_outage_ns", skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Time>,
    /// From the start of the run to its last op, in nanoseconds.
    #[serde(rename = "duration_ns")]
    pub duration: Time,
    /// From the start of the run to the first op that was `ok`, in nanoseconds.
    #[serde(default, rename = "first_ok_ns", skip_serializing_if = "Option::is_none")]
    pub first_ok: Option<Time>,
    /// When the time limit and the faults began to count, after the nodes had started.
    #[serde(rename = "start_ns")]
    pub start: Time,
    /// How long the workload ran after `start`.
    #[serde(rename = "tested_ns")]
    pub tested: Time,
    /// The part of `tested` in which operations succeeded.
    #[serde(rename = "served_ns")]
    pub served: Time,
    /// How long the system could settle before the final reads.
    #[serde(rename = "settle_ns")]
    pub settle: Time,
}

impl Totals {
    /// The span from the end of the warm-up to the time limit.
    pub fn tested_span(&self) -> std::ops::Range<Time> {
        self.start..self.start + self.tested.since(Time::ZERO)
    }

    /// The statistics of a history. An op without completion counts as `info`.
    pub fn of(history: &History) -> Totals {
        let mut totals = Totals::default();
        for pair in history.pairs() {
            totals.ops += 1;
            match pair.outcome() {
                Kind::Ok => totals.ok += 1,
                Kind::Fail => totals.fail += 1,
                Kind::Info | Kind::Invoke => totals.info += 1,
            }
        }
        let clients = || history.ops().iter().filter(|op| op.process != Process::Nemesis);
        totals.duration = clients().map(|op| op.time).max().unwrap_or_default();
        totals.first_ok = clients().find(|op| op.kind == Kind::Ok).map(|op| op.time);
        totals
    }

    /// Clears the duration and the time of the first success, for a history without times.
    pub fn without_times(self) -> Totals {
        Totals { duration: Time::ZERO, first_ok: None, ..self }
    }

    /// Whether the operations have times. A history that another tool recorded may have only an order.
    pub fn has_times(&self) -> bool {
        self.duration > Time::ZERO || self.ops == 0
    }

    /// Successful operations per second.
    pub fn ok_rate(&self) -> f64 {
        let seconds = self.active().as_secs_f64();
        if seconds > 0.0 { self.ok as f64 / seconds } else { 0.0 }
    }

    /// The duration without the start of the nodes and the settle time.
    pub fn active(&self) -> Duration {
        Duration::from_nanos(
            self.duration.0.saturating_sub(self.start.0).saturating_sub(self.settle.0).max(self.tested.0),
        )
    }
}
