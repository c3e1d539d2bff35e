//! Finds a few intervals that together cover another one.

/// Intervals of time with labels. An interval contains its start but not its end.
#[derive(Debug)]
pub(super) struct Cover {
    /// Start, end and label, sorted.
    intervals: Vec<(u32, u32, u32)>,
    /// `latest[i]` is the end and the label of the interval in `intervals[..=i]` that ends last.
    latest: Vec<(u32, u32)>,
}

impl Cover {
    pub(super) fn new(intervals: impl Iterator<Item = (u32, u32, u32)>) -> Cover {
        let mut intervals: Vec<(u32, u32, u32)> = intervals.collect();
        intervals.sort_unstable();
        let mut last = (0, 0);
        let latest = intervals.iter().map(|(_, end, label)| {
            last = last.max((*end, *label));
            last
        });
        let latest = latest.collect();
        Cover { intervals, latest }
    }

    /// The labels of a smallest set of intervals that covers `start..end`. Stops at the first gap.
    pub(super) fn find(&self, start: u32, end: u32) -> Vec<u32> {
        let mut found = Vec::new();
        let mut from = start;
        while from < end {
            let started = self.intervals.partition_point(|(start, _, _)| *start <= from);
            let Some((to, label)) = started.checked_sub(1).map(|last| self.latest[last]) else { break };
            if to <= from {
                break;
            }
            found.push(label);
            from = to;
        }
        found
    }
}
