//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::{latest_read, latest_sync};

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_SYNC,
    ACTIVE_BEFORE_QUORUM,
    EPHEMERAL_OUTLIVES_SESSION,
    EPOCH_BEFORE_HISTORY,
    EXPIRY_SKIPS_PARENT,
    NO_TRUNCATION,
    UNCOMMITTED_AFTER_RESTART,
    WATCH_LOST_ON_RECONNECT,
    ZXID_GOES_BACK,
];

/// A follower acknowledges a proposal before it is on disk: two lines are in the wrong order.
pub(super) const ACK_BEFORE_SYNC: BugInfo = BugInfo {
    name: "ack-before-sync",
    summary: "a follower acknowledges a proposal before it is on disk, as ZooKeeper does with `forceSync=no`",
    anomaly: "an acknowledged write is lost when the power fails",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ack-before-sync.json")),
};

/// A leader serves clients before a quorum has its history: a condition is missing.
pub(super) const ACTIVE_BEFORE_QUORUM: BugInfo = BugInfo {
    name: "active-before-quorum",
    summary: "a leader serves clients as soon as a quorum has accepted its epoch, before a quorum has its history",
    anomaly: "clients see a write that the next leader does not have",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/lost-history.json")),
};

/// The leader does not check whether the session of a request has ended: a condition is missing.
pub(super) const EPHEMERAL_OUTLIVES_SESSION: BugInfo = BugInfo {
    name: "ephemeral-outlives-session",
    summary: "the leader accepts a late request of a session that has ended (ZOOKEEPER-1208)",
    anomaly: "an ephemeral node exists forever after its session has ended",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A follower claims to have the history of an epoch before it has it: two steps are in the wrong order.
pub(super) const EPOCH_BEFORE_HISTORY: BugInfo = BugInfo {
    name: "epoch-before-history",
    summary: "a follower stores the current epoch before the history with which that begins (ZOOKEEPER-4643)",
    anomaly: "the follower wins the next election although it lacks committed transactions, which are then lost",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The end of a session triggers only the watches of its own nodes: a step is missing.
pub(super) const EXPIRY_SKIPS_PARENT: BugInfo = BugInfo {
    name: "expiry-skips-parent",
    summary: "when an ephemeral node ends with its session, a server does not notify the clients that watch the children of its \
              parent",
    anomaly: "a candidate keeps waiting although the primary is gone",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/election.json")),
};

/// A leader sends only what a follower lacks: a case is missing.
pub(super) const NO_TRUNCATION: BugInfo = BugInfo {
    name: "no-truncation",
    summary: "a leader sends a follower what it lacks, but does not let it remove what the leader never had \
              (ZOOKEEPER-1154)",
    anomaly: "the trees of servers differ forever",
    found_in: FoundIn::Live,
    plan: None,
};

/// A server that starts puts its whole history into the tree, committed or not.
pub(super) const UNCOMMITTED_AFTER_RESTART: BugInfo = BugInfo {
    name: "uncommitted-after-restart",
    summary: "a server that starts applies its whole history to the tree, and does not undo what it removes from the history \
              later (ZOOKEEPER-2845)",
    anomaly: "a server shows writes that were never committed",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A server ignores the watches that a client brings along.
pub(super) const WATCH_LOST_ON_RECONNECT: BugInfo = BugInfo {
    name: "watch-lost-on-reconnect",
    summary: "a client's watches end with its connection, as they did before ZooKeeper 3.0 (ZOOKEEPER-23)",
    anomaly: "a client is never notified of a change",
    found_in: FoundIn::Live,
    plan: None,
};

/// A server accepts clients that have seen a later state: a condition is missing.
pub(super) const ZXID_GOES_BACK: BugInfo = BugInfo {
    name: "zxid-goes-back",
    summary: "a server accepts a client that has seen a later state at another server",
    anomaly: "a client's view of the tree goes back in time",
    found_in: FoundIn::Sim,
    plan: None,
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "stale-read",
        summary: "a server answers reads from its own tree, which may be behind that of others; that is allowed, since a client \
                  only sees its own order of events",
        plan: None,
        violates: || latest_read().erased(),
    },
    AllowedBehaviour {
        name: "stale-sync",
        summary: "a read after a `sync` can miss committed writes: a leader that returns from a pause answers without asking \
                  whether it still leads (ZOOKEEPER-1675)",
        plan: Some(include_str!("plans/paused-leader.json")),
        violates: || latest_sync().erased(),
    },
];
