//! The recovery rule that errors must be no more frequent than [expected](Expectation).
//!
//! The error rate is measured in a *window*: the later half of the samples since the service came back. The
//! window grows while errors go on, so a system that stays broken cannot pass with a few lucky successes. It
//! reaches back at most [`min_failure`](super::Limits::min_failure), so old successes do not hide new
//! failures.

use std::time::Duration;

use rashomon_core::Time;

use super::restarts::Restarts;
use super::{
    Expectation, Outage, Sample, SampleResult, Series, Signal, State, Tally, Timeline, as_before, is_overdue,
    new_outage,
};
use crate::thresholds::{CLEAN_WINDOW, MIN_CHECKS, SHORT_WINDOW};

/// A check without errors takes more than the [`CLEAN_WINDOW`] only if that fits into this time.
const QUICK_CHECK: Duration = Duration::from_secs(1);

/// The time during which the window has had too many errors.
struct BadPeriod {
    outage: Outage,
    /// Its results outside of restarts, up to each of those samples.
    evidence: Vec<Tally>,
    /// The largest number of those errors so far in excess of the allowed rate. As long as the excess stays
    /// below this peak, new errors are no more frequent than allowed.
    peak_excess: f64,
}

pub(super) fn judge(timeline: &Timeline, series: &Series) -> State {
    let start = if series.signal == Signal::Requests { service_start(timeline) } else { timeline.healed };
    let samples: Vec<&Sample> = (series.samples.iter())
        .filter(|sample| sample.start >= start)
        .skip_while(|sample| sample.result != SampleResult::Ok)
        .collect();
    let Some(first) = samples.first() else { return State::Open(new_outage(series, timeline.healed)) };
    let size = window_size(timeline, series, &samples);
    let expected = Expectation::of(timeline.limits.expected_errors);
    let as_before = as_before(timeline, series);

    let stalls = &timeline.stalls;
    let restarts = Restarts::of(timeline);
    let mut window = Window::default();
    let mut bad: Option<BadPeriod> = None;
    let mut working_since = timeline.healed;
    for (position, sample) in samples.iter().enumerate() {
        let horizon = stalls.to_wall(stalls.to_active(sample.end) - timeline.limits.min_failure);
        window.advance(&samples[..=position], size, horizon);
        if window.results.share() <= expected.limit() {
            bad = None;
            continue;
        }
        let period = bad.get_or_insert_with(|| BadPeriod {
            outage: new_outage(series, sample.start),
            evidence: Vec::new(),
            peak_excess: 0.0,
        });
        period.outage.results.add(sample.result, sample.count);
        if restarts.overlap(sample) {
            continue;
        }
        let mut results = period.evidence.last().copied().unwrap_or_default();
        results.add(sample.result, sample.count);
        period.evidence.push(results);
        let excess = results.errors as f64 - as_before.limit() * results.total as f64;
        // A bad period could have begun anywhere, so a short one among many samples had many chances.
        let chances = window.seen as f64 / results.total as f64;
        if excess > period.peak_excess && as_before.is_exceeded_by(results, chances) {
            // One burst of errors and a few by chance are no lasting rise.
            let lasts = as_before.is_exceeded_by(later_half(&period.evidence), 1.0);
            if lasts && is_overdue(timeline, &period.outage, sample.start) {
                return State::Missed(period.outage.clone());
            }
            working_since = samples.get(position + 1).unwrap_or(sample).end;
        }
        period.peak_excess = period.peak_excess.max(excess);
    }
    if let Some(period) = bad {
        return State::Open(period.outage);
    }
    // Earlier successes may outweigh an error in the window.
    let mut results = window.results;
    let is_met = expected.is_met_by(results, size)
        || samples[..window.oldest].iter().rev().any(|sample| {
            results.add(sample.result, sample.count);
            expected.is_met_by(results, size)
        });
    // Requests may be too few to ever show more. Health checks and `verify` can be repeated instead.
    let has_waited = timeline.active(first.start, timeline.until)
        >= timeline.limits.timeout.max(timeline.limits.sampling_time);
    let is_enough = timeline.is_closed || has_waited && results.share() <= expected.limit();
    if is_met || is_enough && series.signal == Signal::Requests {
        State::Working(working_since)
    } else {
        State::Open(Outage { results, ..new_outage(series, first.start) })
    }
}

/// The later half of some results, given their sums up to each sample.
fn later_half(sums: &[Tally]) -> Tally {
    let all = sums.last().copied().unwrap_or_default();
    let earlier =
        sums[..sums.partition_point(|sum| sum.total <= all.total / 2)].last().copied().unwrap_or_default();
    Tally { total: all.total - earlier.total, errors: all.errors - earlier.errors }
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

/// The number of successes in a row with which this signal passes. `samples` are those since its first
/// success. If they come slowly, as many are enough as came in the sampling time.
fn window_size(timeline: &Timeline, series: &Series, samples: &[&Sample]) -> u64 {
    let has_failed = series.samples.iter().any(|sample| sample.result.is_error());
    let has_relapsed = samples.iter().any(|sample| sample.result.is_error());
    let (least, most) = match series.signal {
        Signal::Health(_) if has_relapsed || series.baseline.errors > 0 => (SHORT_WINDOW, SHORT_WINDOW),
        Signal::Health(_) if has_failed => (MIN_CHECKS, MIN_CHECKS),
        Signal::Verify if has_failed => (MIN_CHECKS, SHORT_WINDOW),
        Signal::Verify | Signal::Health(_) => (1, 1),
        _ => {
            let most = Expectation::of(timeline.limits.expected_errors).window().min(timeline.limits.window);
            (most.min(SHORT_WINDOW), most)
        }
    };
    // The number of samples that have come in this time, if it is over.
    let came_within = |time| {
        let end = timeline.stalls.after(samples[0].start, time);
        let in_time = samples.iter().take_while(|sample| sample.start <= end);
        if timeline.until < end { u64::MAX } else { in_time.map(|sample| u64::from(sample.count)).sum() }
    };
    let size = came_within(timeline.limits.sampling_time).clamp(least, most);
    match series.signal {
        // While errors go on, each new sample is another chance to pass by luck.
        Signal::Requests if has_relapsed => size * 2,
        _ => size.min(came_within(QUICK_CHECK).max(CLEAN_WINDOW)),
    }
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
