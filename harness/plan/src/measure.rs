//! What a run measures, and the limits that it must keep.

use std::str::FromStr;
use std::time::Duration;

use rashomon_results::comparison::RelativeLimit;
use rashomon_results::measurement::{LIMITS, Metric};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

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
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_outage: Option<Limit>,
    /// Fail if service returns later than this after the end of a fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_recovery: Option<Limit>,
    /// Fail if more than 1% of the requests take longer than this, from when they were due.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    #[schemars(with = "Option<String>")]
    pub max_p99: Option<Limit>,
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

    /// The limits that are set and are times, each with its name and its metric.
    pub fn limits(self) -> impl Iterator<Item = (&'static str, Metric, Duration)> {
        let limits = [self.max_outage, self.max_recovery, self.max_p99];
        LIMITS.into_iter().zip(limits).filter_map(|((name, metric), limit)| match limit? {
            Limit::Time(time) => Some((name, metric, time)),
            Limit::Growth(_) => None,
        })
    }

    /// Removes the limits that are relative to a baseline. They apply to a whole comparison, and to no run.
    pub fn take_relative_limits(&mut self) -> Vec<RelativeLimit> {
        let limits = [&mut self.max_outage, &mut self.max_recovery, &mut self.max_p99];
        let take = |((name, metric), limit): ((&'static str, Metric), &mut Option<Limit>)| {
            let Some(Limit::Growth(percent)) = *limit else { return None };
            *limit = None;
            Some(RelativeLimit { name, metric, percent })
        };
        LIMITS.into_iter().zip(limits).filter_map(take).collect()
    }
}

/// The value of a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The longest time that a run may measure.
    Time(Duration),
    /// By how many percent a comparison may exceed its baseline. Only a flag can have this value.
    Growth(u32),
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let Some(number) = text.strip_suffix('%') else { return crate::parse_time(text).map(Limit::Time) };
        let percent = number.strip_prefix('+').and_then(|number| number.parse().ok());
        percent.map(Limit::Growth).ok_or_else(|| "a relative limit is a whole number such as +20%".to_owned())
    }
}

impl Serialize for Limit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Limit::Time(time) => humantime_serde::serialize(time, serializer),
            Limit::Growth(percent) => serializer.collect_str(&format_args!("+{percent}%")),
        }
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Limit, D::Error> {
        humantime_serde::deserialize(deserializer).map(Limit::Time)
    }
}
