//! Decides whether a system has recovered from a fault, which means that it is healthy again.
//!
//! A run samples several *signals*, such as the results of requests and of health checks, into a
//! [`Timeline`]. [`judge`] is a pure function of that timeline. The run calls it between trials, at its end,
//! and for every recovery time that it reports. The rules are:
//!
//! - Each signal works again, and keeps working (`streaks`).
//! - Errors of requests, of health checks and of `verify` are no more frequent than expected (`error_share`).
//! - Acknowledged work becomes visible (`backlog`).
//! - Answers no longer lack old writes (`fresh_reads`).
//!
//! A signal has *missed* its recovery if it still fails after the timeout, and has failed for
//! [`min_failure`](Limits::min_failure). Only samples are evidence, so an idle system never misses one.
//! `deadlines` has these times, which leave out the stalls of the machine.
//!
//! `expectation` says how many errors are healthy. `signals` and `attempts` decide what must work, from the
//! results before the first fault.
//! `outcome` decides what a failed recovery means for the verdict.
//!
//! ```
//! use std::time::Duration;
//! use rashomon_verdict::recovery::{Judgement, SampleResult, Signal, Tally, Timeline, judge, limits};
//!
//! let time = |seconds| Duration::from_secs(seconds).into();
//! let mut timeline = Timeline::new(time(0), limits(Duration::from_secs(90), Duration::ZERO));
//! timeline.require(Signal::Requests, Tally { total: 100, errors: 0 });
//! for second in 0..100 {
//!     timeline.add(&Signal::Requests, time(second)..time(second), SampleResult::of(second >= 60));
//! }
//! assert_eq!(judge(&timeline), Judgement::At(time(60)));
//! ```

mod expectation;
mod signals;
mod attempts;
mod deadlines;
mod restarts;
mod streaks;
mod error_share;
mod backlog;
mod fresh_reads;
mod flaky_verify;
mod outcome;
mod description;

#[cfg(test)]
mod tests;

pub use attempts::Attempts;
pub use deadlines::{Progress, backlog_progress, limits};
use deadlines::{has_waited_enough, is_overdue};
pub use expectation::Expectation;
pub(crate) use expectation::advice;
pub(crate) use outcome::apply;
pub use outcome::{BacklogFacts, Circumstances, Evidence, Outcome, RecoveryFacts, TESTS_CHECK};
use rashomon_core::Time;
pub use rashomon_core::recovery::{
    Doubt, Judgement, Limits, Outage, Sample, SampleResult, Series, Share, Signal, Tally, Timeline,
};
pub use signals::{SignalBaseline, has_worked};

/// The result of one recovery rule for one signal, such as the requests or a health check.
enum State {
    /// The signal has worked since this time.
    Working(Time),
    /// Not decided yet: the signal still fails, or has too few samples.
    Open(Outage),
    Missed(Outage),
}

/// Decides whether and when the system has recovered. It looks at the whole time since the faults were
/// healed, so it also notices a system that works briefly and then fails again.
pub fn judge(timeline: &Timeline) -> Judgement {
    let judgement = apply_rules(timeline);
    let Some(outage) = judgement.outage() else { return judgement };
    // A rate limit may explain a failure if the signal would pass without the requests that were throttled.
    let mut unlimited = timeline.clone();
    for sample in unlimited.series.iter_mut().flat_map(|series| &mut series.samples) {
        if sample.result == SampleResult::Throttled {
            sample.result = SampleResult::Ok;
        }
    }
    match apply_rules(&unlimited) {
        Judgement::At(_) | Judgement::Pending(_) => Judgement::NoEvidence(outage.clone(), Doubt::RateLimit),
        failure => failure,
    }
}

/// Whether a signal has missed its recovery without a single success since the faults were healed. Otherwise
/// the errors of a system come and go.
pub fn has_hung(timeline: &Timeline) -> bool {
    let is_success = |sample: &Sample| sample.start >= timeline.healed && sample.result == SampleResult::Ok;
    let mut failing = timeline.clone();
    failing.series.retain(|series| !series.samples.iter().any(is_success));
    matches!(judge(&failing), Judgement::Missed(_))
}

fn apply_rules(timeline: &Timeline) -> Judgement {
    let mut recovered = timeline.healed;
    let mut first_open = None;
    for series in &timeline.series {
        let states = match series.signal {
            Signal::Backlog | Signal::BacklogAt(_) => vec![backlog::judge(timeline, series)],
            Signal::Requests | Signal::Health(_) | Signal::Verify => {
                vec![error_share::judge(timeline, series), streaks::judge(timeline, series)]
            }
            Signal::FreshReads => vec![fresh_reads::judge(timeline, series)],
            _ => vec![streaks::judge(timeline, series)],
        };
        for state in states {
            match state {
                State::Working(since) => recovered = recovered.max(since),
                State::Open(outage) => first_open = first_open.or(Some((series, outage))),
                State::Missed(outage) => return Judgement::Missed(outage),
            }
        }
    }
    match first_open {
        None => Judgement::At(recovered),
        Some((series, outage)) if has_waited_enough(timeline, series, &outage) => {
            Judgement::NoEvidence(outage, Doubt::Undecided)
        }
        Some((_, outage)) => Judgement::Pending(outage.signal),
    }
}

/// The share of errors from which a signal has got worse since the first fault. A short baseline may have had
/// more errors than expected, without showing that clearly.
fn as_before(timeline: &Timeline, series: &Series) -> Expectation {
    Expectation::of(timeline.limits.expected_errors).allowing(series.baseline)
}

fn new_outage(series: &Series, since: Time) -> Outage {
    Outage { signal: series.signal.clone(), since, results: Tally::default() }
}
