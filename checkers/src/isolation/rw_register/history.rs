//! The writes and reads of a history of registers.

use rashomon_core::Kind;
use rustc_hash::{FxHashMap, FxHashSet};

use super::check::check;
#[cfg(test)]
use crate::isolation::accesses::TransactionEvent;
use crate::isolation::accesses::{Access, Accesses, CheckFn, Objects, Write};
use crate::isolation::anomalies::{InternalAnomaly, InternalKind};
#[cfg(test)]
use crate::isolation::micro_ops::MicroOpBuffer;
use crate::isolation::micro_ops::{Argument, MicroOp, MicroOps, ObjectKind, Verb};
use crate::isolation::transactions::Transactions;

/// A read of a value that the transaction did not write itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Read {
    pub(super) key: u32,
    pub(super) source: Source,
}

/// The source of a value that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The read returned nothing: the initial state, before the first write.
    Initial,
    /// The write with this number.
    Write(u32),
    /// No transaction wrote this value.
    Unwritten(u32),
}

/// All writes to registers, and the reads that contradict their own transactions.
///
/// A write is stored as its value, and a read as the number of the write that it returned. A read is not
/// stored if it repeats the transaction's previous read or write of the key.
#[derive(Debug, Default)]
pub(in crate::isolation) struct RegisterWrites {
    /// The transaction of each write.
    writers: Vec<u32>,
    /// For each write whether it is the last of its transaction to its key. Known after the last event.
    is_final: Vec<bool>,
    /// The `(transaction, key)` pairs of transactions with more than `MANY_WRITES` writes. Some histories
    /// begin with a transaction that writes all keys.
    keys_of_large: FxHashSet<(u32, u32)>,
    /// The number of each write, by key and value.
    numbers: FxHashMap<(u32, u32), u32>,
    pub(super) internal_anomalies: Vec<InternalAnomaly>,
    /// The transaction, key and value of each stored read that follows the transaction's own write to the
    /// key.
    pub(super) reads_after_writes: FxHashSet<(u32, u32, u32)>,
}

/// Transactions with more writes than this use a hash set instead of a linear search.
const MANY_WRITES: usize = 32;

/// Sentinel for a read of the initial state.
const INITIAL: u32 = u32::MAX;
/// A read of a value whose write was not invoked yet is stored as `UNWRITTEN | value`.
const UNWRITTEN: u32 = 1 << 31;

impl Objects for RegisterWrites {
    const KIND: ObjectKind = ObjectKind::Register;
    const CHECK: CheckFn<RegisterWrites> = check;
    // The dependency graph takes about as much memory as the accesses.
    const MEMORY_FACTOR: usize = 2;

    fn write(&mut self, Write { number, transaction, key, value }: Write) -> (u32, bool) {
        self.writers.push(transaction);
        (value, self.numbers.insert((key, value), number).is_none())
    }

    fn read(
        &mut self,
        transaction: u32,
        micro_ops: MicroOps<'_>,
        index: usize,
        _writes: &mut [Access],
    ) -> Option<u32> {
        let value_of = |micro_op: &MicroOp| match micro_op.argument {
            Argument::Value(value) => Some(value),
            Argument::Nothing | Argument::List(..) => None,
        };
        let read = micro_ops.list[index];
        let (key, value) = (read.key, value_of(&read));
        let (before, later) = (&micro_ops.list[..index], &micro_ops.list[index + 1..]);
        let mut add_anomaly = |kind| {
            let (micro_op, read) = (index as u32, value.into_iter().collect());
            self.internal_anomalies.push(InternalAnomaly { transaction, key, micro_op, read, kind });
        };
        let writes_value = |other: &MicroOp| {
            other.verb == Verb::Write && other.key == key && other.argument == read.argument
        };
        if let Some(value) = value.filter(|_| later.iter().any(writes_value)) {
            add_anomaly(InternalKind::Future(value));
        }
        let previous = before.iter().rfind(|other| other.key == key).map(value_of);
        if previous == Some(value) {
            return None;
        }
        if let Some(previous) = previous {
            let expected = previous.into_iter().collect();
            add_anomaly(InternalKind::Inconsistent { expected, is_whole: true });
        }
        let Some(value) = value else { return Some(INITIAL) };
        let is_write = |other: &MicroOp| other.key == key && other.verb == Verb::Write;
        if previous.is_some()
            && before.iter().position(is_write).is_some_and(|first| !before[..first].contains(&read))
        {
            self.reads_after_writes.insert((transaction, key, value));
        }
        Some(self.numbers.get(&(key, value)).map_or(UNWRITTEN | value, |number| *number))
    }

    fn bytes(&self, writes: usize) -> usize {
        writes * 4
            + self.numbers.capacity() * 16
            + self.internal_anomalies.capacity() * size_of::<InternalAnomaly>()
    }
}

/// All writes and reads of a history.
pub(super) type RegisterAccesses = Accesses<RegisterWrites>;

impl RegisterAccesses {
    /// Call after the last event. Resolves reads of values that were unwritten at the time. Removes all data
    /// of keys with duplicate values; the remaining keys cause no false positives.
    pub(super) fn finish(&mut self) {
        let Accesses { objects, writes, reads, keys: next_key, ambiguous_keys: keys, .. } = self;
        let numbers = std::mem::take(&mut objects.numbers);
        for Access { key, version } in reads.all.iter_mut().filter(|read| read.version & UNWRITTEN != 0) {
            if let Some(number) = numbers.get(&(*key, *version & !UNWRITTEN)) {
                *version = *number;
            }
        }
        if !keys.is_empty() {
            reads.remove(keys);
            objects.internal_anomalies.retain(|anomaly| !keys.contains(&anomaly.key));
            // Reads refer to writes by number, so keep each write and move it to a fresh key.
            for write in writes.all.iter_mut().filter(|write| keys.contains(&write.key)) {
                (write.key, *next_key) = (*next_key, *next_key + 1);
            }
        }
        // For each key the transaction that writes it next.
        let mut next_writers = vec![u32::MAX; *next_key as usize];
        objects.is_final = vec![false; writes.all.len()];
        for (number, write) in writes.all.iter().enumerate().rev() {
            let writer = objects.writers[number];
            objects.is_final[number] =
                std::mem::replace(&mut next_writers[write.key as usize], writer) != writer;
            if writes.of(writer).len() > MANY_WRITES {
                objects.keys_of_large.insert((writer, write.key));
            }
        }
    }

    /// The write with this number.
    pub(super) fn write(&self, number: u32) -> Write {
        let Access { key, version: value } = self.writes.all[number as usize];
        Write { number, transaction: self.objects.writers[number as usize], key, value }
    }

    pub(super) fn writes_of(&self, transaction: u32) -> impl DoubleEndedIterator<Item = Write> {
        self.writes.range(transaction).map(|number| self.write(number as u32))
    }

    /// Whether a transaction writes a key.
    pub(super) fn writes_to(&self, transaction: u32, key: u32) -> bool {
        let writes = self.writes.of(transaction);
        if writes.len() > MANY_WRITES {
            return self.objects.keys_of_large.contains(&(transaction, key));
        }
        writes.iter().any(|write| write.key == key)
    }

    /// The last write of a transaction to each key. Only these may be visible to others.
    pub(super) fn final_writes_of(&self, transaction: u32) -> impl DoubleEndedIterator<Item = Write> {
        self.writes_of(transaction).filter(|write| self.is_final(write.number))
    }

    /// Whether a write is the last of its transaction to its key.
    pub(super) fn is_final(&self, write: u32) -> bool {
        self.objects.is_final[write as usize]
    }

    pub(super) fn reads_of(&self, transaction: u32) -> impl Iterator<Item = Read> + Clone {
        self.reads.of(transaction).iter().map(|Access { key, version }| Read {
            key: *key,
            source: match *version {
                INITIAL => Source::Initial,
                unwritten if unwritten & UNWRITTEN != 0 => Source::Unwritten(unwritten & !UNWRITTEN),
                write => Source::Write(write),
            },
        })
    }

    /// The transaction that wrote the value of a read.
    pub(super) fn writer(&self, read: Read) -> Option<u32> {
        match read.source {
            Source::Write(write) => self.writer_of(write),
            Source::Initial | Source::Unwritten(_) => None,
        }
    }

    /// The transaction that wrote a version; none wrote an initial version.
    pub(super) fn writer_of(&self, version: u32) -> Option<u32> {
        self.objects.writers.get(version as usize).copied()
    }

    /// The value of a read, unless it returned nothing.
    pub(super) fn value(&self, read: Read) -> Option<u32> {
        match read.source {
            Source::Initial => None,
            Source::Write(write) => Some(self.writes.all[write as usize].version),
            Source::Unwritten(value) => Some(value),
        }
    }

    /// The version that a read returned, or `None` for an unwritten value. A version has the number of its
    /// write; initial versions are numbered after all writes.
    pub(super) fn version(&self, read: Read) -> Option<u32> {
        match read.source {
            Source::Initial => Some(self.initial_version(read.key)),
            Source::Write(write) => Some(write),
            Source::Unwritten(_) => None,
        }
    }

    /// The version of a key before its first write.
    pub(super) fn initial_version(&self, key: u32) -> u32 {
        self.writes.all.len() as u32 + key
    }

    /// The key and the value of a version. An initial version has no value.
    pub(super) fn get_version(&self, version: u32) -> (u32, Option<u32>) {
        match self.writes.all.get(version as usize) {
            Some(write) => (write.key, Some(write.version)),
            None => (version - self.writes.all.len() as u32, None),
        }
    }

    /// The number of versions.
    pub(super) fn versions(&self) -> usize {
        self.writes.all.len() + self.keys as usize
    }

    /// For each transaction whether it is known to have committed. If its outcome is unknown, it committed if
    /// a read shows one of its writes.
    pub(super) fn committed(&self, transactions: &Transactions) -> Vec<bool> {
        let mut committed: Vec<bool> =
            transactions.numbers().map(|transaction| transactions.outcome(transaction) == Kind::Ok).collect();
        for transaction in transactions.numbers() {
            for writer in self.reads_of(transaction).filter_map(|read| self.writer(read)) {
                committed[writer as usize] |= transactions.outcome(writer) == Kind::Info;
            }
        }
        committed
    }
}

/// The transactions and accesses of these events, each with its process.
#[cfg(test)]
pub(super) fn from_events(events: &[(u64, Kind, Vec<MicroOp>)]) -> (Transactions, RegisterAccesses) {
    let (mut transactions, mut accesses) = (Transactions::new(true), RegisterAccesses::default());
    for (index, (process, kind, list)) in (0..).zip(events) {
        let buffer = MicroOpBuffer { list: list.clone(), ..MicroOpBuffer::default() };
        let micro_ops = buffer.slice(0..list.len());
        let (transaction, _) = transactions.add(*process, "txn", *kind, index, micro_ops).unwrap();
        let is_completion = *kind != Kind::Invoke;
        accesses.add(&TransactionEvent { index, transaction, is_completion, micro_ops });
    }
    accesses.finish();
    (transactions, accesses)
}
