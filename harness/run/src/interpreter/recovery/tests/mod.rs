//! Drives a [`Recovery`] without a world. The recovery timeout is 20 s, and `settle` is 1 s.

mod backlog;
mod check;
mod interrupted;
mod stale;

use rashomon_core::ReasonKind::TimedOut;
use rashomon_core::{JobsDone, ProcessExit, Roles};
use rashomon_verdict::recovery::SampleResult;

use super::*;
use crate::interpreter::Completed;
use crate::interpreter::fixtures::{KILLS, TIMEOUTS, at, failed_start, program, read, workload, write};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const NODES: [NodeId; 2] = [N1, N2];
/// When the fault of a test begins, and when it is healed.
const INJECTED: u64 = 1_000;
const HEALED: u64 = 2_000;

/// A recovery with the parts that it borrows.
struct Parts {
    recovery: Recovery<'static>,
    baseline: Baseline,
    clients: Clients<'static>,
}

impl Parts {
    /// The parts for a program with two nodes and two clients, in its baseline.
    fn new() -> Parts {
        Parts::of(program("set", TIMEOUTS, &format!(r#""nodes":2,"concurrency":2,{KILLS}"#)))
    }

    fn of(plan: Plan) -> Parts {
        let plan = &*Box::leak(Box::new(plan));
        let clock = ActiveClock::default;
        let nodes = NodeId::first(plan.nodes);
        let roles = Roles::assign(&plan.system.roles, &nodes).unwrap();
        let mut parts = Parts {
            recovery: Recovery::new(plan, NODES.to_vec(), false, true, clock()),
            baseline: Baseline::new(plan, clock()),
            clients: Clients::new(plan, workload(plan), &nodes, roles, None, clock()),
        };
        parts.recovery.start(Time::ZERO);
        parts.baseline.open(Time::ZERO);
        parts
    }

    fn with_backlog(mut self) -> Parts {
        self.clients.workload_mut().track_backlog();
        self
    }

    fn open(&mut self, requests: Requests) {
        self.recovery.open_timeline(at(INJECTED), requests, &self.baseline, &mut self.clients);
    }

    fn under_fault(mut self) -> Parts {
        self.open(Requests::Window);
        self.recovery.observe_injection(FaultId(0));
        self.recovery.observe_nodes(at(INJECTED), None, &[], |_| true);
        self
    }

    fn after_fault(self) -> Parts {
        let mut parts = self.under_fault();
        parts.judge(HEALED);
        parts
    }

    /// Judges the timeline while all nodes are ready. Returns it if the recovery has failed.
    fn judge(&mut self, millis: u64) -> Option<EndedTimeline> {
        self.recovery.observe_nodes(at(millis), Some(at(HEALED)), &NODES, |_| true);
        self.recovery.judge()
    }

    fn sample(&mut self, request: &Completed) {
        self.recovery.observe_request(request, &[(Signal::Requests, request.result)], &self.clients);
    }

    /// Lets enough requests succeed for a recovery.
    fn serve(&mut self, millis: u64) {
        (0..100).for_each(|_| self.sample(&read(0).at(millis)));
        self.judge(millis);
    }

    fn pending(&self) -> Option<Signal> {
        self.recovery.open.as_ref().unwrap().pending()
    }

    /// Passes an operation to the backlog, as the workload does.
    fn track(&mut self, request: &Completed) {
        self.clients.backlog().unwrap().observe_set(&request.op);
    }

    fn due(&mut self, millis: u64, is_measured: bool) -> Vec<Command> {
        self.recovery.due(at(millis), is_measured, &self.baseline, &mut self.clients)
    }
}

#[test]
fn faults_that_overlap_share_a_timeline_and_those_after_the_end_have_none() {
    let state = |Parts { recovery, .. }: &Parts| {
        (recovery.is_in_baseline(), recovery.is_after_first_fault(), recovery.needs_new_timeline(at(HEALED)))
    };
    assert_eq!(state(&Parts::new()), (true, false, true));
    assert_eq!(state(&Parts::new().under_fault()), (false, true, false));
    let mut parts = Parts::new().after_fault();
    assert_eq!(state(&parts), (false, true, true));
    parts.recovery.stop();
    assert_eq!(state(&parts), (false, false, false));
}

#[test]
fn a_timeline_needs_time_after_its_faults() {
    for (millis, is_kept) in [(HEALED, false), (HEALED + 1, true)] {
        let mut parts = Parts::new().under_fault();
        parts.judge(millis);
        assert_eq!(parts.recovery.close_timeline().is_some(), is_kept);
    }
}

#[test]
fn writes_must_work_again_even_if_only_the_warm_up_had_one() {
    for has_written in [false, true] {
        let mut parts = Parts::new();
        if has_written {
            parts.baseline.writes.observe(&write(0));
        }
        let mut parts = parts.after_fault();
        parts.serve(3_000);
        assert_eq!(parts.pending(), has_written.then_some(Signal::Writes));
    }
}

#[test]
fn clients_keep_the_usual_mix_from_the_healing_until_the_recovery_and_in_a_check() {
    let allows = |parts: &Parts, millis| parts.recovery.allows_other_mix(at(millis), &parts.baseline);
    assert!(!allows(&Parts::new(), 0));
    assert!(allows(&Parts::new().under_fault(), INJECTED));
    let mut parts = Parts::new().after_fault();
    assert!(!allows(&parts, HEALED) && !allows(&parts, 3_000));
    parts.recovery.begin_check(at(3_000), Verify::Due, Pausing::Allowed);
    parts.serve(3_000);
    assert!(!allows(&parts, 3_000));
    parts.recovery.end_check(true);
    assert!(allows(&parts, 3_000));
}

#[test]
fn the_baseline_has_regular_health_checks_unless_it_is_measured() {
    let mut parts = Parts::new();
    assert!(parts.due(100, true).is_empty());
    let is_due = [100, 119, 120].map(|millis| matches!(parts.due(millis, false)[..], [Command::CheckHealth]));
    assert_eq!(is_due, [true, false, true]);
}

#[test]
fn an_older_timeline_is_judged_less_often() {
    let mut parts = Parts::new().after_fault();
    let is_judged = [0, 19, 20, 10_000, 10_099, 10_100].map(|age| !parts.due(HEALED + age, false).is_empty());
    assert_eq!(is_judged, [true, false, true, true, false, true]);
}

#[test]
fn a_recovery_ends_with_the_first_of_enough_successes() {
    let mut parts = Parts::new().after_fault();
    parts.sample(&read(0).at(2_500).failing(TimedOut));
    assert!(parts.recovery.is_recovering(at(9_000), Duration::ZERO));
    parts.serve(3_000);
    assert_eq!(parts.recovery.current().unwrap().recovered, Some(at(3_000)));
    let is_recent = |millis| parts.recovery.is_recovering(at(millis), Duration::from_secs(1));
    assert_eq!([3_999, 4_000, 4_001].map(is_recent), [true, false, false]);
}

#[test]
fn a_check_is_due_after_each_ten_seconds_without_a_fault() {
    let mut parts = Parts::new().after_fault();
    let needs_check = |parts: &Parts, millis| parts.recovery.needs_timed_check(at(millis), false);
    assert!(!needs_check(&parts, 11_999) && needs_check(&parts, 12_000));
    parts.recovery.begin_check(at(12_000), Verify::Due, Pausing::Allowed);
    parts.serve(13_000);
    parts.recovery.end_check(true);
    assert!(!needs_check(&parts, 22_999) && needs_check(&parts, 23_000));
}

#[test]
fn a_signal_is_failing_if_its_last_sample_since_the_healing_is_an_error() {
    for (request, is_failing) in [
        (read(0).during(HEALED..3_000).failing(TimedOut), true),
        (read(0).during(HEALED - 1..3_000).failing(TimedOut), false),
        (read(0).during(HEALED..3_000), false),
    ] {
        let mut parts = Parts::new().after_fault();
        parts.sample(&request);
        parts.judge(3_000);
        assert_eq!(parts.recovery.failing_signal(), is_failing.then_some(&Signal::Requests));
    }
}

#[test]
fn one_success_is_enough_only_until_an_error() {
    let mut parts = Parts::new();
    parts.open(Requests::OneOfEach);
    parts.judge(INJECTED);
    parts.sample(&read(0).at(3_000));
    parts.judge(3_000);
    assert_eq!((parts.pending(), parts.recovery.status()), (None, Status::Recovered));
    parts.recovery.observe_error(&mut parts.clients);
    parts.judge(3_000);
    assert_eq!((parts.pending(), parts.recovery.status()), (Some(Signal::Requests), Status::Unchecked));
}

#[test]
fn a_health_check_that_has_passed_must_pass_again_within_the_timeout() {
    let mut parts = Parts::new();
    parts.baseline.add_health_check(N1, &Ok(()), false);
    let mut parts = parts.after_fault();
    let mut fail = |millis| {
        parts.recovery.observe_health(N1, at(millis), Err("status 503".into()));
        parts.judge(millis)
    };
    assert!(fail(HEALED).is_none() && fail(21_800).is_none());
    let last_error = fail(22_000).unwrap().last_error;
    assert!(matches!(last_error, Some(LastError::HealthCheck(text)) if text == "status 503"));
}

#[test]
fn a_node_must_be_ready_and_back_unless_it_restarts_as_planned() {
    let planned = || ProcessExit { restarts: true, is_success: true, jobs: JobsDone::Yes, ..failed_start() };
    for (exits, ready, is_back, has_recovered) in [
        (vec![], &NODES[..], true, true),
        (vec![], &NODES, false, false),
        (vec![], &[N2], true, false),
        (vec![planned()], &[N2], true, true),
        (vec![planned(), failed_start()], &[N2], true, false),
    ] {
        let mut parts = Parts::new().after_fault();
        parts.serve(3_000);
        for exit in &exits {
            parts.recovery.observe_exit(exit);
        }
        parts.recovery.observe_nodes(at(4_000), Some(at(HEALED)), ready, |_| is_back);
        parts.recovery.judge();
        assert_eq!(parts.pending(), (!has_recovered).then_some(Signal::Ready(N1)));
    }
}

#[test]
fn readiness_is_sampled_when_it_changes_and_while_a_recovery_lacks_it() {
    let Parts { mut recovery, .. } = Parts::new().under_fault();
    recovery.observe_nodes(at(1_500), None, &[], |_| true);
    for (millis, ready) in [(HEALED, &[][..]), (3_000, &[]), (4_000, &NODES), (5_000, &NODES)] {
        recovery.observe_nodes(at(millis), Some(at(HEALED)), ready, |_| true);
    }
    let samples = &recovery.timeline().unwrap().series(&Signal::Ready(N1)).unwrap().samples;
    let times: Vec<Time> = samples.iter().map(|sample| sample.start).collect();
    assert_eq!(times, [INJECTED, HEALED, 3_000, 4_000].map(at));
}

#[test]
fn the_evidence_of_an_outage_is_its_last_error() {
    let mut parts = Parts::new().after_fault();
    for key in 2..=22 {
        parts.sample(&read(key).at(u64::from(key) * 1_000).failing(TimedOut));
    }
    parts.sample(&read(0).during(INJECTED..22_000));
    let last_error = parts.judge(22_000).unwrap().last_error;
    assert!(matches!(last_error, Some(LastError::Request(error)) if error.1.key.as_deref() == Some("22")));
}
