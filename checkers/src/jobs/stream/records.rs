//! The records that clients have sent, and the entries of the output that belong to each.

use std::collections::BTreeMap;

use rashomon_core::Kind;
use rashomon_core::history::Pair;
use rustc_hash::FxHashMap;

use super::reads::{Entry, Sighting};
use crate::findings::Findings;
use crate::jobs::{Span, report};
use crate::sort::OrderBy;

/// The length of a window in event time.
const WINDOW: u64 = 100;

/// A record that was not refused.
pub(super) struct Record {
    pub(super) id: u64,
    /// The input partition of the record. If `None`, the record's order in the input is unknown.
    pub(super) partition: Option<u64>,
    pub(super) key: u64,
    pub(super) time: u64,
    pub(super) emit: Span,
    pub(super) is_acknowledged: bool,
    pub(super) count: Option<Sighting>,
    /// The first output entry that put the record into a window, or reported it as late.
    pub(super) place: Option<Sighting>,
    /// The first read that showed this record or a later record of its partition.
    processed: Option<Span>,
}

impl Record {
    pub(super) fn window_end(&self) -> u64 {
        (self.time - self.time % WINDOW).saturating_add(WINDOW)
    }

    pub(super) fn number(&self) -> Option<u64> {
        if let Entry::Count { count, .. } = self.count?.entry { Some(count) } else { None }
    }

    pub(super) fn is_late(&self) -> bool {
        self.place.is_some_and(|place| place.entry == Entry::Late)
    }

    /// The first read that showed this record anywhere in the output.
    pub(super) fn seen(&self) -> Option<Span> {
        [self.count, self.place]
            .into_iter()
            .flatten()
            .map(|sighting| sighting.read)
            .min_by_key(|read| read.ended)
    }

    /// The partition of the record, if it was acknowledged. Only then are records that were sent later known
    /// to follow it.
    pub(super) fn appended_to(&self) -> Option<u64> {
        self.partition.filter(|_| self.is_acknowledged)
    }
}

/// The records of each key, in the order in which they were sent.
pub(super) type ByKey<'r> = BTreeMap<u64, Vec<&'r Record>>;

#[derive(Default)]
pub(super) struct Records {
    pub(super) list: Vec<Record>,
    positions: FxHashMap<u64, usize>,
    /// A refused `emit` for each id that has one.
    pub(super) refused: FxHashMap<u64, Span>,
}

impl Records {
    /// Adds the record of an `emit`. Returns `None` if the record is malformed, or reuses the id of another
    /// record that was not refused.
    pub(super) fn add(&mut self, pair: &Pair<'_>) -> Option<()> {
        let [id, partition, key, time] =
            ["id", "partition", "key", "time"].map(|field| pair.invoke.value[field].as_u64());
        let (id, emit, is_acknowledged) = (id?, Span::of(pair), pair.outcome() == Kind::Ok);
        if pair.outcome() == Kind::Fail {
            self.refused.insert(id, emit);
            return Some(());
        }
        self.list.push(Record {
            id,
            partition,
            key: key?,
            time: time?,
            emit,
            is_acknowledged,
            count: None,
            place: None,
            processed: None,
        });
        self.positions.insert(id, self.list.len() - 1).is_none().then_some(())
    }

    pub(super) fn get(&self, id: u64) -> Option<&Record> {
        self.positions.get(&id).map(|position| &self.list[*position])
    }

    /// Assigns each entry of the output to its record, and reports those that do not fit.
    pub(super) fn match_output(&mut self, sightings: &[Sighting], findings: &mut Findings) {
        for sighting @ Sighting { id, entry, read } in sightings.iter().copied() {
            let mut wrong = |name, emit: Option<Span>, reason: &str| {
                let ops: Vec<Span> = emit.into_iter().chain([read]).collect();
                report(findings, name, &ops, || format!("record {id} is {entry}, but {reason}"));
            };
            let record = self.positions.get(&id).map(|position| &mut self.list[*position]);
            let Some(record) = record.filter(|record| !read.precedes(record.emit)) else {
                let refused = self.refused.get(&id).copied();
                wrong("phantom", refused, refused.map_or("no client had sent it", |_| "it was refused"));
                continue;
            };
            match entry {
                Entry::Count { key, .. } | Entry::Window { key, .. } if key != record.key => {
                    wrong("phantom", Some(record.emit), &format!("its key is {}", record.key));
                }
                Entry::Window { end, .. } if end != record.window_end() => {
                    wrong("wrong-window", Some(record.emit), &format!("its time is {}", record.time));
                }
                _ => {}
            }
            *(if entry.is_count() { &mut record.count } else { &mut record.place }) = Some(sighting);
        }
    }

    /// Computes `processed` for each record. Call after `match_output`.
    pub(super) fn propagate_reads(&mut self) {
        let earlier = |one: Option<Span>, other: Option<Span>| {
            one.into_iter().chain(other).min_by_key(|read| read.ended)
        };
        let mut events = Vec::new();
        for (position, record) in self.list.iter().enumerate() {
            events.extend([(record.emit.invoked, position), (record.emit.ended, position)]);
        }
        events.sort_unstable();
        // For each partition, the first read that showed a record that was sent after the current event.
        let mut later: FxHashMap<Option<u64>, Option<Span>> = FxHashMap::default();
        for (event, position) in events.into_iter().rev() {
            let record = &mut self.list[position];
            let first = later.entry(record.partition).or_default();
            if event == record.emit.invoked {
                *first = earlier(*first, record.seen());
            } else {
                record.processed = earlier(record.appended_to().and(*first), record.seen());
            }
        }
    }

    pub(super) fn in_order(&self) -> Vec<&Record> {
        let mut records: Vec<&Record> = self.list.iter().collect();
        records.order_by(|record| record.emit.invoked);
        records
    }

    pub(super) fn by_key(&self) -> ByKey<'_> {
        let mut by_key = ByKey::new();
        for record in self.in_order() {
            by_key.entry(record.key).or_default().push(record);
        }
        by_key
    }

    pub(super) fn bytes(&self) -> usize {
        // The checks sort references to the records in several ways.
        self.list.len() * (size_of::<Record>() + 64)
            + 24 * (self.positions.capacity() + self.refused.capacity())
    }
}

/// Summarizes a set of records by its earliest members, to test whether any of them precedes another record.
#[derive(Default)]
pub(super) struct Earliest<'r> {
    /// The record that was first known to be processed, with the read that proves it.
    processed: Option<(&'r Record, Span)>,
    /// The first acknowledged record of each partition.
    appended: FxHashMap<u64, &'r Record>,
}

impl<'r> Earliest<'r> {
    pub(super) fn add(&mut self, record: &'r Record) {
        let processed = record.processed.map(|read| (record, read));
        self.processed = self.processed.into_iter().chain(processed).min_by_key(|(_, read)| read.ended);
        if let Some(partition) = record.appended_to() {
            let first = self.appended.entry(partition).or_insert(record);
            if record.emit.ended < first.emit.ended {
                *first = record;
            }
        }
    }

    /// One of these records that precedes `other`, and the operation that proves it.
    pub(super) fn preceding(&self, other: &Record) -> Option<(&'r Record, Span)> {
        let appended = other.partition.and_then(|partition| self.appended.get(&partition));
        let appended = appended.map(|record| (*record, record.emit));
        appended.into_iter().chain(self.processed).find(|(_, proof)| proof.precedes(other.emit))
    }
}
