//! The dependencies between transactions over registers: as edges of a graph, and in words.

use std::collections::BTreeMap;

use super::history::{Read, RegisterAccesses, Source};
use crate::isolation::anomalies::Reporter;
use crate::isolation::cycle::{Names, Reason};
use crate::isolation::graph::{EdgeKinds, GraphBuilder};
use crate::isolation::micro_ops::{Interner, ObjectKind};
use crate::isolation::transactions::Transactions;

/// A whole history of registers.
#[derive(Debug)]
pub(super) struct RegisterHistory<'a> {
    pub(super) accesses: &'a RegisterAccesses,
    pub(super) interner: &'a Interner,
    pub(super) transactions: &'a Transactions,
    pub(super) reporter: Reporter<'a>,
    /// For each transaction whether it is known to have committed.
    pub(super) committed: Vec<bool>,
    /// For each version the transactions that read it.
    pub(super) readers: SparseRows,
}

impl<'a> RegisterHistory<'a> {
    pub(super) fn new(
        accesses: &'a RegisterAccesses,
        interner: &'a Interner,
        transactions: &'a Transactions,
    ) -> RegisterHistory<'a> {
        let versions = |transaction: u32| {
            let reads = accesses.reads_of(transaction);
            // A transaction with an internal anomaly may have read a version twice.
            let earlier = reads.clone();
            let is_repeated =
                move |index: usize, read| earlier.clone().take(index).any(|earlier| earlier == read);
            let reads = reads.enumerate().filter(move |(index, read)| !is_repeated(*index, *read));
            reads.filter_map(move |(_, read)| Some((accesses.version(read)?, transaction)))
        };
        let readers = SparseRows::new(accesses.versions(), || transactions.numbers().flat_map(versions));
        let committed = accesses.committed(transactions);
        let reporter = Reporter { objects: ObjectKind::Register, interner, transactions };
        RegisterHistory { accesses, interner, transactions, reporter, committed, readers }
    }

    /// The committed transactions, in the order of their invocations.
    pub(super) fn committed_transactions(&self) -> impl Iterator<Item = u32> {
        self.transactions.numbers().filter(|transaction| self.committed[*transaction as usize])
    }

    /// The committed transactions in completion order. Indeterminate transactions come last.
    pub(super) fn committed_by_end(&self) -> Vec<u32> {
        let mut transactions: Vec<u32> = self.committed_transactions().collect();
        transactions.sort_by_key(|transaction| self.end(*transaction));
        transactions
    }

    /// The index of a transaction's ok completion, or `u32::MAX` if it has none.
    pub(super) fn end(&self, transaction: u32) -> u32 {
        self.transactions.ok_completion(transaction).unwrap_or(u32::MAX)
    }

    /// For each key the final writes of these transactions, in their order.
    pub(super) fn final_writes(&self, transactions: &[u32]) -> SparseRows {
        SparseRows::new(self.accesses.keys as usize, || {
            let writes =
                transactions.iter().flat_map(|transaction| self.accesses.final_writes_of(*transaction));
            writes.map(|write| (write.key, write.number))
        })
    }

    /// Adds the dependencies that are certain:
    ///
    /// - wr: a reader comes after the writer.
    /// - rw: a transaction that read a version and wrote the next comes after the other readers of that
    ///   version. A transaction that read the initial version comes before all writers. Keys whose version
    ///   order is cyclic are left out.
    ///
    /// A transaction that read a version and wrote the next also comes after the version's writer, but the wr
    /// edge covers that.
    pub(super) fn add_dependencies(&self, version_cycles: &VersionCycles, graph: &mut GraphBuilder) {
        let RegisterHistory { accesses, transactions, committed, readers, .. } = self;
        for transaction in transactions.numbers() {
            for writer in accesses.reads_of(transaction).filter_map(|read| accesses.writer(read)) {
                if committed[writer as usize] {
                    graph.edge(writer, transaction, EdgeKinds::WR);
                }
            }
        }
        for (version, write) in (0..).zip(&accesses.writes.all) {
            let readers = readers.get(version);
            if readers.len() > 1 && !version_cycles.has_key(write.key) {
                let writers = readers.iter().copied().filter(|one| accesses.writes_to(*one, write.key));
                graph.all_pairs(readers, &writers.collect::<Vec<_>>(), EdgeKinds::RW);
            }
        }
        let final_writes = self.final_writes(&self.committed_transactions().collect::<Vec<_>>());
        for key in 0..accesses.keys {
            let writer = |write: &u32| accesses.write(*write).transaction;
            let writers: Vec<u32> = final_writes.get(key).iter().map(writer).collect();
            graph.all_pairs(readers.get(accesses.initial_version(key)), &writers, EdgeKinds::RW);
        }
    }

    /// Why one transaction comes before another.
    pub(super) fn reason(
        &self,
        from: u32,
        kind: EdgeKinds,
        to: u32,
        names: &mut Names<'_>,
    ) -> Option<Reason> {
        let RegisterHistory { accesses, interner, .. } = self;
        match kind {
            EdgeKinds::WR => {
                let read = accesses.reads_of(to).find(|read| accesses.writer(*read) == Some(from))?;
                let (key, value) = (interner.show_key(read.key), self.show(accesses.value(read)));
                let (writer, reader) = (names.get(from), names.get(to));
                let because = format!("{reader} read {value} from key {key}, which {writer} wrote");
                Some(Reason::new(key, because))
            }
            EdgeKinds::RW => accesses.reads_of(from).find_map(|read| {
                let is_replaced =
                    read.source == Source::Initial || accesses.reads_of(to).any(|same| same == read);
                let write = accesses.writes_of(to).find(|write| write.key == read.key);
                let next = interner.show_value(write.filter(|_| is_replaced)?.value);
                let (key, value) = (interner.show_key(read.key), self.show(accesses.value(read)));
                let (reader, writer) = (names.get(from), names.get(to));
                let because = match read.source {
                    Source::Initial => {
                        format!("{reader} read {value} from key {key}, without {next}, which {writer} wrote")
                    }
                    _ => format!(
                        "{reader} read {value} from key {key}, and {writer} replaced {value} by {next}"
                    ),
                };
                Some(Reason::new(key, because))
            }),
            _ => None,
        }
    }

    /// A value that was read, as text.
    pub(super) fn show(&self, value: Option<u32>) -> String {
        self.interner.show_register(value)
    }
}

/// The keys whose version order is cyclic: transactions that read one version and wrote the next put a
/// version before itself.
#[derive(Debug, Default)]
pub(super) struct VersionCycles {
    /// For each such key a cycle of writes.
    by_key: BTreeMap<u32, Vec<u32>>,
}

impl VersionCycles {
    pub(super) fn find(history: &RegisterHistory<'_>) -> VersionCycles {
        VersionCycles::of_reads(history, &|_, _| true)
    }

    /// Finds the version cycles that no level allows: each transaction on them read another transaction's
    /// value before writing the key. The other version cycles are cycles of reads, which read uncommitted
    /// allows.
    pub(super) fn of_external_reads(history: &RegisterHistory<'_>) -> VersionCycles {
        let late = &history.accesses.objects.reads_after_writes;
        VersionCycles::of_reads(history, &|reader, version| {
            let read = history.accesses.write(version);
            read.transaction != reader && !late.contains(&(reader, read.key, read.value))
        })
    }

    /// Finds cyclic version orders, using only the reads for which `counts(transaction, version)` is true.
    fn of_reads(history: &RegisterHistory<'_>, counts: &dyn Fn(u32, u32) -> bool) -> VersionCycles {
        let accesses = history.accesses;
        // The versions that a write replaced, according to the reads of its transaction.
        let replaced = |write: u32| {
            let write = accesses.write(write);
            accesses.reads_of(write.transaction).filter_map(move |Read { key, source }| match source {
                Source::Write(version)
                    if key == write.key && version != write.number && counts(write.transaction, version) =>
                {
                    Some(version)
                }
                _ => None,
            })
        };
        let mut cycles = VersionCycles::default();
        // A depth-first search. A write that was reached and is not finished is on its path.
        let mut reached = vec![false; accesses.writes.all.len()];
        let (mut finished, mut path) = (reached.clone(), Vec::new());
        for start in 0..reached.len() as u32 {
            path.push((start, replaced(start)));
            while let Some((write, versions)) = path.last_mut() {
                reached[*write as usize] = true;
                match versions.find(|version| !finished[*version as usize]) {
                    Some(version) if reached[version as usize] => {
                        let later =
                            path.iter().rev().map(|(write, _)| *write).take_while(|write| *write != version);
                        cycles
                            .by_key
                            .entry(accesses.write(version).key)
                            .or_insert_with(|| later.chain([version]).collect());
                    }
                    Some(version) => path.push((version, replaced(version))),
                    None => {
                        finished[*write as usize] = true;
                        path.pop();
                    }
                }
            }
        }
        cycles
    }

    /// Whether the version order of this key is cyclic.
    pub(super) fn has_key(&self, key: u32) -> bool {
        self.by_key.contains_key(&key)
    }

    /// Each key with a cycle of writes.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &[u32])> {
        self.by_key.iter().map(|(key, cycle)| (*key, cycle.as_slice()))
    }
}

/// Many short lists in one array, as compressed sparse rows.
#[derive(Debug)]
pub(super) struct SparseRows<T = u32> {
    /// The start of each row. It ends where the next starts.
    starts: Vec<u32>,
    items: Vec<T>,
}

impl<T: Copy + Default> SparseRows<T> {
    /// The lists of this many rows, from pairs of a row and an item. `pairs` is called twice and must return
    /// the same pairs.
    pub(super) fn new<I: Iterator<Item = (u32, T)>>(rows: usize, pairs: impl Fn() -> I) -> SparseRows<T> {
        let mut starts = vec![0_u32; rows + 1];
        for (row, _) in pairs() {
            starts[row as usize] += 1;
        }
        let mut next = 0;
        for start in &mut starts {
            next += std::mem::replace(start, next);
        }
        let mut items = vec![T::default(); next as usize];
        for (row, item) in pairs() {
            let position = &mut starts[row as usize];
            items[*position as usize] = item;
            *position += 1;
        }
        // Each position is now where the next row starts.
        starts.rotate_right(1);
        starts[0] = 0;
        SparseRows { starts, items }
    }

    /// The items of a row, in the order of the pairs.
    pub(super) fn get(&self, row: u32) -> &[T] {
        let [start, end] = [row, row + 1].map(|row| self.starts[row as usize] as usize);
        &self.items[start..end]
    }

    /// The number of rows.
    pub(super) fn len(&self) -> usize {
        self.starts.len() - 1
    }

    /// Memory use in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.starts.len() * 4 + self.items.len() * size_of::<T>()
    }
}

#[cfg(test)]
mod tests {
    use super::SparseRows;

    #[test]
    fn each_row_has_its_items_in_order() {
        let pairs = [(2, 7), (0, 1), (2, 5), (2, 5), (3, 9)];
        let rows = SparseRows::new(5, || pairs.into_iter());
        let all: Vec<&[u32]> = (0..5).map(|row| rows.get(row)).collect();
        assert_eq!(all, [&[1][..], &[], &[7, 5, 5], &[9], &[]]);
    }
}
