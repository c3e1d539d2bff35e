//! Read atomic and causal consistency, decided by the commit order that they imply (Biswas and Enea, OOPSLA
//! 2019).
//!
//! A read returns the last committed write to its key among those that the transaction sees. So if T3 sees
//! T2's write to a key but reads T1's value from it, then T2 committed before T1.
//!
//! Under read atomic, a transaction sees the transactions that it read from, and its predecessors in session
//! order or real time. Under causal consistency, visibility is also transitive. The level is violated if the
//! implied commit order has a cycle, together with the wr edges, session order and real time. Otherwise it
//! holds, as it puts no other constraint on the order of writes.

use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::dependencies::RegisterHistory;
use super::history::{Read, Source};
use crate::Budget;
use crate::isolation::cycle::{Names, Reason};
use crate::isolation::cycle_search::find_cycles;
use crate::isolation::findings::Finding;
use crate::isolation::graph::{EdgeKinds, Graph, GraphBuilder, TooManyEdges};
use crate::isolation::level::{Isolation, Level, Levels, Order};
use crate::isolation::shortest_cycle::{RestrictedGraph, RwRule};

/// Whether a level holds.
pub(super) enum Decision {
    Holds,
    Violated(Finding),
    Unknown,
}

/// Two writers of a key, and a reader that saw both and read what the second wrote. So the first committed
/// before the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ImpliedOrder {
    first: u32,
    second: u32,
    reader: u32,
    key: u32,
}

/// Limits the length of the vector clocks that decide causal consistency. They have one entry for each
/// *chain*, a sequence of transactions that each see all earlier ones. With more chains, that level stays
/// unknown.
const MAX_CHAINS: usize = 1024;

/// The budget is checked after this many vertices.
const VERTICES_PER_CHECK: usize = 1 << 7;

impl RegisterHistory<'_> {
    /// Decides read atomic or causal consistency. Requires that no cycle of known dependencies violates the
    /// level.
    pub(super) fn decide(&self, level: Level, budget: &Budget<'_>) -> Result<Decision, TooManyEdges> {
        let implied = match level.isolation {
            Isolation::ReadAtomic => Some(self.implied_by_read_atomic(level.order)),
            _ => self.implied_by_causal(level.order, budget)?,
        };
        let Some(mut implied) = implied else { return Ok(Decision::Unknown) };
        implied.sort_unstable();
        implied.dedup_by_key(|one| (one.first, one.second));
        let graph = Graph::build(self.transactions.len() as u32, |graph| {
            self.add_visibility(level.order, graph);
            for ImpliedOrder { first, second, .. } in &implied {
                graph.edge(*first, *second, EdgeKinds::WW);
            }
        })?;
        let found = find_cycles(&graph, budget);
        let Some(cycle) = found.list.into_iter().min_by_key(|cycle| cycle.0.len()) else {
            return Ok(if found.is_exhausted { Decision::Unknown } else { Decision::Holds });
        };
        let finding = cycle.explain(self.transactions, |from, kind, to, names| match kind {
            EdgeKinds::WW => self.implied_reason(&implied, from, to, names),
            kind => self.reason(from, kind, to, names),
        });
        Ok(Decision::Violated(Finding {
            name: "cyclic-commit-order".to_owned(),
            // As there are no predicate reads, repeatable read implies both levels.
            violates: Levels::implying(&[level.isolation, Isolation::RepeatableRead], level.order),
            because: format!("under {level}, {}", finding.because),
            ..finding
        }))
    }

    /// Why one transaction committed before another.
    fn implied_reason(
        &self,
        implied: &[ImpliedOrder],
        first: u32,
        second: u32,
        names: &mut Names<'_>,
    ) -> Option<Reason> {
        let index = implied.binary_search_by_key(&(first, second), |one| (one.first, one.second)).ok()?;
        let ImpliedOrder { reader, key, .. } = implied[index];
        let is_source = |read: &Read| read.key == key && self.accesses.writer(*read) == Some(second);
        let read = self.accesses.reads_of(reader).find(is_source)?;
        let (key, value) = (self.interner.show_key(key), self.show(self.accesses.value(read)));
        let (reader_name, one, two) = (names.get(reader), names.get(first), names.get(second));
        let because = format!(
            "{reader_name} saw both {one} and {two}, and read {two}'s value {value} from key {key}, so {one}'s write to \
             it came before {two}'s"
        );
        Some(Reason::new(key, because).shown_by(reader))
    }

    /// Adds the edges by which one transaction directly sees another: from writer to reader (wr), and those
    /// of session order or real time if `order` asks for them.
    fn add_visibility(&self, order: Order, graph: &mut GraphBuilder) {
        let RegisterHistory { accesses, transactions, committed, .. } = self;
        match order {
            Order::Plain => {}
            Order::Session => {
                for (transaction, predecessor) in (0..).zip(transactions.process_predecessors()) {
                    if let Some(predecessor) = predecessor {
                        graph.edge(predecessor, transaction, EdgeKinds::PROCESS);
                    }
                }
            }
            Order::RealTime => {
                transactions.add_order_edges(&transactions.numbers().collect::<Vec<_>>(), graph);
            }
        }
        for transaction in transactions.numbers() {
            let writers = accesses.reads_of(transaction).filter_map(|read| accesses.writer(read));
            for writer in writers.filter(|writer| committed[*writer as usize]) {
                graph.edge(writer, transaction, EdgeKinds::WR);
            }
        }
    }

    /// The committed transaction whose final write a read returned.
    fn source(&self, read: Read) -> Option<u32> {
        let Source::Write(write) = read.source else { return None };
        let writer = self.accesses.write(write).transaction;
        (self.committed[writer as usize] && self.accesses.is_final(write)).then_some(writer)
    }

    /// The commit orders that read atomic implies. A reader sees the writers that it read from, and the
    /// writers that ended before it began: all of them under real time, those of its process under session
    /// order.
    fn implied_by_read_atomic(&self, order: Order) -> Vec<ImpliedOrder> {
        let RegisterHistory { accesses, transactions, .. } = self;
        let has_real_time = order == Order::RealTime;
        let group = |one: u32| if has_real_time { 0 } else { transactions.get(one).process };
        let mut implied = Vec::new();
        // The writers that ended, in that order, by group and key.
        let mut ended: FxHashMap<(u64, u32), Vec<u32>> = FxHashMap::default();
        let mut by_end = self.committed_by_end().into_iter().filter(|_| order != Order::Plain).peekable();
        for reader in transactions.numbers() {
            while let Some(one) = by_end.next_if(|one| self.end(*one) < transactions.invocation(reader)) {
                for write in accesses.final_writes_of(one) {
                    ended.entry((group(one), write.key)).or_default().push(one);
                }
            }
            for read in accesses.reads_of(reader) {
                let Some(second) = self.source(read) else { continue };
                let key = read.key;
                let mut add = |first: u32| {
                    if first != second && first != reader {
                        implied.push(ImpliedOrder { first, second, reader, key });
                    }
                };
                let sources = accesses.reads_of(reader).filter_map(|other| self.source(other));
                sources.filter(|other| accesses.writes_to(*other, key)).for_each(&mut add);
                for first in ended.get(&(group(reader), key)).into_iter().flatten().rev().copied() {
                    // Real time already orders writers that do not overlap. Under session order, the last
                    // writer of the process follows the others, so it is enough.
                    if has_real_time && self.end(first) < transactions.invocation(second) {
                        break;
                    }
                    add(first);
                    if !has_real_time || transactions.invocation(first) > self.end(second) {
                        break;
                    }
                }
            }
        }
        implied
    }

    /// The commit orders that causal consistency implies. Returns `None` if there are too many chains, if the
    /// budget runs out, or if visibility itself is cyclic.
    fn implied_by_causal(
        &self,
        order: Order,
        budget: &Budget<'_>,
    ) -> Result<Option<Vec<ImpliedOrder>>, TooManyEdges> {
        let graph = Graph::build(self.transactions.len() as u32, |graph| self.add_visibility(order, graph))?;
        let kinds = EdgeKinds::WR.with(EdgeKinds::PROCESS).with(EdgeKinds::REALTIME);
        let visible = RestrictedGraph { graph: &graph, rule: RwRule::Any, kinds };
        let Some(vertices) = visible.topological_order() else { return Ok(None) };
        let mut clocks: FxHashMap<u32, VectorClock> = FxHashMap::default();
        let mut pass = CausalPass::new(self, order);
        for (place, vertex) in vertices.into_iter().enumerate() {
            if place.is_multiple_of(VERTICES_PER_CHECK) && (budget.expired)() {
                return Ok(None);
            }
            let mut clock = clocks.remove(&vertex).unwrap_or_default();
            let is_committed = graph.is_transaction(vertex) && self.committed[vertex as usize];
            if is_committed && !pass.visit(vertex, &mut clock) {
                return Ok(None);
            }
            for (target, _) in graph.edges_from(vertex) {
                clocks.entry(target).or_default().join(&clock);
            }
        }
        Ok(Some(pass.implied))
    }
}

/// For each chain, the length of the prefix that a transaction sees.
#[derive(Clone, Debug, Default)]
struct VectorClock(Vec<u32>);

impl VectorClock {
    fn get(&self, chain: u32) -> u32 {
        self.0.get(chain as usize).copied().unwrap_or(0)
    }

    fn set(&mut self, chain: u32, count: u32) {
        if self.0.len() <= chain as usize {
            self.0.resize(chain as usize + 1, 0);
        }
        self.0[chain as usize] = count;
    }

    fn join(&mut self, other: &VectorClock) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own = (*own).max(*other);
        }
    }
}

/// The transactions of a chain that wrote a key, each with its position in the chain.
#[derive(Debug)]
struct ChainWriters {
    chain: u32,
    list: Vec<(u32, u32)>,
}

/// Visits transactions in causal order, and derives the order of writers from what each sees.
///
/// Transactions are divided into chains, in which each transaction sees all before it. A chain has the
/// transactions of one process, and may continue with those of another process that saw all of it.
struct CausalPass<'a> {
    history: &'a RegisterHistory<'a>,
    order: Order,
    /// The length of each chain.
    chains: Vec<u32>,
    /// The chain of each process.
    processes: FxHashMap<u64, u32>,
    /// The chains that no process is extending, and that another process may therefore continue.
    free: Vec<u32>,
    /// For each key, the transactions that wrote it, grouped by chain.
    writers: FxHashMap<u32, Vec<ChainWriters>>,
    /// The clocks of the writers whose values will still be read, and the number of these reads.
    clocks: FxHashMap<u32, (Rc<VectorClock>, usize)>,
    implied: Vec<ImpliedOrder>,
}

impl<'a> CausalPass<'a> {
    fn new(history: &'a RegisterHistory<'a>, order: Order) -> CausalPass<'a> {
        CausalPass {
            history,
            order,
            chains: Vec::new(),
            processes: FxHashMap::default(),
            free: Vec::new(),
            writers: FxHashMap::default(),
            clocks: FxHashMap::default(),
            implied: Vec::new(),
        }
    }

    /// Visits a transaction and adds it to its own clock. All transactions that it sees must be visited
    /// first. Returns false if there are too many chains.
    fn visit(&mut self, transaction: u32, clock: &mut VectorClock) -> bool {
        let RegisterHistory { accesses, transactions, readers, .. } = self.history;
        for read in accesses.reads_of(transaction) {
            if let Some(writer) = self.history.source(read) {
                self.add_implied(transaction, read.key, writer, clock);
            }
        }
        // The next transaction of the process sees this one only if it ended ok.
        let is_continued = self.order != Order::Plain && transactions.ok_completion(transaction).is_some();
        let process = transactions.get(transaction).process;
        let own_chain = self.processes.get(&process).copied().filter(|_| is_continued);
        let chain = own_chain.unwrap_or_else(|| self.free_chain(clock));
        if is_continued {
            self.processes.insert(process, chain);
        } else {
            self.free.push(chain);
        }
        let position = self.chains[chain as usize] + 1;
        self.chains[chain as usize] = position;
        clock.set(chain, position);
        let mut reads = 0;
        for write in accesses.final_writes_of(transaction) {
            reads += readers.get(write.number).iter().filter(|reader| **reader != transaction).count();
            let chains = self.writers.entry(write.key).or_default();
            let index = chains.iter().position(|writers| writers.chain == chain).unwrap_or_else(|| {
                chains.push(ChainWriters { chain, list: Vec::new() });
                chains.len() - 1
            });
            chains[index].list.push((position, transaction));
        }
        if reads > 0 {
            self.clocks.insert(transaction, (Rc::new(clock.clone()), reads));
        }
        self.chains.len() <= MAX_CHAINS
    }

    /// Returns a free chain that `clock` sees completely, or else a new chain.
    fn free_chain(&mut self, clock: &VectorClock) -> u32 {
        let is_seen = |chain: &u32| clock.get(*chain) == self.chains[*chain as usize];
        if let Some(index) = self.free.iter().position(is_seen) {
            return self.free.swap_remove(index);
        }
        self.chains.push(0);
        self.chains.len() as u32 - 1
    }

    /// Records what follows when `reader` reads the write of `second` to `key`: in each chain, the last
    /// writer of the key that `reader` sees committed before `second`.
    fn add_implied(&mut self, reader: u32, key: u32, second: u32, clock: &VectorClock) {
        let Some((seen_by_second, reads_left)) = self.clocks.get_mut(&second) else { return };
        let seen_by_second = Rc::clone(seen_by_second);
        *reads_left -= 1;
        if *reads_left == 0 {
            self.clocks.remove(&second);
        }
        for ChainWriters { chain, list } in self.writers.get(&key).into_iter().flatten() {
            let seen = list.partition_point(|(position, _)| *position <= clock.get(*chain));
            let Some((position, first)) = seen.checked_sub(1).map(|last| list[last]) else { continue };
            if first != second && seen_by_second.get(*chain) < position {
                self.implied.push(ImpliedOrder { first, second, reader, key });
            }
        }
    }
}
