//! Tracks the latest change that each client has seen, for stores whose nodes may lag.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The number of the last change that each client has seen, by its `session`. The clients of all nodes share
/// it: a client that asks another node must not go back in time.
#[derive(Clone, Debug, Default)]
pub struct LastSeen(Arc<Mutex<BTreeMap<u64, i64>>>);

impl LastSeen {
    /// Records the last change that a node had applied when it answered a client. Returns false if the client
    /// has seen a later one before.
    pub(crate) fn note(&self, session: u64, change: i64) -> bool {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let last = all.entry(session).or_default();
        let is_new = change >= *last;
        *last = change.max(*last);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_notices_a_node_that_is_behind() {
        let first = LastSeen::default();
        let second = first.clone();
        assert!(first.note(1, 7) && second.note(1, 7) && second.note(2, 3));
        assert!(!second.note(1, 6) && !first.note(1, 6));
    }
}
