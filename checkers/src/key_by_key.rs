//! Checks the keys of a long history one after the other, so that only a few operations are in memory at a
//! time.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Cause, History, Op, Process, Validity, Value, Verdict};
use rashomon_histories::memory::event_bytes;
use rustc_hash::FxHashMap;

use crate::anomalies::position;
use crate::archive::Archive;
use crate::recorder::{Recorder, RecorderStream, map_bytes};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

/// Complete keys are checked once their events take this much memory, or a quarter of the budget.
const BATCH_BYTES: usize = 16 << 20;

/// A checker for long histories whose keys are independent objects.
///
/// It reads a history twice. The first pass counts the operations of each key. The second pass runs the inner
/// checker on a key once all its operations are read. So only keys in concurrent use take memory.
///
/// Of the events of the nemesis, the inner checker gets only the [first and the last](fault_span).
pub struct KeyByKey<'c>(pub &'c dyn Checker);

impl Checker for KeyByKey<'_> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        self.0.check(history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        let counts = Counts { checker: self.0, operations: FxHashMap::default(), faults: Vec::new() };
        Some(Box::new(RecorderStream::new(Box::new(counts))))
    }
}

struct Counts<'c> {
    checker: &'c dyn Checker,
    /// The number of operations on each key.
    operations: FxHashMap<Option<String>, u32>,
    /// The first and the latest event of the nemesis.
    faults: Vec<Op>,
}

/// The first and the last event of the nemesis. A checker of independent keys may ask when the faults began
/// and ended, but needs no other event of the nemesis.
pub fn fault_span(events: &[Op]) -> impl Iterator<Item = &Op> {
    let mut faults = events.iter().filter(|op| op.process == Process::Nemesis);
    [faults.next(), faults.next_back()].into_iter().flatten()
}

impl Recorder for Counts<'_> {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn fault(&mut self, event: &Op) {
        self.faults.truncate(1);
        self.faults.push(event.clone());
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        match self.operations.get_mut(&invoke.key) {
            Some(count) => *count += 1,
            None => drop(self.operations.insert(invoke.key.clone(), 1)),
        }
        0
    }

    fn record(&mut self, _number: usize, _pair: &Pair<'_>) -> Result<(), String> {
        Ok(())
    }

    fn bytes(&self) -> usize {
        map_bytes::<(Option<String>, u32)>(self.operations.len())
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut bytes = self.bytes();
        let Counts { checker, mut operations, faults } = *self;
        let mut parts = Parts { faults, ..Parts::new(checker, budget) };
        let mut open: FxHashMap<Option<String>, Vec<Op>> = FxHashMap::default();
        let read = archive.for_each(&mut |pair| {
            let key = &pair.invoke.key;
            let Some(left) = operations.get_mut(key).filter(|_| !parts.is_decided()) else { return };
            *left -= 1;
            parts.operations += 1;
            let events = open.entry(key.clone()).or_default();
            for event in [Some(pair.invoke), pair.completion].into_iter().flatten().cloned() {
                bytes += event_bytes(&event);
                events.push(event);
            }
            if let Err(reason) = budget.check(parts.operations, bytes) {
                parts.verdicts.push(reason.verdict(checker.name()));
            } else if *left == 0 {
                operations.remove(key);
                let events = open.remove(key).unwrap_or_default();
                let size = events.iter().map(event_bytes).sum();
                bytes -= size;
                parts.add(events, size);
            }
        });
        read.map_err(|error| format!("cannot read the history again: {error}"))?;
        Ok(parts.verdict())
    }
}

/// Checks the operations of each key as a history of their own, for a checker that ignores keys.
pub(crate) fn check_each_key(checker: &dyn Checker, history: &History, budget: &Budget<'_>) -> Verdict {
    let mut keys: BTreeMap<&Option<String>, Vec<Pair<'_>>> = BTreeMap::new();
    history.pairs().for_each(|pair| keys.entry(&pair.invoke.key).or_default().push(pair));
    let mut parts = Parts::new(checker, budget);
    for pairs in keys.values() {
        let events = pairs.iter().flat_map(|pair| [Some(pair.invoke), pair.completion]);
        parts.complete.extend(events.flatten().cloned());
        parts.check();
    }
    Parts { keys: keys.len() as u64, operations: history.pairs().count() as u64, ..parts }.verdict()
}

/// The verdicts on parts of a history.
struct Parts<'c> {
    checker: &'c dyn Checker,
    budget: &'c Budget<'c>,
    /// The events of keys that are complete and not checked yet.
    complete: Vec<Op>,
    /// The memory of these events.
    bytes: usize,
    /// The events of the nemesis that each part gets.
    faults: Vec<Op>,
    keys: u64,
    operations: u64,
    has_valid_part: bool,
    /// The verdicts that are invalid or unknown.
    verdicts: Vec<Verdict>,
}

impl<'c> Parts<'c> {
    fn new(checker: &'c dyn Checker, budget: &'c Budget<'c>) -> Parts<'c> {
        let (complete, verdicts) = (Vec::new(), Vec::new());
        Parts {
            checker,
            budget,
            complete,
            bytes: 0,
            faults: Vec::new(),
            keys: 0,
            operations: 0,
            has_valid_part: false,
            verdicts,
        }
    }

    /// Whether the remaining keys can be skipped, because an earlier batch of keys cannot be checked.
    fn is_decided(&self) -> bool {
        self.verdicts.iter().any(|verdict| verdict.valid == Validity::Unknown && !is_vacuous(verdict))
    }

    /// Adds all events of a key. A checker that reports only its first anomaly needs no key that begins
    /// later.
    fn add(&mut self, events: Vec<Op>, bytes: usize) {
        self.keys += 1;
        let first = self.verdicts.iter().filter(|verdict| !counts_anomalies(verdict));
        let last = first.flat_map(|verdict| &verdict.anomalies).flat_map(|anomaly| &anomaly.events).max();
        if last.is_some_and(|last| events.iter().all(|op| op.index > *last)) {
            return;
        }
        self.complete.extend(events);
        self.bytes += bytes;
        if self.bytes >= BATCH_BYTES.min(self.budget.bytes / 4) {
            self.check();
        }
    }

    fn check(&mut self) {
        let mut events = std::mem::take(&mut self.complete);
        let bytes = self.budget.bytes.saturating_sub(std::mem::take(&mut self.bytes));
        events.extend_from_slice(&self.faults);
        events.order_by(|op| op.index);
        let verdict = match History::excerpt(events) {
            Ok(history) => self.checker.check(&history, &Budget { bytes, ..*self.budget }),
            Err(error) => Verdict::unknown(self.checker.name(), format!("a part is no history: {error}")),
        };
        match (verdict.valid, self.verdicts.iter_mut().find(|first| first.valid == Validity::Invalid)) {
            (Validity::Valid, _) => self.has_valid_part = true,
            (Validity::Invalid, Some(first)) if counts_anomalies(first) => *first = merged(first, &verdict),
            (Validity::Invalid, Some(first)) => {
                if verdict.anomalies.first().map(position) < first.anomalies.first().map(position) {
                    *first = verdict;
                }
            }
            (Validity::Invalid | Validity::Unknown, _) => self.verdicts.push(verdict),
        }
    }

    /// Combines the verdicts of all batches: an invalid one, or else the first that is unknown, or else a
    /// valid one. A batch that had too little to check is ignored, unless all batches are like that.
    fn verdict(mut self) -> Verdict {
        if !self.complete.is_empty() && !self.is_decided() {
            self.check();
        }
        let Parts { checker, keys, operations, has_valid_part, mut verdicts, .. } = self;
        verdicts.order_by(|verdict| (verdict.valid != Validity::Invalid, is_vacuous(verdict)));
        match verdicts.into_iter().next() {
            Some(verdict) if !is_vacuous(&verdict) || !has_valid_part => verdict,
            _ => Verdict::valid(
                checker.name(),
                format!("{operations} operations on {keys} keys, checked key by key"),
            )
            .with_stat("keys", keys)
            .with_stat("operations", operations),
        }
    }
}

/// Merges the anomalies of two parts. Drops the other statistics, which apply to only one part.
fn merged(first: &Verdict, next: &Verdict) -> Verdict {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, count) in
        [first, next].into_iter().filter_map(|part| part.stats.get("anomalies")?.as_object()).flatten()
    {
        *counts.entry(name).or_default() += count.as_u64().unwrap_or(0);
    }
    let new = next.anomalies.iter().filter(|new| first.anomalies.iter().all(|known| known.name != new.name));
    let anomalies: Vec<_> = first.anomalies.iter().chain(new).cloned().collect();
    let summary = format!("{}: {}", anomalies[0].name, anomalies[0].because);
    Verdict::invalid(&first.checker, summary, anomalies).with_stat("anomalies", Value::from_iter(counts))
}

fn counts_anomalies(verdict: &Verdict) -> bool {
    verdict.stats.contains_key("anomalies")
}

fn is_vacuous(verdict: &Verdict) -> bool {
    verdict.cause == Some(Cause::Vacuous)
}

#[cfg(test)]
mod tests {
    use rashomon_core::Validity;

    use super::*;
    use crate::check_stream;
    use crate::formats::Format;
    use crate::registry::find;

    /// A history of many registers. The last read of key 7 returns `last`, which decides the verdict.
    fn history(last: u64) -> String {
        let mut lines = vec![rashomon_core::history::HEADER.to_owned()];
        let mut event = |kind: &str, key: u64, f: &str, value: String| {
            let index = lines.len() - 1;
            lines.push(format!(
                r#"{{"index":{index},"time":{index},"type":"{kind}","process":{key},"f":"{f}","value":{value},"key":"{key}"}}"#
            ));
        };
        for round in 0..3 {
            for key in 0..30_000 {
                let value = (round * 100_000 + key).to_string();
                event("invoke", key, "write", value.clone());
                event("ok", key, "write", value.clone());
            }
        }
        event("invoke", 7, "read", "null".to_owned());
        event("ok", 7, "read", last.to_string());
        lines.join("\n") + "\n"
    }

    fn checked(checker: &str, text: &str) -> Verdict {
        let checker = find(checker).expect("it exists").checker(None);
        let by_key = KeyByKey(checker.as_ref());
        let streamed = check_stream(&text.as_bytes(), Format::Jsonl, &by_key, &Budget::unlimited());
        streamed.expect("the history can be read").expect("it can be checked while it is read").verdict
    }

    #[test]
    fn the_anomalies_of_all_parts_are_counted() {
        let text = history(7).replace("write", "dequeue").replace("read", "dequeue");
        assert_eq!(checked("unordered-queue", &text).stats["anomalies"]["phantom-dequeue"], 90_001);
    }

    #[test]
    fn the_first_wrong_result_is_shown_although_its_key_ends_last() {
        let read = |text: String, key: u64| {
            let write = format!(r#""f":"write","value":{},"key":"{key}""#, 100_000 + key);
            text.replace(&write, &format!(r#""f":"read","value":-1,"key":"{key}""#))
        };
        let verdict = checked("register", &read(read(history(200_007), 7), 8));
        assert_eq!(verdict.anomalies[0].key.as_deref(), Some("7"));
    }

    #[test]
    fn a_long_history_is_checked_key_by_key() {
        let verdict = checked("register", &history(200_007));
        assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
        assert_eq!(verdict.summary, "90001 operations on 30000 keys, checked key by key");
        let verdict = checked("register", &history(7));
        assert_eq!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
        assert_eq!(verdict.anomalies[0].key.as_deref(), Some("7"));
        assert!(verdict.anomalies[0].events.contains(&180_001), "events keep their indices");
    }
}
