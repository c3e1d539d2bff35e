//! The transfer of a state from one node to another, in chunks that each fit into a message.
//!
//! Both halves work over a network that loses, repeats and reorders messages. The receiver says after each
//! chunk how many it has, and the sender continues there. The system decides which of its messages carry
//! chunks and confirmations, and when to repeat them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Chunk, Item, Machine, RestoreError};

/// A state in chunks. `Id` identifies it, for example by the last command that it includes. All replicas have
/// equal chunks after that command, so the chunks may come from several nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot<Id, C = Chunk> {
    /// Which state it is.
    pub id: Id,
    /// The state.
    pub chunks: Vec<C>,
}

/// A chunk of a snapshot, as a message carries it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk<Id, C = Chunk> {
    /// The snapshot to which it belongs.
    pub id: Id,
    /// Its position in the snapshot, from 0.
    pub offset: usize,
    /// The number of chunks of the snapshot.
    pub total: usize,
    /// The part of the state.
    pub items: C,
}

impl<Id: Clone> Snapshot<Id> {
    /// The present state of a machine.
    pub fn new(id: Id, machine: &Machine) -> Snapshot<Id> {
        Snapshot { id, chunks: machine.chunks() }
    }

    /// The same state without its session table: a mistake that some seeded bugs make.
    #[must_use]
    pub fn without_sessions(mut self) -> Snapshot<Id> {
        for chunk in &mut self.chunks {
            chunk.retain(|item| !matches!(item, Item::Session { .. } | Item::Sessions(_)));
        }
        self
    }

    /// The state as a machine.
    pub fn restore(&self) -> Result<Machine, RestoreError> {
        Machine::restore(self.chunks.iter().flatten())
    }
}

impl<Id: Clone, C: Clone> Snapshot<Id, C> {
    /// The chunk at an offset, unless the snapshot is shorter.
    pub fn chunk(&self, offset: usize) -> Option<SnapshotChunk<Id, C>> {
        let items = self.chunks.get(offset)?.clone();
        Some(SnapshotChunk { id: self.id.clone(), offset, total: self.chunks.len(), items })
    }
}

/// The sending half: a snapshot on its way to one node.
#[derive(Clone, Debug)]
pub struct SnapshotSender<Id, C = Chunk> {
    snapshot: Arc<Snapshot<Id, C>>,
    /// The chunk that the receiver needs next.
    offset: usize,
}

impl<Id: Clone, C: Clone> SnapshotSender<Id, C> {
    /// A transfer that starts with the first chunk.
    pub fn new(snapshot: Arc<Snapshot<Id, C>>) -> SnapshotSender<Id, C> {
        SnapshotSender { snapshot, offset: 0 }
    }

    /// Which snapshot it sends.
    pub fn id(&self) -> &Id {
        &self.snapshot.id
    }

    /// The chunk to send.
    pub fn chunk(&self) -> Option<SnapshotChunk<Id, C>> {
        self.snapshot.chunk(self.offset)
    }

    /// Continues after the chunks that the receiver says it has. Returns whether to send the next one at
    /// once.
    ///
    /// The next chunk is sent at once only if the receiver has made progress. Otherwise each duplicate answer
    /// would cause a duplicate chunk. Lost chunks are covered by the sender's periodic retransmission.
    pub fn confirm(&mut self, received: usize) -> bool {
        if received >= self.snapshot.chunks.len() {
            return false;
        }
        let progress = received > self.offset;
        self.offset = received;
        progress
    }
}

/// The receiving half: the chunks of one snapshot that have arrived without a gap.
#[derive(Clone, Debug)]
pub struct SnapshotReceiver<Id, C = Chunk> {
    snapshot: Option<Snapshot<Id, C>>,
}

impl<Id, C> Default for SnapshotReceiver<Id, C> {
    fn default() -> SnapshotReceiver<Id, C> {
        SnapshotReceiver { snapshot: None }
    }
}

/// The result of receiving a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received<Id, C = Chunk> {
    /// The chunk was the last one, and completes this snapshot.
    Complete(Snapshot<Id, C>),
    /// The chunk was added. Contains the number of chunks received so far.
    Added(usize),
    /// The chunk was a duplicate or out of order. Contains the number of chunks of its snapshot received so
    /// far.
    Ignored(usize),
}

impl<Id: Clone + PartialEq, C> SnapshotReceiver<Id, C> {
    /// Adds a chunk if it is the next one. The first chunk of another snapshot starts that one.
    pub fn receive(&mut self, chunk: SnapshotChunk<Id, C>) -> Received<Id, C> {
        let SnapshotChunk { id, offset, total, items } = chunk;
        let mut snapshot = match self.snapshot.take() {
            Some(snapshot) if snapshot.id == id => snapshot,
            _ if offset == 0 => Snapshot { id, chunks: Vec::new() },
            other => {
                self.snapshot = other;
                return Received::Ignored(0);
            }
        };
        let next = offset == snapshot.chunks.len();
        if next {
            snapshot.chunks.push(items);
        }
        let received = snapshot.chunks.len();
        if received >= total {
            return Received::Complete(snapshot);
        }
        self.snapshot = Some(snapshot);
        if next { Received::Added(received) } else { Received::Ignored(received) }
    }

    /// The snapshot that is arriving, and the offset of the chunk that it needs next.
    pub fn missing(&self) -> Option<(Id, usize)> {
        self.snapshot.as_ref().map(|snapshot| (snapshot.id.clone(), snapshot.chunks.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Command, Proposal};

    /// A state of several chunks that ends with this value.
    fn snapshot(id: u64) -> Snapshot<u64> {
        let mut machine = Machine::new();
        for value in 0..200 {
            let command = Command::Write { key: format!("{value:0>100}"), value: id as i64 };
            machine.apply(&Proposal { id: None, command });
        }
        Snapshot::new(id, &machine)
    }

    #[test]
    fn a_transfer_survives_lost_and_repeated_messages() {
        let snapshot = snapshot(1);
        let mut sender = SnapshotSender::new(Arc::new(snapshot.clone()));
        let mut incoming = SnapshotReceiver::default();
        for count in 1..snapshot.chunks.len() {
            let chunk = sender.chunk().unwrap();
            assert_eq!(incoming.receive(chunk.clone()), Received::Added(count));
            assert_eq!(incoming.receive(chunk), Received::Ignored(count), "repeated");
            assert!(sender.confirm(count));
            assert!(!sender.confirm(count), "a repeated answer");
        }
        assert_eq!(incoming.receive(sender.chunk().unwrap()), Received::Complete(snapshot));
        assert_eq!(incoming.missing(), None);
    }

    #[test]
    fn a_receiver_that_lost_its_chunks_gets_them_again() {
        let mut sender = SnapshotSender::new(Arc::new(snapshot(1)));
        assert!(sender.confirm(2));
        let mut incoming = SnapshotReceiver::default();
        assert_eq!(incoming.receive(sender.chunk().unwrap()), Received::Ignored(0));
        assert!(!sender.confirm(0), "it is sent when the sender repeats itself");
        assert_eq!(incoming.receive(sender.chunk().unwrap()), Received::Added(1));
    }

    #[test]
    fn the_first_chunk_of_another_snapshot_starts_that_one() {
        let (old, new) = (snapshot(1), snapshot(2));
        let mut incoming = SnapshotReceiver::default();
        incoming.receive(old.chunk(0).unwrap());
        assert_eq!(incoming.receive(new.chunk(1).unwrap()), Received::Ignored(0));
        assert_eq!(incoming.missing(), Some((1, 1)));
        assert_eq!(incoming.receive(new.chunk(0).unwrap()), Received::Added(1));
        assert_eq!(incoming.missing(), Some((2, 1)));
    }
}
