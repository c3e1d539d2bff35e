//! Repeats `crash during catch-up` with longer absences, until the follower does something new.
//!
//! Most systems send a snapshot only to a follower that has missed thousands of writes. A snapshot shows as a
//! [unique file operation](crate::states::RarePoints::has_unique_operation).
//!
//! The follower misses 2,000 writes, and then 8,000 and 32,000; etcd needs more than 5,000. A repetition
//! takes at most a third of the remaining budget, and ends early if writes are too slow.

use std::time::Duration;

use rashomon_core::Time;

use super::Checklist;
use crate::crashes::CrashSearch;
use crate::patterns::SHORT_ABSENCE;
use crate::states::RareState;
use crate::trials::Trial;

/// Raft libraries commonly keep 5,000 or about 10,000 entries for their followers.
const MAX_WRITES: u32 = 32_000;
/// The bounds for the timeout of a long absence.
const MIN_ABSENCE: Duration = Duration::from_secs(30);
const MAX_ABSENCE: Duration = Duration::from_mins(2);

impl Checklist {
    /// Returns the trial of catch-up, if it has just ended and is worth repeating.
    pub(super) fn repeat_catch_up(&mut self, now: Time, crashes: &CrashSearch) -> Option<Trial> {
        let is_new = crashes.rare.has_unique_operation?;
        // A new operation gets one more trial, with crashes at its points. If it does not recur there, the
        // absence was not its cause.
        let was_new = std::mem::replace(&mut self.was_catch_up_new, is_new);
        let count = self.patterns.absence.0 * if is_new { 1 } else { 4 };
        // The other trials keep most of the budget.
        let limit = MAX_ABSENCE.min(self.budget_end.since(now) / 3).min(self.left(now) * 2 / 3);
        if is_new && was_new || count > MAX_WRITES || limit < MIN_ABSENCE {
            return None;
        }
        if count > SHORT_ABSENCE.0 {
            self.patterns.absence = (count, limit);
        }
        Some(Trial::CrashDuring(RareState::CatchUp))
    }
}
