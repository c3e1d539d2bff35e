//! Finds reads that show a write but miss an earlier, acknowledged write.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Value, Verdict};
use serde_json::json;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, by_key, completed, impossible_read, wrong};
use crate::cycle::{self, Edge, Node};
use crate::describe::returned;
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};

/// Checks blind writes of many values, and reads that return all values, in the terms of Jepsen's
/// `causal-reverse` (at first called `comments`). Serializability allows this anomaly, and strict
/// serializability forbids it.
///
/// Operations: `write` with a value that is written once; `read`, whose `ok` value is a list of all values.
/// Keys are independent.
///
/// - *causal-reverse*: a read shows B but not A, although the write of A was acknowledged before the write of
///   B began;
/// - *G1a*: a read shows a value whose write failed;
/// - *future-read*: a read shows a value whose write began only after the read had ended.
///
/// Each is *invalid*. A write that ended `info` need not be visible. If it is, all writes that were
/// acknowledged before it began must be visible too. Values without a write are counted as `unexplained`, as
/// they may predate the history. *Unknown* if a value is written twice, or if no read shows a write that
/// began after another was acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub struct CausalReverse;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 3] = ["G1a", "future-read", "causal-reverse"];

/// The writes and reads of one key.
#[derive(Debug, Default)]
struct KeyHistory<'h> {
    writes: BTreeMap<ValueId, Pair<'h>>,
    reads: Vec<(Pair<'h>, BTreeSet<ValueId>)>,
}

impl<'h> KeyHistory<'h> {
    /// Adds an operation. Returns its size in bytes.
    fn add(&mut self, pair: Pair<'h>, values: &mut ValueTable) -> Result<usize, String> {
        let mut elements = 0;
        match (pair.invoke.f.as_str(), returned(&pair)) {
            ("write", _) => {
                let value = &pair.invoke.value;
                if let Some(before) = self.writes.insert(values.intern(value), pair) {
                    let before = before.invoke.index;
                    return Err(wrong(&pair, format!("{value} was written before, in op {before}")));
                }
            }
            ("read", None) => {}
            ("read", Some(Value::Array(list))) => {
                elements = list.len();
                self.reads.push((pair, list.iter().map(|value| values.intern(value)).collect()));
            }
            ("read", Some(_)) => return Err(wrong(&pair, "a read returns a list of values")),
            (other, _) => return Err(wrong(&pair, format!("unknown operation `{other}`"))),
        }
        Ok(elements * size_of::<ValueId>() * 4 + size_of::<Pair<'_>>() * 2)
    }

    /// The acknowledged writes, with the events that acknowledged them, in order.
    fn acknowledged(&self) -> Vec<(u64, ValueId)> {
        let acknowledged = self.writes.iter().filter(|(_, write)| write.outcome() == Kind::Ok);
        let mut list: Vec<_> = acknowledged.map(|(value, write)| (completed(write), *value)).collect();
        list.sort_unstable();
        list
    }
}

/// The anomaly of a read that shows `write` but not `before`. `missing` is the total number of missing
/// values.
fn reversed(before: Pair<'_>, write: Pair<'_>, read: Pair<'_>, missing: usize) -> Anomaly {
    let (value, lost) = (&write.invoke.value, &before.invoke.value);
    let because = format!(
        "write {lost} (op {}) was acknowledged before write {value} (op {}) began, but a read (op {}) shows {value} without \
         {lost}",
        before.invoke.index, write.invoke.index, read.invoke.index
    );
    let (end, begin) = (completed(&before), write.invoke.index);
    let edges = [
        ("realtime", format!("T1 ended at event {end}, before T2 began at event {begin}")),
        ("wr", format!("T3 read {value}, which T2 wrote")),
        ("rw", format!("T3 did not read {lost}, which T1 wrote")),
    ];
    let edges = edges.map(|(class, because)| Edge::new(class, None, because));
    let mut details = cycle::details(&[&before, &write, &read].map(Node::of), &edges);
    details.insert("missing".to_owned(), json!(missing));
    anomaly("causal-reverse", because, vec![before, write, read], details)
}

impl Decide for CausalReverse {
    fn name(&self) -> &'static str {
        "causal-reverse"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut values = ValueTable::default();
        let keys = by_key(history, budget, |key: &mut KeyHistory<'_>, pair| key.add(pair, &mut values))?;
        let mut anomalies = Anomalies::within(budget);
        // Count the reads that test the order of writes, and the values that have no write.
        let (mut compared, mut unexplained) = (0, 0);
        for key in &keys {
            let acknowledged = key.acknowledged();
            let ranks: BTreeMap<ValueId, usize> =
                acknowledged.iter().map(|(_, value)| *value).zip(0..).collect();
            for (step, (read, seen)) in (0..).zip(&key.reads) {
                budget.check(step, 0)?;
                let mut newest: Option<Pair<'_>> = None;
                for value in seen {
                    let Some(write) = key.writes.get(value) else {
                        unexplained += 1;
                        continue;
                    };
                    if let Some((name, reason)) = impossible_read(read, write) {
                        anomalies.add(name, || {
                            let (index, op, value) = (read.invoke.index, write.invoke.index, values.get(*value));
                            let because = format!(
                                "a read (op {index}) shows {value}, but the write of {value} (op {op}) {reason}"
                            );
                            anomaly(name, because, vec![*write, *read], [("value".to_owned(), value)])
                        });
                    } else if newest.is_none_or(|other| other.invoke.index < write.invoke.index) {
                        newest = Some(*write);
                    }
                }
                // The last write to begin has the most writes before it, so the others need not be checked.
                let Some(write) = newest else { continue };
                let due = acknowledged.partition_point(|(end, _)| *end < write.invoke.index);
                compared += usize::from(due > 0);
                let there = seen.iter().filter(|value| ranks.get(value).is_some_and(|rank| *rank < due));
                let missing = due - there.count();
                if missing > 0
                    && let Some((_, lost)) =
                        acknowledged[..due].iter().find(|(_, value)| !seen.contains(value))
                {
                    anomalies.add("causal-reverse", || reversed(key.writes[lost], write, *read, missing));
                }
            }
        }
        let sum = |count: fn(&KeyHistory<'_>) -> usize| keys.iter().map(count).sum::<usize>();
        let (writes, reads) = (sum(|key| key.writes.len()), sum(|key| key.reads.len()));
        let facts = format!(
            "{writes} writes, {reads} reads, {compared} of which had to show one value because they show another"
        );
        let tested = if compared == 0 { Err("") } else { Ok(", and do") };
        let counts =
            [("writes", writes), ("reads", reads), ("compared", compared), ("unexplained", unexplained)];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
