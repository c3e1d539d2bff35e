//! The new writes to keys on which a fault has interrupted a write.

use rashomon_core::ReasonKind::{Declined, Unavailable};
use rashomon_core::Value;
use rashomon_core::generator::Invocation;

use super::*;
use crate::interpreter::fixtures::answered;

impl Parts {
    fn interrupt(&mut self, key: u32) {
        self.sample(&write(key).at(INJECTED).failing(TimedOut));
    }

    fn begin_writes(&mut self) {
        self.baseline.add_request(
            &write(0),
            vec![(Signal::Operation("add".into()), SampleResult::Ok)],
            false,
        );
        self.recovery.interrupted.begin_check(&self.clients);
    }

    fn next_write(&mut self) -> Option<Invocation> {
        self.recovery.interrupted.next_write(&self.baseline, &mut self.clients)
    }

    fn answer_write(&mut self, answer: &Completed) -> (SampleResult, Option<Duration>) {
        self.recovery.interrupted.observe_answer(answer, self.clients.workload(), Duration::from_secs(4))
    }

    /// The keys that a check writes again.
    fn checked_keys(&mut self) -> Vec<u32> {
        self.begin_writes();
        let mut keys = Vec::new();
        while let Some(write) = self.next_write() {
            keys.push(write.key.as_ref().unwrap().parse().unwrap());
            self.answer_write(&answered(write));
        }
        keys
    }
}

#[test]
fn only_a_write_with_an_unknown_outcome_after_a_fault_is_interrupted() {
    let mut parts = Parts::new();
    parts.interrupt(0);
    let mut parts = parts.under_fault();
    for request in [read(1).failing(TimedOut), write(2).failing(Unavailable), write(3)] {
        parts.sample(&request);
    }
    assert!(!parts.recovery.has_interrupted_writes());
    parts.interrupt(4);
    assert_eq!(parts.checked_keys(), [4]);
}

#[test]
fn a_key_needs_no_check_once_it_has_accepted_a_write_that_began_after_the_healing() {
    let mut parts = Parts::new().after_fault();
    for (key, sent) in [(0, HEALED - 1), (1, HEALED)] {
        parts.interrupt(key);
        parts.sample(&write(key).during(sent..3_000));
    }
    assert_eq!(parts.checked_keys(), [0]);
}

#[test]
fn each_fault_adds_as_many_keys_as_there_are_clients() {
    let mut parts = Parts::new().under_fault();
    for key in [0, 0, 1, 2] {
        parts.interrupt(key);
    }
    parts.recovery.observe_injection(FaultId(1));
    for key in [1, 3, 4, 5] {
        parts.interrupt(key);
    }
    assert_eq!(parts.checked_keys(), [0, 1, 3, 4]);
}

#[test]
fn only_the_latest_128_keys_are_checked() {
    let mut parts = Parts::new().under_fault();
    for key in 0..130 {
        parts.recovery.observe_injection(FaultId(key));
        parts.interrupt(key);
    }
    assert_eq!(parts.checked_keys(), (2..130).collect::<Vec<_>>());
}

#[test]
fn a_write_that_fails_is_repeated_at_the_next_node_after_a_growing_pause() {
    let mut parts = Parts::new().under_fault();
    parts.interrupt(0);
    parts.begin_writes();
    for (node, millis) in [(N1, 40), (N2, 80), (N1, 160), (N2, 320), (N1, 500)] {
        let write = parts.next_write().unwrap();
        assert_eq!(write.node, Some(node));
        let result = parts.answer_write(&answered(write).failing(Declined));
        assert_eq!(result, (SampleResult::Error, Some(Duration::from_millis(millis))));
    }
    parts.recovery.interrupted.end_check();
    assert_eq!(parts.next_write(), None);
}

#[test]
fn an_interrupted_lock_may_be_taken_but_must_answer() {
    let mut parts = Parts::of(program("mutex", TIMEOUTS, KILLS));
    for (reason, result) in [(Declined, SampleResult::Ok), (Unavailable, SampleResult::Error)] {
        let answer = answered(Invocation::new("acquire", "0", Value::Null)).failing(reason);
        assert_eq!(parts.answer_write(&answer).0, result);
    }
}

#[test]
fn a_key_that_fails_while_others_accept_writes_again_is_checked_too() {
    let mut parts = Parts::new().after_fault();
    (0..3).for_each(|key| parts.interrupt(key));
    parts.sample(&write(3).at(HEALED));
    parts.interrupt(4);
    assert_eq!(parts.checked_keys(), [0, 1, 4]);
}
