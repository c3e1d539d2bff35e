//! The seeded bugs, each of which is one small mistake that a real system made, and allowed behaviour that
//! looks like a bug.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::one_believer;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    CLOCK_JUMP_EXTENDS_LEASE,
    FENCE_ON_WRITES_ONLY,
    LEASE_WITHOUT_FENCING,
    RELEASE_BY_NON_OWNER,
    RESTART_AMNESIA,
    TOKEN_REUSED,
];

/// The lock server ends a lease by the wall clock.
pub(super) const CLOCK_JUMP_EXTENDS_LEASE: BugInfo = BugInfo {
    name: "clock-jump-extends-lease",
    summary: "the lock server measures leases by the wall clock, as Redis did with expiring keys, so a clock that is set \
              back extends a lease",
    anomaly: "a lease is active after its time",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/clock-jump-extends-lease.json")),
};

/// The resource checks the tokens of writes and not of reads.
pub(super) const FENCE_ON_WRITES_ONLY: BugInfo = BugInfo {
    name: "fence-on-writes-only",
    summary: "the resource checks the tokens of writes and not of reads, so the value that a section has read can change \
              before it writes",
    anomaly: "lost update: two sections read the same value",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-holder.json")),
};

/// The resource does not check tokens.
pub(super) const LEASE_WITHOUT_FENCING: BugInfo = BugInfo {
    name: "lease-without-fencing",
    summary: "the resource does not check tokens, as in early HBase, where a region server that paused for garbage \
              collection continued to write after its lease had expired",
    anomaly: "two critical sections overlap",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-holder.json")),
};

/// The lock server releases a lock for any owner: a condition is missing.
pub(super) const RELEASE_BY_NON_OWNER: BugInfo = BugInfo {
    name: "release-by-non-owner",
    summary: "the lock server releases a lock for any section that asks, as a plain DEL does in Redis: a holder whose \
              lease expired releases the lock of the next one",
    anomaly: "a lock is released while its owner works under it",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-holder.json")),
};

/// The lock server forgets all leases in a restart.
pub(super) const RESTART_AMNESIA: BugInfo = BugInfo {
    name: "restart-amnesia",
    summary: "the lock server forgets all leases in a restart and grants the locks again",
    anomaly: "two leases of one lock at a time",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/restart-amnesia.json")),
};

/// The lock server counts tokens from 1 again after a restart.
pub(super) const TOKEN_REUSED: BugInfo = BugInfo {
    name: "token-reused",
    summary: "the lock server counts tokens in memory, so it starts at 1 again after a restart",
    anomaly: "two critical sections with the same token",
    found_in: FoundIn::Live,
    plan: None,
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "two-believers",
    summary: "a holder that paused, or whose clock is slow, believes that it has a lock while another has it; that is \
              allowed, since the resource refuses it",
    plan: Some(include_str!("plans/paused-holder.json")),
    violates: || one_believer().erased(),
}];
