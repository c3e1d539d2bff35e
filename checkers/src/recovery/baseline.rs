//! The rules for the baseline, which is the results of requests before the first fault. Its errors excuse as
//! many errors after a fault, so they must be neither temporary nor too many.

use super::error_share::differs_beyond_chance;
use super::{ERROR_MARGIN, SampleResult, Tally};

/// The largest share of errors with which a baseline shows a working system.
const MAX_SHARE: f64 = 0.25;

/// Whether so many requests of a baseline have failed that the run cannot be valid.
pub fn has_too_many_errors(baseline: Tally) -> bool {
    baseline.share() > MAX_SHARE
}

/// Whether errors have become rarer at some point of these results, by more than chance. The earlier errors
/// then belong to the start of the system. Errors that are too few to excuse much are ignored.
pub fn has_start_errors(results: &[SampleResult]) -> bool {
    let mut all = Tally::default();
    for result in results {
        all.add(*result, 1);
    }
    let mut before = Tally::default();
    all.share() > ERROR_MARGIN
        && results.iter().any(|result| {
            before.add(*result, 1);
            let after = Tally { total: all.total - before.total, errors: all.errors - before.errors };
            result.is_error() && after.share() < before.share() && differs_beyond_chance(before, after)
        })
}
