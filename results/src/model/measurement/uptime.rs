//! The outages of a whole run: of its reads and of its writes.

use rashomon_core::Time;

use super::{Reading, Service};

/// The availability of reads and of writes. Where both have an outage, the longer one is reported.
#[derive(Debug)]
pub(crate) struct Uptime {
    pub(super) services: [Service; 2],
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
}
