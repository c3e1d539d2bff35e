//! Finds the few transactions over lists that may be on a dependency cycle, without building the whole graph.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicBool, Ordering};

use rustc_hash::{FxHashMap, FxHashSet};

use super::history::{ListHistory, Read};
use crate::isolation::graph::TooManyEdges;
use crate::isolation::transactions::Transactions;
use crate::undecided::Undecided;
use crate::{Budget, Job};

/// What must come before a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Prerequisite {
    /// The writer of a version that this transaction read or overwrote, or the previous transaction of its
    /// process.
    Transaction(u32),
    /// All readers of a version that this transaction overwrote.
    Readers(u32),
}

/// Returns the *suspects*: a set of transactions that contains every dependency cycle. It is empty if there
/// is no cycle.
///
/// This is a topological sort, as in Kahn's algorithm. No edge is stored: the prerequisites of a transaction
/// follow from the version orders, and each version has a count of the readers that are still to come. A
/// transaction is considered only once all transactions that ended before it began are sorted. So only about
/// as many transactions wait at a time as there are clients.
///
/// If all waiting transactions are blocked, one is sorted anyway, and its missing prerequisites count as
/// *skipped* until they are sorted. Every transaction sorted while a prerequisite is skipped is a suspect.
/// This covers all cycles: a backward edge in the order has a skipped prerequisite over its whole length. So
/// no backward edge, and hence no cycle, crosses a point at which nothing is skipped.
///
/// Appends that no read shows may come in any order. Here they have the order in which their transactions are
/// sorted. So if there are no suspects, there is no cycle with this order either.
///
/// Another worker runs `other_job` in parallel. The budget is checked only after that job ends.
pub(super) fn find_suspects(
    history: &ListHistory<'_>,
    other_job: Job<'_>,
    budget: &Budget<'_>,
) -> Result<Vec<u32>, Undecided> {
    let prerequisites = Prerequisites::new(history)?;
    let mut sort = TopologicalSort::new(&prerequisites);
    let (mut is_sorted, is_done) = (false, AtomicBool::new(false));
    let run_other = || {
        other_job();
        is_done.store(true, Ordering::Relaxed);
    };
    let run_sort = || {
        is_sorted = sort.run();
        while !is_sorted && !is_done.load(Ordering::Relaxed) {
            is_sorted = sort.run();
        }
    };
    budget.workers.run(vec![Box::new(run_other), Box::new(run_sort)]);
    while !is_sorted {
        if (budget.expired)() {
            return Err(Undecided::out_of_time());
        }
        is_sorted = sort.run();
    }
    Ok(sort.suspects)
}

/// The number of steps between two checks of the budget.
const STEPS_PER_CHECK: u32 = 1 << 21;

/// Maximum length of the chain of waiting transactions that is followed to find a blocker. This affects only
/// the number of suspects.
const MAX_FOLLOWED: usize = 64;

/// Derives the prerequisites of transactions from the version orders.
struct Prerequisites<'a> {
    history: &'a ListHistory<'a>,
    /// For each key the number of its initial version. The numbers of its other versions follow.
    first_versions: Vec<u32>,
    version_count: u32,
    /// For each transaction, the previous transaction of its process. Needed only if the history has no real
    /// time.
    process_predecessors: Vec<Option<u32>>,
}

impl<'a> Prerequisites<'a> {
    fn new(history: &'a ListHistory<'a>) -> Result<Prerequisites<'a>, TooManyEdges> {
        let orders = &history.accesses.objects.orders;
        let mut first_versions = Vec::with_capacity(orders.len());
        let mut version_count = 0_u32;
        for order in orders {
            first_versions.push(version_count);
            let versions = u32::try_from(order.elements.len() + 1).ok();
            let total = versions.and_then(|versions| version_count.checked_add(versions));
            version_count = total.ok_or(TooManyEdges)?;
        }
        let has_real_time = history.transactions.has_real_time();
        let process_predecessors =
            if has_real_time { Vec::new() } else { history.transactions.process_predecessors() };
        Ok(Prerequisites { history, first_versions, version_count, process_predecessors })
    }

    /// The versions that a transaction read, except those for which it wrote the next version itself.
    ///
    /// Versions are numbered by the position of the next committed append. The last version of a key is
    /// followed only by unread appends, and is yielded once.
    fn versions_read(&self, transaction: u32) -> impl Iterator<Item = u32> {
        let history = self.history;
        let reads = move || history.accesses.reads_of(transaction);
        reads().enumerate().filter_map(move |(index, read)| {
            let first = self.first_versions[read.key as usize];
            if let Some((writer, position)) = history.writer_from(read.key, read.length) {
                return (writer != transaction).then(|| first + position);
            }
            let is_repeated =
                |other: Read| other.key == read.key && history.writer_from(other.key, other.length).is_none();
            (!reads().take(index).any(is_repeated)).then(|| first + history.order_length(read.key))
        })
    }

    /// All prerequisites of a transaction, which may include the transaction itself.
    fn of(&self, transaction: u32) -> impl Iterator<Item = Prerequisite> {
        let (history, accesses) = (self.history, self.history.accesses);
        let after = |writer: Option<(u32, u32)>| writer.map(|(writer, _)| Prerequisite::Transaction(writer));
        let reads = accesses
            .reads_of(transaction)
            .filter_map(move |read| after(history.writer_before(read.key, read.length)));
        let appends = accesses.appends_of(transaction).flat_map(move |append| {
            let position = append.position.unwrap_or_else(|| history.order_length(append.key));
            let version = self.first_versions[append.key as usize] + position;
            [after(history.writer_before(append.key, position)), Some(Prerequisite::Readers(version))]
        });
        let incompatible = history.incompatible_sources(transaction).iter().copied();
        let predecessor = self.process_predecessors.get(transaction as usize).copied().flatten();
        let others = incompatible.chain(predecessor).map(Prerequisite::Transaction);
        reads.chain(appends.flatten()).chain(others)
    }
}

struct TopologicalSort<'a> {
    prerequisites: &'a Prerequisites<'a>,
    transactions: &'a Transactions,
    /// For each version the number of its readers that are not sorted yet.
    readers: Vec<u32>,
    is_sorted: Vec<bool>,
    /// The next transaction to consider.
    next: u32,
    /// No transaction before this one is waiting.
    first_waiting: u32,
    /// A min-heap of the considered transactions, by completion index. Some may be sorted already.
    ends: BinaryHeap<Reverse<(u32, u32)>>,
    /// Transactions whose prerequisites may be complete.
    ready: Vec<u32>,
    /// By prerequisite, the transactions that wait for it.
    waiting: FxHashMap<Prerequisite, Vec<u32>>,
    /// Empty lists, to be used in `waiting` again.
    spare: Vec<Vec<u32>>,
    /// The missing prerequisites of transactions that were sorted early.
    skipped: FxHashSet<Prerequisite>,
    suspects: Vec<u32>,
}

impl<'a> TopologicalSort<'a> {
    fn new(prerequisites: &'a Prerequisites<'a>) -> TopologicalSort<'a> {
        let transactions = prerequisites.history.transactions;
        let mut readers = vec![0; prerequisites.version_count as usize];
        for version in transactions.numbers().flat_map(|one| prerequisites.versions_read(one)) {
            readers[version as usize] += 1;
        }
        TopologicalSort {
            prerequisites,
            transactions,
            readers,
            is_sorted: vec![false; transactions.len()],
            next: 0,
            first_waiting: 0,
            ends: BinaryHeap::new(),
            ready: Vec::new(),
            waiting: FxHashMap::default(),
            spare: Vec::new(),
            skipped: FxHashSet::default(),
            suspects: Vec::new(),
        }
    }

    /// Continues the topological sort for a limited number of steps, so that the caller can check the budget.
    /// Returns whether all transactions are sorted.
    fn run(&mut self) -> bool {
        let total = self.transactions.len() as u32;
        for _ in 0..STEPS_PER_CHECK {
            if let Some(transaction) = self.ready.pop() {
                self.sort_or_wait(transaction);
            } else if self.next < total && self.can_consider(self.next) {
                self.consider_next();
            } else if let Some(first) = self.find_waiting() {
                self.sort_early(first);
            } else if self.next == total {
                return true;
            }
        }
        false
    }

    /// Whether a prerequisite of a transaction is complete.
    fn is_complete(&self, transaction: u32, prerequisite: Prerequisite) -> bool {
        match prerequisite {
            Prerequisite::Transaction(writer) => writer == transaction || self.is_sorted[writer as usize],
            Prerequisite::Readers(version) => match self.readers[version as usize] {
                0 => true,
                1 => self.prerequisites.versions_read(transaction).any(|own| own == version),
                _ => false,
            },
        }
    }

    /// The prerequisites of a transaction that are missing.
    fn missing(&self, transaction: u32) -> impl Iterator<Item = Prerequisite> {
        let all = self.prerequisites.of(transaction);
        all.filter(move |prerequisite| !self.is_complete(transaction, *prerequisite))
    }

    /// Whether all transactions that ended before this one began are sorted.
    fn can_consider(&mut self, transaction: u32) -> bool {
        if !self.transactions.has_real_time() {
            return true;
        }
        while let Some(Reverse((end, other))) = self.ends.peek() {
            if !self.is_sorted[*other as usize] {
                return *end > self.transactions.invocation(transaction);
            }
            self.ends.pop();
        }
        true
    }

    /// Advances to the next transaction, and marks it ready if it committed.
    fn consider_next(&mut self) {
        let transaction = self.next;
        self.next += 1;
        if self.prerequisites.history.is_committed(transaction) {
            if self.transactions.has_real_time()
                && let Some(end) = self.transactions.ok_completion(transaction)
            {
                self.ends.push(Reverse((end, transaction)));
            }
            self.ready.push(transaction);
        }
    }

    /// Sorts a transaction if no prerequisite is missing, and lets it wait for the first missing one
    /// otherwise.
    fn sort_or_wait(&mut self, transaction: u32) {
        if self.is_sorted[transaction as usize] {
            return;
        }
        let missing = self.missing(transaction).next();
        match missing {
            None => self.sort(transaction),
            Some(prerequisite) => {
                let spare = &mut self.spare;
                let new_list = || spare.pop().unwrap_or_default();
                self.waiting.entry(prerequisite).or_insert_with(new_list).push(transaction);
            }
        }
    }

    /// Makes a transaction the next in the order.
    fn sort(&mut self, transaction: u32) {
        self.is_sorted[transaction as usize] = true;
        if !self.skipped.is_empty() {
            self.suspects.push(transaction);
        }
        self.complete(Prerequisite::Transaction(transaction));
        for version in self.prerequisites.versions_read(transaction) {
            let readers = &mut self.readers[version as usize];
            *readers -= 1;
            match *readers {
                0 => self.complete(Prerequisite::Readers(version)),
                // The last reader may itself wait for the others.
                1 => self.wake(Prerequisite::Readers(version)),
                _ => {}
            }
        }
    }

    fn complete(&mut self, prerequisite: Prerequisite) {
        self.wake(prerequisite);
        if !self.skipped.is_empty() {
            self.skipped.remove(&prerequisite);
        }
    }

    /// Marks the transactions that wait for `prerequisite` as ready.
    fn wake(&mut self, prerequisite: Prerequisite) {
        if let Some(mut list) = self.waiting.remove(&prerequisite) {
            self.ready.append(&mut list);
            self.spare.push(list);
        }
    }

    /// Finds a waiting transaction. Prefers one that blocks later transactions by real-time order.
    fn find_waiting(&mut self) -> Option<u32> {
        while let Some(Reverse((_, transaction))) = self.ends.peek() {
            if !self.is_sorted[*transaction as usize] {
                return Some(*transaction);
            }
            self.ends.pop();
        }
        let is_waiting = |transaction: u32| {
            self.prerequisites.history.is_committed(transaction) && !self.is_sorted[transaction as usize]
        };
        let first = (self.first_waiting..self.next).find(|transaction| is_waiting(*transaction));
        self.first_waiting = first.unwrap_or(self.next);
        first
    }

    /// Breaks a deadlock: follows the blockers of `first`, sorts the last one, and records its missing
    /// prerequisites as skipped.
    fn sort_early(&mut self, first: u32) {
        let mut chosen = first;
        for _ in 0..MAX_FOLLOWED {
            match self.missing(chosen).next() {
                Some(Prerequisite::Transaction(writer)) if writer < self.next && writer != first => {
                    chosen = writer;
                }
                Some(Prerequisite::Transaction(_) | Prerequisite::Readers(_)) | None => break,
            }
        }
        let missing: Vec<Prerequisite> = self.missing(chosen).collect();
        self.skipped.extend(missing);
        self.sort(chosen);
    }
}
