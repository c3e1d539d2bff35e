//! What the results before the first fault allow and require.

use rashomon_core::{Kind, NodeId};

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

fn expecting(percent: u16) -> Expectation {
    Expectation(Share::percent(percent))
}

#[test]
fn the_limit_is_half_above_the_expected_share_but_leaves_half_of_the_successes() {
    let limits = [0, 2, 20, 70].map(|percent| format!("{:.3}", expecting(percent).limit()));
    assert_eq!(limits, ["0.000", "0.030", "0.300", "0.850"]);
}

#[test]
fn a_larger_share_needs_fewer_successes() {
    assert_eq!([0, 2, 5, 20, 90].map(|percent| expecting(percent).window()), [100, 100, 40, 10, 10]);
}

#[test]
fn each_error_needs_as_many_more_successes_as_the_limit_implies() {
    let is_met = |(total, errors)| expecting(2).is_met_by(Tally { total, errors }, 100);
    assert_eq!([(99, 0), (100, 0), (133, 1), (134, 1)].map(is_met), [false, true, false, true]);
}

#[test]
fn errors_exceed_the_expectation_only_above_the_limit_and_beyond_chance() {
    let exceeds = |(total, errors, chances)| expecting(2).is_exceeded_by(Tally { total, errors }, chances);
    assert_eq!([(100, 9, 1.0), (100, 10, 1.0), (100, 10, 10.0)].map(exceeds), [false, true, false]);
    assert_eq!([(100_000, 2_999, 1.0), (100_000, 3_001, 1.0)].map(exceeds), [false, true]);
    assert!(expecting(0).is_exceeded_by(Tally { total: 1_000, errors: 1 }, 1.0));
}

#[test]
fn results_raise_an_expectation_to_two_points_above_their_share() {
    let allowing =
        |(percent, errors)| expecting(percent).allowing(Tally { total: 100, errors }).0.to_string();
    assert_eq!([(1, 0), (2, 10), (20, 10), (2, 98)].map(allowing), ["1%", "12%", "20%", "99%"]);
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
fn the_refusals_of_a_follower_are_no_errors() {
    // Each node gets one write. The first node is the leader if its write succeeds.
    let tally = |first, second| {
        let mut attempts = Attempts::default();
        for (node, kind) in [(1, first), (2, second)] {
            attempts.add("write".into(), NodeId(node), SampleResult::of(kind == Kind::Ok), kind);
        }
        (attempts.tally(), attempts.has_followers("write"))
    };
    assert_eq!(tally(Kind::Ok, Kind::Fail), (Tally { total: 1, errors: 0 }, true));
    assert_eq!(tally(Kind::Ok, Kind::Ok), (Tally { total: 2, errors: 0 }, false));
    assert_eq!(tally(Kind::Ok, Kind::Info).0, Tally { total: 2, errors: 1 });
    assert_eq!(tally(Kind::Fail, Kind::Fail), (Tally { total: 2, errors: 2 }, false));
}
