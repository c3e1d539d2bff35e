//! Decides whether the failures of `verify` may be those of a flaky command.
//!
//! One run of `verify` may send any number of requests, each of which may fail now and then. The few runs
//! before the first fault cannot show that it failed less often then. So once it has passed after a fault,
//! only a long series of failures is evidence.

use super::{Sample, Signal, Tally, Timeline};
use crate::thresholds::CHANCE;

/// Whether `verify` has passed since the faults, and its failures after the last pass may be chance.
pub(super) fn may_explain(timeline: &Timeline) -> bool {
    let samples = timeline.series(&Signal::Verify).map_or_default(|series| series.samples.as_slice());
    let has_passed = |sample: &Sample| !sample.result.is_error();
    let (Some(first), Some(last)) =
        (samples.iter().position(has_passed), samples.iter().rposition(has_passed))
    else {
        return false;
    };
    let earlier = tally(&samples[first..=last]);
    // Laplace's rule of succession, since a few passes do not show that a command never fails.
    let chance_of_failure = (earlier.errors + 1) as f64 / (earlier.total + 2) as f64;
    chance_of_failure.powf(tally(&samples[last + 1..]).errors as f64) >= CHANCE
}

fn tally(samples: &[Sample]) -> Tally {
    let mut results = Tally::default();
    for sample in samples {
        results.add(sample.result, sample.count);
    }
    results
}
