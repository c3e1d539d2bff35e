//! Reading operations again after the history was checked.
//!
//! A history that is checked while it is read is not kept. The few operations that its verdict describes are
//! read a second time.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, HistoryError, Kind, Op, Process};

/// Gives access to the operations of a history that was checked.
pub trait Archive {
    /// Visits the operations of clients that were invoked within these ranges, in any order.
    ///
    /// The error says why they cannot be read: the file may have been removed or replaced.
    fn for_each_in(&self, ranges: &EventRanges, visit: &mut dyn FnMut(&Pair<'_>))
    -> Result<(), HistoryError>;

    /// Visits all operations of clients, in any order.
    fn for_each(&self, visit: &mut dyn FnMut(&Pair<'_>)) -> Result<(), HistoryError> {
        self.for_each_in(&EventRanges::all(), visit)
    }

    /// Like [`for_each`](Archive::for_each), but faster, since a list or an object in a value may be missing.
    fn for_each_without_collections(&self, visit: &mut dyn FnMut(&Pair<'_>)) -> Result<(), HistoryError> {
        self.for_each(visit)
    }
}

impl Archive for History {
    fn for_each_in(
        &self,
        ranges: &EventRanges,
        visit: &mut dyn FnMut(&Pair<'_>),
    ) -> Result<(), HistoryError> {
        for (first, last) in ranges.iter() {
            let from = self.ops().partition_point(|op| op.index < first);
            let within = self.ops()[from..].iter().take_while(|op| op.index <= last);
            for invoke in within.filter(|op| op.kind == Kind::Invoke && op.process != Process::Nemesis) {
                visit(&Pair { invoke, completion: self.partner_of(invoke) });
            }
        }
        Ok(())
    }
}

/// Ranges of events, by their indices.
#[derive(Clone, Debug, Default)]
pub struct EventRanges {
    /// The first and the last event of each range. The ranges are sorted and do not overlap.
    list: Vec<(u64, u64)>,
}

impl EventRanges {
    /// All events.
    pub(crate) fn all() -> EventRanges {
        EventRanges { list: vec![(0, u64::MAX)] }
    }

    /// For each of the events, a range from `margin` events before it to `margin` events after it.
    pub fn around(events: impl IntoIterator<Item = u64>, margin: u64) -> EventRanges {
        let range = |event: u64| (event.saturating_sub(margin), event.saturating_add(margin));
        EventRanges::union(events.into_iter().map(range).collect())
    }

    /// The events of all these ranges. Each is given by its first and its last event.
    pub fn union(mut ranges: Vec<(u64, u64)>) -> EventRanges {
        ranges.sort_unstable();
        let mut list: Vec<(u64, u64)> = Vec::new();
        for (first, last) in ranges {
            match list.last_mut() {
                Some(before) if first <= before.1.saturating_add(1) => before.1 = last.max(before.1),
                _ => list.push((first, last)),
            }
        }
        EventRanges { list }
    }

    /// Whether the event is in one of the ranges.
    pub fn contains(&self, event: u64) -> bool {
        let after = self.list.partition_point(|(first, _)| *first <= event);
        after > 0 && event <= self.list[after - 1].1
    }

    /// The first and the last event of each range, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, u64)> {
        self.list.iter().copied()
    }
}

/// A few operations of a history, which can be looked up by the index of their invocation.
#[derive(Clone, Debug, Default)]
pub struct Excerpt {
    operations: BTreeMap<u32, (Op, Option<Op>)>,
}

impl Excerpt {
    /// Reads the operations that these events invoked.
    pub fn new(archive: &dyn Archive, calls: impl IntoIterator<Item = u32>) -> Result<Excerpt, HistoryError> {
        let calls: Vec<u32> = calls.into_iter().collect();
        let mut operations = BTreeMap::new();
        archive.for_each_in(&EventRanges::around(calls.iter().copied().map(u64::from), 0), &mut |pair| {
            let operation = (pair.invoke.clone(), pair.completion.cloned());
            operations.insert(pair.invoke.index as u32, operation);
        })?;
        match calls.iter().find(|call| !operations.contains_key(*call)) {
            Some(call) => Err(HistoryError::at(*call as usize + 1, "the operation is no longer in the file")),
            None => Ok(Excerpt { operations }),
        }
    }

    /// The operation whose invocation has the index `call`. It must be one of those given to `new`.
    pub fn pair(&self, call: u32) -> Pair<'_> {
        let (invoke, completion) = &self.operations[&call];
        Pair { invoke, completion: completion.as_ref() }
    }
}
