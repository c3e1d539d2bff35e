//! The metrics that every measured run has, whatever its system and workload.

use rashomon_core::figure::{Better, Unit};
use serde::{Deserialize, Serialize};

use super::{Quantity, Reading, Window};

/// A quantity that the harness itself measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Metric {
    /// Successful operations per second in the steady state.
    #[serde(rename = "steady_ok_per_second")]
    Throughput,
    /// The median latency before the first fault, measured from when each request was scheduled to be sent.
    #[serde(rename = "steady_median_ms")]
    SteadyMedian,
    /// The 99th percentile of latency before the first fault, measured from when each request was scheduled.
    #[serde(rename = "steady_p99_ms")]
    SteadyP99,
    /// Messages or packets between nodes for each successful operation of the steady state.
    #[serde(rename = "messages_per_op")]
    Messages,
    /// Bytes sent between nodes per successful operation in the steady state.
    #[serde(rename = "bytes_per_op")]
    Bytes,
    /// Syncs of all nodes per successful operation in the steady state.
    #[serde(rename = "syncs_per_op")]
    Syncs,
    /// CPU time of all nodes per successful operation in the steady state.
    #[serde(rename = "cpu_ms_per_op")]
    Cpu,
    /// The highest peak of resident memory of a node.
    #[serde(rename = "peak_memory_bytes")]
    Memory,
    /// The longest [`Outage`](super::Outage) of reads or of writes.
    #[serde(rename = "outage_ms")]
    Outage,
    /// The longest outage of writes.
    #[serde(rename = "write_outage_ms")]
    WriteOutage,
    /// The time from a fault at the leader until the next leader reports itself.
    #[serde(rename = "new_leader_ms")]
    Election,
    /// The longest time from the end of a fault until the system is as good as before.
    #[serde(rename = "recovery_ms")]
    Recovery,
    /// The 99th percentile of the latency of all requests, measured from when they were scheduled. It
    /// includes the time that a request waited for a free client.
    #[serde(rename = "p99_ms")]
    P99,
    /// How many operations failed or have an unknown outcome, since the first fault if there is one.
    #[serde(rename = "errors")]
    Errors,
    /// Successful operations per second while a fault is active.
    #[serde(rename = "during_ok_per_second")]
    DuringThroughput,
    /// The median latency of the requests that were scheduled while a fault was active.
    #[serde(rename = "during_median_ms")]
    DuringMedian,
    /// The 99th percentile of that latency.
    #[serde(rename = "during_p99_ms")]
    DuringP99,
    /// Successful operations per second after a fault.
    #[serde(rename = "after_ok_per_second")]
    AfterThroughput,
    /// The median latency of the requests that were scheduled after a fault.
    #[serde(rename = "after_median_ms")]
    AfterMedian,
    /// The 99th percentile of that latency.
    #[serde(rename = "after_p99_ms")]
    AfterP99,
}

/// The limits that a plan can set, each with its metric. A limit is also a row of the verdict.
pub const LIMITS: [(&str, Metric); 3] =
    [("max-outage", Metric::Outage), ("max-recovery", Metric::Recovery), ("max-p99", Metric::P99)];

impl Metric {
    /// The human-readable name.
    pub fn label(self) -> &'static str {
        self.definition().0
    }

    fn definition(self) -> (&'static str, Unit, Window) {
        use Unit::{Bytes, Milliseconds, Number, PerSecond};
        use Window::{After, During, Steady, Total};
        match self {
            Metric::Throughput => ("throughput", PerSecond, Steady),
            Metric::SteadyMedian => ("median latency", Milliseconds, Steady),
            Metric::SteadyP99 => ("p99 latency", Milliseconds, Steady),
            Metric::Messages => ("messages per op", Number, Steady),
            Metric::Bytes => ("bytes per op", Bytes, Steady),
            Metric::Syncs => ("syncs per op", Number, Steady),
            Metric::Cpu => ("CPU time per op", Milliseconds, Steady),
            Metric::Memory => ("peak memory", Bytes, Steady),
            Metric::Outage => ("outage", Milliseconds, Total),
            Metric::WriteOutage => ("outage of writes", Milliseconds, Total),
            Metric::Election => ("new leader after", Milliseconds, Total),
            Metric::Recovery => ("recovery", Milliseconds, Total),
            Metric::P99 => ("p99 since due", Milliseconds, Total),
            Metric::Errors => ("failed or unknown", Number, Total),
            Metric::DuringThroughput => ("throughput", PerSecond, During),
            Metric::DuringMedian => ("median latency", Milliseconds, During),
            Metric::DuringP99 => ("p99 latency", Milliseconds, During),
            Metric::AfterThroughput => ("throughput", PerSecond, After),
            Metric::AfterMedian => ("median latency", Milliseconds, After),
            Metric::AfterP99 => ("p99 latency", Milliseconds, After),
        }
    }

    /// A reading with its unit: `1.25 s`, or `≥ 1.25 s` for a lower bound.
    pub fn show(self, reading: Reading) -> String {
        self.quantity().show(reading)
    }

    /// The metric as a quantity of a comparison.
    pub fn quantity(self) -> Quantity {
        let (name, unit, window) = self.definition();
        let better = match self {
            Metric::Throughput | Metric::DuringThroughput => Better::Higher,
            // It is higher after a longer outage, since clients then catch up.
            Metric::AfterThroughput => Better::Neither,
            _ => Better::Lower,
        };
        Quantity { key: self.to_string(), name: name.to_owned(), unit, better, window }
    }
}

/// Writes the name that files use.
impl std::fmt::Display for Metric {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}
