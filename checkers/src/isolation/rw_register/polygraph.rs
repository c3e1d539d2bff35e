//! A polygraph (Papadimitriou 1979): the fixed constraints and the open choices for an order of transactions.
//!
//! A transaction takes its snapshot at its *start*, and its writes become visible at its *commit*. Both are
//! vertices. For serializability, they are one vertex. Known dependencies, session order and real time are
//! edges from commits to starts. Which of two writers of a key commits first is a choice.

use rustc_hash::FxHashMap;

use super::dependencies::{RegisterHistory, SparseRows};
use super::history::Source;
use super::topological_order::FixedEdges;
use super::witness::Event;
use crate::isolation::graph::{EdgeKinds, Graph, TooManyEdges};
use crate::isolation::level::{Isolation, Level, Order};
use crate::sort::OrderBy;

/// The constraints on a set of transactions at one isolation level.
#[derive(Debug)]
pub(super) struct Polygraph {
    isolation: Isolation,
    /// The transactions, in invocation order. The index of a transaction here is the number of its start
    /// vertex.
    pub(super) transactions: Vec<u32>,
    /// A transaction's commit vertex is its start vertex plus this offset.
    commit_offset: u32,
    pub(super) edges: FixedEdges,
    /// For each transaction the registers that it reads, each with the transaction that wrote the value or
    /// `INITIAL`.
    reads: SparseRows<(u32, u32)>,
    /// For each transaction the registers that it writes.
    writes: SparseRows,
    /// The number of registers.
    registers: usize,
    /// The transactions in the order in which they ended.
    by_end: Vec<u32>,
}

/// Sentinel for the writer of a register's initial value.
pub(super) const INITIAL: u32 = u32::MAX;

/// A place where an order does not explain the history yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conflict {
    /// Two writers of a key, in their current order. The first may be `INITIAL`.
    pub(super) writers: (u32, u32),
    /// If the writers keep their order, the first vertex must come before the second.
    pub(super) edge: Option<(u32, u32)>,
}

impl Polygraph {
    /// Builds the polygraph of a sorted subset of the committed transactions. Ignores reads from writers
    /// outside the subset. So if the subset has no valid order, neither has the whole history.
    pub(super) fn new(
        history: &RegisterHistory<'_>,
        level: Level,
        transactions: Vec<u32>,
    ) -> Result<Polygraph, TooManyEdges> {
        let accesses = history.accesses;
        let count = transactions.len();
        let order = Graph::build(count as u32, |graph| {
            if level.order != Order::Plain {
                history.transactions.add_order_edges(&transactions, graph);
            }
        })?;
        let is_split = level.isolation != Isolation::Serializable;
        let commit_offset = if is_split { order.vertices() as u32 } else { 0 };
        let commit = |vertex: u32| if order.is_transaction(vertex) { vertex + commit_offset } else { vertex };
        let mut registers: FxHashMap<u32, u32> = FxHashMap::default();
        let mut register = |key: u32| {
            let next = registers.len() as u32;
            *registers.entry(key).or_insert(next)
        };
        let (mut reads, mut writes, mut edges) = (Vec::new(), Vec::new(), Vec::new());
        for (reader, transaction) in (0..).zip(&transactions) {
            for read in accesses.reads_of(*transaction) {
                let source = match read.source {
                    Source::Initial => INITIAL,
                    Source::Unwritten(_) => continue,
                    Source::Write(write) => {
                        let source = accesses.write(write).transaction;
                        let Ok(source) = transactions.binary_search(&source) else { continue };
                        if source as u32 == reader {
                            continue;
                        }
                        edges.push((commit(source as u32), reader));
                        source as u32
                    }
                };
                reads.push((reader, (register(read.key), source)));
            }
            writes.extend(accesses.final_writes_of(*transaction).map(|write| (reader, register(write.key))));
            if is_split {
                edges.push((reader, commit(reader)));
            }
        }
        let without_real_time = EdgeKinds::REALTIME.with(EdgeKinds::AUXILIARY);
        for from in 0..order.vertices() as u32 {
            for (to, kind) in order.edges_from(from) {
                if level.order == Order::RealTime || !without_real_time.contains(kind) {
                    edges.push((commit(from), to));
                }
            }
        }
        let vertices = order.vertices() + if is_split { count } else { 0 };
        let mut by_end: Vec<u32> = (0..count as u32).collect();
        by_end.order_by(|index| history.end(transactions[*index as usize]));
        Ok(Polygraph {
            isolation: level.isolation,
            commit_offset,
            edges: FixedEdges {
                predecessors: SparseRows::new(vertices, || edges.iter().map(|(from, to)| (*to, *from))),
                successors: SparseRows::new(vertices, || edges.iter().copied()),
            },
            reads: SparseRows::new(count, || reads.iter().copied()),
            writes: SparseRows::new(count, || writes.iter().copied()),
            registers: registers.len(),
            by_end,
            transactions,
        })
    }

    /// The transaction that starts at a vertex, and the one that commits there.
    pub(super) fn events(&self, vertex: u32) -> (Option<u32>, Option<u32>) {
        let transaction = |index: u32| ((index as usize) < self.transactions.len()).then_some(index);
        (transaction(vertex), vertex.checked_sub(self.commit_offset).and_then(transaction))
    }

    /// An order of all vertices as events of the transactions.
    pub(super) fn schedule(&self, vertices: &[u32]) -> impl DoubleEndedIterator<Item = Event> + Clone {
        let number = |index: u32| self.transactions[index as usize];
        vertices.iter().flat_map(move |vertex| {
            let (start, commit) = self.events(*vertex);
            let start = start.map(|index| Event::Start(number(index)));
            start.into_iter().chain(commit.map(|index| Event::Commit(number(index))))
        })
    }

    fn commit(&self, transaction: u32) -> u32 {
        transaction + self.commit_offset
    }

    /// The edge that follows if one of two writers of a key commits first.
    pub(super) fn writer_edge(&self, first: u32, second: u32) -> (u32, u32) {
        match self.isolation {
            // The second writer must see the write that it overwrites.
            Isolation::Snapshot => (self.commit(first), second),
            _ => (self.commit(first), self.commit(second)),
        }
    }

    /// An order of all vertices that respects all edges, and explains most reads. Returns `None` if the edges
    /// have a cycle.
    ///
    /// A vertex is placed after its predecessors. A writer also waits for the remaining readers of the
    /// previous value, unless they depend on the writer.
    pub(super) fn initial_order(&self) -> Option<Vec<u32>> {
        let vertices = self.edges.successors.len();
        let mut order = Vec::with_capacity(vertices);
        let mut states = vec![Progress::New; vertices];
        // Vertices that no longer wait for readers.
        let mut is_impatient = vec![false; vertices];
        let mut registers = Registers::new(self);
        let mut stack: Vec<Waiting> = Vec::new();
        for transaction in &self.by_end {
            let mut next = Some(self.commit(*transaction));
            loop {
                if let Some(vertex) = next.take().filter(|vertex| states[*vertex as usize] == Progress::New) {
                    states[vertex as usize] = Progress::Waiting;
                    stack.push(Waiting { vertex, predecessors: 0, is_for_reader: false });
                }
                let Some(top) = stack.last_mut() else { break };
                let vertex = top.vertex;
                top.is_for_reader = false;
                let predecessors = self.edges.predecessors.get(vertex);
                let is_done = |other: &&u32| states[**other as usize] == Progress::Done;
                top.predecessors += predecessors[top.predecessors..].iter().take_while(is_done).count();
                if let Some(other) = predecessors.get(top.predecessors).copied() {
                    next = Some(other);
                    if states[other as usize] == Progress::Waiting {
                        // Break the cycle: its last vertex that waits for a reader stops waiting.
                        let start = stack.iter().rposition(|one| one.vertex == other)?;
                        let last = start + stack[start..].iter().rposition(|one| one.is_for_reader)?;
                        for one in stack.drain(last + 1..) {
                            states[one.vertex as usize] = Progress::New;
                        }
                        is_impatient[stack[last].vertex as usize] = true;
                        next = None;
                    }
                    continue;
                }
                if !is_impatient[vertex as usize] {
                    let blocker = registers.blocker(vertex, &states);
                    next = blocker.filter(|other| states[*other as usize] == Progress::New);
                    top.is_for_reader = next.is_some();
                }
                if next.is_none() {
                    registers.execute(vertex);
                    states[vertex as usize] = Progress::Done;
                    order.push(vertex);
                    stack.pop();
                }
            }
        }
        // Auxiliary vertices that nothing depends on.
        order.extend((0..vertices as u32).filter(|vertex| states[*vertex as usize] == Progress::New));
        Some(order)
    }

    /// The places where an order of all vertices does not explain the history.
    pub(super) fn conflicts(&self, vertices: &[u32], positions: &[u32]) -> Vec<Conflict> {
        let mut writers = vec![INITIAL; self.registers];
        let mut conflicts = Vec::new();
        for vertex in vertices {
            let (start, commit) = self.events(*vertex);
            for (register, source) in start.into_iter().flat_map(|reader| self.reads.get(reader)) {
                let writer = writers[*register as usize];
                if writer != *source {
                    let edge = Some((*vertex, self.commit(writer)));
                    conflicts.push(Conflict { writers: (*source, writer), edge });
                }
            }
            let Some(second) = commit else { continue };
            for register in self.writes.get(second) {
                let first = std::mem::replace(&mut writers[*register as usize], second);
                let is_concurrent = || positions[self.commit(first) as usize] > positions[second as usize];
                if self.isolation == Isolation::Snapshot && first != INITIAL && is_concurrent() {
                    conflicts.push(Conflict { writers: (first, second), edge: None });
                }
            }
        }
        conflicts
    }

    /// Approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        let edges = 2 * self.edges.successors.bytes();
        edges + self.reads.bytes() + self.writes.bytes() + 8 * self.transactions.len()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    New,
    Waiting,
    Done,
}

/// A vertex that waits for the next one in the stack.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    vertex: u32,
    /// How many predecessors of the vertex have been placed so far.
    predecessors: usize,
    is_for_reader: bool,
}

/// The state of all registers while transactions are executed.
struct Registers<'a> {
    polygraph: &'a Polygraph,
    /// For each register the last writer.
    writers: Vec<u32>,
    /// For each register the transaction that started and will write it.
    owners: Vec<u32>,
    /// The readers of each `(register, writer)`, and how many of them are known to be done.
    readers: FxHashMap<(u32, u32), (Vec<u32>, usize)>,
}

impl<'a> Registers<'a> {
    fn new(polygraph: &'a Polygraph) -> Registers<'a> {
        let mut readers: FxHashMap<(u32, u32), (Vec<u32>, usize)> = FxHashMap::default();
        for reader in 0..polygraph.transactions.len() as u32 {
            for read in polygraph.reads.get(reader) {
                readers.entry(*read).or_default().0.push(reader);
            }
        }
        let unknown = vec![INITIAL; polygraph.registers];
        Registers { polygraph, writers: unknown.clone(), owners: unknown, readers }
    }

    /// A vertex that should precede `vertex`: the commit of a concurrent writer, or a reader of the value
    /// that `vertex` overwrites.
    fn blocker(&mut self, vertex: u32, states: &[Progress]) -> Option<u32> {
        let polygraph = self.polygraph;
        let (start, commit) = polygraph.events(vertex);
        if let Some(start) = start.filter(|_| polygraph.isolation == Isolation::Snapshot) {
            let owners = polygraph.writes.get(start).iter().map(|register| self.owners[*register as usize]);
            if let Some(owner) = owners.into_iter().find(|owner| *owner != INITIAL) {
                return Some(polygraph.commit(owner));
            }
        }
        let commit = commit?;
        for register in polygraph.writes.get(commit) {
            let version = (*register, self.writers[*register as usize]);
            let Some((readers, done)) = self.readers.get_mut(&version) else { continue };
            while let Some(reader) = readers.get(*done).copied() {
                if reader != commit && states[reader as usize] != Progress::Done {
                    return Some(reader);
                }
                *done += 1;
            }
        }
        None
    }

    fn execute(&mut self, vertex: u32) {
        let (start, commit) = self.polygraph.events(vertex);
        for register in start.into_iter().flat_map(|start| self.polygraph.writes.get(start)) {
            self.owners[*register as usize] = start.unwrap_or(INITIAL);
        }
        for register in commit.into_iter().flat_map(|commit| self.polygraph.writes.get(commit)) {
            self.writers[*register as usize] = commit.unwrap_or(INITIAL);
            self.owners[*register as usize] = INITIAL;
        }
    }
}
