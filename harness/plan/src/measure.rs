//! What a run measures, and the limits that it must keep.

use std::time::Duration;

use rashomon_results::measurement::{LIMITS, Metric};
use serde::{Deserialize, Serialize};

use crate::derives::{Args, JsonSchema};

/// The field `measure` of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Args, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Measure {
    /// If set, the run is a measurement for `compare`. It begins with this much time without faults, and ends
    /// when the system has recovered from its faults.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    #[schemars(with = "Option<String>")]
    pub steady: Option<Duration>,
    /// Whether each client stays on the side of its first node in a partition, so that the availability of
    /// each side can be measured. `compare` turns this on, unless the plan turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    pub sides: Option<bool>,
    /// Whether faults may be more than the system promises to survive, or too weak to have an effect.
    /// `compare` turns this on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[arg(skip)]
    pub experiment: bool,
    /// Fail if reads or writes are not served for longer than this.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", value_parser = crate::parse_time, help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_outage: Option<Duration>,
    /// Fail if service returns later than this after the end of a fault.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", value_parser = crate::parse_time, help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_recovery: Option<Duration>,
    /// Fail if more than 1% of the requests take longer than this, from when they were due.
    #[serde(with = "humantime_serde", skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", value_parser = crate::parse_time, help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_p99: Option<Duration>,
}

impl Measure {
    /// Takes each key that is not set from a `lower` layer.
    pub(crate) fn or(self, lower: Measure) -> Measure {
        Measure {
            steady: self.steady.or(lower.steady),
            sides: self.sides.or(lower.sides),
            experiment: self.experiment || lower.experiment,
            max_outage: self.max_outage.or(lower.max_outage),
            max_recovery: self.max_recovery.or(lower.max_recovery),
            max_p99: self.max_p99.or(lower.max_p99),
        }
    }

    /// The limits that are set, each with its name and its metric.
    pub fn limits(self) -> impl Iterator<Item = (&'static str, Metric, Duration)> {
        let limits = [self.max_outage, self.max_recovery, self.max_p99];
        LIMITS.into_iter().zip(limits).filter_map(|((name, metric), limit)| Some((name, metric, limit?)))
    }
}
