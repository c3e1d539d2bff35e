//! Whether the watches of a store like etcd show every change once, in the order of revisions.

mod log;

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Map, Verdict};

use crate::archive::Archive;
use crate::findings::{Finding, Findings};
use crate::recorder::{self, Recorder, RecorderStream};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use log::{Change, Event, Log, Miss, Notice, Range, Stream};

/// Checks the watches and the ranges of a store in which every write has a *revision*, as in etcd.
///
/// Operations:
///
/// - `put` with `[key, value]`, which returns its revision. A value is put under a key only once.
/// - `delete` with a key, which returns its revision, or `null` if there was no such key.
/// - `range`, which returns `{"revision": r, "kvs": {key: [value, revision of its put]}}`, with all keys.
/// - `watch` with the first revision wanted, which returns what one stream delivered until it was cut, in
///   order: `[revision, "put", key, value]`, `[revision, "delete", key]`, and `[revision, "progress"]` for a
///   notification that all events up to this revision were delivered. A later `watch` resumes the stream from
///   the revision after the last. A *final* watch has the value `{"from": r, "final": true}`, and is not cut
///   before it has delivered all that was acknowledged when it began.
/// - `compact` with a revision: later watches begin there or after it.
///
/// A stream that passes a revision must deliver every event of that revision that another operation proves.
///
/// - *lost-event*: a stream skipped an event; *duplicate-event*: it delivered one twice; *out-of-order*:
///   revisions went back; *early-event*: an event from before the first revision wanted;
/// - *invented-event*: an event without a write that explains it; *wrong-revision*: a revision that
///   contradicts another answer;
/// - *false-progress*: a notification was followed by an event that it had covered, or it is older than the
///   stream;
/// - *wrong-delete*: a delete removed a key that did not exist, or did not find one that did;
/// - *wrong-range*, *stale-range*: a range differs from the events up to its revision, or it misses a write
///   that was acknowledged before.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch;

const NAME: &str = "watch";

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 10] = [
    "lost-event",
    "invented-event",
    "duplicate-event",
    "out-of-order",
    "early-event",
    "false-progress",
    "wrong-revision",
    "wrong-range",
    "stale-range",
    "wrong-delete",
];

impl Checker for Watch {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<WatchRecorder>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<WatchRecorder>::default())))
    }
}

/// The data recorded from a history for checking.
#[derive(Debug, Default)]
struct WatchRecorder {
    log: Log,
    findings: Findings,
}

impl Recorder for WatchRecorder {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.log.add(pair, &mut self.findings)
    }

    fn bytes(&self) -> usize {
        self.log.bytes()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let WatchRecorder { mut log, mut findings } = *self;
        log.explain(&mut findings);
        let mut delivered = vec![0; log.events.len()];
        for (stream, number) in log.streams.iter().zip(1..) {
            budget.check(0, log.bytes())?;
            check_stream(&log, stream, (&mut delivered, number), &mut findings);
        }
        let streamed = Streamed::of(&log);
        check_ranges(&log, &streamed, &mut findings);
        check_deletes(&log, &streamed, &mut findings);

        let received = log.notices.iter().filter(|notice| notice.change != Change::Progress).count();
        let facts = format!("{received} events in {} watches, {} known", log.streams.len(), log.events.len());
        let anomalies = findings.read_operations(archive)?;
        let verdict = anomalies.verdict(NAME, &ORDER, &facts).unwrap_or_else(|| {
            if received == 0 {
                return Verdict::vacuous(NAME, "no watch delivered an event");
            }
            Verdict::valid(NAME, facts)
        });
        let unseen = delivered.iter().filter(|stream| **stream == 0).count();
        Ok(verdict
            .with_stat("watches", log.streams.len())
            .with_stat("received", received)
            .with_stat("events", log.events.len())
            .with_stat("unseen", unseen))
    }
}

fn finding(because: String, calls: &[u32]) -> Finding {
    Finding { because, calls: calls.to_vec(), key: None, details: Map::default() }
}

/// Checks what one stream delivered. `delivered` has the last stream that delivered each event.
fn check_stream(log: &Log, stream: &Stream, delivered: (&mut [u32], u32), findings: &mut Findings) {
    let (delivered, number) = delivered;
    let Stream { call: op, from, ref notices, due } = *stream;
    let first = log.events.partition_point(|event| event.notice.revision < from);
    let (mut next, mut last, mut progress) = (first, 0, 0);
    for notice in &log.notices[notices.clone()] {
        let Notice { revision, key, change } = *notice;
        let mut add = |name, because: &dyn Fn(String) -> String| {
            findings.add(name, || finding(because(log.show(notice)), &[op]));
        };
        if change == Change::Progress {
            if revision.saturating_add(1) < from {
                add("false-progress", &|_| {
                    format!(
                        "the watch of op {op} from revision {from} was notified of progress up to {revision}"
                    )
                });
            }
            progress = progress.max(revision);
            continue;
        }
        if revision < from {
            add("early-event", &|event| {
                format!("the watch of op {op} from revision {from} delivered {event}")
            });
            continue;
        }
        // Events are usually consecutive, so try the next one before a binary search.
        let place = |notice: &Notice| (notice.revision, notice.key);
        if log.events.get(next).is_none_or(|event| place(&event.notice) != (revision, key)) {
            next = log.events.partition_point(|event| place(&event.notice) < (revision, key));
        }
        if std::mem::replace(&mut delivered[next], number) == number {
            add("duplicate-event", &|event| format!("the watch of op {op} delivered {event} twice"));
        } else if revision < last {
            add("out-of-order", &|event| {
                format!("the watch of op {op} delivered {event} after revision {last}")
            });
        } else if revision <= progress {
            add("false-progress", &|event| {
                format!(
                    "the watch of op {op} delivered {event} after a notification that it had all up to {progress}"
                )
            });
        }
        last = last.max(revision);
        next += 1;
    }
    let end = last.max(progress);
    let undelivered =
        log.events.get(log.events.partition_point(|event| event.notice.revision <= end).max(first));
    if let Some((event, due)) =
        undelivered.zip(due).filter(|(event, due)| event.notice.revision <= due.revision)
    {
        findings.add("lost-event", || {
            let (event, revision, other) = (log.show(&event.notice), due.revision, due.call);
            let because = format!(
                "the final watch of op {op} ended before {event}, although op {other} had returned revision {revision}"
            );
            finding(because, &[due.call, op])
        });
    }
    let expected = log.events[first..].iter().zip(&delivered[first..]);
    let expected = expected.take_while(|(event, _)| event.notice.revision <= end);
    for (event, _) in expected.filter(|(_, stream)| **stream != number) {
        findings.add("lost-event", || {
            let (shown, event) = (event.call, log.show(&event.notice));
            let because = format!(
                "the watch of op {op} from revision {from} went on to {end} without {event}, which op {shown} shows"
            );
            finding(because, &[shown, op])
        });
    }
}

/// The inclusive ranges of revisions that streams covered. All events in them are known.
struct Streamed(Vec<(u64, u64)>);

impl Streamed {
    fn of(log: &Log) -> Streamed {
        let last =
            |stream: &Stream| log.notices[stream.notices.clone()].iter().map(|notice| notice.revision).max();
        let mut intervals: Vec<_> =
            log.streams.iter().filter_map(|stream| Some((stream.from, last(stream)?))).collect();
        intervals.sort_unstable();
        intervals.dedup_by(|next, interval| {
            let is_joined = next.0 <= interval.1.saturating_add(1);
            if is_joined {
                interval.1 = interval.1.max(next.1);
            }
            is_joined
        });
        Streamed(intervals)
    }

    /// Whether all events with revisions in `after + 1..=last` are known.
    fn covers(&self, after: u64, last: u64) -> bool {
        let begun = self.0.partition_point(|(first, _)| *first <= after.saturating_add(1));
        after >= last || self.0[..begun].last().is_some_and(|(_, end)| *end >= last)
    }
}

/// Checks that a delete has an event exactly if its key existed.
fn check_deletes(log: &Log, streamed: &Streamed, findings: &mut Findings) {
    let (mut by_key, perhaps_put) = (BTreeMap::<u32, Vec<&Event>>::new(), log.perhaps_put());
    for event @ Event { notice, call, .. } in &log.events {
        let events = by_key.entry(notice.key).or_default();
        // A key may predate the history, so its first event may be a delete.
        if let Some(before) =
            events.last().filter(|before| [before.notice.change, notice.change] == [Change::Delete; 2])
            && (!perhaps_put.contains(&notice.key)
                || streamed.covers(before.notice.revision, notice.revision))
        {
            findings.add("wrong-delete", || {
                let [one, two] = [&before.notice, notice].map(|notice| log.show(notice));
                finding(format!("{two} follows {one}, without a put between them"), &[before.call, *call])
            });
        }
        // A range that had the key would have shown its put.
        let earlier = log.ranges.iter().filter(|range| range.revision < notice.revision);
        if events.is_empty()
            && notice.change == Change::Delete
            && let Some(range) = earlier.max_by_key(|range| range.revision)
            && (!perhaps_put.contains(&notice.key) || streamed.covers(range.revision, notice.revision))
        {
            findings.add("wrong-delete", || {
                let (event, op) = (log.show(notice), range.call);
                finding(
                    format!("{event} has no put before it, and the range of op {op} lacks that key"),
                    &[op, *call],
                )
            });
        }
        events.push(event);
    }
    for &Miss { key, since, call, end } in log.misses.iter().filter(|miss| !log.is_perhaps_deleted(miss.key))
    {
        let events = by_key.get(&key).map_or(&[][..], Vec::as_slice);
        let (before, after) = events.split_at(events.partition_point(|event| event.notice.revision <= since));
        let next_delete = after.iter().find(|event| event.notice.change == Change::Delete);
        if let Some(put) = before.last().filter(|last| last.notice.change != Change::Delete)
            && next_delete.is_none_or(|delete| !delete.is_read && delete.call > end)
        {
            findings.add("wrong-delete", || {
                let event = log.show(&put.notice);
                let because = format!(
                    "op {call} found no key to delete, but nothing had removed {event} (op {})",
                    put.call
                );
                finding(because, &[put.call, call])
            });
        }
    }
}

/// Compares each range with the events up to its revision.
fn check_ranges(log: &Log, streamed: &Streamed, findings: &mut Findings) {
    let mut ranges: Vec<&Range> = log.ranges.iter().collect();
    ranges.order_by(|range| range.revision);
    let mut events = log.events.iter().map(|event| event.notice).peekable();
    // The revision of the put of each key.
    let mut store: BTreeMap<u32, u64> = BTreeMap::new();
    for range in ranges {
        while let Some(event) = events.next_if(|event| event.revision <= range.revision) {
            match event.change {
                Change::Put(_) => store.insert(event.key, event.revision),
                Change::Delete | Change::Progress => store.remove(&event.key),
            };
        }
        let shown: BTreeMap<u32, u64> = range.keys.iter().copied().collect();
        let differs = |key: &u32| {
            let (shown, known) = (shown.get(key), store.get(key));
            // A delete without an answer may have removed the key, if no watch shows it.
            let is_hidden =
                |put: &u64| log.is_perhaps_deleted(*key) && !streamed.covers(*put, range.revision);
            shown != known && !(shown.is_none() && known.is_some_and(is_hidden))
        };
        if let Some(key) = store.keys().chain(shown.keys()).find(|key| differs(key)) {
            findings.add("wrong-range", || {
                let revision = |revision: Option<&u64>| {
                    revision.map_or_else(|| "absent".to_owned(), |revision| format!("of revision {revision}"))
                };
                let because = format!(
                    "the range of op {} at revision {} shows {} {}, but by the events it is {}",
                    range.call,
                    range.revision,
                    log.key_name(*key),
                    revision(shown.get(key)),
                    revision(store.get(key)),
                );
                finding(because, &[range.call])
            });
        }
    }
}
