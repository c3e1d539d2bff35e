//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::reads_are_fresh;

/// The seeded bugs of `consistent_hashing`.
pub(super) const BUGS: &[BugInfo] = &[
    LAST_WRITE_WINS,
    MODULO_PLACEMENT,
    NO_WRITE_BACK,
    RING_CHANGE_WITHOUT_TRANSFER,
    SLOPPY_QUORUM,
    TOMBSTONE_DROPPED,
];
/// The seeded bugs of `dynamo`.
pub(super) const DYNAMO_BUGS: &[BugInfo] =
    &[CONTEXT_IGNORED, NUMBER_REUSED, SAME_NUMBER_TWICE, TOMBSTONE_RESURRECTION];

/// A write takes its version number from the wall clock.
pub(super) const LAST_WRITE_WINS: BugInfo = BugInfo {
    name: "last-write-wins",
    summary: "a write is numbered by the wall clock of its coordinator, as in Cassandra, and not above the version \
              that it found",
    anomaly: "a write through a node whose clock is behind is acknowledged and has no effect",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/last-write-wins.json")),
};

/// Keys are placed by their hash modulo the number of nodes.
pub(super) const MODULO_PLACEMENT: BugInfo = BugInfo {
    name: "modulo-placement",
    summary: "the first replica of a key is its hash modulo the number of nodes, as in many caches before consistent \
              hashing",
    anomaly: "a node that joins or leaves moves nearly every key",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ring-change.json")),
};

/// A read returns before a quorum has what it returns.
pub(super) const NO_WRITE_BACK: BugInfo = BugInfo {
    name: "no-write-back",
    summary: "a read returns the latest version that it found, and does not wait until a majority has stored it",
    anomaly: "a read returns a new value, and a later read returns the old one",
    // For the bug to show, the later read must begin before the repair arrives, which is sent at once.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/no-write-back.json")),
};

/// A node serves the keys of a new ring before it has them.
pub(super) const RING_CHANGE_WITHOUT_TRANSFER: BugInfo = BugInfo {
    name: "ring-change-without-transfer",
    summary: "a node that takes over keys answers for them before it has read them from their former replicas",
    anomaly: "acknowledged writes are lost when the ring changes",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ring-change.json")),
};

/// Nodes that replace absent replicas count for a strict quorum.
pub(super) const SLOPPY_QUORUM: BugInfo = BugInfo {
    name: "sloppy-quorum",
    summary: "if a replica does not answer, the next node on the ring counts in its place: Dynamo's sloppy quorum, \
              taken for a strict one",
    anomaly: "two quorums have no node in common, so a read misses an acknowledged write",
    found_in: FoundIn::Live,
    plan: None,
};

/// A node forgets the tombstones of its registers after a fixed time.
pub(super) const TOMBSTONE_DROPPED: BugInfo = BugInfo {
    name: "tombstone-dropped",
    summary: "a node drops its tombstones on a timer, although a replica that was away may not have them yet, as \
              ScyllaDB does if no repair has run within `gc_grace_seconds` (its issue 3560)",
    anomaly: "a deleted value comes back",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/tombstone-dropped.json")),
};

/// A coordinator does not look at what its client has seen.
pub(super) const CONTEXT_IGNORED: BugInfo = BugInfo {
    name: "context-ignored",
    summary: "a coordinator ignores the version that its client has seen, as if R + W > N made sloppy quorums overlap",
    anomaly: "a client misses its own write, or reads an older value than before",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/sessions.json")),
};

/// A coordinator sends a change before its number is on disk.
pub(super) const NUMBER_REUSED: BugInfo = BugInfo {
    name: "number-reused",
    summary: "a coordinator sends a change before its own copy is on disk, so after a power failure it gives the \
              number to another change; Riak had the like when a replica lost its copy",
    anomaly: "replicas take the later change for known, and it disappears",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A coordinator numbers a change above what it has found, and not above its own latest change.
pub(super) const SAME_NUMBER_TWICE: BugInfo = BugInfo {
    name: "same-number-twice",
    summary: "a coordinator numbers a change above the copies that it has queried, so two changes at the same time get \
              the same number; version vectors with an entry for each server were used like this (Preguiça et al., \
              Dotted Version Vectors, 2010)",
    anomaly: "of two concurrent changes that were acknowledged, one disappears",
    found_in: FoundIn::Live,
    plan: None,
};

/// A node forgets a set that has become empty, with its version vector.
pub(super) const TOMBSTONE_RESURRECTION: BugInfo = BugInfo {
    name: "tombstone-resurrection",
    summary: "a node forgets an empty set at once, although another replica may not know yet that its elements were \
              removed: Riak's `delete_mode = immediate`",
    anomaly: "removed elements come back, and new ones disappear, since the node also counts its changes from 1 again",
    found_in: FoundIn::Live,
    plan: None,
};

/// Allowed behaviour that looks like a bug.
pub(super) const DYNAMO_ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "stale-read",
    summary: "a read misses a change that was acknowledged before the read began; that is allowed, since quorums are \
              sloppy and replicas agree only in the end",
    plan: None,
    violates: || reads_are_fresh().erased(),
}];
