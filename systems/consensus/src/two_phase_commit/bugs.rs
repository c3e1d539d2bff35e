//! The seeded bugs, each of which is one small mistake, and allowed behaviour that looks like a bug and that
//! checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants::doubt_is_short;

/// All seeded bugs.
pub(super) const BUGS: &[BugInfo] = &[
    DECISION_NOT_LOGGED,
    EARLY_LOCK_RELEASE,
    MAJORITY_COMMITS,
    PARTIAL_VISIBILITY,
    RECOVERY_GUESSES_ABORT,
    UNILATERAL_ABORT,
    VOTE_BEFORE_FORCE,
];

/// The coordinator does not persist its decision to commit.
pub(super) const DECISION_NOT_LOGGED: BugInfo = BugInfo {
    name: "decision-not-logged",
    summary: "the coordinator sends the decision to commit without persisting it, so after a crash it presumes that the \
              transaction aborted",
    anomaly: "one participant commits and another aborts the same transaction",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/decision-not-logged.json")),
};

/// A participant releases its locks when it votes.
pub(super) const EARLY_LOCK_RELEASE: BugInfo = BugInfo {
    name: "early-lock-release",
    summary: "a participant releases its locks when it votes, so that others wait less, and not when it learns the \
              decision",
    anomaly: "two transfers start from the same balance, and one of them is lost",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/early-lock-release.json")),
};

/// The coordinator commits with a majority of the votes, including its own.
pub(super) const MAJORITY_COMMITS: BugInfo = BugInfo {
    name: "majority-commits",
    summary: "the coordinator commits once a majority has voted yes, itself included, as if the participants \
              were replicas of the same data",
    anomaly: "a committed transfer is installed in one account only",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/majority-commits.json")),
};

/// Reads take no locks.
pub(super) const PARTIAL_VISIBILITY: BugInfo = BugInfo {
    name: "partial-visibility",
    summary: "reads take no locks, and see the part of a transfer that each participant has installed so far: the \
              fractured reads of stores that commit atomically and read without isolation",
    anomaly: "a read sees a transfer in one account only, and the total is wrong",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/partial-visibility.json")),
};

/// A coordinator that restarts aborts the transactions that it had not finished.
pub(super) const RECOVERY_GUESSES_ABORT: BugInfo = BugInfo {
    name: "recovery-guesses-abort",
    summary: "a coordinator that restarts sends an abort for all transactions that it had not finished, also for those \
              that its log shows as committed",
    anomaly: "one participant commits and another aborts the same transaction",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/recovery-guesses-abort.json")),
};

/// A blocked participant aborts without the decision.
pub(super) const UNILATERAL_ABORT: BugInfo = BugInfo {
    name: "unilateral-abort",
    summary: "a participant that voted yes and gets no decision aborts on its own, as operators do with XA transactions \
              in doubt: a heuristic decision",
    anomaly: "one participant commits and another aborts the same transaction",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/unilateral-abort.json")),
};

/// A participant votes before its part is on disk: two lines are swapped.
pub(super) const VOTE_BEFORE_FORCE: BugInfo = BugInfo {
    name: "vote-before-force",
    summary: "a participant votes yes before its part is on disk, so it cannot keep that promise after a power failure",
    anomaly: "a committed transfer is installed in one account only",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/vote-before-force.json")),
};

/// Allowed behaviour that looks like a bug.
pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "blocking",
    summary: "a participant that voted yes and cannot learn the decision keeps its locks until it can, and transactions \
              that need them abort; that is allowed, and no protocol can always avoid it",
    plan: Some(include_str!("plans/blocking.json")),
    violates: || doubt_is_short().erased(),
}];
