//! The times of recovery. Limits, comparisons and the tables of a report all show these.

use std::time::Duration;

use rashomon_core::{FaultId, Time};
use serde::{Deserialize, Serialize};

use super::Reading;

/// When the system recovered from a fault, as the recovery checker has judged it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The fault, and those that overlapped it.
    pub faults: Vec<FaultId>,
    /// When the last of them ended.
    #[serde(rename = "healed_ns")]
    pub healed: Time,
    /// The start of the good period. `None` if the observation ended first.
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

    /// The length, or else a lower bound.
    pub fn reading(&self) -> Reading {
        self.length().map_or_else(|| Reading::at_least(self.until.since(self.healed)), Reading::time)
    }
}
