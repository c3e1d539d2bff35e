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
    summary: "number of records after which a node replaces its log by its state",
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
}

impl Journal {
    /// The log of a node that has read this many records.
    pub(crate) fn new(records: usize, checkpoint_every: u64) -> Journal {
        Journal { records: records as u64, checkpoint_every }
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
        if self.records < self.checkpoint_every {
            return cx.persist(record);
        }
        self.records = 0;
        cx.checkpoint(state());
    }
}

/// Maximum number of replicas that a heartbeat names.
const REPORTED_AT_ONCE: usize = 64;

/// Returns the next page of replicas to report in a heartbeat. `reported` is the cursor: the last replica of
/// the previous page. After the last page, the reports start over.
pub(crate) fn next_report<K: Copy + Ord, R, S>(
    replicas: &BTreeMap<K, R>,
    reported: &mut Option<K>,
    state: impl Fn(&R) -> S,
) -> Vec<(K, S)> {
    let after = reported.map_or(Bound::Unbounded, Bound::Excluded);
    let next = replicas.range((after, Bound::Unbounded)).take(REPORTED_AT_ONCE);
    let report: Vec<(K, S)> = next.map(|(name, replica)| (*name, state(replica))).collect();
    *reported = report.last().filter(|_| report.len() == REPORTED_AT_ONCE).map(|(name, _)| *name);
    report
}
