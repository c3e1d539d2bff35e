//! Whether all reads of several keys see the writes in one order.

use std::collections::{BTreeMap, BTreeSet};

use petgraph::graph::DiGraph;
use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Map, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, by_key, impossible_read, wrong};
use crate::cycle::{self, Edge, Node};
use crate::describe::returned;
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};

/// Finds long forks, in the terms of Jepsen's `long-fork`. Parallel snapshot isolation allows this anomaly,
/// and snapshot isolation forbids it.
///
/// Operations, with any `f`: a write `[["w", key, value]]` of a key that is written once; a read of several
/// keys `[["r", key, value], ...]`, where nil means that the key was not written yet. A read that shows key A
/// but not key B orders the write of A before the write of B. Jepsen compares pairs of reads of the same
/// keys. This checker finds any reads that put writes in a cycle, so groups of keys may overlap.
///
/// - *long-fork*: reads show the writes in contradictory orders;
/// - *G1a*: a read shows a write that failed;
/// - *future-read*: a read shows a write that began only after the read had ended;
/// - *garbage-read*: a read shows a value that is not the one written to the key.
///
/// Each of them is *invalid*. A write that ended `info` may or may not be seen. A read that ended `info` is
/// ignored. *Unknown* if a key is written twice, or read with two values and never written, as the order of
/// writes is unclear then. *Unknown* also if no read shows some of its keys and not others.
#[derive(Clone, Copy, Debug, Default)]
pub struct LongFork;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 4] = ["garbage-read", "G1a", "future-read", "long-fork"];

/// The keys of a read, each with its value if it has one.
type KeyValues = Vec<(ValueId, Option<ValueId>)>;

/// The writes and reads of a group of keys.
#[derive(Debug, Default)]
struct KeyGroup<'h> {
    values: ValueTable,
    writes: BTreeMap<ValueId, (ValueId, Pair<'h>)>,
    reads: Vec<(Pair<'h>, KeyValues)>,
    /// For each pair of keys `(a, b)`, the first read that shows that `a` was written before `b`.
    precedence: BTreeMap<(ValueId, ValueId), Pair<'h>>,
}

impl<'h> KeyGroup<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        let error = |reason: &str| wrong(&pair, reason);
        let parts = |micro_op: &'h Value| match micro_op.as_array().map(Vec::as_slice) {
            Some([verb, key, value]) => verb.as_str().map(|verb| (verb, key, value)),
            _ => None,
        };
        let micro_ops = |value: &'h Value| {
            let list = value.as_array().ok_or_else(|| error("a transaction is a list of micro-ops"))?;
            let list: Option<Vec<_>> = list.iter().map(parts).collect();
            list.ok_or_else(|| error("a micro-op is [\"r\" or \"w\", key, value]"))
        };
        let list = micro_ops(&pair.invoke.value)?;
        if let [("w", key, value)] = list[..] {
            let (key, value) = (self.values.intern(key), self.values.intern(value));
            if let Some((_, before)) = self.writes.insert(key, (value, pair)) {
                let (key, before) = (self.values.get(key), before.invoke.index);
                return Err(error(&format!("the key {key} was written before, in op {before}")));
            }
        } else if list.iter().any(|(verb, _, _)| *verb != "r") {
            return Err(error("this is neither a write of one key nor a read of several"));
        } else if let Some(result) = returned(&pair) {
            let mut keys: KeyValues = Vec::with_capacity(list.len());
            for (_, key, value) in micro_ops(result)? {
                let value = (!value.is_null()).then(|| self.values.intern(value));
                keys.push((self.values.intern(key), value));
            }
            self.reads.push((pair, keys));
        }
        Ok(size_of::<Pair<'_>>() * 2)
    }

    /// Checks each read by itself, and adds the precedence that it shows.
    fn check_reads(&mut self, anomalies: &mut Anomalies, budget: &Budget<'_>) -> Result<(), Undecided> {
        let mut unwritten: BTreeMap<ValueId, (ValueId, u64)> = BTreeMap::new();
        for (step, (read, keys)) in (0..).zip(&self.reads) {
            let index = read.invoke.index;
            let mut present = Vec::new();
            for (key, value) in keys {
                let Some(value) = value else { continue };
                if let Some((written, write)) = self.writes.get(key) {
                    let op = write.invoke.index;
                    let (name, reason) = if written != value {
                        let written = self.values.get(*written);
                        ("garbage-read", format!("the only write of that key (op {op}) wrote {written}"))
                    } else if let Some((name, reason)) = impossible_read(read, write) {
                        (name, format!("its write (op {op}) {reason}"))
                    } else {
                        present.push(*key);
                        continue;
                    };
                    anomalies.report(name, [*write, *read], || {
                        let (key, value) = (self.values.get(*key), self.values.get(*value));
                        format!("a read (op {index}) shows {value} at key {key}, but {reason}")
                    });
                } else {
                    let (first, op) = *unwritten.entry(*key).or_insert((*value, index));
                    if first != *value {
                        let [key, value, first] = [*key, *value, first].map(|one| self.values.get(one));
                        return Err(format!(
                            "op {index}: key {key} has the value {value} here and {first} in op {op}, but no write of it is \
                             in the history"
                        ).into());
                    }
                    present.push(*key);
                }
            }
            for (absent, _) in keys.iter().filter(|(_, value)| value.is_none()) {
                for key in &present {
                    self.precedence.entry((*key, *absent)).or_insert(*read);
                }
            }
            budget.check(step, self.precedence.len() * size_of::<((ValueId, ValueId), Pair<'_>)>() * 2)?;
        }
        Ok(())
    }

    /// Finds cycles of keys: all cycles of length 2, and a shortest cycle in each strongly connected
    /// component that has none of length 2.
    fn cycles(&self) -> Vec<Vec<ValueId>> {
        let is_mutual =
            |(one, two): &&(ValueId, ValueId)| one < two && self.precedence.contains_key(&(*two, *one));
        let mut cycles: Vec<Vec<ValueId>> =
            self.precedence.keys().filter(is_mutual).map(|(one, two)| vec![*one, *two]).collect();
        let paired: BTreeSet<u32> = cycles.iter().map(|pair| pair[0].number()).collect();
        let graph: DiGraph<(), ()> =
            DiGraph::from_edges(self.precedence.keys().map(|(one, two)| (one.number(), two.number())));
        for component in cycle::components(&graph).filter(|component| component.is_disjoint(&paired)) {
            let cycle = cycle::shortest(&graph, &component);
            cycles.push(cycle.into_iter().map(ValueId::from_number).collect());
        }
        cycles
    }

    /// Builds the anomaly for a cycle of keys.
    fn long_fork(&self, cycle: &[ValueId]) -> Anomaly {
        let next = cycle.iter().cycle().skip(1);
        let (mut sentences, mut reads) = (Vec::new(), Vec::new());
        for (one, two) in cycle.iter().zip(next) {
            let Some(read) = self.precedence.get(&(*one, *two)) else { continue };
            let [one, two] = [*one, *two].map(|key| self.values.get(key));
            sentences.push(format!("a read (op {}) shows key {one} and not {two}", read.invoke.index));
            reads.push(*read);
        }
        let keys: Vec<Value> = cycle.iter().map(|key| self.values.get(*key)).collect();
        let because =
            format!("{}: no order of the writes explains all of these reads", sentences.join(", and "));
        let mut details = self.details(cycle, &reads).unwrap_or_default();
        details.insert("keys".to_owned(), keys.into());
        anomaly("long-fork", because, reads, details)
    }

    /// The cycle through writes and reads, if all writes are in the history. Each write comes before the read
    /// that shows it, and that read before the write that it does not show.
    fn details(&self, cycle: &[ValueId], reads: &[Pair<'_>]) -> Option<Map<String, Value>> {
        let (mut nodes, mut edges) = (Vec::new(), Vec::new());
        for (index, (key, read)) in cycle.iter().zip(reads).enumerate() {
            let (value, write) = self.writes.get(key)?;
            let [writer, reader, next] =
                [2 * index, 2 * index + 1, (2 * index + 2) % (2 * cycle.len())].map(cycle::name);
            let (key, missing) = (self.show_key(*key), self.show_key(cycle[(index + 1) % cycle.len()]));
            let value = self.values.get(*value);
            let wr = format!("{reader} read {value} from key {key}, which {writer} wrote");
            let rw = format!("{reader} read nothing from key {missing}, which {next} wrote");
            nodes.extend([Node::of(write), Node::of(read)]);
            edges.extend([Edge::new("wr", Some(key), wr), Edge::new("rw", Some(missing), rw)]);
        }
        Some(cycle::details(&nodes, &edges))
    }

    /// A key as text.
    fn show_key(&self, key: ValueId) -> String {
        match self.values.get(key) {
            Value::String(text) => text,
            other => other.to_string(),
        }
    }
}

impl Decide for LongFork {
    fn name(&self) -> &'static str {
        "long-fork"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut groups = by_key(history, budget, |group: &mut KeyGroup<'_>, pair| group.add(pair))?;
        let mut anomalies = Anomalies::within(budget);
        for group in &mut groups {
            group.check_reads(&mut anomalies, budget)?;
            for cycle in group.cycles() {
                anomalies.add("long-fork", || group.long_fork(&cycle));
            }
        }
        let sum = |count: fn(&KeyGroup<'_>) -> usize| groups.iter().map(count).sum::<usize>();
        let (reads, writes) = (sum(|group| group.reads.len()), sum(|group| group.writes.len()));
        let orders = sum(|group| group.precedence.len());
        let facts = format!("{writes} writes, {reads} reads that show the order of {orders} pairs of keys");
        let tested = match orders {
            0 => Err("no read shows some of its keys and not others"),
            _ => Ok(": one order explains them all"),
        };
        let counts = [("reads", reads), ("writes", writes), ("orders", orders)];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
