//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::few_hops;

/// The seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    APPENDAGE_NEVER_MERGES,
    DEAD_SUCCESSOR_KEPT,
    KEYS_NOT_HANDED_OVER,
    LISTS_NOT_RECONCILED,
    NO_WRAP_AROUND,
    ORIGINAL_JOIN,
];

/// A member ignores the predecessor of its successor.
pub(super) const APPENDAGE_NEVER_MERGES: BugInfo = BugInfo {
    name: "appendage-never-merges",
    summary: "a member does not take a closer successor from the pointers of its successor, so a node that comes back \
              stays beside the ring",
    anomaly: "lookups name a node behind the owner",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lookups.json")),
};

/// A member keeps asking a dead successor instead of moving on to the next one.
pub(super) const DEAD_SUCCESSOR_KEPT: BugInfo = BugInfo {
    name: "dead-successor-kept",
    summary: "a member never goes on to the next entry of its successor list, as in chord-grpc (its issue 156)",
    anomaly: "the ring is broken for as long as the successor is away",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/join-and-leave.json")),
};

/// Keys are not transferred to their new owner.
pub(super) const KEYS_NOT_HANDED_OVER: BugInfo = BugInfo {
    name: "keys-not-handed-over",
    summary: "a node keeps the keys that belong to another one since the ring has changed",
    anomaly: "acknowledged elements are lost when a node joins or comes back",
    found_in: FoundIn::Live,
    plan: None,
};

/// The successor list is not taken from the successor.
pub(super) const LISTS_NOT_RECONCILED: BugInfo = BugInfo {
    name: "lists-not-reconciled",
    summary: "a member asks its successor only for its predecessor, and not for its successor list",
    anomaly: "successor lists become shorter with each failure, until a member has no successor",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/join-and-leave.json")),
};

/// A lookup does not wrap around from the highest identifier to the lowest.
pub(super) const NO_WRAP_AROUND: BugInfo = BugInfo {
    name: "no-wrap-around",
    summary: "a lookup compares identifiers as numbers, so the circle has an end; Predis had the like in its hash ring \
              (its issue 2)",
    anomaly: "keys between the last and the first identifier of a node have a wrong owner",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lookups.json")),
};

/// A node joins with one successor.
pub(super) const ORIGINAL_JOIN: BugInfo = BugInfo {
    name: "original-join",
    summary: "a node joins with its successor alone, as in the original paper, and gets the rest of its list later",
    anomaly: "if the successor fails at once, the new member has no successor (Zave)",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/join-and-leave.json")),
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "more-hops",
    summary: "a lookup asks more than log2(N) nodes; that is allowed while fingers name nodes that are gone",
    plan: None,
    violates: || few_hops().erased(),
}];
