//! Power failures: chooses randomly which unsynced changes survive.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::contents::Contents;
use super::names::children;
use super::{Model, PAGE, ROOT, Rules, Tick};

/// What a crash did to the unsynced changes.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) is_kept: BTreeMap<Tick, bool>,
    pub(crate) lost_bytes: u64,
}

impl Outcome {
    pub(super) fn record(&mut self, tick: Tick, is_kept: bool, bytes: u64) {
        self.is_kept.insert(tick, is_kept);
        self.lost_bytes += if is_kept { 0 } else { bytes };
    }
}

/// The unsynced changes of one file that are chosen to survive. A chosen change is still lost if it comes
/// after a lost journal entry of that file.
pub(super) struct Selection {
    /// The first lost change of the journal.
    pub(super) journal: Tick,
    pub(super) sizes_before: Tick,
    pub(super) writes: BTreeSet<Tick>,
}

impl Selection {
    fn prefix(contents: &Contents, journal: Tick, end: Tick) -> Selection {
        let writes = contents.unsynced().filter(|tick| *tick < end).collect();
        Selection { journal, sizes_before: end, writes }
    }

    fn draw(contents: &Contents, journal: Tick, rng: &mut ChaCha8Rng) -> Selection {
        let prefix = Selection::prefix(contents, journal, draw_end(contents.unsynced(), rng));
        let writes = match rng.random_range(0..6) {
            0 | 1 => return prefix,
            2 => prefix.writes,
            3 => {
                let lost = draw_one(contents.unsynced(), rng);
                contents.unsynced().filter(|tick| *tick != lost).collect()
            }
            _ => contents.unsynced().filter(|_| rng.random()).collect(),
        };
        let sizes_before = if rng.random() { Tick::MAX } else { draw_end(contents.unsynced(), rng) };
        Selection { journal, sizes_before, writes }
    }
}

fn draw_one(ticks: impl Iterator<Item = Tick>, rng: &mut ChaCha8Rng) -> Tick {
    let ticks: Vec<Tick> = ticks.collect();
    if ticks.is_empty() { 0 } else { ticks[rng.random_range(0..ticks.len())] }
}

/// Chooses a random prefix of `ticks`, and returns its end. The empty and the complete prefix each get an
/// extra quarter of the probability.
fn draw_end(ticks: impl Iterator<Item = Tick>, rng: &mut ChaCha8Rng) -> Tick {
    match rng.random_range(0..4) {
        0 => 0,
        1 => Tick::MAX,
        _ => draw_one(ticks, rng) + 1,
    }
}

impl Model {
    fn unsynced(&self) -> impl Iterator<Item = Tick> {
        self.names.unsynced().chain(self.inodes.values().flat_map(|inode| inode.contents.unsynced()))
    }

    /// The directory operations and changes of size that are not committed.
    fn uncommitted(&self) -> impl Iterator<Item = Tick> {
        let sizes = self.inodes.values().flat_map(|inode| inode.contents.journal(self.rules));
        self.names.unsynced().chain(sizes.filter(|tick| *tick >= self.journal.committed))
    }

    /// The outcome of a kill, which loses nothing.
    pub(crate) fn kill(&self) -> Outcome {
        Outcome { is_kept: self.unsynced().map(|tick| (tick, true)).collect(), lost_bytes: 0 }
    }

    /// Keeps nothing, everything, a prefix or a legal subset of the unsynced changes.
    pub(crate) fn power_off(&mut self, seed: u64) -> io::Result<Outcome> {
        self.write_back()?;
        let (rng, mut outcome) = (&mut ChaCha8Rng::seed_from_u64(seed), self.kill());
        let prefix = match rng.random_range(0..16) {
            _ if std::mem::take(&mut self.has_failed_sync) => Some(0),
            0..4 => Some(0),
            4 => Some(Tick::MAX),
            5..8 => Some(draw_one(self.unsynced(), rng)),
            _ => None,
        };
        let end = prefix.unwrap_or_else(|| draw_end(self.uncommitted(), rng));
        let journal = self.uncommitted().filter(|tick| *tick >= end).min().unwrap_or(Tick::MAX);
        let is_unordered = prefix.is_none() && self.rules == Rules::Strict;

        let kept = self.names.unsynced().filter(|tick| *tick < journal || is_unordered && rng.random());
        self.names.persist(kept.collect());
        self.names.unsynced().for_each(|tick| outcome.record(tick, false, PAGE));
        self.restore_names();

        for inode in self.inodes.values_mut() {
            let contents = &mut inode.contents;
            if contents.unsynced().next().is_none() {
                continue;
            }
            let selection = match prefix {
                Some(end) => Selection::prefix(contents, journal, end),
                None if inode.names.is_empty() => Selection::prefix(contents, journal, journal),
                None if is_unordered => {
                    Selection::draw(contents, draw_end(contents.journal(self.rules), rng), rng)
                }
                None => Selection::draw(contents, journal, rng),
            };
            contents.crash(&selection, self.rules, &mut self.pages, &mut outcome)?;
        }
        self.inodes.retain(|id, inode| *id == ROOT || !inode.names.is_empty());
        self.commit();
        Ok(outcome)
    }

    /// Replaces all names by the durable names that can be reached from the root.
    fn restore_names(&mut self) {
        let durable = std::mem::take(&mut self.names).durable;
        self.entries.clear();
        for inode in self.inodes.values_mut() {
            (inode.names, inode.subfolders, inode.references) = (Vec::new(), 0, 0);
        }
        let mut open = vec![ROOT];
        while let Some(folder) = open.pop() {
            for (name, inode) in children(&durable, folder) {
                self.set_entry(name, Some(*inode));
                open.push(*inode);
            }
        }
        self.names.durable = self.entries.clone();
    }
}
