//! A cache, whose entries may be missing at any time, but are never outdated.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, completed, impossible_read, wrong};
use crate::describe::{describe, returned, short};
use crate::undecided::Undecided;

/// Checks that no read returns a value that had been replaced before it began.
///
/// A write is *replaced* by each successful write or delete that began after it had ended. So a write with an
/// unknown outcome is never replaced, and two concurrent writes may both be read until a later one has ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cache;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 5] = ["garbage-read", "dirty-read", "future-read", "resurrected-value", "stale-read"];

/// The operations on one key, each list in the order of their invocations.
#[derive(Default)]
struct Entry<'h> {
    /// The reads that have returned a value.
    hits: Vec<Pair<'h>>,
    /// All writes, by their value.
    writes: BTreeMap<String, Vec<Pair<'h>>>,
    /// The successful writes and deletes.
    changes: Vec<Pair<'h>>,
}

/// Finds, among some changes, the one that ends first of those that begin after an event.
struct Replacements<'h> {
    /// The index of each invocation, with the change that ends first from there on.
    firsts: Vec<(u64, Pair<'h>)>,
}

impl<'h> Replacements<'h> {
    fn new(changes: impl DoubleEndedIterator<Item = Pair<'h>>) -> Replacements<'h> {
        let mut firsts: Vec<(u64, Pair<'h>)> = Vec::new();
        for change in changes.rev() {
            let later =
                firsts.last().map(|(_, first)| *first).filter(|first| completed(first) < completed(&change));
            firsts.push((change.invoke.index, later.unwrap_or(change)));
        }
        firsts.reverse();
        Replacements { firsts }
    }

    /// A change that lies wholly between the end of a write and the start of a read.
    fn between(&self, write: &Pair<'_>, read: &Pair<'_>) -> Option<Pair<'h>> {
        let ended = (write.outcome() == Kind::Ok).then(|| completed(write))?;
        let (_, first) = self.firsts.get(self.firsts.partition_point(|(invoked, _)| *invoked < ended))?;
        (completed(first) < read.invoke.index).then_some(*first)
    }
}

impl<'h> Entry<'h> {
    fn add(&mut self, pair: Pair<'h>) -> Result<(), String> {
        let f = pair.invoke.f.as_str();
        match f {
            "read" => self.hits.extend(returned(&pair).is_some_and(|value| !value.is_null()).then_some(pair)),
            "write" => self.writes.entry(pair.invoke.value.to_string()).or_default().push(pair),
            "delete" => {}
            other => return Err(wrong(&pair, format!("unknown operation `{other}`"))),
        }
        self.changes.extend((f != "read" && pair.outcome() == Kind::Ok).then_some(pair));
        Ok(())
    }

    fn check(&self, anomalies: &mut Anomalies) {
        let changes = Replacements::new(self.changes.iter().copied());
        let deletes =
            Replacements::new(self.changes.iter().copied().filter(|change| change.invoke.f == "delete"));
        for read in &self.hits {
            let value = returned(read).expect("a hit has a value");
            let found = || format!("a read (op {}) returned {}", read.invoke.index, short(value));
            let writes = self.writes.get(&value.to_string()).map_or_default(Vec::as_slice);
            let possible = writes.iter().filter(|write| impossible_read(read, write).is_none());
            // The write that ends last is the least likely to have been replaced.
            let end =
                |write: &&Pair<'_>| if write.outcome() == Kind::Ok { completed(write) } else { u64::MAX };
            if let Some(write) = possible.max_by_key(end) {
                let deleted = deletes.between(write, read).map(|delete| ("resurrected-value", delete));
                if let Some((name, change)) =
                    deleted.or_else(|| Some(("stale-read", changes.between(write, read)?)))
                {
                    anomalies.report(name, [*write, change, *read], || {
                        let (what, op) = (describe(&change), change.invoke.index);
                        format!(
                            "{}, although {what} (op {op}) had replaced that value before it began",
                            found()
                        )
                    });
                }
            } else if let Some((write, (name, reason))) =
                writes.first().and_then(|write| Some((write, impossible_read(read, write)?)))
            {
                let name = if name == "G1a" { "dirty-read" } else { name };
                anomalies.report(name, [*write, *read], || {
                    format!("{}, but the write of that value (op {}) {reason}", found(), write.invoke.index)
                });
            } else {
                anomalies.report("garbage-read", [*read], || format!("{}, which was never written", found()));
            }
        }
    }
}

impl Decide for Cache {
    fn name(&self) -> &'static str {
        "cache"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut reads = 0;
        let entries = by_key(history, budget, |entry: &mut Entry<'_>, pair| {
            reads += usize::from(pair.invoke.f == "read" && pair.outcome() == Kind::Ok);
            entry.add(pair).map(|()| 4 * size_of::<Pair<'_>>())
        })?;
        let mut anomalies = Anomalies::within(budget);
        entries.iter().for_each(|entry| entry.check(&mut anomalies));
        let hits: usize = entries.iter().map(|entry| entry.hits.len()).sum();
        let tested = if hits == 0 { Err("no read has hit") } else { Ok("; none was outdated") };
        let facts = format!("{reads} reads, {hits} of them hits");
        Ok(anomalies.conclude(
            Decide::name(self),
            &ORDER,
            &facts,
            tested,
            &[("reads", reads), ("hits", hits)],
        ))
    }
}
