//! The probes and syncs of nodes, at which the timer and the episodes aim their faults.

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rashomon_core::{AnyProbe, Rng, SmallMap, SyncBegins};

/// Maximum number of kinds of probe that are told apart, since a program may invent the names of its events.
const MAX_PROBES: usize = 200;

/// A kind of sync: the bit of the record type in [`SyncBegins::records`], and whether the node had already
/// sent a message in the step that wrote the record.
pub(crate) type SyncKind = (u64, bool);

/// The kinds of a sync, one for each type of its records.
pub(crate) fn kinds_of(sync: SyncBegins) -> impl Iterator<Item = SyncKind> {
    let bits = (0..=sync.records.checked_ilog2().unwrap_or(0)).map(|kind| 1 << kind);
    bits.filter(move |bit| sync.records & bit != 0).map(move |bit| (bit, sync.has_sent))
}

/// An event that a fault waits for.
#[derive(Clone, Debug)]
pub(crate) enum Trigger {
    /// A node emits a probe of the same kind as this one.
    Probe(AnyProbe),
    /// A node begins a sync of this kind.
    Sync(SyncKind),
}

impl Trigger {
    pub(crate) fn is_probe(&self, probe: &AnyProbe) -> bool {
        matches!(self, Trigger::Probe(own) if own.is_like(probe))
    }

    pub(crate) fn is_sync(&self, sync: SyncBegins) -> bool {
        matches!(self, Trigger::Sync(own) if kinds_of(sync).any(|kind| kind == *own))
    }
}

/// How often each kind of probe and of sync has occurred in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Triggers {
    /// One sample of each kind of probe, with its count.
    probes: Vec<(AnyProbe, u32)>,
    syncs: SmallMap<SyncKind, u32>,
}

impl Triggers {
    /// Counts a probe, and returns how often its kind has occurred.
    pub(crate) fn count_probe(&mut self, probe: &AnyProbe) -> u32 {
        if let Some((_, count)) = self.probes.iter_mut().find(|(known, _)| known.is_like(probe)) {
            return increment(count);
        }
        if self.probes.len() == MAX_PROBES {
            return u32::MAX;
        }
        self.probes.push((probe.clone(), 1));
        1
    }

    /// Counts a sync, and returns how often its kind has occurred.
    pub(crate) fn count_sync(&mut self, kind: SyncKind) -> u32 {
        increment(self.syncs.entry(kind).or_default())
    }

    /// Chooses a kind of probe. A rare one is as likely as a common one.
    pub(crate) fn any_probe(&self, rng: &mut Rng) -> Option<Trigger> {
        self.probes.choose(rng).map(|(probe, _)| Trigger::Probe(probe.clone()))
    }

    /// In half of the cases, chooses a kind of sync in the same way.
    pub(crate) fn sometimes_sync(&self, rng: &mut Rng) -> Option<Trigger> {
        if self.syncs.is_empty() || !rng.random_bool(0.5) {
            return None;
        }
        self.syncs.keys().choose(rng).copied().map(Trigger::Sync)
    }
}

fn increment(count: &mut u32) -> u32 {
    *count = count.saturating_add(1);
    *count
}
