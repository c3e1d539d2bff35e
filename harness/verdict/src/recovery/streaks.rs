//! The recovery rule that each signal, such as the requests or a health check, must succeed again after the
//! fault, and then not fail many times in a row.

use super::restarts::Restarts;
use super::{Outage, SampleResult, Series, Signal, State, Timeline, as_before, is_overdue, new_outage};
use crate::thresholds::CHANCE;

pub(super) fn judge(timeline: &Timeline, series: &Series) -> State {
    let healed = timeline.healed;
    let mut working_since = healed;
    let mut has_worked = false;
    let mut seen = 0;
    let mut streak: Option<Outage> = None;
    let restarts = Restarts::of(timeline);
    // The errors of the streak that no restart explains.
    let mut unexplained = 0;
    for sample in series.samples.iter().filter(|sample| sample.end >= healed) {
        let start = sample.start.max(healed);
        if sample.result == SampleResult::Ok && !has_worked {
            // A request may block until the system is back, instead of failing.
            let blocked = new_outage(series, start);
            if series.signal.is_of_requests()
                && !is_overdue(timeline, &new_outage(series, healed), start)
                && is_overdue(timeline, &blocked, sample.end)
            {
                return State::Missed(blocked);
            }
        }
        if sample.start < healed {
            // This request overlapped the fault, so it shows only how long its client had to wait.
            if !has_worked {
                working_since = working_since.max(sample.end);
            }
            continue;
        }
        seen += u64::from(sample.count);
        match sample.result {
            SampleResult::Ok => {
                if streak
                    .take()
                    .is_some_and(|streak| !has_worked || is_relapse(timeline, series, &streak, seen))
                {
                    working_since = sample.end;
                } else if !has_worked {
                    // Count only the duration of the request. The system is not to blame for the time before
                    // the workload sent it.
                    working_since = working_since.max(healed + sample.end.since(sample.start));
                }
                has_worked = true;
                unexplained = 0;
            }
            SampleResult::Declined if has_worked => {}
            SampleResult::Declined | SampleResult::Error | SampleResult::Throttled => {
                let streak = streak.get_or_insert_with(|| new_outage(series, sample.start));
                streak.results.add(SampleResult::Error, sample.count);
                if !restarts.overlap(sample) {
                    unexplained += u64::from(sample.count);
                }
                if is_overdue(timeline, streak, sample.start)
                    && is_beyond_chance(timeline, series, unexplained)
                {
                    return State::Missed(streak.clone());
                }
            }
        }
    }
    match streak {
        Some(streak) if !has_worked || is_beyond_chance(timeline, series, streak.results.errors) => {
            State::Open(streak)
        }
        None if !has_worked && needs_sample(timeline, &series.signal) => {
            State::Open(new_outage(series, healed))
        }
        _ => State::Working(working_since),
    }
}

/// Whether a healthy system may fail this signal now and then.
fn may_fail_by_chance(series: &Series) -> bool {
    series.signal.is_of_requests() || matches!(series.signal, Signal::Rehearsal | Signal::Health(_))
}

/// Whether so many errors in a row are too many to be chance in a recovered system.
fn is_beyond_chance(timeline: &Timeline, series: &Series, errors: u64) -> bool {
    !may_fail_by_chance(series) || probability(timeline, series, errors) < CHANCE
}

/// Whether a streak of errors that has ended shows that the system had not yet recovered. `seen` is the
/// number of results so far: the more there are, the longer a streak can be by chance.
fn is_relapse(timeline: &Timeline, series: &Series, streak: &Outage, seen: u64) -> bool {
    !may_fail_by_chance(series)
        || probability(timeline, series, streak.results.errors) * (seen as f64) < CHANCE
}

/// The probability that so many results in a row are errors, if the system is as good as before.
fn probability(timeline: &Timeline, series: &Series, errors: u64) -> f64 {
    as_before(timeline, series).limit().powf(errors as f64)
}

/// Whether the recovery stays undecided as long as this signal has no sample.
fn needs_sample(timeline: &Timeline, signal: &Signal) -> bool {
    match signal {
        // A workload may send an operation rarely, or only at its start.
        Signal::Operation(_) | Signal::OperationAt(..) | Signal::Writes => {
            let start = super::error_share::service_start(timeline);
            !timeline.is_closed && timeline.active(start, timeline.until) < timeline.limits.sampling_time
        }
        _ => true,
    }
}
