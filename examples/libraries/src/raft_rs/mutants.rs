//! Mistakes that a user of raft-rs can make. A test enables one with `.bug(NAME)`.

use rashomon::core::BugInfo;

pub const SEND_BEFORE_PERSIST: BugInfo =
    mutant("send-before-persist", "sends `persisted_messages` before the write");
pub const FORGET_VOTE: BugInfo = mutant("forget-vote", "restores the term but not the vote");
pub const LOCAL_READ: BugInfo = mutant("local-read", "the leader reads without a read index");
pub const REPLY_BY_INDEX: BugInfo =
    mutant("reply-by-index", "finds the waiting client by the index of an entry");
pub const FORWARD: BugInfo = mutant("forward", "followers forward proposals, and nothing removes duplicates");
pub const NO_REPORT_SNAPSHOT: BugInfo = mutant("no-report-snapshot", "never calls `report_snapshot`");

pub const ALL: &[BugInfo] =
    &[SEND_BEFORE_PERSIST, FORGET_VOTE, LOCAL_READ, REPLY_BY_INDEX, FORWARD, NO_REPORT_SNAPSHOT];

const fn mutant(name: &'static str, summary: &'static str) -> BugInfo {
    BugInfo { name, summary, anomaly: "any", ..BugInfo::DEFAULT }
}
