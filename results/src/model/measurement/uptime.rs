//! Outages and recoveries of a whole run: of its reads, its writes, and the nodes that faults have hit.

use rashomon_core::{NodeId, Time};
use serde::{Deserialize, Serialize};

use super::{Reading, Recovery, Service};

/// When a node served clients again after a fault had stopped or isolated it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReturn {
    /// The node.
    pub node: NodeId,
    /// When the harness began to heal the fault.
    #[serde(rename = "healed_ns")]
    pub healed: Time,
    /// `None` if the measurement ended first.
    #[serde(rename = "served_ns")]
    pub served: Option<Time>,
}

/// The longer outage or recovery of reads and writes counts.
#[derive(Debug)]
pub(crate) struct Uptime {
    pub(super) services: [Service; 2],
    pub(super) returns: Vec<NodeReturn>,
}

impl Uptime {
    /// The whole length of the longest outage that overlaps this period.
    pub(crate) fn outage(&self, from: Time, to: Time) -> Option<Reading> {
        Reading::ranked(self.services.iter().filter_map(|service| service.outage(from, to))).pop()
    }

    /// The longest outage that begins and ends in this period.
    pub(crate) fn outage_within(&self, from: Time, to: Time) -> Option<Reading> {
        Reading::ranked(self.services.iter().filter_map(|service| service.outage_within(from, to))).pop()
    }

    /// The recovery from a fault that ended at `healed`. `None` if one of the `faults` was still active, or
    /// clients had stopped.
    pub(crate) fn recovery(&self, healed: Time, faults: &[(Time, Option<Time>)]) -> Option<Recovery> {
        let mut nodes = self.returns.iter().filter(|node| node.healed <= healed);
        let back = nodes.try_fold(healed, |latest, node| Some(latest.max(node.served?)));
        let [reads, writes] = self.services.each_ref().map(|service| service.recovery(healed, back, faults));
        let (reads, writes) = (reads?, writes?);
        Some(Recovery {
            time: Reading::ranked([reads.time, writes.time]).pop()?,
            served_after: reads.served_after.zip(writes.served_after).map(|(one, other)| one.max(other)),
        })
    }
}
