//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::reads_never_shrink;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_END,
    ACK_BEFORE_SYNC,
    ANSWER_BEFORE_LOG,
    LEASE_NOT_CHECKED,
    OLD_RECOVERY_ACCEPTED,
    REPLICAS_NOT_TRUNCATED,
    STALE_STAMP_ACCEPTED,
    STAMP_GOES_BACK,
    UNCONFIRMED_STAMP_USED,
    WRITER_NOT_STOPPED,
];

/// A DataNode acknowledges a packet before the later DataNodes of the pipeline have it.
pub(super) const ACK_BEFORE_END: BugInfo = BugInfo {
    name: "ack-before-end",
    summary: "a DataNode acknowledges a packet before the end of the pipeline has done so",
    anomaly: "readers of some replicas do not see what was flushed",
    found_in: FoundIn::Live,
    plan: None,
};

/// The last DataNode acknowledges a packet that is not on its disk.
pub(super) const ACK_BEFORE_SYNC: BugInfo = BugInfo {
    name: "ack-before-sync",
    summary: "the last DataNode of a pipeline acknowledges a packet before its disk has it; files that were lost like this are \
              HDFS-5042",
    anomaly: "flushed values are lost in a power failure",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The NameNode answers before its log is synced.
pub(super) const ANSWER_BEFORE_LOG: BugInfo = BugInfo {
    name: "answer-before-log",
    summary: "the NameNode confirms a new pipeline before the edit log has it",
    anomaly: "after a power failure of the NameNode, a stale replica counts as up to date",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The NameNode does not check that the client holds the lease.
pub(super) const LEASE_NOT_CHECKED: BugInfo = BugInfo {
    name: "lease-not-checked",
    summary: "a client that has lost its lease can continue to write: the NameNode does not compare leases",
    anomaly: "a file has two writers, whose values replace each other",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-leases.json")),
};

/// The NameNode accepts the result of any recovery.
pub(super) const OLD_RECOVERY_ACCEPTED: BugInfo = BugInfo {
    name: "old-recovery-accepted",
    summary: "the NameNode accepts the result of a recovery although it has begun another one, as in HDFS-1260",
    anomaly: "replicas of one block have different lengths, or the up-to-date ones are deleted",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-recoveries.json")),
};

/// A DataNode keeps the length that its replica had before the recovery.
pub(super) const REPLICAS_NOT_TRUNCATED: BugInfo = BugInfo {
    name: "replicas-not-truncated",
    summary: "in a lease recovery, replicas get the same stamp, but keep their different lengths",
    anomaly: "what a reader sees depends on the replica",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-writers.json")),
};

/// The NameNode treats every replica as up to date.
pub(super) const STALE_STAMP_ACCEPTED: BugInfo = BugInfo {
    name: "stale-stamp-accepted",
    summary: "the NameNode does not compare the stamp of a reported replica with that of the block",
    anomaly: "a replica that lacks flushed values is read, and decides on the length in a recovery",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-datanodes.json")),
};

/// A DataNode accepts an earlier stamp than it has.
pub(super) const STAMP_GOES_BACK: BugInfo = BugInfo {
    name: "stamp-goes-back",
    summary: "a late message of an earlier pipeline gives a replica its old stamp again, as in HDFS-7065",
    anomaly: "an up-to-date replica counts as stale, and is deleted",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A writer uses a stamp that a DataNode outside the pipeline may also have.
pub(super) const UNCONFIRMED_STAMP_USED: BugInfo = BugInfo {
    name: "unconfirmed-stamp-used",
    summary: "if a DataNode does not confirm a new stamp, the writer goes on without it, but with the same stamp",
    anomaly: "a replica that lacks flushed values counts as up to date",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-datanodes.json")),
};

/// A DataNode accepts packets during a recovery.
pub(super) const WRITER_NOT_STOPPED: BugInfo = BugInfo {
    name: "writer-not-stopped",
    summary: "a client can write to a replica while a recovery decides on its length, as in HDFS-1186",
    anomaly: "flushed values are cut off",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-leases.json")),
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "unflushed-values-disappear",
    summary: "the last DataNode of a pipeline shows a value that others do not have yet. The next reader may not see it, and if \
              the writer crashes, no one will see it again: only a flushed value stays",
    plan: None,
    violates: || reads_never_shrink().erased(),
}];
