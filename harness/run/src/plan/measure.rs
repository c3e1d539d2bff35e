//! What a run measures, and the limits that it must keep.

use std::time::Duration;

use rashomon_results::measurement::Metric;
use serde::{Deserialize, Serialize};

/// The field `measure` of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Measure {
    /// Makes the run a trial. It begins with a steady state of this length, and ends when it has recovered from its faults.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub steady: Option<Duration>,
    /// The limit of the longest outage.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub max_outage: Option<Duration>,
    /// The limit of every recovery.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub max_recovery: Option<Duration>,
    /// The limit of the 99th percentile of the latency, from when requests were due.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    pub max_p99: Option<Duration>,
}

impl Measure {
    /// The same, with what it leaves open from `base`.
    pub(super) fn or(self, base: Option<Measure>) -> Measure {
        let base = base.unwrap_or_default();
        Measure {
            steady: self.steady.or(base.steady),
            max_outage: self.max_outage.or(base.max_outage),
            max_recovery: self.max_recovery.or(base.max_recovery),
            max_p99: self.max_p99.or(base.max_p99),
        }
    }

    /// The limits that are set, each with its name and what it limits.
    pub fn limits(self) -> impl Iterator<Item = (&'static str, Metric, Duration)> {
        let all = [
            ("max-outage", Metric::Outage, self.max_outage),
            ("max-recovery", Metric::Recovery, self.max_recovery),
            ("max-p99", Metric::P99, self.max_p99),
        ];
        all.into_iter().filter_map(|(name, metric, limit)| Some((name, metric, limit?)))
    }
}
