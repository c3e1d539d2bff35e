//! Code that `gfs` and `hdfs` share: the options of storage servers, checkpoints of logs, and replica reports
//! that are split over several heartbeats.

use std::collections::BTreeMap;
use std::ops::Bound;

use rashomon_core::{Context, OptionInfo, Protocol, Unit};

pub(crate) const COPIES: OptionInfo = OptionInfo {
    name: "copies",
    summary: "replicas of each part of a file",
    unit: Unit::Count,
    default: 3,
    range: (2, 3),
};
pub(crate) const HEARTBEAT: OptionInfo = OptionInfo {
    name: "heartbeat",
    summary: "milliseconds between two heartbeats of a storage server",
    unit: Unit::Milliseconds,
    default: 100,
    range: (50, 100),
};
pub(crate) const SERVER_TIMEOUT: OptionInfo = OptionInfo {
    name: "server-timeout",
    summary: "milliseconds without a heartbeat after which a storage server counts as dead",
    unit: Unit::Milliseconds,
    default: 400,
    range: (300, 600),
};
pub(crate) const RETRY: OptionInfo = OptionInfo {
    name: "retry",
    summary: "milliseconds after which a message that got no answer is repeated",
    unit: Unit::Milliseconds,
    default: 50,
    range: (50, 80),
};
pub(crate) const CHECKPOINT_EVERY: OptionInfo = OptionInfo {
    name: "checkpoint-every",
    summary: "fewest records after which a node replaces its log by its state",
    unit: Unit::Count,
    default: 512,
    range: (16, 512),
};

/// Counts the records in a node's log, and replaces the log with a checkpoint when there are too many.
#[derive(Debug)]
pub(crate) struct Journal {
    /// The records since the last checkpoint.
    records: u64,
    checkpoint_every: u64,
    /// The number of records that the last checkpoint since the start has written.
    checkpointed: u64,
}

impl Journal {
    /// The log of a node that has read this many records.
    pub(crate) fn new(records: usize, checkpoint_every: u64) -> Journal {
        Journal { records: records as u64, checkpoint_every, checkpointed: 0 }
    }

    /// Logs a change that the node has already made. If a checkpoint is due, `state` supplies the records for
    /// the node's whole state.
    pub(crate) fn log<P: Protocol>(
        &mut self,
        record: P::Record,
        state: impl FnOnce() -> Vec<P::Record>,
        cx: &mut Context<'_, P>,
    ) {
        self.records += 1;
        // A large state waits longer, which bounds the cost of checkpoints for each record.
        if self.records < self.checkpoint_every.max(self.checkpointed / 4) {
            return cx.persist(record);
        }
        let state = state();
        (self.records, self.checkpointed) = (0, state.len() as u64);
        cx.checkpoint(state);
    }
}

/// Maximum number of replicas that one message names.
const PAGE: usize = 64;
/// A server names all its replicas within this many heartbeats. Otherwise a master that has restarted would
/// need ever longer to learn them.
const HEARTBEATS_PER_REPORT: usize = 30;

/// Returns the next pages of replicas to report in a heartbeat, at least one. `reported` is the cursor: the
/// last replica of the previous page. After the last page, the reports start over.
pub(crate) fn next_report<K: Copy + Ord, R, S>(
    replicas: &BTreeMap<K, R>,
    reported: &mut Option<K>,
    state: impl Fn(&R) -> S,
) -> Vec<Vec<(K, S)>> {
    let next_page = |_| {
        let after = reported.map_or(Bound::Unbounded, Bound::Excluded);
        let next = replicas.range((after, Bound::Unbounded)).take(PAGE);
        let page: Vec<(K, S)> = next.map(|(name, replica)| (*name, state(replica))).collect();
        *reported = page.last().filter(|_| page.len() == PAGE).map(|(name, _)| *name);
        page
    };
    (0..=replicas.len() / (PAGE * HEARTBEATS_PER_REPORT)).map(next_page).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_few_heartbeats_name_every_replica() {
        for count in [0, 1, 64, 1919, 1920, 20_000] {
            let replicas: BTreeMap<usize, u8> = (0..count).map(|name| (name, 1)).collect();
            let mut cursor = None;
            let pages =
                (0..HEARTBEATS_PER_REPORT).flat_map(|_| next_report(&replicas, &mut cursor, u8::clone));
            let pages: Vec<Vec<(usize, u8)>> = pages.collect();
            assert!(pages.len() >= HEARTBEATS_PER_REPORT && pages.iter().all(|page| page.len() <= PAGE));
            assert_eq!(pages.into_iter().flatten().collect::<BTreeSet<_>>().len(), count);
        }
    }
}
