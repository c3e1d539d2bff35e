//! The contents of a file: what the program sees, what is durable, and the changes between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::Range;

use super::loss::{Outcome, Selection};
use super::pages::{PAGE, Page, Pages};
use super::{Clock, Rules, Tick};

const ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];

#[derive(Default)]
pub(crate) struct Contents {
    current: Version,
    durable: Version,
    unsynced: VecDeque<Change>,
    /// The pages that `fallocate` has reserved. The ranges do not overlap.
    reserved: Vec<Range<u64>>,
}

#[derive(Clone, Default)]
struct Version {
    size: u64,
    pages: BTreeMap<u64, Page>,
}

/// An atomic change.
struct Change {
    tick: Tick,
    /// The file size after the change.
    size: u64,
    kind: Kind,
}

enum Kind {
    /// A write to this byte range within one block, and the contents of the page after the write.
    Write(Range<u64>, Option<Page>),
    /// A write whose data a failed sync has discarded. Only its effect on the file size remains.
    Dropped,
    Grow,
    Truncate,
}

impl Change {
    /// Whether the change is ordered with directory operations.
    fn is_in_journal(&self, rules: Rules) -> bool {
        matches!((&self.kind, rules), (Kind::Truncate, _) | (Kind::Grow, Rules::Default))
    }
}

/// Splits a range at the multiples of `unit`.
fn split(range: Range<u64>, unit: u64) -> impl Iterator<Item = Range<u64>> {
    (range.start / unit..range.end.div_ceil(unit))
        .map(move |index| range.start.max(index * unit)..range.end.min((index + 1) * unit))
        .filter(|part| !part.is_empty())
}

impl Version {
    fn set(&mut self, index: u64, page: Option<Page>) {
        match page {
            Some(page) => self.pages.insert(index, page),
            None => self.pages.remove(&index),
        };
    }

    /// Sets the size, and discards all data after it.
    fn cut(&mut self, size: u64, pages: &mut Pages) -> io::Result<()> {
        self.size = size;
        self.pages.split_off(&size.div_ceil(PAGE));
        if let Some(last) = self.pages.get_mut(&(size / PAGE)) {
            *last = pages.patch(Some(last), size % PAGE, &ZEROS[(size % PAGE) as usize..])?;
        }
        Ok(())
    }

    fn apply(&mut self, change: &Change, pages: &mut Pages) -> io::Result<()> {
        self.size = self.size.max(change.size);
        match &change.kind {
            Kind::Write(written, page) => self.set(written.start / PAGE, page.clone()),
            Kind::Dropped | Kind::Grow => {}
            Kind::Truncate => self.cut(change.size, pages)?,
        }
        Ok(())
    }

    /// Replaces the block that contains `offset` with the same block of `page`.
    fn set_block(
        &mut self,
        offset: u64,
        block: u64,
        page: Option<Page>,
        pages: &mut Pages,
    ) -> io::Result<()> {
        let (index, start) = (offset / PAGE, offset % PAGE / block * block);
        if block == PAGE {
            self.set(index, page);
        } else {
            let mut bytes = vec![0; block as usize];
            pages.read(page.as_ref(), start, &mut bytes)?;
            self.set(index, Some(pages.patch(self.pages.get(&index), start, &bytes)?));
        }
        Ok(())
    }
}

impl Contents {
    pub(crate) fn size(&self) -> u64 {
        self.current.size
    }

    /// The pages that have data, by their index.
    pub(super) fn pages(&self) -> impl Iterator<Item = (&u64, &Page)> {
        self.current.pages.range(..self.size().div_ceil(PAGE))
    }

    /// The approximate number of pages that the file occupies.
    pub(crate) fn allocated(&self) -> u64 {
        let reserved = self.reserved.iter().map(|range| range.end - range.start).sum();
        (self.current.pages.len() as u64).max(reserved)
    }

    /// The parts of a range that each need a new page.
    pub(super) fn unallocated(&self, range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        split(range, PAGE).filter(|part| {
            let index = part.start / PAGE;
            !self.current.pages.contains_key(&index)
                && !self.reserved.iter().any(|range| range.contains(&index))
        })
    }

    /// Whether any page of a range has data.
    pub(crate) fn has_pages(&self, range: &Range<u64>) -> bool {
        self.current.pages.range(range.start / PAGE..range.end.div_ceil(PAGE)).next().is_some()
    }

    pub(super) fn reserve(&mut self, range: Range<u64>) {
        let (start, end) = (range.start / PAGE, range.end.div_ceil(PAGE));
        let adjacent = self.reserved.extract_if(.., |other| other.start <= end && start <= other.end);
        let merged =
            adjacent.fold(start..end, |all, other| all.start.min(other.start)..all.end.max(other.end));
        self.reserved.push(merged);
    }

    pub(super) fn read(&self, range: Range<u64>, pages: &Pages) -> io::Result<Vec<u8>> {
        let (start, end) = (range.start, range.end.min(self.size()));
        let mut bytes = vec![0; end.saturating_sub(start) as usize];
        for part in split(start..end, PAGE) {
            let buffer = &mut bytes[(part.start - start) as usize..(part.end - start) as usize];
            pages.read(self.current.pages.get(&(part.start / PAGE)), part.start % PAGE, buffer)?;
        }
        Ok(bytes)
    }

    pub(super) fn write(
        &mut self,
        offset: u64,
        bytes: &[u8],
        block: u64,
        pages: &mut Pages,
        clock: &mut Clock,
    ) -> io::Result<()> {
        for part in split(offset..offset + bytes.len() as u64, PAGE) {
            let bytes = &bytes[(part.start - offset) as usize..(part.end - offset) as usize];
            let page = pages.patch(self.current.pages.get(&(part.start / PAGE)), part.start % PAGE, bytes)?;
            self.replace(part, Some(page), block, clock);
        }
        Ok(())
    }

    /// Fills a range with zeros, without changing the size.
    pub(super) fn zero(
        &mut self,
        range: Range<u64>,
        block: u64,
        pages: &mut Pages,
        clock: &mut Clock,
    ) -> io::Result<()> {
        let present = self.current.pages.range(range.start / PAGE..range.end.div_ceil(PAGE));
        for index in present.map(|(index, _)| *index).collect::<Vec<_>>() {
            let part = range.start.max(index * PAGE)..range.end.min((index + 1) * PAGE).min(self.size());
            match part.end.saturating_sub(part.start) {
                PAGE => self.replace(part, None, block, clock),
                length => self.write(part.start, &ZEROS[..length as usize], block, pages, clock)?,
            }
        }
        Ok(())
    }

    fn replace(&mut self, part: Range<u64>, page: Option<Page>, block: u64, clock: &mut Clock) {
        let index = part.start / PAGE;
        for written in split(part, block) {
            self.current.size = self.size().max(written.end);
            self.record(Kind::Write(written, page.clone()), clock);
        }
        self.current.set(index, page);
    }

    pub(super) fn resize(&mut self, size: u64, pages: &mut Pages, clock: &mut Clock) -> io::Result<()> {
        if size < self.size() {
            self.current.cut(size, pages)?;
            self.reserved.retain_mut(|range| {
                range.end = range.end.min(size.div_ceil(PAGE));
                range.start < range.end
            });
            self.record(Kind::Truncate, clock);
        } else if size > self.size() {
            self.current.size = size;
            self.record(Kind::Grow, clock);
        }
        Ok(())
    }

    fn record(&mut self, kind: Kind, clock: &mut Clock) {
        self.unsynced.push_back(Change { tick: clock.advance(), size: self.size(), kind });
    }

    pub(super) fn unsynced(&self) -> impl Iterator<Item = Tick> {
        self.unsynced.iter().map(|change| change.tick)
    }

    /// The unsynced changes that belong to the journal.
    pub(super) fn journal(&self, rules: Rules) -> impl Iterator<Item = Tick> {
        self.unsynced.iter().filter(move |change| change.is_in_journal(rules)).map(|change| change.tick)
    }

    /// Whether syncing the file must also write metadata: some unsynced change does more than overwrite a
    /// durable block.
    pub(super) fn needs_metadata(&self) -> bool {
        self.unsynced.iter().any(|change| match &change.kind {
            Kind::Write(written, Some(_)) => {
                written.end > self.durable.size || !self.durable.pages.contains_key(&(written.start / PAGE))
            }
            Kind::Dropped => change.size > self.durable.size,
            Kind::Write(_, None) | Kind::Grow | Kind::Truncate => true,
        })
    }

    /// Makes the changes before `end` durable.
    pub(super) fn persist(&mut self, end: Tick, pages: &mut Pages) -> io::Result<()> {
        while let Some(change) = self.unsynced.pop_front_if(|change| change.tick < end) {
            self.durable.apply(&change, pages)?;
        }
        self.unsynced.shrink_to_fit();
        Ok(())
    }

    /// Makes the pages of a range durable, and all changes up to the last truncation.
    pub(super) fn persist_range(&mut self, range: &Range<u64>, pages: &mut Pages) -> io::Result<()> {
        self.persist(self.journal(Rules::Strict).last().map_or(0, |tick| tick + 1), pages)?;
        let indices = range.start / PAGE..range.end.div_ceil(PAGE);
        self.unsynced.retain(|change| match &change.kind {
            Kind::Write(written, page) if indices.contains(&(written.start / PAGE)) => {
                self.durable.size = self.durable.size.max(written.end);
                self.durable.set(written.start / PAGE, page.clone());
                false
            }
            _ => true,
        });
        Ok(())
    }

    /// Undoes the unsynced writes, except for their effect on the file size. Returns the ticks of those
    /// writes.
    pub(super) fn drop_writes(&mut self, pages: &mut Pages) -> io::Result<Vec<Tick>> {
        let mut dropped = Vec::new();
        self.current = self.durable.clone();
        for change in &mut self.unsynced {
            if matches!(change.kind, Kind::Write(..)) {
                change.kind = Kind::Dropped;
                dropped.push(change.tick);
            }
            self.current.apply(change, pages)?;
        }
        Ok(dropped)
    }

    /// Keeps the selected changes, and loses the others.
    pub(super) fn crash(
        &mut self,
        selection: &Selection,
        rules: Rules,
        pages: &mut Pages,
        outcome: &mut Outcome,
    ) -> io::Result<()> {
        let end = self.journal(rules).find(|tick| *tick >= selection.journal).unwrap_or(Tick::MAX);
        // After the first lost change of the journal, only overwrites can survive. A new size or a new block
        // needs a journal commit, and that commit would have saved the lost change too.
        let overwrites_from = if rules == Rules::Default { selection.journal } else { Tick::MAX };
        let (changes, block) = (std::mem::take(&mut self.unsynced), rules.block());
        let mut selected = BTreeSet::new();
        for change in changes.iter().take_while(|change| change.tick < end) {
            if change.is_in_journal(rules) {
                self.durable.apply(change, pages)?;
            } else if change.tick < selection.sizes_before.min(overwrites_from) {
                self.durable.size = self.durable.size.max(change.size);
            }
            if let Kind::Write(written, page) = &change.kind
                && selection.writes.contains(&change.tick)
                && (change.tick < overwrites_from
                    || page.is_some() && self.durable.pages.contains_key(&(written.start / PAGE)))
            {
                self.durable.set_block(written.start, block, page.clone(), pages)?;
                selected.insert(change.tick);
            }
        }
        self.durable.cut(self.durable.size, pages)?;
        self.current = self.durable.clone();

        // A later version of a block includes the earlier writes to it.
        let (mut blocks, mut size) = (BTreeSet::new(), self.size());
        for change in changes.iter().rev() {
            match &change.kind {
                Kind::Write(written, _) => {
                    blocks.extend(selected.contains(&change.tick).then_some(written.start / block));
                    let is_kept = blocks.contains(&(written.start / block)) && written.end <= size;
                    outcome.record(change.tick, is_kept, written.end - written.start);
                }
                Kind::Dropped => outcome.record(change.tick, false, PAGE),
                Kind::Grow => outcome.record(change.tick, change.tick < end && change.size <= size, PAGE),
                Kind::Truncate => {
                    outcome.record(change.tick, change.tick < end, PAGE);
                    if change.tick < end {
                        // The program itself has discarded the earlier data after the new end.
                        size = u64::MAX;
                    }
                }
            }
        }
        Ok(())
    }
}
