//! Latencies and rates over time.

use std::collections::BTreeMap;

use rashomon_core::{Time, percentile};
use serde::Serialize;

use super::operations::{Operations, Outcome, bucket_width, micros};

/// The grid for downsampling points: columns per run, and rows per factor of ten.
const COLUMNS: u64 = 360;
const ROWS_PER_DECADE: f64 = 24.0;

/// Maximum number of points kept. If a run fills more cells of the grid, every nth point is kept.
const MAX_POINTS: usize = 16_000;

/// Exact quantiles for each bucket, and points for single operations.
#[derive(Debug, Serialize)]
pub(crate) struct Latency {
    /// The width of a bucket, in microseconds.
    width: u64,
    /// p50, p95, p99 and max of the successful operations that ended in the bucket, in microseconds; null if
    /// there were none.
    quantiles: [Vec<Option<u64>>; 4],
    /// For `ok`, `fail` and `info`, four numbers for each point: start, latency, index of the operation, and
    /// the number of operations that the point represents.
    points: [Vec<u64>; 3],
    /// The number of operations that all points together represent.
    ended: u64,
    /// Points that are drawn.
    drawn: u64,
}

pub(crate) fn latency(operations: &Operations, end: Time) -> Latency {
    // Use wide buckets, because the 99th percentile of a few operations is just their maximum.
    let width = bucket_width(end, operations.0.len(), 50);
    let buckets = (micros(end) / width + 1) as usize;
    let mut times: Vec<Vec<u64>> = vec![Vec::new(); buckets];
    let mut cells: BTreeMap<(Outcome, u64, i64), [u64; 4]> = BTreeMap::new();
    let mut ended = 0;
    for operation in &operations.0 {
        let Some(to) = operation.to else { continue };
        ended += 1;
        let (start, took) = (operation.from / 1000, (to - operation.from).div_ceil(1000).max(1));
        if operation.outcome == Outcome::Ok {
            times[(to / 1000 / width) as usize].push(took);
        }
        let column = start * COLUMNS / micros(end).max(1);
        let row = ((took as f64).log10() * ROWS_PER_DECADE) as i64;
        cells.entry((operation.outcome, column, row)).or_insert([start, took, operation.invoke, 0])[3] += 1;
    }
    let mut points = [Vec::new(), Vec::new(), Vec::new()];
    let every = cells.len().div_ceil(MAX_POINTS).max(1);
    let mut drawn = 0;
    for ((outcome, ..), point) in cells.into_iter().step_by(every) {
        points[outcome as usize].extend(point);
        drawn += 1;
    }
    let mut quantiles = [const { Vec::new() }; 4];
    for mut bucket in times {
        bucket.sort_unstable();
        for (list, percent) in quantiles.iter_mut().zip([50, 95, 99, 100]) {
            list.push(percentile(&bucket, percent));
        }
    }
    Latency { width, quantiles, points, ended, drawn }
}

/// The number of operations that ended in each time bucket. An operation that never ended counts at its
/// start.
#[derive(Debug, Serialize)]
pub(crate) struct Rate {
    /// The width of a time bucket in microseconds.
    width: u64,
    /// The number of operations per bucket, for each of the outcomes `ok`, `fail` and `info`.
    counts: [Vec<u64>; 3],
}

pub(crate) fn rate(operations: &Operations, end: Time) -> Rate {
    let width = bucket_width(end, operations.0.len(), 16);
    let empty = vec![0; (micros(end) / width + 1) as usize];
    let mut counts = [empty.clone(), empty.clone(), empty];
    for operation in &operations.0 {
        let bucket = operation.to.unwrap_or(operation.from) / 1000 / width;
        counts[operation.outcome as usize][bucket as usize] += 1;
    }
    Rate { width, counts }
}
