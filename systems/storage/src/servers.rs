//! What the chapters on file systems share: the options of storage servers, short logs, and reports in parts.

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

/// Counts the records of a node's log, which its state replaces when there are many.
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

    /// Logs a change that the node has already made. `state` returns the records of everything that it knows.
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

/// The most replicas that a heartbeat names.
const REPORTED_AT_ONCE: usize = 64;

/// The replicas that the next heartbeat names. `reported` is the last one before them. After the last replica
/// of all, the next heartbeat begins again.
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
