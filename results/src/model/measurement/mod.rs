//! How well a system serves its clients: outages, recoveries, latencies and costs.
//!
//! Reports, the limits in a plan and comparisons all use these definitions. An outage counts with its whole
//! length, even if it extends beyond its fault. A duration whose end was not observed is a lower bound, and
//! so is every statistic that depends on it.

mod metric;
mod observations;
mod reading;
mod recovery;
mod service;
mod uptime;

pub use metric::Metric;
pub(crate) use observations::Bucket;
pub use observations::{Measurement, Observations, Request};
pub use reading::Reading;
pub use recovery::Recovery;
pub use service::{Service, min_outage};
pub(crate) use uptime::Uptime;

#[cfg(test)]
mod tests;
