//! How well a system serves its clients: outages, recoveries, latencies and costs.
//!
//! Reports, the limits in a plan and comparisons all use these definitions. An outage counts with its whole
//! length, even if it extends beyond its fault. A duration whose end was not observed is a lower bound, and
//! so is every statistic that depends on it.

mod figures;
mod metric;
mod observations;
mod outages;
mod quantity;
mod reading;
mod recovery;
mod uptime;

pub use figures::{LEADER, Measured, Measurement};
pub use metric::{LIMITS, Metric};
pub use observations::Bucket;
pub use observations::{Observations, Request};
pub use outages::{Outage, OutageTracker, min_outage};
pub(crate) use quantity::joined;
pub use quantity::{Quantity, Window};
pub use reading::Reading;
pub use recovery::Recovery;
pub use uptime::Uptime;

#[cfg(test)]
mod tests;
