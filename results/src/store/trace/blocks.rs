//! Decides which parts of a trace are kept.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rashomon_core::{Time, TraceEvent};

/// Upper bound on the length of the line of a gap, in bytes.
const GAP_LINE: usize = 400;

/// Consecutive lines of a trace, with all that is needed to replace them by a gap.
#[derive(Debug, Default)]
pub(super) struct Block {
    /// The time of the earliest event.
    from: Time,
    /// The time of the latest event, in this block or before it.
    pub(super) until: Time,
    /// The size in the file.
    pub(super) bytes: u64,
    /// The number of events by name, without those in `landmarks`.
    counts: BTreeMap<String, u64>,
    /// The lines that remain in a gap.
    landmarks: Vec<u8>,
    /// The lines with the full state of each node at the end of the block.
    pub(super) states: Vec<u8>,
    /// Whether a fault begins or ends here, or another landmark is here.
    is_eventful: bool,
    is_gap: bool,
}

impl Block {
    /// An empty block that follows one which ended at `until`.
    pub(super) fn after(until: Time) -> Block {
        Block { from: Time::MAX, until, ..Block::default() }
    }

    /// Adds an event. `landmark` is its line, if that remains in a gap.
    pub(super) fn add(&mut self, event: &TraceEvent, landmark: Option<&[u8]>) {
        self.from = self.from.min(event.at());
        self.until = self.until.max(event.at());
        self.is_eventful |= event.is_landmark();
        if let TraceEvent::Gap { until, dropped, .. } = event {
            self.until = self.until.max(*until);
            self.count_all(dropped.clone());
        } else if let Some(line) = landmark {
            self.landmarks.extend_from_slice(line);
        } else if let Some(count) = self.counts.get_mut(event.name()) {
            *count += 1;
        } else {
            self.counts.insert(event.name().to_owned(), 1);
        }
    }

    /// Lets the line of an event that was added without it remain in a gap.
    pub(super) fn keep_in_gap(&mut self, name: &str, line: &[u8]) {
        self.landmarks.extend_from_slice(line);
        self.counts.entry(name.to_owned()).and_modify(|count| *count -= 1);
        self.counts.retain(|_, count| *count > 0);
    }

    /// Whether the block overlaps a period, and is not a gap yet.
    pub(super) fn has_events_in(&self, period: &RangeInclusive<Time>) -> bool {
        !self.is_gap && self.from <= *period.end() && self.until >= *period.start()
    }

    fn count_all(&mut self, counts: BTreeMap<String, u64>) {
        for (name, count) in counts {
            *self.counts.entry(name).or_default() += count;
        }
    }

    /// Appends the block that follows this one.
    pub(super) fn merge(&mut self, next: Block) {
        self.from = self.from.min(next.from);
        self.until = next.until;
        self.bytes += next.bytes;
        self.count_all(next.counts);
        self.landmarks.extend(next.landmarks);
        self.states = next.states;
    }

    /// Returns the lines that replace the block.
    pub(super) fn turn_into_gap(&mut self) -> Vec<u8> {
        self.is_gap = true;
        self.is_eventful = false;
        let mut gap = Vec::new();
        let at = self.from.min(self.until);
        TraceEvent::Gap { at, until: self.until, dropped: self.counts.clone() }.write_line(&mut gap);
        [&gap[..], &self.landmarks, &self.states].concat()
    }
}

/// Chooses the blocks for a file of `size` bytes. Two thirds go to the surroundings of the anomalies, and the
/// rest to those of faults, changes of leader, the start and the end.
///
/// Distance is measured in blocks and not in time, so a quiet outage does not separate a fault from the
/// failover that follows it.
pub(super) fn select(blocks: &[Block], anomalies: &[Time], size: u64) -> Vec<bool> {
    let last = blocks.len() - 1;
    let position = |moment: &Time| blocks.partition_point(|block| block.until < *moment).min(last);
    let eventful: Vec<usize> =
        (0..=last).filter(|index| blocks[*index].is_eventful || [0, last].contains(index)).collect();
    let mut anomalies: Vec<usize> = anomalies.iter().map(position).collect();
    anomalies.sort_unstable();
    // Each block that is kept may split a gap in two.
    let gap = (GAP_LINE + blocks.iter().map(|block| block.states.len()).max().unwrap_or(0)) as u64;
    let mut used = gap + blocks.iter().map(|block| block.landmarks.len() as u64).sum::<u64>();
    let mut kept = vec![false; blocks.len()];
    for (centres, limit) in [(anomalies, size / 3 * 2), (eventful, size)] {
        let candidates = (0..=last).filter(|index| !kept[*index] && !blocks[*index].is_gap);
        let mut order: Vec<_> =
            candidates.filter_map(|index| Some((distance(&centres, index)?, Reverse(index)))).collect();
        order.sort_unstable();
        for (_, Reverse(index)) in order {
            if used + blocks[index].bytes + gap > limit {
                break;
            }
            used += blocks[index].bytes + gap;
            kept[index] = true;
        }
    }
    kept
}

/// The distance to the nearest of the sorted `centres`.
fn distance(centres: &[usize], index: usize) -> Option<usize> {
    let next = centres.partition_point(|centre| *centre < index);
    centres[next.saturating_sub(1)..].iter().take(2).map(|centre| centre.abs_diff(index)).min()
}
