use rashomon_core::ReasonKind::{Aborted, Throttled, TimedOut, Unavailable};

use rashomon_verdict::recovery::{Share, Tally};

use super::*;
use crate::interpreter::fixtures::{KILLS, TIMEOUTS, at, frozen, program, read, write};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn open(fields: &str, clock: ActiveClock) -> Baseline {
    let mut baseline = Baseline::new(&program("set", TIMEOUTS, fields), clock);
    baseline.open(Time::ZERO);
    baseline
}

fn before_faults() -> Baseline {
    open(KILLS, ActiveClock::default())
}

/// Passes requests to the baseline, as the interpreter does.
fn sample(baseline: &mut Baseline, requests: impl IntoIterator<Item = Completed>) {
    for request in requests {
        let at_node = Signal::OperationAt(request.open.invocation.f.clone(), request.open.first);
        baseline.writes.observe(&request);
        let mut samples = vec![(at_node, SampleResult::of(request.answered == Some(request.open.first)))];
        samples.extend(baseline.result_of(&request, false).map(|result| (Signal::Requests, result)));
        baseline.add_request(&request, samples, false);
    }
}

/// So many writes at this time. Those whose number `fails` selects time out.
fn writes(count: u32, millis: u64, fails: impl Fn(u32) -> bool) -> impl Iterator<Item = Completed> {
    (1..=count)
        .map(move |number| if fails(number) { write(0).failing(TimedOut) } else { write(0) }.at(millis))
}

fn successes(count: u32) -> impl Iterator<Item = Completed> {
    writes(count, 0, |_| false)
}

fn in_stall(request: Completed) -> Completed {
    Completed { has_stalled: true, ..request }
}

/// The requests that count towards the verdict.
fn stored(baseline: &Baseline) -> Tally {
    let mut record = Record::default();
    baseline.store(&mut record);
    record.baseline
}

#[test]
fn a_baseline_needs_a_hundred_requests() {
    let mut baseline = before_faults();
    sample(&mut baseline, successes(99));
    baseline.review(Time::ZERO);
    assert!(!baseline.is_complete());
    sample(&mut baseline, successes(1));
    assert!(baseline.is_complete());
}

#[test]
fn later_errors_count_for_the_verdict_but_allow_nothing() {
    let mut baseline = before_faults();
    sample(&mut baseline, writes(150, 0, |number| number > 100));
    assert_eq!(stored(&baseline), Tally { total: 150, errors: 50 });
    assert_eq!(baseline.signals().of(&Signal::Requests), Tally { total: 100, errors: 0 });
    assert_eq!(baseline.expected_errors().0, Share::percent(2));
}

#[test]
fn a_baseline_begins_again_after_errors_of_the_start_even_if_retries_hide_them() {
    let errors: [fn() -> Completed; 2] =
        [|| write(0).failing(TimedOut), || Completed { answered: Some(N2), ..write(0) }];
    for error in errors {
        for (count, restarts) in [(2, 0), (3, 1)] {
            let mut baseline = before_faults();
            sample(&mut baseline, (0..count).map(|_| error()).chain(successes(100 - count)));
            assert_eq!((baseline.restarts(), baseline.is_complete()), (restarts, restarts == 0));
            sample(&mut baseline, successes(100));
            assert!(baseline.is_complete());
        }
    }
}

#[test]
fn each_further_round_is_twice_as_long_and_a_late_one_stands() {
    let mut baseline = before_faults();
    // The start may take 20 s.
    for (count, millis) in [(100, 1_000), (100, 9_999), (200, 10_000), (400, 18_000)] {
        assert!(baseline.is_provisional());
        sample(&mut baseline, writes(count, millis, |number| number.is_multiple_of(5)));
    }
    assert!(baseline.is_complete());
    // Later successes must not hide that the run allows so many errors.
    sample(&mut baseline, successes(5_000));
    assert_eq!(stored(&baseline), Tally { total: 400, errors: 80 });
    assert_eq!(baseline.expected_errors().0, Share::percent(22));
}

#[test]
fn the_file_says_how_many_errors_are_healthy() {
    let plan = program("set", &format!("{TIMEOUTS}\nexpected-errors = '20%'"), KILLS);
    let mut baseline = Baseline::new(&plan, ActiveClock::default());
    baseline.open(Time::ZERO);
    sample(&mut baseline, writes(100, 0, |number| number.is_multiple_of(5)));
    assert!(baseline.is_complete());
    assert_eq!(baseline.expected_errors().0, Share::percent(20));
}

#[test]
fn errors_in_stalls_count_only_during_the_start() {
    let stalled = || (0..20).map(|_| in_stall(write(0).failing(TimedOut)));
    let mut starting = before_faults();
    sample(&mut starting, successes(50).chain(stalled()));
    assert_eq!(starting.close(), [Incident::StalledBaseline]);

    let mut started = before_faults();
    sample(&mut started, successes(100).chain(stalled()));
    assert_eq!((started.close(), stored(&started)), (Vec::new(), Tally { total: 100, errors: 0 }));
}

#[test]
fn errors_long_after_a_standstill_make_a_baseline_distrusted() {
    for has_error in [false, true] {
        let mut baseline = open(KILLS, frozen(1_000..3_000));
        sample(&mut baseline, writes(100, 15_000, |number| has_error && number == 50));
        assert_eq!(baseline.close().contains(&Incident::StalledBaseline), has_error);
    }
}

#[test]
fn a_health_check_that_has_failed_must_pass_ten_times() {
    // Returns the number of checks that the start has taken, and whether the verdict can still be valid.
    let run = |fails: fn(u64) -> bool| {
        let mut baseline = before_faults();
        let checks = (1..1000).find(|count| {
            baseline.add_health_check(N1, &if fails(*count) { Err("503".into()) } else { Ok(()) }, false);
            baseline.has_health_checks(N1, Duration::from_millis(500 * count))
        });
        (checks.unwrap(), baseline.close().is_empty())
    };
    assert_eq!(run(|_| false), (1, true));
    assert_eq!(run(|count| count <= 3), (20, true));
    assert_eq!(run(|count| count % 2 == 1), (40, false));
}

#[test]
fn any_node_may_refuse_an_operation_that_a_follower_has_refused() {
    for has_followers in [false, true] {
        let mut baseline = before_faults();
        let second = write(0).on(N2);
        let second = if has_followers { second.failing(Unavailable) } else { second };
        sample(&mut baseline, successes(99).chain([second]));
        let is_error = |kind| baseline.result_of(&write(0).failing(kind), false).is_some();
        assert_eq!([TimedOut, Unavailable].map(is_error), [true, !has_followers]);
    }
}

#[test]
fn what_a_healthy_program_may_refuse_is_no_error_of_the_baseline() {
    for (request, errors) in [
        (write(0).failing(Throttled), 0),
        (write(0).failing(Aborted), 0),
        (read(0).failing(Aborted), 1),
        (read(0).failing(Unavailable), 1),
        // This key was never written.
        (read(1).failing(Unavailable), 0),
        (write(1).failing(Unavailable), 1),
    ] {
        let case = format!("{:?} {:?}", request.open.invocation, request.failure);
        let mut baseline = before_faults();
        sample(&mut baseline, [write(0), request]);
        assert_eq!(stored(&baseline).errors, errors, "{case}");
    }
}

#[test]
fn a_node_that_has_executed_reads_since_the_warm_up_may_be_no_follower() {
    let doubts = |fallback, request: Option<Completed>| {
        let mut baseline = before_faults();
        baseline.fallbacks = [(N1, Fallback::Never), (N2, fallback)].into();
        sample(&mut baseline, request.into_iter().chain([read(0)]));
        baseline.doubts_fallbacks(&read(0).open.invocation)
    };
    assert!(doubts(Fallback::Always, Some(read(0).on(N2))));
    assert!(doubts(Fallback::Always, None));
    assert!(!doubts(Fallback::Always, Some(read(0).on(N2).failing(Unavailable))));
    assert!(!doubts(Fallback::Never, Some(read(0).on(N2))));
}

#[test]
fn the_recovery_timeout_is_at_least_twice_the_first_start() {
    for (first_success, seconds) in [(9_000, 20), (10_000, 20), (10_500, 21), (30_000, 60)] {
        let mut baseline = before_faults();
        baseline.adapt_timeout(at(first_success));
        assert_eq!(baseline.recovery_timeout, Duration::from_secs(seconds));
    }
}

#[test]
fn a_key_is_unwritten_until_a_write_to_it_is_acknowledged() {
    let (first, second) = ("0".to_owned(), "1".to_owned());
    let unwritten = |baseline: &Baseline| {
        [Some(&first), Some(&second), None].map(|key| baseline.writes.is_unwritten(key))
    };
    let mut baseline = before_faults();
    assert_eq!(unwritten(&baseline), [false; 3], "the workload may only read");
    sample(&mut baseline, [write(0).failing(TimedOut)]);
    assert_eq!(unwritten(&baseline), [true; 3]);
    sample(&mut baseline, [write(0).at(100), write(0).at(200)]);
    assert_eq!(unwritten(&baseline), [false, true, false]);
    assert_eq!([99, 100].map(|millis| baseline.writes.had_key(Some(&first), at(millis))), [false, true]);
    baseline.forget_warm_up();
    assert!(!baseline.writes.has_any());
}

#[test]
fn a_baseline_without_requests_shows_nothing() {
    let mut baseline = before_faults();
    assert_eq!(baseline.close(), []);
    assert!(!baseline.has_ended_with_requests());
}
