//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::one_believer;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_REPLICATION,
    LAGGING_BACKUP_PROMOTED,
    LOCAL_READ,
    READ_FROM_BACKUP,
    SESSIONS_NOT_TRANSFERRED,
    SPLIT_BRAIN,
    VIEW_NOT_PERSISTED,
];

/// A primary answers commands before the backup has them.
pub(super) const ACK_BEFORE_REPLICATION: BugInfo = BugInfo {
    name: "ack-before-replication",
    summary: "a primary answers commands before its backup has them, as asynchronous replication does by default in many \
              databases",
    anomaly: "acknowledged writes are lost in a failover",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ack-before-replication.json")),
};

/// The view service promotes a backup without the state of the view: a condition is missing.
pub(super) const LAGGING_BACKUP_PROMOTED: BugInfo = BugInfo {
    name: "lagging-backup-promoted",
    summary: "the view service promotes a backup that does not have the state of the view: the trap of the course's view \
              service, which knows which servers are alive and not which are complete",
    anomaly: "a primary serves from a state that lacks acknowledged writes",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lagging-backup-promoted.json")),
};

/// A primary answers reads without its backup.
pub(super) const LOCAL_READ: BugInfo = BugInfo {
    name: "local-read",
    summary: "a primary answers reads from its own state, without the backup's confirmation that it still is the primary",
    anomaly: "a primary that was replaced serves stale reads",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/local-read.json")),
};

/// A backup answers reads.
pub(super) const READ_FROM_BACKUP: BugInfo = BugInfo {
    name: "read-from-backup",
    summary: "a backup answers reads from its own state, to share the load",
    anomaly: "a backup that was replaced serves stale reads",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/read-from-backup.json")),
};

/// A primary transfers its state without the session table.
pub(super) const SESSIONS_NOT_TRANSFERRED: BugInfo = BugInfo {
    name: "sessions-not-transferred",
    summary: "a new backup gets the state without the session table, so it executes repeated requests again",
    anomaly: "primary and backup differ after the same command",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/sessions-not-transferred.json")),
};

/// A server acknowledges messages of a view that it has left: a condition is missing.
pub(super) const SPLIT_BRAIN: BugInfo = BugInfo {
    name: "split-brain",
    summary: "a server acknowledges messages of a view that it has left, so a primary that was replaced still gets the \
              acknowledgements of its former backup",
    anomaly: "two servers serve at once: stale reads and lost writes",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/split-brain.json")),
};

/// A server does not persist the view that it enters.
pub(super) const VIEW_NOT_PERSISTED: BugInfo = BugInfo {
    name: "view-not-persisted",
    summary: "a server enters a view only in memory, so after a restart it is in the view of its last checkpoint; as a \
              primary without a backup it would serve beside its successor",
    anomaly: "the view of a server goes back",
    found_in: FoundIn::Live,
    plan: None,
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "replaced-and-unaware",
    summary: "a primary without connections believes that it is the primary while another serves; that is allowed, since \
              it answers no client without its backup",
    plan: Some(include_str!("plans/replaced-and-unaware.json")),
    violates: || one_believer().erased(),
}];
