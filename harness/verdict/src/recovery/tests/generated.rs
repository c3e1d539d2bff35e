//! Generated timelines whose answer is known.

use std::time::Duration;

use proptest::prelude::*;
use rashomon_core::rand::RngExt;
use rashomon_core::{NodeId, Seed};

use crate::recovery::*;

/// The timeout in milliseconds. All times count from the end of the fault.
const TIMEOUT: u64 = 90_000;
const CLEAN: Tally = Tally { total: 100, errors: 0 };

fn time(millis: u64) -> Time {
    Duration::from_millis(millis).into()
}

fn timeline(signal: &Signal, baseline: Tally) -> Timeline {
    let mut timeline = Timeline::new(Time::ZERO, limits(Duration::from_millis(TIMEOUT), Duration::ZERO));
    timeline.require(signal.clone(), baseline);
    timeline
}

/// Takes a sample every `step` milliseconds until `end`, and judges the timeline only then, as a run does
/// between scripted faults.
fn watch(signal: &Signal, step: u64, end: u64, mut result: impl FnMut(u64) -> SampleResult) -> Judgement {
    let mut timeline = timeline(signal, CLEAN);
    for at in (0..end).step_by(step as usize) {
        timeline.add(signal, time(at)..time(at), result(at));
    }
    judge(&timeline)
}

/// Takes samples until there is a decision, as a check does. Also returns the time of that decision.
fn check(signal: &Signal, baseline: Tally, step: u64, works: impl FnMut(u64) -> bool) -> (Judgement, u64) {
    check_from(timeline(signal, baseline), step, works)
}

/// The same for a timeline with one signal.
fn check_from(start: Timeline, step: u64, mut works: impl FnMut(u64) -> bool) -> (Judgement, u64) {
    let signal = &start.series[0].signal.clone();
    let mut timeline = Timeline { awaited: Some(Time::ZERO), ..start };
    let mut due = 0;
    for at in (0..TIMEOUT * 10).step_by(step as usize) {
        timeline.add(signal, time(at)..time(at), SampleResult::of(works(at)));
        if at >= due {
            due = at + at / 50;
            match judge(&timeline) {
                Judgement::Pending(_) => {}
                decision => return (decision, at),
            }
        }
    }
    panic!("a check must end");
}

fn signals() -> impl Strategy<Value = Signal> {
    let node = NodeId(1);
    let operation = Signal::OperationAt("read".into(), node);
    prop::sample::select(vec![
        Signal::Requests,
        Signal::Writes,
        operation,
        Signal::Health(node),
        Signal::Verify,
    ])
}

proptest! {
    #[test]
    fn an_outage_within_the_timeout_ends_with_its_first_success(
        signal in signals(), step in 50..1000_u64, outage in 0..TIMEOUT,
    ) {
        let (judgement, _) = check(&signal, CLEAN, step, |at| at >= outage);
        prop_assert_eq!(judgement, Judgement::At(time(outage.next_multiple_of(step))));
    }

    #[test]
    fn an_outage_beyond_the_timeout_is_missed_even_if_it_ends(
        signal in signals(), step in 50..1000_u64, excess in 2000..50_000_u64,
    ) {
        let judgement = watch(&signal, step, TIMEOUT * 3, |at| SampleResult::of(at >= TIMEOUT + excess));
        prop_assert!(matches!(judgement, Judgement::Missed(_)), "{judgement:?}");
    }

    #[test]
    fn a_relapse_counts_towards_the_time(
        signal in signals(), step in 50..500_u64, from in 1000..TIMEOUT * 2, length in 2000..20_000_u64,
    ) {
        let relapse = from..from + length;
        let judgement = watch(&signal, step, TIMEOUT * 3, |at| SampleResult::of(!relapse.contains(&at)));
        prop_assert_eq!(judgement, Judgement::At(time(relapse.end.next_multiple_of(step))));
    }

    #[test]
    fn lasting_errors_are_missed_whenever_they_begin(
        step in 50..300_u64, from in 0..TIMEOUT * 2, one_in in 1..=8_u64,
    ) {
        let result = |at: u64| SampleResult::of(at < from || !(at / step).is_multiple_of(one_in));
        let judgement = watch(&Signal::Requests, step, TIMEOUT * 3, result);
        prop_assert!(matches!(judgement, Judgement::Missed(_)), "{judgement:?}");
    }

    #[test]
    fn a_check_never_passes_while_a_share_of_requests_fails(
        step in 50..3000_u64, one_in in 1..=8_u64, offset in 0..8_u64,
    ) {
        let works = |at: u64| !(at / step + offset).is_multiple_of(one_in);
        let (judgement, _) = check(&Signal::Requests, CLEAN, step, works);
        prop_assert!(judgement.outage().is_some(), "{judgement:?}");
    }

    #[test]
    fn lasting_throttling_is_neither_a_recovery_nor_a_violation(from in 0..TIMEOUT, one_in in 1..4_u64) {
        let is_throttled = |at: u64| at >= from && (at / 100).is_multiple_of(one_in);
        let result = |at| if is_throttled(at) { SampleResult::Throttled } else { SampleResult::Ok };
        let judgement = watch(&Signal::Requests, 100, TIMEOUT * 2, result);
        prop_assert!(matches!(judgement, Judgement::NoEvidence(_, Doubt::RateLimit)), "{judgement:?}");
    }
}

/// Measures how often random errors pass the recovery check. `contributing/verdict-table.md` has the results.
#[test]
fn random_errors() {
    let outcomes = |expected: u16, before: f64, after: f64| {
        let mut counts = [0; 3];
        for seed in 0..200 {
            let rng = &mut Seed(seed).rng();
            let errors = (0..100).filter(|_| rng.random_bool(before)).count() as u64;
            let mut start = timeline(&Signal::Requests, Tally { errors, ..CLEAN });
            start.limits.expected_errors = Some(Share::percent(expected));
            match check_from(start, 50, |_| !rng.random_bool(after)).0 {
                Judgement::At(_) => counts[0] += 1,
                Judgement::Pending(_) | Judgement::NoEvidence(..) => counts[1] += 1,
                Judgement::Missed(_) => counts[2] += 1,
            }
        }
        counts
    };
    let rows = [(2, 0.0, 0.02), (20, 0.2, 0.2), (2, 0.0, 0.05), (2, 0.0, 0.125), (5, 0.05, 0.3)];
    assert_eq!(
        rows.map(|(expected, before, after)| outcomes(expected, before, after)),
        [[200, 0, 0], [200, 0, 0], [22, 0, 178], [0, 0, 200], [0, 0, 200]]
    );
}

#[test]
fn some_throttling_does_not_hide_other_errors() {
    let result = |at| if at % 1000 == 0 { SampleResult::Throttled } else { SampleResult::Error };
    assert!(matches!(watch(&Signal::Requests, 100, TIMEOUT * 2, result), Judgement::Missed(_)));
}

#[test]
fn a_slow_system_gets_a_smaller_window() {
    let requests = |step| check(&Signal::Requests, CLEAN, step, |_| true).1 / step + 1;
    assert_eq!([10, 20, 50, 250, 2000].map(requests), [100, 51, 40, 21, 10]);
}

#[test]
fn after_a_failed_attempt_one_pass_of_verify_is_not_enough() {
    let verify = |works: fn(u64) -> bool| check(&Signal::Verify, Tally { total: 2, errors: 0 }, 500, works);
    assert_eq!(verify(|_| true), (Judgement::At(Time::ZERO), 0));
    assert_eq!(verify(|at| at > 0), (Judgement::At(time(500)), 5000));
    assert!(verify(|at| at % 1500 != 0).0.outage().is_some());
}

#[test]
fn a_health_check_that_mostly_fails_has_not_recovered() {
    let baseline = Tally { total: 10, errors: 0 };
    let (judgement, _) = check(&Signal::Health(NodeId(1)), baseline, 500, |at| at % 2000 == 1500);
    assert!(matches!(judgement, Judgement::Missed(_)), "{judgement:?}");
}

#[test]
fn errors_by_chance_do_not_delay_the_time_of_a_recovery() {
    let two_in_a_row = |at| SampleResult::of(!(20_000..20_020).contains(&at));
    assert_eq!(watch(&Signal::Requests, 10, 30_000, two_in_a_row), Judgement::At(Time::ZERO));
    let one_in_sixty = |at| SampleResult::of(at != 3000);
    assert_eq!(watch(&Signal::Health(NodeId(1)), 500, 30_000, one_in_sixty), Judgement::At(Time::ZERO));
}

#[test]
fn a_bad_baseline_does_not_allow_any_share_of_errors() {
    let (judgement, _) = check(&Signal::Requests, Tally { errors: 70, ..CLEAN }, 50, |at| at % 1000 == 0);
    assert!(matches!(judgement, Judgement::Missed(_)), "{judgement:?}");
}

#[test]
fn only_samples_show_that_a_recovery_is_late() {
    let is_missed = |writes: &[(u64, u64, bool)]| {
        let mut timeline = timeline(&Signal::Writes, CLEAN);
        for &(start, end, works) in writes {
            timeline.add(&Signal::Writes, time(start * 1000)..time(end * 1000), SampleResult::of(works));
        }
        matches!(judge(&timeline), Judgement::Missed(_))
    };
    assert!(is_missed(&[(0, 95, true)]), "a request was blocked");
    assert!(!is_missed(&[(0, 85, true)]));
    assert!(!is_missed(&[(1, 1, false), (200, 200, true)]), "it may have recovered in time");
    assert!(!is_missed(&[(200, 200, false), (201, 201, false), (202, 202, true)]), "an idle session expired");
}

#[test]
fn aborted_writes_are_no_errors_but_some_write_must_succeed() {
    let with_success_at = |success| {
        let result = |at| if at == success { SampleResult::Ok } else { SampleResult::Declined };
        watch(&Signal::Writes, 100, TIMEOUT * 2, result)
    };
    assert_eq!(with_success_at(300), Judgement::At(time(300)));
    assert!(matches!(with_success_at(u64::MAX), Judgement::Missed(_)));
}

#[test]
fn progress_extends_the_wait_for_a_backlog_but_not_forever() {
    // A job is done every `step` seconds.
    let drain = |step: u64, jobs: u64| {
        let mut timeline = Timeline { awaited: Some(Time::ZERO), ..timeline(&Signal::Backlog, CLEAN) };
        timeline.limits.settle = Duration::from_secs(10);
        (0..1000).find_map(|now| {
            let span = time(now / step * step * 1000)..time(now * 1000);
            timeline.add(&Signal::Backlog, span, SampleResult::of(now / step >= jobs));
            Some(judge(&timeline)).filter(|judgement| !matches!(judgement, Judgement::Pending(_)))
        })
    };
    assert_eq!(drain(95, 2), Some(Judgement::At(time(190_000))));
    assert!(matches!(drain(105, 1), Some(Judgement::Missed(_))));
    assert!(matches!(drain(95, 3), Some(Judgement::NoEvidence(_, Doubt::Undecided))));
}
