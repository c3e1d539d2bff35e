//! Checks the keys of a long history one after the other, so that only a few operations are in memory at a
//! time.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Cause, History, Op, Process, Validity, Value, Verdict};
use rashomon_histories::memory::event_bytes;
use rustc_hash::FxHashMap;

use crate::anomalies::position;
use crate::archive::{Archive, EventRanges};
use crate::recorder::{Recorder, RecorderStream, map_bytes};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

/// Complete keys are checked once their events take this much memory, or a quarter of the budget.
const BATCH_BYTES: usize = 16 << 20;

/// A key has retired if it gets no operation for this many events.
const RETIRED_AFTER: u64 = 10_000;

/// Late operations lie in the last of this many equal parts of a history.
const LAST_PART: u64 = 10;

/// A checker for long histories whose keys are independent objects.
///
/// It reads a history twice. The first pass counts the operations of each key. The second pass runs the inner
/// checker on a key once all its operations are read. So only keys in concurrent use take memory.
///
/// A run ends with reads of keys that retired long before. Such *late* operations are fetched ahead of the
/// second pass, so that no key has to stay in memory for them.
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
        let counts = Counts { checker: self.0, keys: FxHashMap::default(), faults: Vec::new() };
        Some(Box::new(RecorderStream::new(Box::new(counts))))
    }
}

struct Counts<'c> {
    checker: &'c dyn Checker,
    keys: FxHashMap<Option<String>, KeyUse>,
    /// The first and the latest event of the nemesis.
    faults: Vec<Op>,
}

/// When a key is used. Operations are identified by the indices of their invocations.
struct KeyUse {
    operations: u32,
    last: u64,
    /// The first operation after the key had retired, and the number of those before it.
    returns: Option<(u64, u32)>,
}

impl KeyUse {
    fn add(&mut self, index: u64) {
        if index - self.last >= RETIRED_AFTER && self.late().is_none() {
            self.returns = Some((index, self.operations));
        }
        (self.operations, self.last) = (self.operations + 1, index);
    }

    /// The first and the last of its late operations. They stay in memory from the start of the second pass,
    /// which is worth it only if they are a small part of all.
    fn late(&self) -> Option<(u64, u64)> {
        let (first, earlier) = self.returns?;
        (self.operations - earlier <= earlier / 3).then_some((first, self.last))
    }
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
        if let Some(key) = self.keys.get_mut(&invoke.key) {
            key.add(invoke.index);
        } else {
            self.keys.insert(invoke.key.clone(), KeyUse { operations: 1, last: invoke.index, returns: None });
        }
        0
    }

    fn record(&mut self, _number: usize, _pair: &Pair<'_>) -> Result<(), String> {
        Ok(())
    }

    fn bytes(&self) -> usize {
        map_bytes::<(Option<String>, KeyUse)>(self.keys.len())
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut bytes = self.bytes();
        let Counts { checker, mut keys, faults } = *self;
        // Keys that return all along would fill the memory with their late operations.
        let end = keys.values().map(|key| key.last).max().unwrap_or(0);
        for key in keys.values_mut() {
            key.returns.take_if(|(first, _)| *first < end - end / LAST_PART);
        }
        let mut parts = Parts { faults, ..Parts::new(checker, budget) };
        let mut open: FxHashMap<&Option<String>, (u32, Vec<Op>)> = FxHashMap::default();
        let mut take = |pair: &Pair<'_>, wants_late: bool| {
            let Some((name, key)) = keys.get_key_value(&pair.invoke.key) else { return };
            let is_late = key.late().is_some_and(|(first, _)| first <= pair.invoke.index);
            if is_late != wants_late || parts.is_decided() {
                return;
            }
            parts.operations += 1;
            let (operations, events) = open.entry(name).or_default();
            *operations += 1;
            for event in [Some(pair.invoke), pair.completion].into_iter().flatten().cloned() {
                bytes += event_bytes(&event);
                events.push(event);
            }
            if let Err(reason) = budget.check(parts.operations, bytes) {
                parts.verdicts.push(reason.verdict(checker.name()));
            } else if *operations == key.operations {
                let (_, events) = open.remove(name).unwrap_or_default();
                let size = events.iter().map(event_bytes).sum();
                bytes -= size;
                parts.add(events, size);
            }
        };
        let late = EventRanges::union(keys.values().filter_map(KeyUse::late).collect());
        (archive.for_each_in(&late, &mut |pair| take(pair, true)))
            .and_then(|()| archive.for_each(&mut |pair| take(pair, false)))
            .map_err(|error| format!("cannot read the history again: {error}"))?;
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

    /// Checks operations on registers, each with its key, name and value, in this many bytes of memory.
    fn verdict_within(bytes: usize, operations: impl Iterator<Item = (u64, &'static str, u64)>) -> Verdict {
        let events = operations.flat_map(|operation| [("invoke", operation), ("ok", operation)]);
        let mut text = format!("{}\n", rashomon_core::history::HEADER);
        for (index, (kind, (key, f, value))) in events.enumerate() {
            let value = ((kind, f) != ("invoke", "read")).then_some(value);
            let event = serde_json::json!({
                "index": index, "time": index, "type": kind, "process": 0, "f": f, "value": value,
                "key": key.to_string(),
            });
            text += &(event.to_string() + "\n");
        }
        let checker = find("register").expect("it exists").checker(None);
        let budget = Budget::new(bytes, &|| false);
        check_stream(&text.as_bytes(), Format::Jsonl, &KeyByKey(checker.as_ref()), &budget)
            .unwrap()
            .unwrap()
            .verdict
    }

    #[test]
    fn retired_keys_do_not_stay_in_memory_for_the_final_reads() {
        for (last, valid) in [(100, Validity::Valid), (99, Validity::Invalid)] {
            let writes = (0..500).flat_map(|key| (1..=100).map(move |value| (key, "write", value)));
            let reads = (0..500).map(|key| (key, "read", if key == 7 { last } else { 100 }));
            // All events would take 30 MB.
            let verdict = verdict_within(8 << 20, writes.chain(reads));
            assert_eq!(verdict.valid, valid, "{}", verdict.summary);
        }
    }

    #[test]
    fn keys_that_return_all_along_are_not_fetched_ahead() {
        const DELAY: u64 = RETIRED_AFTER / 8 + 1;
        let of_key = |key: u64| {
            let read = key.checked_sub(DELAY).map(|earlier| (earlier, "read", 3));
            (1..=3).map(move |value| (key, "write", value)).chain(read)
        };
        // All reads would take 18 MB.
        assert_eq!(verdict_within(12 << 20, (0..30_000).flat_map(of_key)).valid, Validity::Valid);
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
