//! The recovery rule that stale answers must end. The samples are repeated reads of a few fixed writes, so a
//! replica that only lags catches up with them. One that has stopped following never does.

use super::{Series, State, Timeline, new_outage};
use crate::thresholds::{CLEAN_WINDOW, SHORT_WINDOW};

pub(super) fn judge(timeline: &Timeline, series: &Series) -> State {
    let Some(first) = series.samples.first() else { return State::Working(timeline.healed) };
    let limits = timeline.limits;
    let mut outage = new_outage(series, first.start);
    let mut last_stale = None;
    let mut fresh = 0;
    let mut fresh_until = first.start;
    for sample in &series.samples {
        outage.results.add(sample.result, sample.count);
        if !sample.result.is_error() {
            fresh += u64::from(sample.count);
            fresh_until = sample.end;
        } else if timeline.active(first.start, sample.start) >= limits.catch_up_timeout() {
            return State::Missed(outage);
        } else {
            last_stale = Some(sample.end);
            fresh = 0;
        }
    }
    let has_lasted = timeline.active(last_stale.unwrap_or(first.start), fresh_until) >= limits.sampling_time;
    // Each stale answer requires another window of fresh ones, so that a system does not pass by luck.
    if fresh / CLEAN_WINDOW > outage.results.errors || has_lasted && fresh >= SHORT_WINDOW {
        State::Working(last_stale.unwrap_or(timeline.healed))
    } else {
        State::Open(outage)
    }
}
