//! Whether polls and commits have any effect.
//!
//! Each reply may be stale, so these rules apply only if no reply ever shows an effect, up to the final reads
//! of a run without faults.

use rashomon_core::Kind;

use super::transactions::Transactions;
use crate::recorder::Findings;

/// Reports an acknowledged commit if no `assign` has ever returned an offset.
pub(super) fn check_commits(transactions: &Transactions, findings: &mut Findings) {
    let Some(assign) = transactions.final_assign else { return };
    // The offset 0 also stands for no commit, and a later commit may go back to it.
    let lasting = transactions.last_commits.iter().find(|(key, (commit, end))| {
        *end < assign && transactions.zero_commits.get(key).is_none_or(|zero| zero < commit)
    });
    if let Some((_, &(commit, _))) = lasting
        && transactions.listed.iter().all(|(_, offset, ..)| *offset == 0)
    {
        findings.report("lost-commit", &[commit, assign], || {
            format!(
                "a commit (op {commit}) was acknowledged, but no committed offset was ever listed, not even \
                 at the end (op {assign})"
            )
        });
    }
}

/// Reports an acknowledged message if no poll has ever returned a message.
pub(super) fn check_polls(transactions: &Transactions, findings: &mut Findings) {
    let Some(assign) = transactions.final_assign else { return };
    if (0..transactions.list.len()).any(|number| !transactions.polls(number).is_empty()) {
        return;
    }
    let mut succeeded = transactions.list.iter().enumerate().filter(|(_, one)| one.outcome == Kind::Ok);
    let send = succeeded.find(|(number, _)| !transactions.sends(*number).is_empty());
    let poll = succeeded.rfind(|(number, _)| transactions.sends(*number).is_empty());
    if let (Some((_, send)), Some((_, poll))) = (send, poll)
        && u64::from(send.end) < assign
        && assign < u64::from(poll.call)
    {
        findings.report("lost-write", &[send.call.into(), poll.call.into()], || {
            format!(
                "a send (op {}) was acknowledged, but no poll ever returned a message, not even at the end \
                 (op {})",
                send.call, poll.call
            )
        });
    }
}
