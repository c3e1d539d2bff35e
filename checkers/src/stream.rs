//! Checks a history while its file is read, so that it may be larger than memory.
//!
//! The verdict is the same as for the history in memory. The few operations that it describes are read a
//! second time.

use rashomon_core::{History, HistoryError, Verdict};
use rashomon_histories::archive::{Archive, EventRanges};
use rashomon_histories::formats::{BatchReader, EventCounts, Format, HistorySource};

use crate::sort::OrderBy;
use crate::{Budget, Checker};

/// A lower bound on the size of a typical event in a file, in bytes.
const MIN_EVENT_SIZE: u64 = 64;

/// Maximum number of anomalies whose operations are in the excerpt.
const SHOWN_ANOMALIES: usize = 20;

/// The excerpt also contains operations that began at most this many events before or after an event of an
/// anomaly.
const EXCERPT_MARGIN: u64 = 60;

/// The verdict on a file, and statistics of the file.
#[derive(Clone, Debug)]
pub struct StreamedVerdict {
    /// The verdict.
    pub verdict: Verdict,
    /// The format of the file.
    pub format: Format,
    /// The event counts of the file.
    pub counts: EventCounts,
    /// The operations of the anomalies, and some around them.
    pub excerpt: History,
}

/// Checks a file for which there is a [`preview`](crate::formats::preview). Returns `None` if the checker
/// cannot stream, or if the meaning of an event depends on other lines. The caller must then read the
/// whole file.
pub fn check_stream(
    source: &dyn HistorySource,
    format: Format,
    checker: &dyn Checker,
    budget: &Budget<'_>,
) -> Result<Option<StreamedVerdict>, HistoryError> {
    let Some(mut checker) = checker.streaming() else { return Ok(None) };
    if let Some(size) = source.size() {
        checker.reserve(size / MIN_EVENT_SIZE, budget);
    }
    let mut reader = BatchReader::new(source, format)?;
    let result = checker.read(&mut |batches| reader.read(batches, budget.workers), budget);
    let Some((counts, archive)) = reader.finish(source, checker.pending()) else { return Ok(None) };
    result?;
    source.finished_reading();
    let verdict = checker.verdict(&archive, budget);
    let excerpt = excerpt(&verdict, &archive)?.with_labels(counts.labels.clone());
    Ok(Some(StreamedVerdict { verdict, format, counts, excerpt }))
}

/// The operations of the anomalies, and those that began around their events.
pub fn excerpt(verdict: &Verdict, archive: &dyn Archive) -> Result<History, HistoryError> {
    let anomalies = verdict.anomalies.iter().take(SHOWN_ANOMALIES);
    let events = anomalies.flat_map(|anomaly| anomaly.events.iter().copied());
    let ranges = EventRanges::around(events, EXCERPT_MARGIN);
    let mut ops = Vec::new();
    archive.for_each_in(&ranges, &mut |pair| {
        ops.push(pair.invoke.clone());
        ops.extend(pair.completion.cloned());
    })?;
    ops.order_by(|op| op.index);
    History::excerpt(ops)
}
