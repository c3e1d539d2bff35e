//! Compares the reads of a stream job's output with each other. Clients read the output in pages, starting at
//! cursor 0, and each page returns an opaque cursor for the next. A cursor stands for all entries in the
//! pages that led to it.

use std::fmt;
use std::hash::{DefaultHasher, Hasher};

use rashomon_core::history::Pair;
use rustc_hash::FxHashMap;
use serde::Deserialize;

use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::{Span, report};

#[derive(Deserialize)]
struct Question {
    cursor: u64,
    closing: Option<Vec<u64>>,
}

#[derive(Deserialize)]
struct Page {
    cursor: u64,
    #[serde(default)]
    counts: Vec<(u64, u64, u64)>,
    #[serde(default)]
    windows: Vec<(u64, u64, Vec<u64>)>,
    #[serde(default)]
    late: Vec<u64>,
    /// The output of the user's functions, which has its own checker.
    #[serde(default)]
    processed: Vec<serde::de::IgnoredAny>,
}

impl Page {
    fn is_empty(&self) -> bool {
        self.counts.is_empty() && self.windows.is_empty() && self.late.is_empty() && self.processed.is_empty()
    }

    fn entries(&self) -> impl Iterator<Item = (u64, Entry)> {
        let counts = self.counts.iter().map(|&(key, id, count)| (id, Entry::Count { key, count }));
        let windows = self
            .windows
            .iter()
            .flat_map(|(key, end, ids)| ids.iter().map(|id| (*id, Entry::Window { key: *key, end: *end })));
        counts.chain(windows).chain(self.late.iter().map(|id| (*id, Entry::Late)))
    }
}

/// How the output shows a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Entry {
    Count { key: u64, count: u64 },
    Window { key: u64, end: u64 },
    Late,
}

impl Entry {
    pub(super) fn is_count(self) -> bool {
        matches!(self, Entry::Count { .. })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Entry::Count { key, count } => write!(f, "counted as number {count} of key {key}"),
            Entry::Window { key, end } => write!(f, "in the window of key {key} that ends at {end}"),
            Entry::Late => f.write_str("late"),
        }
    }
}

/// The first appearance of a record in the output. A record can have two: one in the counts, and one in a
/// window or among the late records.
#[derive(Clone, Copy)]
pub(super) struct Sighting {
    pub(super) id: u64,
    pub(super) entry: Entry,
    pub(super) read: Span,
}

/// A read that reached the end of the output after the client waited for the records in `ids`. These records
/// close the windows of all other records.
pub(super) struct Closing {
    pub(super) read: Span,
    pub(super) ids: Vec<u64>,
}

/// The first read that returned a cursor.
struct Step {
    from: u64,
    read: Span,
    sightings: Vec<u32>,
    /// A hash of all output entries before the cursor.
    digest: u64,
}

/// The entries before a cursor.
#[derive(Default)]
struct Prefix {
    cursor: u64,
    /// The entries as indices into the list of sightings, each with the read of this pass that showed it.
    shown: FxHashMap<u32, Span>,
    /// A hash of these positions that does not depend on their order.
    digest: u64,
    /// Number of sightings that `find_retracted` has already checked.
    compared: usize,
}

impl Prefix {
    /// Adds a sighting. Returns the read that showed it earlier in this pass, if any.
    fn add(&mut self, position: u32, read: Span) -> Option<Span> {
        let before = self.shown.insert(position, read);
        if before.is_none() {
            let mut hasher = DefaultHasher::new();
            hasher.write_u32(position);
            self.digest = self.digest.wrapping_add(hasher.finish());
        }
        before
    }
}

#[derive(Default)]
pub(super) struct Reads {
    /// The first appearance of each output entry, in the order in which the reads ended.
    pub(super) sightings: Vec<Sighting>,
    /// Maps a record id, and whether the entry is a count, to the index in `sightings`.
    positions: FxHashMap<(u64, bool), u32>,
    /// For each cursor, the first read that returned it.
    steps: FxHashMap<u64, Step>,
    /// The prefix at which the last read ended. The next read usually continues there.
    last: Prefix,
    /// The first closing read for each set of closing records.
    pub(super) closing: Vec<Closing>,
    step_bytes: usize,
}

impl Reads {
    pub(super) fn add(&mut self, pair: &Pair<'_>, findings: &mut Findings) -> Result<(), serde_json::Error> {
        let Some(result) = returned(pair) else { return Ok(()) };
        let (question, page, read) =
            (Question::deserialize(&pair.invoke.value)?, Page::deserialize(result)?, Span::of(pair));
        for (key, end, _) in page.windows.iter().filter(|(.., ids)| ids.is_empty()) {
            report(findings, "phantom", &[read], || {
                format!("the window of key {key} that ends at {end} has no record")
            });
        }
        let from = question.cursor;
        let mut prefix =
            if self.last.cursor == from { std::mem::take(&mut self.last) } else { self.before(from) };
        let sightings: Vec<u32> = page
            .entries()
            .map(|(id, entry)| self.see(&mut prefix, Sighting { id, entry, read }, findings))
            .collect();
        if self.digest(from).is_none() {
            // No reply has returned this cursor, so nothing is known to be before it.
            return Ok(());
        }
        if page.is_empty() {
            self.find_retracted(&mut prefix, read, findings);
            let is_new = |ids: &Vec<u64>| self.closing.last().is_none_or(|last| last.ids != *ids);
            self.closing.extend(question.closing.filter(is_new).map(|ids| Closing { read, ids }));
        }
        prefix.cursor = page.cursor;
        match self.digest(page.cursor) {
            Some(digest) if digest == prefix.digest => {}
            Some(_) => prefix = self.compare(&prefix, read, findings),
            None => {
                self.step_bytes += size_of_val(&sightings[..]) + 2 * size_of::<Step>();
                self.steps.insert(page.cursor, Step { from, read, sightings, digest: prefix.digest });
            }
        }
        self.last = prefix;
        Ok(())
    }

    fn digest(&self, cursor: u64) -> Option<u64> {
        self.steps.get(&cursor).map(|step| step.digest).or((cursor == 0).then_some(0))
    }

    fn before(&self, mut cursor: u64) -> Prefix {
        let mut prefix = Prefix { cursor, ..Prefix::default() };
        while let Some(Step { from, read, sightings, .. }) = self.steps.get(&cursor) {
            for position in sightings {
                prefix.add(*position, *read);
            }
            cursor = *from;
        }
        prefix
    }

    /// Reports a pass that reached a cursor with different entries than the first pass. Returns the first
    /// pass's prefix.
    fn compare(&self, prefix: &Prefix, read: Span, findings: &mut Findings) -> Prefix {
        let (first, cursor) = (self.before(prefix.cursor), prefix.cursor);
        let differs =
            |position: &u32| first.shown.contains_key(position) != prefix.shown.contains_key(position);
        if let Some(position) = (0..self.sightings.len() as u32).find(differs) {
            let Sighting { id, entry, read: shown } = self.sightings[position as usize];
            let ops: Vec<Span> =
                self.steps.get(&cursor).map(|step| step.read).into_iter().chain([shown, read]).collect();
            report(findings, "retracted", &ops, || {
                format!(
                    "record {id} is {entry} in only one of two passes over the output up to cursor {cursor}"
                )
            });
        }
        first
    }

    /// Compares an entry with earlier entries for the same record. Returns the index of the first sighting.
    fn see(&mut self, prefix: &mut Prefix, sighting: Sighting, findings: &mut Findings) -> u32 {
        let Sighting { id, entry, read } = sighting;
        let position = *self.positions.entry((id, entry.is_count())).or_insert_with(|| {
            self.sightings.push(sighting);
            self.sightings.len() as u32 - 1
        });
        let first = self.sightings[position as usize];
        if let Some(before) = prefix.add(position, read) {
            report(findings, "duplicate", &[before, read], || {
                if first.entry == entry {
                    format!("the output says twice that record {id} is {entry}")
                } else {
                    format!("record {id} is in the output twice: it is {}, and also {entry}", first.entry)
                }
            });
        } else if first.entry != entry {
            report(findings, "retracted", &[first.read, read], || {
                format!("record {id} was {}, and when the output is read again it is {entry}", first.entry)
            });
        }
        position
    }

    /// A pass that reached the end must have shown every entry that was visible before.
    fn find_retracted(&self, prefix: &mut Prefix, end: Span, findings: &mut Findings) {
        let known = self.sightings.partition_point(|sighting| sighting.read.precedes(end));
        if let Some(missing) =
            (prefix.compared..known).find(|position| !prefix.shown.contains_key(&(*position as u32)))
        {
            let Sighting { id, entry, read } = self.sightings[missing];
            report(findings, "retracted", &[read, end], || {
                format!("record {id} was {entry}, and a later pass over the whole output lacks that")
            });
        }
        prefix.compared = prefix.compared.max(known);
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.sightings[..])
            + 24 * (self.positions.capacity() + self.last.shown.capacity())
            + self.step_bytes
    }
}
