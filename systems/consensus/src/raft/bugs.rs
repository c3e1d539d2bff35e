//! The seeded bugs: each is one small mistake that a real implementation made, and nothing else.

use rashomon_core::{BugInfo, FoundIn};

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACK_BEFORE_PERSIST,
    COMMIT_EARLIER_TERM,
    LEADER_COUNTS_TWICE,
    LOCAL_READ,
    MEMBERSHIP_BEFORE_COMMIT,
    READ_BEFORE_NOOP,
    RETRY_NOT_DEDUPLICATED,
    SESSIONS_NOT_IN_SNAPSHOT,
    SNAPSHOT_MERGED,
    STALE_SNAPSHOT_INSTALLED,
    TERM_NOT_PERSISTED,
    TRUNCATE_WITHOUT_CONFLICT,
    VOTE_BY_LENGTH_ALONE,
    VOTE_NOT_PERSISTED,
];

/// A follower acknowledges entries before they are on disk: two lines are in the wrong order.
pub(super) const ACK_BEFORE_PERSIST: BugInfo = BugInfo {
    name: "ack-before-persist",
    summary: "a follower acknowledges entries before they are on disk, as stores do that leave syncing to the operating \
              system; a crash of the process alone never shows it",
    anomaly: "an acknowledged write is lost when the power fails",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ack-before-persist.json")),
};

/// A leader commits entries of earlier terms by counting: a condition is missing.
pub(super) const COMMIT_EARLIER_TERM: BugInfo = BugInfo {
    name: "commit-earlier-term",
    summary: "a leader commits entries of earlier terms by counting replicas: the trap of the paper's Figure 8, which \
              many first implementations fell into",
    anomaly: "a committed entry is overwritten by the leader of a later term",
    // For the bug to show, a leader must be deposed between two messages to one follower, and the next leader
    // must win with a log that ends in a term between theirs. A plan can target that instant in virtual time,
    // but not against real processes.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/commit-earlier-term.json")),
};

/// A leader counts its own log twice: it is in the list, and is added once more.
pub(super) const LEADER_COUNTS_TWICE: BugInfo = BugInfo {
    name: "leader-counts-twice",
    summary: "a leader is in its own table of followers and also counts itself, so two of five commit: an off-by-one that \
              students of Raft make often",
    anomaly: "a leader in the minority commits and acknowledges what the majority never receives",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/leader-counts-twice.json")),
};

/// A leader answers reads without checking that it still leads: it does not wait for a round.
pub(super) const LOCAL_READ: BugInfo = BugInfo {
    name: "local-read",
    summary: "a leader answers reads from its own state without asking a majority whether it still leads, as the default \
              reads of etcd and Consul did when they were first tested",
    anomaly: "a leader that is cut off serves stale reads",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/local-read.json")),
};

/// A new leader changes the membership before it has committed anything: a condition is missing.
pub(super) const MEMBERSHIP_BEFORE_COMMIT: BugInfo = BugInfo {
    name: "membership-before-commit",
    summary: "a new leader starts a change of the membership before an entry of its own term is committed, as the \
              algorithm was published; Ongaro reported the bug, and the condition that fixes it, in 2015",
    anomaly: "two configurations without a common quorum: a committed entry is lost",
    // For the bug to show, two leaders in a row must each start a change that the other does not see, within
    // a few messages.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/membership-before-commit.json")),
};

/// A new leader takes its own commit index for the read index: a condition is missing.
pub(super) const READ_BEFORE_NOOP: BugInfo = BugInfo {
    name: "read-before-noop",
    summary: "a new leader uses its commit index as the read index before an entry of its own term is committed: a step of \
              ReadIndex that is easy to forget",
    anomaly: "a new leader serves a read that misses acknowledged writes",
    // The heartbeats that confirm the read also carry the new leader's first entry, and usually commit it. So
    // the bug shows only during the few messages in which a follower's log is being repaired.
    found_in: FoundIn::Sim,
    plan: None,
};

/// A repeated request runs again: the session table is written but not read.
pub(super) const RETRY_NOT_DEDUPLICATED: BugInfo = BugInfo {
    name: "retry-not-deduplicated",
    summary: "a request that a client repeats runs again, as it does in every log without sessions",
    anomaly: "a compare-and-set that took effect is answered as failed; an overwritten value comes back",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/retry-not-deduplicated.json")),
};

/// A snapshot contains the data without the session table.
pub(super) const SESSIONS_NOT_IN_SNAPSHOT: BugInfo = BugInfo {
    name: "sessions-not-in-snapshot",
    summary: "the snapshot contains the data but not the session table, so a node that starts from it runs repeated \
              requests again",
    anomaly: "the states of nodes differ after the same entry",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/sessions-not-in-snapshot.json")),
};

/// A follower adds the leader's snapshot to its state, without clearing that first.
pub(super) const SNAPSHOT_MERGED: BugInfo = BugInfo {
    name: "snapshot-merged",
    summary: "a follower merges the leader's snapshot into its old state instead of replacing that, as the state \
              machines of jgroups-raft did (its issue 301)",
    anomaly: "a key that was deleted while a node was away is back on that node",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/snapshot-merged.json")),
};

/// A snapshot is installed although the node has applied more: a condition is missing.
pub(super) const STALE_SNAPSHOT_INSTALLED: BugInfo = BugInfo {
    name: "stale-snapshot-installed",
    summary: "a snapshot that was delayed or repeated is installed over a newer state",
    anomaly: "the state of a node goes back",
    // For the bug to show, a chunk must be repeated after its snapshot was installed and more was applied.
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/stale-snapshot-installed.json")),
};

/// A term that another node started is not persisted.
pub(super) const TERM_NOT_PERSISTED: BugInfo = BugInfo {
    name: "term-not-persisted",
    summary: "a follower that learns of a newer term from its leader does not persist it",
    anomaly: "a node that restarts is back in an old term, and follows the leader of that term",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/term-not-persisted.json")),
};

/// A follower removes the entries after those of a message although none conflicts: a condition is missing.
pub(super) const TRUNCATE_WITHOUT_CONFLICT: BugInfo = BugInfo {
    name: "truncate-without-conflict",
    summary: "a follower cuts its log after the entries of every message, although none conflicts: a way to read step 3 of \
              Figure 2 that fails when a message is delayed",
    anomaly: "an acknowledged entry is removed",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/truncate-without-conflict.json")),
};

/// Voters compare the length of logs and not their last terms.
pub(super) const VOTE_BY_LENGTH_ALONE: BugInfo = BugInfo {
    name: "vote-by-length-alone",
    summary: "voters compare the length of logs and not their last terms: half of 5.4.1",
    anomaly: "a leader is elected without a committed entry",
    found_in: FoundIn::Sim,
    plan: None,
};

/// A vote is not persisted.
pub(super) const VOTE_NOT_PERSISTED: BugInfo = BugInfo {
    name: "vote-not-persisted",
    summary: "a vote is only in memory, so a node that restarts may vote a second time",
    anomaly: "a node votes twice in one term, and two nodes may lead in it",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/vote-not-persisted.json")),
};
