//! A second way for the results of calls, for the time in which the world cannot read its notices.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rashomon_core::{Event, NodeId, Outcome, Reason};
use tokio::sync::Notify;

/// Collects the results of calls while it is open. It holds at most two events for each open call.
#[derive(Debug, Default)]
pub(crate) struct Diversion {
    open: Mutex<Option<Open>>,
    added: Notify,
}

#[derive(Debug)]
struct Open {
    events: VecDeque<Event>,
    ready: Vec<NodeId>,
}

impl Diversion {
    /// Begins with these results, while these nodes are ready.
    pub(crate) fn open(&self, events: VecDeque<Event>, ready: Vec<NodeId>) {
        *self.lock() = Some(Open { events, ready });
    }

    /// Returns the results that were not taken.
    pub(crate) fn close(&self) -> VecDeque<Event> {
        self.lock().take().map_or_default(|open| open.events)
    }

    /// The nodes that were ready when the diversion was opened.
    pub(crate) fn ready(&self) -> Vec<NodeId> {
        self.lock().as_ref().map_or_default(|open| open.ready.clone())
    }

    /// Adds the result of a call. Returns false if the diversion is closed.
    pub(super) fn offer(&self, process: u64, outcome: &Outcome, hidden_error: Option<&Reason>) -> bool {
        let Some(Open { events, .. }) = &mut *self.lock() else { return false };
        events.extend(hidden_error.map(|reason| Event::Retried { process, reason: reason.clone() }));
        events.push_back(Event::Completion { process, outcome: outcome.clone() });
        self.added.notify_one();
        true
    }

    /// Waits for the next result.
    pub(crate) async fn next(&self) -> Event {
        loop {
            if let Some(event) = self.lock().as_mut().and_then(|open| open.events.pop_front()) {
                return event;
            }
            self.added.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
