//! What the attempts of an op mean together.

use super::*;
use crate::rpc::ErrorCode;

const MS: u64 = 1_000_000;

fn op(sessions: bool, read_only: bool) -> Attempts {
    let policy = Policy { sessions, ..Policy::default() };
    Attempts::new(policy, NodeId::first(3), read_only, Time::ZERO)
}

fn error(code: u32) -> Attempt {
    Attempt::Error(RpcError::new(ErrorCode::from(code), "text"))
}

/// Ends one attempt every 10 ms, and returns the outcome at the deadline or before.
fn outcome(mut op: Attempts, ends: Vec<Attempt>) -> Outcome {
    let mut now = Time::ZERO;
    for end in ends {
        loop {
            match op.step(now) {
                Step::Try(..) => break,
                Step::Pause(until) => now = until,
                Step::Finish(outcome) => return outcome,
            }
        }
        op.ended(end);
        now = now + Duration::from_millis(10);
    }
    match op.step(op.deadline()) {
        Step::Finish(outcome) => outcome,
        other => panic!("{other:?} at the deadline"),
    }
}

fn is_fail(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Fail(_))
}

fn is_mismatch(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Mismatch(..))
}

fn is_info(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Info(_))
}

fn is_ok(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Ok(..))
}

fn lost() -> Attempt {
    Attempt::Indeterminate("end of stream".into())
}

#[test]
fn fail_only_if_every_attempt_definitely_failed() {
    assert!(is_fail(&outcome(op(true, false), vec![Attempt::Refused, error(11), Attempt::Refused])));
    assert!(is_info(&outcome(op(true, false), vec![Attempt::Refused, lost(), Attempt::Refused])));
}

#[test]
fn one_indeterminate_attempt_makes_info_whatever_later_attempts_return() {
    assert!(is_info(&outcome(op(true, false), vec![lost(), error(11), error(11), error(11)])));
    assert!(is_info(&outcome(op(true, false), vec![error(13), error(11)])));
    assert!(is_info(&outcome(op(true, false), vec![error(0)])));
    assert!(is_info(&outcome(op(true, false), vec![error(1000)])));
}

#[test]
fn with_sessions_a_later_attempt_decides_the_outcome() {
    assert!(is_ok(&outcome(op(true, false), vec![lost(), Attempt::Reply(Body::new())])));
    assert!(is_mismatch(&outcome(op(true, false), vec![lost(), error(22)])));
    assert!(is_info(&outcome(op(false, false), vec![lost(), error(22)])));
}

#[test]
fn without_sessions_a_indeterminate_request_is_not_repeated() {
    let mut op = op(false, false);
    assert!(matches!(op.step(Time::ZERO), Step::Try(NodeId(1), _)));
    op.ended(lost());
    assert!(matches!(op.step(Time(10 * MS)), Step::Finish(Outcome::Info(_))));
}

#[test]
fn a_definite_answer_ends_the_op() {
    assert!(is_mismatch(&outcome(op(true, false), vec![error(22)])));
    assert!(is_fail(&outcome(op(false, false), vec![error(14)])));
    let mut op = op(true, false);
    assert!(matches!(op.step(Time::ZERO), Step::Try(..)));
    op.ended(error(12));
    assert!(matches!(op.step(Time::ZERO), Step::Finish(Outcome::Fail(_))), "no other node would accept it");
}

#[test]
fn another_node_cannot_hide_a_malformed_reply() {
    let ends = vec![Attempt::Malformed("garbage".into()), Attempt::Reply(Body::new())];
    assert_eq!(outcome(op(true, true), ends), Outcome::Malformed(NodeId(1), "garbage".into()));
}

#[test]
fn a_reply_that_the_harness_cannot_use_ends_the_op() {
    for kind in [ReasonKind::BeyondLimit, ReasonKind::WrongFile] {
        let unusable = Attempt::Indeterminate("why".into()).classified(kind);
        let ends = vec![lost(), unusable, Attempt::Reply(Body::new())];
        assert_eq!(outcome(op(true, true), ends), Outcome::Info(Reason { kind, text: "n2: why".into() }));
    }
}

#[test]
fn the_fallback_decides_whether_another_node_may_serve() {
    let served = |fallback| {
        [error(11), Attempt::Refused, lost()].map(|first| {
            let ends = vec![first, lost(), Attempt::Reply(Body::new())];
            is_ok(&outcome(op(true, true).with_fallback(fallback), ends))
        })
    };
    assert_eq!(served(Fallback::Never), [false; 3]);
    assert_eq!(served(Fallback::Redirect), [true, false, false]);
    assert_eq!(served(Fallback::Always), [true; 3]);
}

#[test]
fn an_indeterminate_read_is_fail() {
    assert!(is_fail(&outcome(op(true, true), vec![lost(), lost()])));
    assert!(is_fail(&outcome(op(false, true), vec![lost(), error(11)])));
}

#[test]
fn attempts_go_to_successive_nodes_and_end_by_the_deadline() {
    let mut op = op(true, false);
    let mut tried = Vec::new();
    let mut now = Time::ZERO;
    while let Step::Try(node, until) = op.step(now) {
        tried.push(node.0);
        assert!(until <= op.deadline());
        now = until;
        op.ended(Attempt::Indeterminate("timed out".into()));
    }
    assert_eq!(tried, [1, 2, 3, 1]);
    assert_eq!(now, Time(1000 * MS));
}

#[test]
fn the_node_of_a_hint_is_tried_next() {
    let mut op = op(true, false);
    assert!(matches!(op.step(Time::ZERO), Step::Try(NodeId(1), _)));
    op.ended(Attempt::Error(RpcError::unavailable("not the leader", Some(NodeId(3)))));
    assert!(matches!(op.step(Time::ZERO), Step::Try(NodeId(3), _)));
}

#[test]
fn a_pause_follows_when_every_node_has_refused() {
    let mut op = op(true, false);
    for _ in 0..3 {
        assert!(matches!(op.step(Time::ZERO), Step::Try(..)));
        op.ended(Attempt::Refused);
    }
    assert_eq!(op.step(Time::ZERO), Step::Pause(Time(20 * MS)));
    assert!(matches!(op.step(Time(20 * MS)), Step::Try(..)));
}

#[test]
fn retries_at_a_program_slow_down_to_the_pace_of_the_client() {
    for failure in [Attempt::Refused, lost()] {
        let policy = Policy::for_program(Duration::from_millis(500), Duration::from_millis(100));
        let mut op = Attempts::new(policy, NodeId::first(1), true, Time::ZERO);
        let mut now = Time::ZERO;
        let mut times = Vec::new();
        while times.len() < 20 {
            match op.step(now) {
                Step::Try(..) => {
                    times.push(now.0 / MS);
                    op.ended(failure.clone());
                }
                Step::Pause(until) => now = until,
                Step::Finish(_) => break,
            }
        }
        assert_eq!(times, [0, 20, 40, 80, 160, 260, 360, 460], "after {failure}");
    }
}

#[test]
fn a_retry_that_the_deadline_cuts_short_turns_no_refusal_into_a_server_error() {
    for (first, expected) in [(11, ReasonKind::TimedOut), (13, ReasonKind::Indeterminate)] {
        let mut read = op(false, true);
        for end in [error(first), Attempt::Indeterminate("timed out".to_owned()).timed_out()] {
            read.step(Time::ZERO);
            read.ended(end);
        }
        assert!(matches!(read.conclude(), Outcome::Fail(reason) if reason.kind == expected), "{first}");
    }
}

#[test]
fn the_answer_of_another_node_hides_a_refusal_but_no_server_error() {
    for (first, expected) in [
        (error(11), None),
        (Attempt::Refused, None),
        (error(13).classified(ReasonKind::Overloaded), None),
        (error(13), Some(ReasonKind::Indeterminate)),
    ] {
        let mut read = op(false, true);
        for end in [first, Attempt::Reply(Body::new())] {
            read.step(Time::ZERO);
            read.ended(end);
        }
        assert_eq!(read.hidden_error().map(|reason| reason.kind), expected);
    }
}
