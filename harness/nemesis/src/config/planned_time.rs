//! The times that a plan gives its faults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A scheduled time counts as kept if the real one differs by at most this.
pub const TIME_TOLERANCE: Duration = Duration::from_millis(100);

/// A time that a script or a recording gives one of its faults. Moments count from the start of the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlannedTime {
    /// When the fault should begin.
    Start(#[serde(with = "humantime_serde")] Duration),
    /// How long the fault should last.
    Length(#[serde(with = "humantime_serde")] Duration),
    /// When the fault should be healed.
    End(#[serde(with = "humantime_serde")] Duration),
}
