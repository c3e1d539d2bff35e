//! The appends and reads of a history of lists.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use rashomon_core::Kind;
use rustc_hash::FxHashMap;

use super::version_order::{IncompatibleRead, NO_TRANSACTION, UNREAD, VersionOrders};
use crate::isolation::accesses::{Access, Accesses};
use crate::isolation::anomalies::Reporter;
use crate::isolation::micro_ops::{Interner, ObjectKind};
use crate::isolation::transactions::Transactions;

/// One element that a transaction appended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    pub(super) key: u32,
    pub(super) element: u32,
    /// The position of the element in its list, if some read shows it.
    pub(super) position: Option<u32>,
}

/// A read that returned a prefix of the version order. The transaction's own appends at its end do not count.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) key: u32,
    pub(super) length: u32,
}

/// All appends and reads of a history.
pub(super) type ListAccesses = Accesses<VersionOrders>;

impl ListAccesses {
    /// Drops the reads and appends of each key to which some value was appended twice, because a read of that
    /// value does not identify its writer. Checking only the remaining keys causes no false positives.
    pub(super) fn remove_ambiguous_keys(&mut self) {
        let Accesses { objects, writes, reads, ambiguous_keys: keys, .. } = self;
        if !keys.is_empty() {
            writes.remove(keys);
            reads.remove(keys);
            objects.remove(keys);
        }
    }

    pub(super) fn appends_of(&self, transaction: u32) -> impl DoubleEndedIterator<Item = Append> + Clone {
        self.writes.of(transaction).iter().map(|Access { key, version }| {
            let (key, position) = (*key, Some(*version).filter(|version| version & UNREAD == 0));
            let element = position.map_or(version & !UNREAD, |position| {
                self.objects.orders[key as usize].elements[position as usize]
            });
            Append { key, element, position }
        })
    }

    pub(super) fn reads_of(&self, transaction: u32) -> impl Iterator<Item = Read> {
        self.reads.of(transaction).iter().map(|read| Read { key: read.key, length: read.version })
    }

    /// All reads, with their transactions.
    pub(super) fn all_reads(&self, transactions: &Transactions) -> impl Iterator<Item = (u32, Read)> {
        let all = transactions.numbers();
        all.flat_map(|transaction| self.reads_of(transaction).map(move |read| (transaction, read)))
    }
}

/// A whole history of lists.
///
/// The dependencies between transactions are not stored. They follow from the version orders, and from what
/// each transaction appended and read.
#[derive(Debug)]
pub(super) struct ListHistory<'a> {
    pub(super) accesses: &'a ListAccesses,
    pub(super) interner: &'a Interner,
    pub(super) transactions: &'a Transactions,
    pub(super) reporter: Reporter<'a>,
    /// For each transaction whether it is known to have committed.
    committed: Vec<bool>,
    /// By key, the committed transactions with an append that no read shows. These appends come after the
    /// longest read. Their order is unknown.
    unread_writers: BTreeMap<u32, Vec<u32>>,
    /// Maps a key and an element to the transaction that appended it. Covers only keys whose reads disagree
    /// on the order.
    writers: FxHashMap<(u32, u32), u32>,
    /// For each transaction with incompatible reads, the writers of the last elements of these reads.
    incompatible_sources: FxHashMap<u32, Vec<u32>>,
    /// The cache of [`ListHistory::first_reader`], which is filled on first use.
    first_readers: OnceLock<FxHashMap<u32, Vec<(u32, u32)>>>,
}

impl<'a> ListHistory<'a> {
    pub(super) fn new(
        accesses: &'a ListAccesses,
        interner: &'a Interner,
        transactions: &'a Transactions,
    ) -> ListHistory<'a> {
        let mut committed = Vec::with_capacity(transactions.len());
        let mut unread_writers: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for transaction in transactions.numbers() {
            let is_read = || accesses.appends_of(transaction).any(|append| append.position.is_some());
            let is_committed = match transactions.outcome(transaction) {
                Kind::Ok => true,
                Kind::Info => is_read(),
                Kind::Invoke | Kind::Fail => false,
            };
            committed.push(is_committed);
            if is_committed {
                let unread = accesses.appends_of(transaction).filter(|append| append.position.is_none());
                for append in unread {
                    let writers = unread_writers.entry(append.key).or_default();
                    if writers.last() != Some(&transaction) {
                        writers.push(transaction);
                    }
                }
            }
        }
        let mut history = ListHistory {
            accesses,
            interner,
            transactions,
            reporter: Reporter { objects: ObjectKind::List, interner, transactions },
            committed,
            unread_writers,
            writers: FxHashMap::default(),
            incompatible_sources: FxHashMap::default(),
            first_readers: OnceLock::new(),
        };
        history.find_incompatible_sources();
        history
    }

    fn find_incompatible_sources(&mut self) {
        let incompatible_reads = &self.accesses.objects.incompatible_reads;
        if incompatible_reads.is_empty() {
            return;
        }
        let mut keys: Vec<u32> = incompatible_reads.iter().map(|read| read.key).collect();
        keys.sort_unstable();
        for transaction in self.transactions.numbers() {
            let appends = self.accesses.appends_of(transaction);
            let appends = appends.filter(|append| keys.binary_search(&append.key).is_ok());
            self.writers.extend(appends.map(|append| ((append.key, append.element), transaction)));
        }
        for read in incompatible_reads {
            let last = read.list[..read.length as usize].last();
            let source = last.and_then(|last| self.writer_of(read, *last));
            if let Some(source) = source.filter(|writer| self.is_committed(*writer)) {
                self.incompatible_sources.entry(read.transaction).or_default().push(source);
            }
        }
    }

    /// Whether a transaction is known to have committed. If its outcome is unknown, it committed if a read
    /// shows one of its appends.
    pub(super) fn is_committed(&self, transaction: u32) -> bool {
        self.committed[transaction as usize]
    }

    /// Each key with appends that no read shows, and their transactions.
    pub(super) fn all_unread_writers(&self) -> impl Iterator<Item = (u32, &[u32])> {
        self.unread_writers.iter().map(|(key, writers)| (*key, writers.as_slice()))
    }

    /// The writer of the element at a position, if it committed.
    pub(super) fn writer_at(&self, key: u32, position: u32) -> Option<u32> {
        let writer = self.accesses.objects.orders[key as usize].writers[position as usize];
        (writer != NO_TRANSACTION && self.committed[writer as usize]).then_some(writer)
    }

    /// The last committed writer before a position, and the position of its append.
    pub(super) fn writer_before(&self, key: u32, position: u32) -> Option<(u32, u32)> {
        (0..position).rev().find_map(|position| Some((self.writer_at(key, position)?, position)))
    }

    /// The first committed writer from a position on, and the position of its append.
    pub(super) fn writer_from(&self, key: u32, position: u32) -> Option<(u32, u32)> {
        let length = self.order_length(key);
        (position..length).find_map(|position| Some((self.writer_at(key, position)?, position)))
    }

    /// The committed transactions with an append to the key that no read shows.
    pub(super) fn unread_writers(&self, key: u32) -> &[u32] {
        self.unread_writers.get(&key).map_or(&[], Vec::as_slice)
    }

    /// The length of a key's version order.
    pub(super) fn order_length(&self, key: u32) -> u32 {
        self.accesses.objects.orders[key as usize].elements.len() as u32
    }

    /// The transaction that appended an element of an incompatible read.
    pub(super) fn writer_of(&self, read: &IncompatibleRead, element: u32) -> Option<u32> {
        self.writers.get(&(read.key, element)).copied()
    }

    /// The writers of the last elements of a transaction's incompatible reads.
    pub(super) fn incompatible_sources(&self, transaction: u32) -> &[u32] {
        self.incompatible_sources.get(&transaction).map_or(&[], Vec::as_slice)
    }

    /// The first transaction that read the element at a position, and the length of the list that it read.
    pub(super) fn first_reader(&self, key: u32, position: u32) -> (u32, u32) {
        // For each key, the reads that are longer than all earlier reads.
        let first_readers = self.first_readers.get_or_init(|| {
            let mut all: FxHashMap<u32, Vec<(u32, u32)>> = FxHashMap::default();
            for (transaction, Read { key, length }) in self.accesses.all_reads(self.transactions) {
                let readers = all.entry(key).or_default();
                if readers.last().is_none_or(|(_, longest)| *longest < length) {
                    readers.push((transaction, length));
                }
            }
            all
        });
        let readers = first_readers.get(&key).map_or(&[][..], Vec::as_slice);
        let index = readers.partition_point(|(_, length)| *length <= position);
        readers.get(index).copied().unwrap_or_else(|| {
            // Stored reads omit a transaction's own appends, so the only reader may be the element's writer.
            let order = &self.accesses.objects.orders[key as usize];
            (order.reader().expect("each element of a version order was read"), order.elements.len() as u32)
        })
    }
}
