//! The recovery rule that acknowledged work, such as queued jobs, must become visible. Working off a long
//! queue takes time, so only a lack of progress counts as a failure.

use super::{SampleResult, Series, State, Timeline, new_outage};

pub(super) fn judge(timeline: &Timeline, series: &Series) -> State {
    let limit = timeline.limits.catch_up_timeout();
    let mut caught_up = None;
    let mut is_behind = true;
    for sample in series.samples.iter().filter(|sample| sample.end >= timeline.healed) {
        let last_progress = sample.start.max(timeline.healed);
        is_behind = sample.result != SampleResult::Ok;
        if !is_behind {
            // Some work is always in progress, so once the system has caught up, a later backlog does not
            // undo its recovery.
            caught_up.get_or_insert(sample.end);
        } else if timeline.active(last_progress, sample.end) >= limit {
            return State::Missed(new_outage(series, last_progress));
        }
    }
    match caught_up {
        Some(time) if !is_behind => State::Working(time),
        _ => State::Open(new_outage(series, timeline.healed)),
    }
}
