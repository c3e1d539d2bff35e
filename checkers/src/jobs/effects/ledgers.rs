//! The ledger of each backend, put together from its reads.

use std::fmt;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use super::{Span, number, report};
use crate::describe::returned;
use crate::recorder::Findings;

/// A read with fewer entries has reached the end of the ledger.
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

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let undo = if self.is_undo { "the undo of " } else { "" };
        write!(f, "{undo}step {} of call {}", self.step, self.id)
    }
}

/// Where an entry is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) backend: u32,
    pub(super) position: u32,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The known prefix. Each entry has the first read that ended and showed it.
    entries: Vec<(Entry, Span)>,
    /// For each length, the last read to begin that found the end there. After `finish`: there or before.
    ends: Vec<Option<Span>>,
}

/// The ledgers by the numbers of their backends.
#[derive(Debug, Default)]
pub(super) struct Ledgers(Vec<Ledger>);

fn later(one: Option<Span>, other: Option<Span>) -> Option<Span> {
    one.into_iter().chain(other).max_by_key(|read| read.invoked)
}

impl Ledgers {
    /// Adds a read, and reports entries that have changed or disappeared. A read beyond the known prefix is
    /// ignored.
    pub(super) fn add(
        &mut self,
        backend: u32,
        pair: &Pair<'_>,
        findings: &mut Findings,
    ) -> Result<(), String> {
        const EXPECTED: &str = r#"`entries` is not a list of [id, step, "do" or "undo", amount]"#;
        let (from, read) = (number(&pair.invoke.value, "from")? as usize, Span::of(pair));
        let Some(page) = returned(pair) else { return Ok(()) };
        let page = page["entries"].as_array().ok_or(EXPECTED)?;
        self.0.resize_with(self.0.len().max(backend as usize + 1), Ledger::default);
        let Ledger { entries, ends } = &mut self.0[backend as usize];
        if from > entries.len() {
            return Ok(());
        }
        let mut lost = |(entry, shown): (Entry, Span), position| {
            report(findings, "lost", &[shown, read], || {
                format!(
                    "{entry} was at position {position} of a ledger, and another read does not show it there"
                )
            });
            Ok(())
        };
        for (value, position) in page.iter().zip(from..) {
            let entry = Entry::parse(value).ok_or(EXPECTED)?;
            match entries.get(position) {
                None => entries.push((entry, read)),
                Some(known) if known.0 != entry => return lost(*known, position),
                Some(_) => {}
            }
        }
        if page.len() < PAGE {
            let end = from + page.len();
            if let Some(known) = entries.get(end).filter(|(_, shown)| shown.ended < read.invoked) {
                return lost(*known, end);
            }
            ends.resize(entries.len() + 1, None);
            ends[end] = later(ends[end], Some(read));
        }
        Ok(())
    }

    /// Prepares for [`lacks`](Ledgers::lacks), after the last read.
    pub(super) fn finish(&mut self) {
        for Ledger { ends, .. } in &mut self.0 {
            for length in 1..ends.len() {
                ends[length] = later(ends[length], ends[length - 1]);
            }
        }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (Place, Entry)> {
        self.0.iter().zip(0..).flat_map(|(ledger, backend)| {
            ledger
                .entries
                .iter()
                .zip(0..)
                .map(move |((entry, _), position)| (Place { backend, position }, *entry))
        })
    }

    /// An entry, and the first read that showed it.
    pub(super) fn at(&self, place: Place) -> (Entry, Span) {
        self.0[place.backend as usize].entries[place.position as usize]
    }

    /// A read that began after an operation, and proves that `backend` lacked an entry. `place` is where any
    /// read found it.
    pub(super) fn lacks(&self, backend: u32, place: Option<Place>, after: Span) -> Option<Span> {
        let ends = &self.0.get(backend as usize)?.ends;
        let before = place
            .filter(|place| place.backend == backend)
            .and_then(|place| ends.get(place.position as usize));
        before.or(ends.last())?.filter(|read| read.invoked > after.ended)
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|ledger| size_of_val(&ledger.entries[..]) + size_of_val(&ledger.ends[..])).sum()
    }
}
