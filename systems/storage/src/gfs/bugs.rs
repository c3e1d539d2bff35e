//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::record_once;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_SECONDARIES,
    FRESH_REPLICA_COLLECTED,
    LATE_MUTATION_APPLIED,
    LEASE_BEFORE_LOG,
    LEASE_KEEPS_VERSION,
    RECORD_AT_OWN_END,
    STALE_REPLICA_COUNTS,
    WRITES_DURING_COPY,
];

/// The primary answers a client before the secondaries have the mutation.
pub(super) const ACK_BEFORE_SECONDARIES: BugInfo = BugInfo {
    name: "ack-before-secondaries",
    summary: "the primary answers a client once its own replica has the mutation (3.1, step 6)",
    anomaly: "acknowledged data is missing in some replicas",
    found_in: FoundIn::Live,
    plan: None,
};

/// A chunkserver deletes what the master takes for garbage, without a look at its version.
pub(super) const FRESH_REPLICA_COLLECTED: BugInfo = BugInfo {
    name: "fresh-replica-collected",
    summary: "a chunkserver deletes a replica that the master names, although it got a new version since its report: a \
              condition is missing (4.4)",
    anomaly: "an up-to-date replica is deleted while the chunk is in use",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A secondary applies mutations that belong to an earlier lease: a condition is missing.
pub(super) const LATE_MUTATION_APPLIED: BugInfo = BugInfo {
    name: "late-mutation-applied",
    summary: "a secondary does not compare the version of a mutation with its own, so a former primary can still change it \
              (4.5)",
    anomaly: "an old value replaces a newer one in some replicas",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The master grants a lease before the new version is in its log.
pub(super) const LEASE_BEFORE_LOG: BugInfo = BugInfo {
    name: "lease-before-log",
    summary: "the master grants a lease before the chunk's new version is in its operation log (2.6.3, 4.5)",
    anomaly: "after a restart of the master, replicas count as up to date that have missed writes",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/lost-versions.json")),
};

/// The master relies on clocks alone to end a lease.
pub(super) const LEASE_KEEPS_VERSION: BugInfo = BugInfo {
    name: "lease-keeps-version",
    summary: "if no replica is missing, the master grants the next lease in the same version, so only its own clock stops \
              the former primary (3.1, 4.5)",
    anomaly: "a version has two primaries; if the clock of the first is slow, both order mutations at the same time",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/slow-clocks.json")),
};

/// A secondary appends a record to its own replica, wherever that ends.
pub(super) const RECORD_AT_OWN_END: BugInfo = BugInfo {
    name: "record-at-own-end",
    summary: "a secondary writes a record behind its own last block, and not where the primary did (3.3)",
    anomaly: "a record is at different places in different replicas",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-messages.json")),
};

/// The master treats every replica as up to date.
pub(super) const STALE_REPLICA_COUNTS: BugInfo = BugInfo {
    name: "stale-replica-counts",
    summary: "the master does not compare the version of a reported replica with that of the chunk (4.5)",
    anomaly: "a replica that has missed writes is read, copied, and becomes the primary",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The master grants a lease while a replica is being copied.
pub(super) const WRITES_DURING_COPY: BugInfo = BugInfo {
    name: "writes-during-copy",
    summary: "clients can write to a chunk while it is copied to another chunkserver, which does not get the mutations (4.3)",
    anomaly: "the new replica lacks acknowledged data",
    found_in: FoundIn::Live,
    plan: None,
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "record-appended-twice",
    summary: "a client that gets no answer appends its record again, and the first attempt may have reached some or all \
              replicas: a record is in the file at least once, and readers have to recognise duplicates (3.3)",
    plan: None,
    violates: || record_once().erased(),
}];
