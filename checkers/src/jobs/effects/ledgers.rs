//! Reconstructs the *ledger* of each backend from its reads. A ledger lists the calls and saga steps that the
//! backend has applied, in order.

use std::collections::BTreeMap;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use super::{Recorded, number};
use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::{Span, report};

/// The page size of ledger reads. A read that returns fewer entries has reached the end of the ledger.
const PAGE: usize = 500;

/// An entry of a ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) id: u64,
    pub(super) step: u32,
    pub(super) is_undo: bool,
    pub(super) amount: i64,
}

impl Entry {
    fn parse(value: &Value) -> Option<Entry> {
        let [id, step, action, amount] = value.as_array()?.as_slice() else { return None };
        let (id, step, amount) = (id.as_u64()?, step.as_u64()?.try_into().ok()?, amount.as_i64()?);
        (action == "do" || action == "undo").then_some(Entry { id, step, is_undo: action == "undo", amount })
    }
}

/// The location of a ledger entry: its backend, and its position in that backend's ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) backend: u32,
    pub(super) position: u64,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The entries before the first position that no read has shown, each with the first completed read that
    /// showed it.
    prefix: Vec<(Entry, Span)>,
    /// The same for the entries after that gap, by position.
    later: BTreeMap<u64, (Entry, Span)>,
    /// Maps a length to the latest read that found the ledger exactly that long. `finish` changes this to the
    /// latest read that found it at most that long.
    ends: BTreeMap<u64, Span>,
}

impl Ledger {
    /// The first position that no read has shown.
    fn known(&self) -> u64 {
        self.prefix.len() as u64
    }

    fn get(&self, position: u64) -> Option<(Entry, Span)> {
        let in_prefix = usize::try_from(position).ok().and_then(|position| self.prefix.get(position));
        in_prefix.or_else(|| self.later.get(&position)).copied()
    }

    /// Records an entry that a read shows. Returns false if an earlier read has shown another one there.
    fn add(&mut self, position: u64, entry: Entry, read: Span) -> bool {
        if let Some((earlier, _)) = self.get(position) {
            return earlier == entry;
        }
        self.later.insert(position, (entry, read));
        while let Some(next) = self.later.remove(&self.known()) {
            self.prefix.push(next);
        }
        true
    }

    /// The entries with their positions, in order.
    fn entries(&self) -> impl Iterator<Item = (u64, Entry)> {
        let later = self.later.iter().map(|(position, shown)| (*position, shown));
        (0..).zip(&self.prefix).chain(later).map(|(position, (entry, _))| (position, *entry))
    }

    /// The last read to begin that found no entry at this position.
    fn last_without(&self, position: u64) -> Option<Span> {
        self.ends.range(..=position).next_back().map(|(_, read)| *read)
    }
}

/// The ledgers by the numbers of their backends.
#[derive(Debug, Default)]
pub(super) struct Ledgers {
    by_backend: BTreeMap<u32, Ledger>,
    /// The reads that contradict an earlier read, each with its first differing place.
    conflicts: Vec<(Place, Span)>,
}

fn keep_later(kept: &mut Span, other: Span) {
    if other.invoked > kept.invoked {
        *kept = other;
    }
}

impl Ledgers {
    pub(super) fn add(&mut self, backend: u32, pair: &Pair<'_>) -> Result<(), String> {
        const EXPECTED: &str = r#"`entries` is not a list of [id, step, "do" or "undo", amount]"#;
        let (from, read) = (number(&pair.invoke.value, "from")?, Span::of(pair));
        let Some(page) = returned(pair) else { return Ok(()) };
        let page = page["entries"].as_array().ok_or(EXPECTED)?;
        let end = from.checked_add(page.len() as u64).ok_or("`from` is too large")?;
        let ledger = self.by_backend.entry(backend).or_default();
        for (value, position) in page.iter().zip(from..end) {
            let entry = Entry::parse(value).ok_or(EXPECTED)?;
            if !ledger.add(position, entry, read) {
                self.conflicts.push((Place { backend, position }, read));
                return Ok(());
            }
        }
        if page.len() < PAGE {
            keep_later(ledger.ends.entry(end).or_insert(read), read);
        }
        Ok(())
    }

    /// Prepares for [`lacks`](Ledgers::lacks), after the last read.
    pub(super) fn finish(&mut self) {
        for Ledger { ends, .. } in self.by_backend.values_mut() {
            let mut last = None;
            for read in ends.values_mut() {
                keep_later(read, last.unwrap_or(*read));
                last = Some(*read);
            }
        }
    }

    /// The entries of all ledgers, sorted by backend and position.
    pub(super) fn entries(&self) -> impl Iterator<Item = (Place, Entry)> {
        self.by_ledger().flatten()
    }

    /// The entries of each ledger, in order.
    pub(super) fn by_ledger(&self) -> impl Iterator<Item = impl Iterator<Item = (Place, Entry)>> {
        self.by_backend.iter().map(|(&backend, ledger)| {
            ledger.entries().map(move |(position, entry)| (Place { backend, position }, entry))
        })
    }

    /// An entry, and the first read that showed it.
    pub(super) fn at(&self, place: Place) -> (Entry, Span) {
        self.by_backend[&place.backend]
            .get(place.position)
            .expect("a place belongs to an entry that was read")
    }

    /// Whether reads have shown all entries before this one.
    pub(super) fn is_read_up_to(&self, place: Place) -> bool {
        place.position < self.by_backend[&place.backend].known()
    }

    /// The latest read which proves that `backend` did not yet have a certain entry. `place` is where that
    /// entry was found, if it ever was.
    pub(super) fn last_without(&self, backend: u32, place: Option<Place>) -> Option<Span> {
        let ledger = self.by_backend.get(&backend)?;
        let position =
            place.filter(|place| place.backend == backend).map_or(u64::MAX, |place| place.position);
        // The entry may be at a position that no read has shown.
        ledger.last_without(position.min(ledger.known()))
    }

    /// Like `last_without`, but only if the read began after the operation `after` ended.
    pub(super) fn lacks(&self, backend: u32, place: Option<Place>, after: Span) -> Option<Span> {
        self.last_without(backend, place).filter(|read| after.precedes(*read))
    }

    pub(super) fn bytes(&self) -> usize {
        // The order check needs as much memory for an entry as the prefix does. Maps are half full.
        let row = size_of::<(Entry, Span)>();
        let rows = |ledger: &Ledger| 5 + 2 * ledger.prefix.len() + 4 * ledger.later.len() + ledger.ends.len();
        row * self.by_backend.values().map(rows).sum::<usize>() + size_of_val(&self.conflicts[..])
    }
}

impl Recorded {
    /// Reports the reads in which an entry has changed or disappeared.
    pub(super) fn check_ledgers(&self, findings: &mut Findings) {
        let mut missing = self.ledgers.conflicts.clone();
        for (place, _) in self.ledgers.entries() {
            let read = self.ledgers.by_backend[&place.backend].last_without(place.position);
            let read = read.filter(|read| self.ledgers.at(place).1.precedes(*read));
            missing.extend(read.map(|read| (place, read)));
        }
        missing.dedup_by_key(|(_, read)| *read);
        for (place, read) in missing {
            let (entry, shown) = self.ledgers.at(place);
            report(findings, "lost", &[shown, read], || {
                let (what, backend) = (self.calls.describe(entry), self.nodes.name(place.backend));
                format!(
                    "{what} was at position {} of the ledger of {backend}, and another read does not show it there",
                    place.position
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_fills_a_gap_extends_the_known_part() {
        let entry = |id| Entry { id, step: 0, is_undo: false, amount: 1 };
        let (mut ledger, read) = (Ledger::default(), Span { invoked: 0, ended: 1 });
        for (position, known) in [(2, 0), (0, 1), (5, 1), (1, 3)] {
            assert!(ledger.add(position, entry(position), read));
            assert_eq!(ledger.known(), known);
        }
        assert!(ledger.entries().eq([0, 1, 2, 5].map(|position| (position, entry(position)))));
        for position in [2, 5] {
            assert!(ledger.add(position, entry(position), read) && !ledger.add(position, entry(9), read));
        }
    }
}
