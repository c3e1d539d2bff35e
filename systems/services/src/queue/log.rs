//! The log of a partition: records with the epochs of the leaders that appended them.

use rashomon_kit::{SharedList, SharedMap};
use serde::{Deserialize, Serialize};

use super::protocol::{End, Entry, LeaderEpoch, Offset, Origin, Payload, ProducerId};

/// Maximum number of bytes of records in a message.
const MAX_BYTES: usize = 6 << 10;
/// Maximum number of bytes that a client may put into a record: Kafka's `max.message.bytes`. The longest name
/// of a producer still fits beside it.
const MAX_PAYLOAD: usize = 4 << 10;

fn bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(usize::MAX, |json| json.len())
}

/// Whether this is too much for one record.
pub(super) fn is_too_large(payload: &Payload) -> bool {
    bytes(payload) > MAX_PAYLOAD
}

/// A log. Epochs never fall along it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Log {
    entries: SharedList<Entry>,
    /// The offsets of each producer's records. The last one shows whether a request is repeated (KIP-98).
    producers: SharedMap<ProducerId, SharedList<Offset>>,
    /// The offset and the message of each key's records.
    messages: SharedMap<String, SharedList<(Offset, i64)>>,
}

impl Log {
    /// Where it ends.
    pub(super) fn end(&self) -> End {
        let epoch = self.entries.last().map_or_default(|entry| entry.epoch);
        End { epoch, offset: Offset(self.entries.len() as u64) }
    }

    /// Where the records of this epoch end, or those of the latest epoch before it if there are none: the
    /// answer to KIP-101's `OffsetsForLeaderEpoch`, as KIP-279 corrected it.
    pub(super) fn end_of(&self, epoch: LeaderEpoch) -> End {
        let count = self.entries.partition_point(|entry| entry.epoch <= epoch);
        self.end_at(Offset(count as u64))
    }

    /// The end of the log if it had only the records before `to`.
    pub(super) fn end_at(&self, to: Offset) -> End {
        let before = self.range(Offset(to.0.saturating_sub(1)), to).next();
        End { epoch: before.map_or_default(|(_, entry)| entry.epoch), offset: to }
    }

    /// The records from one offset up to another, with their offsets.
    pub(super) fn range(&self, from: Offset, to: Offset) -> impl Iterator<Item = (Offset, &Entry)> {
        let end = (to.0 as usize).min(self.entries.len());
        let start = usize::try_from(from.0).unwrap_or(usize::MAX).min(end);
        (start as u64..).map(Offset).zip(self.entries.range(start..end))
    }

    /// The messages of a key from one offset up to another, with their offsets.
    pub(super) fn messages(
        &self,
        key: &str,
        from: Offset,
        to: Offset,
    ) -> impl Iterator<Item = (Offset, i64)> {
        self.messages.get(key).into_iter().flat_map(move |messages| {
            let position = |limit| messages.partition_point(|(offset, _)| *offset < limit);
            messages.range(position(from)..position(to)).copied()
        })
    }

    /// As many records from `from` on as fit into a message.
    pub(super) fn batch(&self, from: Offset, most: usize) -> Vec<Entry> {
        let mut left = MAX_BYTES;
        let entries = self.range(from, self.end().offset).map(|(_, entry)| entry);
        let fitting = entries.take_while(|entry| {
            let fits = left.checked_sub(bytes(entry));
            left = fits.unwrap_or(0);
            fits.is_some()
        });
        fitting.take(most).cloned().collect()
    }

    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let offset = self.end().offset;
            if let Some(origin) = &entry.origin {
                self.producers.get_or_default(&origin.producer).push(offset);
            }
            if let Payload::Message { key, msg } = &entry.payload {
                self.messages.get_or_default(key).push((offset, *msg));
            }
            self.entries.push(entry);
        }
    }

    /// Removes the records from `to` on.
    pub(super) fn truncate(&mut self, to: Offset) {
        let kept = (to.0 as usize).min(self.entries.len());
        for entry in self.entries.range(kept..usize::MAX) {
            if let Some(origin) = &entry.origin {
                self.producers.get_or_default(&origin.producer).pop();
            }
            if let Payload::Message { key, .. } = &entry.payload {
                self.messages.get_or_default(key).pop();
            }
        }
        self.entries.truncate(kept);
    }

    /// The requests of a producer with the offsets of their records, the latest first.
    fn requests_of(&self, producer: &ProducerId) -> impl Iterator<Item = (&Origin, Offset)> {
        let offsets =
            self.producers.get(producer).into_iter().flat_map(|offsets| offsets.range(0..usize::MAX).rev());
        offsets.filter_map(|offset| Some((self.entries[offset.0 as usize].origin.as_ref()?, *offset)))
    }

    /// The last request of the producer, and the offset of its record.
    pub(super) fn last_of(&self, producer: &ProducerId) -> Option<(&Origin, Offset)> {
        self.requests_of(producer).next()
    }

    /// Whether the log has a record of this request.
    pub(super) fn has(&self, origin: &Origin) -> bool {
        self.requests_of(&origin.producer).any(|(other, _)| other == origin)
    }

    /// The offset of each producer's last record.
    pub(super) fn last_offsets(&self) -> impl Iterator<Item = (&ProducerId, Offset)> {
        self.producers.iter().filter_map(|(producer, offsets)| Some((producer, *offsets.last()?)))
    }
}
