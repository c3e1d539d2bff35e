//! The dependencies between transactions over lists: as edges of a graph, and in words.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::history::{Append, ListHistory, Read};
use crate::Budget;
use crate::isolation::cycle::{Names, Reason};
use crate::isolation::cycle_search::{FoundCycles, find_cycles};
use crate::isolation::graph::{EdgeKinds, Graph, GraphBuilder, TooManyEdges};
use crate::sort::OrderBy;

/// Some of the transactions, as the vertices of a graph.
#[derive(Debug)]
pub(super) struct Vertices {
    /// The transaction of each vertex, sorted.
    pub(super) transactions: Vec<u32>,
    by_transaction: FxHashMap<u32, u32>,
    /// For each vertex, the position of its transaction in the original, unsorted list.
    ranks: Vec<u32>,
}

impl Vertices {
    pub(super) fn new(ranked: &[u32]) -> Vertices {
        let mut transactions = ranked.to_vec();
        transactions.sort_unstable();
        let by_transaction: FxHashMap<u32, u32> = transactions.iter().copied().zip(0..).collect();
        let mut ranks = vec![0; transactions.len()];
        for (rank, transaction) in (0..).zip(ranked) {
            ranks[by_transaction[transaction] as usize] = rank;
        }
        Vertices { transactions, by_transaction, ranks }
    }

    fn get(&self, transaction: u32) -> Option<u32> {
        self.by_transaction.get(&transaction).copied()
    }

    fn get_all(&self, transactions: &[u32]) -> Vec<u32> {
        transactions.iter().filter_map(|transaction| self.get(*transaction)).collect()
    }

    /// Returns those of `transactions` that are in the graph, in the order of the list from which the
    /// vertices were made.
    pub(super) fn ranked(&self, transactions: &[u32]) -> Vec<u32> {
        let mut vertices = self.get_all(transactions);
        vertices.order_by(|vertex| self.ranks[*vertex as usize]);
        vertices.into_iter().map(|vertex| self.transactions[vertex as usize]).collect()
    }

    /// Adds an edge, if both transactions are vertices.
    fn add_edge(&self, graph: &mut GraphBuilder, from: u32, to: u32, kind: EdgeKinds) {
        if let (Some(from), Some(to)) = (self.get(from), self.get(to)) {
            graph.edge(from, to, kind);
        }
    }
}

impl ListHistory<'_> {
    /// Finds the cycles among `vertices`, with the additional ww edges `assumed`.
    pub(super) fn cycles(
        &self,
        vertices: &Vertices,
        assumed: &[[u32; 2]],
        budget: &Budget<'_>,
    ) -> Result<FoundCycles, TooManyEdges> {
        let graph = Graph::build(vertices.transactions.len() as u32, |graph| {
            self.transactions.add_order_edges(&vertices.transactions, graph);
            self.add_dependencies(vertices, graph);
            for [from, to] in assumed {
                vertices.add_edge(graph, *from, *to, EdgeKinds::WW);
            }
        })?;
        Ok(find_cycles(&graph, budget).with_transactions(&vertices.transactions))
    }

    /// Adds the dependencies between some of the transactions. Elements that no committed transaction
    /// appended are skipped.
    ///
    /// A reader gets an anti-dependency (rw) edge to every later writer of the key, and not only to the next
    /// one. Read atomic and causal consistency forbid the reader to see any of these writers.
    fn add_dependencies(&self, vertices: &Vertices, graph: &mut GraphBuilder) {
        let mut readers: BTreeMap<u32, Vec<(u32, Read)>> = BTreeMap::new();
        let mut unread_keys: BTreeSet<u32> = BTreeSet::new();
        let transactions = vertices.transactions.iter().copied();
        for transaction in transactions.filter(|transaction| self.is_committed(*transaction)) {
            for append in self.accesses.appends_of(transaction) {
                if let Some(position) = append.position {
                    if let Some((next, _)) = self.writer_from(append.key, position + 1) {
                        vertices.add_edge(graph, transaction, next, EdgeKinds::WW);
                    }
                } else {
                    unread_keys.insert(append.key);
                }
            }
            for read in self.accesses.reads_of(transaction) {
                if let Some((writer, _)) = self.writer_before(read.key, read.length) {
                    vertices.add_edge(graph, writer, transaction, EdgeKinds::WR);
                }
                readers.entry(read.key).or_default().push((transaction, read));
            }
            for writer in self.incompatible_sources(transaction) {
                vertices.add_edge(graph, *writer, transaction, EdgeKinds::WR);
            }
        }
        for key in unread_keys {
            let writers = self.unread_writers(key);
            if let Some((last, _)) = self.writer_before(key, self.order_length(key)) {
                for writer in writers {
                    vertices.add_edge(graph, last, *writer, EdgeKinds::WW);
                }
            }
        }
        for (key, reads) in readers {
            self.add_anti_dependencies(vertices, key, &reads, graph);
        }
    }

    /// Adds rw edges from the readers of a key to every later writer, by way of a chain of auxiliary vertices
    /// along the version order. A reader that also writes the key must not reach itself. It gets direct
    /// edges, up to its own append.
    fn add_anti_dependencies(
        &self,
        vertices: &Vertices,
        key: u32,
        reads: &[(u32, Read)],
        graph: &mut GraphBuilder,
    ) {
        let length = self.order_length(key);
        let writer_at = |position: u32| vertices.get(self.writer_at(key, position)?);
        // No edge leads to a position before the first read.
        let start = reads.iter().map(|(_, read)| read.length).min().unwrap_or(length);
        let writers: Vec<(u32, u32)> =
            (start..length).filter_map(|position| Some((position, writer_at(position)?))).collect();
        let chain: Vec<u32> = writers.iter().map(|_| graph.auxiliary_vertex()).collect();
        for (index, link) in chain.iter().enumerate() {
            graph.edge(*link, writers[index].1, EdgeKinds::AUXILIARY);
            if let Some(next) = chain.get(index + 1) {
                graph.edge(*link, *next, EdgeKinds::AUXILIARY);
            }
        }
        let index_of = |position: u32| writers.partition_point(|(other, _)| *other < position);
        // The readers that precede the key's unread appends.
        let mut last_readers: Vec<u32> = Vec::new();
        for (transaction, read) in reads {
            let Some(reader) = vertices.get(*transaction) else { continue };
            let own = self.accesses.appends_of(*transaction).filter(|append| append.key == key);
            let own = own.map(|append| append.position.unwrap_or(length)).min();
            let next = index_of(read.length);
            if let Some(end) = own {
                for (_, writer) in &writers[next..index_of(end).max(next)] {
                    graph.edge(reader, *writer, EdgeKinds::RW);
                }
            } else if let Some(link) = chain.get(next) {
                graph.edge(reader, *link, EdgeKinds::RW);
            }
            if own.is_none_or(|own| own == length) {
                last_readers.push(reader);
            }
        }
        last_readers.sort_unstable();
        last_readers.dedup();
        let unread_writers = vertices.get_all(self.unread_writers(key));
        if !unread_writers.is_empty() {
            graph.all_pairs(&last_readers, &unread_writers, EdgeKinds::RW);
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
        match kind {
            EdgeKinds::WW => {
                let mut appends = self.accesses.appends_of(from);
                appends.find_map(|append| self.ww_reason(from, append, to, names))
            }
            EdgeKinds::WR => self.wr_reason(from, to, names),
            EdgeKinds::RW => self.rw_reason(from, to, names),
            _ => None,
        }
    }

    /// Explains why `append`, made by `from`, precedes an append of `to`. Returns `None` if it does not.
    fn ww_reason(&self, from: u32, append: Append, to: u32, names: &mut Names<'_>) -> Option<Reason> {
        let Append { key, element, position } = append;
        let position = position?;
        let elements = &self.accesses.objects.orders[key as usize].elements;
        let (end, next, is_read) = match self.writer_from(key, position + 1) {
            Some((writer, next)) if writer == to => (next, elements[next as usize], true),
            None if self.unread_writers(key).contains(&to) => {
                let mut appends = self.accesses.appends_of(to);
                (position, appends.find(|one| one.key == key && one.position.is_none())?.element, false)
            }
            _ => return None,
        };
        let (reader, length) = self.first_reader(key, end);
        let excerpt = position as usize..end as usize + 1;
        let list = self.interner.show_excerpt(&elements[..length as usize], excerpt);
        let key = self.interner.show_key(key);
        let [element, next] = [element, next].map(|element| self.interner.show_value(element));
        let without = if is_read { String::new() } else { format!(", without {next}") };
        let because = format!(
            "{} read {list} from key {key}{without}, so {}'s append of {element} came before {}'s append of {next}",
            names.get(reader),
            names.get(from),
            names.get(to)
        );
        Some(Reason::new(key, because).shown_by(reader))
    }

    fn wr_reason(&self, from: u32, to: u32, names: &mut Names<'_>) -> Option<Reason> {
        let compatible = self.accesses.reads_of(to).find_map(|read| {
            let (writer, position) = self.writer_before(read.key, read.length)?;
            let elements = &self.accesses.objects.orders[read.key as usize].elements;
            (writer == from).then(|| (read.key, elements[position as usize]))
        });
        let incompatible = || {
            let mut reads =
                self.accesses.objects.incompatible_reads.iter().filter(|read| read.transaction == to);
            reads.find_map(|read| {
                let last = *read.list[..read.length as usize].last()?;
                (self.writer_of(read, last) == Some(from)).then_some((read.key, last))
            })
        };
        let (key, element) = compatible.or_else(incompatible)?;
        let (key, element) = (self.interner.show_key(key), self.interner.show_value(element));
        let (writer, reader) = (names.get(from), names.get(to));
        let because = format!("{reader} read {element} from key {key}, which {writer} appended");
        Some(Reason::new(key, because))
    }

    fn rw_reason(&self, from: u32, to: u32, names: &mut Names<'_>) -> Option<Reason> {
        self.accesses.reads_of(from).find_map(|read| {
            let is_later = |append: &Append| {
                append.key == read.key && append.position.is_none_or(|position| position >= read.length)
            };
            let missing = self.accesses.appends_of(to).find(is_later)?;
            let length = read.length as usize;
            let elements = &self.accesses.objects.orders[read.key as usize].elements[..length];
            let list = self.interner.show_excerpt(elements, length..length);
            let (key, element) =
                (self.interner.show_key(read.key), self.interner.show_value(missing.element));
            let (reader, writer) = (names.get(from), names.get(to));
            let because =
                format!("{reader} read {list} from key {key}, without {element}, which {writer} appended");
            Some(Reason::new(key, because))
        })
    }
}
