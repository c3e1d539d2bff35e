//! How long the system took to recover from faults. The limits in a plan, comparisons and reports all use
//! these times.

use std::time::Duration;

use rashomon_core::{FaultId, Time};
use serde::{Deserialize, Serialize};

use super::Reading;

/// When the system recovered from a fault, as the recovery checker has judged it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The fault, and those that overlapped it.
    pub faults: Vec<FaultId>,
    /// When the last of these faults was healed.
    #[serde(rename = "healed_ns")]
    pub healed: Time,
    /// When the system began to work normally again. `None` if the observation ended first.
    #[serde(rename = "recovered_ns")]
    pub recovered: Option<Time>,
    /// When the next fault began, or the clients stopped.
    #[serde(rename = "until_ns")]
    pub until: Time,
}

impl Recovery {
    /// Finds the recovery from a fault.
    pub fn after(fault: FaultId, all: &[Recovery]) -> Option<&Recovery> {
        all.iter().find(|recovery| recovery.faults.contains(&fault))
    }

    /// How long the recovery took, if its end was observed.
    pub fn length(&self) -> Option<Duration> {
        self.recovered.map(|time| time.since(self.healed))
    }

    /// How long the recovery took, or a lower bound if its end was not observed.
    pub fn reading(&self) -> Reading {
        self.length().map_or_else(|| Reading::at_least(self.until.since(self.healed)), Reading::time)
    }
}
