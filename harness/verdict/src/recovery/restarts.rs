//! The times during which a node was down after the fault.
//!
//! A node may go down again, by an exit that is judged itself. The errors of that restart keep a check open,
//! so a crash loop cannot pass. But they must not make a few later errors look like more than chance.

use std::ops::Range;

use rashomon_core::Time;

use super::{Sample, Signal, Timeline};

/// Each span lasts from when a node was first seen down until it was ready again.
pub(super) struct Restarts(Vec<Range<Time>>);

impl Restarts {
    pub(super) fn of(timeline: &Timeline) -> Restarts {
        let mut spans = Vec::new();
        for series in timeline.series.iter().filter(|series| matches!(series.signal, Signal::Ready(_))) {
            let mut down_since = None;
            for sample in &series.samples {
                if sample.result.is_error() {
                    down_since.get_or_insert(sample.start);
                } else {
                    spans.extend(down_since.take().map(|since| since..sample.start));
                }
            }
        }
        Restarts(spans)
    }

    /// Whether a node was down at some time during this sample.
    pub(super) fn overlap(&self, sample: &Sample) -> bool {
        self.0.iter().any(|span| sample.start < span.end && sample.end >= span.start)
    }
}
