//! The durable entries of folders, and the directory operations that are not yet durable.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use super::{InodeId, Tick};

/// A folder, and a name in it.
pub(crate) type Name = (InodeId, OsString);
pub(super) type Entries = BTreeMap<Name, InodeId>;

/// The entries of one folder.
pub(super) fn children(entries: &Entries, folder: InodeId) -> impl Iterator<Item = (&Name, &InodeId)> {
    entries.range((folder, OsString::new())..(folder + 1, OsString::new()))
}

/// A group of related directory operations. Dependencies between operations are expressed by topics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The operations on this name.
    Name(Name),
    /// The operations that add or remove a name of this inode.
    NamesOf(InodeId),
    /// The operations on any name in this folder.
    EntriesOf(InodeId),
}

/// An atomic directory operation.
#[derive(Default)]
pub(super) struct Change {
    /// The new target of each name; `None` removes the name.
    pub(super) edits: Vec<(Name, Option<InodeId>)>,
    /// The topics that the operation belongs to.
    pub(super) topics: Vec<Topic>,
    /// If this operation becomes durable, so must all earlier operations of these topics.
    pub(super) needs: Vec<Topic>,
}

#[derive(Default)]
pub(super) struct Names {
    pub(super) durable: Entries,
    unsynced: BTreeMap<Tick, Change>,
    by_topic: BTreeSet<(Topic, Tick)>,
}

impl Names {
    pub(super) fn record(&mut self, tick: Tick, change: Change) {
        self.by_topic.extend(change.topics.iter().map(|topic| (topic.clone(), tick)));
        self.unsynced.insert(tick, change);
    }

    pub(super) fn unsynced(&self) -> impl Iterator<Item = Tick> {
        self.unsynced.keys().copied()
    }

    /// The unsynced operations of a topic before `end`.
    pub(super) fn unsynced_of(&self, topic: Topic, end: Tick) -> impl Iterator<Item = Tick> {
        self.by_topic.range((topic.clone(), 0)..(topic, end)).map(|(_, tick)| *tick)
    }

    /// Makes operations durable, together with the operations that they depend on. Returns the inodes whose
    /// names were affected.
    pub(super) fn persist(&mut self, ticks: Vec<Tick>) -> Vec<InodeId> {
        let (mut open, mut kept) = (Vec::new(), BTreeMap::new());
        self.take(ticks, &mut open);
        while let Some((tick, mut change)) = open.pop() {
            for topic in change.needs.drain(..) {
                self.take(self.unsynced_of(topic, tick).collect(), &mut open);
            }
            kept.insert(tick, change.edits);
        }
        let apply = |(name, target): (Name, Option<InodeId>)| match target {
            Some(inode) => [self.durable.insert(name, inode), target],
            None => [self.durable.remove(&name), None],
        };
        kept.into_values().flatten().flat_map(apply).flatten().collect()
    }

    fn take(&mut self, ticks: Vec<Tick>, taken: &mut Vec<(Tick, Change)>) {
        for tick in ticks {
            let Some(mut change) = self.unsynced.remove(&tick) else { continue };
            for topic in change.topics.drain(..) {
                self.by_topic.remove(&(topic, tick));
            }
            taken.push((tick, change));
        }
    }
}
