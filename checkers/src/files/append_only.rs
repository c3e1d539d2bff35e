//! Checks that single-writer files keep flushed values at their offsets.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Process, Value, Verdict};
use serde::Deserialize;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, completed, impossible_read, wrong};
use crate::describe::node;
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// Checks the promises of the Hadoop Distributed File System to a writer that flushes, and to readers
/// (Shvachko et al. 2010).
///
/// Operations on files of values:
///
/// - `append` with a unique value, which returns `[offset, value]` when the value is flushed. With
///   `{"value": value, "open": false}`, it needs a file that is open already;
/// - `read`, which returns all values. A *final* read has the value `{"replica": r}`, and is done when all
///   faults are over and the system has had time to repair its files;
/// - `close`.
///
/// Anomalies:
///
/// - *lost-append*: a final read does not show a flushed value at its offset;
/// - *stale-read*: a non-final read misses a value that was flushed before the read began;
/// - *two-writers*: two values were flushed at the same offset;
/// - *append-after-close*: an append found the file open, although its client had closed it;
/// - *different-replicas*: final reads of a file differ;
/// - *wrong-order*: a read shows A before B, although B was flushed before A was appended;
/// - *duplicate-append*: a read shows a value twice;
/// - *garbage-value*: a read shows a value that was never appended.
///
/// A read may show unflushed values, and these may be missing later. The verdict is *unknown* if no read
/// began after a value was flushed.
#[derive(Clone, Copy, Debug, Default)]
pub struct AppendOnly;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 8] = [
    "lost-append",
    "stale-read",
    "two-writers",
    "append-after-close",
    "different-replicas",
    "wrong-order",
    "duplicate-append",
    "garbage-value",
];

/// The operations on a file.
#[derive(Debug, Default)]
struct File<'h> {
    appends: BTreeMap<i64, Pair<'h>>,
    flushed: Vec<Flushed<'h>>,
    reads: Vec<Read<'h>>,
    /// The latest successful `close` of each process.
    closes: BTreeMap<Process, Pair<'h>>,
    /// The successful appends that needed an open file, each after the latest `close` of its process.
    after_close: Vec<[Pair<'h>; 2]>,
}

/// A flushed value and its offset in the file.
#[derive(Clone, Copy, Debug)]
struct Flushed<'h> {
    offset: usize,
    value: i64,
    pair: Pair<'h>,
}

#[derive(Clone, Copy, Debug)]
struct Read<'h> {
    values: &'h [Value],
    is_final: bool,
    pair: Pair<'h>,
}

impl<'h> File<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        let malformed = || wrong(&pair, "this is no operation on a file with one writer");
        let result = pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| &op.value);
        match (pair.invoke.f.as_str(), result) {
            ("append", result) => {
                let asked = &pair.invoke.value;
                let value = asked.get("value").unwrap_or(asked).as_i64().ok_or_else(malformed)?;
                if self.appends.insert(value, pair).is_some() {
                    return Err(wrong(&pair, format!("{value} was appended before")));
                }
                if let Some(result) = result {
                    let echo = <(usize, i64)>::deserialize(result).ok().filter(|(_, echo)| *echo == value);
                    let (offset, _) = echo.ok_or_else(malformed)?;
                    self.flushed.push(Flushed { offset, value, pair });
                    let close = self.closes.get(&pair.invoke.process).filter(|_| asked["open"] == false);
                    self.after_close.extend(close.map(|close| [*close, pair]));
                }
                Ok(size_of::<Flushed<'_>>() + size_of::<(i64, Pair<'_>)>())
            }
            ("read", Some(values)) => {
                let values = values.as_array().ok_or_else(malformed)?;
                let is_final = pair.invoke.value.get("replica").is_some();
                self.reads.push(Read { values, is_final, pair });
                Ok(size_of::<Read<'_>>())
            }
            ("close", Some(_)) => {
                self.closes.insert(pair.invoke.process, pair);
                Ok(size_of::<(Process, Pair<'_>)>())
            }
            ("read" | "close", _) => Ok(0),
            _ => Err(malformed()),
        }
    }

    /// Finds values that were flushed at the same offset.
    fn check_offsets(&self, anomalies: &mut Anomalies) {
        let mut by_offset: BTreeMap<usize, &Flushed<'h>> = BTreeMap::new();
        for flushed in &self.flushed {
            let Some(other) = by_offset.insert(flushed.offset, flushed) else { continue };
            anomalies.report("two-writers", [other.pair, flushed.pair], || {
                format!(
                    "{} and {} were both flushed at offset {}",
                    other.value, flushed.value, flushed.offset
                )
            });
        }
    }

    /// Checks that a closed file stays closed until an append opens it. The writer may be a process or a
    /// node, so both must be the same. Any other append in between may have opened the file.
    fn check_closes(&self, anomalies: &mut Anomalies) {
        for [close, append] in self.after_close.iter().filter(|[close, append]| node(close) == node(append)) {
            let may_open = |other: &Pair<'_>| {
                other.invoke.index != append.invoke.index
                    && other.invoke.index < completed(append)
                    && (other.outcome() == Kind::Info || close.invoke.index < completed(other))
            };
            if !self.appends.values().any(may_open) {
                anomalies.report("append-after-close", [*close, *append], || {
                    format!(
                        "an append (op {}) found the file open, but its client had closed it (op {})",
                        append.invoke.index, close.invoke.index
                    )
                });
            }
        }
    }

    /// Checks that a read shows all values flushed before it began, and returns their number. `self.flushed`
    /// must be in completion order.
    fn check_flushed(&self, read: &Read<'h>, anomalies: &mut Anomalies) -> usize {
        let earlier =
            self.flushed.partition_point(|flushed| completed(&flushed.pair) < read.pair.invoke.index);
        let shown = |flushed: &Flushed<'_>| read.values.get(flushed.offset).and_then(Value::as_i64);
        let missing = self.flushed[..earlier].iter().find(|flushed| shown(flushed) != Some(flushed.value));
        if let Some(missing) = missing {
            let name = if read.is_final { "lost-append" } else { "stale-read" };
            let other = shown(missing).and_then(|other| self.appends.get(&other)).copied();
            anomalies.report(name, other.into_iter().chain([missing.pair, read.pair]), || {
                let instead = shown(missing).map_or("nothing".to_owned(), |other| other.to_string());
                format!(
                    "{} was flushed at offset {} (op {}), but a later read (op {}) shows {instead} there",
                    missing.value, missing.offset, missing.pair.invoke.index, read.pair.invoke.index
                )
            });
        }
        earlier
    }

    /// Checks whether one writer can have appended these values in this order.
    fn check_values(&self, read: &Read<'h>, anomalies: &mut Anomalies) {
        let index = read.pair.invoke.index;
        let mut seen = BTreeSet::new();
        // The earliest flushed value among those at later offsets.
        let mut first: Option<(i64, Pair<'h>)> = None;
        for value in read.values.iter().rev() {
            let append = value.as_i64().and_then(|value| Some((value, *self.appends.get(&value)?)));
            let Some((value, append)) = append else {
                anomalies.report("garbage-value", [read.pair], || {
                    format!("a read (op {index}) shows {value}, which was never appended to this file")
                });
                continue;
            };
            if let Some((_, how)) = impossible_read(&read.pair, &append) {
                anomalies.report("garbage-value", [append, read.pair], || {
                    format!(
                        "a read (op {index}) shows {value}, but op {}, which appended it, {how}",
                        append.invoke.index
                    )
                });
            }
            if !seen.insert(value) {
                anomalies.report("duplicate-append", [append, read.pair], || {
                    format!("a read (op {index}) shows {value} twice, which was appended once")
                });
            }
            if let Some((later, flushed)) = first
                && completed(&flushed) < append.invoke.index
            {
                anomalies.report("wrong-order", [flushed, append, read.pair], || {
                    format!(
                        "a read (op {index}) shows {value} before {later}, which was flushed before {value} was appended"
                    )
                });
            }
            if append.outcome() == Kind::Ok
                && first.is_none_or(|(_, flushed)| completed(&append) < completed(&flushed))
            {
                first = Some((value, append));
            }
        }
    }

    /// Compares the final reads with each other.
    fn check_replicas(&self, anomalies: &mut Anomalies) {
        let ended = self.appends.values().filter_map(|pair| pair.completion).map(|op| op.index).max();
        let is_final = |read: &&Read<'h>| read.is_final && Some(read.pair.invoke.index) > ended;
        let mut reads = self.reads.iter().filter(is_final);
        let Some(first) = reads.next() else { return };
        if let Some(other) = reads.find(|read| read.values != first.values) {
            anomalies.report("different-replicas", [first.pair, other.pair], || {
                let same = first.values.iter().zip(other.values).take_while(|(one, two)| one == two).count();
                let at = |read: &Read<'_>| read.values.get(same).map_or("nothing".to_owned(), Value::to_string);
                format!(
                    "offset {same} contains {} for one reader (op {}) and {} for another (op {}), long after the last append",
                    at(first),
                    first.pair.invoke.index,
                    at(other),
                    other.pair.invoke.index
                )
            });
        }
    }
}

impl Decide for AppendOnly {
    fn name(&self) -> &'static str {
        "append-only"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut files = by_key(history, budget, File::add)?;
        let mut anomalies = Anomalies::within(budget);
        let (mut flushed, mut reads, mut compared) = (0, 0, 0);
        for file in &mut files {
            file.flushed.order_by(|flushed| completed(&flushed.pair));
            file.check_offsets(&mut anomalies);
            file.check_closes(&mut anomalies);
            for read in &file.reads {
                // A read may have the whole file.
                budget.check(0, 0)?;
                compared += file.check_flushed(read, &mut anomalies);
                file.check_values(read, &mut anomalies);
            }
            file.check_replicas(&mut anomalies);
            flushed += file.flushed.len();
            reads += file.reads.len();
        }
        let facts = format!("{flushed} values flushed, {reads} reads of {} files", files.len());
        let tested = if compared > 0 { Ok("") } else { Err("no read began after a value was flushed") };
        let counts = [("flushed", flushed), ("reads", reads)];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
