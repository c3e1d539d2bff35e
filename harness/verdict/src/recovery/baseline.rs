//! The rules for the baseline, which is the results of requests before the first fault. A recovery check
//! allows as many errors, so they must be neither temporary nor too many.

use super::error_share::differs_beyond_chance;
use super::{SampleResult, Tally};
use crate::thresholds::{ERROR_MARGIN, MAX_BASELINE_ERRORS};

/// Whether so many requests of a baseline have failed that the run cannot be valid.
pub fn has_too_many_errors(baseline: Tally) -> bool {
    baseline.share() > MAX_BASELINE_ERRORS
}

/// Whether these results have enough errors to matter, which may belong to the start of the system.
pub fn is_suspicious(results: &[SampleResult]) -> bool {
    tally(results).share() > ERROR_MARGIN
}

/// Whether errors have become rarer at some point of these results, by more than chance. The earlier errors
/// then belong to the start of the system. Errors that are too few to matter are ignored.
pub fn has_start_errors(results: &[SampleResult]) -> bool {
    let all = tally(results);
    let mut before = Tally::default();
    is_suspicious(results)
        && results.iter().any(|result| {
            before.add(*result, 1);
            let after = Tally { total: all.total - before.total, errors: all.errors - before.errors };
            after.share() < before.share() && differs_beyond_chance(before, after, 1.0)
        })
}

fn tally(results: &[SampleResult]) -> Tally {
    let errors = results.iter().filter(|result| result.is_error()).count();
    Tally { total: results.len() as u64, errors: errors as u64 }
}
