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
/// A write has *ended* when it has succeeded, or when a read has returned its value. It is *replaced* by each
/// successful write or delete that begins after that. So two concurrent writes may both be read until a later
/// one has succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cache;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 5] = ["garbage-read", "dirty-read", "future-read", "resurrected-value", "stale-read"];

/// The operations on one key, each list in the order of their invocations.
#[derive(Default)]
struct Entry<'h> {
    /// The reads that have returned a value.
    hits: Vec<Pair<'h>>,
    /// For each value, the hit that has ended first.
    first_hits: BTreeMap<String, Pair<'h>>,
    /// All writes, by their value.
    writes: BTreeMap<String, Vec<Pair<'h>>>,
    /// The successful writes and deletes.
    changes: Vec<Pair<'h>>,
}

/// A write, and the operation with which it has [ended](Entry::end_of).
type Written<'h> = (Pair<'h>, Option<Pair<'h>>);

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

    /// A change that lies wholly between the event at which a write `ended` and the start of a read.
    fn between(&self, ended: u64, read: &Pair<'_>) -> Option<Pair<'h>> {
        let (_, first) = self.firsts.get(self.firsts.partition_point(|(invoked, _)| *invoked < ended))?;
        (completed(first) < read.invoke.index).then_some(*first)
    }
}

impl<'h> Entry<'h> {
    fn add(&mut self, pair: Pair<'h>) -> Result<(), String> {
        let f = pair.invoke.f.as_str();
        match f {
            "read" => {
                let Some(value) = returned(&pair).filter(|value| !value.is_null()) else { return Ok(()) };
                let first = self.first_hits.entry(value.to_string()).or_insert(pair);
                *first = std::cmp::min_by_key(*first, pair, completed);
                self.hits.push(pair);
            }
            "write" => self.writes.entry(pair.invoke.value.to_string()).or_default().push(pair),
            "delete" => {}
            other => return Err(wrong(&pair, format!("unknown operation `{other}`"))),
        }
        self.changes.extend((f != "read" && pair.outcome() == Kind::Ok).then_some(pair));
        Ok(())
    }

    /// The operation with which a write has ended: itself, or the first read of its value. A read does not
    /// show which of several writes it has seen.
    fn end_of(&self, write: Pair<'h>, value: &str) -> Option<Pair<'h>> {
        let read = self.first_hits.get(value).filter(|_| self.writes[value].len() == 1);
        let own = Some(write).filter(|write| write.outcome() == Kind::Ok);
        own.into_iter().chain(read.copied()).min_by_key(completed)
    }

    /// For the writes of a value that have not failed: the index of each invocation, and the write up to
    /// there that ends last. That one is the least likely to have been replaced.
    fn latest_writes(&self, value: &str) -> Vec<(u64, Written<'h>)> {
        let mut latest: Vec<(u64, Written<'h>)> = Vec::new();
        let ended = |(_, end): &Written<'h>| end.as_ref().map_or(u64::MAX, completed);
        for write in self.writes[value].iter().filter(|write| write.outcome() != Kind::Fail) {
            let own = (*write, self.end_of(*write, value));
            let earlier = latest.last().map(|(_, last)| *last).filter(|last| ended(last) > ended(&own));
            latest.push((write.invoke.index, earlier.unwrap_or(own)));
        }
        latest
    }

    fn check(&self, anomalies: &mut Anomalies, budget: &Budget<'_>) -> Result<(), Undecided> {
        let changes = Replacements::new(self.changes.iter().copied());
        let deletes =
            Replacements::new(self.changes.iter().copied().filter(|change| change.invoke.f == "delete"));
        let latest: BTreeMap<_, _> =
            self.writes.keys().map(|value| (value, self.latest_writes(value))).collect();
        for (read, step) in self.hits.iter().zip(0..) {
            budget.check(step, 0)?;
            let value = returned(read).expect("a hit has a value");
            let found = || format!("a read (op {}) returned {}", read.invoke.index, short(value));
            let value = value.to_string();
            let writes = latest.get(&value).map_or_default(Vec::as_slice);
            let begun = &writes[..writes.partition_point(|(invoked, _)| *invoked < completed(read))];
            let Some(&(_, (write, end))) = begun.last() else {
                report_unwritten(
                    read,
                    self.writes.get(&value).and_then(|all| all.first()),
                    &found(),
                    anomalies,
                );
                continue;
            };
            let Some(end) = end else { continue };
            let resurrected =
                deletes.between(completed(&end), read).map(|delete| ("resurrected-value", delete));
            let overwritten = || Some(("stale-read", changes.between(completed(&end), read)?));
            if let Some((name, change)) = resurrected.or_else(overwritten) {
                anomalies.report(name, [write, end, change, *read], || {
                    let (what, op) = (describe(&change), change.invoke.index);
                    format!("{}, although {what} (op {op}) had replaced that value before it began", found())
                });
            }
        }
        Ok(())
    }
}

/// Reports a read that has `found` a value which no write can explain. `write` has that value.
fn report_unwritten(read: &Pair<'_>, write: Option<&Pair<'_>>, found: &str, anomalies: &mut Anomalies) {
    let Some((write, (name, reason))) = write.and_then(|write| Some((write, impossible_read(read, write)?)))
    else {
        return anomalies.report("garbage-read", [*read], || format!("{found}, which was never written"));
    };
    let name = if name == "G1a" { "dirty-read" } else { name };
    anomalies.report(name, [*write, *read], || {
        format!("{found}, but the write of that value (op {}) {reason}", write.invoke.index)
    });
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
        for entry in &entries {
            entry.check(&mut anomalies, budget)?;
        }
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
