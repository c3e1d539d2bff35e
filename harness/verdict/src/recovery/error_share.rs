//! The recovery rule that errors must be no more frequent than before the first fault.
//!
//! The error rate is measured in a *window*: the later half of the samples since the service came back. The
//! window grows while errors go on, so a system that stays broken cannot pass with a few lucky successes. It
//! reaches back at most [`min_failure`](super::Limits::min_failure), so old successes do not hide new
//! failures.

use rashomon_core::Time;

use super::restarts::Restarts;
use super::{
    Outage, Sample, SampleResult, Series, Signal, State, Tally, Timeline, allowed_share, is_overdue,
    new_outage,
};
use crate::thresholds::{CHANCE, HEALTH_WINDOW, SLOW_DIVISOR, VERIFY_WINDOW};

/// The time during which the window has had too many errors.
struct BadPeriod {
    outage: Outage,
    /// Its results outside of restarts.
    evidence: Tally,
    /// The largest number of those errors so far in excess of the allowed rate. As long as the excess stays
    /// below this peak, new errors are no more frequent than allowed.
    peak_excess: f64,
}

pub(super) fn judge(timeline: &Timeline, series: &Series) -> State {
    let start = if series.signal.is_of_all_requests() { service_start(timeline) } else { timeline.healed };
    let samples: Vec<&Sample> = (series.samples.iter())
        .filter(|sample| sample.start >= start)
        .skip_while(|sample| sample.result != SampleResult::Ok)
        .collect();
    let Some(first) = samples.first() else { return State::Open(new_outage(series, timeline.healed)) };
    let size = window_size(timeline, series);
    let mut allowed = allowed_share(series.baseline);
    if let Signal::Health(_) = series.signal {
        // Supervisors tolerate single failures, and the baseline has too few checks to show how rare those
        // are.
        allowed = allowed.max(1.0 / HEALTH_WINDOW as f64);
    }

    let stalls = &timeline.stalls;
    let restarts = Restarts::of(timeline);
    let mut window = Window::default();
    let mut bad: Option<BadPeriod> = None;
    let mut working_since = timeline.healed;
    for (position, sample) in samples.iter().enumerate() {
        let horizon = stalls.to_wall(stalls.to_active(sample.end) - timeline.limits.min_failure);
        window.advance(&samples[..=position], size, horizon);
        if window.results.share() <= allowed {
            bad = None;
            continue;
        }
        let period = bad.get_or_insert_with(|| BadPeriod {
            outage: new_outage(series, sample.start),
            evidence: Tally::default(),
            peak_excess: 0.0,
        });
        period.outage.results.add(sample.result, sample.count);
        if restarts.overlap(sample) {
            continue;
        }
        period.evidence.add(sample.result, sample.count);
        let results = period.evidence;
        let excess = results.errors as f64 - allowed * results.total as f64;
        // A bad period could have begun anywhere, so a short one among many samples had many chances.
        let chances = window.seen as f64 / results.total as f64;
        if excess > period.peak_excess && differs_beyond_chance(series.baseline, results, chances) {
            if is_overdue(timeline, &period.outage, sample.start) {
                return State::Missed(period.outage.clone());
            }
            working_since = samples.get(position + 1).unwrap_or(sample).end;
        }
        period.peak_excess = period.peak_excess.max(excess);
    }
    match bad {
        Some(period) => State::Open(period.outage),
        None if has_enough_samples(timeline, series, first.start, window.seen) => {
            State::Working(working_since)
        }
        None => State::Open(new_outage(series, first.start)),
    }
}

/// When the last node or operation that was down after the fault came back. Until then, errors are expected.
pub(super) fn service_start(timeline: &Timeline) -> Time {
    let back = |series: &Series| {
        let mut samples = series.samples.iter().filter(|sample| sample.start >= timeline.healed);
        if !samples.next()?.result.is_error() {
            return None;
        }
        samples.find(|sample| sample.result == SampleResult::Ok).map(|sample| sample.start)
    };
    (timeline.series.iter())
        .filter(|series| series.signal.is_of_requests() || matches!(series.signal, Signal::Ready(_)))
        .filter_map(back)
        .fold(timeline.healed, Time::max)
}

/// The minimum number of results over which the error rate of this signal is measured.
fn window_size(timeline: &Timeline, series: &Series) -> u64 {
    let has_error = series.samples.iter().any(|sample| sample.result.is_error());
    match series.signal {
        Signal::Verify if has_error => VERIFY_WINDOW,
        Signal::Health(_) if has_error => HEALTH_WINDOW,
        Signal::Verify | Signal::Health(_) => 1,
        _ => timeline.limits.window,
    }
}

/// Whether `count` results, collected since the time `first`, are enough to estimate the error rate.
fn has_enough_samples(timeline: &Timeline, series: &Series, first: Time, count: u64) -> bool {
    let size = window_size(timeline, series);
    let elapsed = timeline.active(first, timeline.until);
    let is_slow = elapsed >= timeline.limits.sampling_time;
    // A workload may send too few requests to ever fill the window. Health checks and `verify` need no such
    // exception, since they can be repeated.
    let is_out_of_requests = series.signal.is_of_all_requests()
        && (timeline.is_closed || is_slow && elapsed >= timeline.limits.timeout);
    count >= size || is_slow && count * SLOW_DIVISOR >= size || is_out_of_requests
}

/// The most recent samples, over which the error rate is measured.
#[derive(Default)]
struct Window {
    /// The position of its oldest sample.
    oldest: usize,
    results: Tally,
    /// The number of results so far, including those that have left the window.
    seen: u64,
}

impl Window {
    /// Adds the last of `samples` to the window. Then drops samples that are in the earlier half of all
    /// results or ended before `horizon`, as long as `size` results remain.
    fn advance(&mut self, samples: &[&Sample], size: u64, horizon: Time) {
        let [earlier @ .., newest] = samples else { return };
        self.results.add(newest.result, newest.count);
        self.seen += u64::from(newest.count);
        for oldest in &earlier[self.oldest..] {
            let remaining = self.results.total - u64::from(oldest.count);
            let is_old = remaining >= self.seen / 2 || oldest.end < horizon;
            if remaining < size || !is_old {
                break;
            }
            self.oldest += 1;
            self.results.total = remaining;
            if oldest.result.is_error() {
                self.results.errors -= u64::from(oldest.count);
            }
        }
    }
}

/// Whether the error rates before and after the fault differ by more than chance, according to a
/// likelihood-ratio test. This is needed because a program that always fails 3% of its requests may happen to
/// have no errors before the fault. `chances` is the number of comparisons among which this one was picked.
pub(super) fn differs_beyond_chance(before: Tally, after: Tally, chances: f64) -> bool {
    let together = Tally {
        total: before.total.saturating_add(after.total),
        errors: before.errors.saturating_add(after.errors),
    };
    log_likelihood(together) - log_likelihood(before) - log_likelihood(after) < (CHANCE / chances).ln()
}

/// The logarithm of the probability of these results, at their own error rate.
fn log_likelihood(results: Tally) -> f64 {
    let counts = [results.errors, results.total.saturating_sub(results.errors)];
    let term = |count: u64| count as f64 * (count as f64 / results.total as f64).ln();
    counts.into_iter().filter(|count| *count > 0).map(term).sum()
}
