//! The seeded bugs, each of which is one small mistake that real systems made, and allowed behaviour that
//! looks like a bug.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::one_copy;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_FLUSH,
    ACK_BEFORE_REPLICATION,
    COMMIT_BEFORE_PROCESSING,
    DIVERGING_LOG_EXPOSED,
    IN_SYNC_TOO_EARLY,
    REBALANCE_DELIVERS_TWICE,
    REDELIVERY_APPENDED,
    TRUNCATE_TO_HIGH_WATERMARK,
    UNCLEAN_LEADER_ELECTION,
    VERSION_NOT_REFRESHED,
    ZOMBIE_PRODUCER,
];

/// A follower acknowledges records before they are on its disk.
pub(super) const ACK_BEFORE_FLUSH: BugInfo = BugInfo {
    name: "ack-before-flush",
    summary: "a follower acknowledges records before they are on its disk, as Kafka does by default: it leaves flushing to \
              the operating system",
    anomaly: "acknowledged messages are lost when the power of all brokers fails",
    // With `Sim`, a simulation over many seeds keeps this plan instead of replacing it with random plans.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/ack-before-flush.json")),
};

/// The leader answers producers before its followers have the record.
pub(super) const ACK_BEFORE_REPLICATION: BugInfo = BugInfo {
    name: "ack-before-replication",
    summary: "the leader answers producers before the in-sync replicas have the record, as with `acks=1`, the default of \
              Kafka's producers before version 3.0",
    anomaly: "acknowledged messages are lost in a failover",
    found_in: FoundIn::Live,
    plan: None,
};

/// The coordinator commits what it delivers to a member of the group.
pub(super) const COMMIT_BEFORE_PROCESSING: BugInfo = BugInfo {
    name: "commit-before-processing",
    summary: "offsets are committed when messages are delivered and not when they are processed, as automatic commits did \
              in many applications",
    anomaly: "after a rebalance, no member processes the messages",
    // With `Sim`, a simulation over many seeds keeps this plan instead of replacing it with random plans.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/rebalance.json")),
};

/// A follower learns the high watermark before it has removed the records that the leader does not have.
pub(super) const DIVERGING_LOG_EXPOSED: BugInfo = BugInfo {
    name: "diverging-log-exposed",
    summary: "a former leader adopts the new leader's high watermark before it removes its own uncommitted records, and \
              returns them to consumers (KAFKA-14704)",
    anomaly: "two messages at the same offset",
    found_in: FoundIn::Live,
    plan: None,
};

/// A replica counts as in sync before it has what earlier leaders committed: a condition is missing.
pub(super) const IN_SYNC_TOO_EARLY: BugInfo = BugInfo {
    name: "in-sync-too-early",
    summary: "a replica counts as in sync once it has reached the high watermark of a new leader, which does not know yet \
              all that was committed before (KAFKA-7128)",
    anomaly: "a replica without committed records becomes the leader",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/in-sync-too-early.json")),
};

/// The coordinator accepts offsets from an earlier generation: a condition is missing.
pub(super) const REBALANCE_DELIVERS_TWICE: BugInfo = BugInfo {
    name: "rebalance-delivers-twice",
    summary: "the coordinator accepts offsets of an earlier generation, from a member whose partitions went to another one: \
              what KIP-447 prevents for transactions",
    anomaly: "two members process the same message",
    // With `Sim`, a simulation over many seeds keeps this plan instead of replacing it with random plans.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/rebalance.json")),
};

/// The leader only recognises the last request of a producer when it arrives again.
pub(super) const REDELIVERY_APPENDED: BugInfo = BugInfo {
    name: "redelivery-appended",
    summary: "the leader recognises a repeated request only if the producer has sent nothing since, so a late copy is \
              appended behind newer messages",
    anomaly: "a message is in the log twice, and out of order",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-requests.json")),
};

/// A follower truncates its log by the high watermark and not by epochs.
pub(super) const TRUNCATE_TO_HIGH_WATERMARK: BugInfo = BugInfo {
    name: "truncate-to-high-watermark",
    summary: "a follower of a new leader removes everything behind its own high watermark, as Kafka did before KIP-101; that \
              is behind the leader's, so it removes committed records",
    anomaly: "committed messages are lost when this follower becomes the leader before it has them again",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/truncate-to-high-watermark.json")),
};

/// The controller makes any broker the leader if no in-sync replica is alive.
pub(super) const UNCLEAN_LEADER_ELECTION: BugInfo = BugInfo {
    name: "unclean-leader-election",
    summary: "the controller elects a broker that is not in sync if no other is alive, the default of Kafka before version \
              0.11 (KIP-106)",
    anomaly: "acknowledged messages are lost",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/unclean-leader-election.json")),
};

/// The leader adopts a state of the partition only if that names another leader.
pub(super) const VERSION_NOT_REFRESHED: BugInfo = BugInfo {
    name: "version-not-refreshed",
    summary: "the leader keeps the version that it knew when it began to lead, so the controller refuses all its proposals \
              after the first change, as \"Cached zkVersion not equal to that in zookeeper\" (KAFKA-2729)",
    anomaly: "replicas that have caught up are never in sync again, and the next failure stops the partition",
    found_in: FoundIn::Sim,
    plan: None,
};

/// The leader accepts records of a process that another one has replaced: a condition is missing.
pub(super) const ZOMBIE_PRODUCER: BugInfo = BugInfo {
    name: "zombie-producer",
    summary: "the leader accepts records of a producer whose name another process has taken over (KIP-98)",
    anomaly: "a message of the earlier process follows one of the later process",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-producers.json")),
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "duplicates-without-idempotence",
    summary: "without idempotence, a message that its producer repeats after a lost answer has two offsets; that is allowed, \
              since a producer asks for idempotence if it wants each message once",
    plan: Some(include_str!("plans/without-idempotence.json")),
    violates: || one_copy().erased(),
}];
