//! Reconstructs the changes of an etcd-like store from the results of its writes, range reads and watches.

use std::collections::BTreeSet;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op, Value};
use rustc_hash::FxHashMap;

use super::finding;
use crate::findings::Findings;
use crate::recorder::KeyTable;
use crate::values::{ValueId, ValueTable};

/// What an event did to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Put(ValueId),
    Delete,
    /// No change: the stream is complete up to this revision.
    Progress,
}

/// One notification of a watch: a put, a delete, or a progress report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Notice {
    pub(super) revision: u64,
    pub(super) key: u32,
    pub(super) change: Change,
}

/// An event, and the operation that shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) notice: Notice,
    /// Whether a range or a watch showed the event, rather than the write that caused it.
    pub(super) is_read: bool,
    /// The index of the operation's invocation.
    pub(super) call: u32,
    /// The index of the operation's completion.
    end: u32,
}

/// A watch that returned.
#[derive(Clone, Debug)]
pub(super) struct Stream {
    /// The index of its invocation.
    pub(super) call: u32,
    pub(super) from: u64,
    /// The notifications that the watch delivered, as a range of [`Log::notices`].
    pub(super) notices: std::ops::Range<usize>,
    /// For a final watch: the highest revision returned before it began. The watch must deliver all events up
    /// to there.
    pub(super) due: Option<Answer>,
}

/// A successful range read, which returns all keys of the store.
#[derive(Clone, Debug)]
pub(super) struct Range {
    /// The index of its invocation.
    pub(super) call: u32,
    pub(super) revision: u64,
    /// Its keys, with the revisions of their puts.
    pub(super) keys: Vec<(u32, u64)>,
}

/// A put that may have happened.
#[derive(Clone, Copy, Debug)]
struct Put {
    call: u32,
    has_failed: bool,
    /// Its revision, as it was acknowledged or first shown.
    revision: Option<u64>,
}

/// The greatest revision that had been returned when an operation ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    end: u32,
    pub(super) revision: u64,
    /// The operation that returned it.
    pub(super) call: u32,
}

/// A delete that found no key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Miss {
    pub(super) key: u32,
    /// The latest revision that had been returned before it began.
    pub(super) since: u64,
    /// The index of the delete's invocation.
    pub(super) call: u32,
    /// The index of the delete's completion.
    pub(super) end: u32,
}

/// Everything that the operations of a history show about the changes of the store.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// The puts and deletes. [`Log::explain`] sorts them by revision and key, and removes duplicates.
    pub(super) events: Vec<Event>,
    pub(super) notices: Vec<Notice>,
    pub(super) streams: Vec<Stream>,
    pub(super) ranges: Vec<Range>,
    pub(super) misses: Vec<Miss>,
    /// The put requests, by key and value.
    puts: FxHashMap<(u32, ValueId), Put>,
    /// For each key the first delete without an answer, and how many there are. After [`Log::explain`],
    /// those that an event shows are not counted.
    unanswered: FxHashMap<u32, (u32, usize)>,
    /// The returned revisions that set a new maximum, in completion order.
    answers: Vec<Answer>,
    keys: KeyTable,
    values: ValueTable,
}

impl Log {
    /// Adds an operation. The error says why it cannot be understood.
    pub(super) fn add(&mut self, pair: &Pair<'_>, findings: &mut Findings) -> Result<(), String> {
        self.add_operation(pair).ok_or_else(|| {
            let Op { index, f, value, .. } = pair.completion.unwrap_or(pair.invoke);
            let value: String = value.to_string().chars().take(80).collect();
            format!("op {index}: `{f}` with {value} is not an operation of the model watch")
        })??;
        if pair.outcome() == Kind::Ok && matches!(pair.invoke.f.as_str(), "put" | "delete" | "range") {
            self.check_real_time(pair, findings);
        }
        Ok(())
    }

    /// Adds an operation. `None` if it cannot be understood.
    fn add_operation(&mut self, pair: &Pair<'_>) -> Option<Result<(), String>> {
        let (argument, outcome) = (&pair.invoke.value, pair.outcome());
        let result = pair.completion.filter(|_| outcome == Kind::Ok).map(|op| &op.value);
        let call = pair.invoke.index as u32;
        match pair.invoke.f.as_str() {
            "put" => {
                let [key, value] = argument.as_array()?.as_slice() else { return None };
                let (key, value) = (self.keys.number_of(key), self.values.intern(value));
                let revision = match result {
                    Some(revision) => Some(revision.as_u64()?),
                    None => None,
                };
                let put = Put { call, has_failed: outcome == Kind::Fail, revision };
                if let Some(before) = self.puts.insert((key, value), put) {
                    let (one, two) = (before.call.min(call), before.call.max(call));
                    return Some(Err(format!(
                        "op {two}: the same value was put under the same key in op {one}"
                    )));
                }
                self.show_event(revision, key, Change::Put(value), pair);
            }
            "delete" => {
                let key = self.keys.number_of(argument);
                match result {
                    Some(Value::Null) => {
                        let since = self.answer_before(call).map_or(0, |answer| answer.revision);
                        self.misses.push(Miss { key, since, call, end: pair.completion?.index as u32 });
                    }
                    Some(revision) => self.show_event(Some(revision.as_u64()?), key, Change::Delete, pair),
                    None if outcome == Kind::Fail => {}
                    None => {
                        let (first, count) = self.unanswered.entry(key).or_insert((call, 0));
                        (*first, *count) = (call.min(*first), *count + 1);
                    }
                }
            }
            "range" => {
                let Some(result) = result else { return Some(Ok(())) };
                let mut keys = Vec::new();
                for (key, entry) in result.get("kvs")?.as_object()? {
                    let [value, revision] = entry.as_array()?.as_slice() else { return None };
                    let (key, value) = (self.keys.number(key), self.values.intern(value));
                    let revision = revision.as_u64()?;
                    keys.push((key, revision));
                    self.show_event(Some(revision), key, Change::Put(value), pair);
                }
                self.ranges.push(Range { call, revision: result.get("revision")?.as_u64()?, keys });
            }
            "watch" => {
                let Some(result) = result else { return Some(Ok(())) };
                let start = self.notices.len();
                for notice in result.as_array()? {
                    let notice = self.notice(notice)?;
                    self.notices.push(notice);
                    if notice.change != Change::Progress {
                        self.show_event(Some(notice.revision), notice.key, notice.change, pair);
                    }
                }
                let notices = start..self.notices.len();
                let from = argument.get("from").unwrap_or(argument).as_u64()?;
                let due = self.answer_before(call).filter(|_| argument["final"] == true);
                self.streams.push(Stream { call, from, notices, due });
            }
            // Compaction affects only later watches.
            "compact" => {}
            _ => return None,
        }
        Some(Ok(()))
    }

    fn notice(&mut self, notice: &Value) -> Option<Notice> {
        let parts = notice.as_array()?;
        let revision = parts.first()?.as_u64()?;
        let (key, change) = match (parts.get(1)?.as_str()?, parts.get(2..)?) {
            ("put", [key, value]) => (self.keys.number_of(key), Change::Put(self.values.intern(value))),
            ("delete", [key]) => (self.keys.number_of(key), Change::Delete),
            ("progress", []) => (0, Change::Progress),
            _ => return None,
        };
        Some(Notice { revision, key, change })
    }

    fn show_event(&mut self, revision: Option<u64>, key: u32, change: Change, pair: &Pair<'_>) {
        let (Some(revision), Some(completion)) = (revision, pair.completion) else { return };
        self.events.push(Event {
            notice: Notice { revision, key, change },
            is_read: matches!(pair.invoke.f.as_str(), "range" | "watch"),
            call: pair.invoke.index as u32,
            end: completion.index as u32,
        });
    }

    /// The greatest revision that had been returned before this invocation.
    fn answer_before(&self, call: u32) -> Option<Answer> {
        self.answers[..self.answers.partition_point(|answer| answer.end < call)].last().copied()
    }

    /// Checks that revisions follow real time: a write's revision is higher than all earlier answers, and a
    /// range's is not lower.
    fn check_real_time(&mut self, pair: &Pair<'_>, findings: &mut Findings) {
        let Some(completion) = pair.completion else { return };
        let result = &completion.value;
        let Some(revision) = result.get("revision").unwrap_or(result).as_u64() else { return };
        let (call, end) = (pair.invoke.index as u32, completion.index as u32);
        let before = self.answer_before(call);
        let is_range = pair.invoke.f == "range";
        if let Some(before) = before
            && (revision < before.revision || (revision == before.revision && !is_range))
        {
            findings.add(if is_range { "stale-range" } else { "wrong-revision" }, || {
                let because = format!(
                    "op {call} returned revision {revision}, but op {} had returned {} before it began",
                    before.call, before.revision
                );
                finding(because, &[before.call, call])
            });
        }
        if self.answers.last().is_none_or(|last| last.revision < revision) {
            self.answers.push(Answer { end, revision, call });
        }
    }

    /// Sorts the events, and finds those that contradict each other or that no write explains.
    pub(super) fn explain(&mut self, findings: &mut Findings) {
        let mut events = std::mem::take(&mut self.events);
        // Deduplication keeps the first of equal events, which is the write's own if the write was
        // acknowledged.
        events.sort_unstable();
        events.dedup_by(|next, event| {
            let is_same =
                (next.notice.revision, next.notice.key) == (event.notice.revision, event.notice.key);
            if is_same && next.notice.change != event.notice.change {
                findings.add("wrong-revision", || {
                    let revision = event.notice.revision;
                    let because = format!(
                        "op {} and op {} show different events of revision {revision}",
                        event.call, next.call
                    );
                    finding(because, &[event.call, next.call])
                });
            }
            is_same
        });
        let mut unanswered = self.unanswered.clone();
        for Event { notice, is_read, call, end } in &events {
            let Notice { revision, key, change } = *notice;
            let name = self.keys.name(key);
            match change {
                Change::Put(value) => {
                    let put =
                        self.puts.get_mut(&(key, value)).filter(|put| !put.has_failed && put.call < *end);
                    let Some(put) = put else {
                        findings.add("invented-event", || {
                            let value = self.values.get(value);
                            let because = format!(
                                "op {call} shows that {value} was put under {name} at revision {revision}, but no put did \
                                 that"
                            );
                            finding(because, &[*call])
                        });
                        continue;
                    };
                    let known = *put.revision.get_or_insert(revision);
                    if known != revision {
                        findings.add("wrong-revision", || {
                            let because = format!(
                                "the put of op {} has the revision {known}, but op {call} shows it at revision {revision}",
                                put.call
                            );
                            finding(because, &[put.call, *call])
                        });
                    }
                }
                Change::Delete if !is_read => {}
                Change::Delete | Change::Progress => {
                    let left = unanswered.get_mut(&key).filter(|(first, left)| *left > 0 && first < end);
                    if let Some((_, left)) = left {
                        *left -= 1;
                        continue;
                    }
                    findings.add("invented-event", || {
                        let because =
                            format!("op {call} shows that {name} was deleted at revision {revision}, but no delete did that");
                        finding(because, &[*call])
                    });
                }
            }
        }
        (self.events, self.unanswered) = (events, unanswered);
    }

    /// Whether a delete of this key may have taken effect unseen: it got no reply, and no event shows it.
    pub(super) fn is_perhaps_deleted(&self, key: u32) -> bool {
        self.unanswered.get(&key).is_some_and(|(_, left)| *left > 0)
    }

    /// The keys with a put that may have taken effect unseen: it got no reply, and no event shows it.
    pub(super) fn perhaps_put(&self) -> BTreeSet<u32> {
        let unknown = self.puts.iter().filter(|(_, put)| !put.has_failed && put.revision.is_none());
        unknown.map(|((key, _), _)| *key).collect()
    }

    pub(super) fn key_name(&self, key: u32) -> &str {
        self.keys.name(key)
    }

    /// An event in words.
    pub(super) fn show(&self, notice: &Notice) -> String {
        let Notice { revision, key, change } = *notice;
        match change {
            Change::Put(value) => {
                format!(
                    "the put of {} under {} at revision {revision}",
                    self.values.get(value),
                    self.key_name(key)
                )
            }
            Change::Delete => format!("the delete of {} at revision {revision}", self.key_name(key)),
            Change::Progress => format!("progress up to revision {revision}"),
        }
    }

    /// Approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        self.events.capacity() * size_of::<Event>()
            + self.notices.capacity() * size_of::<Notice>()
            + self.answers.capacity() * size_of::<Answer>()
            + self.puts.capacity() * size_of::<(u32, ValueId, Put)>()
            + self.values.bytes()
    }
}
