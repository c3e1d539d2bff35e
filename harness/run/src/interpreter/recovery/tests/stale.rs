//! Which answers are stale, and which of them are read again.

use rashomon_core::generator::Invocation;
use rashomon_core::{Phase, Value};

use super::*;
use crate::interpreter::fixtures::answered;

const FRESH: Option<SampleResult> = Some(SampleResult::Ok);
const STALE: Option<SampleResult> = Some(SampleResult::Error);

fn with_settle(millis: u64) -> StaleReads {
    StaleReads::new(Duration::from_millis(millis), Time::ZERO, ActiveClock::default())
}

/// The result of a read at the time `millis` that lacks a write which was first `shown` at that time.
fn lacking(reads: &mut StaleReads, shown: u64, millis: u64) -> Option<SampleResult> {
    reads.observe(&read(0).at(millis), Some(at(shown)), false)
}

#[test]
fn a_replica_may_lag_by_settle_and_at_least_by_a_second() {
    for (settle, lag) in [(0, 1_000), (3_000, 3_000)] {
        assert_eq!(lacking(&mut with_settle(settle), 20_000, 20_000 + lag), FRESH);
        assert_eq!(lacking(&mut with_settle(settle), 20_000, 20_001 + lag), STALE);
    }
}

#[test]
fn a_replica_may_copy_old_writes_for_ten_seconds_after_its_start() {
    assert_eq!(lacking(&mut with_settle(0), 0, 9_999), None);
    assert_eq!(lacking(&mut with_settle(0), 0, 10_000), STALE);
}

#[test]
fn after_a_fault_a_replica_may_lack_the_writes_from_before_it_has_caught_up() {
    let mut reads = with_settle(0);
    reads.observe_injection();
    assert_eq!(lacking(&mut reads, 20_000, 60_000), None);
    reads.observe_catch_up(at(20_000));
    assert_eq!(lacking(&mut reads, 19_999, 60_000), None);
    assert_eq!(lacking(&mut reads, 20_000, 60_000), STALE);
}

#[test]
fn a_stale_answer_is_read_again_as_a_plain_read_at_the_node_that_gave_it() {
    let mut reads = with_settle(0);
    let answer = answered(Invocation::new("read", "0", Value::from(Phase::Final))).on(N2).at(20_000);
    reads.observe(&answer, None, false);
    reads.observe(&answer, Some(Time::ZERO), true);
    assert!(reads.next().is_none(), "the answer was fresh, or the list was fixed");
    reads.observe(&answer, Some(Time::ZERO), false);
    assert_eq!(reads.next().unwrap().read, Invocation { node: Some(N2), ..read(0).open.invocation });
}
