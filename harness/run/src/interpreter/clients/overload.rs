//! Notices when a program does not serve because of a mix. Our own load must not convict it.

use rashomon_core::{ReasonKind, Time};
use rashomon_verdict::thresholds::SHORT_WINDOW;

use super::Completed;

/// Lasts from a refusal or a timeout in a random mix until the program serves again.
#[derive(Default)]
pub(crate) struct Overload {
    since: Option<Time>,
    /// Whether its latest error was a refusal. A request that hangs for good is a bug under any load.
    is_refusing: bool,
    /// The number of successes since that error.
    successes: u64,
}

impl Overload {
    pub(super) fn begin(&mut self, now: Time) {
        self.since.get_or_insert(now);
    }

    pub(super) fn observe(&mut self, completed: &Completed) {
        if completed.result_without_retries().is_error() {
            self.is_refusing = completed.first_failure().is_some_and(ReasonKind::is_refusal);
            self.successes = 0;
            return;
        }
        self.successes += 1;
        if self.successes >= SHORT_WINDOW {
            self.since = None;
        }
    }

    /// Whether the program may still suffer from a mix.
    pub(crate) fn lasts(&self) -> bool {
        self.since.is_some()
    }

    /// Since when the program has refused requests after a mix, if it still does.
    pub(crate) fn refusing_since(&self) -> Option<Time> {
        self.since.filter(|_| self.is_refusing)
    }
}
