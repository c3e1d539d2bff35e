//! The seeded bugs: each is one small mistake that a real implementation made, and nothing else.

use rashomon_core::{BugInfo, FoundIn};

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    ACCEPTS_COUNTED_ACROSS_BALLOTS,
    BALLOT_REUSED,
    DISCARDED_TAKEN_FOR_EMPTY,
    HIGHEST_NOT_ADOPTED,
    PROMISE_FORGOTTEN,
    QUORUM_OF_HALF,
];

/// A learner counts acceptors without looking at the ballots in which they accepted.
pub(super) const ACCEPTS_COUNTED_ACROSS_BALLOTS: BugInfo = BugInfo {
    name: "accepts-counted-across-ballots",
    summary: "a learner counts acceptors for each slot, and does not look at the ballots in which they accepted",
    anomaly: "a value that no quorum accepted is taken for chosen",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/accepts-counted-across-ballots.json")),
};

/// A proposer that restarts uses the ballot on its disk again.
pub(super) const BALLOT_REUSED: BugInfo = BugInfo {
    name: "ballot-reused",
    summary: "a proposer that restarts finds a ballot of its own on its disk and continues with it, although it has \
              forgotten what it proposed there",
    anomaly: "two values are proposed for one slot in one ballot",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/ballot-reused.json")),
};

/// A new leader mistakes slots that an acceptor has discarded for empty slots.
pub(super) const DISCARDED_TAKEN_FOR_EMPTY: BugInfo = BugInfo {
    name: "discarded-taken-for-empty",
    summary: "a new leader that lags behind takes slots that an acceptor has discarded for slots in which nothing was \
              accepted, and fills them again: the papers leave this out when they say that logs are truncated",
    anomaly: "a chosen value is replaced by another",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/discarded-taken-for-empty.json")),
};

/// Of several accepted values, a new leader takes the first that it receives: a comparison is missing.
pub(super) const HIGHEST_NOT_ADOPTED: BugInfo = BugInfo {
    name: "highest-not-adopted",
    summary: "of the values that acceptors report for a slot, a new leader takes the first and not that of the highest \
              ballot: half of P2c",
    anomaly: "a chosen value is replaced by another",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/highest-not-adopted.json")),
};

/// A promise is not persisted.
pub(super) const PROMISE_FORGOTTEN: BugInfo = BugInfo {
    name: "promise-forgotten",
    summary: "the promise of an acceptor is only in memory, so after a restart it has only what it accepted last",
    anomaly: "a promise goes back; a value is accepted below it",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/promise-forgotten.json")),
};

/// A quorum is half of the nodes: a `+ 1` is missing.
pub(super) const QUORUM_OF_HALF: BugInfo = BugInfo {
    name: "quorum-of-half",
    summary: "a quorum is n/2 nodes instead of n/2 + 1, so two of five decide, and two others as well",
    anomaly: "two values are chosen for one slot",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/quorum-of-half.json")),
};
