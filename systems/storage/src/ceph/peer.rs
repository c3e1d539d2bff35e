//! The stream of changes from a primary to one replica. They arrive once and in order, one batch at a time.

use std::collections::VecDeque;

use rashomon_core::NodeId;

use super::osd::Group;
use super::protocol::{Body, Change, Cx, Progress};
use super::store::batch;

/// A backfill pauses while the queue holds this many changes.
const MAX_BACKLOG: usize = 256;

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) osd: NodeId,
    /// What it has last acknowledged.
    pub(super) progress: Progress,
    /// The number of changes that the replica has stored. `queue` holds the following ones.
    stored: usize,
    pub(super) queue: VecDeque<Change>,
    /// The number of ticks since the batch in flight was sent.
    in_flight: Option<u32>,
    /// The rest of its backfill. It enters the queue bit by bit, so that writes do not wait for it.
    pub(super) backfill: VecDeque<Change>,
}

impl Peer {
    pub(super) fn new(osd: NodeId, queue: Vec<Change>, backfill: Vec<Change>) -> Peer {
        let (queue, backfill) = (queue.into(), backfill.into());
        Peer { osd, progress: Progress::default(), stored: 0, queue, in_flight: None, backfill }
    }

    pub(super) fn flush(&mut self, group: &Group<'_>, cx: &mut Cx<'_>) {
        if self.in_flight.is_none() && !self.queue.is_empty() {
            self.in_flight = Some(0);
            let (offset, changes) = (self.stored, batch(&self.queue, cx));
            group.send(self.osd, Body::Replicate { offset, changes, lease_bound: *group.lease_bound }, cx);
        }
    }

    pub(super) fn on_stored(&mut self, count: usize, progress: Progress) {
        if count > self.stored {
            self.queue.drain(..count - self.stored);
            (self.stored, self.progress, self.in_flight) = (count, progress, None);
        }
    }

    /// Counts a batch as lost after a whole tick.
    pub(super) fn tick(&mut self) {
        self.in_flight = self.in_flight.map(|ticks| ticks + 1).filter(|ticks| *ticks < 2);
    }

    /// Queues the next part of the backfill, sized so that it finishes in `ticks` ticks. Does nothing if the
    /// replica is behind.
    pub(super) fn continue_backfill(&mut self, ticks: u32) {
        if self.queue.iter().take(MAX_BACKLOG).map(Change::weight).sum::<usize>() < MAX_BACKLOG {
            self.queue.extend(self.backfill.drain(..self.backfill.len() / ticks.max(1) as usize));
        }
    }
}
