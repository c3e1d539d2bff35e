use rashomon_core::ReasonKind::{Aborted, Throttled, TimedOut, Unavailable};

use super::*;
use crate::interpreter::fixtures::{KILLS, NO_FAULTS, TIMEOUTS, at, frozen, program, read, write};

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
        baseline.count_attempt(&request, false);
        baseline.add_sample(Signal::Requests, request.result);
        baseline.add_sample(at_node, SampleResult::of(request.answered == Some(request.open.first)));
        if baseline.is_due_for_review() {
            baseline.review(request.op.time);
        }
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
fn a_complete_baseline_grows_only_if_a_fault_will_end_it() {
    for (fields, total, errors) in [(KILLS, 150, 50), (NO_FAULTS, 100, 0)] {
        let mut baseline = open(fields, ActiveClock::default());
        sample(&mut baseline, writes(150, 0, |number| number > 100));
        assert_eq!(baseline.errors(), Tally { total, errors });
        assert_eq!(baseline.signals().of(&Signal::Requests), Tally { total, errors });
    }
}

#[test]
fn a_baseline_begins_again_after_errors_of_the_start_even_if_retries_hide_them() {
    let errors: [fn() -> Completed; 2] =
        [|| write(0).failing(TimedOut), || Completed { answered: Some(N2), ..write(0) }];
    for error in errors {
        let mut baseline = before_faults();
        for restarts in 1..=2 {
            sample(&mut baseline, (0..30).map(|_| error()).chain(successes(70)));
            // A throttled request is no sample, so it must not get the empty baseline accepted.
            sample(&mut baseline, [write(0).failing(Throttled)]);
            assert!(baseline.is_provisional());
            assert_eq!((baseline.restarts(), baseline.signals().requests()), (restarts, 0));
        }
    }
}

#[test]
fn some_errors_get_ten_seconds_to_become_rarer_and_many_get_the_whole_timeout() {
    for (one_in, limit) in [(20, 10_000), (3, 20_000)] {
        for (millis, is_complete) in [(limit - 1, false), (limit, true)] {
            let mut baseline = before_faults();
            sample(&mut baseline, writes(100, millis, |number| number.is_multiple_of(one_in)));
            assert_eq!(baseline.is_complete(), is_complete, "one in {one_in} at {millis} ms");
        }
    }
}

#[test]
fn a_baseline_begins_again_twice_because_of_stalls_and_is_then_distrusted() {
    for (stalls, restarts, is_distrusted) in [(1, 1, false), (2, 2, false), (3, 2, true)] {
        let mut baseline = before_faults();
        for _ in 0..stalls {
            sample(&mut baseline, [in_stall(write(0).failing(TimedOut))]);
            assert!(baseline.has_stalled(), "a run may end before the review");
            sample(&mut baseline, successes(99));
        }
        sample(&mut baseline, writes(100, 0, |number| number == 50));
        assert!(baseline.is_complete());
        assert_eq!((baseline.restarts(), baseline.has_stalled()), (restarts, is_distrusted));
    }
}

#[test]
fn a_stall_does_not_matter_to_a_success_or_to_the_refusal_of_a_follower() {
    for request in [write(0), write(0).on(N2).failing(Unavailable)] {
        let mut baseline = before_faults();
        sample(&mut baseline, successes(50).chain([in_stall(request)]));
        assert!(!baseline.has_stalled());
        sample(&mut baseline, successes(49));
        assert!(baseline.is_complete());
    }
}

#[test]
fn an_error_in_a_stall_ends_a_baseline_that_stands() {
    let mut baseline = before_faults();
    sample(&mut baseline, successes(100));
    assert!(!baseline.has_ended_with_requests());
    sample(&mut baseline, [in_stall(write(0).failing(TimedOut)), write(0).failing(TimedOut)]);
    assert!(baseline.has_ended_with_requests() && !baseline.has_stalled());
    assert_eq!(baseline.errors(), Tally { total: 100, errors: 0 });
}

#[test]
fn errors_long_after_a_standstill_make_a_baseline_distrusted() {
    for has_error in [false, true] {
        let mut baseline = open(KILLS, frozen(1_000..3_000));
        sample(&mut baseline, writes(100, 15_000, |number| has_error && number == 50));
        assert_eq!(baseline.has_stalled(), has_error);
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
        assert_eq!(baseline.errors().errors, errors, "{case}");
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
    baseline.close();
    assert!(!baseline.has_ended_with_requests());
}
