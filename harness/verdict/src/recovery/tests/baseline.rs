//! What the results before the first fault allow and require.

use rashomon_core::{Kind, NodeId, ReasonKind};

use crate::recovery::*;

/// Results with a `.` for each success and an `x` for each error. Each part is repeated.
fn results(parts: &[(&str, usize)]) -> Vec<SampleResult> {
    let text: String = parts.iter().map(|(part, times)| part.repeat(*times)).collect();
    text.chars().map(|symbol| SampleResult::of(symbol == '.')).collect()
}

/// A baseline with so many successes and errors of each signal.
fn baseline(signals: &[(Signal, usize, usize)]) -> SignalBaseline {
    let mut baseline = SignalBaseline::default();
    for (signal, successes, errors) in signals {
        for result in results(&[(".", *successes), ("x", *errors)]) {
            baseline.add(signal.clone(), result);
        }
    }
    baseline
}

#[test]
fn a_quarter_of_the_baseline_may_fail() {
    assert_eq!([25, 26].map(|errors| has_too_many_errors(Tally { total: 100, errors })), [false, true]);
}

#[test]
fn errors_belong_to_the_start_only_if_they_matter_and_become_rarer() {
    assert!(has_start_errors(&results(&[("x.", 10), (".", 80)])));
    assert!(!has_start_errors(&results(&[(".", 80), ("x.", 10)])), "they become more frequent");
    assert!(!has_start_errors(&results(&[("x.........", 10)])), "they stay");
    assert!(!has_start_errors(&results(&[("x....", 4), ("x.........", 8)])), "that may be chance");
    let early = |errors| has_start_errors(&results(&[("x", errors), (".", 100 - errors)]));
    assert_eq!([2, 3].map(early), [false, true]);
}

#[test]
fn throttled_requests_allow_no_errors() {
    let mut baseline = SignalBaseline::default();
    for signal in [Signal::Requests, Signal::Writes] {
        baseline.add(signal, SampleResult::Throttled);
    }
    assert_eq!([baseline.requests(), baseline.of(&Signal::Writes).errors], [0, 1]);
}

#[test]
fn only_requests_and_health_checks_count_as_errors_of_the_baseline() {
    let has_errors = |signal, errors| baseline(&[(signal, 5, errors)]).has_errors();
    assert!(has_errors(Signal::Requests, 1));
    assert!(has_errors(Signal::OperationAt("read".into(), NodeId(1)), 1));
    assert!(!has_errors(Signal::Requests, 0));
    assert!(has_errors(Signal::Health(NodeId(1)), 1));
    assert!(!has_errors(Signal::Writes, 1));
}

#[test]
fn an_operation_is_reliable_if_nine_in_ten_were_answered() {
    let is_reliable = |(successes, errors)| {
        baseline(&[(Signal::Operation("add".into()), successes, errors)]).is_reliable("add")
    };
    assert_eq!([(90, 10), (89, 11), (0, 0)].map(is_reliable), [true, false, false]);
}

#[test]
fn a_signal_goes_back_to_its_earlier_results_only_if_those_had_fewer_errors() {
    let at_node = Signal::OperationAt("write".into(), NodeId(1));
    for signal in [Signal::Requests, at_node, Signal::Health(NodeId(1))] {
        let kept = |errors| {
            let mut later = baseline(&[(signal.clone(), 200 - errors, errors), (Signal::Writes, 9, 0)]);
            later.discard_decline(baseline(&[(signal.clone(), 95, 5), (Signal::Writes, 1, 0)]));
            (later.of(&signal).total, later.of(&Signal::Writes).total)
        };
        assert_eq!([9, 10, 11].map(kept), [(200, 9), (200, 9), (100, 9)], "{signal}");
    }
}

#[test]
fn kinds_of_error_are_compared_only_if_the_baseline_has_errors() {
    let timeouts = Signal::Errors(ReasonKind::TimedOut);
    let is_required = |errors| {
        let baseline = baseline(&[(Signal::Requests, 10, errors), (timeouts.clone(), 10, 0)]);
        baseline.required().any(|(signal, _)| *signal == timeouts)
    };
    assert_eq!([0, 1].map(is_required), [false, true]);
}

#[test]
fn the_refusals_of_a_follower_are_no_errors() {
    // Each node gets one write. The first node is the leader if its write succeeds.
    let tally = |first, second| {
        let mut attempts = Attempts::default();
        for (node, kind) in [(1, first), (2, second)] {
            attempts.add("write".into(), NodeId(node), SampleResult::of(kind == Kind::Ok), kind);
        }
        attempts.tally()
    };
    assert_eq!(tally(Kind::Ok, Kind::Fail), Tally { total: 1, errors: 0 });
    assert_eq!(tally(Kind::Ok, Kind::Info), Tally { total: 2, errors: 1 });
    assert_eq!(tally(Kind::Fail, Kind::Fail), Tally { total: 2, errors: 2 });
}
