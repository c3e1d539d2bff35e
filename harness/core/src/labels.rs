//! The indices that events have in the user's file.
//!
//! Checkers number events densely from 0. A file of Jepsen's may be an excerpt, have gaps, or lack
//! invocations that are added when it is read. What people see must still lead them to the right line.

use serde::Serialize;

/// Maps the index of an event in a [`History`](crate::History) to the one in its file.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Labels {
    /// Sorted pairs of an index and its label. The events up to the next pair count on from there.
    shifts: Vec<(u64, u64)>,
}

impl Labels {
    /// Labels an event that comes after those that have a label.
    pub fn push(&mut self, index: u64, label: u64) {
        if self.shifts.is_empty() || self.of(index) != label {
            self.shifts.push((index, label));
        }
    }

    /// Adds the labels of the next part of the same file.
    pub fn append(&mut self, next: Labels) {
        for (index, label) in next.shifts {
            self.push(index, label);
        }
    }

    /// The label of the event with this index.
    pub fn of(&self, index: u64) -> u64 {
        let earlier = &self.shifts[..self.shifts.partition_point(|(first, _)| *first <= index)];
        earlier.last().map_or(index, |(first, label)| label.saturating_add(index - first))
    }

    /// Whether some label is not the index of its event.
    pub fn differ(&self) -> bool {
        self.shifts.iter().any(|(index, label)| index != label)
    }
}

/// The labels of the events from index 0 on.
impl FromIterator<u64> for Labels {
    fn from_iter<I: IntoIterator<Item = u64>>(all: I) -> Labels {
        let mut labels = Labels::default();
        (0..).zip(all).for_each(|(index, label)| labels.push(index, label));
        labels
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_gaps_take_memory() {
        let all = [700, 701, 702, 730, 730, 731, 6];
        let labels = Labels::from_iter(all);
        assert_eq!((0..7).map(|index| labels.of(index)).collect::<Vec<_>>(), all);
        assert_eq!(labels.shifts.len(), 4);
        assert!(labels.differ() && !Labels::from_iter(0..9).differ());
    }
}
