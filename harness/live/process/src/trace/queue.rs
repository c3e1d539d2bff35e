//! The events that wait to be written, and the limit on their rate.
//!
//! When events come too fast, recording is suspended for a while. So a trace has complete stretches and gaps
//! between them, and never a diagram in which single messages are missing.

use std::collections::BTreeMap;

use rashomon_core::{Time, TraceEvent};

/// Maximum number of events a second, in the long run.
const RATE: u64 = 25_000;
/// Maximum number of events beyond that rate. Each fault allows them anew.
const BURST: u64 = 25_000;
/// Maximum number of waiting events.
const MAX_WAITING: u64 = 100_000;
/// A message counts as one more event for each this many bytes.
const BYTES_PER_EVENT: usize = 512;

/// An event, with the JSON of a message whose kind and text are not filled in yet.
pub(super) type Entry = (TraceEvent, Option<Vec<u8>>);

#[derive(Debug, Default)]
pub(super) struct Queue {
    entries: Vec<Entry>,
    /// The number of events in `entries`, and the number that are beyond the rate. Both are weighted by size.
    waiting: u64,
    excess: u64,
    /// When entries were last taken.
    taken: Time,
    /// While recording is suspended: since when, and the number of dropped events by name.
    gap: Option<(Time, BTreeMap<&'static str, u64>)>,
    /// The number of gaps that have ended.
    gaps: u64,
}

impl Queue {
    /// The number of the stretch that is being recorded; `None` in a gap.
    pub(super) fn stretch(&self) -> Option<u64> {
        self.gap.is_none().then_some(self.gaps)
    }

    /// In a gap, counts an event as dropped and returns true.
    pub(super) fn drops(&mut self, at: Time, name: &'static str) -> bool {
        let Some((from, dropped)) = &mut self.gap else { return false };
        *from = at.min(*from);
        *dropped.entry(name).or_default() += 1;
        true
    }

    pub(super) fn push(&mut self, (event, json): Entry) {
        let at = event.at();
        if matches!(event, TraceEvent::Fault { .. } | TraceEvent::Healed { .. }) {
            self.excess = 0;
            self.end_gap(at);
        }
        if self.excess >= BURST || self.waiting >= MAX_WAITING {
            self.gap.get_or_insert((at, BTreeMap::new()));
        }
        if event.is_landmark() && self.waiting < 2 * MAX_WAITING || !self.drops(at, event.name()) {
            let weight = 1 + json.as_ref().map_or(0, |json| json.len() / BYTES_PER_EVENT) as u64;
            self.waiting += weight;
            self.excess += weight;
            self.entries.push((event, json));
        }
    }

    pub(super) fn end_gap(&mut self, until: Time) {
        let Some((at, dropped)) = self.gap.take() else { return };
        let dropped = dropped.into_iter().map(|(name, count)| (name.to_owned(), count)).collect();
        self.entries.push((TraceEvent::Gap { at, until: until.max(at), dropped }, None));
        self.gaps += 1;
    }

    /// Removes all entries, and resumes recording if the rate allows it.
    pub(super) fn take(&mut self, now: Time) -> Vec<Entry> {
        let allowed = now.since(self.taken).as_micros() as u64 * RATE / 1_000_000;
        self.excess = self.excess.saturating_sub(allowed);
        self.taken = now;
        self.waiting = 0;
        if self.excess == 0 {
            self.end_gap(now);
        }
        std::mem::take(&mut self.entries)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultId, NodeId, Trace};

    use super::*;

    fn flooded() -> Queue {
        let mut queue = Queue::default();
        (0..BURST + 7).for_each(|at| queue.push((TraceEvent::log(Time(at), NodeId(1), ""), None)));
        queue.push((TraceEvent::Paused { at: Time(BURST + 7), node: NodeId(1) }, None));
        assert_eq!(queue.take(Time(BURST + 7)).len() as u64, BURST + 1);
        assert_eq!(queue.stretch(), None);
        queue
    }

    #[test]
    fn a_flood_makes_a_gap_that_counts_its_events_and_ends_in_time() {
        let mut queue = flooded();
        let events = queue.take(Time(60_000_000_000)).into_iter().map(|(event, _)| event).collect();
        assert_eq!((Trace { events }.left_out(), queue.stretch()), (7, Some(1)));
    }

    #[test]
    fn a_fault_ends_a_gap() {
        let mut queue = flooded();
        queue.push((TraceEvent::Healed { at: Time(BURST + 8), id: FaultId(0) }, None));
        assert_eq!(queue.stretch(), Some(1));
    }
}
