//! The reads of work that is not visible yet.

use rashomon_core::Fallback;

use super::*;
use crate::interpreter::Load;
use crate::interpreter::fixtures::answered;
use crate::interpreter::recovery::backlog::choose_canary;

impl Parts {
    /// The read of the backlog that is due.
    fn read_backlog(&mut self, millis: u64) -> Option<Request> {
        match self.recovery.sample_backlog(at(millis), &self.baseline, &mut self.clients)? {
            Command::Send(request) => Some(request),
            _ => unreachable!("the backlog is only read"),
        }
    }
}

/// A system that has not shown a write from before its fault.
fn with_old_work() -> Parts {
    let mut parts = Parts::new().with_backlog().after_fault();
    parts.track(&write(0).at(500));
    parts
}

/// A system whose nodes both serve reads themselves.
fn with_replicas() -> Parts {
    let mut parts = Parts::new().with_backlog();
    parts.baseline.fallbacks = NODES.map(|node| (node, Fallback::Never)).into();
    parts
}

#[test]
fn work_up_to_the_first_write_is_overdue_at_once_and_later_work_after_a_quarter_of_the_timeout() {
    assert!(with_old_work().read_backlog(2_100).is_some());

    let mut parts = Parts::new().with_backlog().after_fault();
    parts.track(&write(0).at(2_100));
    assert!(parts.read_backlog(2_100).is_some());
    parts.track(&read(0).at(2_200).with_value([1]));
    parts.track(&write(1).at(3_000));
    assert!(parts.read_backlog(7_999).is_none() && parts.read_backlog(8_000).is_some());
}

#[test]
fn clients_pause_if_only_the_backlog_has_not_recovered_within_the_timeout() {
    for (is_serving, millis, is_paused) in
        [(true, 21_999, false), (true, 22_000, true), (false, 22_000, false)]
    {
        let mut parts = with_old_work();
        if is_serving {
            parts.serve(3_000);
        }
        parts.read_backlog(millis);
        assert_eq!(parts.recovery.holds_clients(), is_paused);
        parts.recovery.close_timeline();
        assert!(!parts.recovery.holds_clients());
    }
}

#[test]
fn a_key_is_read_less_often_the_longer_the_wait_has_lasted() {
    let mut parts = with_old_work();
    parts.track(&read(0).at(5_500));
    // The pause is an eighth of the 4 s since the healing. A read without an answer is repeated sooner.
    let is_read = [5_990, 6_000, 6_019, 6_020].map(|millis| parts.read_backlog(millis).is_some());
    assert_eq!(is_read, [false, true, false, true]);
}

#[test]
fn the_reads_pause_for_a_timeout_after_a_slow_request_of_the_workload() {
    for (sent, millis, is_read) in [(2_501, 3_000, true), (2_500, 3_999, false), (2_500, 4_000, true)] {
        let mut parts = with_old_work();
        parts.sample(&read(1).during(sent..3_000));
        assert_eq!(parts.read_backlog(millis).is_some(), is_read);
    }
}

#[test]
fn each_replica_must_show_a_new_write_within_the_timeout_and_settle() {
    for (waited, has_failed) in [(20_999, false), (21_000, true)] {
        let mut parts = with_replicas().after_fault();
        parts.track(&write(0).at(2_100));
        parts.read_backlog(2_100);
        parts.track(&read(0).at(3_000).with_value([1]));
        let Request { thread, invocation, .. } = parts.read_backlog(3_000 + waited).unwrap();
        assert_eq!(invocation.node, Some(N2));
        let mut answer = answered(invocation).at(3_000 + waited);
        answer.open.thread = thread;
        parts.recovery.observe_own_request(&answer, &mut parts.clients);
        let failed =
            parts.judge(3_000 + waited).map(|ended| ended.judgement.outage().unwrap().signal.clone());
        assert_eq!(failed, has_failed.then_some(Signal::BacklogAt(N2)));
    }
}

#[test]
fn a_recovery_waits_for_each_replica_until_it_has_shown_the_canary() {
    let mut parts = with_replicas().after_fault();
    parts.track(&write(0).at(2_100));
    parts.read_backlog(2_100);
    for (node, millis, pending) in [(N1, 3_000, Some(Signal::BacklogAt(N2))), (N2, 4_000, None)] {
        parts.track(&read(0).on(node).at(millis).with_value([1]));
        parts.read_backlog(millis);
        parts.serve(millis);
        assert_eq!(parts.pending(), pending);
    }
}

/// Acknowledges a write, and returns the key of the write that every node must then show.
fn canary_after(parts: &mut Parts, request: &Completed) -> Option<String> {
    parts.track(request);
    let timeline = &mut parts.recovery.open.as_mut().unwrap().timeline;
    let backlog = parts.clients.backlog().unwrap();
    choose_canary(request.op.time, timeline, backlog, &NODES, &parts.baseline);
    backlog.canary()?.key.clone()
}

#[test]
fn the_canary_is_a_write_from_after_the_healing_and_stays_until_all_nodes_show_it() {
    let mut parts = with_replicas().after_fault();
    assert_eq!(canary_after(&mut parts, &write(0).at(HEALED)), None);
    assert_eq!(canary_after(&mut parts, &write(1).at(2_100)).unwrap(), "1");
    assert_eq!(canary_after(&mut parts, &write(2).at(2_200)).unwrap(), "1");
}

#[test]
fn work_after_the_final_reads_is_not_awaited_if_earlier_work_is_missing() {
    for is_abandoned in [false, true] {
        let mut parts = with_replicas();
        if is_abandoned {
            parts.recovery.abandon_backlog(&mut parts.clients);
        }
        assert_eq!(parts.recovery.has_waited_for_data(), is_abandoned);
        parts.clients.begin_load(Load { is_unrecorded: true, ..Load::default() });
        assert_eq!(canary_after(&mut parts.after_fault(), &write(0).at(2_100)).is_none(), is_abandoned);
    }
}
