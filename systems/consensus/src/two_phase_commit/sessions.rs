//! The latest request of each session, so that a repeated request is not executed again.
//!
//! A client repeats a request under the same name until it receives an answer, and only then sends the next
//! one. The log shows which requests committed. A request whose transaction was undecided in a crash is
//! aborted for good, so a repetition may start a new transaction.

use std::collections::BTreeMap;

use rashomon_core::rpc::{RequestId, RpcError};

use super::protocol::TransactionId;

/// What is known of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RequestState {
    New,
    Undecided(TransactionId),
    Committed,
    Aborted(RpcError),
    /// The session has sent a later request, so no client waits for this one.
    Past,
}

/// What is known of each session. Sessions never expire; a test run creates a limited number of them.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    /// The sequence number and state of its latest request.
    latest: BTreeMap<u64, (u64, RequestState)>,
    /// The sequence number of its latest request that committed. A late copy of that one can arrive after a
    /// restart, when the requests that followed are forgotten.
    committed: BTreeMap<u64, u64>,
}

impl Sessions {
    pub(super) fn get(&self, id: RequestId) -> RequestState {
        match self.latest.get(&id.session) {
            Some((latest, state)) if *latest == id.sequence => state.clone(),
            Some((latest, _)) if *latest > id.sequence => RequestState::Past,
            Some(_) | None => RequestState::New,
        }
    }

    /// Sets the state of a request, unless the session has sent a later one.
    pub(super) fn set(&mut self, id: RequestId, state: RequestState) {
        if state == RequestState::Committed {
            let committed = self.committed.entry(id.session).or_default();
            *committed = id.sequence.max(*committed);
        }
        if self.get(id) != RequestState::Past {
            self.latest.insert(id.session, (id.sequence, state));
        }
    }

    /// The transactions for which a repeated request would wait.
    pub(super) fn undecided(&self) -> impl Iterator<Item = &TransactionId> {
        self.latest.values().filter_map(|(_, state)| match state {
            RequestState::Undecided(transaction) => Some(transaction),
            _ => None,
        })
    }

    /// The latest requests that committed.
    pub(super) fn committed(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.committed.iter().map(|(session, sequence)| RequestId { session: *session, sequence: *sequence })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_known_until_the_next() {
        let id = |sequence| RequestId { session: 1, sequence };
        let undecided = RequestState::Undecided(TransactionId { epoch: 2, number: 1 });
        let mut sessions = Sessions::default();
        assert_eq!(sessions.get(id(5)), RequestState::New);
        sessions.set(id(5), RequestState::Committed);
        assert_eq!(sessions.committed().collect::<Vec<_>>(), [id(5)]);
        sessions.set(id(6), undecided.clone());
        assert_eq!(sessions.get(id(5)), RequestState::Past);
        assert_eq!(sessions.get(id(6)), undecided);
        assert_eq!(sessions.committed().collect::<Vec<_>>(), [id(5)], "a checkpoint must keep it");
        sessions.set(id(5), RequestState::Committed);
        assert_eq!(sessions.get(id(6)), undecided, "an earlier request does not replace a later one");
        assert_eq!(sessions.get(id(7)), RequestState::New);
    }
}
