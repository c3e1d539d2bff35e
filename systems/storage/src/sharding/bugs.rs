//! The seeded bugs: each is one small mistake, and nothing else.

use rashomon_core::{BugInfo, FoundIn};

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    CONFIGURATION_OVERWRITTEN,
    FROZEN_SHARD_WRITTEN,
    LATE_PART_ACCEPTED,
    NEXT_EPOCH_TOO_EARLY,
    OLD_OWNER_READS,
    SESSIONS_LEFT_BEHIND,
    STALE_CONFIGURATION,
];

/// A controller writes a configuration without checking that the epoch has none yet.
pub(super) const CONFIGURATION_OVERWRITTEN: BugInfo = BugInfo {
    name: "configuration-overwritten",
    summary: "a new leader of the controllers writes the next configuration, and does not compare first, although one of \
              its predecessor may be in the log",
    anomaly: "two groups see different owners in one epoch",
    // For the bug to show, a group must have read the first configuration, and the new leader must not have
    // applied it.
    found_in: FoundIn::Sim,
    plan: None,
};

/// A group checks that it owns a shard when a request arrives, and not when its log entry is applied.
pub(super) const FROZEN_SHARD_WRITTEN: BugInfo = BugInfo {
    name: "frozen-shard-written",
    summary: "a command that is in the log behind a new configuration still runs on a shard that has left: the owner is \
              checked when the request arrives, and not when it is applied",
    anomaly: "writes between the snapshot of a shard and the cut-over are acknowledged and lost",
    found_in: FoundIn::Live,
    plan: None,
};

/// A part of a shard counts whatever epoch it is from.
pub(super) const LATE_PART_ACCEPTED: BugInfo = BugInfo {
    name: "late-part-accepted",
    summary: "a move is identified by its shard alone, so a delayed part of an earlier move to the same group counts for \
              the present one",
    anomaly: "a shard that returns to a group has an old state again",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-copies.json")),
};

/// A group enters the next epoch while shards still arrive.
pub(super) const NEXT_EPOCH_TOO_EARLY: BugInfo = BugInfo {
    name: "next-epoch-too-early",
    summary: "a group enters the next epoch before the shards of the present one have arrived; the lab of MIT 6.5840 warns \
              of it: \"process re-configurations one at a time\"",
    anomaly: "a group hands over a shard that it does not have, and the shard is empty",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/cut-between-groups.json")),
};

/// The former owner answers reads until the new one has the shard.
pub(super) const OLD_OWNER_READS: BugInfo = BugInfo {
    name: "old-owner-reads",
    summary: "a group answers reads of a shard until the new owner has confirmed that it has it, so that the shard is \
              never without an owner",
    anomaly: "two owners during a move: reads of the former one miss the writes of the new one",
    found_in: FoundIn::Live,
    plan: None,
};

/// The session table does not move with the shard.
pub(super) const SESSIONS_LEFT_BEHIND: BugInfo = BugInfo {
    name: "sessions-left-behind",
    summary: "the registers of a shard move to the new owner, but not the session table",
    anomaly: "a request that a client repeats at the new owner runs twice",
    found_in: FoundIn::Live,
    plan: None,
};

/// A group accepts any configuration that it receives.
pub(super) const STALE_CONFIGURATION: BugInfo = BugInfo {
    name: "stale-configuration",
    summary: "a group does not compare the epoch of a configuration with its own, so a late answer of a controller takes \
              it back",
    anomaly: "a group is in an earlier epoch again, and serves shards that belong to others",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-copies.json")),
};
