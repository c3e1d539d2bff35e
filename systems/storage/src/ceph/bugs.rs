//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants;

pub(super) const BUGS: &[BugInfo] = &[
    DIVERGENT_ENTRIES_KEPT,
    INCOMPLETE_COPY_COUNTED,
    LEASE_BOUND_CLEARED,
    OLD_LOG_ACCEPTED,
    READ_WITHOUT_LEASE,
    REQUEST_IDS_TRIMMED,
];

pub(super) const DIVERGENT_ENTRIES_KEPT: BugInfo = BugInfo {
    name: "divergent-entries-kept",
    summary: "recovery compares the lengths of logs and not their epochs, so a former primary keeps entries that were \
              never committed",
    anomaly: "replicas of an object differ, and an acknowledged write is lost",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/divergent-primary.json")),
};

pub(super) const INCOMPLETE_COPY_COUNTED: BugInfo = BugInfo {
    name: "incomplete-copy-counted",
    summary: "peering requires the `last_epoch_started` of an incomplete replica, which no complete one may have \
              (Ceph issue 11687)",
    anomaly: "a group never serves again, although its data is complete",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/interrupted-activation.json")),
};

pub(super) const LEASE_BOUND_CLEARED: BugInfo = BugInfo {
    name: "lease-bound-cleared",
    summary: "a new primary waits for the old leases, but clears their bound and shares that; the primary of the next \
              interval does not wait (Ceph issue 53326)",
    anomaly: "a primary that is cut off and replaced still answers reads, with old values",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/long-leases.json")),
};

pub(super) const OLD_LOG_ACCEPTED: BugInfo = BugInfo {
    name: "old-log-accepted",
    summary: "peering accepts a log that is older than the group's `last_epoch_started` (Ceph issue 9482)",
    anomaly: "a group goes on from an old log, and loses acknowledged writes",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/interrupted-backfill.json")),
};

pub(super) const READ_WITHOUT_LEASE: BugInfo = BugInfo {
    name: "read-without-lease",
    summary: "a primary serves reads without a lease, as Ceph did before Octopus (ceph#28636)",
    anomaly: "a primary that is cut off and replaced still answers reads, with old values",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/isolated-primary.json")),
};

pub(super) const REQUEST_IDS_TRIMMED: BugInfo = BugInfo {
    name: "request-ids-trimmed",
    summary: "request ids are trimmed with the log (Ceph issue 23827, ceph#16172)",
    anomaly: "a request that a gateway repeats takes effect twice",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/short-log.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "below-min-size",
        summary: "a group with fewer than `min-size` OSDs blocks, although one of them has all its data",
        plan: Some(include_str!("plans/dead-interval.json")),
        violates: || invariants::one_copy_serves().erased(),
    },
    AllowedBehaviour {
        name: "interval-down",
        summary: "a group blocks while all OSDs of an interval that may have written are down",
        plan: Some(include_str!("plans/dead-interval.json")),
        violates: || invariants::enough_osds_serve().erased(),
    },
    AllowedBehaviour {
        name: "unacknowledged-write-vanishes",
        summary: "a write that was neither acknowledged nor read may be rolled back, although it was on disk",
        plan: Some(include_str!("plans/divergent-primary.json")),
        violates: || invariants::stored_writes_stay().erased(),
    },
];
