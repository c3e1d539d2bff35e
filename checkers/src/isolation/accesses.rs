//! The writes and reads of transactions, in compact arrays.

use std::collections::BTreeSet;
use std::ops::Range;

use rashomon_core::Verdict;

use super::level::Level;
use super::micro_ops::{Argument, Interner, MicroOp, MicroOps, ObjectKind, Verb};
use super::transactions::Transactions;
use crate::Budget;
use crate::undecided::Undecided;

/// An invocation, or an ok completion, of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransactionEvent<'b> {
    pub(super) index: u64,
    pub(super) transaction: u32,
    /// Whether this is the completion.
    pub(super) is_completion: bool,
    pub(super) micro_ops: MicroOps<'b>,
}

/// A write in a transaction's invocation. It may take effect at any time after the invocation. If the
/// transaction fails, no read may show it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    /// The index of this write among all writes of the history.
    pub(super) number: u32,
    pub(super) transaction: u32,
    pub(super) key: u32,
    pub(super) value: u32,
}

/// Checks a history after its last event. The error says why it has no verdict.
pub(super) type CheckFn<O> =
    fn(Accesses<O>, &Interner, &Transactions, Level, &Budget<'_>) -> Result<Verdict, Undecided>;

/// The known versions of lists or registers.
pub(super) trait Objects: Default + Send + 'static {
    const KIND: ObjectKind;
    const CHECK: CheckFn<Self>;
    /// Memory needed for checking, as a multiple of the size of the accesses.
    const MEMORY_FACTOR: usize;

    /// Adds a write. Returns its `Access::version`, and whether it is the first write of its value to its
    /// key.
    fn write(&mut self, write: Write) -> (u32, bool);

    /// Adds the read at `micro_ops[index]` of a completed transaction. Returns its `Access::version` if the
    /// read must be stored. May update the versions in `writes`.
    fn read(
        &mut self,
        transaction: u32,
        micro_ops: MicroOps<'_>,
        index: usize,
        writes: &mut [Access],
    ) -> Option<u32>;

    /// Approximate memory use after this number of writes.
    fn bytes(&self, writes: usize) -> usize;
}

/// A write or a read as it is stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    pub(super) key: u32,
    /// The version number that [`Objects`] assigned.
    pub(super) version: u32,
}

/// Writes or reads. The accesses of a transaction are contiguous.
#[derive(Debug, Default)]
pub(super) struct AccessList {
    pub(super) all: Vec<Access>,
    /// For each transaction the start and the end of its accesses.
    ranges: Vec<[u32; 2]>,
}

impl AccessList {
    fn push(&mut self, transaction: u32, access: Access) {
        let (next, range) = (self.all.len() as u32, &mut self.ranges[transaction as usize]);
        *range = [if range[1] == 0 { next } else { range[0] }, next + 1];
        self.all.push(access);
    }

    /// The indices of a transaction's accesses.
    pub(super) fn range(&self, transaction: u32) -> Range<usize> {
        let [start, end] = self.ranges[transaction as usize];
        start as usize..end as usize
    }

    pub(super) fn of(&self, transaction: u32) -> &[Access] {
        &self.all[self.range(transaction)]
    }

    /// Removes the accesses to these keys.
    pub(super) fn remove(&mut self, keys: &BTreeSet<u32>) {
        let mut kept = Vec::new();
        for range in &mut self.ranges {
            let (first, own) = (kept.len() as u32, &self.all[range[0] as usize..range[1] as usize]);
            kept.extend(own.iter().filter(|access| !keys.contains(&access.key)));
            *range = [first, kept.len() as u32];
        }
        self.all = kept;
    }

    fn bytes(&self) -> usize {
        (self.all.len() + self.ranges.len()) * 8
    }
}

/// A value that is written to a key for the second time. The key cannot be checked then.
#[derive(Clone, Copy, Debug)]
pub(super) struct DuplicateWrite {
    pub(super) event: u64,
    pub(super) key: u32,
    pub(super) value: u32,
}

/// What all transactions wrote and read.
#[derive(Debug, Default)]
pub(super) struct Accesses<O> {
    pub(super) objects: O,
    /// The writes, in the order in which their transactions were invoked.
    pub(super) writes: AccessList,
    /// The reads, in the order in which their transactions ended `ok`.
    pub(super) reads: AccessList,
    /// The number of keys.
    pub(super) keys: u32,
    /// The number of all reads. Some are not stored.
    pub(super) read_count: usize,
    pub(super) first_duplicate: Option<DuplicateWrite>,
    /// The keys to which some value was written twice. A read of such a key does not identify its writer.
    pub(super) ambiguous_keys: BTreeSet<u32>,
}

impl<O: Objects> Accesses<O> {
    /// Reserves room for this many transactions with one write and one read each. The operating system
    /// provides the memory only when it is first written to, so an estimate that is too high costs nothing.
    pub(super) fn reserve(&mut self, transactions: usize) {
        for AccessList { all, ranges } in [&mut self.writes, &mut self.reads] {
            // If the reservation fails, the lists grow as usual.
            let _ = all.try_reserve_exact(transactions);
            let _ = ranges.try_reserve_exact(transactions);
        }
    }

    /// Adds the next event.
    pub(super) fn add(&mut self, event: &TransactionEvent<'_>) {
        let TransactionEvent { index: event, transaction, is_completion, micro_ops } = *event;
        if !is_completion {
            self.writes.ranges.push([0; 2]);
            self.reads.ranges.push([0; 2]);
        }
        for (index, MicroOp { verb, key, argument }) in micro_ops.list.iter().copied().enumerate() {
            self.keys = self.keys.max(key + 1);
            match argument {
                _ if is_completion && verb == Verb::Read => {
                    self.read_count += 1;
                    let read = self.objects.read(transaction, micro_ops, index, &mut self.writes.all);
                    if let Some(version) = read {
                        self.reads.push(transaction, Access { key, version });
                    }
                }
                Argument::Value(value) if !is_completion && verb != Verb::Read => {
                    let number = self.writes.all.len() as u32;
                    let (version, is_first) = self.objects.write(Write { number, transaction, key, value });
                    self.writes.push(transaction, Access { key, version });
                    if !is_first {
                        self.first_duplicate.get_or_insert(DuplicateWrite { event, key, value });
                        self.ambiguous_keys.insert(key);
                    }
                }
                _ => {}
            }
        }
    }

    /// Approximate memory use, including the memory that checking will need.
    pub(super) fn bytes(&self) -> usize {
        let bytes = self.writes.bytes() + self.reads.bytes() + self.objects.bytes(self.writes.all.len());
        O::MEMORY_FACTOR * bytes
    }
}
