//! A quick search for a serial order of transactions over registers that explains every read.
//!
//! It needs little memory, and finds an order in nearly all histories of serializable databases. Where it
//! gives up, the [`solver`](super::solver) decides.

use rustc_hash::FxHashSet;

use super::clauses::{Before, Clause, Clauses};
use super::dependencies::RegisterHistory;
use super::witness::{is_witness, serial_events};
use crate::Budget;
use crate::isolation::level::{Isolation, Level, Order};

/// Looks for a serial order that respects session order or real time, by executing the transactions one after
/// another.
///
/// A transaction can be executed if the registers hold what it reads, and if no other transaction still has
/// to read a value that it replaces. The blockers of a transaction run first. If transactions block each
/// other in a cycle, a value was replaced too early. The search then learns a clause that rules out this
/// combination of writer orders, and undoes the last of these writers.
///
/// This is conflict-driven clause learning, where a variable says which of two writers comes first. With real
/// time, little has to be undone, as conflicts are local.
pub(super) fn has_serial_order(history: &RegisterHistory<'_>, order: Order, budget: &Budget<'_>) -> bool {
    // A transaction that contradicts itself does so in any order.
    if !history.accesses.objects.internal_anomalies.is_empty() {
        return false;
    }
    let mut search = Search::new(history, order);
    let level = Level { isolation: Isolation::Serializable, order };
    search.run(budget).is_some() && is_witness(history, level, serial_events(&search.trail))
}

/// Why a transaction cannot be executed yet.
#[derive(Clone, Copy, Debug)]
enum Blocker {
    /// This transaction must come first.
    Transaction(u32),
    /// The given transaction must first read the given version, which the blocked transaction would
    /// overwrite.
    Reader(u32, u32),
    /// The given transaction must run first, or the learned clause with the given number would be violated.
    Clause(u32, u32),
    /// The transaction can never be executed from this state.
    Forever,
}

/// The search gives up after undoing this many transactions per committed transaction, plus
/// `MAX_UNDONE_EXTRA`.
const MAX_UNDONE_EACH: usize = 4;
const MAX_UNDONE_EXTRA: usize = 1 << 12;

/// The number of steps between two checks of the budget.
const STEPS_PER_CHECK: usize = 1 << 12;

/// The position of a transaction that is not executed.
const NOT_EXECUTED: u32 = u32::MAX;

struct Search<'a> {
    history: &'a RegisterHistory<'a>,
    order: Order,
    /// The committed transactions in completion order. Indeterminate transactions come last.
    by_end: Vec<u32>,
    /// The index of each transaction in `by_end`.
    ranks: Vec<u32>,
    /// All transactions before this index in `by_end` are executed.
    first: usize,
    /// For session order, the previous transaction of the same process.
    process_predecessors: Vec<Option<u32>>,
    /// For each transaction its position in the trail, or `NOT_EXECUTED`.
    positions: Vec<u32>,
    /// The version that each register holds.
    current: Vec<u32>,
    /// For each version the number of transactions that still have to read it.
    readers_left: Vec<u32>,
    /// The executed transactions, in their order.
    trail: Vec<u32>,
    /// The versions that the executed transactions have overwritten, which are restored when backtracking.
    replaced: Vec<u32>,
    clauses: Clauses,
    /// A transaction to try next.
    next: Option<u32>,
    /// For each transaction, its 1-based depth in the stack, or 0 if it is not on the stack.
    depths: Vec<u32>,
}

impl<'a> Search<'a> {
    fn new(history: &'a RegisterHistory<'a>, order: Order) -> Search<'a> {
        let RegisterHistory { accesses, transactions, readers, .. } = history;
        let by_end = history.committed_by_end();
        let mut ranks = vec![0; transactions.len()];
        for (rank, transaction) in (0..).zip(&by_end) {
            ranks[*transaction as usize] = rank;
        }
        let versions = 0..accesses.versions() as u32;
        let readers_left = versions.map(|version| readers.get(version).len() as u32).collect();
        let process_predecessors =
            if order == Order::Session { transactions.process_predecessors() } else { Vec::new() };
        Search {
            history,
            order,
            ranks,
            first: 0,
            process_predecessors,
            positions: vec![NOT_EXECUTED; transactions.len()],
            current: (0..accesses.keys).map(|key| accesses.initial_version(key)).collect(),
            readers_left,
            trail: Vec::with_capacity(by_end.len()),
            replaced: Vec::new(),
            clauses: Clauses::default(),
            next: None,
            depths: vec![0; transactions.len()],
            by_end,
        }
    }

    /// Executes all transactions. Returns `None` if it gives up.
    fn run(&mut self, budget: &Budget<'_>) -> Option<()> {
        let mut undo_budget = MAX_UNDONE_EACH * self.by_end.len() + MAX_UNDONE_EXTRA;
        // Each of these transactions is blocked by the next.
        let mut stack: Vec<(u32, Blocker)> = Vec::new();
        let mut steps = 0_usize;
        loop {
            steps += 1;
            if steps.is_multiple_of(STEPS_PER_CHECK) && (budget.expired)() {
                return None;
            }
            let Some((transaction, _)) = stack.last().copied() else {
                let Some(next) = self.next.take().or_else(|| self.by_end.get(self.first).copied()) else {
                    return Some(());
                };
                self.push(next, &mut stack);
                continue;
            };
            let Some(blocker) = self.blocker(transaction) else {
                self.execute(transaction);
                self.depths[transaction as usize] = 0;
                stack.pop();
                continue;
            };
            let (Blocker::Transaction(other) | Blocker::Reader(other, _) | Blocker::Clause(other, _)) =
                blocker
            else {
                return None;
            };
            stack.last_mut().expect("it was looked at").1 = blocker;
            let depth = self.depths[other as usize] as usize;
            if depth == 0 {
                self.push(other, &mut stack);
                continue;
            }
            let kept = self.resolve_conflict(&stack[depth - 1..])?;
            undo_budget = undo_budget.checked_sub(1 + self.trail.len() - kept)?;
            self.undo(kept);
            for (other, _) in stack.drain(..) {
                self.depths[other as usize] = 0;
            }
        }
    }

    fn push(&mut self, transaction: u32, stack: &mut Vec<(u32, Blocker)>) {
        stack.push((transaction, Blocker::Forever));
        self.depths[transaction as usize] = stack.len() as u32;
    }

    /// What blocks a transaction, if anything.
    fn blocker(&self, transaction: u32) -> Option<Blocker> {
        let RegisterHistory { accesses, transactions, committed, readers, .. } = self.history;
        let is_open = |other: &u32| self.positions[*other as usize] == NOT_EXECUTED;
        if self.order == Order::RealTime {
            let first = self.by_end[self.first];
            let end = transactions.ok_completion(first);
            if end.is_some_and(|end| end < transactions.invocation(transaction)) {
                return Some(Blocker::Transaction(first));
            }
        }
        let predecessor = self.process_predecessors.get(transaction as usize).copied().flatten();
        if let Some(predecessor) = predecessor.filter(is_open) {
            return Some(Blocker::Transaction(predecessor));
        }
        for read in accesses.reads_of(transaction) {
            let Some(version) = accesses.version(read) else { return Some(Blocker::Forever) };
            if self.current[read.key as usize] != version {
                // A failed transaction is never executed.
                let can_come =
                    |writer: &u32| committed[*writer as usize] && is_open(writer) && *writer != transaction;
                let writer = accesses.writer(read).filter(can_come);
                return Some(writer.map_or(Blocker::Forever, Blocker::Transaction));
            }
        }
        for write in accesses.final_writes_of(transaction) {
            let current = self.current[write.key as usize];
            let left = self.readers_left[current as usize] as usize;
            if left > 0 {
                let readers = readers.get(current);
                // Most readers are executed in the order of this list, so those that are left are at its end.
                let (before, after) = readers.split_at(readers.len() - left);
                let mut open = after.iter().chain(before).copied().filter(is_open);
                if let Some(reader) = open.find(|reader| *reader != transaction) {
                    return Some(Blocker::Reader(reader, current));
                }
            }
        }
        self.violated_clause(transaction)
    }

    fn execute(&mut self, transaction: u32) {
        assert!(self.positions[transaction as usize] == NOT_EXECUTED, "it is executed once");
        let accesses = self.history.accesses;
        for version in accesses.reads_of(transaction).filter_map(|read| accesses.version(read)) {
            self.readers_left[version as usize] -= 1;
        }
        for write in accesses.final_writes_of(transaction) {
            self.replaced.push(std::mem::replace(&mut self.current[write.key as usize], write.number));
        }
        self.positions[transaction as usize] = self.trail.len() as u32;
        self.trail.push(transaction);
        let is_executed = |first: &u32| self.positions[*first as usize] != NOT_EXECUTED;
        while self.by_end.get(self.first).is_some_and(is_executed) {
            self.first += 1;
        }
    }

    /// Undoes all executed transactions from this position in the trail on.
    fn undo(&mut self, position: usize) {
        let accesses = self.history.accesses;
        for transaction in self.trail.split_off(position).into_iter().rev() {
            for write in accesses.final_writes_of(transaction).rev() {
                self.current[write.key as usize] =
                    self.replaced.pop().expect("each write replaced a version");
            }
            for version in accesses.reads_of(transaction).filter_map(|read| accesses.version(read)) {
                self.readers_left[version as usize] += 1;
            }
            self.positions[transaction as usize] = NOT_EXECUTED;
            self.first = self.first.min(self.ranks[transaction as usize] as usize);
        }
    }

    /// Learns a clause from transactions that block each other in a cycle. Returns the trail position to
    /// backtrack to, or `None` if there is no serial order.
    fn resolve_conflict(&mut self, cycle: &[(u32, Blocker)]) -> Option<usize> {
        let mut conflict = Clause::default();
        for (transaction, blocker) in cycle {
            self.add_cause(*transaction, *blocker, &mut conflict);
        }
        let is_open = |literal: &Before| self.positions[literal.0 as usize] == NOT_EXECUTED;
        if conflict.iter().any(is_open) {
            // Several transactions may satisfy a clause. If one of them is unblocked, run it next.
            match self.find_unblocked(cycle) {
                Ok(unblocked) => {
                    self.next = Some(unblocked);
                    return Some(self.trail.len());
                }
                Err(clause) => conflict = clause,
            }
        }
        conflict.sort_unstable();
        conflict.dedup();
        let first = conflict.iter().map(|literal| self.positions[literal.0 as usize]);
        let last = first.max()?;
        self.clauses.learn(conflict);
        Some(last as usize)
    }

    /// Finds an executable transaction in the cycle or among its transitive blockers. If there is none, the
    /// error is the conflict clause.
    fn find_unblocked(&self, cycle: &[(u32, Blocker)]) -> Result<u32, Clause> {
        let mut list: Vec<u32> = cycle.iter().map(|(transaction, _)| *transaction).collect();
        let mut seen: FxHashSet<u32> = list.iter().copied().collect();
        let mut conflict = Clause::default();
        let mut index = 0;
        while let Some(transaction) = list.get(index).copied() {
            index += 1;
            let Some(blocker) = self.blocker(transaction) else { return Ok(transaction) };
            self.add_cause(transaction, blocker, &mut conflict);
            match blocker {
                Blocker::Forever => {}
                Blocker::Transaction(other) | Blocker::Reader(other, _) => {
                    list.extend(seen.insert(other).then_some(other));
                }
                Blocker::Clause(_, clause) => {
                    let own = self.clauses.literals(clause).iter().filter(|literal| literal.0 == transaction);
                    list.extend(own.map(|literal| literal.1).filter(|other| seen.insert(*other)));
                }
            }
        }
        // The transactions that have not run were all found to be blocked, so they cannot satisfy the clause.
        conflict.retain(|literal| self.positions[literal.0 as usize] != NOT_EXECUTED);
        Err(conflict)
    }

    /// Adds the literals that block a transaction to `conflict`.
    fn add_cause(&self, transaction: u32, blocker: Blocker, conflict: &mut Clause) {
        match blocker {
            Blocker::Forever | Blocker::Transaction(_) => {}
            Blocker::Reader(_, version) => {
                // The initial version was not written, so it has no order.
                let writer = self.history.accesses.writer_of(version);
                conflict.extend(writer.map(|writer| Before(writer, transaction)));
            }
            Blocker::Clause(other, clause) => {
                let others = self.clauses.literals(clause).iter().copied();
                conflict.extend(others.filter(|literal| *literal != Before(transaction, other)));
            }
        }
    }

    /// A clause that would be violated if this transaction were executed next.
    fn violated_clause(&self, transaction: u32) -> Option<Blocker> {
        let position = |other: u32| {
            if other == transaction { self.trail.len() as u32 } else { self.positions[other as usize] }
        };
        let is_true = |Before(first, second): Before| position(first) < position(second);
        let (other, clause) = self.clauses.find_violated(transaction, is_true)?;
        Some(Blocker::Clause(other, clause))
    }
}
